//! Sets up and removes the backup service. It runs a copy of this program, since a refresh rewrites the charm's
//! directory and the removal of the unit deletes it.

use std::fs::{self, File};
use std::path::Path;

use anyhow::{Context as _, Result};

use super::files::write;
use crate::host::{self, directory, files, record, sandbox};
use crate::paths::backups::{HOME, OWN_PROGRAM, PROGRAM, REPORTS, SETTINGS, STANDING, UNIT, WORK};
use crate::world::backups::{Location, Settings};

/// The service is stopped first and started last, so a run that is killed in between leaves it stopped, and the
/// next one repeats everything.
pub(super) async fn start(settings: &Settings) -> Result<()> {
    let service = host::backup_service();
    service.stop().await?;
    for directory in [HOME, WORK] {
        files::make_dir(directory, 0o700).with_context(|| format!("cannot create {directory}"))?;
    }
    // Its last report was about other settings.
    files::remove_if_exists(Path::new(REPORTS).join(STANDING))?;
    let directory = match &settings.location {
        Location::Directory(path) => Some(path.as_str()),
        Location::Bucket(_) => None,
    };
    write(UNIT, &unit(directory), 0o644)?;
    copy_program().with_context(|| format!("cannot write {PROGRAM}"))?;
    record::write(SETTINGS, settings)?;
    // Tried without the directory: a share that hangs would hold up the hook.
    sandbox::fit(&service, &unit(None)).await?;
    service.bring_up().await
}

/// The copy keeps the time of its original, by which it is recognized.
fn copy_program() -> std::io::Result<()> {
    let new = format!("{PROGRAM}.new");
    fs::copy(OWN_PROGRAM, &new)?;
    let file = File::open(&new)?;
    file.set_modified(fs::metadata(OWN_PROGRAM)?.modified()?)?;
    file.sync_all()?;
    fs::rename(new, PROGRAM)
}

fn unit(directory: Option<&str>) -> String {
    let lines = |path| (format!("RequiresMountsFor=\"{path}\"\n"), format!("ReadWritePaths=\"-{path}\"\n"));
    let (mounts, writable) = directory.map(lines).unwrap_or_default();
    include_str!("../../templates/etcd-backup.service")
        .replace("{mounts}", &mounts)
        .replace("{writable}", &writable)
}

/// The keys go first, and the directory last: while that is there, the next run repeats this.
pub(super) async fn remove() -> Result<()> {
    let service = host::backup_service();
    record::remove(SETTINGS)?;
    service.disable_now().await?;
    record::remove(UNIT)?;
    service.remove_dropin(sandbox::DROP_IN)?;
    service.daemon_reload().await?;
    for directory in [REPORTS, HOME] {
        directory::remove_if_exists(directory).with_context(|| format!("cannot remove {directory}"))?;
    }
    Ok(())
}
