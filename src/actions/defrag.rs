//! `defrag`: returns unused space in the databases to the disk, for the whole cluster or for this unit's member.

mod local;
pub(super) mod rolling;

use anyhow::Result;
use etcd_charm_rules::decide::server::defragmentation;
use serde::{Deserialize, Serialize};

use self::rolling::Rolling;
use super::call::{Call, Seen};
use super::cluster::Cluster;
use super::report::Report;
use crate::act::locks::Wanted;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Parameters {
    local: bool,
}

pub(super) async fn run(call: Call<'_>, seen: &Seen, given: &Parameters) -> Result<Report> {
    let world = &seen.world;
    // The clients of a single member have no other member to use, so `local` makes no difference.
    let is_alone = world.own_voter().is_some() && world.last_known().len() == 1;
    if given.local && !is_alone {
        return Box::pin(local::run(call, seen)).await;
    }
    let cluster = Cluster::reach_to_defragment(&seen.local().await?).await?;
    let mut rolling = Rolling::new(&cluster, world, call.tools);
    rolling.observe_when_idle().await;
    let work = async |grant| anyhow::Ok(rolling.run(grant).await);
    let mut report = cluster.locks(&world.unit).hold(Wanted::Maintenance, work).await?;
    // The status may still advise a defragmentation.
    if report.failure.is_none() || given.local {
        call.tell_what_stands_now().await;
    }
    if !is_alone && let Some(command) = defragmentation::local_command(world) {
        let advice =
            format!("requests to a member wait while this action defragments it; to avoid that: {command}");
        report.results.insert("advice".to_owned(), advice);
    }
    Ok(report)
}
