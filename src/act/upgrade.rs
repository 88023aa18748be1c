//! Replaces the snap with what a channel has now, or with an attached file, while the cluster runs.
//!
//! A member leaves a minor version only once the cluster has adopted it. Right before, it writes a key: up to
//! 3.4 only that makes the databases record how much of the log they contain. Otherwise 3.5 may apply old
//! membership changes again and list present members as removed, and 3.6 would eject those.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow};
use etcd_charm_backups::progress::Progress;
use etcd_charm_backups::snapshot;
use etcd_charm_ports::clock;
use etcd_charm_ports::etcd::{Channel, Minor, OldRecords, Version};
use etcd_charm_ports::host::{Installed, Snap, directory, disk, files};
use etcd_charm_ports::juju::Tools;
use etcd_charm_ports::paths::DATA;
use etcd_charm_ports::retry::insist;
use etcd_charm_rules::relations::rollout::AttachedRollout;
use etcd_charm_rules::state;
use etcd_charm_rules::state::installation::Installation;
use etcd_charm_rules::state::upgrade::PendingUpgrade;
use etcd_charm_rules::world::room::{self, SPARE_BYTES};
use etcd_charm_rules::world::versions::{is_first_on, why_not_adopted};
use etcd_charm_rules::world::{OwnServer, Reading, World};

use super::{StepError, membership, replace_etcd, restart, rollback, snap};
use crate::observe::{self, AttachedSnap};

/// How many snapshots are kept.
const KEPT: usize = 3;
/// The key that is deleted to add entries to the log; nobody ever writes it.
const FILLER: &[u8] = b"etcd-charm/filler";
/// A raft snapshot is a small file.
const SNAPSHOT_MAX: Duration = Duration::from_secs(20);
/// How long to wait for the restart lock and for the other members to be healthy.
const PATIENCE: Duration = Duration::from_secs(90);

/// Refreshes the snap while the others are healthy, under the restart lock and after transferring raft
/// leadership, then waits until its server serves again. `save_first`: saves a snapshot first.
pub(super) async fn to_channel(
    channel: &Channel,
    target: &Installation,
    minor: Minor,
    save_first: bool,
    world: &World,
    tools: &Tools,
) -> Result<(), StepError> {
    check_room(world, save_first)?;
    check_adopted(minor, world).await?;
    restart::under_restart_lock(&format!("Switching etcd to {target}"), world, tools, async || {
        leave_for(minor, save_first, world).await?;
        let snap = Snap::new("etcd");
        let followed = snap.tracking().await.context("cannot tell which channel the snap tracks")?;
        let old = rollback::installed()?;
        let pending = PendingUpgrade::new(target, old.clone(), followed);
        let refresh = async || snap.refresh(&channel.to_string()).await.map_err(observe::with_other_sources);
        replace_etcd::replace(pending, refresh, world).await?;
        let new = rollback::installed()?.version;
        // The store could have changed since it was asked.
        if new.parse::<Version>().is_ok_and(|new| new.minor_version() == minor) {
            return Ok(());
        }
        let old = old.version;
        let why = format!(
            "the snap store has etcd {new} in this channel; before the switch, this unit had \
            etcd {old}"
        );
        Err(StepError::Failed(why))
    })
    .await
}

/// Installs these files over the existing snap, keeps its data, and waits until the server is healthy again.
/// A voting member is replaced only while the others are healthy, and under the restart lock. `look` returns
/// the current world.
///
/// # Errors
/// [`StepError::Failed`] says what happened and how the unit was left: on its old revision wherever that is
/// safe.
pub async fn reinstall(
    files: &AttachedSnap,
    tools: &Tools,
    look: impl AsyncFn() -> Result<World>,
) -> Result<Installed, StepError> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let world = look().await?;
        if let Some(pending) = &world.host.software.pending_upgrade {
            return Err(StepError::Failed(format!(
                "the switch to {} was interrupted; wait for the next hook to finish it, then run the action \
                 again",
                pending.target
            )));
        }
        let replaced = match &world.etcd.own_server {
            OwnServer::Answering(_) => {
                replace_in_turn(files, &Installation::AttachedByHand, &world, tools).await
            }
            // A server that is not running has no leadership to transfer.
            OwnServer::Down | OwnServer::Silent(_) => {
                replace(files, &Installation::AttachedByHand, &world).await
            }
        };
        match replaced {
            Ok(()) => return Ok(rollback::installed()?),
            Err(StepError::Retry(why)) if Instant::now() > deadline => {
                return Err(anyhow!("{why}; nothing was changed: run the action again later").into());
            }
            Err(StepError::Retry(_)) => tokio::time::sleep(Duration::from_secs(1)).await,
            Err(failed) => return Err(failed),
        }
    }
}

