//! The charm's own services on this machine. Whatever of them cannot be read counts as outdated, and is set up
//! again: they never fail a hook.

use anyhow::Result;
use etcd_charm_ports::host::{self, record};
use etcd_charm_ports::paths::backups::{REPORT, REPORTS, SETTINGS, WAITING};
use etcd_charm_rules::world::MonitorService;
use etcd_charm_rules::world::backups::{BackupReport, BackupService};

pub(super) async fn backups() -> Result<Option<BackupService>> {
    Ok(host::BACKUPS.state().await?.map(|state| BackupService {
        settings: record::read(SETTINGS).ok().flatten(),
        state,
        report: backup_report(),
    }))
}

pub(crate) fn backup_report() -> Option<BackupReport> {
    record::read(&format!("{REPORTS}/{REPORT}")).ok().flatten()
}

/// Since when log has waited for the next store (Unix time, in seconds); `None` if no log waits.
pub(super) fn waiting_log_s() -> Option<u64> {
    let changed = std::fs::metadata(WAITING).and_then(|directory| directory.modified()).ok()?;
    Some(changed.duration_since(std::time::UNIX_EPOCH).unwrap_or_default().as_secs())
}

pub(super) async fn monitor() -> Result<Option<MonitorService>> {
    let unit = || record::text(host::MONITOR.service().path()).ok().flatten();
    Ok(host::MONITOR.state().await?.map(|state| MonitorService { unit: unit(), state }))
}
