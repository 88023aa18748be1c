//! How much of its disk the built-in store may take. Pure.
//!
//! Invariant: a store at its limit, a backup in progress and the spool together leave the reserve free.

use etcd_charm_ports::host::disk::{Inodes, NEEDED_INODES, human};
use etcd_charm_rules::world::backups::PauseCause;
use etcd_charm_rules::world::reserve::reserved_inodes;
use etcd_charm_rules::world::room::for_member;
use serde::{Deserialize, Serialize};

/// The part of the store's use of its disk that can be measured every second.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Disk {
    pub total_bytes: u64,
    /// What would be free without the files of backups, drills and restores that are in progress.
    pub free_bytes: u64,
    /// The same for the disk on which snapshots are packed, which is normally the same disk.
    pub scratch_free_bytes: u64,
    /// What must stay free for etcd.
    pub reserve_bytes: u64,
    /// The store's full backups, except one in progress.
    pub fulls_bytes: u64,
    pub spool_bytes: u64,
    /// `None` if the file system has no fixed number of inodes.
    pub inodes: Option<Inodes>,
}

impl Disk {
    /// Whether fewer inodes are free than should stay free for etcd.
    pub fn is_short_of_inodes(&self) -> bool {
        self.inodes.is_some_and(|inodes| inodes.free < reserved_inodes(inodes))
    }

    /// How many more files can be created before the service stops; `None` if it has stopped, or there is no such limit.
    pub fn spare_inodes(&self) -> Option<u64> {
        self.inodes?.free.checked_sub(NEEDED_INODES)
    }
}

/// The part that takes a pass over every segment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Logs {
    /// The store's whole change log.
    pub bytes: u64,
    /// The part of that which follows the newest full backup.
    pub recent_bytes: u64,
    /// The copies of other units' stores that an operator has made for a restore.
    pub copies_bytes: u64,
    /// How many files the change log and the full backups have.
    pub files: u64,
}

/// The size of a full backup before and after packing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct BackupSize {
    pub snapshot_bytes: u64,
    pub packed_bytes: u64,
}

impl BackupSize {
    /// The size to expect for a database, if it packs as well as the `last` one, or else to a third.
    pub fn estimate(snapshot_bytes: u64, last: Option<BackupSize>) -> BackupSize {
        let last = last.unwrap_or(BackupSize { snapshot_bytes: 3, packed_bytes: 1 });
        let scaled = u128::from(snapshot_bytes) * u128::from(last.packed_bytes);
        let packed_bytes = scaled / u128::from(last.snapshot_bytes.max(1));
        BackupSize { snapshot_bytes, packed_bytes: packed_bytes.try_into().unwrap_or(u64::MAX) }
    }
}

/// Why the store has no space.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "kebab-case", rename_all_fields = "kebab-case")]
pub(crate) enum Shortage {
    #[error(
        "a full backup of about {} is more than half of the built-in store's limit of {}",
        human(*backup_bytes),
        human(*limit_bytes)
    )]
    BackupTooLarge {
        backup_bytes: u64,
        limit_bytes: u64,
        /// The limit is the highest that this disk allows, however much of it is free.
        #[serde(default)]
        is_highest_limit: bool,
    },
    #[error("etcd's reserve and the built-in store need {} of free disk space, but only {} is free", human(*needed_bytes), human(*free_bytes))]
    DiskTooFull { needed_bytes: u64, free_bytes: u64 },
}

impl Shortage {
    pub fn cause(self) -> PauseCause {
        match self {
            Shortage::BackupTooLarge { is_highest_limit: true, .. } => PauseCause::SmallDisk,
            Shortage::BackupTooLarge { .. } | Shortage::DiskTooFull { .. } => PauseCause::LowSpace,
        }
    }

    /// What an operator can do about it.
    pub fn remedy(self) -> String {
        let first = match self.cause() {
            PauseCause::LowSpace => "free some space, lower quota_backend_bytes",
            PauseCause::SmallDisk => "enlarge the disk, of which the store may take a tenth",
        };
        format!("{first}, relate a backup store, or turn the built-in store off with backup_directory=none")
    }
}

/// The store on its disk.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Usage {
    pub disk: Disk,
    pub logs: Logs,
}

impl Usage {
    /// What the store takes.
    pub fn bytes(&self) -> u64 {
        self.disk.fulls_bytes + self.logs.bytes
    }

    /// The most that the store may take. Of the space beyond the reserve it gets only half, because a backup in progress
    /// and the spool may each need half a limit more.
    pub fn limit_bytes(&self) -> u64 {
        let available = self.disk.free_bytes + self.bytes() + self.disk.spool_bytes + self.logs.copies_bytes;
        let beyond_reserve = available.saturating_sub(self.disk.reserve_bytes);
        self.highest_limit_bytes().min(available / 4).min(beyond_reserve / 2)
    }

