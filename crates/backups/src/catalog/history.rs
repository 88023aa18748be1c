//! A history: one timeline, with what it inherits from those that it continues. Pure.
//!
//! Invariant: within a history a revision always means the same data. Each timeline has one writer, which has seen
//! every revision follow the one before, and a timeline continues another only from a tip that both have.

use std::time::Duration;

use etcd_charm_rules::world::backups::StorePoint;

use super::{Source, Timeline};
use crate::format::names::{Drill, Full, Link, Point, Segment, TimelineId};

/// By how much the times that two units give to the same revision may differ.
const DATING_SLACK: Duration = Duration::from_secs(10);

/// A timeline together with the parts of earlier timelines that it continues.
#[derive(Debug, Clone)]
pub struct History<'a> {
    pub source: &'a Source,
    /// The last of the history's timelines, after which it is named.
    pub timeline: &'a Timeline,
    /// The history's timelines, oldest first.
    pub parts: Vec<Part<'a>>,
    /// The full backups of those parts, sorted by id.
    pub fulls: Vec<Full>,
}

/// What belongs to a history of one timeline.
#[derive(Debug, Clone, Copy)]
pub struct Part<'a> {
    pub timeline: &'a Timeline,
    /// The last revision that belongs to the history.
    pub last: i64,
}

impl<'a> Part<'a> {
    /// The part that this one continues.
    fn parent(&self, source: &'a Source) -> Option<Part<'a>> {
        let origin = self.timeline.origin.filter(|origin| origin.link == Link::Continues)?;
        let id = origin.parent.filter(|parent| *parent < self.timeline.id)?;
        let parent = source.timeline(id)?;
        // After a set-back the parent may have recorded the origin's revision again, with other data.
        let differs = parent.segments.iter().any(|segment| {
            let revisions = segment.first.revision..=segment.last.revision;
            revisions.contains(&origin.tip.revision) && segment.tip().is_some_and(|tip| tip != origin.tip)
        });
        if differs && !parent.is_forked {
            return None;
        }
        Some(Part { timeline: parent, last: self.last.min(origin.tip.revision) })
    }
}

/// A range of revisions of which each can be restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Span {
    pub from: Point,
    pub to: Point,
}

/// The history of the newest timeline.
pub fn newest(source: &Source) -> Option<History<'_>> {
    source.timelines.last().map(|timeline| History::of(source, timeline))
}

/// All histories, newest first, except those that another one contains.
pub fn all(source: &Source) -> Vec<History<'_>> {
    let mut all: Vec<History<'_>> = Vec::new();
    for timeline in source.timelines.iter().rev() {
        let mut parts = all.iter().flat_map(|history| &history.parts);
        if !parts.any(|part| part.timeline.id == timeline.id && timeline.highest() <= part.last) {
            all.push(History::of(source, timeline));
        }
    }
    all
}

