//! The charm's own services on this machine. Whatever of them cannot be read counts as outdated, and is set up
//! again: they never fail a hook.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use etcd_charm_backups::format::codec::read_key_file;
use etcd_charm_ports::host::{self, files, record};
use etcd_charm_ports::paths::backups::{BUILT_IN, REPORT, REPORTS, SETTINGS, WAITING};
use etcd_charm_rules::options::{KeyPlace, Options};
use etcd_charm_rules::world::MonitorService;
use etcd_charm_rules::world::backups::{BackupReport, BackupService};
use etcd_charm_rules::world::key_file::{KeyFile, KeyFileContent};

/// A key file may be on a network share that hangs.
const KEY_FILE_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) async fn backups() -> Result<Option<BackupService>> {
    Ok(host::BACKUPS.state().await?.map(|state| BackupService {
        settings: record::read(SETTINGS).ok().flatten(),
        state,
        report: backup_report(),
    }))
}

/// The key file that the option names, or else the one from which the service has its keys.
pub(super) async fn key_file(options: Option<&Options>, service: Option<&BackupService>) -> Option<KeyFile> {
    let path = match options.and_then(|options| options.backups.identity.as_ref()) {
        Some(KeyPlace::File(path)) => path,
        Some(KeyPlace::Secret(_)) | None => service?.settings.as_ref()?.key_file_path()?,
    };
    Some(key_file_at(path).await)
}

pub(crate) async fn key_file_at(path: &str) -> KeyFile {
    let owned = path.to_owned();
    let reading = tokio::task::spawn_blocking(move || read_key_file(&owned));
    let content = match tokio::time::timeout(KEY_FILE_TIMEOUT, reading).await {
        Ok(Ok(content)) => content,
        Ok(Err(_)) | Err(_) => {
            KeyFileContent::Unreadable(format!("cannot read {path}: its disk does not respond"))
        }
    };
    KeyFile { path: path.to_owned(), content }
}

pub(crate) fn backup_report() -> Option<BackupReport> {
    record::read(&format!("{REPORTS}/{REPORT}")).ok().flatten()
}

/// The folders in the built-in store's directory; `None` if that is missing or cannot be read.
pub(super) fn built_in_folders() -> Option<Vec<String>> {
    if !Path::new(BUILT_IN).is_dir() {
        return None;
    }
    let mut names = files::list(BUILT_IN).ok()?;
    names.retain(|name| name != "lost+found" && Path::new(BUILT_IN).join(name).is_dir());
    Some(names)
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
