//! What is deleted from an application's own folder. Pure.
//!
//! The window is measured by landmarks: the backup service's notes, dated by the machine's uptime over all boots, of
//! which timeline and full backup were the newest. The wall clock can only add to what the landmarks keep. It alone
//! protects what a cut-off unit has added to a timeline that is older than the landmark's.
//!
//! Invariants: every revision within the change log's window stays restorable; the newest `keep` full backups stay, and
//! so does the last one that has passed a drill, unless it is plain and new ones are encrypted. The [`tiers`] only add
//! to that. No full backup goes while the newest history has none, and no earlier timeline while it fills a hole. A
//! wrong clock cannot make retention delete the current history's backups within `backup_log_window`, or the last
//! backup that passed a drill.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use etcd_charm_ports::etcd::MemberId;
use etcd_charm_rules::options::Tiers;

use super::history::{self, History};
use super::{Manifests, Source, Timeline, tiers};
use crate::format::names::{DAMAGED, Drill, Expiry, Full, MEMBER, Origin, Point, Segment, TimelineId};
use crate::time::Timestamp;

/// How many results of drills stay.
const DRILLS: usize = 10;
/// A point before all full backups.
const BEGINNING: Point = Point { revision: 0, at: Timestamp::ZERO };

/// What must stay in the store.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Policy {
    /// How many of the newest full backups stay.
    pub keep: usize,
    pub window: Window,
    /// When the window begins by the clock.
    pub start: Timestamp,
    pub tiers: Tiers,
    /// The earliest that the true time can be.
    pub now: Timestamp,
    pub drilled: Drilled,
    /// An earlier timeline stays while it has revisions that the window's own timelines lack.
    pub fills_holes: bool,
}

/// Among which full backups the last one that has passed a drill stays.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Drilled {
    Any,
    /// New backups are encrypted, so no plain one stays for its drill's sake.
    Encrypted,
    /// Space is short, so none stays for its drill's sake.
    None,
}

impl Drilled {
    fn includes(self, full: &Full) -> bool {
        match self {
            Drilled::Any => true,
            Drilled::Encrypted => full.is_encrypted,
            Drilled::None => false,
        }
    }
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
    /// The mark of a former member.
    Member(MemberId),
    /// A mark that a later one has outdated.
    Expiry(Expiry),
}

impl Expired {
    /// The names of the objects to delete, in order: a manifest before its backup, and an object before its
    /// marks. An interruption then leaves nothing that looks usable but is not.
    pub fn objects(&self) -> Vec<String> {
        match self {
            Expired::Full(full) => {
                let mut objects = vec![full.manifest()];
                objects.extend(with_mark(full.object(), full.is_damaged));
                objects.extend(full.is_suspect.then(|| full.suspect_mark()));
                objects
            }
            Expired::Segment(segment) => with_mark(segment.object(), segment.is_damaged),
            Expired::Origin(origin) => vec![origin.to_string()],
            Expired::Drill(drill) => vec![drill.to_string()],
            Expired::Member(id) => vec![format!("{MEMBER}{id}")],
            Expired::Expiry(expiry) => vec![expiry.to_string()],
        }
    }

    /// The timeline whose data this is, unless it is only a mark.
    pub fn timeline(&self) -> Option<TimelineId> {
        match self {
            Expired::Full(full) => Some(full.timeline),
            Expired::Segment(segment) => Some(segment.timeline),
            Expired::Origin(_) | Expired::Drill(_) | Expired::Member(_) | Expired::Expiry(_) => None,
        }
    }
}

fn with_mark(object: String, is_damaged: bool) -> Vec<String> {
    let mark = format!("{object}{DAMAGED}");
    if is_damaged { vec![object, mark] } else { vec![object] }
}

