//! The disk of a built-in store, so small that a minute or two of writes fill the store.

use super::shelf::Shelf;
use super::stage::Stage;
use crate::built_in::limit::{BackupSize, Disk, Logs};
use crate::format::names::Full;

/// The store's limit while other programs leave the disk alone.
pub const LIMIT_BYTES: u64 = 300 << 10;
pub const FULL_BYTES: u64 = 60 << 10;
pub const SEGMENT_BYTES: u64 = 4 << 10;

/// Every simulated manifest has a snapshot of one byte, so a database's size is a multiple of the usual one.
pub fn backup_size(stage: &Stage) -> BackupSize {
    let snapshot_bytes = if stage.store_rules.has_large_database { 3 } else { 1 };
    BackupSize { snapshot_bytes, packed_bytes: snapshot_bytes * FULL_BYTES }
}

pub fn disk(stage: &Stage, shelf: &Shelf, spooled: usize) -> Disk {
    Disk {
        total_bytes: 10 * LIMIT_BYTES,
        free_bytes: if stage.store_rules.is_full { 0 } else { 8 * LIMIT_BYTES },
        scratch_free_bytes: u64::MAX,
        reserve_bytes: 4 * LIMIT_BYTES,
        fulls_bytes: shelf.names.fulls().filter_map(|full| full.bytes).sum(),
        spool_bytes: spooled as u64 * SEGMENT_BYTES,
        inodes: None,
    }
}

pub fn logs(shelf: &Shelf, newest: Option<Full>) -> Logs {
    let all = shelf.names.timelines.iter().flat_map(|timeline| &timeline.segments);
    let recent = all.clone().filter(|segment| newest.is_none_or(|full| segment.follows(&full)));
    Logs {
        bytes: all.count() as u64 * SEGMENT_BYTES,
        recent_bytes: recent.count() as u64 * SEGMENT_BYTES,
        ..Logs::default()
    }
}
