//! Checks for free disk space. Invariant: backups never take the room that etcd needs.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use anyhow::{Context as _, Result};
use etcd_charm_ports::host::disk;
use etcd_charm_ports::paths::{DATA, STORAGE_DATA};
use etcd_charm_rules::world::room::for_member;

/// Fails unless this many bytes can be written to the directory, and a member's WAL could still grow beside them.
pub(super) fn check(directory: &Path, bytes: u64) -> Result<()> {
    directory.metadata().with_context(|| format!("cannot use the directory {}", directory.display()))?;
    disk::check(directory, for_member(bytes, 0), "free some space")
}

/// Fails unless this many bytes can stay in the directory for good. On etcd's own disk its database must still be able
/// to grow to its quota, and to be defragmented then.
pub(super) fn check_for_good(directory: &Path, bytes: u64, quota_bytes: u64) -> Result<()> {
    if data_disk().is_none() || data_disk() != disk(directory) {
        return check(directory, bytes);
    }
    check(directory, bytes.saturating_add(quota_bytes.saturating_mul(2)))
        .context("the directory is on etcd's own disk")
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
