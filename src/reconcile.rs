//! The one path through the charm: observe, decide, act, until nothing is left to do; then publish.

mod consumer_hook;
mod daily;
pub mod fast_path;
pub mod last_status;
pub mod remembered;
pub mod removal;

use std::time::{Duration, Instant};

use anyhow::Result;
use etcd_charm_ports::juju::{Context, Tools};
use etcd_charm_rules::decide::backups::verdict;
use etcd_charm_rules::decide::reports::last_status::LastStatus;
use etcd_charm_rules::decide::reports::status;
use etcd_charm_rules::decide::trust::access::grants;
use etcd_charm_rules::decide::{self, Next, Waiting};
use etcd_charm_rules::event::Event;
use etcd_charm_rules::hook_loop::{Directive, HookLoop, Sleep};
use etcd_charm_rules::reason::Reason;
use etcd_charm_rules::relations::Endpoint;
use etcd_charm_rules::step::Step;
use etcd_charm_rules::world::World;

use crate::act::{self, StepError};
use crate::observe::{self, Observation, RollCall, Scope};
use crate::publish::{self, Published};

/// After this time the operator is told which step is taking so long.
const TELL_STEP_AFTER: Duration = Duration::from_secs(10);

/// Observes the world, brings it closer to what it should be, and tells Juju. After an error only a retry of
/// the whole hook can help.
pub async fn run(context: &Context, event: Event, tools: &Tools) -> Result<()> {
    if event == Event::UpdateStatus
        && crate::moving_in::move_in().is_ok()
        && fast_path::all_is_well(context, tools).await
    {
        return Ok(());
    }
    // Before anything can fail: Juju does not repeat what it has announced with a hook that is skipped.
    let hook = remembered::begin(context, tools)?;
    if let Some((last, cached)) = hook.last_full_run()
        && consumer_hook::has_no_news(context, last, cached, tools).await
    {
        tracing::debug!("this hook of a consumer's unit changes nothing");
        hook.skip();
        return Ok(());
    }
    crate::moving_in::delete_old_cache();
    crate::moving_in::move_in()?;
    act::clean_up_killed_defragmentation().await;
    if event.is_check() {
        act::recheck_refused_store().await;
    }
    let tools = &hook.tools;
    crate::authority_key::release_retired(context, &event, tools).await;
    let (world, reason) = loop {
        let (observation, reason) = settle(context, &event, tools).await?;
        let (world, reason) = explained(observation, reason).await;
        let reason = status::alarm_first(&world, reason);
        match publish::publish(world, reason, tools).await? {
            Published::Told(world, reason) => break (world, reason),
            // Happens at most once: from now on nothing questionable is remembered.
            Published::Doubtful(relation) => {
                tracing::debug!(%relation, "cached Juju responses are outdated; querying Juju for everything \
                    again");
                tools.forget_answers();
            }
        }
    };
    last_status::remember(&LastStatus::of(&world, &reason));
    fast_path::remember(&world, &reason, tools);
    crate::waking::record_full_run(&world, &reason);
    if let Err(error) = daily::after(&event, &world, tools).await {
        tracing::debug!(error = %format!("{error:#}"), "the daily check for a newer etcd failed");
    }
    match decide::why_hook_fails(&world, &reason) {
        Some(why) => Err(anyhow::Error::msg(why)),
        None => hook.keep(context),
    }
}

/// If members are in trouble, tries their ports and lets the rules word the status again. That can take seconds, which
/// a run cannot afford after every step.
async fn explained(Observation { world, roll_call }: Observation, reason: Reason) -> (World, Reason) {
    if !world.needs_contacts() {
        return (world, reason);
    }
    let world = observe::with_contacts_after(world, &roll_call).await;
    let reason = match decide::next(&world) {
        Next::Done(reason) => reason,
        Next::Wait(waiting) => waiting.reason(),
        Next::Do(_) => reason,
    };
    (world, reason)
}

