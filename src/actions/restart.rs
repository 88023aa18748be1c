//! `restart`: restarts this unit's member in its turn.

use anyhow::{Error, Result, bail};
use etcd_charm_rules::decide::members::pause_plan;
use etcd_charm_rules::world::World;

use super::call::{Call, Seen};
use super::pause::{TURN_MAX, come_back, output, perform_in_turn};
use super::report::Report;
use crate::act::{self, StepError};

pub(super) async fn run(call: Call<'_>, seen: &Seen) -> Result<Report> {
    let world = &seen.world;
    if pause_plan::needs_only_start(world) {
        return come_back(call, world, "etcd was not running, and is not serving requests yet").await;
    }
    pause_plan::restart(world).map_err(Error::msg)?;
    let restart = async |now: &World| {
        let step = pause_plan::restart(now).map_err(StepError::Retry)?;
        act::perform(&step, now, call.tools).await
    };
    match perform_in_turn(call, seen, TURN_MAX, restart).await {
        Ok(()) => Ok(output(format!("{} has restarted and caught up", world.unit))),
        Err(StepError::Retry(why)) => {
            bail!("etcd was not restarted: {why}; retry once all units are active")
        }
        Err(why) => bail!("{why}; see the unit's status"),
    }
}