/// This unit's part in upgrading all units to the attached snap.
pub(super) async fn roll_out(
    wanted: &AttachedRollout,
    world: &World,
    tools: &Tools,
) -> Result<(), StepError> {
    let files = observe::attached_snap(world.unit.application(), tools).await?;
    if files.version != wanted.version {
        return Err(StepError::Failed(format!(
            "the attached snap is now etcd {}, not {}: run the upgrade action on the leader again",
            files.version, wanted.version
        )));
    }
    replace_in_turn(&files, &Installation::Attached(wanted.clone()), world, tools).await
}

/// Does not hold the restart lock while the cluster adopts its version, which takes some seconds.
async fn replace_in_turn(
    files: &AttachedSnap,
    target: &Installation,
    world: &World,
    tools: &Tools,
) -> Result<(), StepError> {
    check_adopted(files.version.minor_version(), world).await?;
    restart::under_restart_lock("Installing the attached snap", world, tools, async || {
        replace(files, target, world).await
    })
    .await
}

async fn replace(files: &AttachedSnap, target: &Installation, world: &World) -> Result<(), StepError> {
    let put_in_place = async || snap::install_files(&files.etcd, files.core.as_deref(), world).await;
    if world.host.server.config.is_none() || world.host.has_no_data() {
        // Nothing can run yet, and snapd would start an enabled service.
        snap::stop_service().await?;
        put_in_place().await?;
        return Ok(snap::stop_service().await?);
    }
    let minor = files.version.minor_version();
    let save_first = world.own_status().is_some() && is_first_on(world, minor);
    check_room(world, save_first)?;
    let old = rollback::installed()?;
    leave_for(minor, save_first, world).await?;
    let pending = PendingUpgrade::new(target, old.clone(), None);
    let replaced = replace_etcd::replace(pending, put_in_place, world).await;
    let is_back = rollback::installed().is_ok_and(|now| now.revision == old.revision);
    let Err(why) = replaced else { return Ok(()) };
    let back = format!("; the unit is back on revision {} ({})", old.revision, old.version);
    Err(StepError::Failed(format!("{why}{}", if is_back { back.as_str() } else { "" })))
}

/// The minor version that this unit's server leaves if it is replaced by one of `to`; one that does not run has
/// nothing to leave.
fn left_for(to: Minor, world: &World) -> Option<Minor> {
    world.own_status().map(|own| own.version.minor_version()).filter(|own| *own < to)
}

/// Asks for a retry until the cluster has adopted the minor version that is being left.
pub(super) async fn check_adopted(to: Minor, world: &World) -> Result<(), StepError> {
    let Some(own) = left_for(to, world) else { return Ok(()) };
    let why = why_not_adopted(own, &observe::adopted_version(&world.host.disk.place).await);
    why.map_or(Ok(()), |why| Err(StepError::Retry(why)))
}

/// The last preparation before the running server is replaced by one of minor version `to`. `save_first`:
/// saves a snapshot first, and then checks the others again. The key is written last, so that no member is
/// added after it, except by units that write one too.
pub(super) async fn leave_for(to: Minor, save_first: bool, world: &World) -> Result<(), StepError> {
    if save_first {
        save_snapshot(world).await?;
        restart::make_way(world).await?;
    }
    if let Some(own) = left_for(to, world) {
        if !own.sends_password_hashes()
            && observe::has_users(&world.host.disk.place).await == Reading::Known(true)
        {
            tracing::warn!(
                "etcd authentication is enabled: do not create users or change passwords until all units run \
                 {to}, because members on {own} would store an empty password"
            );
        }
        membership::own(world).await?.save_index().await?;
    }
    Ok(())
}

