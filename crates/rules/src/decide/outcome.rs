//! What a rule can decide: a step, a wait, or the end of the run.

use crate::reason::{MembershipReason, Reason, StartReason};
use crate::remedy::Advice;
use crate::step::Step;
use crate::world::World;

/// What to do next.
#[derive(Debug, Clone, PartialEq)]
pub enum Next {
    /// Do this step, then observe again.
    Do(Step),
    /// Nothing can be done until this changes; observe again soon, for a limited time.
    Wait(Waiting),
    /// Nothing is left to do in this run; the reason becomes the status.
    Done(Reason),
}

impl Next {
    /// The end of the run, for this reason.
    pub(super) fn done(reason: impl Into<Reason>) -> Next {
        Next::Done(reason.into())
    }

    /// This step, unless the run has given up on it.
    pub(super) fn unless_failed(w: &World, step: Step) -> Option<Next> {
        w.attempts.failed(step.kind()).is_none().then_some(Next::Do(step))
    }
}

/// What a run waits for.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
#[display("{}", self.reason())]
pub enum Waiting {
    /// This unit's server was started but does not answer yet; with the reason.
    Start(String),
    /// Its server has exited several times in a row but may still come up; with the status in case it does
    /// not.
    Restarts(Reason),
    /// It runs but is silent, and the others cannot confirm a quorum either; with the status in case that
    /// lasts.
    Quorum(Reason),
    /// Another unit is joining; etcd accepts one learner at a time.
    Turn(String),
    /// The cluster cannot be reached right now; with the reason.
    Cluster(MembershipReason),
    /// This unit is leaving, but the others still need its member; with the reason.
    Leave(Advice),
    /// A unit that is being removed has not removed its member yet; with the status until it has.
    Departure(Reason),
    /// The clients' time for a change of the CA is nearly over; with the status until it is.
    Clients(Reason),
    /// etcd's snap is installed but cannot be used yet; with the status in case that lasts.
    Snap(Reason),
    /// snapd does not answer yet; with the status in case that lasts.
    Snapd(Reason),
    /// Members are unhealthy; they may just be restarting.
    Members(Reason),
    /// Another unit is restarting its member. No hook may announce the end of that.
    PlannedStop(Reason),
}

impl Waiting {
    /// How long to wait within one hook, in milliseconds. Afterwards the reason becomes the status, and the
    /// next hook continues.
    pub fn patience_ms(&self) -> u64 {
        match self {
            // Units join one at a time: wait as long as a run may.
            Waiting::Turn(_) => 75_000,
            Waiting::Start(_) | Waiting::Snap(_) | Waiting::PlannedStop(_) => 60_000,
            Waiting::Leave(_) | Waiting::Quorum(_) | Waiting::Restarts(_) => 30_000,
            Waiting::Cluster(_) | Waiting::Departure(_) | Waiting::Snapd(_) => 20_000,
            Waiting::Clients(_) => 15_000,
            Waiting::Members(_) => 6_000,
        }
    }

    /// Whether only other units, or the passing of time, can end the wait.
    pub(crate) fn is_for_others(&self) -> bool {
        match self {
            Waiting::Start(_) | Waiting::Restarts(_) | Waiting::Snap(_) | Waiting::Snapd(_) => false,
            Waiting::Quorum(_)
            | Waiting::Turn(_)
            | Waiting::Cluster(_)
            | Waiting::Leave(_)
            | Waiting::Departure(_)
            | Waiting::Clients(_)
            | Waiting::Members(_)
            | Waiting::PlannedStop(_) => true,
        }
    }

    /// The status if the wait was not enough.
    pub fn reason(&self) -> Reason {
        match self {
            Waiting::Start(says) => StartReason::Starting { says: says.clone() }.into(),
            Waiting::Turn(who) => MembershipReason::AwaitsTurn { who: who.clone() }.into(),
            Waiting::Cluster(reason) => reason.clone().into(),
            Waiting::Leave(why) => MembershipReason::StillNeeded { why: why.clone() }.into(),
            Waiting::Quorum(reason)
            | Waiting::Clients(reason)
            | Waiting::Members(reason)
            | Waiting::PlannedStop(reason)
            | Waiting::Departure(reason)
            | Waiting::Restarts(reason)
            | Waiting::Snap(reason)
            | Waiting::Snapd(reason) => reason.clone(),
        }
    }
}
