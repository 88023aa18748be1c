//! Lists the changes of a period, each with the command that undoes it. [`run`] only reads a backup store, and needs
//! no cluster.

mod entry;
mod field_diffs;
mod key_history;
mod late;
mod other_changes;
mod ranking;
pub(super) mod report;
mod stored_values;

use std::ops::RangeInclusive;

use anyhow::Result;
use etcd_charm_rules::options::{moment, typed};

use super::Results;
use super::command::Wording;
use super::detect::log_range;
use super::keys::selection::Selection;
use crate::catalog::listing::Depth;
use crate::catalog::{Source, history};
use crate::format::names::Point;
use crate::restore::log_reader::Reader;
use crate::time::Timestamp;
use report::Changes;

/// Which changes the operator asks for.
#[derive(Debug, Clone)]
pub struct Query {
    pub selection: Selection,
    pub period: RangeInclusive<Timestamp>,
}

/// Why a period is not accepted. The text is meant to follow the name of its [`PeriodError::parameter`].
#[derive(Debug, thiserror::Error)]
pub enum PeriodError {
    #[error(
        "{text:?}; accepted: how long ago, such as 30m, or a time with a time zone, such as \
         2026-12-26T05:00:00Z"
    )]
    InvalidTime { parameter: &'static str, text: String },
    #[error("it must be in the past, and before the end of the period (until)")]
    Empty,
}

impl PeriodError {
    /// `since` or `until`.
    pub fn parameter(&self) -> &'static str {
        match self {
            PeriodError::InvalidTime { parameter, .. } => parameter,
            PeriodError::Empty => "since",
        }
    }
}

impl Query {
    /// A length of time, such as `30m`, means that long ago. An empty `until` means the end of the log.
    pub fn parse(
        selection: Selection,
        since: &str,
        until: &str,
        now: Timestamp,
    ) -> Result<Query, PeriodError> {
        let since = parse_time("since", since, now)?;
        let until = if until.is_empty() { Timestamp::MAX } else { parse_time("until", until, now)? };
        if since >= until.min(now) {
            return Err(PeriodError::Empty);
        }
        Ok(Query { selection, period: since..=until })
    }

    /// How much of the source has to be listed for [`run`].
    pub fn depth(&self) -> Depth {
        Depth::since_time(*self.period.start())
    }
}

fn parse_time(parameter: &'static str, text: &str, now: Timestamp) -> Result<Timestamp, PeriodError> {
    if let Some(ago) = typed::duration(text) {
        return Ok(now - ago);
    }
    let time = moment::parse(text, now.as_millis()).map(Timestamp::from_millis);
    time.ok_or_else(|| PeriodError::InvalidTime { parameter, text: text.to_owned() })
}

/// What was found, and what to do first.
#[derive(Debug, Default)]
pub struct Listing {
    pub lines: Vec<String>,
    /// The last revision before the likeliest mistake.
    pub revision_before: Option<i64>,
    /// The command that undoes that mistake.
    pub next: Option<String>,
    /// The change log has a gap within the period.
    pub has_hole: bool,
    /// Some of the selected changes were recorded long after they happened.
    pub has_late_changes: bool,
    /// The last change that `next` undoes.
    last_undone: Option<Point>,
}

impl Listing {
    pub fn into_results(self) -> Results {
        let mut results = Results::from([("output".to_owned(), self.lines.join("\n"))]);
        results.extend(self.revision_before.map(|it| ("revision-before".to_owned(), it.to_string())));
        results.extend(self.next.map(|command| ("next".to_owned(), command)));
        results
    }
}

/// Reads and describes the period. `present` is the running cluster's revision, if these are its backups. Fails with
/// [`log_range::NoLog`] if the store knows nothing of the period.
pub async fn run(
    reader: Reader<'_>,
    source: &Source,
    present: Option<i64>,
    query: &Query,
    wording: &dyn Wording,
) -> Result<Listing> {
    let histories = history::all(source);
    let found = log_range::find(&histories, &query.period, present, wording)?;
    let plan = stored_values::earliest_plan(&histories[found.history], &found.segments);
    let baseline = stored_values::read_baseline(reader, plan.as_ref(), &query.selection).await;
    let mut changes = Changes::new(query, baseline);
    reader.each_revision(&source.name, &found.segments, |revision| changes.add(&revision)).await?;
    let segments = plan.iter().flat_map(|it| &it.segments).chain(&found.segments);
    let diffs = stored_values::read_fields(reader, &source.name, segments, changes.requested_fields()).await;
    Ok(Listing { has_hole: found.before_hole.is_some(), ..changes.describe(&found, diffs, wording) })
}
