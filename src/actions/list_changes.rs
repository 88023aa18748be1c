//! `list-changes`: bursts of changes in the backups' log, and the revision before a mistake. It shows no values.

use anyhow::{Context as _, Error, Result, bail, ensure};
use serde::{Deserialize, Serialize};

use super::backups::{Opened, workshop};
use super::report::{Report, Results};
use super::restore::stored::Wish;
use super::snapshot::target::telling;
use crate::backups::bursts::{Burst, Bursts};
use crate::backups::history::{self, History};
use crate::backups::names::Segment;
use crate::backups::progress::Progress;
use crate::backups::reader::Reader;
use crate::backups::selection::Selection;
use crate::backups::times;
use crate::clock;
use crate::juju::Tools;
use crate::options::{moment, typed};
use crate::world::World;

/// The most holes that are named.
const HOLES_MAX: usize = 10;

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

/// In milliseconds since 1970. A length of time means so long ago.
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
    let source = Wish::latest(&given.source).source(&opened, world).await?.0;
    let histories = history::all(&source);
    let (history, segments) = part(&histories, since_ms, until_ms)?;

    let (workshop, mut bursts) = (workshop()?, Bursts::new(selection.clone()));
    let reader = Reader { store: &opened.store, keys: &keys, workshop: workshop.path(), progress: &progress };
    let reading = reader.each_revision(&source.name, &segments, |revision| {
        if (since_ms..=until_ms).contains(&revision.at_ms) {
            bursts.add(&revision);
        }
    });
    telling(Box::pin(reading), &progress, tools).await?;
    let (shown, others) = bursts.finish();

    let mut lines = table(&shown, &selection);
    lines.extend((others > 0).then(|| format!("{others} smaller bursts are not shown.")));
    lines.extend(holes(&segments).take(HOLES_MAX));
    if histories.first().is_some_and(|newest| newest.id() != history.id()) {
        lines.push(format!("These changes are of the earlier timeline {}.", history.id()));
    }
    let mut results = Results::new();
    if let Some(largest) = shown.iter().filter(|burst| burst.losses > 0).max_by_key(|burst| burst.losses) {
        let before = largest.first.revision - 1;
        lines.push(format!("The last revision before the largest burst of deletions is {before}."));
        results.insert("revision-before".to_owned(), before.to_string());
        let more = Wish::words(&given.source, &given.identity);
        let application = world.unit.application();
        let next = |keys| {
            format!("juju run {application}/leader restore-keys {keys} revision={before}{more} --wait=30m")
        };
        results.extend(largest.place.parameter().map(|keys| ("next".to_owned(), next(keys))));
    }
    results.insert("output".to_owned(), lines.join("\n"));
    Ok(Report::of(results))
}

/// The newest history with changes in that time, and the segments that may have them.
fn part<'h, 'a>(
    histories: &'h [History<'a>],
    since_ms: u64,
    until_ms: u64,
) -> Result<(&'h History<'a>, Vec<Segment>)> {
    let within = |history: &History<'_>| -> Vec<Segment> {
        history.segments().filter(|it| it.last.at_ms >= since_ms && it.first.at_ms <= until_ms).collect()
    };
    if let Some(found) =
        histories.iter().map(|history| (history, within(history))).find(|(_, all)| !all.is_empty())
    {
        return Ok(found);
    }
    let covers = |history: &&History<'_>| {
        let spans = history.spans();
        let is_after_all = spans.last().is_some_and(|span| span.to.at_ms <= until_ms);
        is_after_all || spans.iter().any(|span| span.from.at_ms <= until_ms && since_ms <= span.to.at_ms)
    };
    match histories
        .iter()
        .find(covers)
        .filter(|history| history.id().is_proved() || history.segments().next().is_some())
    {
        Some(history) => Ok((history, Vec::new())),
        None => bail!("the store has no log of that time; list-backups shows its times and its holes"),
    }
}

fn holes(segments: &[Segment]) -> impl Iterator<Item = String> {
    segments.windows(2).filter(|pair| pair[1].first.revision > pair[0].last.revision + 1).map(|pair| {
        let (from, to) = (times::text(pair[0].last.at_ms), times::text(pair[1].first.at_ms));
        format!("The log has a hole from {from} to {to}, whose changes are not shown.")
    })
}

fn table(bursts: &[Burst], selection: &Selection) -> Vec<String> {
    if bursts.is_empty() {
        let what = if *selection == Selection::All {
            "deletions".to_owned()
        } else {
            format!("changes for the {selection}")
        };
        return vec![format!("The log has no {what} in that time.")];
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
