//! What cannot be restored although the change log's window promises it. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::Source;
use super::history::{self, History, Span};
use crate::format::names::{Full, Point, TimelineId};
use crate::time::Timestamp;

/// A hole in the change log, or a drill that has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Flaw {
    /// The last revision before the flaw, by which the operator's acceptance is recorded.
    pub after: i64,
    /// The revision of the full backup after the hole, or of the one whose drill has failed.
    pub until: i64,
    pub kind: FlawKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FlawKind {
    Hole,
    /// The last drill of this full backup has failed.
    FailedDrill(Point),
    /// The store begins later than the window.
    LostBeginning,
}

impl fmt::Display for Flaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            FlawKind::Hole => write!(f, "the log lacks revisions {} to {}", self.after + 1, self.until),
            FlawKind::FailedDrill(backup) => write!(f, "the drill of the backup {backup} has failed"),
            FlawKind::LostBeginning => {
                write!(f, "the store has lost everything before revision {}", self.until)
            }
        }
    }
}

/// How far a change log has come, and in which history.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct LogEnd {
    revision: i64,
    history: TimelineId,
}

/// The flaws that end after `start`. The times decide only what is reported. `first` is the earliest full backup
/// that this unit has seen the window need; if the store begins later, that is a flaw too.
pub fn since(histories: &[History<'_>], first: Option<Full>, start: Timestamp) -> Vec<Flaw> {
    let mut flaws = holes(histories, start);
    flaws.extend(failed_drills(histories, start));
    flaws.extend(first.and_then(|first| lost_beginning(histories, first, start)));
    flaws.sort_by_key(|flaw| flaw.after);
    flaws.dedup();
    flaws
}

fn holes(histories: &[History<'_>], start: Timestamp) -> Vec<Flaw> {
    // Histories that began as one are judged together, oldest first: one unit may have recorded what another has missed.
    let mut families: BTreeMap<_, Vec<(Span, TimelineId)>> = BTreeMap::new();
    for history in histories.iter().filter(|history| has_log(history)) {
        let id = history.id();
        let root = history.root().id;
        let family = families.entry((id.era, id.cluster, root)).or_default();
        family.extend(history.spans().into_iter().map(|span| (span, id)));
    }
    let mut holes = Vec::new();
    let mut ends = BTreeMap::new();
    for ((era, cluster, _), mut spans) in families {
        spans.sort_by_key(|(span, _)| span.from);
        let earlier_end: Option<LogEnd> = ends.get(&(era, cluster)).copied();
        let mut end = None;
        for (Span { from, to }, history) in spans {
            // What an earlier timeline has beyond a later one's end is from before the cluster was set back.
            if let Some(before) = end.or(earlier_end)
                && from.revision > before.revision
                && history >= before.history
                && from.at > start
                && !has_expired_before(histories, from)
            {
                holes.push(Flaw { after: before.revision, until: from.revision, kind: FlawKind::Hole });
            }
            end = end.max(Some(LogEnd { revision: to.revision, history }));
        }
        if let Some(end) = end {
            ends.insert((era, cluster), end);
        }
    }
    holes
}

fn has_expired_before(histories: &[History<'_>], backup: Point) -> bool {
    let Some(History { source, .. }) = histories.first() else { return false };
    source.fulls().any(|full| full.id == backup && source.has_expired_before(full))
}

fn has_log(history: &History<'_>) -> bool {
    let is_format_1 = history.id().era.is_none();
    history.id().is_proved() || (is_format_1 && history.segments().next().is_some())
}

fn failed_drills(histories: &[History<'_>], start: Timestamp) -> Vec<Flaw> {
    let mut flaws = Vec::new();
    for history in histories {
        for of_one_backup in history.drills().chunk_by(|one, next| one.backup == next.backup) {
            if let Some(drill) = of_one_backup.last()
                && !drill.has_passed
                && drill.at > start
            {
                let revision = drill.backup.revision;
                flaws.push(Flaw {
                    after: revision,
                    until: revision,
                    kind: FlawKind::FailedDrill(drill.backup),
                });
            }
        }
    }
    flaws
}

fn lost_beginning(histories: &[History<'_>], first: Full, start: Timestamp) -> Option<Flaw> {
    let earliest = histories.iter().flat_map(History::whole_fulls).min()?;
    let is_later = (earliest.timeline, earliest.id) > (first.timeline, first.id);
    let until = earliest.id.revision;
    let flaw = Flaw { after: until - 1, until, kind: FlawKind::LostBeginning };
    (is_later && earliest.id.at > start && !has_expired_before(histories, earliest.id)).then_some(flaw)
}

/// The flaws that the store alone shows, whatever the window is, except those that the operator has accepted. The log
/// after the last full backup counts too.
pub(crate) fn evident(source: &Source) -> Vec<Flaw> {
    let histories = history::all(source);
    let mut flaws = since(&histories, None, Timestamp::ZERO);
    // Earlier releases did not mark what had expired, but they too deleted the log from its beginning.
    if source.expiries.is_empty() {
        let first = histories.iter().flat_map(History::segments).map(|segment| segment.last.revision).min();
        flaws.retain(|flaw| flaw.kind != FlawKind::Hole || first.is_some_and(|first| first < flaw.until));
    }
    flaws.extend(after_last_backup(&histories));
    for hole in inner_holes(&histories) {
        if !flaws.iter().any(|flaw| flaw.kind == FlawKind::Hole && flaw.after == hole.after) {
            flaws.push(hole);
        }
    }
    flaws.retain(|flaw| !source.accepted.contains(&flaw.after));
    flaws
}

/// The holes that pruning cannot have left, because it deletes a log from its beginning. A copy that never deletes has
/// expiry markers for a log that it still holds, so a marker alone excuses no hole.
fn inner_holes(histories: &[History<'_>]) -> Vec<Flaw> {
    let mut holes = Vec::new();
    for history in histories {
        let Some(unbroken_until) = history.unbroken_until() else { continue };
        let family = histories.iter().filter(|other| other.root().id == history.root().id);
        let restorable: Vec<Span> = family.flat_map(History::spans).collect();
        for span in history.spans() {
            let after = span.to.revision;
            let next_full = history.whole_fulls().map(|full| full.id.revision).find(|full| *full > after);
            let Some(until) = next_full.or_else(|| hole_end(history, after)) else { continue };
            let is_marked = is_marked_as_expired(history, after);
            // If a full backup follows, `holes` has judged whether the beginning of the log has expired.
            let may_have_expired = unbroken_until >= until && (next_full.is_some() || is_marked);
            let is_filled = restorable.iter().any(|it| (it.from.revision..it.to.revision).contains(&after));
            if !may_have_expired && !is_filled {
                holes.push(Flaw { after, until, kind: FlawKind::Hole });
            }
        }
    }
    holes
}

/// Whether an expiry marker covers the log that follows the revision `after`.
fn is_marked_as_expired(history: &History<'_>, after: i64) -> bool {
    history.source.expiries.iter().any(|expiry| {
        // Within one history, a later timeline only means that another unit took over the recording.
        if history.fulls.iter().any(|full| full.timeline == expiry.timeline) {
            return after < expiry.start.revision;
        }
        (history.root().id, after) < (expiry.timeline, expiry.start.revision)
    })
}

/// The last missing revision before the log resumes, if it does.
fn hole_end(history: &History<'_>, after: i64) -> Option<i64> {
    history.segments().map(|segment| segment.first.revision - 1).find(|end| *end > after)
}

/// The first hole that no full backup follows.
pub(crate) fn after_last_backup(histories: &[History<'_>]) -> Option<Flaw> {
    let last = histories.iter().find(|history| !history.fulls.is_empty())?;
    let after = last.last_restorable();
    let until = hole_end(last, after).unwrap_or(last.timeline.highest());
    (until > after).then_some(Flaw { after, until, kind: FlawKind::Hole })
}

/// A change log that cannot be restored, because its history has no full backup.
#[derive(Debug, derive_more::Display)]
#[display(
    "there is no full backup to start from for the newest change log, {folder}, which ends at revision \
     {end}: either its first backup is unfinished or lost, or this copy of the backup store is missing the \
     empty origin_* files"
)]
pub(crate) struct UnreachableLog {
    folder: String,
    end: i64,
}

/// The newest change log, if no full backup leads to it and none has replaced it.
pub(crate) fn unreachable_log(source: &Source) -> Option<UnreachableLog> {
    let histories = history::all(source);
    let mut without_backup = histories.iter().take_while(|history| history.fulls.is_empty());
    let last = without_backup.find_map(|history| history.segments().last())?;
    Some(UnreachableLog { folder: source.path(&format!("{}/log", last.timeline)), end: last.last.revision })
}

/// The revisions by which the operator's acceptance of all losses is recorded: one for every flaw, and one for the loss
/// of all before the first backup, which only some units may know of.
pub fn accepted(histories: &[History<'_>]) -> Vec<i64> {
    let earliest = histories.iter().flat_map(History::whole_fulls).min().map(|full| full.id.revision - 1);
    let flaws = since(histories, None, Timestamp::ZERO).into_iter().chain(inner_holes(histories));
    let revisions: BTreeSet<i64> = flaws.map(|flaw| flaw.after).chain(earliest).collect();
    revisions.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::tests::{continuing, id, point, source, timeline};
    use crate::format::names::{Drill, Expiry};

    fn words(source: &Source, start_s: u64) -> Vec<String> {
        since(&history::all(source), None, Timestamp::from_secs(start_s))
            .iter()
            .map(Flaw::to_string)
            .collect()
    }

    #[test]
    fn holes_within_and_between_the_timelines_of_one_cluster_are_flaws_while_they_are_in_the_window() {
        let first = timeline(id(1), &[1, 9], &[(2, 5), (8, 12)]);
        let recovered = timeline(TimelineId { era: Some(1), ..id(4) }, &[1000], &[]);
        let mut all = source([first, timeline(id(3), &[20], &[]), recovered]);
        assert_eq!(words(&all, 0), ["the log lacks revisions 6 to 9", "the log lacks revisions 13 to 20"]);
        assert_eq!(words(&all, 10), ["the log lacks revisions 13 to 20"]);
        all.timelines.insert(1, continuing(5, timeline(id(2), &[], &[(6, 21)])));
        assert_eq!(words(&all, 0), [""; 0], "another unit has recorded them");
    }

    #[test]
    fn log_that_has_expired_is_no_flaw_in_a_longer_window_and_a_clock_that_was_ahead_hides_no_hole() {
        let mut all = source([timeline(id(1), &[1, 9, 20], &[(8, 12)])]);
        assert_eq!(words(&all, 0).len(), 2);
        all.expiries.push(Expiry { timeline: id(1), start: Point { revision: 9, at: Timestamp::MAX } });
        assert_eq!(words(&all, 0), ["the log lacks revisions 13 to 20"]);
    }

    #[test]
    fn without_a_window_only_a_missing_beginning_passes_for_expired() {
        let mut all = source([timeline(id(1), &[1, 9, 20], &[(8, 12), (21, 22), (25, 30)])]);
        assert_eq!(
            evident(&all).iter().map(|flaw| flaw.after..flaw.until).collect::<Vec<_>>(),
            [12..20, 22..24]
        );
        all.accepted = vec![12, 22];
        assert_eq!(evident(&all), []);
    }

    #[test]
    fn a_marker_excuses_only_the_beginning_of_a_log() {
        let mut all = source([timeline(id(1), &[1, 9, 20], &[(8, 12), (15, 30)])]);
        all.expiries.push(Expiry { timeline: id(1), start: point(20) });
        assert_eq!(evident(&all), [Flaw { after: 12, until: 20, kind: FlawKind::Hole }]);
        all.accepted = accepted(&history::all(&all));
        assert_eq!(evident(&all), []);
    }

    #[test]
    fn what_a_cluster_had_before_it_was_set_back_neither_makes_a_hole_nor_hides_one() {
        let after = |log| source([timeline(id(1), &[30], &[(31, 60)]), timeline(id(2), &[20, 40], log)]);
        assert_eq!(words(&after(&[(21, 45)]), 0), [""; 0]);
        assert_eq!(words(&after(&[(21, 35)]), 0), ["the log lacks revisions 36 to 40"]);
    }

    #[test]
    fn a_failed_drill_is_not_made_good_by_one_of_a_later_backup() {
        let drill = |backup, millis, has_passed| Drill {
            backup: point(backup),
            at: Timestamp::from_millis(millis),
            scope: None,
            has_passed,
        };
        let mut all = source([timeline(id(1), &[1, 9], &[(2, 9)])]);
        all.drills = vec![drill(1, 8000, false), drill(9, 10_000, true)];
        assert_eq!(words(&all, 0), ["the drill of the backup 19700101T000001.000Z-1 has failed"]);
        all.drills.push(drill(1, 9000, true));
        assert_eq!(words(&all, 0), [""; 0]);
    }
}
