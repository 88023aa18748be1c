//! Sets up and removes the backup service.
//!
//! Invariant: a hook waits for a backup store's listing only after its location or credentials have changed, or in
//! `update-status` while the store refuses them, and for at most ten seconds.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result};
use etcd_charm_backups::service::state_file;
use etcd_charm_ports::clock;
use etcd_charm_ports::host::{self, directory, files, record};
use etcd_charm_ports::paths::backups::{
    BUILT_IN, LOOK_AGAIN, MEMORY, REPORT, REPORTS, SETTINGS, SPOOL, TOOL, WAITING, WORK,
};
use etcd_charm_ports::retry::insist;
use etcd_charm_rules::state::StateFile;
use etcd_charm_rules::world::backups::{
    BackupReport, BackupService, REPORT_TIMEOUT_S, Settings, StoreCheck, StoreFailure,
};

use crate::observe;

/// How long a status waits for the service's report. The service writes one as it starts, one with its verdict, and
/// then one every two seconds.
const REPORT_TIMEOUT: Duration = Duration::from_secs(REPORT_TIMEOUT_S);

/// Waits for a report that meets the condition. After a timeout, the next `update-status` corrects the status.
pub(crate) async fn await_backup_report(condition: impl Fn(&BackupReport) -> bool) {
    let _ = insist(REPORT_TIMEOUT, async || observe::backup_report().filter(&condition).ok_or(())).await;
}

/// Whether this unit's built-in store records nothing at present. On a disk without any free space, the service cannot
/// save its state, and only its report in `/run` shows the pause.
pub(crate) fn is_store_paused() -> bool {
    let is_reported = observe::backup_report().is_some_and(|report| report.is_paused(clock::now_s()));
    is_reported || state_file::read(Path::new(WORK)).is_paused()
}

/// Asks the backup service to list the store again. Without that its report is only outdated for some seconds, so a
/// failure here does not fail the action.
pub(crate) fn tell_service() {
    let _ = files::write_atomic(Path::new(WORK).join(LOOK_AGAIN), b"", 0o600);
}

/// Lets the service try a refused store again, because no hook announces that a bucket was created or a policy changed.
pub(crate) async fn recheck_refused_store() {
    let Some(before) = observe::backup_report().filter(|report| report.is_fresh(clock::now_s())) else {
        return;
    };
    let StoreCheck::Failed(StoreFailure { needs_correction: true, attempts, .. }) = before.store_check else {
        return;
    };
    tell_service();
    // The next failure may be that of a request from before this hook.
    let is_outdated = |report: &BackupReport| matches!(&report.store_check, StoreCheck::Failed(failure) if failure.attempts <= attempts + 1);
    await_backup_report(|report| !is_outdated(report)).await;
}

/// Starts the backup service with these settings, and hands it any log that has waited for a store.
pub(super) async fn start(settings: &Settings, running: Option<&BackupService>) -> Result<()> {
    let prepare = || {
        if settings.location.is_built_in() {
            files::make_dir(BUILT_IN, 0o700).with_context(|| format!("cannot create {BUILT_IN}"))?;
        } else if running.is_some_and(BackupService::uses_built_in) {
            // Each unit's timeline belongs to its own built-in store, so the service begins anew in the next store.
            directory::remove_if_exists(WORK).with_context(|| format!("cannot remove {WORK}"))?;
        }
        files::make_dir(WORK, 0o700).with_context(|| format!("cannot create {WORK}"))?;
        move_log(WAITING, WORK)?;
        drop_waiting_log()?;
        // Backups must go on where /usr is read-only.
        if let Err(error) = install_tool() {
            tracing::warn!(%error, "cannot install {TOOL}");
        }
        // The service's last report was about other settings.
        files::remove_if_exists(Path::new(REPORTS).join(REPORT))?;
        record::write(SETTINGS, settings)
    };
    // The trial run uses a unit file without the directory: a share that hangs would hold up the hook.
    host::BACKUPS.start(&unit(settings.location.directory()), Some(&unit(None)), prepare).await?;
    if running.is_none_or(|service| service.will_check_store(settings)) {
        await_backup_report(|report| report.store_check != StoreCheck::Pending).await;
    }
    Ok(())
}

