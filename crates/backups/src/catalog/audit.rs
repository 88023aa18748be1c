//! Compares what the service knows of a store with an audit: a listing from scratch, which alone shows a lost object.
//! Pure.

use super::{Source, Timeline, history};

/// What is left to do after an audit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Outcome {
    #[default]
    Settled,
    /// The log is not as it was known, and only a complete audit can tell how it is.
    Doubtful,
}

/// Corrects `known` by what an audit has `found`, which may leave the older log out.
pub(crate) fn correct(known: &mut Source, found: Source) -> Outcome {
    if !found.is_partial() {
        *known = found;
        return Outcome::Settled;
    }
    let outcome = if agree(known, &found) { Outcome::Settled } else { Outcome::Doubtful };
    // Whether the latest state needs a new full backup must not wait for the older log.
    if outcome == Outcome::Doubtful && (has_recent_hole(known) || has_recent_hole(&found)) {
        *known = found;
        return outcome;
    }
    for timeline in &mut known.timelines {
        if let Some(listed) = found.timeline(timeline.id) {
            timeline.fulls.clone_from(&listed.fulls);
        }
    }
    outcome
}

fn has_recent_hole(source: &Source) -> bool {
    history::newest(source).is_some_and(|newest| newest.last_restorable() < newest.timeline.highest())
}

fn agree(known: &Source, found: &Source) -> bool {
    let newest = known.timelines.last().map(|timeline| timeline.id);
    found.timelines.iter().all(|found| {
        let Some(known) = known.timeline(found.id) else { return true };
        let first = known.listed_from.max(found.listed_from);
        // The newest timeline grows between the two listings.
        let last = if Some(found.id) == newest { known.log_end().min(found.log_end()) } else { i64::MAX };
        logged(known, first, last) == logged(found, first, last)
    })
}

/// How many of the revisions from `first` to `last` the timeline's undamaged segments have.
fn logged(timeline: &Timeline, first: i64, last: i64) -> i64 {
    let whole = timeline.segments.iter().filter(|segment| !segment.is_damaged);
    let counts = whole.map(|segment| segment.last.revision.min(last) - segment.first.revision.max(first) + 1);
    counts.filter(|count| *count > 0).fold(0, i64::saturating_add)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::tests::{id, source, timeline};

    #[test]
    fn a_difference_raises_doubt_and_a_hole_after_the_last_backup_counts_at_once() {
        let corrected = |log: &[(i64, i64)]| {
            let mut known = source([timeline(id(1), &[1, 20], &[(2, 30)])]);
            let outcome =
                correct(&mut known, source([Timeline { listed_from: 18, ..timeline(id(1), &[20], log) }]));
            assert_eq!(known.fulls().count(), 1);
            (outcome, known.is_partial())
        };
        assert_eq!(corrected(&[(17, 25), (26, 35)]), (Outcome::Settled, false));
        assert_eq!(corrected(&[(20, 25), (26, 35)]), (Outcome::Doubtful, false));
        assert_eq!(corrected(&[(17, 24), (26, 35)]), (Outcome::Doubtful, true));
    }
}
