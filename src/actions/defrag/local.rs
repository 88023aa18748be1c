//! `defrag local=true`: performs the step of `defrag_window` on this unit, in its turn.

use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use etcd_charm_ports::etcd::patience;
use etcd_charm_ports::host::disk::human;
use etcd_charm_rules::decide::server::defragmentation;
use etcd_charm_rules::world::World;

use crate::act::{self, Clients, StepError};
use crate::actions::call::{Call, Seen};
use crate::actions::cluster::own_client;
use crate::actions::pause::{TURN_MAX, output, perform_in_turn};
use crate::actions::report::Report;

pub(super) async fn run(call: Call<'_>, seen: &Seen) -> Result<Report> {
    let world = &seen.world;
    let unit = &world.unit;
    if let Some(why) = defragmentation::why_refused(world) {
        bail!(why);
    }
    let before =
        world.own_status().context("this unit's member is not responding")?.db_size_bytes.unsigned_abs();
    call.tools.progress(&format!("defragmenting {unit}, {}, in its turn", human(before))).await;
    let defragment = async |now: &World| {
        defragmentation::on_request(now).map_err(StepError::Retry)?;
        act::defragment_own_member(now, call.tools).await
    };
    let clients = match perform_in_turn(call, seen, turn_timeout(world), defragment).await {
        Ok(clients) => clients,
        Err(StepError::Retry(why)) => {
            bail!("the database was not defragmented: {why}; retry once all units are active")
        }
        Err(why) => bail!("{why}"),
    };
    let after =
        database_bytes(world).await.map_or_else(|error| format!("unknown: {error:#}"), |it| it.to_string());
    let mut report = output(format!("{unit} was defragmented and has caught up"));
    report.results.insert("before-bytes".to_owned(), before.to_string());
    report.results.insert("after-bytes".to_owned(), after);
    if let Clients::Stayed(why) = clients {
        let detail = if world.host.software.has_nftables {
            &why
        } else {
            "install the nftables package to avoid that"
        };
        report.results.insert("warning".to_owned(), format!("requests to the member had to wait; {detail}"));
    }
    Ok(report)
}

/// The action may run on all units at once, and this unit may be the last.
fn turn_timeout(world: &World) -> Duration {
    let others = world.last_known().len().saturating_sub(1) as u32;
    TURN_MAX + others * patience(world.etcd.largest_database_bytes.unwrap_or(0))
}

async fn database_bytes(world: &World) -> Result<i64> {
    Ok(own_client(&world.host, world.cluster()).await?.status().await?.db_size_bytes)
}