    /// The limit on a disk with plenty of free space.
    pub fn highest_limit_bytes(&self) -> u64 {
        self.disk.total_bytes / 10
    }

    /// Fails if writing this many bytes would take some of the reserve.
    pub fn check_reserve(&self, bytes: u64) -> Result<(), Shortage> {
        check_free(self.disk.reserve_bytes.saturating_add(bytes), self.disk.free_bytes)
    }

    /// Fails if a full backup of this size cannot be taken and kept.
    pub fn check_backup(&self, size: BackupSize) -> Result<(), Shortage> {
        let backup_bytes = size.packed_bytes;
        let check_limit = |limit_bytes: u64, is_highest_limit| {
            if backup_bytes > limit_bytes / 2 {
                return Err(Shortage::BackupTooLarge { backup_bytes, limit_bytes, is_highest_limit });
            }
            Ok(())
        };
        // This comes first, because no amount of free space would help.
        check_limit(self.highest_limit_bytes(), true)?;
        self.check_reserve(backup_bytes)?;
        check_limit(self.limit_bytes(), false)?;
        // The snapshot and its packed copy exist at the same time.
        check_free(for_member(size.snapshot_bytes.saturating_mul(2), 0), self.disk.scratch_free_bytes)
    }
}

fn check_free(needed_bytes: u64, free_bytes: u64) -> Result<(), Shortage> {
    if free_bytes < needed_bytes {
        return Err(Shortage::DiskTooFull { needed_bytes, free_bytes });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn usage(total_mib: u64, free_mib: u64) -> Usage {
        let free_bytes = free_mib * MIB;
        let disk = Disk {
            total_bytes: total_mib * MIB,
            free_bytes,
            scratch_free_bytes: free_bytes,
            reserve_bytes: 2500 * MIB,
            ..Disk::default()
        };
        Usage { disk, logs: Logs::default() }
    }

    #[test]
    fn the_limit_is_a_tenth_of_the_disk_a_quarter_of_its_free_space_and_leaves_the_reserve() {
        assert_eq!(usage(8000, 7000).limit_bytes(), 800 * MIB);
        assert_eq!(usage(100_000, 8000).limit_bytes(), 2000 * MIB);
        assert_eq!(usage(8000, 3000).limit_bytes(), 250 * MIB);
        assert_eq!(usage(8000, 2000).limit_bytes(), 0);
    }

    #[test]
    fn neither_the_store_nor_its_spool_nor_a_copy_lowers_the_limit() {
        let mut filled = usage(100_000, 8000 - 1000);
        filled.disk.fulls_bytes = 100 * MIB;
        filled.disk.spool_bytes = 200 * MIB;
        filled.logs = Logs { bytes: 300 * MIB, recent_bytes: 0, copies_bytes: 400 * MIB, files: 0 };
        assert_eq!(filled.limit_bytes(), 2000 * MIB);
        assert_eq!(filled.bytes(), 400 * MIB, "the copy is not part of the store");
    }

    #[test]
    fn free_space_is_advised_only_if_it_can_end_the_pause() {
        let cause = |free_mib, packed_mib: u64| {
            let size = BackupSize { snapshot_bytes: packed_mib * MIB, packed_bytes: packed_mib * MIB };
            usage(8000, free_mib).check_backup(size).unwrap_err().cause()
        };
        assert_eq!([cause(3000, 400), cause(100, 400)], [PauseCause::LowSpace; 2]);
        assert_eq!([cause(7900, 401), cause(100, 401)], [PauseCause::SmallDisk; 2]);
    }

    #[test]
    fn a_backup_fits_up_to_half_the_limit_and_is_estimated_from_the_last() {
        let usage = usage(8000, 7000);
        assert_eq!(usage.check_backup(BackupSize::estimate(1200 * MIB, None)), Ok(()));
        assert_eq!(
            usage.check_backup(BackupSize::estimate(1230 * MIB, None)).unwrap_err().to_string(),
            "a full backup of about 410 MiB is more than half of the built-in store's limit of 800 MiB"
        );
        let tenth = Some(BackupSize { snapshot_bytes: 1000, packed_bytes: 100 });
        assert_eq!(usage.check_backup(BackupSize::estimate(3000 * MIB, tenth)), Ok(()));
        let without_scratch = usage.check_backup(BackupSize::estimate(3400 * MIB, tenth));
        assert!(matches!(without_scratch, Err(Shortage::DiskTooFull { .. })), "{without_scratch:?}");
    }
}