/// Everything in `source` that the policy does not keep.
pub fn expired(source: &Source, manifests: &Manifests, policy: Policy) -> impl Iterator<Item = Expired> {
    let mut usable = source.fulls().filter(|full| policy.drilled.includes(full));
    let drilled = usable.rfind(|full| passed_drill(source, full).is_some());
    let mut kept: BTreeSet<Full> = source.fulls().rev().take(policy.keep).copied().collect();
    let latest = history::newest(source).and_then(|history| history.whole_fulls().next_back().copied());
    kept.extend(latest);
    kept.extend(drilled);
    kept.extend(tiers::kept(source, manifests, policy.tiers, policy.now));

    let bases = bases(source, policy);
    let mut expired = Vec::new();
    for timeline in &source.timelines {
        expired.extend(of_timeline(source, timeline, bases.get(&timeline.id).copied(), &kept));
    }
    // A cluster that was set back descends from one of the earlier backups, and the store does not say from which.
    if latest.is_none() {
        let is_finished = |full: &Full| source.fulls().any(|finished| finished == full);
        expired.retain(|expired| match expired {
            Expired::Full(full) => !is_finished(full),
            Expired::Origin(_) => false,
            _ => true,
        });
    }
    expired.extend(old_drills(source, drilled).into_iter().map(Expired::Drill));
    expired.extend(old_expiries(source, policy).map(Expired::Expiry));
    expired.into_iter()
}

/// The mark that says how far this policy deletes the change log, unless the store has one that goes as far.
pub fn expiry(source: &Source, policy: Policy) -> Option<Expiry> {
    let needed = match policy.window {
        Window::Unknown => return None,
        Window::Since(timeline, start) => Expiry { timeline, start },
        Window::Off => {
            let logged = source.timelines.iter().rfind(|timeline| !timeline.segments.is_empty())?;
            Expiry { timeline: logged.id, start: logged.points().max()? }
        }
    };
    let start = Point { at: needed.start.at.max(policy.start), ..needed.start };
    source.expiries.iter().all(|stored| *stored < needed).then_some(Expiry { start, ..needed })
}

/// The marks before the last one that are a whole window old, so that a store that locks objects for less lets them go.
fn old_expiries(source: &Source, policy: Policy) -> impl Iterator<Item = Expiry> {
    let last = source.expiries.iter().max().copied();
    let window = policy.now.since(policy.start);
    let outdated = source.expiries.iter().copied().filter(move |expiry| Some(*expiry) != last);
    outdated.filter(move |expiry| expiry.start.at.abs_diff(policy.start) >= window)
}

fn passed_drill<'a>(source: &'a Source, full: &Full) -> Option<&'a Drill> {
    source.drills.iter().filter(|drill| drill.has_passed && drill.backup == full.id).max()
}

/// The drills before the last few, except the one for which `drilled` stays, and failures of backups that still exist.
fn old_drills(source: &Source, drilled: Option<&Full>) -> Vec<Drill> {
    let mut needed: Vec<&Drill> = source.fulls().filter_map(|full| source.failed_drill(full)).collect();
    needed.extend(drilled.and_then(|full| passed_drill(source, full)));
    let mut drills = source.drills.clone();
    drills.sort_by_key(|drill| (source.fulls().position(|full| full.id == drill.backup), *drill));
    drills.truncate(drills.len().saturating_sub(DRILLS));
    drills.retain(|drill| !needed.contains(&drill));
    drills
}

/// What expires of one timeline. `base` is the earliest full backup that the window needs, if it needs this timeline.
fn of_timeline(
    source: &Source,
    timeline: &Timeline,
    base: Option<Point>,
    kept: &BTreeSet<Full>,
) -> Vec<Expired> {
    let mut fulls = timeline.fulls.clone();
    fulls.retain(|full| base.is_none_or(|base| full.id < base) && !kept.contains(full));
    // A segment that ends exactly at `base` stays too. It may be the timeline's last segment, whose name has the tip
    // that members compare.
    let first_needed = base.map_or(i64::MAX, |base| base.revision);
    let is_emptied = fulls.len() == timeline.fulls.len() && timeline.highest() < first_needed;
    // An upload that two later backups have overtaken is no longer running.
    let overtaken = source.fulls().rev().nth(1);
    fulls.extend(timeline.unfinished.iter().filter(|full| Some(*full) < overtaken));

    let mut expired: Vec<Expired> = fulls.into_iter().map(Expired::Full).collect();
    let segments = timeline.segments.iter().filter(|segment| segment.last.revision < first_needed);
    expired.extend(segments.copied().map(Expired::Segment));
    if is_emptied && source.timelines.last() != Some(timeline) {
        expired.extend(timeline.origin.map(Expired::Origin));
    }
    expired
}

