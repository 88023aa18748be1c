//! The key-value revision at which restored or recovered data starts. Invariant: it is above every revision
//! that a client may have seen. Otherwise clients with a cache, such as Kubernetes, take old data for new.
//!
//! After a disaster nobody may be left who knows that revision, so the clock decides: no etcd writes a
//! million revisions a second. That also holds for an application that takes over another one's clients.
//!
//! It is the microseconds since 1970, or a billion above the highest known revision if the clock is behind,
//! with everything before it compacted.

use crate::world::{Heard, World};

/// Until the year 2255 the result stays below 2^53, which programs that read JSON numbers as floats keep exact.
const PER_SECOND: i64 = 1_000_000;
/// The step if the clock is behind. Source: etcd's guide to restoring with a revision bump.
const STEP: i64 = 1_000_000_000;

/// The highest revision that any server or this unit's database shows now.
pub(crate) fn highest(w: &World, heard: &Heard) -> i64 {
    let answers = heard.answers.values().flatten().chain(w.own_status());
    answers.map(|status| status.revision).fold(heard.revision, i64::max)
}

/// The first revision of a new history, given the highest one that is `known`.
pub(crate) fn above(w: &World, known: i64) -> i64 {
    let by_clock = i64::try_from(w.now_s).unwrap_or(0).saturating_mul(PER_SECOND);
    if by_clock > known { by_clock } else { known.saturating_add(STEP) }
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::MemberStatus;

    use super::*;
    use crate::decide::rig::worlds::{member, settled, status, three};

    #[test]
    fn a_new_history_starts_above_all_that_is_known_whatever_the_clock_says() {
        let mut w = settled(0, &three());
        w.now_s = 1_800_000_000;
        assert_eq!(above(&w, 1_000_001_361), 1_800_000_000_000_000);
        let ahead = MemberStatus { revision: 1_900_000_000_000_007, ..status(&member(1, false)) };
        let mut heard = Heard { answers: [("etcd1".to_owned(), Ok(ahead))].into(), ..Heard::default() };
        assert_eq!(above(&w, highest(&w, &heard)), 1_900_001_000_000_007);
        heard.revision = 2_000_000_000_000_000;
        assert_eq!(above(&w, highest(&w, &heard)), 2_000_001_000_000_000);
    }
}
