//! Members that an operator pauses or restarts.

use super::verdict::{Verdict, confirmed, demand};
use super::{actions, data, members};
use crate::etcd::{Member, MemberId};
use crate::step::Step;
use crate::world::{Service, World};

fn enforce(w: &World, verdict: Verdict) {
    if let Err(fault) = verdict {
        panic!("{fault}\nin: {w:?}");
    }
}

/// The action `pause` stops this unit's server.
pub(crate) fn enforce_pause(w: &World, is_forced: bool, heir: Option<MemberId>) {
    enforce(w, data::check_restart(w));
    enforce(w, demand(is_forced || !members::is_needed(w), "the others have no quorum without this member"));
    enforce(w, heir.map_or(Ok(()), |heir| members::check_new_leader(w, heir)));
}

/// The action `restart` asks for a rolling restart.
pub(crate) fn enforce_restart(w: &World) {
    enforce(w, data::check_restart(w).and(check_step(w, &Step::RestartService)));
    enforce(
        w,
        demand(w.host.server.service == Service::Running, "the charm may be keeping this server down"),
    );
    enforce(w, demand(!actions::is_replaced(w), "a restore has replaced this member's cluster"));
}

pub(super) fn is_paused(w: &World) -> bool {
    w.host.server.is_paused && w.host.disk.owner.as_ref().is_none_or(|owner| w.is_mine(owner))
}

/// What no step may do while this member or another one is paused.
pub(super) fn check_step(w: &World, step: &Step) -> Verdict {
    let has_all = || demand(!lacks_a_paused_member(w), "another member is paused");
    let may_run = demand(!is_paused(w), "this member is paused");
    match step {
        Step::RestartService
        | Step::UpgradeSnap { .. }
        | Step::InstallAttached(_)
        | Step::SwitchRelease(_)
        | Step::RemoveSnap
        | Step::MoveData { .. }
        | Step::Defragment => may_run.and(w.own_voter().map_or(Ok(()), |_| has_all())),
        Step::AddLearner { .. } => may_run.and(has_all()),
        Step::StartService
        | Step::InstallSnap(_)
        | Step::RollBackConfig { .. }
        | Step::ResumeUpgrade(_)
        | Step::ReplaceDamaged { .. }
        | Step::UndoRestore(_)
        | Step::ServeAlone { .. }
        | Step::FinishRecovery(_)
        | Step::UndoRecovery(_) => may_run,
        Step::MoveDataAside { place, .. } if *place == w.host.disk.place => may_run,
        _ => Ok(()),
    }
}

/// A hook ends a pause only if that has not taken effect.
pub(super) fn check_end(w: &World) -> Verdict {
    let runs = w.own_status().is_some() || w.host.disk.runs_in.is_some();
    demand(runs || w.host.half_done().is_some(), "only an operator resumes a member")
}

fn lacks_a_paused_member(w: &World) -> bool {
    let is_paused = |member: &Member| {
        let mut units = w.peers.existing().filter(|(unit, _)| unit.member_name() == member.name);
        units.any(|(_, peer)| peer.record.is_paused && peer.record.member == Some(member.id))
    };
    confirmed(w).is_ok_and(|all| all.iter().any(|member| is_paused(member) && !w.is_healthy(member.id)))
}
