//! Storage for etcd's data: formatted once, mounted, filled, detached. Invariants: a device is checked again
//! right before it is formatted and must still be empty; etcd's configuration names a place only when all of
//! the data is there.
//!
//! A new device that reads as random bytes also counts as empty.

use std::path::Path;

use anyhow::{Context as _, Result, bail};
use etcd_charm_backups::shutdown;
use etcd_charm_ports::etcd::{Settings, Version};
use etcd_charm_ports::host::volume::{self, Content, MountUnit};
use etcd_charm_ports::host::{self, Snap, directory, disk, files as host_files};
use etcd_charm_ports::juju::Tools;
use etcd_charm_ports::paths::{self, STORAGE, STORAGE_DATA, STORAGE_LABEL, STORAGE_OWNER, STORAGE_RULES};
use etcd_charm_rules::state::StateFile;
use etcd_charm_rules::world::{Owner, Place, Reading, World, room};

use super::{StepError, files, preload, replace_etcd, restart};

/// The copy of a separate log until it is complete, within the data directory.
const PARTIAL_LOG: &str = "member/.wal.partial";

/// The mark written first tells a run after a crash that the half-formatted device was empty.
pub(super) async fn format(id: &str, device: &Path, world: &World) -> Result<()> {
    let mark = world.storage_mark(id);
    let is_marked = StateFile::Formatting.text()?.as_ref() == Some(&mark);
    let now = volume::probe(device).await?;
    let is_as_decided = world.storage.as_ref().and_then(|attached| attached.device.known()) == Some(&now);
    match now.content {
        Content::Blank | Content::Noise if is_as_decided => StateFile::Formatting.write_text(&mark)?,
        Content::Unrecognized if is_marked => {}
        _ => bail!("{} is no longer empty, so it was not formatted", device.display()),
    }
    volume::format(device, STORAGE_LABEL).await?;
    StateFile::Formatting.remove()
}

/// The snap can access the storage only if its plug `removable-media` is connected. The drop-in is written
/// before anything is mounted.
pub(super) async fn mount(unit: &str, rules: &str, world: &World) -> Result<()> {
    StateFile::Formatting.remove()?;
    // A full disk must not keep etcd from its data on another one.
    if let Some(attached) = &world.storage
        && let Err(error) = StateFile::UsedVolumes.add_line(&world.storage_mark(&attached.id))
    {
        tracing::warn!(error = %format!("{error:#}"), "could not record that the storage is in use");
    }
    if let Reading::Known(Some(_)) = world.host.software.snap {
        Snap::new("etcd")
            .connect("removable-media")
            .await
            .context("cannot give etcd access to the storage")?;
    }
    let service = host::etcd_service();
    service.write_dropin(STORAGE_RULES, rules).context("cannot write the systemd drop-in for the storage")?;
    let mount = MountUnit::new(STORAGE);
    mount.service().install(unit)?;
    service.daemon_reload().await?;
    if let Some(device) = world.storage.as_ref().and_then(|attached| attached.device.known()) {
        volume::make_findable(device).await;
    }
    mount.start().await
}

pub(super) fn claim(owner: &Owner) -> Result<()> {
    host_files::make_missing_dir(STORAGE_DATA, 0o700)
        .with_context(|| format!("cannot create {STORAGE_DATA}"))?;
    host::record::write_file(STORAGE_OWNER, owner.to_string(), 0o600)
}

/// The record is written first: if the file system cannot be labelled, there is nothing else to recognize it
/// by.
pub(super) async fn adopt(device: &Path, uuid: &str, label: bool) -> Result<()> {
    StateFile::AdoptedVolumes.add_line(uuid)?;
    if label {
        volume::label(device, STORAGE_LABEL).await?;
    }
    Ok(())
}

/// The drop-in is removed first, because systemd stops whatever requires the mount together with it.
pub(super) async fn release() -> Result<()> {
    let service = host::etcd_service();
    service.remove_dropin(STORAGE_RULES).context("cannot remove the systemd drop-in for the storage")?;
    service.daemon_reload().await?;
    MountUnit::new(STORAGE).remove().await?;
    service.daemon_reload().await
}

/// An interrupted copy is removed by the next attempt, before that checks the room. The old place stays unchanged until
/// etcd's configuration names the new one.
pub(super) async fn move_data(
    from: &Place,
    to: &'static str,
    settings: &Settings,
    version: &Version,
    world: &World,
    tools: &Tools,
) -> Result<(), StepError> {
    host_files::make_missing_dir(to, 0o700).with_context(|| format!("cannot create {to}"))?;
    let partial = if from.data == to { PARTIAL_LOG } else { paths::PARTIAL_COPY };
    let partial = Path::new(to).join(partial);
    directory::remove_if_exists(&partial).with_context(|| format!("cannot remove {}", partial.display()))?;
    let needed = room::for_member(database_bytes(from, to)?, world.host.disk.room.log_bytes);
    disk::check(to, needed, "the remove-old-data action lists old copies of the data")?;
    restart::under_restart_lock(&format!("Moving etcd's data to {to}"), world, tools, async || {
        shutdown::stop().await.context("cannot stop etcd's service")?;
        let copied = copy(from.clone(), to).await;
        let moved = copied.and_then(|()| files::write_settings(&settings.render(version)));
        // Before the start, which takes a while: no later hook would know of the old place.
        if moved.is_ok() {
            leave(from, to);
        }
        preload::other_members(world).await;
        let serves = replace_etcd::start(world).await;
        moved?;
        serves
    })
    .await
}

/// The database with its raft snapshots, unless only the log is moved.
fn database_bytes(from: &Place, to: &str) -> Result<u64> {
    if from.data == to {
        return Ok(0);
    }
    let path = format!("{}/member/snap", from.data);
    directory::size(&path).with_context(|| format!("cannot read the size of {path}"))
}

/// Nothing refers to the old place any more, and no server may start on what is left there. The two usual
/// places have their own rule.
fn leave(from: &Place, to: &str) {
    let is_usual = [paths::DATA, STORAGE_DATA, to].contains(&from.data.as_str());
    let data = (!is_usual).then(|| format!("{}/member", from.data));
    for path in data.into_iter().chain(from.log.clone()) {
        match host_files::move_aside(&path, "moved") {
            Ok(kept) => tracing::info!(kept = %kept.display(), "kept the previous copy of the data"),
            Err(error) => tracing::warn!(path, %error, "could not rename the previous copy of the data"),
        }
    }
}

/// Runs outside the async runtime, so that the restart lock is renewed meanwhile.
async fn copy(from: Place, to: &'static str) -> Result<()> {
    let copied = tokio::task::spawn_blocking(move || copy_all(&from, Path::new(to)));
    copied.await.context("cannot copy the data")?.with_context(|| format!("cannot copy the data to {to}"))
}

/// If only the log comes from elsewhere, the log that is beside the database is set aside first.
fn copy_all(from: &Place, to: &Path) -> std::io::Result<()> {
    let (member, log) = (to.join("member"), from.log.as_deref().map(Path::new));
    match log {
        Some(log) if Path::new(&from.data) == to => {
            let stale = member.join("wal");
            if stale.try_exists()? {
                // Beside `member`, where old copies are looked for.
                host_files::publish_beside(&stale, to, "wal.moved-from-member")?;
            }
            directory::copy(log, to.join(PARTIAL_LOG), stale)
        }
        _ => directory::copy_with_log(
            Path::new(&from.data).join("member"),
            log,
            to.join(paths::PARTIAL_COPY),
            member,
        ),
    }
}
