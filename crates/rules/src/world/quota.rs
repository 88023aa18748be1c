//! The quota that this unit's server gets. Invariant: the option never stops the writes of a database that
//! accepts them; the previous quota stays instead.
//!
//! New members get the quota in use. While the option is 0, a quota that was set by hand takes its place.

use etcd_charm_ports::etcd::quota_bytes;

use super::World;
use super::by_hand::ByHand;

/// No database works with less. Such a number was meant in another unit.
const LEAST_BYTES: u64 = 1 << 20;

/// `quota-backend-bytes` for this unit's configuration. It is not lowered while no member says how large its
/// database is.
pub fn wanted(w: &World, option: i64) -> i64 {
    let option = asked(w, option);
    let is_blind = lowers(w, option) && w.etcd.largest_database_bytes.is_none();
    if is_blind || needed_instead(w, option).is_some() { present(w).unwrap_or(0) } else { option }
}

/// If the option is too small: the least quota that is not, in bytes. A full database may get any larger one.
pub fn needed_instead(w: &World, option: i64) -> Option<u64> {
    let option = asked(w, option);
    // etcd rejects the write that would exceed the quota, so the database's own size is not enough.
    let database = w.etcd.largest_database_bytes.unwrap_or(0);
    let needed = database.saturating_add(database / 10).max(LEAST_BYTES);
    let limit = if lowers(w, option) { needed } else { LEAST_BYTES };
    (quota_bytes(option) < limit).then_some(needed)
}

/// Whether any database works with this quota.
pub(crate) fn is_workable(set: i64) -> bool {
    quota_bytes(set) >= LEAST_BYTES
}

fn asked(w: &World, option: i64) -> i64 {
    if option == 0 { ByHand::found(w).quota.unwrap_or(0) } else { option }
}

fn lowers(w: &World, option: i64) -> bool {
    present(w).is_some_and(|present| quota_bytes(option) < quota_bytes(present))
}

/// This unit's quota, or that of the members which it joins. A file that was cut short says nothing about it.
/// One with which no database works is not worth keeping.
fn present(w: &World) -> Option<i64> {
    let file = w.host.whole_config().map(|file| file.quota_backend_bytes);
    let others = || w.peers.all().filter_map(|peer| peer.record.quota).max_by_key(|set| quota_bytes(*set));
    file.or_else(|| w.own_record().quota).or_else(others).filter(|set| is_workable(*set))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rig::worlds::{settled, three};
    use crate::world::ConfigFile;

    fn with(quota: i64, database_bytes: Option<u64>) -> World {
        let mut w = settled(0, &three());
        let file = w.host.config_text().unwrap().replace("bytes: 0", &format!("bytes: {quota}"));
        (w.host.server.config, w.etcd.largest_database_bytes) = (Some(ConfigFile::new(file)), database_bytes);
        w
    }

    #[test]
    fn a_quota_is_lowered_only_as_far_as_the_largest_database_allows() {
        assert_eq!(wanted(&with(0, Some(20_480)), 8192), 0);
        assert_eq!(wanted(&with(0, Some(20_480)), 4_000_000), 4_000_000);
        let large = with(8 << 30, Some(3_000_000_000));
        assert_eq!((wanted(&large, 0), needed_instead(&large, 0)), (8 << 30, Some(3_300_000_000)));
        assert_eq!(wanted(&large, 3_000_000_001), 8 << 30, "the next write would fail");
        assert_eq!(wanted(&large, 3_300_000_000), 3_300_000_000);
        let down = with(8 << 30, None);
        assert_eq!((wanted(&down, 0), needed_instead(&down, 0)), (8 << 30, None));
    }

    #[test]
    fn a_full_database_keeps_its_quota_or_gets_a_larger_one() {
        let full = with(4_000_000, Some(4_100_000));
        for option in [4_000_000, 4_200_000, 0] {
            assert_eq!((wanted(&full, option), needed_instead(&full, option)), (option, None));
        }
        assert_eq!(wanted(&with(8192, Some(20_480)), 8192), 0, "an earlier revision has applied it");
    }

    #[test]
    fn a_new_member_gets_the_quota_of_the_others() {
        let mut w = with(0, Some(9_000_000));
        w.host.server.config = None;
        w.peers.units.values_mut().for_each(|peer| peer.record.quota = Some(4 << 30));
        assert_eq!([8192, 6_000_000, 1 << 30].map(|option| wanted(&w, option)), [4 << 30, 4 << 30, 1 << 30]);
        w.peers.units.clear();
        w.etcd.largest_database_bytes = None;
        assert_eq!([8192, 6_000_000].map(|option| wanted(&w, option)), [0, 6_000_000], "it is the first");
    }
}