/// For each timeline that the window needs, the earliest full backup that must stay. A timeline is needed until its
/// successor is a whole window old, and for as long as a needed timeline inherits from it or has a hole that it fills.
fn bases(source: &Source, policy: Policy) -> BTreeMap<TimelineId, Point> {
    let mut bases = BTreeMap::new();
    for timeline in &source.timelines {
        let Some(needed) = first_in_window(timeline, policy) else { continue };
        let history = History::of(source, timeline);
        // A restore starts from a suspect backup only on request, so the one before it must stay.
        let sound = history.whole_fulls().rfind(|full| full.id <= needed && !full.is_suspect);
        let base = sound.map_or(BEGINNING, |full| full.id);
        keep_from(&mut bases, &history, base, policy.window);
        let is_current = matches!(policy.window, Window::Since(then, _) if timeline.id >= then);
        if policy.fills_holes && is_current {
            keep_copies(&mut bases, &history, needed.revision, policy.window);
        }
    }
    bases
}

fn keep_from(bases: &mut BTreeMap<TimelineId, Point>, history: &History<'_>, base: Point, window: Window) {
    for part in &history.parts {
        // A timeline that is newer than the landmark's is kept whole, including a full backup that sorts before its
        // origin.
        let is_newer = matches!(window, Window::Since(then, _) if part.timeline.id > then);
        let base = if is_newer { BEGINNING } else { base };
        let earliest = bases.entry(part.timeline.id).or_insert(base);
        *earliest = base.min(*earliest);
    }
}

/// Keeps the earlier histories that can restore a revision from `first` on which `history` cannot. Two units may have
/// recorded the same revisions, and the store may have lost the later copy.
fn keep_copies(bases: &mut BTreeMap<TimelineId, Point>, history: &History<'_>, first: i64, window: Window) {
    let holes = holes(history, first);
    if holes.is_empty() {
        return;
    }
    let id = history.id();
    for timeline in &history.source.timelines {
        if timeline.id < id && timeline.id.cluster == id.cluster && timeline.id.era == id.era {
            let earlier = History::of(history.source, timeline);
            if let Some(base) = base_for_holes(&earlier, &holes) {
                keep_from(bases, &earlier, base, window);
            }
        }
    }
}

/// The revisions from `first` to the history's end that it cannot restore.
fn holes(history: &History<'_>, first: i64) -> Vec<Range<i64>> {
    let mut holes = Vec::new();
    let mut next = first;
    for span in history.spans() {
        holes.push(next..span.from.revision);
        next = next.max(span.to.revision.saturating_add(1));
    }
    holes.push(next..history.timeline.highest().saturating_add(1));
    holes.retain(|hole| !hole.is_empty());
    holes
}

/// The full backup from which `history` restores the first revision that it has of these holes.
fn base_for_holes(history: &History<'_>, holes: &[Range<i64>]) -> Option<Point> {
    let revision = history.spans().into_iter().find_map(|span| {
        let hole =
            holes.iter().find(|hole| hole.start <= span.to.revision && span.from.revision < hole.end)?;
        Some(hole.start.max(span.from.revision))
    })?;
    history.whole_fulls().map(|full| full.id).rfind(|id| id.revision <= revision)
}