/// The last revision that can be restored of the newest history that has any.
pub fn end(histories: &[History<'_>]) -> Option<StorePoint> {
    histories.iter().find_map(|history| Some(history.spans().pop()?.to.published(history.id())))
}

impl<'a> History<'a> {
    /// The history that ends with `timeline`, found by following its parents for as long as each is continued.
    pub fn of(source: &'a Source, timeline: &'a Timeline) -> History<'a> {
        let whole = Part { timeline, last: i64::MAX };
        let mut parts: Vec<_> = std::iter::successors(Some(whole), |part| part.parent(source)).collect();
        parts.reverse();
        let mut fulls: Vec<Full> = Vec::new();
        for part in &parts {
            fulls.extend(part.timeline.fulls.iter().filter(|full| full.id.revision <= part.last));
        }
        fulls.sort_by_key(|full| full.id);
        History { source, timeline, parts, fulls }
    }

    pub fn id(&self) -> TimelineId {
        self.timeline.id
    }

    /// The timeline with which the history begins.
    pub fn root(&self) -> &'a Timeline {
        self.parts[0].timeline
    }

    /// Whether this revision of that timeline is part of the history.
    pub fn has(&self, timeline: TimelineId, revision: i64) -> bool {
        self.parts.iter().any(|part| part.timeline.id == timeline && revision <= part.last)
    }

    /// The full backups whose objects are neither missing nor damaged.
    pub fn whole_fulls(&self) -> impl DoubleEndedIterator<Item = &Full> {
        self.fulls.iter().filter(|full| full.is_whole())
    }

    /// The whole full backup that follows the one with this id.
    pub fn full_after(&self, id: Point) -> Option<&Full> {
        self.whole_fulls().find(|full| full.id > id)
    }

    /// The history's change log in order, without damaged segments. A segment that was merged from several can reach
    /// beyond its timeline's part, and is cut there.
    pub fn segments(&self) -> impl Iterator<Item = Segment> {
        self.parts.iter().flat_map(|&Part { timeline, last }| {
            let sound = timeline.segments.iter().filter(|segment| !segment.is_damaged);
            sound.filter(move |segment| segment.first.revision <= last).map(move |segment| Segment {
                last: Point { revision: segment.last.revision.min(last), ..segment.last },
                ..*segment
            })
        })
    }

    /// The segments that continue after this revision, up to the first hole.
    pub fn chain(&self, mut revision: i64) -> impl Iterator<Item = Segment> {
        self.segments().filter(move |segment| {
            let continues = segment.first.revision <= revision + 1 && segment.last.revision > revision;
            if continues {
                revision = segment.last.revision;
            }
            continues
        })
    }

    /// The last revision before the first hole in the change log, wherever that log begins.
    pub(super) fn unbroken_until(&self) -> Option<i64> {
        let first = self.segments().next()?;
        Some(self.chain(first.last.revision).last().unwrap_or(first).last.revision)
    }

    /// The ranges of revisions that can be restored, in order. Between two spans is a hole. Two may also touch: the
    /// second then begins with a full backup of a revision that the change log lacks.
    pub fn spans(&self) -> Vec<Span> {
        let mut spans: Vec<Span> = Vec::new();
        for Full { id, .. } in self.whole_fulls() {
            if spans.last().is_none_or(|span| id.revision > span.to.revision) {
                let to = self.chain(id.revision).last().map_or(*id, |segment| segment.last);
                spans.push(Span { from: *id, to });
            }
        }
        spans
    }

    /// The highest revision that can be restored; 0 if there is none.
    pub fn last_restorable(&self) -> i64 {
        let last = self.whole_fulls().next_back().map(|full| full.id.revision);
        last.map_or(0, |last| self.chain(last).last().map_or(last, |segment| segment.last.revision))
    }

    /// Whether the change log has the revision of another store's full backup, and has it at that backup's time.
    pub(crate) fn has_passed(&self, backup: Point) -> bool {
        let has_revision = |segment: Segment| {
            let revisions = segment.first.revision..=segment.last.revision;
            revisions.contains(&backup.revision) && segment.first.at <= backup.at + DATING_SLACK
        };
        let is_already_beyond = |segment: Segment| {
            segment.last.revision > backup.revision && segment.last.at + DATING_SLACK < backup.at
        };
        self.segments().any(has_revision) && !self.segments().any(is_already_beyond)
    }

    /// The drills of this history's full backups, oldest first.
    pub fn drills(&self) -> Vec<Drill> {
        let mut drills = self.source.drills.clone();
        drills.retain(|drill| self.fulls.binary_search_by_key(&drill.backup, |full| full.id).is_ok());
        drills.sort();
        drills
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::tests::{continuing, id, source, timeline};

    fn spans(history: &History<'_>) -> Vec<(i64, i64)> {
        history.spans().iter().map(|span| (span.from.revision, span.to.revision)).collect()
    }

    #[test]
    fn a_span_ends_at_a_hole_and_only_a_full_backup_starts_another() {
        let log = [(3, 10), (8, 12), (9, 9), (13, 15), (20, 30)];
        let of = |fulls| spans(&all(&source([timeline(TimelineId::parse("c-1").unwrap(), fulls, &log)]))[0]);
        assert_eq!(of(&[]), []);
        assert_eq!(of(&[5, 11]), [(5, 15)]);
        assert_eq!(of(&[1, 5, 16, 19]), [(1, 1), (5, 15), (16, 16), (19, 30)]);
    }

    #[test]
    fn a_timeline_inherits_only_what_its_parent_had_where_it_continues() {
        let parent = timeline(id(1), &[1, 8], &[(2, 5), (6, 9)]);
        let of = |revision| {
            let child = continuing(revision, timeline(id(2), &[], &[(revision + 1, 12)]));
            all(&source([parent.clone(), child]))
                .iter()
                .map(|it| (spans(it), it.fulls.len()))
                .collect::<Vec<_>>()
        };
        assert_eq!(of(9), [(vec![(1, 12)], 2)]);
        assert_eq!(of(5), [(vec![(1, 12)], 1), (vec![(1, 9)], 2)]);
    }
}
