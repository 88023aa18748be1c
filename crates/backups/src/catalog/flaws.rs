//! What cannot be restored although the change log's window promises it. Pure.

use std::collections::BTreeMap;

use super::history::{History, Span};
use crate::format::names::{Full, TimelineId};

/// A hole in the change log, or a drill that has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Flaw {
    /// The last revision before the flaw, by which the operator's acceptance is recorded.
    pub after: i64,
    /// The revision of the full backup after the hole, or of the one whose drill has failed.
    pub until: i64,
    /// The flaw's description for the operator.
    pub words: String,
}

/// The flaws that end after `start_ms`. The times decide only what is reported. `first` is the earliest full backup
/// that this unit has seen the window need; if the store begins later, that is a flaw too.
pub fn since(histories: &[History<'_>], first: Option<Full>, start_ms: u64) -> Vec<Flaw> {
    let has_log =
        |it: &&History<'_>| it.id().is_proved() || it.id().era.is_none() && it.segments().next().is_some();
    // Histories that began as one, oldest first: one unit may have recorded what another has missed.
    let mut families: BTreeMap<_, Vec<(Span, TimelineId)>> = BTreeMap::new();
    for history in histories.iter().filter(has_log) {
        let (id, first) = (history.id(), history.parts[0].0.id);
        let family = families.entry((id.era, id.cluster, first)).or_default();
        family.extend(history.spans().into_iter().map(|it| (it, id)));
    }
    let (mut flaws, mut ends) = (Vec::new(), BTreeMap::new());
    for ((era, cluster, _), mut spans) in families {
        spans.sort_by_key(|(span, _)| span.from);
        let earlier: Option<(i64, TimelineId)> = ends.get(&(era, cluster)).copied();
        let mut end = None;
        for (Span { from, to }, id) in spans {
            // What an earlier timeline has beyond a later one's end is from before the cluster was set back.
            let is_hole = |(after, of): &_| from.revision > *after && id >= *of && from.at_ms > start_ms;
            if let Some((after, _)) = end.or(earlier).filter(is_hole) {
                let words = format!("the log lacks revisions {} to {}", after + 1, from.revision);
                flaws.push(Flaw { after, until: from.revision, words });
            }
            end = end.max(Some((to.revision, id)));
        }
        ends.extend(end.map(|end| ((era, cluster), end)));
    }
    for drills in histories.iter().map(History::drills) {
        let last_ones = drills.chunk_by(|one, next| one.backup == next.backup).filter_map(<[_]>::last);
        for drill in last_ones.filter(|drill| !drill.has_passed && drill.at_ms > start_ms) {
            let words = format!("the drill of the backup {} has failed", drill.backup);
            flaws.push(Flaw { after: drill.backup.revision, until: drill.backup.revision, words });
        }
    }
    let (fulls, place) = (histories.iter().flat_map(History::whole_fulls), |it: &Full| (it.timeline, it.id));
    let earliest = fulls
        .min()
        .filter(|it| first.is_some_and(|first| place(&first) < place(it)) && it.id.at_ms > start_ms);
    if let Some(until) = earliest.map(|full| full.id.revision) {
        let words = format!("the store has lost what came before revision {until}");
        flaws.push(Flaw { after: until - 1, until, words });
    }
    flaws.sort_by_key(|flaw| flaw.after);
    flaws.dedup();
    flaws
}

/// The revisions by which the operator's acceptance of all losses is recorded: one for every flaw, and one for the loss
/// of all before the first backup, which only some units may know of.
pub fn accepted(histories: &[History<'_>]) -> Vec<i64> {
    let earliest = histories.iter().flat_map(History::whole_fulls).min().map(|full| full.id.revision - 1);
    since(histories, None, 0).iter().map(|flaw| flaw.after).chain(earliest).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::tests::{continuing, id, point, source, timeline};
    use crate::catalog::{Source, history};
    use crate::format::names::Drill;

    fn words(source: &Source, start_s: u64) -> Vec<String> {
        since(&history::all(source), None, start_s * 1000).into_iter().map(|flaw| flaw.words).collect()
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
    fn what_a_cluster_had_before_it_was_set_back_neither_makes_a_hole_nor_hides_one() {
        let after = |log| source([timeline(id(1), &[30], &[(31, 60)]), timeline(id(2), &[20, 40], log)]);
        assert_eq!(words(&after(&[(21, 45)]), 0), [""; 0]);
        assert_eq!(words(&after(&[(21, 35)]), 0), ["the log lacks revisions 36 to 40"]);
    }

    #[test]
    fn a_failed_drill_is_not_made_good_by_one_of_a_later_backup() {
        let drill =
            |backup, at_ms, has_passed| Drill { backup: point(backup), at_ms, scope: None, has_passed };
        let mut all = source([timeline(id(1), &[1, 9], &[(2, 9)])]);
        all.drills = vec![drill(1, 8000, false), drill(9, 10_000, true)];
        assert_eq!(words(&all, 0), ["the drill of the backup 19700101T000001.000Z-1 has failed"]);
        all.drills.push(drill(1, 9000, true));
        assert_eq!(words(&all, 0), [""; 0]);
    }
}