/// The earliest point of this timeline that must stay restorable; `None` if it has ended before the window.
fn first_in_window(timeline: &Timeline, policy: Policy) -> Option<Point> {
    match policy.window {
        Window::Unknown => Some(BEGINNING),
        Window::Since(then, full) if timeline.id == then => Some(full),
        Window::Since(then, _) if timeline.id > then => {
            Some(timeline.origin.map_or(BEGINNING, |origin| origin.point()))
        }
        // A unit that was cut off from the store may have gone on with an earlier timeline.
        Window::Since(..) if timeline.points().any(|point| point.at > policy.start) => {
            let before = timeline.points().filter(|point| point.at <= policy.start);
            Some(before.max().unwrap_or(BEGINNING))
        }
        Window::Since(..) | Window::Off => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::tests::{continuing, id, manifests, point, source, timeline};

    const ONLY_THE_LAST: Policy = Policy {
        keep: 1,
        window: Window::Off,
        start: Timestamp::MAX,
        tiers: Tiers::NONE,
        now: Timestamp::MAX,
        drilled: Drilled::Any,
        fills_holes: true,
    };

    /// The revisions of the full backups and the ends of the segments that go.
    fn gone(source: &Source, keep: usize, window: Window, drilled: Drilled) -> (Vec<i64>, Vec<i64>) {
        let mut fulls = Vec::new();
        let mut segments = Vec::new();
        for one in expired(source, &manifests(source), Policy { keep, window, drilled, ..ONLY_THE_LAST }) {
            match one {
                Expired::Full(full) => fulls.push(full.id.revision),
                Expired::Segment(segment) => segments.push(segment.last.revision),
                _ => {}
            }
        }
        (fulls, segments)
    }

    fn drilled() -> Source {
        let old = timeline(id(1), &[2, 4], &[(3, 6)]);
        let drills = vec![Drill { backup: point(2), at: Timestamp::ZERO, scope: None, has_passed: true }];
        Source {
            drills,
            ..source([old, timeline(id(2), &[10, 20, 30, 40], &[(11, 20), (21, 35), (36, 50)])])
        }
    }

    #[test]
    fn what_neither_the_count_nor_the_window_nor_the_last_drill_needs_is_deleted() {
        let gone = |keep, window| gone(&drilled(), keep, window, Drilled::Any);
        assert_eq!(gone(1, Window::Since(id(2), point(20))), (vec![4, 10], vec![6]));
        assert_eq!(gone(1, Window::Since(id(1), point(4))), (vec![], vec![]), "it lived until its successor");
        assert_eq!(gone(1, Window::Unknown), (vec![], vec![]));
        assert_eq!(gone(2, Window::Off), (vec![4, 10, 20], vec![6, 20, 35, 50]));
    }

    #[test]
    fn the_window_never_begins_with_a_suspect_backup() {
        let mut source = drilled();
        source.timelines[1].fulls[1].is_suspect = true;
        assert_eq!(gone(&source, 1, Window::Since(id(2), point(20)), Drilled::Any), (vec![4], vec![6]));
    }

    #[test]
    fn a_plain_backup_beside_encrypted_ones_expires_although_it_was_drilled() {
        assert_eq!(gone(&drilled(), 4, Window::Off, Drilled::Encrypted).0, [2, 4]);
    }

    #[test]
    fn a_tier_keeps_a_backup_with_its_failed_drill_but_without_its_log() {
        let mut all = source([timeline(id(1), &[1, 4000], &[(2, 9)])]);
        let failed = Drill { backup: point(1), at: Timestamp::ZERO, scope: None, has_passed: false };
        all.drills.push(failed);
        all.drills.extend([Drill { backup: point(4000), has_passed: true, ..failed }; DRILLS]);
        let policy = Policy { tiers: Tiers { hourly: 2, ..Tiers::NONE }, ..ONLY_THE_LAST };
        assert_eq!(
            Vec::from_iter(expired(&all, &manifests(&all), policy)),
            [Expired::Segment(all.timelines[0].segments[0])]
        );
        assert_eq!(
            expired(&all, &manifests(&all), ONLY_THE_LAST).count(),
            2,
            "the drill goes only after its backup"
        );
    }

    #[test]
    fn what_a_living_timeline_inherits_stays() {
        let parent = timeline(id(1), &[1, 5], &[(2, 4), (5, 9)]);
        let all = source([parent, continuing(9, timeline(id(2), &[], &[(10, 12)]))]);
        assert_eq!(gone(&all, 1, Window::Since(id(2), point(5)), Drilled::Any), (vec![1], vec![4]));
    }

    #[test]
    fn an_earlier_timeline_stays_while_it_fills_a_hole_in_the_window() {
        let earlier = timeline(id(1), &[1, 8], &[(2, 7), (8, 30)]);
        let beside = |fulls: &[i64], log: &[(i64, i64)], window_start| {
            let all = source([earlier.clone(), timeline(id(2), fulls, log)]);
            gone(&all, 1, Window::Since(id(2), point(window_start)), Drilled::Any)
        };
        let unbroken = [(11, 39), (40, 45)];
        let broken = [(11, 15), (17, 39), (40, 45)];
        assert_eq!(beside(&[10, 40], &unbroken, 10), (vec![1, 8], vec![7, 30]));
        assert_eq!(beside(&[10, 40], &broken, 10), (vec![1], vec![7]), "a segment is lost");
        assert_eq!(beside(&[40], &unbroken, 10), (vec![1], vec![7]), "a full backup is lost");
        assert_eq!(beside(&[10, 40], &broken, 40), (vec![1, 8, 10], vec![7, 30, 15, 39]), "the hole is old");
    }
}
