//! The key-value revision at which restored or recovered data starts. Invariant: it is above every revision
//! that a client may have seen. Otherwise clients with a cache, such as Kubernetes, take old data for new.
//!
//! After a disaster nobody may be left who knows that revision, so the clock decides: a new history starts at
//! 10,000 revisions for each second since 1970. It starts higher only if a known revision requires that, because
//! the clock can vouch only for histories that stay below it. For a history that is ahead of the clock, the
//! leader records a ceiling in Juju, which outlasts the loss of all data.

use crate::world::{Heard, World};

/// The largest revision with 14 digits. Lua rounds longer numbers when it writes them as JSON.
pub const LUA_MAX: i64 = 99_999_999_999_999;
/// This rate keeps revisions within 14 digits until the year 2286.
const PER_SECOND: i64 = 10_000;
/// Versions up to 0.5.0 of the charm used this rate.
const LEGACY_PER_SECOND: i64 = 1_000_000;
/// A revision with 16 digits was chosen at the legacy rate.
const LEGACY_MIN: i64 = 1_000_000_000_000_000;
/// The step if the clock is behind. Source: etcd's guide to restoring with a revision bump.
const STEP: i64 = 1_000_000_000;
/// A history that was just started, perhaps by another unit's clock, may be this many seconds ahead without a ceiling.
const CLOCK_SKEW_S: u64 = 10;

/// The highest revision that any server or this unit's database shows now, or the recorded ceiling if that is higher.
pub(crate) fn highest(w: &World, heard: &Heard) -> i64 {
    let answers = heard.answers.values().flatten().chain(w.own_status());
    answers
        .map(|status| status.revision)
        .chain(w.peers.cluster.revision_ceiling)
        .fold(heard.revision, i64::max)
}

/// The first revision of a history that starts at `now_s` (Unix time), given the highest one that is `known`.
pub fn first(now_s: u64, known: i64) -> i64 {
    let by_clock = by_clock(now_s, known);
    if by_clock > known { by_clock } else { known.saturating_add(STEP) }
}

/// The revision that corresponds to a time. Once a `known` revision has 16 digits, the legacy rate stays in use,
/// because later histories that are unknown here may have started at that rate too.
pub(crate) fn by_clock(now_s: u64, known: i64) -> i64 {
    let rate = if known >= LEGACY_MIN { LEGACY_PER_SECOND } else { PER_SECOND };
    i64::try_from(now_s).unwrap_or(0).saturating_mul(rate)
}

/// The ceiling that the leader records. It is at least one step above the cluster's revision, so it still holds at
/// the next daily check, and it is rounded, so it rarely changes.
pub(crate) fn ceiling(w: &World) -> Option<i64> {
    let recorded = w.peers.cluster.revision_ceiling;
    let revision = w.own_status().map_or(0, |own| own.revision);
    if revision <= by_clock(w.now_s + CLOCK_SKEW_S, 0) {
        return recorded;
    }
    recorded.max(Some((revision / STEP + 2).saturating_mul(STEP)))
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::MemberStatus;

    use super::*;
    use crate::rig::worlds::{member, settled, status, three};

    #[test]
    fn a_new_history_starts_above_all_that_is_known_whatever_the_clock_says() {
        let mut w = settled(0, &three());
        w.now_s = 1_800_000_000;
        assert_eq!(first(w.now_s, 1_000_001_361), 18_000_000_000_000);
        assert_eq!(first(w.now_s, 1_700_000_000_000_000), 1_800_000_000_000_000);
        let ahead = MemberStatus { revision: 1_900_000_000_000_007, ..status(&member(1, false)) };
        let mut heard = Heard { answers: [("etcd1".to_owned(), Ok(ahead))].into(), ..Heard::default() };
        assert_eq!(first(w.now_s, highest(&w, &heard)), 1_900_001_000_000_007);
        heard.revision = 2_000_000_000_000_000;
        assert_eq!(first(w.now_s, highest(&w, &heard)), 2_000_001_000_000_000);
    }
}
