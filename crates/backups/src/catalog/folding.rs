//! Merges neighbouring segments, so that months of change log take next to no memory. Pure.
//!
//! A merged segment names no object, and has no sums. Invariant: histories, holes and retention come out as they would
//! without merging.

use std::collections::BTreeSet;

use super::{Source, Timeline};
use crate::format::names::Segment;

/// The revisions at which a log may be cut: those of all full backups and origins. Their segments are not merged.
#[derive(Debug, Default)]
pub(crate) struct Cuts(BTreeSet<i64>);

impl Cuts {
    pub fn of(source: &Source) -> Cuts {
        let mut revisions = BTreeSet::new();
        for timeline in &source.timelines {
            revisions.extend(timeline.origin.map(|origin| origin.tip.revision));
            revisions.extend(timeline.fulls.iter().map(|full| full.id.revision));
        }
        Cuts(revisions)
    }

    /// Merges the sorted segments of a timeline, except the last, whose name has the tip.
    pub fn fold(&self, timeline: &mut Timeline) {
        let last = timeline.segments.pop();
        timeline.segments.dedup_by(|next, merged| {
            let joins = self.joins(merged, next);
            if joins {
                merged.last = next.last;
                merged.sums = None;
            }
            joins
        });
        timeline.segments.extend(last);
        timeline.segments.shrink_to_fit();
    }

    fn joins(&self, merged: &Segment, next: &Segment) -> bool {
        next.first.revision == merged.last.revision + 1
            && next.is_damaged == merged.is_damaged
            // Retention must still see the latest time, also after a clock was set back.
            && next.last.at >= merged.last.at
            && self.0.range(merged.first.revision..=next.last.revision).next().is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::tests::{id, source, timeline, tip};

    #[test]
    fn folding_keeps_the_holes_the_segments_of_full_backups_and_the_last() {
        let log = [(2, 3), (4, 5), (7, 8), (9, 9), (10, 12), (13, 13), (14, 14), (15, 16)];
        let mut folded = timeline(id(1), &[11], &log);
        Cuts::of(&source([folded.clone()])).fold(&mut folded);
        let left: Vec<_> = folded.segments.iter().map(|it| (it.first.revision, it.last.revision)).collect();
        assert_eq!(left, [(2, 5), (7, 9), (10, 12), (13, 14), (15, 16)]);
        assert_eq!(folded.tip(), Some(tip(16)));
    }
}
