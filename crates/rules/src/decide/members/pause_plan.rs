//! What the actions `pause`, `resume` and `restart` decide. Invariant: unless it is forced, a pause leaves a working
//! quorum. It is decided under the restart lock, which is held until the server is down.
//!
//! A forced pause also proceeds without the lock.

use etcd_charm_ports::etcd::MemberId;

use crate::decide::advice::wording::voters;
use crate::decide::data::ownership;
use crate::decide::disasters::restoring;
use crate::decide::{self, Next};
use crate::reason::{PauseReason, Reason};
use crate::step::Step;
use crate::world::reserve::MemberDisk;
use crate::world::restart_safety::{
    Dependents, RestartKind, dependents, may_restart_beside_pause, why_no_reconnect,
};
use crate::world::room::{SPARE_BYTES, shortage};
use crate::world::{Data, Service, World, history, quorum};

const NO_VOTER: &str = "this unit has no voting member; see its status";
const BEING_REMOVED: &str = "this unit is being removed; see its status";

/// A pause that may begin.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pause {
    /// One of these members takes over raft leadership first. There are none unless this member leads.
    pub leader_candidates: Vec<MemberId>,
}

/// The pause of this unit's member, or why it is refused.
pub fn pause(w: &World, is_forced: bool) -> Result<Pause, String> {
    // Without a quorum, a departing member may be the one that keeps the others from starting. Other departing units
    // cannot publish a failed startup check, and the last hook does not see the remaining units.
    let may_unblock_others = is_forced && w.members().is_none();
    if w.event.is_leaving() && !may_unblock_others {
        return Err(BEING_REMOVED.to_owned());
    }
    if let Some(why) = why_not_now(w) {
        return Err(why);
    }
    if !is_forced
        && let Some(why) = why_needed(w).or_else(|| why_no_return(w)).or_else(|| why_no_reconnect(w))
    {
        return Err(unless_forced(w, &why));
    }
    let pause = Pause { leader_candidates: w.leadership_successors() };
    #[cfg(any(test, feature = "testing"))]
    crate::rig::check::pauses::enforce_pause(w, is_forced, &pause.leader_candidates);
    Ok(pause)
}

/// A refusal that `force` overrides.
pub fn unless_forced(w: &World, why: &str) -> String {
    format!("{why}; to stop it anyway, even if that stops all writes: juju run {} pause force=true", w.unit)
}

/// Whether an upgrade of Ubuntu pauses this unit. Fewer than three voters can never spare one, so theirs keep running
/// for as long as their machines do.
pub fn pauses_for_upgrade(w: &World) -> bool {
    let published = w.peers.existing().filter(|(_, peer)| peer.may_be_member()).count() + 1;
    has_voter(w) && w.members().map_or(published, |members| voters(members).count()) >= 3
}

fn has_voter(w: &World) -> bool {
    let votes = match w.members() {
        Some(members) => w.own_entry(members).is_some_and(|own| !own.learner),
        None => w.own_status().is_none_or(|own| !own.learner),
    };
    votes
        && w.own_record().was_member()
        && w.host.disk.data == Data::Present
        && ownership::foreign(w).is_none()
}

/// What not even `force` overrides.
fn why_not_now(w: &World) -> Option<String> {
    let has_none = || (!has_voter(w)).then(|| NO_VOTER.to_owned());
    w.host.why_half_done().or_else(|| w.host.why_not_stop()).or_else(has_none)
}

fn why_needed(w: &World) -> Option<String> {
    let why = match w.members() {
        None => "no quorum responds".to_owned(),
        Some(members) if voters(members).count() < 3 => "it has fewer than three voting members".to_owned(),
        Some(members) => {
            quorum::why_not_stop(w.own_entry(members)?.id, members, &w.etcd.health, &w.etcd.links)?
        }
    };
    let paused = w.awaited_pause().map(|unit| format!("; resume {unit} first")).unwrap_or_default();
    Some(format!("the cluster cannot spare this member: {why}{paused}"))
}

