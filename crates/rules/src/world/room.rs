//! Room on the disks, and how much of it etcd needs. Invariant: whatever copies, keeps or moves data first
//! checks the room that it and etcd will need afterwards.
//!
//! For another unit's disk, the check uses what that unit has published.

pub use etcd_charm_ports::host::disk::{Free, shortage};

use super::Reading;

/// Bytes to leave free on a disk with etcd's data: etcd allocates its next log file, 64 MB, in advance.
pub const SPARE_BYTES: u64 = 128 << 20;
/// Bytes to leave free beside the second database of a defragmentation, which is run when room is short.
pub const DEFRAGMENTATION_SPARE_BYTES: u64 = 32 << 20;
/// Every log grows to this size: etcd keeps five files of it, and more until its next raft snapshot.
const LOG_BYTES: u64 = 5 * 64_000_000;

/// The disks that this unit's data is on, or could be moved to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Room {
    /// What is left in the data directory; unknown if that does not exist.
    pub free: Reading<Free>,
    /// What is left for the log, if that is on another disk than the data directory.
    pub log_free: Option<Reading<Free>>,
    /// What is left in the usual place on the machine's own disk.
    pub usual_free: Reading<Free>,
    /// The data or its log is on another disk than the usual place.
    pub is_apart: bool,
    /// The size of the member's log.
    pub log_bytes: u64,
    /// The size of its database file.
    pub database_bytes: u64,
}

impl Room {
    /// Whether the log waits for a raft snapshot. Otherwise etcd has at most two files beyond the five that it keeps:
    /// one that it has allocated in advance, and one that it is about to purge.
    pub fn has_long_log(&self) -> bool {
        self.log_bytes > LOG_BYTES + SPARE_BYTES
    }
}

/// What a member needs with a database and a log of these sizes.
pub fn for_member(database_bytes: u64, log_bytes: u64) -> u64 {
    database_bytes.saturating_add(log_bytes.max(LOG_BYTES)).saturating_add(SPARE_BYTES)
}

/// What it needs for good in the snap's directory: its database grows to the quota, and snapd copies
/// everything at each refresh.
pub fn for_good(quota_bytes: u64, log_bytes: u64) -> u64 {
    for_member(quota_bytes, log_bytes).saturating_add(quota_bytes).saturating_add(log_bytes.max(LOG_BYTES))
}

/// How much a log of this size is still certain to grow.
pub fn log_growth(log_bytes: u64) -> u64 {
    LOG_BYTES.saturating_sub(log_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rig::worlds::disk_with;

    #[test]
    fn a_log_counts_with_the_size_that_it_will_have() {
        let told = |needed| shortage("/srv", needed, disk_with(400 << 20));
        assert_eq!(told(400 << 20), None);
        assert_eq!(
            told(for_member(0, 64_000_000)).unwrap(),
            "434 MiB are needed in /srv, but only 400 MiB are free"
        );
        assert_eq!(for_member(1 << 30, 2 << 30), (3 << 30) + SPARE_BYTES);
        assert_eq!(for_good(1 << 30, 2 << 30), (6 << 30) + SPARE_BYTES);
        assert_eq!((log_growth(128_000_000), log_growth(1 << 30)), (192_000_000, 0));
    }
}
