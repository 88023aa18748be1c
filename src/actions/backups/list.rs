//! `list-backups`: what the store holds, of every application. It reads only names and manifests, so it needs no key.

use anyhow::Result;
use etcd_charm_backups::catalog::listing::{self, Depth};
use etcd_charm_backups::catalog::overview::{backup, ranges};
use etcd_charm_backups::catalog::{Source, history};
use etcd_charm_backups::store::Store;

use super::Opened;
use crate::actions::report::{Report, Results};
use crate::etcd::Version;

use crate::world::Host;

/// The most lines of output. Juju keeps an action's results in one document of limited size.
const LINES_MAX: usize = 2000;
/// For how many of a source's newest histories a manifest is read, to show etcd's version.
const VERSIONS_MAX: usize = 20;

pub(in crate::actions) async fn run(host: &Host) -> Result<Report> {
    let Opened { settings, store } = Opened::of(host)?;
    let mut lines =
        describe(&store, &listing::source(&store, &settings.source, Depth::All).await?, true).await;
    // What others have put into the store must not hide this application's backups, nor one another's.
    let names = listing::sources(&store).await.unwrap_or_else(|error| {
        lines.push(format!("other sources are not shown: {error:#}"));
        Vec::new()
    });
    for name in names.iter().filter(|name| **name != settings.source) {
        if lines.len() <= LINES_MAX {
            match listing::source(&store, name, Depth::All).await {
                Ok(source) => lines.extend(describe(&store, &source, false).await),
                Err(error) => lines.push(format!("{name} is not shown: {error:#}")),
            }
        }
    }
    if lines.len() > LINES_MAX {
        lines.truncate(LINES_MAX);
        lines.push("… and more".to_owned());
    }
    let output = if lines.is_empty() { "there are no backups".to_owned() } else { lines.join("\n") };
    Ok(Report::of(Results::from([
        ("store".to_owned(), settings.location.to_string()),
        ("source".to_owned(), settings.source.clone()),
        ("output".to_owned(), output),
    ])))
}

/// The lines for one source: its histories, oldest first, each with its full backups and spans, and then the last
/// drill.
async fn describe(store: &Store, source: &Source, is_own: bool) -> Vec<String> {
    let mut histories = history::all(source);
    histories.retain(|history| !history.fulls.is_empty());
    let Some(newest) = histories.first() else { return Vec::new() };
    let mut lines =
        vec![format!("source {}{}", source.name, if is_own { " (this application)" } else { "" })];
    for (place, history) in histories.iter().enumerate().rev() {
        let parent = history.root().origin.and_then(|origin| origin.parent);
        let mut head = format!("  timeline {}", history.id());
        head.extend(parent.map(|it| format!("  after {it}")));
        if let Some(last) = history.whole_fulls().next_back().filter(|_| place < VERSIONS_MAX)
            && let Ok(Ok(manifest)) = listing::manifest(store, &source.name, last).await
        {
            head.extend(
                manifest.etcd_version.parse().ok().map(|version: Version| format!("  etcd {version}")),
            );
        }
        lines.push(if place == 0 { head + "  (the newest)" } else { head });
        // Two histories may have begun as one.
        let own =
            history.fulls.iter().filter(|full| !histories[..place].iter().any(|it| it.fulls.contains(full)));
        lines.extend(own.map(|full| backup(history, full)));
        lines.extend(ranges(history, &histories).iter().map(ToString::to_string));
    }
    lines.push(newest.drills().last().map_or("  no drill".to_owned(), |drill| {
        format!("  last drill {} at {}, from {}", drill.outcome(), drill.at, drill.backup)
    }));
    lines
}
