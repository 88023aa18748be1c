//! Restarts of this unit's server: one member at a time, under the cluster's restart lock.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context as _;

use super::StepError;
use super::membership::{another, move_leadership, own};
use crate::etcd::{self, Client, Lock, Taken};
use crate::host::{self, Active};
use crate::observe;
use crate::servers::{ClusterLock, Servers};
use crate::state::StateFile;
use crate::world::quota_restart::why_not_without_lock;
use crate::world::restart_safety::{Dependents, RestartKind, dependents, may_hold_lock, why_not_restart};
use crate::world::{Etcd, World};

/// A server that has exited this often since it was started will not recover.
const RESTARTS_MAX: u32 = 4;

/// Restarts one member at a time: take the cluster's lock, check that the others are healthy, transfer raft
/// leadership, restart, wait until this member serves again. A single member just restarts.
pub(super) async fn rolling_restart(world: &World) -> Result<(), StepError> {
    rolling(world, RestartKind::Plain, async || {
        host::etcd_service().restart().await?;
        // It reads its files as soon as it starts. On a slow disk it may serve only after the wait, and must then
        // not be restarted again.
        StateFile::RestartDue.remove()?;
        serve_again(world).await
    })
    .await
}

/// Does the same for steps that change etcd or its data: never without a quorum.
pub(super) async fn under_restart_lock(
    world: &World,
    change: impl AsyncFnOnce() -> Result<(), StepError>,
) -> Result<(), StepError> {
    rolling(world, RestartKind::Change, change).await
}

/// For restarts that are not steps. `client` belongs to another member, which stays up.
///
/// # Errors
/// Another unit holds the lock, or the cluster does not grant it.
pub async fn restart_lock(client: &Client, world: &World) -> anyhow::Result<Lock> {
    match take_restart_lock(client, world).await.context("cannot take the restart lock")? {
        Taken::Held(lock) => Ok(lock),
        Taken::Elsewhere(holder) => anyhow::bail!("{holder}"),
    }
}

async fn take_restart_lock(client: &Client, world: &World) -> Result<Taken, etcd::Error> {
    let may_hold = |name: &str| may_hold_lock(world, name);
    let taken = ClusterLock::Restart.try_take(client, &world.unit, may_hold).await?;
    // The note only saves the others a wait, so a full disk must not prevent the restart.
    if matches!(taken, Taken::Held(_))
        && let Err(error) = StateFile::RestartLock.write_text("")
    {
        tracing::debug!(%error, "could not note the restart lock");
    }
    Ok(taken)
}

async fn rolling(
    world: &World,
    kind: RestartKind,
    restart: impl AsyncFnOnce() -> Result<(), StepError>,
) -> Result<(), StepError> {
    match dependents(world, kind) {
        Dependents::Alone => return restart().await,
        Dependents::Unknown(why) => return Err(StepError::Retry(why)),
        Dependents::Others => {}
    }
    // Do not use this unit's own server: it is about to go down and may come back at another address. The
    // lock could then be neither renewed nor released, and everybody would wait for its lease to expire.
    let client = another(world).await?;
    let lock = match take_restart_lock(&client, world).await {
        Ok(Taken::Held(lock)) => Some(lock),
        Ok(Taken::Elsewhere(holder)) => return Err(StepError::Retry(holder.to_string())),
        // The server has just answered, so a connection that closes during the request means that it is
        // restarting.
        Err(error @ etcd::Error::TlsRefused { .. }) => return Err(StepError::Retry(error.to_string())),
        // The others' databags, which say whose turn it is, are read once per run; when they change, the next
        // hook runs.
        Err(etcd::Error::NoSpace) => match why_not_without_lock(world) {
            Some(why) => return Err(StepError::Failed(why)),
            None => None,
        },
        Err(error) => return Err(error.into()),
    };
    // While this unit waited for the lock, another member may have restarted and not come back.
    let health = observe::health_now(world).await;
    let now = World { etcd: Etcd { health, ..world.etcd.clone() }, ..world.clone() };
    let outcome = match why_not_restart(&now) {
        Some(why) => Err(StepError::Retry(why)),
        None => match hand_over(world).await {
            Ok(()) => restart().await,
            Err(trouble) => Err(trouble),
        },
    };
    if let Some(lock) = lock {
        give_back_lock(lock).await;
    }
    outcome
}

/// Releases the restart lock.
pub async fn give_back_lock(lock: Lock) {
    if let Err(error) = lock.unlock().await {
        tracing::warn!(%error, "could not release the restart lock; it expires with its lease");
    }
    forget_lock();
}

fn forget_lock() {
    if let Err(error) = StateFile::RestartLock.remove() {
        tracing::debug!(%error, "could not remove the note about the restart lock");
    }
}

/// Releases the lock of an earlier run of this unit that was killed, so that nobody has to wait for its lease
/// to expire. Tries once, as soon as there is a quorum.
pub async fn give_back_left_lock(world: &World) {
    if world.members().is_none() || !matches!(StateFile::RestartLock.text(), Ok(Some(_))) {
        return;
    }
    forget_lock();
    if Servers::voters(world).others.is_empty() {
        return;
    }
    let taken = async {
        let client = another(world).await?;
        Ok::<_, StepError>(take_restart_lock(&client, world).await?)
    };
    match taken.await {
        Ok(Taken::Held(lock)) => give_back_lock(lock).await,
        Ok(Taken::Elsewhere(_)) => {}
        Err(error) => tracing::warn!(%error, "could not release the lock of a killed run; it expires"),
    }
}

async fn hand_over(world: &World) -> Result<(), StepError> {
    let Some(own) = world.own_status().filter(|own| own.raft_leader == Some(own.member)) else {
        return Ok(());
    };
    let mut others = world.members().unwrap_or_default().iter().filter(|member| member.id != own.member);
    match others.find(|member| !member.learner) {
        Some(heir) => move_leadership(world, heir.id).await,
        None => Ok(()),
    }
}

/// Waits until this unit's server, which has just been started, serves in its cluster.
pub(super) async fn serve_again(world: &World) -> Result<(), StepError> {
    let service = host::etcd_service();
    // A large database takes time to read. One that does not exist yet is small.
    let database = Path::new(&world.host.place.data).join("member/snap/db");
    let bytes = std::fs::metadata(database).map_or(0, |meta| meta.len());
    let deadline = Instant::now() + etcd::patience(i64::try_from(bytes).unwrap_or(i64::MAX));
    let why = loop {
        tokio::time::sleep(Duration::from_millis(300)).await;
        let state = service.state().await?;
        if state.restarts > RESTARTS_MAX || state.active == Active::Failed {
            break "etcd does not start";
        }
        if let Ok(client) = own(world).await
            && client.prove_quorum().await.is_ok()
        {
            return Ok(StateFile::RestartDue.remove()?);
        }
        if Instant::now() > deadline {
            break "etcd did not become healthy after its restart; last log message";
        }
    };
    Err(StepError::Failed(format!("{why}: {}", observe::log_excerpt().await)))
}