/// Drives the loop, and returns the last observation and the status to show.
async fn settle(context: &Context, event: &Event, tools: &Tools) -> Result<(Observation, Reason)> {
    let read_juju = || Box::pin(observe::facts(context, event.clone(), tools));
    let mut facts = read_juju().await?;
    let begun = Instant::now();
    let mut hook = HookLoop::default();
    let mut has_awaited_backups = false;
    loop {
        let attempts = hook.begin_observation(begun.elapsed());
        let Observation { world, roll_call } =
            observe::world(&facts, tools, attempts, Scope::Everything, decide::needs_old_records).await?;
        // Such a change restarts the members, so it must include the requests whose hooks are still queued.
        if grants::changes_requested_access(&world) && tools.forget_endpoint(Endpoint::EtcdClient.name()) {
            facts = read_juju().await?;
            continue;
        }
        let next = match decide::next(&world) {
            Next::Wait(Waiting::Members(reason)) if is_lasting_outage(&reason, &world, &roll_call).await => {
                Next::Done(reason)
            }
            next => next,
        };
        // Steps come first: they may finish what the killed run was doing under its lock.
        if !matches!(next, Next::Do(_)) {
            act::give_back_left_lock(&world).await;
        }
        match hook.follow(next, &world, begun.elapsed())? {
            Directive::Finish(reason) if !has_awaited_backups && verdict::is_awaited(&world, &reason) => {
                has_awaited_backups = true;
                act::await_backup_report(verdict::is_given).await;
            }
            Directive::Finish(reason) => return Ok((Observation { world, roll_call }, reason)),
            Directive::Observe => {}
            Directive::Sleep(sleep) => wait(sleep, &world, tools).await,
            Directive::ReadLog(step) => hook.abandon(&step, observe::log_excerpt().await),
            Directive::Perform(step) => {
                if !hook.is_retrying(&step) {
                    // Logged at once: the log of what was done is lost if the run is killed.
                    tracing::debug!("next step: {step}");
                }
                let outcome = perform(&step, &world, tools).await;
                if let Some(sleep) = hook.record(&step, outcome, begun.elapsed()) {
                    wait(sleep, &world, tools).await;
                }
            }
        }
    }
}

/// A hook waits for unhealthy members so that a short fault does not change the status. A check that only repeats the
/// status need not hold the machine's lock for members that are lost.
async fn is_lasting_outage(reason: &Reason, world: &World, roll_call: &RollCall) -> bool {
    let is_check = world.event.is_check() || matches!(world.event, Event::Action(_));
    let was_reported = last_status::exists() && !last_status::read().is_cluster_healthy;
    let is_about_members = world.members().is_none() || world.etcd.alarms.known().is_some();
    is_check
        && was_reported
        && reason.is_unhealthy()
        && is_about_members
        && roll_call.explains(&world.etcd).await
}

async fn perform(step: &Step, world: &World, tools: &Tools) -> Result<(), StepError> {
    let show = async || tell(Reason::in_progress(step.to_string()), tools).await;
    watched(Box::pin(act::perform(step, world, tools)), TELL_STEP_AFTER, show).await
}

async fn wait(sleep: Sleep, world: &World, tools: &Tools) {
    if let Some(reason) = sleep.status {
        tell(reason, tools).await;
    }
    // Units of one application start together; their numbers keep them from always asking at the same time.
    let offset = Duration::from_millis(u64::from(world.unit.number() % 8) * 15);
    tokio::time::sleep(sleep.duration + offset).await;
}

/// Sets a status that lasts until the run publishes its final one. The work goes on if Juju does not respond.
pub(crate) async fn tell(reason: Reason, tools: &Tools) {
    if let Err(error) = tools.status_set(&reason.status()).await {
        tracing::debug!(error = %error, "could not set the status");
    }
}

/// Calls `show` if the work takes longer than this. After a boot without a store, snapd answers its first
/// question only after a minute.
async fn watched<T>(work: impl Future<Output = T>, patience: Duration, show: impl AsyncFnOnce()) -> T {
    let mut work = std::pin::pin!(work);
    if let Ok(done) = tokio::time::timeout(patience, &mut work).await {
        return done;
    }
    show().await;
    work.await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_step_that_takes_long_is_shown() {
        let shown = std::cell::Cell::new(false);
        let quick = watched(async { 7 }, Duration::from_secs(60), async || shown.set(true)).await;
        assert_eq!((quick, shown.get()), (7, false));
        let slow = async {
            tokio::time::sleep(Duration::from_millis(50)).await;
            8
        };
        let slow = watched(slow, Duration::from_millis(1), async || shown.set(true)).await;
        assert_eq!((slow, shown.get()), (8, true));
    }
}
