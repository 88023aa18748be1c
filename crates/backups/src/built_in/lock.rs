//! The lock that keeps the service from deleting history for space while somebody reads the built-in store. It is an
//! `flock` on the store's directory, so it ends with its process, and shell commands can take it too.

use std::fs::{File, TryLockError};
use std::time::Duration;

use anyhow::{Context as _, Result};
use etcd_charm_ports::paths::backups::BUILT_IN;
use etcd_charm_ports::retry::insist;
use etcd_charm_rules::world::backups::Settings;

/// How long a reader waits for a deletion that has already begun.
const DELETION_TIMEOUT: Duration = Duration::from_secs(30);

/// Holds the lock until it is dropped.
pub struct Lock {
    _directory: File,
}

/// Takes the lock for reading, if these settings have the built-in store. A restore must never fail because of this
/// lock, so after an error the reader goes on without it.
pub async fn for_reading(settings: &Settings) -> Option<Lock> {
    if !settings.location.is_built_in() {
        return None;
    }
    let directory = File::open(BUILT_IN).ok()?;
    let locked = insist(DELETION_TIMEOUT, async || directory.try_lock_shared()).await;
    locked.inspect_err(|error| tracing::warn!(%error, "cannot lock {BUILT_IN}")).ok()?;
    Some(Lock { _directory: directory })
}

/// Takes the lock for deleting; `None` while somebody reads the store.
pub(crate) fn for_deleting() -> Result<Option<Lock>> {
    let directory = File::open(BUILT_IN).with_context(|| format!("cannot open {BUILT_IN}"))?;
    match directory.try_lock() {
        Ok(()) => Ok(Some(Lock { _directory: directory })),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(error)) => Err(error).with_context(|| format!("cannot lock {BUILT_IN}")),
    }
}
