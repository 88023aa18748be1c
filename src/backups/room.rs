//! Invariant: backups never take the room that etcd needs.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use anyhow::{Context as _, Error, Result};

use crate::host::files;
use crate::paths::{DATA, STORAGE_DATA};
use crate::world::room::{for_member, shortage};

/// Fails unless this many bytes can be written there, and a member's log could still grow beside them.
pub(super) fn check(directory: &Path, bytes: u64) -> Result<()> {
    let place = directory.display();
    let free = files::free_bytes(directory).with_context(|| format!("cannot use the directory {place}"))?;
    shortage(place, for_member(bytes, 0), free).map_or(Ok(()), |why| Err(Error::msg(why)))
}

/// The same for what stays. On etcd's own disk its database must still be able to grow to its quota, and to be
/// defragmented then.
pub(super) fn check_for_good(directory: &Path, bytes: u64, quota_bytes: u64) -> Result<()> {
    let disk = |path: &Path| path.metadata().ok().map(|found| found.dev());
    let data = disk(Path::new(STORAGE_DATA)).or(disk(Path::new(DATA)));
    if data.is_none() || data != disk(directory) {
        return check(directory, bytes);
    }
    check(directory, bytes.saturating_add(quota_bytes.saturating_mul(2)))
        .context("the directory is on etcd's own disk")
}
