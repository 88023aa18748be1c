//! What is deleted from an application's own folder. Pure.
//!
//! The window is measured by landmarks: the backup service's notes, dated by the machine's uptime over all boots, of
//! which timeline and full backup were the newest. The wall clock can only add to what the landmarks keep. It alone
//! protects what a cut-off unit has added to a timeline that is older than the landmark's.
//!
//! Invariants: every revision within the change log's window stays restorable; the newest `keep` full backups stay, and
//! so does the last one that has passed a drill, unless it is plain and new ones are encrypted.

use std::collections::BTreeMap;

use super::history::{self, History};
use super::{Source, Timeline};
use crate::format::names::{DAMAGED, Drill, Full, Origin, Point, Segment, TimelineId};

/// How many results of drills stay.
const DRILLS: usize = 10;

/// What must stay in the store.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Policy {
    /// How many of the newest full backups stay.
    pub keep: usize,
    pub window: Window,
    /// When the window begins by the clock, in milliseconds since 1970.
    pub start_ms: u64,
    /// New backups are encrypted, so no plain one stays for its drill's sake.
    pub encrypts: bool,
}

/// Where the change log's window begins.
#[derive(Debug, Clone, Copy)]
pub enum Window {
    /// There is no change log.
    Off,
    /// No landmark is a whole window old yet.
    Unknown,
    /// The timeline that was the newest a whole window ago, and the last full backup that its history had then.
    Since(TimelineId, Point),
}

/// Something to delete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Expired {
    Full(Full),
    Segment(Segment),
    Origin(Origin),
    Drill(Drill),
}

impl Expired {
    /// The names of the objects to delete, in order: a manifest before its backup, and an object before its mark of
    /// damage. An interruption then leaves nothing that looks usable but is not.
    pub fn objects(&self) -> Vec<String> {
        let marked = |object: String, is_damaged: bool| {
            let mark = is_damaged.then(|| format!("{object}{DAMAGED}"));
            std::iter::once(object).chain(mark)
        };
        match self {
            Expired::Full(full) => {
                std::iter::once(full.manifest()).chain(marked(full.object(), full.is_damaged)).collect()
            }
            Expired::Segment(segment) => marked(segment.object(), segment.is_damaged).collect(),
            Expired::Origin(origin) => vec![origin.to_string()],
            Expired::Drill(drill) => vec![drill.to_string()],
        }
    }
}

/// Everything in `source` that the policy does not keep.
pub fn expired(source: &Source, policy: Policy) -> impl Iterator<Item = Expired> {
    let mut kept: Vec<Full> = source.fulls().rev().take(policy.keep).copied().collect();
    kept.extend(history::newest(source).and_then(|history| history.whole_fulls().next_back().copied()));
    let passed = |full: &Full| source.drills.iter().filter(|it| it.has_passed && it.backup == full.id).max();
    let drilled =
        source.fulls().rfind(|full| passed(full).is_some() && (full.is_encrypted || !policy.encrypts));
    kept.extend(drilled);
    let mut drills = source.drills.clone();
    drills.sort_by_key(|drill| (source.fulls().position(|full| full.id == drill.backup), *drill));
    drills.truncate(drills.len().saturating_sub(DRILLS));
    drills.retain(|drill| Some(drill) != drilled.and_then(passed));

    let bases = bases(source, policy);
    // An upload that two later backups have overtaken is no longer running.
    let overtaken = source.fulls().rev().nth(1).copied();
    let of_timeline = move |timeline| {
        let timeline: &Timeline = timeline;
        let (base, is_newest) = (bases.get(&timeline.id).copied(), source.timelines.last() == Some(timeline));
        let is_before = move |point: Point| base.is_none_or(|base| point < base);
        let mut fulls = timeline.fulls.clone();
        fulls.retain(|full| is_before(full.id) && !kept.contains(full));
        // A segment that ends exactly at `base`, the earliest full backup that the window needs, stays too. It may be
        // the timeline's last segment, whose name has the tip that members compare.
        let is_logged = move |last: i64| base.is_some_and(|base| last >= base.revision);
        let is_all_expired =
            fulls.len() == timeline.fulls.len() && !is_logged(timeline.highest()) && !is_newest;
        fulls.extend(timeline.unfinished.iter().filter(|full| Some(**full) < overtaken));
        let segments = timeline.segments.iter().copied().filter(move |it| !is_logged(it.last.revision));
        let origin = timeline.origin.filter(|_| is_all_expired).map(Expired::Origin);
        fulls.into_iter().map(Expired::Full).chain(segments.map(Expired::Segment)).chain(origin)
    };
    source.timelines.iter().flat_map(of_timeline).chain(drills.into_iter().map(Expired::Drill))
}

