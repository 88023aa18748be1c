//! `restart`: restarts this unit's member in its turn, and on request defragments it afterwards.

use std::time::Duration;

use anyhow::{Error, Result, bail};
use etcd_charm_ports::etcd::patience;
use etcd_charm_ports::host::disk::human;
use etcd_charm_rules::decide::members::pause_plan;
use etcd_charm_rules::decide::server::defragmentation;
use etcd_charm_rules::step::Step;
use etcd_charm_rules::world::World;
use serde::{Deserialize, Serialize};

use super::call::{Call, Seen};
use super::cluster::{current_world, own_client};
use super::pause::{TURN_MAX, come_back, in_turn, output};
use super::report::Report;
use crate::act::{self, StepError};

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Parameters {
    defrag: bool,
}

/// Returns the step to perform, or why the action has to wait.
type Plan = fn(&World) -> Result<Step, String>;

pub(super) async fn run(call: Call<'_>, seen: &Seen, given: &Parameters) -> Result<Report> {
    if given.defrag {
        return defragment(call, seen).await;
    }
    if pause_plan::needs_only_start(&seen.world) {
        return come_back(call, &seen.world, "etcd was not running, and is not serving requests yet").await;
    }
    pause_plan::restart(&seen.world).map_err(Error::msg)?;
    restart(call, seen, pause_plan::restart, TURN_MAX).await
}

async fn defragment(call: Call<'_>, seen: &Seen) -> Result<Report> {
    let world = &seen.world;
    if let Some(why) = defragmentation::why_refused(world) {
        bail!(why);
    }
    let Some(before) = world.own_status().map(|own| own.db_size_bytes.unsigned_abs()) else {
        bail!("this unit's member is not responding; restart it without defrag=true first");
    };
    call.tools
        .progress(&format!("defragmenting {}, {}, in its turn", world.member_name(), human(before)))
        .await;
    // The action may run on all units at once, and this unit may be the last.
    let others = u32::try_from(world.last_known().len().saturating_sub(1))?;
    let timeout = TURN_MAX + others * patience(before);
    let mut report = restart(call, seen, defragmentation::on_request, timeout).await?;
    let after =
        database_bytes(world).await.map_or_else(|error| format!("unknown: {error:#}"), |it| it.to_string());
    report.results.insert("before-bytes".to_owned(), before.to_string());
    report.results.insert("after-bytes".to_owned(), after);
    if !world.host.software.has_nftables {
        let warning = "requests to the member had to wait; install the nftables package to avoid that";
        report.results.insert("warning".to_owned(), warning.to_owned());
    }
    Ok(report)
}

async fn database_bytes(world: &World) -> Result<i64> {
    Ok(own_client(&world.host, world.cluster()).await?.status().await?.db_size_bytes)
}

async fn restart(call: Call<'_>, seen: &Seen, plan: Plan, timeout: Duration) -> Result<Report> {
    let attempt = async || {
        let world = Box::pin(current_world(&seen.facts, call.tools)).await?;
        let step = plan(&world).map_err(StepError::Retry)?;
        Box::pin(act::perform(&step, &world, call.tools)).await
    };
    let restarted = in_turn(call, timeout, attempt).await;
    // After a failure this also releases the lock.
    call.tell_what_stands_now().await;
    match restarted {
        Ok(()) => Ok(output(format!("{} has restarted and caught up", seen.world.unit))),
        Err(StepError::Retry(why)) => {
            bail!("etcd was not restarted: {why}; retry once all units are active")
        }
        Err(why) => bail!("{why}; see the unit's status"),
    }
}
