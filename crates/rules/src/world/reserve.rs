//! The room that should stay free on a member's disks. etcd exits when it cannot create its next log file, so the
//! status, the action `health` and the alerts warn as soon as a disk has less than its reserve.

use etcd_charm_ports::host::disk::{Free, Inodes, NEEDED_INODES};

use super::limits::{DISK_RESERVE_BYTES_MAX, DISK_RESERVE_INODES_MAX, DISK_RESERVE_PERCENT};
use super::{Reading, Room, room};

/// A disk that the member writes to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemberDisk {
    /// What it is for: `data`, or `wal` if the log has a disk of its own.
    pub role: &'static str,
    /// What is left on it.
    pub free: Free,
    /// The size of the database on it.
    database_bytes: u64,
}

impl MemberDisk {
    /// Even a small disk should have room for a log that grows, and for the second database that a defragmentation
    /// writes or the raft leader sends.
    pub fn reserve_bytes(&self) -> u64 {
        let share = self.free.total_bytes / 100 * DISK_RESERVE_PERCENT;
        share.min(DISK_RESERVE_BYTES_MAX).max(room::for_member(self.database_bytes, 0))
    }

    /// `None` if the file system has no fixed number of inodes.
    pub fn reserve_inodes(&self) -> Option<u64> {
        self.free.inodes.map(reserved_inodes)
    }

    /// `None` if the file system has no fixed number of inodes.
    pub fn free_inodes(&self) -> Option<u64> {
        Some(self.free.inodes?.free)
    }

    /// What is left, such as `10 MiB`, if that is less than the reserve.
    pub fn remainder(&self) -> Option<String> {
        if self.free.bytes < self.reserve_bytes() {
            return Some(format!("{} MiB", self.free.bytes >> 20));
        }
        let inodes = self.free_inodes()?;
        (inodes < self.reserve_inodes()?).then(|| format!("{inodes} inodes"))
    }
}

/// How many of a file system's inodes should stay free.
pub fn reserved_inodes(inodes: Inodes) -> u64 {
    let share = inodes.total / 100 * DISK_RESERVE_PERCENT;
    share.clamp(2 * NEEDED_INODES, DISK_RESERVE_INODES_MAX)
}

impl Room {
    /// The member's disks, as far as they could be measured.
    pub fn disks(&self) -> Vec<MemberDisk> {
        let mut disks = Vec::new();
        if let Reading::Known(free) = self.free {
            disks.push(MemberDisk { role: "data", free, database_bytes: self.database_bytes });
        }
        if let Some(Reading::Known(free)) = self.log_free {
            disks.push(MemberDisk { role: "wal", free, database_bytes: 0 });
        }
        disks
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reserve_follows_the_disk_and_the_database() {
        let reserve_mib = |total_gib: u64, database_gib: u64| {
            let free = Free { bytes: 0, total_bytes: total_gib << 30, inodes: None };
            MemberDisk { role: "data", free, database_bytes: database_gib << 30 }
                .reserve_bytes()
                .div_ceil(1 << 20)
        };
        assert_eq!(reserve_mib(1, 0), 434);
        assert_eq!(reserve_mib(40, 0), 2048);
        assert_eq!(reserve_mib(4000, 0), 5120);
        assert_eq!(reserve_mib(4000, 8), 8192 + 434);
    }
}
