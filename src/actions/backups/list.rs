//! `list-backups`: what the store holds, of every application. It reads only names and manifests, so it needs no key.

use anyhow::Result;

use super::Opened;
use crate::actions::report::{Report, Results};
use crate::actions::snapshot::target::human;
use crate::backups::catalog::Source;
use crate::backups::history::{self, History, Span};
use crate::backups::listing::{self, Depth};
use crate::backups::names::{Full, Point};
use crate::backups::store::Store;
use crate::backups::times;
use crate::etcd::Version;
use crate::world::Host;

/// Juju keeps an action's results in one document of limited size.
const LINES_MAX: usize = 2000;
/// For so many timelines of a source a manifest is read.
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
    Ok(Report::of(Results::from([
        ("store".to_owned(), settings.location.to_string()),
        ("source".to_owned(), settings.source.clone()),
        (
            "output".to_owned(),
            if lines.is_empty() { "there are no backups".to_owned() } else { lines.join("\n") },
        ),
    ])))
}

async fn describe(store: &Store, source: &Source, is_own: bool) -> Vec<String> {
    let mut histories = history::all(source);
    histories.retain(|history| !history.fulls.is_empty());
    let Some(newest) = histories.first() else { return Vec::new() };
    let mut lines =
        vec![format!("source {}{}", source.name, if is_own { " (this application)" } else { "" })];
    let has_encrypted = source.fulls().any(|full| full.is_encrypted);
    for (place, history) in histories.iter().enumerate().rev() {
        let parent = history.parts[0].0.origin.and_then(|origin| origin.parent);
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
        lines.extend(own.map(|full| backup(full, has_encrypted)));
        lines.extend(spans(history));
    }
    lines.push(newest.drills().last().map_or("  no drill".to_owned(), |drill| {
        format!("  last drill {} at {}, from {}", drill.outcome(), times::text(drill.at_ms), drill.backup)
    }));
    lines
}

fn backup(full: &Full, has_encrypted: bool) -> String {
    let state = match full.bytes {
        None => return format!("    backup {}  its object is missing", full.id),
        Some(_) if full.is_damaged => "its object is damaged".to_owned(),
        Some(bytes) => human(bytes),
    };
    let plain = if has_encrypted { "  PLAIN TEXT" } else { "" };
    format!("    backup {}  {state}{}", full.id, if full.is_encrypted { "  encrypted" } else { plain })
}

fn spans(history: &History<'_>) -> Vec<String> {
    let hole = |after: Point, to: i64, until_ms: u64| {
        let (since, until) = (times::text(after.at_ms), times::text(until_ms.max(after.at_ms)));
        match after.revision < to {
            true => format!("    hole       revisions {} to {to}, {since} to {until}", after.revision + 1),
            false => format!(
                "    hole       only in the log, at revision {}, {since} to {until}",
                after.revision + 1
            ),
        }
    };
    let (mut lines, mut end) = (Vec::new(), None);
    for Span { from, to } in history.spans() {
        lines.extend(end.replace(to).map(|end| hole(end, from.revision - 1, from.at_ms)));
        let (since, until) = (times::text(from.at_ms), times::text(to.at_ms.max(from.at_ms)));
        lines.push(format!(
            "    restorable revisions {} to {}, {since} to {until}",
            from.revision, to.revision
        ));
    }
    let last = history.timeline.segments.iter().map(|segment| segment.last).max();
    lines.extend(
        end.zip(last)
            .filter(|(end, last)| end.revision < last.revision)
            .map(|(end, last)| hole(end, last.revision, last.at_ms)),
    );
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backups::catalog::tests::{id, source, timeline};

    #[test]
    fn spans_the_holes_between_and_after_them_and_plain_backups_are_shown() {
        let mut line = timeline(id(1), &[5, 25, 31], &[(6, 15), (20, 30), (40, 41)]);
        line.fulls[1..].iter_mut().for_each(|full| full.is_encrypted = true);
        let plain = Vec::from_iter(line.fulls.iter().map(|full| backup(full, true)));
        assert!(plain[0].ends_with("  PLAIN TEXT") && plain[1].ends_with("  encrypted"), "{plain:?}");
        let wanted = [
            "    restorable revisions 5 to 15, 00:05 to 00:15",
            "    hole       revisions 16 to 24, 00:15 to 00:25",
            "    restorable revisions 25 to 30, 00:25 to 00:30",
            "    hole       only in the log, at revision 31, 00:30 to 00:31",
            "    restorable revisions 31 to 31, 00:31 to 00:31",
            "    hole       revisions 32 to 41, 00:31 to 00:41",
        ];
        let shown = spans(&history::all(&source([line]))[0]).join("\n");
        assert_eq!(shown.replace("1970-01-01T00:", "").replace(".000Z", ""), wanted.join("\n"));
    }
}
