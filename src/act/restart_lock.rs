//! The cluster's restart lock, from this unit's side. Invariant: a change that snapd continues without the
//! charm keeps the lock for as long as it may still stop a server that looks healthy.
//!
//! Meanwhile the lock lasts an hour, and hooks renew it. Whatever else takes a serving voter away holds it
//! too: its removal, unless the cluster grants no lock, and its defragmentation. Slow work comes before the
//! last check.

use std::time::Duration;

use anyhow::Context as _;
use etcd_charm_ports::etcd::{self, Client, Lock, Taken};
use etcd_charm_rules::state::StateFile;
use etcd_charm_rules::world::restart_safety::may_hold_lock;
use etcd_charm_rules::world::{Service, World};

use super::StepError;
use crate::servers::{ClusterLock, Servers};

/// The lease while snapd changes the snap, in seconds: longer than a hook waits for snapd, and than the time
/// until the next hook.
const CHANGE_TTL_S: i64 = 3600;
/// A unit that waits for the lock tries again about once a second.
const HEAD_START: Duration = Duration::from_secs(2);
/// A release may meet the election that follows a restart or a removal.
const RELEASES_MAX: u32 = 3;
/// Unit tests take the lock on a developer's machine, whose files they must not change.
const KEEPS_NOTE: bool = !cfg!(test);

/// For restarts that are not steps. `client` belongs to another member, which stays up.
///
/// # Errors
/// Another unit holds the lock, or the cluster does not grant it.
pub async fn restart_lock(client: &Client, world: &World) -> anyhow::Result<Lock> {
    match take(client, world).await.context("cannot take the restart lock")? {
        Taken::Held(lock) => Ok(lock),
        Taken::Elsewhere(holder) => anyhow::bail!("{holder}"),
    }
}

/// Releases what [`restart_lock`] has returned.
pub async fn give_back_lock(lock: Lock) {
    note_release(lock.unlock().await);
}

pub(super) async fn take(client: &Client, world: &World) -> Result<Taken, etcd::Error> {
    let may_hold = |name: &str| may_hold_lock(world, name);
    let taken = ClusterLock::Restart.try_take(client, &world.unit, may_hold).await?;
    if matches!(taken, Taken::Held(_)) {
        note_taken();
    }
    Ok(taken)
}

/// Gives the other units time to take the lock, if it is free. An error is left for [`take`] to report.
pub(super) async fn leave_to_others(world: &World) {
    let holder = async { voter(world).await?.lock_holder(ClusterLock::Restart.name()).await };
    if matches!(holder.await, Ok(None)) {
        tracing::debug!("this member is the raft leader, so the other members may restart first");
        tokio::time::sleep(HEAD_START).await;
    }
}

/// Lets the next hook release the lock of a killed run. That only saves the others a wait, so a full disk must not
/// prevent the restart.
pub(super) fn note_taken() {
    if KEEPS_NOTE && let Err(error) = StateFile::RestartLock.write_text("") {
        tracing::debug!(%error, "could not record that this unit holds the restart lock");
    }
}

/// If this unit holds the lock, it outlasts this run, however that ends.
pub(super) async fn prolong(world: &World) -> Result<(), StepError> {
    if !is_noted() {
        return Ok(());
    }
    let (name, holder) = (ClusterLock::Restart.name(), world.unit.to_string());
    let may_hold = |name: &str| may_hold_lock(world, name);
    match voter(world).await?.try_lock(name, &holder, CHANGE_TTL_S, may_hold).await? {
        Taken::Held(_) => Ok(()),
        // The lease has run out during slow work.
        Taken::Elsewhere(holder) => Err(StepError::Retry(holder.to_string())),
    }
}

/// Releases the lock if this unit holds it, through any voter: the one that granted it may be gone.
pub(super) async fn release(world: &World) {
    let (name, holder) = (ClusterLock::Restart.name(), world.unit.to_string());
    let mut released = Ok(());
    for _ in 0..RELEASES_MAX {
        released = async { voter(world).await?.release_lock(name, &holder).await }.await;
        if !released.as_ref().is_err_and(etcd::Error::is_retryable) {
            break;
        }
    }
    note_release(released);
}

/// Deals with the lock that an earlier step or a killed run of this unit has left, once there is a quorum. A
/// member that is down needs none: the others see that for themselves.
pub async fn give_back_left_lock(world: &World) {
    if world.members().is_none() || !world.host.server.holds_restart_lock {
        return;
    }
    if world.host.software.pending_upgrade.is_none() || world.host.server.service != Service::Running {
        return release(world).await;
    }
    // A renewal would make the other units report an unhealthy member as restarting again, however overdue it is.
    let is_healthy = world.own_status().is_some_and(|own| world.is_healthy(own.member));
    if is_healthy && let Err(error) = prolong(world).await {
        tracing::warn!(%error, "could not renew the restart lock for the unfinished version change");
    }
}

pub(super) async fn voter(world: &World) -> Result<Client, etcd::Error> {
    let credentials = world.host.client_credentials().ok_or(etcd::Error::NobodyServes(Vec::new()))?;
    Servers::voters(world).any_voter(&credentials).await
}

fn is_noted() -> bool {
    matches!(StateFile::RestartLock.text(), Ok(Some(_)))
}

/// The note stays if another attempt may succeed.
fn note_release(released: Result<(), etcd::Error>) {
    if let Err(error) = released {
        tracing::warn!(%error, "could not release the restart lock; it will expire with its lease");
        if error.is_retryable() {
            return;
        }
    }
    if KEEPS_NOTE && let Err(error) = StateFile::RestartLock.remove() {
        tracing::debug!(%error, "could not remove the local record of the restart lock");
    }
}
