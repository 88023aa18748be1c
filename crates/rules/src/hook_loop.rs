//! The policy of a hook's loop: when to wait, to retry a step, and to give up.
//!
//! The charm and the property tests drive the same [`HookLoop`]. They observe, perform and sleep, and pass in `now`,
//! which is the time since the loop began.

use std::mem::{Discriminant, discriminant};
use std::time::Duration;

use crate::decide::{Next, Waiting};
use crate::event::Event;
use crate::reason::{Reason, Short, StepReason};
use crate::step::{Step, StepError, StepKind};
use crate::world::{Attempts, Service, World};

/// The longest path through the rules is far shorter; more steps than this mean that two rules undo each
/// other.
pub(crate) const STEPS_MAX: usize = 40;
/// If a step is decided again after this many times in a row, it has no effect.
const SAME_MAX: u32 = 2;
/// The effect of a step may show a moment later: a member learns of its own promotion from its log.
const EFFECT_MAX: Duration = Duration::from_secs(5);
/// The limit for all waits of one hook together: Juju shows nothing about a unit while its hook runs.
const WAITING_MAX: Duration = Duration::from_secs(75);
/// How long to retry a refused step.
const REFUSED_MAX: Duration = Duration::from_secs(45);
/// The first sleep of a wait. Every observation connects to all members, so later sleeps are longer.
const SLEEP_MIN: Duration = Duration::from_millis(200);
const SLEEP_MAX: Duration = Duration::from_secs(1);
/// After this time the operator is told what is taking so long.
const TELL_AFTER: Duration = Duration::from_secs(3);

/// What the driver does next. Unless the loop has finished, the driver then observes again.
#[derive(Debug, Clone, PartialEq)]
pub enum Directive {
    /// Perform this step, and pass its outcome to [`HookLoop::record`].
    Perform(Step),
    /// Sleep before the next observation.
    Sleep(Sleep),
    /// A step was abandoned, so the rules can decide again at once.
    Observe,
    /// etcd does not stay up after this step. Pass the end of its log to [`HookLoop::abandon`].
    ReadLog(Step),
    /// End the loop with this status.
    Finish(Reason),
}

/// One sleep of a wait.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sleep {
    /// How long to sleep.
    pub duration: Duration,
    /// The temporary status to set first. A loop sets at most one.
    pub status: Option<Reason>,
}

/// The rules undo each other's steps, which is a bug.
#[derive(Debug, thiserror::Error)]
#[error("still not finished after {STEPS_MAX} steps; the next step would be: {0}")]
pub struct TooManySteps(String);

/// What a loop waits for, independent of the details.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Awaited {
    /// What a rule has named.
    Reason(Discriminant<Waiting>),
    /// A refused step being accepted.
    Step(StepKind),
    /// The effect of the last step.
    Effect,
}

/// An uninterrupted wait.
#[derive(Debug, Clone, Copy)]
struct Wait {
    awaited: Awaited,
    since: Duration,
}

/// One hook's progress through the loop.
#[derive(Debug, Clone, Default)]
pub struct HookLoop {
    attempts: Attempts,
    steps_done: usize,
    /// A step has changed more than the charm's own records.
    has_acted: bool,
    last_step: Option<Step>,
    /// How often the last step was done in a row.
    repeats: u32,
    wait: Option<Wait>,
    /// The time between sleeps with no successful step in between. That includes observations, which take longer than
    /// the sleeps if a server does not respond.
    waited: Duration,
    last_sleep: Option<Duration>,
    has_set_status: bool,
}

impl HookLoop {
    /// The attempts so far, for the world that is observed next.
    pub fn begin_observation(&mut self, now: Duration) -> &Attempts {
        self.attempts.run_age_s = now.as_secs();
        &self.attempts
    }

    /// Applies the loop's limits to what the rules have decided in this world.
    pub fn follow(&mut self, next: Next, w: &World, now: Duration) -> Result<Directive, TooManySteps> {
        if let Some(members) = w.members() {
            self.attempts.listen(members);
        }
        match next {
            Next::Done(reason) => Ok(Directive::Finish(reason)),
            // A woken run holds the machine's lock, and the hook that would end the wait may be queued behind it.
            Next::Wait(waiting)
                if matches!(w.event, Event::Woken(_)) && !self.has_acted && waiting.is_for_others() =>
            {
                Ok(Directive::Finish(waiting.reason()))
            }
            Next::Wait(waiting) => {
                let timeout = Duration::from_millis(waiting.patience_ms());
                let awaited = Awaited::Reason(discriminant(&waiting));
                let pending =
                    StepReason::Pending { what: waiting.to_string(), summary: waiting.reason().short() };
                let sleep = self.wait_for(awaited, pending, timeout, now);
                Ok(sleep.map_or_else(|| Directive::Finish(waiting.reason()), Directive::Sleep))
            }
            Next::Do(step) => self.admit(step, w, now),
        }
    }

    fn admit(&mut self, step: Step, w: &World, now: Duration) -> Result<Directive, TooManySteps> {
        if let Some(error) = self.attempts.failed(step.kind()) {
            let reason = StepReason::GivenUp { step: step.to_string(), why: error.to_owned() };
            return Ok(Directive::Finish(reason.into()));
        }
        if self.last_step.as_ref() == Some(&step) && self.repeats >= SAME_MAX {
            return Ok(self.await_effect(step, w, now));
        }
        if self.steps_done >= STEPS_MAX {
            return Err(TooManySteps(step.to_string()));
        }
        if step.kind() == StepKind::AddLearner {
            let members = w.members().unwrap_or_default().iter().map(|member| member.id);
            self.attempts.compared_before_join.extend(members.filter(|member| w.is_healthy(*member)));
        }
        Ok(Directive::Perform(step))
    }