/// A server keeps running on a disk on which it could not start.
fn why_no_return(w: &World) -> Option<String> {
    if w.etcd.divergence.is_some() {
        return Some("etcd may not start again, since the members' data differs; see juju status".to_owned());
    }
    let short = |disk: &MemberDisk| shortage(format!("its {} directory", disk.role), SPARE_BYTES, disk.free);
    let why = w.host.disk.room.disks().iter().find_map(short)?;
    Some(format!("etcd may not start again: {why}; free some space first"))
}

/// Whether `restart` has nothing to stop. It then leaves the start to the runbook, which knows whether that is safe.
pub fn needs_only_start(w: &World) -> bool {
    w.host.server.service != Service::Running
        && !w.event.is_leaving()
        && !w.is_paused()
        && why_not_now(w).is_none()
}

/// The step that restarts this unit's member, or why there is none. The step itself waits for the other members.
pub fn restart(w: &World) -> Result<Step, String> {
    if w.event.is_leaving() {
        return Err(BEING_REMOVED.to_owned());
    }
    let refusal = w.why_paused().or_else(|| why_not_now(w)).or_else(|| why_not_restart(w));
    if let Some(why) = refusal.or_else(|| why_no_return(w)) {
        return Err(why);
    }
    #[cfg(any(test, feature = "testing"))]
    crate::rig::check::pauses::enforce_restart(w);
    Ok(Step::RestartService)
}

fn why_not_restart(w: &World) -> Option<String> {
    let (server, unit) = (&w.host.server, &w.unit);
    if server.service != Service::Running {
        return Some(format!("etcd is not running on this unit; to start it: juju run {unit} restart"));
    }
    if let Some(paused) = w.awaited_pause()
        && !may_restart_beside_pause(w)
    {
        return Some(format!("{paused} is paused; resume it first: {}", w.end_of_pause(paused)));
    }
    if restoring::is_replaced(w) || history::why_set_back(w, &w.host).is_some() {
        return Some("this member's data is outdated; see the unit's status".to_owned());
    }
    // A change may have to wait for more than the lock, for example for the other units to open a new port.
    if server.restart_due.is_some() {
        return Some(
            "a restart is already pending; the unit's status shows what it is waiting for".to_owned(),
        );
    }
    let Dependents::Unknown(why) = dependents(w, RestartKind::Plain) else { return None };
    Some(format!("{why}; to restart it anyway, run the pause action with force=true, then resume"))
}

/// Why there is nothing to resume. A member that is down without being paused is started like a paused one.
pub fn why_not_resume(w: &World) -> Option<&'static str> {
    (!w.is_paused() && !w.own_record().was_member()).then_some(NO_VOTER)
}

/// How far a resumed unit has got.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Return {
    /// Its member votes in the cluster. A read through that member shows whether it has caught up.
    Votes,
    /// Waiting may help; with what the unit is doing or waiting for.
    UnderWay(String),
    /// Only the operator or another unit's hook can help.
    Stuck(Reason),
}

/// Judges a unit that has done a hook's work since its pause ended.
pub fn progress(w: &World) -> Return {
    let takes_part = |member| w.is_healthy(member) || w.is_lagging(member);
    let own = w.own_voter().filter(|own| Some(own.cluster) == w.cluster() && takes_part(own.member));
    if let (Some(own), Some(members)) = (own, w.members())
        && voters(members).any(|one| one.id == own.member)
    {
        return Return::Votes;
    }
    match decide::next(w) {
        Next::Done(reason) => Return::Stuck(reason),
        Next::Do(step) => Return::UnderWay(step.to_string()),
        Next::Wait(waiting) => match waiting.reason() {
            reason @ Reason::Pause(PauseReason::NoQuorum { .. }) => Return::Stuck(reason),
            reason => Return::UnderWay(reason.to_string()),
        },
    }
}

#[cfg(test)]
mod tests;