/// Gives the service's program the name under which it is the command line. Only root could follow a symbolic link.
fn install_tool() -> std::io::Result<()> {
    let program = host::BACKUPS.program();
    files::remove_if_exists(TOOL)?;
    if std::fs::hard_link(&program, TOOL).is_err() {
        files::write_atomic(TOOL, &std::fs::read(&program)?, 0o755)?;
    }
    std::fs::set_permissions(TOOL, std::fs::Permissions::from_mode(0o755))
}

/// Stops the backup service, if there is one, so that not even a boot starts it with its present settings.
pub(super) async fn suspend() -> Result<()> {
    if record::exists(SETTINGS)? {
        host::BACKUPS.service().disable_now().await?;
    }
    Ok(())
}

/// Undoes [`suspend`].
pub(super) async fn resume() -> Result<()> {
    if record::exists(SETTINGS)? {
        host::BACKUPS.service().bring_up().await?;
    }
    Ok(())
}

/// The text of the service's systemd unit file, which lets it write to this directory if that is the store.
fn unit(directory: Option<&str>) -> String {
    let lines = |path| (format!("RequiresMountsFor=\"{path}\"\n"), format!("ReadWritePaths=\"-{path}\"\n"));
    let (mounts, writable) = directory.map(lines).unwrap_or_default();
    // The store may be in a home directory, possibly through a link.
    let home = if directory.is_some() { "read-only" } else { "yes" };
    include_str!("../../templates/etcd-backup.service")
        .replace("{home}", home)
        .replace("{mounts}", &mounts)
        .replace("{writable}", &writable)
}

/// Removes the backup service, and first of all its settings, which have the keys. If that may be a mistake, it
/// notes the time for the unit's status, and keeps log that has not reached the store for the next store.
pub(super) async fn remove(may_be_mistake: bool) -> Result<()> {
    record::remove(SETTINGS)?;
    // Removing the service frees disk space, so a full disk must not prevent that.
    let stopped = StateFile::BackupsStopped;
    let noted = if may_be_mistake { stopped.write_record(&clock::now_s()) } else { stopped.remove() };
    if let Err(error) = noted {
        tracing::warn!(%error, "cannot record that the backups have stopped");
    }
    if let Err(error) = files::remove_if_exists(TOOL) {
        tracing::warn!(%error, "cannot remove {TOOL}");
    }
    let keep = || {
        let waits = may_be_mistake && !files::list(Path::new(WORK).join(SPOOL))?.is_empty();
        if waits { move_log(WORK, WAITING) } else { Ok(()) }
    };
    host::BACKUPS.remove(Some(REPORTS), keep).await
}

/// Moves the waiting segments, and before them the memory that says where they belong. Each is moved only once, also
/// if this is interrupted.
fn move_log(from: &str, to: &str) -> Result<()> {
    for name in [MEMORY, SPOOL] {
        let (old, new) = (Path::new(from).join(name), Path::new(to).join(name));
        if record::exists(&old)? && !record::exists(&new)? {
            files::make_dir(to, 0o700)?;
            std::fs::rename(&old, &new).with_context(|| format!("cannot move {}", old.display()))?;
            directory::sync(to)?;
        }
    }
    Ok(())
}

pub(super) fn drop_waiting_log() -> Result<()> {
    directory::remove_if_exists(WAITING).with_context(|| format!("cannot remove {WAITING}"))
}

pub(super) fn delete_built_in(folder: &str) -> Result<()> {
    let path = Path::new(BUILT_IN).join(folder);
    directory::remove_if_exists(&path).with_context(|| format!("cannot remove {}", path.display()))
}
