//! Lists a change log a batch at a time, for work that needs the name of every segment in constant memory.

use std::ops::{ControlFlow, RangeInclusive};

use anyhow::Result;

use super::folders::{Folders, LogObject};
use super::mark_damaged;
use super::retention::Expired;
use crate::format::names::{Segment, TimelineId};

/// How many requests a batch takes.
const PAGES: usize = 20;

/// The first segments of a range of revisions.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    pub segments: Vec<Segment>,
    /// The revision with which the next batch begins, if the range has more.
    pub next: Option<i64>,
}

/// The first batch of the segments whose last revision is among `revisions`.
pub(crate) async fn first<F: Folders>(
    store: &F,
    source: &str,
    timeline: TimelineId,
    revisions: RangeInclusive<i64>,
) -> Result<Batch> {
    let mut batch = Batch::default();
    let found = |object| {
        match object {
            LogObject::Damaged(segment) => mark_damaged(&mut batch.segments, segment),
            LogObject::Segment { segment, .. } => {
                let last = segment.last.revision;
                if last > *revisions.end() {
                    return ControlFlow::Break(());
                }
                if batch.segments.len() >= PAGES * F::PAGE && last > *revisions.start() {
                    batch.next = Some(last);
                    return ControlFlow::Break(());
                }
                batch.segments.push(segment);
            }
        }
        ControlFlow::Continue(())
    };
    store.list_log(source, timeline, *revisions.start(), found).await?;
    Ok(batch)
}

/// Gives `take` what `expired` stands for: the batches of a merged segment, or else just itself.
pub(crate) async fn unfold(
    store: &impl Folders,
    source: &str,
    expired: Expired,
    mut take: impl AsyncFnMut(Vec<Expired>) -> Result<()>,
) -> Result<()> {
    let Expired::Segment(merged @ Segment { sums: None, .. }) = expired else {
        return take(vec![expired]).await;
    };
    let mut next = Some(merged.first.revision);
    while let Some(from) = next {
        let batch = first(store, source, merged.timeline, from..=merged.last.revision).await?;
        next = batch.next;
        take(batch.segments.into_iter().map(Expired::Segment).collect()).await?;
    }
    Ok(())
}
