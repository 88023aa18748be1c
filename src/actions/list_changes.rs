//! `list-changes`: bursts of changes in the backups' log, and the revision before a mistake. It shows no values.

use anyhow::{Context as _, Error, Result, ensure};
use serde::{Deserialize, Serialize};

use super::backups::{Opened, scratch_dir};
use super::report::{Report, Results};
use super::restore::stored::StoredState;
use super::snapshot::target::telling;
use crate::backups::bursts::{Burst, Bursts};
use crate::backups::progress::Progress;
use crate::backups::reader::Reader;
use crate::backups::selection::Selection;
use crate::backups::{changes, history};
use crate::juju::Tools;
use crate::options::{moment, typed};
use crate::world::World;
use crate::{clock, times};

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Parameters {
    since: String,
    until: String,
    prefix: String,
    namespace: String,
    source: String,
    identity: String,
}

impl Default for Parameters {
    fn default() -> Parameters {
        let (until, prefix, namespace, source, identity) = Default::default();
        Parameters { since: "1h".to_owned(), until, prefix, namespace, source, identity }
    }
}

/// Parses the parameter `name` into Unix time, in milliseconds. A length of time, such as `30m`, means that long ago.
fn time(name: &str, text: &str, now_ms: u64) -> Result<u64> {
    let ago = typed::duration(text).map(|ago| now_ms.saturating_sub(ago.as_secs().saturating_mul(1000)));
    ago.or_else(|| moment::parse(text, now_ms)).with_context(|| {
        format!("{name}: {text:?}; accepted: how long ago, such as 30m, or a time with its zone, such as 2026-12-26T05:00:00Z")
    })
}

pub(super) async fn run(world: &World, given: &Parameters, tools: &Tools) -> Result<Report> {
    let selection = Selection::parse(&given.prefix, &given.namespace).map_err(Error::msg)?;
    let since_ms = time("since", &given.since, clock::now_ms())?;
    let until_ms =
        if given.until.is_empty() { u64::MAX } else { time("until", &given.until, clock::now_ms())? };
    ensure!(since_ms < until_ms.min(clock::now_ms()), "since: it must be in the past, and before until");
    let (opened, progress) = (Opened::of(&world.host)?, Progress::default());
    let keys = opened.keys(&given.identity, tools).await?;
    let (source, living) = StoredState::latest(&given.source).source(&opened, world).await?;
    let histories = history::all(&source);
    let window = since_ms..=until_ms;
    let found = changes::find(&histories, &window, living.map(|it| it.revision));
    let changes::Found { segments, gaps } = found.map_err(Error::msg)?;

    let (scratch_dir, mut bursts) = (scratch_dir()?, Bursts::new(selection.clone()));
    let reader =
        Reader { store: &opened.store, keys: &keys, scratch_dir: scratch_dir.path(), progress: &progress };
    let reading = reader.each_revision(&source.name, &segments, |revision| {
        if window.contains(&revision.at_ms) {
            bursts.add(&revision);
        }
    });
    telling(Box::pin(reading), &progress, tools).await?;
    let (shown, others) = bursts.finish();

    let mut lines = table(&shown, &selection);
    lines.extend((others > 0).then(|| format!("{others} smaller bursts are not shown.")));
    lines.extend(gaps);
    let mut results = Results::new();
    if let Some(largest) = shown.iter().filter(|burst| burst.losses > 0).max_by_key(|burst| burst.losses) {
        let before = largest.first.revision - 1;
        lines.push(format!("The last revision before the largest burst of deletions is {before}."));
        if largest.first.at_ms < since_ms + 1000 {
            lines.push("That burst may have begun earlier: look further back with since=.".to_owned());
        }
        results.insert("revision-before".to_owned(), before.to_string());
        let more = StoredState::words(&given.source, &given.identity);
        let next =
            |keys| format!("juju run {} restore-keys {keys} revision={before}{more} --wait=30m", world.unit);
        results.extend(largest.lost().parameter().map(|keys| ("next".to_owned(), next(keys))));
    }
    results.insert("output".to_owned(), lines.join("\n"));
    Ok(Report::of(results))
}

fn table(bursts: &[Burst], selection: &Selection) -> Vec<String> {
    if bursts.is_empty() {
        let what = if *selection == Selection::All {
            "deletions".to_owned()
        } else {
            format!("changes for the {selection}")
        };
        return vec![format!("No {what} were found.")];
    }
    let row = |Burst { place, first, last, deletions, kinds, .. }: &Burst| {
        let lasted = times::lasting(last.at_ms.saturating_sub(first.at_ms) / 1000);
        let place = if place == selection { String::new() } else { format!("{place}: ") };
        let (begun, revisions) =
            (times::text(first.at_ms), format!("{} to {}", first.revision, last.revision));
        [
            begun,
            lasted,
            revisions,
            (kinds.total - deletions).to_string(),
            deletions.to_string(),
            format!("{place}{kinds}"),
        ]
    };
    let head = ["from", "for", "revisions", "put", "deleted", "where"].map(str::to_owned);
    let rows: Vec<[String; 6]> = [head].into_iter().chain(bursts.iter().map(row)).collect();
    let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or(0);
    let line = |row: &[String; 6]| {
        let cells = row.iter().enumerate().map(|(column, cell)| format!("{cell:0$}  ", width(column)));
        cells.collect::<String>().trim_end().to_owned()
    };
    rows.iter().map(line).collect()
}