/// For each timeline that the window needs, the earliest full backup that must stay. A timeline is needed until its
/// successor is a whole window old, and for as long as a needed timeline inherits from it.
fn bases(source: &Source, Policy { window, start_ms, .. }: Policy) -> BTreeMap<TimelineId, Point> {
    let beginning = Point { revision: 0, at_ms: 0 };
    let mut bases = BTreeMap::new();
    for timeline in &source.timelines {
        let needed = match window {
            Window::Unknown => beginning,
            Window::Since(then, full) if timeline.id == then => full,
            Window::Since(then, _) if timeline.id > then => {
                timeline.origin.map_or(beginning, |origin| origin.point())
            }
            // A unit that was cut off from the store may have gone on with an earlier timeline.
            Window::Since(..) if timeline.points().any(|point| point.at_ms > start_ms) => {
                timeline.points().filter(|point| point.at_ms <= start_ms).max().unwrap_or(beginning)
            }
            Window::Since(..) | Window::Off => continue,
        };
        let history = History::of(source, timeline);
        let base = history.whole_fulls().rfind(|full| full.id <= needed).map_or(beginning, |full| full.id);
        for (part, _) in history.parts {
            // A timeline that is newer than the landmark's is kept whole, including a full backup that sorts before its
            // origin.
            let base =
                if matches!(window, Window::Since(then, _) if part.id > then) { beginning } else { base };
            bases.entry(part.id).and_modify(|other: &mut Point| *other = base.min(*other)).or_insert(base);
        }
    }
    bases
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::tests::{continuing, id, point, source, timeline};

    /// The revisions of the full backups and the ends of the segments that go.
    fn gone(source: &Source, keep: usize, window: Window, encrypts: bool) -> (Vec<i64>, Vec<i64>) {
        let (mut fulls, mut segments) = (Vec::new(), Vec::new());
        for one in expired(source, Policy { keep, window, start_ms: u64::MAX, encrypts }) {
            match one {
                Expired::Full(full) => fulls.push(full.id.revision),
                Expired::Segment(segment) => segments.push(segment.last.revision),
                Expired::Origin(_) | Expired::Drill(_) => {}
            }
        }
        (fulls, segments)
    }

    fn drilled() -> Source {
        let old = timeline(id(1), &[2, 4], &[(3, 6)]);
        let drills = vec![Drill { backup: point(2), at_ms: 0, scope: None, has_passed: true }];
        Source {
            drills,
            ..source([old, timeline(id(2), &[10, 20, 30, 40], &[(11, 20), (21, 35), (36, 50)])])
        }
    }

    #[test]
    fn what_neither_the_count_nor_the_window_nor_the_last_drill_needs_is_deleted() {
        let gone = |keep, window| gone(&drilled(), keep, window, false);
        assert_eq!(gone(1, Window::Since(id(2), point(20))), (vec![4, 10], vec![6]));
        assert_eq!(gone(1, Window::Since(id(1), point(4))), (vec![], vec![]), "it lived until its successor");
        assert_eq!(gone(1, Window::Unknown), (vec![], vec![]));
        assert_eq!(gone(2, Window::Off), (vec![4, 10, 20], vec![6, 20, 35, 50]));
    }

    #[test]
    fn a_plain_backup_beside_encrypted_ones_expires_although_it_was_drilled() {
        assert_eq!(gone(&drilled(), 4, Window::Off, true).0, [2, 4]);
    }

    #[test]
    fn what_a_living_timeline_inherits_stays() {
        let parent = timeline(id(1), &[1, 5], &[(2, 4), (5, 9)]);
        let all = source([parent, continuing(9, timeline(id(2), &[], &[(10, 12)]))]);
        assert_eq!(gone(&all, 1, Window::Since(id(2), point(5)), false), (vec![1], vec![4]));
    }
}
