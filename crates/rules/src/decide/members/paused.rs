//! What hooks do while a member is paused; [`super::pause_plan`] has the actions. Invariants: no hook starts a paused
//! member or touches its data, and meanwhile no other member joins, or restarts if that could stop writes.
//!
//! Only an operator starts a paused member: `templates/restart.conf` keeps systemd from starting it.

use super::membership;
use crate::decide::advice::wording;
use crate::decide::data::storage;
use crate::decide::disasters::restoring;
use crate::decide::trust::access::{grants, port_trust, users};
use crate::decide::trust::certificates;
use crate::decide::{Next, advice};
use crate::event::Event;
use crate::reason::{PauseReason, Warning};
use crate::step::Step;
use crate::world::World;
use crate::world::restart_safety::may_restart_beside_pause;

/// Ends a pause that is not in effect: the action was killed before it had stopped the server, or a revision of the
/// charm without pauses has run since. The cluster may no longer be able to spare the member.
pub(crate) fn end_if_void(w: &World) -> Option<Next> {
    let is_at_work =
        w.own_status().is_some() || w.host.disk.runs_in.is_some() || w.host.half_done().is_some();
    (w.is_paused() && is_at_work).then_some(Next::Do(Step::EndPause))
}

/// A paused unit gets no further in the runbook.
pub(crate) fn stay_paused(w: &World) -> Option<Next> {
    let paused = hold(w)?;
    let step = |rule: &Rule| rule(w).filter(|next| matches!(next, Next::Do(_)));
    Some(MEANWHILE.iter().filter(|_| !w.is_outdated()).find_map(step).unwrap_or(paused))
}

type Rule = fn(&World) -> Option<Next>;

/// What needs no server here: the leader's work for the others, and the certificates with which this member returns.
const MEANWHILE: [Rule; 7] = [
    membership::retire_members_without_unit,
    keep_storage,
    restoring::finish_or_undo,
    port_trust::create_ca_generation,
    certificates::obtain_or_renew,
    port_trust::sync_files,
    keep_users,
];

/// Storage with the member's data stays mounted, so that its detaching hook fails: only a member that serves can move.
fn keep_storage(w: &World) -> Option<Next> {
    let may_go = matches!(w.event, Event::Detaching(_)) && !w.host.disk.place.is_on_storage();
    if may_go { storage::prepare_device(w) } else { storage::mount_awaited(w) }
}

fn keep_users(w: &World) -> Option<Next> {
    users::sync_with_grants(w, &grants::current(w)).filter(|_| restoring::under_way(w).is_none())
}

/// The end of a run on a paused unit.
pub(crate) fn hold(w: &World) -> Option<Next> {
    w.is_paused().then(|| {
        Next::done(PauseReason::Paused { unit: w.unit.clone(), remedy: w.end_of_pause(&w.unit).into() })
    })
}

/// The status instead of a step that needs every member. Trying it would only hold up each hook until it is refused.
pub(crate) fn postpone(w: &World, next: &Next) -> Option<Next> {
    let Next::Do(step) = next else { return None };
    if *step == Step::RestartService && may_restart_beside_pause(w) {
        return None;
    }
    let needs_all =
        matches!(step, Step::AddLearner { .. }) || (step.restarts_in_turn() && w.own_voter().is_some());
    let unit = w.awaited_pause().filter(|_| needs_all && w.members().is_some())?.clone();
    let waits = || {
        PauseReason::AwaitsResume { step: step.to_string(), remedy: advice::about_pause(w, &unit), unit }
            .into()
    };
    Some(Next::Done(wording::sick_members(w).unwrap_or_else(waits)))
}

/// What the other units add to their status.
pub(crate) fn note(w: &World) -> Option<Warning> {
    let units: Vec<String> = w.paused_peers().map(|(unit, _)| unit.to_string()).collect();
    (!units.is_empty()).then(|| Warning::Paused { units: units.join(", ") })
}
