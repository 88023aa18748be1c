//! Restarts of this unit's server: one member at a time, under the cluster's restart lock.
//!
//! The other members must be healthy and have the same data, and raft leadership is handed over first. The lock
//! expires with its lease, and is held through another member's server, which stays up.
//!
//! Invariant: no unit is `active` while its restart is due, or while a restore blocks writes. A unit sets `maintenance`
//! before it stops etcd. `crates/rules/src/rig/sequences/active.rs` checks this.

use std::time::Duration;

use etcd_charm_backups::shutdown;
use etcd_charm_ports::etcd::{self, Member, Taken};
use etcd_charm_ports::juju::Tools;
use etcd_charm_rules::reason::Reason;
use etcd_charm_rules::relations::refusal::Subject;
use etcd_charm_rules::state::StateFile;
use etcd_charm_rules::state::upgrade::PendingUpgrade;
use etcd_charm_rules::world::changes::tries_config;
use etcd_charm_rules::world::consistency::Planned;
use etcd_charm_rules::world::quota_restart::why_not_without_lock;
use etcd_charm_rules::world::restart_safety::{
    Dependents, RestartKind, dependents, has_waited_for_quorum, lets_followers_go_first, new_client_urls,
    restart_blocker,
};
use etcd_charm_rules::world::{Etcd, Health, Membership, World};

use super::first_answer::{KeepsExiting, first_answer};
use super::membership::{another, cluster, confirm_successor, move_leadership, own};
use super::{StepError, compare_before, restart_lock, warning};
use crate::{observe, reconcile};

/// Restarts one member at a time: take the cluster's lock, check that the others are healthy, transfer raft
/// leadership, restart, wait until this member serves again. A single member just restarts.
pub(super) async fn rolling_restart(world: &World, tools: &Tools) -> Result<(), StepError> {
    let server = Server::Stops { work: "Restarting etcd", tools };
    rolling(world, RestartKind::Plain, server, async || {
        if tries_config(world) {
            warning::heed(Subject::Configuration, world).await?;
        }
        shutdown::restart().await?;
        // It reads its files as soon as it starts. On a slow disk it may serve only after the wait, and must then
        // not be restarted again.
        StateFile::RestartDue.remove()?;
        serve_again(world).await
    })
    .await
}

/// Does the same for steps that change etcd or its data: never without a quorum.
pub(super) async fn under_restart_lock(
    work: &str,
    world: &World,
    tools: &Tools,
    change: impl AsyncFnOnce() -> Result<(), StepError>,
) -> Result<(), StepError> {
    rolling(world, RestartKind::Change, Server::Stops { work, tools }, change).await
}

/// Does the same for work during which the server runs but serves nothing.
pub(super) async fn while_running<T>(
    world: &World,
    work: impl AsyncFnOnce() -> Result<T, StepError>,
) -> Result<T, StepError> {
    rolling(world, RestartKind::Change, Server::KeepsRunning, work).await
}

/// Only a server that stops has to pass etcd's startup check, and so needs a comparison of the members' data.
#[derive(Clone, Copy)]
enum Server<'a> {
    /// The unit's status shows `work` from just before the stop.
    Stops {
        work: &'a str,
        tools: &'a Tools,
    },
    KeepsRunning,
}

async fn rolling<T>(
    world: &World,
    kind: RestartKind,
    server: Server<'_>,
    restart: impl AsyncFnOnce() -> Result<T, StepError>,
) -> Result<T, StepError> {
    let restart = async || {
        if let Server::Stops { work, tools } = server {
            reconcile::tell(Reason::stopping(work), tools).await;
        }
        restart().await
    };
    match dependents(world, kind) {
        Dependents::Alone => return restart().await,
        Dependents::Unknown(why) if has_waited_for_quorum(world) => return Err(StepError::Failed(why)),
        Dependents::Unknown(why) => return Err(StepError::Retry(why)),
        Dependents::Others => {}
    }
    // Checking a lagging member takes seconds, and its own restart or removal needs the lock.
    if world.etcd.health.values().any(|health| *health == Health::Lagging) {
        check_others(world, kind).await?;
    }
    if lets_followers_go_first(world, kind) {
        restart_lock::leave_to_others(world).await;
    }
    // Do not use this unit's own server: it is about to go down and may come back at another address. The
    // lock could then not be renewed.
    let client = another(world).await?;
    let lock = match restart_lock::take(&client, world).await {
        Ok(Taken::Held(lock)) => Some(lock),
        Ok(Taken::Elsewhere(holder)) => return Err(StepError::Retry(holder.to_string())),
        // The server has just answered, so a connection that closes during the request means that it is
        // restarting.
        Err(error @ etcd::Error::TlsRefused { .. }) => return Err(StepError::Retry(error.to_string())),
        Err(etcd::Error::NoSpace) => {
            check_turn_without_lock(world)?;
            // A unit that was skipped because it was unhealthy may be back, and then it goes first.
            check_turn_without_lock(&check_others(world, kind).await?)?;
            None
        }
        Err(error) => return Err(error.into()),
    };
    // While this unit waited for the lock, another member may have restarted and not come back.
    let outcome = match Box::pin(prepare(world, kind, server)).await {
        Ok(()) => restart().await,
        Err(trouble) => Err(trouble),
    };
    // Two locks are left to `give_back_left_lock`: that of an unfinished switch, since snapd may still be at work, and
    // that of a failed change, since the next steps warn the others of it.
    let is_tried = kind == RestartKind::Plain || world.options.as_ref().is_ok_and(|it| it.release.is_some());
    let may_warn = is_tried && matches!(outcome, Err(StepError::Failed(_)));
    if lock.is_some() && !may_warn && !matches!(PendingUpgrade::read(), Ok(Some(_))) {
        restart_lock::release(world).await;
    }
    outcome
}

