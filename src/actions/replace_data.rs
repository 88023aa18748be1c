//! `replace-data`: gives this unit's member the other members' data, and keeps its own.

use anyhow::{Context as _, Result, anyhow, bail};
use etcd_charm_ports::etcd::AlarmKind;
use etcd_charm_ports::juju::Tools;
use etcd_charm_rules::decide::members::divergence;
use etcd_charm_rules::world::World;
use etcd_charm_rules::world::comparison::Verdict;
use serde::{Deserialize, Serialize};

use super::call::{Call, Seen};
use super::cluster::current_world;
use super::comparing::{compare, voter};
use super::report::{Report, Results};
use super::{alarms, backups, pause};
use crate::act;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Parameters {
    force: bool,
}

pub(super) async fn run(call: Call<'_>, seen: &Seen, given: &Parameters) -> Result<Report> {
    divergence::replaceable(&seen.world).map_err(|why| anyhow!("nothing was changed: {why}"))?;
    let replaced = Box::pin(replace(call, seen, given)).await;
    // A comparison may change the status even if it leads to a refusal.
    call.tell_what_stands_now().await;
    replaced
}

async fn replace(call: Call<'_>, seen: &Seen, given: &Parameters) -> Result<Report> {
    let tools = call.tools;
    let before = compare(&seen.world, tools).await?;
    let mut results = Results::from([("before".to_owned(), before.lines())]);
    let world = current_world(&seen.facts, tools).await?;
    // The wrong value may have been overwritten and compacted since the finding.
    if seen.world.etcd.divergence.is_some()
        && world.etcd.divergence.is_none()
        && before.verdict() == Verdict::Same
    {
        let output = "all members have the same data again, so nothing was replaced";
        let concluded = conclude(output, &world, &mut results).await;
        return Ok(Report::ended(results, concluded));
    }
    let steps = match divergence::plan(&world, &before, given.force) {
        Ok(steps) => steps,
        Err(why) => return Ok(Report { results, failure: Some(format!("nothing was changed: {why}")) }),
    };
    for step in &steps {
        tools.progress(&step.to_string()).await;
        let performed =
            pause::in_turn(call, pause::TURN_MAX, async || Box::pin(act::perform(step, &world, tools)).await)
                .await;
        performed.with_context(|| step.to_string())?;
    }
    if world.event.is_leaving() {
        let output = "this member has left the cluster; the removal of its unit will continue";
        results.insert("output".to_owned(), output.to_owned());
        let next =
            "on a remaining unit, run the checkup action, and create-backup if there is a backup store";
        results.insert("next".to_owned(), next.to_owned());
        results.extend(backup_warning(&world));
        return Ok(Report { results, failure: None });
    }
    pause::come_back(call, &world, "this member has left the cluster, but has not rejoined it yet").await?;

    let now = call.look_again().await?.world;
    let kept = now.host.disk.kept.copies.iter().map(|copy| &copy.path);
    let kept = kept.filter(|path| world.host.disk.kept.copies.iter().all(|old| old.path != **path));
    results.insert("kept".to_owned(), Vec::from_iter(kept.cloned()).join("\n"));
    let confirmed = confirm(&now, tools, &mut results).await;
    Ok(Report::ended(results, confirmed))
}

/// Compares the members again after the replacement.
async fn confirm(world: &World, tools: &Tools, results: &mut Results) -> Result<()> {
    match compare(world, tools).await?.verdict() {
        Verdict::Same => {}
        Verdict::Diverged(found) => {
            bail!("this member has rejoined the cluster. {}", divergence::reason(world, &found))
        }
        Verdict::Unknown(why) => {
            bail!("this member has rejoined the cluster, but {why}; run the checkup action later")
        }
    }
    conclude("all members have the same data", world, results).await
}

/// Reports that the members agree, and lets the cluster take writes if etcd's own check had stopped them.
async fn conclude(output: &str, world: &World, results: &mut Results) -> Result<()> {
    let client = voter(world).await?;
    let mut raised = alarms::of_kind(&client.alarms().await?, AlarmKind::Corrupt);
    raised.retain(|alarm| !alarm.is_set_by_restore());
    let disarmed = client.disarm_all(&raised).await;
    disarmed.context("cannot disarm the CORRUPT alarm; run the alarm-disarm action")?;
    results.insert("output".to_owned(), output.to_owned());
    if let Some(warning) = backup_warning(world) {
        results.extend([warning]);
        results.insert("next".to_owned(), format!("juju run {} create-backup --wait=30m", world.unit));
    }
    Ok(())
}

fn backup_warning(world: &World) -> Option<(String, String)> {
    backups::settings(&world.host)?;
    Some(("warning".to_owned(), "earlier backups may contain this member's diverged data".to_owned()))
}
