//! The way back to green after the last event. A fault stays until a printed remedy names it, and a lost machine never
//! returns. Hooks run until nothing changes, then the operator follows one remedy, and so on.
//!
//! Invariant: an operator who follows only the printed instructions ends up with a healthy cluster, and with as much
//! data as can be recovered.

use etcd_charm_ports::juju::StatusKind;

use super::excuses::Excuse;
use super::model::{Model, Unit};
use super::{is_settled, told};
use crate::remedy::Remedy;

/// How many hooks each unit gets between two remedies.
const HOOKS_MAX: usize = 12;
/// How many remedies the operator follows. Each run of an action counts, also one that only says how to go on.
const REMEDIES_MAX: usize = 24;
/// An action may ask to be run again, so the same words may be followed this often.
const REPEATS_MAX: usize = 3;

/// Notes a fault in the model if the printed remedies do not lead to green.
pub(super) fn settle(model: &mut Model) {
    if let Err(fault) = follow_remedies(model) {
        let fault = format!("{fault}: {}", screen(model));
        model.fault.get_or_insert(fault);
    }
}

fn follow_remedies(model: &mut Model) -> Result<(), String> {
    // A slow start is the one fault that ends by itself.
    for unit in model.numbers() {
        model.hurry(unit);
    }
    let mut followed: Vec<(String, Remedy)> = Vec::new();
    while followed.len() <= REMEDIES_MAX {
        run_hooks(model);
        if followed.is_empty() {
            // Answers to the sequence's own actions are out of date.
            model.answer = None;
        }
        model.watch_spoiled_option();
        if is_settled(model) && model.units.values().all(Unit::is_up) {
            return model.check_green();
        }
        let screen = screen(model);
        let Some(remedy) = model.follow_a_remedy() else {
            tend_a_machine(model)?;
            continue;
        };
        let turn = (screen, remedy);
        if followed.iter().filter(|earlier| **earlier == turn).count() >= REPEATS_MAX {
            return Err(format!("a useless remedy ({})", turn.1));
        }
        followed.push(turn);
    }
    Err(format!("no green after {REMEDIES_MAX} remedies"))
}

/// No remedy is left. That is a fault unless all that remains is a machine that Juju shows as down.
fn tend_a_machine(model: &mut Model) -> Result<(), String> {
    let mut shown = model.units.values().filter(|unit| unit.is_up()).filter_map(|unit| unit.told.as_ref());
    let is_green = shown.all(|reason| reason.kind() == StatusKind::Active);
    let Some(down) =
        model.units.values().filter(|unit| is_green && !unit.is_up()).min_by_key(|unit| unit.is_lost)
    else {
        let is_circle = model.printed().iter().any(|it| matches!(it.remedy, Remedy::SeeStatus(_)));
        return Err(if is_circle { "a circle" } else { "a dead end" }.to_owned());
    };
    Excuse::OnlyJujuShowsIt.grant();
    if down.is_lost {
        model.forget(down.number);
    } else {
        model.switch_on(down.number);
    }
    Ok(())
}

/// Runs hooks on all units until they are green, or a round of them changes nothing.
pub(super) fn run_hooks(model: &mut Model) {
    for round in 0..HOOKS_MAX {
        model.elect();
        model.retry_starts();
        // The warning and the restart lock expire with their leases. Only a quorum revokes a lease, and a new raft leader
        // starts all leases again.
        let has_quorum = model.numbers().into_iter().any(|unit| model.servers.quorum_of(unit).is_some());
        let expired = [&mut model.warner, &mut model.left_lock].map(|holder| {
            holder.take_if(|unit| has_quorum && !model.units.get(unit).is_some_and(Unit::is_up))
        });
        for holder in expired.into_iter().flatten() {
            model.watch_expiry(holder);
        }
        // A refused action, or a hook that is already under way, leaves a status from before the latest events.
        let is_stale = model.units.values().any(|unit| unit.deed.is_some() || unit.run.is_some());
        let before = progress(model);
        for unit in model.numbers() {
            model.hook(unit);
        }
        if !is_stale && (is_settled(model) || (round > 0 && progress(model) == before)) {
            return;
        }
        model.now_s += 60;
    }
}

/// All that one unit's hook can change for another's.
fn progress(model: &Model) -> String {
    let bags = Vec::from_iter(model.units.values().map(|unit| (&unit.bag, unit.life, unit.started_s)));
    let logs = Vec::from_iter(
        model.servers.all.values().map(|it| (it.runs, it.disk.as_ref().map(|disk| disk.log.len()))),
    );
    format!("{bags:?} {logs:?} {:?}", model.application)
}

/// What the operator sees: `juju status`, and the last action's answer.
fn screen(model: &Model) -> String {
    let answer =
        model.answer.iter().map(|answer| format!("action on etcd/{}: {}", answer.unit, answer.advice));
    Vec::from_iter(model.units.values().map(told).chain(answer)).join("\n")
}