/// The others' databags, which say whose turn it is, are read once per run; when they change, the next hook runs.
fn check_turn_without_lock(world: &World) -> Result<(), StepError> {
    why_not_without_lock(world).map_or(Ok(()), |why| Err(StepError::Failed(why)))
}

/// The last look at the others before this unit's server goes down, and the transfer of raft leadership. It
/// has to be repeated after anything slow.
pub(super) async fn make_way(world: &World) -> Result<(), StepError> {
    if dependents(world, RestartKind::Change) != Dependents::Others {
        return Ok(());
    }
    hand_over(&check_others(world, RestartKind::Change).await?).await
}

/// Compares the members' data if necessary, and then makes way.
async fn prepare(world: &World, kind: RestartKind, server: Server<'_>) -> Result<(), StepError> {
    if matches!(server, Server::Stops { .. }) {
        check_others(world, kind).await?;
        compare_before(Planned::Stop, world).await?;
    }
    // Hashing a large database takes long enough for another member to fail.
    hand_over(&check_others(world, kind).await?).await
}

/// Returns the world with the members' current health and links, if that allows the restart.
async fn check_others(world: &World, kind: RestartKind) -> Result<World, StepError> {
    let mut health = observe::health_now(world).await;
    // A member publishes its new client URL only when it restarts, so two that have moved would wait for each
    // other.
    for member in world.members().unwrap_or_default() {
        if matches!(health.get(&member.id), Some(Health::Healthy | Health::Lagging)) {
            continue;
        }
        for url in new_client_urls(world, member) {
            let moved = Member { client_urls: vec![url.clone()], ..member.clone() };
            if let Ok(status) = observe::status_at(&url, &world.host).await
                && (status.member, Some(status.cluster)) == (member.id, world.cluster())
                && status.raft_leader.is_some()
                && (member.learner || observe::serves_reads(&moved, &world.host, Duration::ZERO).await)
            {
                health.insert(member.id, Health::Healthy);
            }
        }
    }
    let mut now = World { etcd: Etcd { health, ..world.etcd.clone() }, ..world.clone() };
    // After `juju bind` the others register their new addresses at about the same time as this member.
    if world.addresses.unlisted_peer.is_some() {
        now.etcd.membership = Membership::Confirmed(cluster(world).await?.members().await?);
    }
    // Beside an unhealthy member the links change nothing, and trying its ports would hold the lock for seconds.
    if now.etcd.health.values().all(|health| *health == Health::Healthy) {
        now = Box::pin(observe::with_contacts(now)).await;
    }
    match restart_blocker(&now, kind) {
        Some(why) => Err(StepError::Retry(why)),
        None => Ok(now),
    }
}

async fn hand_over(world: &World) -> Result<(), StepError> {
    let is_lagging = world.own_status().is_some_and(|own| world.is_lagging(own.member));
    match move_leadership(world, &world.leadership_successors()).await {
        // A lagging member may be unable to transfer leadership, and a restart may be what it needs.
        Err(error) if is_lagging => {
            tracing::warn!(%error, "could not transfer raft leadership; the other members will hold an election");
            Ok(())
        }
        Err(error) => Err(error),
        Ok(()) => confirm_successor(world).await,
    }
}

/// Waits until this unit's server, which has just been started, serves in its cluster. The error is [`KeepsExiting`] if
/// waiting longer would not help.
pub(super) async fn await_service(world: &World) -> anyhow::Result<()> {
    let serves = async || Ok(own(world).await?.prove_quorum().await?);
    first_answer(observe::time_to_read(&world.host.disk.place), serves).await.map(drop)
}

/// The same, with an error for the operator. No restart is due afterwards.
pub(super) async fn serve_again(world: &World) -> Result<(), StepError> {
    let Err(error) = await_service(world).await else {
        return Ok(StateFile::RestartDue.remove()?);
    };
    Err(StepError::Failed(match error.downcast::<KeepsExiting>() {
        Ok(words) => format!("etcd does not start: {words}"),
        Err(_) => format!(
            "etcd did not become healthy after its restart; last log message: {}",
            observe::log_excerpt_since_start().await
        ),
    }))
}
