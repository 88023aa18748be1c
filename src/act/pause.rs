//! Stops this unit's server until an operator resumes it. While the record of that exists, the service's restart rules
//! keep systemd from starting it, whoever asks.

use anyhow::{Context as _, Result};
use etcd_charm_ports::etcd::{Lock, MemberId, Taken};
use etcd_charm_ports::juju::Tools;
use etcd_charm_rules::reason::Reason;
use etcd_charm_rules::state::StateFile;
use etcd_charm_rules::world::World;

use super::membership::{another, confirm_successor, move_leadership};
use super::{StepError, restart_lock, snap};
use crate::reconcile;

/// Takes the restart lock through another member, which stays up.
pub async fn lock_for_pause(world: &World) -> Result<Lock, StepError> {
    match restart_lock::take(&another(world).await?, world).await? {
        Taken::Held(lock) => Ok(lock),
        Taken::Elsewhere(holder) => Err(StepError::Retry(holder.to_string())),
    }
}

/// Transfers raft leadership to one of the candidates, and stops the server.
pub async fn pause(
    leader_candidates: &[MemberId],
    is_forced: bool,
    world: &World,
    tools: &Tools,
) -> Result<()> {
    if let Err(error) = move_leadership(world, leader_candidates).await {
        tracing::warn!(%error, "could not transfer raft leadership; etcd will retry the transfer when it \
            stops");
    }
    if !is_forced {
        confirm_successor(world).await.context("the cluster cannot spare this member")?;
    }
    reconcile::tell(Reason::stopping("Pausing etcd"), tools).await;
    // The record comes first, so that a server is not stopped if it cannot be kept down.
    StateFile::Paused.write_text("")?;
    snap::stop_service().await
}
