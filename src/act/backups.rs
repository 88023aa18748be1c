//! Sets up and removes the backup service.

use std::path::Path;

use anyhow::{Context as _, Result};

use crate::host::{self, files, record};
use crate::paths::backups::{REPORTS, SETTINGS, STANDING, WORK};
use crate::world::backups::{Location, Settings};

pub(super) async fn start(settings: &Settings) -> Result<()> {
    let directory = match &settings.location {
        Location::Directory(path) => Some(path.as_str()),
        Location::Bucket(_) => None,
    };
    let prepare = || {
        files::make_dir(WORK, 0o700).with_context(|| format!("cannot create {WORK}"))?;
        // Its last report was about other settings.
        files::remove_if_exists(Path::new(REPORTS).join(STANDING))?;
        record::write(SETTINGS, settings)
    };
    // Tried without the directory: a share that hangs would hold up the hook.
    host::BACKUPS.start(&unit(directory), &unit(None), prepare).await
}

fn unit(directory: Option<&str>) -> String {
    let lines = |path| (format!("RequiresMountsFor=\"{path}\"\n"), format!("ReadWritePaths=\"-{path}\"\n"));
    let (mounts, writable) = directory.map(lines).unwrap_or_default();
    include_str!("../../templates/etcd-backup.service")
        .replace("{mounts}", &mounts)
        .replace("{writable}", &writable)
}

/// The keys go first.
pub(super) async fn remove() -> Result<()> {
    record::remove(SETTINGS)?;
    host::BACKUPS.remove(REPORTS).await
}