    fn await_effect(&mut self, step: Step, w: &World, now: Duration) -> Directive {
        let what = format!("{step}: waiting for this to take effect");
        let pending = StepReason::Pending { what, summary: Short::new("Waiting for a step to take effect") };
        if let Some(sleep) = self.wait_for(Awaited::Effect, pending, EFFECT_MAX, now) {
            return Directive::Sleep(sleep);
        }
        let why = match (&step, &w.host.server.service) {
            (Step::StartService | Step::RestartService, _) => return Directive::ReadLog(step),
            // The service's unit is masked or invalid.
            (Step::StopService, Service::Failing(words)) => words.clone(),
            _ => format!("performed {SAME_MAX} times without effect"),
        };
        self.abandon(&step, why);
        Directive::Observe
    }

    /// Whether the previous attempt at this step was refused.
    pub fn is_retrying(&self, step: &Step) -> bool {
        self.wait.is_some_and(|wait| wait.awaited == Awaited::Step(step.kind()))
    }

    /// Records the outcome of a step. Returns a sleep if the step may be retried.
    pub fn record(&mut self, step: &Step, outcome: Result<(), StepError>, now: Duration) -> Option<Sleep> {
        let Err(error) = outcome else {
            self.record_success(step);
            return None;
        };
        let why = error.to_string();
        match error {
            StepError::Retry(_) => return self.retry(step, why, now),
            StepError::Diverged(finding) => {
                self.attempts.finding = Some(finding);
                // The rules decide again with the finding, and may still let the member leave.
                if step.kind() == StepKind::RemoveMember {
                    return self.retry(step, why, now);
                }
            }
            StepError::StoreUnreachable(_) => self.attempts.is_store_unreachable = true,
            StepError::NotDownloaded(_, fault) => self.attempts.download_fault = Some(fault),
            StepError::Failed(_) => {}
        }
        self.abandon(step, why);
        None
    }

    fn record_success(&mut self, step: &Step) {
        self.steps_done += 1;
        self.repeats = if self.last_step.as_ref() == Some(step) { self.repeats + 1 } else { 1 };
        self.last_step = Some(step.clone());
        self.attempts.done.insert(step.kind());
        if let Some(warning) = withdrawn_warning(step.kind()) {
            self.attempts.done.remove(&warning);
        }
        self.wait = None;
        self.last_sleep = None;
        if step.is_bookkeeping() {
            tracing::debug!("{step}");
        } else {
            self.has_acted = true;
            tracing::info!("{step}");
        }
    }

    fn retry(&mut self, step: &Step, why: String, now: Duration) -> Option<Sleep> {
        let summary = Short::new(format!("{step}: not possible yet")).or("A step is not possible yet");
        let pending =
            StepReason::Pending { what: format!("{step}: {why}"), summary: summary.then("retrying") };
        let sleep = self.wait_for(Awaited::Step(step.kind()), pending, REFUSED_MAX, now);
        if sleep.is_none() {
            // Waiting for a turn is no fault. If a fault is the cause, the status reports it.
            tracing::info!(reason = %why, "{step}: not done yet");
            self.mark_failed(step, why);
        }
        self.attempts.refused.insert(step.kind());
        sleep
    }

    /// Marks this kind of step as failed for the rest of the loop.
    pub fn abandon(&mut self, step: &Step, why: String) {
        tracing::warn!(error = %why, "{step}: not done");
        self.mark_failed(step, why);
    }

    fn mark_failed(&mut self, step: &Step, why: String) {
        self.attempts.refused.remove(&step.kind());
        self.attempts.failed.insert(step.kind(), why);
        self.wait = None;
    }

    /// Returns `None` once this wait has exceeded its timeout, or all waits together have exceeded theirs. `reason` is
    /// shown to the operator, and may change during a wait.
    fn wait_for(
        &mut self,
        awaited: Awaited,
        reason: StepReason,
        timeout: Duration,
        now: Duration,
    ) -> Option<Sleep> {
        let since = self.wait.filter(|wait| wait.awaited == awaited).map_or(now, |wait| wait.since);
        self.wait = Some(Wait { awaited, since });
        if let Some(previous) = self.last_sleep.replace(now) {
            self.waited += now.saturating_sub(previous);
        }
        let elapsed = now.saturating_sub(since);
        if self.waited > WAITING_MAX || elapsed > timeout {
            return None;
        }
        let sets_status = !self.has_set_status && elapsed >= TELL_AFTER;
        self.has_set_status |= sets_status;
        Some(Sleep {
            duration: (elapsed / 4).clamp(SLEEP_MIN, SLEEP_MAX),
            status: sets_status.then(|| reason.into()),
        })
    }
}

#[cfg(test)]
pub(crate) mod bugs;
/// The warning that a step removes from etcd. Another rejection in the same run has to give it again.
fn withdrawn_warning(step: StepKind) -> Option<StepKind> {
    match step {
        StepKind::EndChange => Some(StepKind::WarnOfConfig),
        StepKind::ForgetRefusedUpgrade => Some(StepKind::WarnOfRelease),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
