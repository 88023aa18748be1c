//! `pause` and `resume`, and the two hooks around an upgrade of Ubuntu, which pause and resume too.

use std::time::{Duration, Instant};

use anyhow::{Error, Result, bail, ensure};
use etcd_charm_ports::juju::{Context, Tools};
use etcd_charm_ports::retry;
use etcd_charm_rules::decide::members::pause_plan::{self, Return};
use etcd_charm_rules::state::StateFile;
use etcd_charm_rules::step::Step;
use etcd_charm_rules::world::World;
use etcd_charm_rules::world::consistency::Planned;
use serde::{Deserialize, Serialize};

use super::call::{Call, Seen};
use super::cluster::{current_world, own_client};
use super::comparing;
use super::report::Report;
use crate::act::{self, StepError};
use crate::observe;
use crate::reconcile::remembered;

/// How long to wait for other members' restarts. It outlasts the lock of a unit that has died.
pub(super) const TURN_MAX: Duration = Duration::from_secs(90);
const INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Parameters {
    force: bool,
}

pub(super) async fn pause(call: Call<'_>, seen: &Seen, given: &Parameters) -> Result<Report> {
    let world = &seen.world;
    if !world.is_paused() || !world.host.server.service.is_stopped() {
        let stopped = stop(call, seen, given.force).await;
        if stopped.is_err() {
            comparing::report_new_finding(call, world).await;
        }
        stopped?;
    }
    Ok(output(format!("{} is paused; to start it again: juju run {} resume", world.unit, world.unit)))
}

async fn stop(call: Call<'_>, seen: &Seen, is_forced: bool) -> Result<()> {
    pause_plan::pause(&seen.world, is_forced).map_err(Error::msg)?;
    let take = async || act::lock_for_pause(&seen.world).await;
    let lock = if is_forced {
        take().await.ok()
    } else {
        let refusal =
            |why| pause_plan::unless_forced(&seen.world, &format!("cannot take the restart lock: {why}"));
        Some(in_turn(call, TURN_MAX, take).await.map_err(refusal).map_err(Error::msg)?)
    };
    let stopped = async {
        if !is_forced && let Err(why) = act::compare_before(Planned::Stop, &seen.world).await {
            let why = format!("etcd might not start again, because {why}; run the checkup action");
            bail!(pause_plan::unless_forced(&seen.world, &why));
        }
        // The last holder of the lock may have paused its member.
        let world = current_world(&seen.facts, call.tools).await?;
        let world = observe::with_contacts(world).await;
        let plan = pause_plan::pause(&world, is_forced).map_err(Error::msg)?;
        act::pause(&plan.leader_candidates, is_forced, &world, call.tools).await
    };
    let stopped = stopped.await;
    if let Some(lock) = lock {
        act::give_back_lock(lock).await;
    }
    stopped
}

pub(super) async fn resume(call: Call<'_>, world: &World) -> Result<Report> {
    if let Some(why) = pause_plan::why_not_resume(world) {
        bail!(why);
    }
    come_back(call, world, "this unit is not paused, but its member is not serving requests yet").await
}

/// Ends a pause, and does the hooks' work until this unit's member votes and has caught up. If it does not, the error
/// begins with `failure`.
pub(super) async fn come_back(call: Call<'_>, world: &World, failure: &str) -> Result<Report> {
    Box::pin(act::perform(&Step::EndPause, world, call.tools)).await?;
    let deadline = Instant::now() + retry::time_to_copy(world.etcd.largest_database_bytes.unwrap_or(0));
    loop {
        // The runbook knows whether the member may start on its data, or has to join again.
        call.reconcile().await?;
        if world.event.is_leaving() {
            return Ok(output("this unit is not paused, and its removal will continue".to_owned()));
        }
        let now = call.look_again().await?.world;
        let why = match pause_plan::progress(&now) {
            // A member answers a linearizable read only once it has applied all earlier writes.
            Return::Votes => match own_client(&now.host, now.cluster()).await {
                Ok(_) => return Ok(output(format!("{} has caught up", now.unit))),
                Err(error) => format!("catching up: {error}"),
            },
            Return::UnderWay(why) => why,
            Return::Stuck(reason) => bail!("{failure}: {reason}"),
        };
        ensure!(Instant::now() < deadline, "{failure}: {why}; see the unit's status");
        tell(call, &why).await;
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Repeats `work` on the current world until the other members allow it, and updates the status.
pub(super) async fn perform_in_turn<T>(
    call: Call<'_>,
    seen: &Seen,
    timeout: Duration,
    work: impl AsyncFn(&World) -> Result<T, StepError>,
) -> Result<T, StepError> {
    let attempt = async || {
        let world = Box::pin(current_world(&seen.facts, call.tools)).await?;
        Box::pin(work(&world)).await
    };
    let outcome = in_turn(call, timeout, attempt).await;
    // After a failure this also releases the restart lock.
    call.tell_what_stands_now().await;
    outcome
}

/// Repeats an attempt while other members hold it up.
pub(super) async fn in_turn<T>(
    call: Call<'_>,
    timeout: Duration,
    attempt: impl AsyncFn() -> Result<T, StepError>,
) -> Result<T, StepError> {
    let deadline = Instant::now() + timeout;
    let mut told = String::new();
    loop {
        let why = match attempt().await {
            Err(StepError::Retry(why)) if Instant::now() < deadline => why,
            outcome => return outcome,
        };
        if why != told {
            tell(call, &format!("not yet: {why}")).await;
            told = why;
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Only an action has a log of its own.
async fn tell(call: Call<'_>, progress: &str) {
    match call.context.action_name {
        Some(_) => call.tools.progress(progress).await,
        None => tracing::info!("{progress}"),
    }
}

pub(super) fn output(text: String) -> Report {
    Report::of([("output".to_owned(), text)].into())
}

/// The hook `pre-series-upgrade`. It fails while the cluster cannot spare the member, which holds the upgrade up.
pub async fn before_series_upgrade(name: &str, context: &Context, tools: &Tools) -> Result<()> {
    let call = Call { name, context, tools };
    remembered::forget()?;
    StateFile::UbuntuUpgrade.write_text("")?;
    let seen = call.look_again().await?;
    if pause_plan::pauses_for_upgrade(&seen.world) {
        pause(call, &seen, &Parameters::default()).await?;
    }
    // Until the upgrade is complete Juju runs no action here, so statuses must not advise `resume`.
    if let (Some(_), Some(machine)) = (StateFile::Paused.text()?, &context.machine) {
        StateFile::Paused.write_text(machine)?;
    }
    call.reconcile().await
}

/// The hook `post-series-upgrade`. It succeeds even if the member does not return, since that may need other hooks.
pub async fn after_series_upgrade(name: &str, context: &Context, tools: &Tools) -> Result<()> {
    let call = Call { name, context, tools };
    remembered::forget()?;
    StateFile::UbuntuUpgrade.remove()?;
    let world = call.look_again().await?.world;
    if world.is_paused()
        && let Err(error) = resume(call, &world).await
    {
        tracing::warn!("{error:#}");
    }
    call.reconcile().await
}
