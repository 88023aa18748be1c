//! Ends a revoked client's open connections while the restart for that is postponed. etcd reads the revocation list
//! only during a handshake, so the member resets its clients' connections, and only those with access can return.
//!
//! Invariants: a member resets its connections once for a revocation, and only after it has written the revocation
//! list. A revocation does not wait for a lost member.

use super::{grants, port_trust};
use crate::decide::Next;
use crate::decide::data::ownership;
use crate::decide::server::defragmentation;
use crate::event::Event;
use crate::relations::access::AccessList;
use crate::step::{Step, StepKind};
use crate::world::World;
use crate::world::restart_safety::{Dependents, RestartKind, dependents, restart_blocker};

/// The epoch of the last revocation after which this unit's server has started. No connection is older than that.
pub(super) fn restarted_epoch(w: &World, access: &AccessList) -> u64 {
    let record = &w.host.tls.port_trust.record;
    let has_restarted = record.epoch >= access.revocation_epoch && w.host.server.restart_due.is_none();
    if has_restarted || w.host.server.service.is_stopped() {
        return record.restarted_epoch.max(access.revocation_epoch);
    }
    record.restarted_epoch
}

fn awaits_restart(w: &World, access: &AccessList) -> bool {
    restarted_epoch(w, access) < access.revocation_epoch
}

/// The reset, instead of a decision that leaves a revoked client connected.
pub(crate) fn reset_connections(w: &World, next: &Next) -> Option<Next> {
    // Any step may still lead to the restart.
    if matches!(next, Next::Do(step) if w.attempts.failed(step.kind()).is_none()) {
        return None;
    }
    let trust = &w.host.tls.port_trust;
    if !trust.files_are_used() || w.event.is_leaving() || ownership::foreign(w).is_some() {
        return None;
    }
    let access = grants::current(w);
    if !awaits_restart(w, &access) || trust.record.reset_epoch >= access.revocation_epoch {
        return None;
    }
    // Without the current list, the client would connect again.
    if trust.revoked.as_ref() != Some(&port_trust::revoked_serials(w, &access)) || waits_for_turn(w) {
        return None;
    }
    Next::unless_failed(w, Step::ResetConnections { epoch: access.revocation_epoch })
}

/// Whether only another unit's turn keeps this member from restarting.
fn waits_for_turn(w: &World) -> bool {
    let has_tried = w.attempts.failed(StepKind::RestartService).is_some();
    let is_next = has_tried || defragmentation::is_own_member_in_maintenance(w);
    if !is_next || w.units_in_turn().next().is_none() || has_lost_member(w) {
        return false;
    }
    let is_one_restarting = w.last_known().iter().any(|member| w.restarting_unit(member).is_some());
    is_one_restarting || restart_blocker(w, RestartKind::Plain).is_none()
}

/// Why this run does not wait any longer for the restart after a revocation. A lost member would make every hook and
/// action last a minute, and the reset makes the restart less urgent. A hook still tries the restart once,
/// since only the attempt finds a member that has moved.
pub(crate) fn why_not_await_restart(w: &World) -> Option<String> {
    let is_action = matches!(w.event, Event::Action(_));
    let has_tried = w.attempts.refused(StepKind::RestartService);
    if !(is_action || has_tried) || !awaits_restart(w, &grants::current(w)) {
        return None;
    }
    match dependents(w, RestartKind::Plain) {
        Dependents::Others if has_lost_member(w) => restart_blocker(w, RestartKind::Plain),
        // A hook waits for the quorum, which an election or the restart of one of two members interrupts.
        Dependents::Unknown(why) if is_action && has_tried => Some(why),
        _ => None,
    }
}

/// Whether a member does not serve, and its turn to restart does not explain that.
fn has_lost_member(w: &World) -> bool {
    w.last_known().iter().any(|member| !w.is_healthy(member.id) && w.restarting_unit(member).is_none())
}
