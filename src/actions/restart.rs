//! `restart`: restarts this unit's member in its turn, and on request defragments it afterwards.

use std::time::Duration;

use anyhow::{Context as _, Error, Result, bail};
use etcd_charm_rules::decide::members::pause_plan;
use etcd_charm_rules::decide::server::defragmentation;
use etcd_charm_rules::world::World;
use serde::{Deserialize, Serialize};

use super::call::{Call, Seen};
use super::defrag::local;
use super::pause::{TURN_MAX, come_back, output, perform_in_turn};
use super::report::Report;
use crate::act::{self, StepError};

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Parameters {
    defrag: bool,
}

pub(super) async fn run(call: Call<'_>, seen: &Seen, given: &Parameters) -> Result<Report> {
    let world = &seen.world;
    if !given.defrag && pause_plan::needs_only_start(world) {
        return come_back(call, world, "etcd was not running, and is not serving requests yet").await;
    }
    pause_plan::restart(world).map_err(Error::msg)?;
    if !given.defrag {
        return restart(call, seen, TURN_MAX).await;
    }
    if let Some(why) = defragmentation::why_restart_refused(world) {
        bail!(why);
    }
    if let Some(why) = world.own_voter().and_then(|own| act::why_no_room_while_serving(world, own)) {
        bail!("etcd was not restarted: {why}");
    }
    // The restart comes first, because a member that misses too many writes gets the raft leader's fragmented file.
    let restarted = restart(call, seen, local::turn_timeout(world)).await?;
    let defragmented = Box::pin(local::run(call, seen)).await;
    let mut report = defragmented.with_context(|| format!("{} has restarted", world.unit))?;
    report.results.extend(restarted.results);
    Ok(report)
}

async fn restart(call: Call<'_>, seen: &Seen, timeout: Duration) -> Result<Report> {
    let restart = async |now: &World| {
        let step = pause_plan::restart(now).map_err(StepError::Retry)?;
        act::perform(&step, now, call.tools).await
    };
    match perform_in_turn(call, seen, timeout, restart).await {
        Ok(()) => Ok(output(format!("{} has restarted and caught up", seen.world.unit))),
        Err(StepError::Retry(why)) => {
            bail!("etcd was not restarted: {why}; retry once all units are active")
        }
        Err(why) => bail!("{why}; see the unit's status"),
    }
}
