//! The backup service on this machine. Without one this costs a single system call.

use std::fs;

use anyhow::Result;

use crate::clock;
use crate::host::{self, Active, record};
use crate::paths::backups::{HOME, OWN_PROGRAM, PROGRAM, REPORTS, SETTINGS, STANDING};
use crate::world::backups::BackupService;

/// Whatever of it cannot be read counts as outdated, and is set up again: backups never fail a hook.
pub(super) async fn look() -> Result<Option<BackupService>> {
    if !record::exists(HOME)? {
        return Ok(None);
    }
    let state = host::backup_service().state().await.ok();
    let stamp = |path| fs::metadata(path).and_then(|file| Ok((file.len(), file.modified()?))).ok();
    let is_up = |active: &Active| matches!(active, Active::Active | Active::Activating);
    let running =
        state.as_ref().filter(|state| state.restarts == 0 && (is_up(&state.active) || state.job.is_some()));
    Ok(Some(BackupService {
        settings: record::read(SETTINGS).ok().flatten(),
        is_current: stamp(PROGRAM).is_some_and(|copy| stamp(OWN_PROGRAM) == Some(copy)),
        is_started: state
            .as_ref()
            .is_some_and(|state| state.enabled && (is_up(&state.active) || state.job.is_some())),
        up_s: running.map(|state| match state.active {
            Active::Active => clock::monotonic_us().saturating_sub(state.active_since_us) / 1_000_000,
            _ => 0,
        }),
        standing: record::read(&format!("{REPORTS}/{STANDING}")).ok().flatten(),
    }))
}