/// snapd copies everything in its data directory before the new revision starts; if that fills the disk, etcd
/// stops. `save_first`: there will be a snapshot by then.
fn check_room(world: &World, save_first: bool) -> Result<(), StepError> {
    if world.host.software.releases.current.is_some() {
        return Ok(());
    }
    let bytes = directory::size(DATA).with_context(|| format!("cannot read the size of {DATA}"))?;
    // The copy stays, and the log goes on growing beside it.
    let growth =
        if world.host.disk.room.is_apart { 0 } else { room::log_growth(world.host.disk.room.log_bytes) };
    let bytes = bytes.saturating_add(growth).saturating_add(snapshot_bytes(world, save_first));
    let remedy = "snapd copies this directory during a refresh, so free some disk space (the remove-old-data \
        action lists old copies of the data)";
    Ok(disk::check(DATA, bytes.saturating_add(SPARE_BYTES), remedy)?)
}

fn snapshot_bytes(world: &World, save_first: bool) -> u64 {
    let own = world.own_status().filter(|_| save_first);
    own.and_then(|own| u64::try_from(own.db_size_bytes).ok()).unwrap_or(0)
}

/// Saves a snapshot that the old etcd can restore, before another minor version writes to the data.
pub async fn save_snapshot(world: &World) -> Result<(), StepError> {
    let directory = state::before_upgrade();
    files::make_dir(&directory, 0o700).context("cannot create the directory for snapshots")?;
    let client = membership::own(world).await?;
    let saved = snapshot::save(&client, &directory, clock::now_s(), &Progress::default()).await?;
    tracing::info!(path = %saved.path.display(), "saved a snapshot before the upgrade");
    // Sorted by name, and so by time.
    let all = files::list(&directory).context("cannot list the saved snapshots")?;
    for old in all.iter().rev().skip(KEPT) {
        files::remove_if_exists(directory.join(old)).context("cannot remove an older snapshot")?;
    }
    Ok(())
}

/// Each request adds an entry to the log, and etcd makes a raft snapshot after as many entries as its
/// configuration says.
pub(super) async fn cut_log(entries: u64, world: &World) -> Result<(), StepError> {
    let client = membership::own(world).await?;
    // Deleting a missing key creates no revision and no event for watchers, and works with a full database
    // too.
    for _ in 0..entries {
        client.delete(FILLER).await?;
    }
    let is_cut = async || match observe::old_records(world).await {
        found @ Reading::Known(_) if found != world.host.member.old_records => Ok(()),
        Reading::Unknown(why) => Err(why),
        Reading::Known(OldRecords::Request(request)) => Err(format!("its log still contains {request}")),
        Reading::Known(_) => Err("its log still contains membership records of etcd 3.5".to_owned()),
    };
    insist(SNAPSHOT_MAX, is_cut).await.map_err(StepError::Retry)
}

/// Only the channel changes, not the installed revision.
pub(super) async fn follow(channel: &Channel) -> Result<()> {
    Snap::new("etcd").switch(&channel.to_string()).await.context("cannot switch the snap to the channel")
}

#[cfg(test)]
mod tests {
    use etcd_charm_rules::rig::worlds::{settled, three};

    use super::*;

    /// The unit of one that is down may have lost its data, and then no log names the cluster's version.
    #[test]
    fn only_a_running_server_waits_until_the_cluster_has_adopted_its_version() {
        let mut w = settled(0, &three());
        let minor = |text: &str| text.parse::<Minor>().unwrap();
        assert_eq!(left_for(minor("3.5"), &w), Some(minor("3.4")));
        assert_eq!(left_for(minor("3.4"), &w), None);
        w.etcd.own_server = etcd_charm_rules::world::OwnServer::Down;
        assert_eq!(left_for(minor("3.5"), &w), None);
    }

    #[test]
    fn the_snapshot_before_an_upgrade_takes_room_from_snapds_copy() {
        let w = settled(0, &three());
        assert_eq!((snapshot_bytes(&w, true), snapshot_bytes(&w, false)), (20_480, 0));
    }
}
