//! Checks for free disk space. Invariant: backups never take the room that etcd needs.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use anyhow::{Context as _, Result};
use etcd_charm_ports::host::disk;
use etcd_charm_ports::paths::{DATA, STORAGE_DATA};
use etcd_charm_rules::world::room::for_member;

use crate::store::StoreFull;

/// Fails unless this many bytes can be written to the directory, and, on a machine with a member, its WAL could still
/// grow beside them.
pub(super) fn check(directory: &Path, bytes: u64) -> Result<()> {
    check_with_remedy(directory, bytes, "free some space, or enlarge that disk")
}

fn check_with_remedy(directory: &Path, bytes: u64, remedy: &str) -> Result<()> {
    directory.metadata().with_context(|| format!("cannot use the directory {}", directory.display()))?;
    disk::check(directory, needed(bytes), remedy)
}

fn needed(bytes: u64) -> u64 {
    if data_disk().is_some() { for_member(bytes, 0) } else { bytes }
}

/// Fails unless this many bytes can stay in the directory for good. A lack of space is [`StoreFull`].
///
/// On etcd's own disk a whole quota must stay free: that lets the database grow to its quota, and then be defragmented
/// to its present size.
pub(super) fn check_for_good(directory: &Path, bytes: u64, quota_bytes: u64) -> Result<()> {
    let is_shared = is_on_data_disk(directory);
    let bytes = if is_shared { bytes.saturating_add(quota_bytes) } else { bytes };
    let checked = if is_shared {
        let remedy = "free some space, lower quota_backend_bytes, or back up to another disk or a bucket";
        check_with_remedy(directory, bytes, remedy).context(
            "the directory is on etcd's own disk, which must keep at least as much free space as etcd's quota",
        )
    } else {
        check_with_remedy(directory, bytes, "free some space")
    };
    match checked {
        Err(cause) if cause.is::<disk::NoSpace>() => {
            let missing_bytes = needed(bytes).saturating_sub(disk::free(directory)?.bytes);
            Err(StoreFull { cause, missing_bytes }.into())
        }
        checked => checked,
    }
}

/// What [`check_for_good`] leaves free in the directory.
pub(super) fn reserve(directory: &Path, quota_bytes: u64) -> u64 {
    needed(if is_on_data_disk(directory) { quota_bytes } else { 0 })
}

fn is_on_data_disk(directory: &Path) -> bool {
    data_disk().is_some() && data_disk() == disk(directory)
}

/// Whether a file system of its own is mounted on the directory.
pub(super) fn is_mounted(directory: &Path) -> bool {
    disk(directory) != disk(directory.join(".."))
}

fn disk(path: impl AsRef<Path>) -> Option<u64> {
    path.as_ref().metadata().ok().map(|found| found.dev())
}

fn data_disk() -> Option<u64> {
    disk(STORAGE_DATA).or(disk(DATA))
}
