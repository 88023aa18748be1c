//! The opening of the `health` action: each problem with its remedy, from the same rules and facts as a hook's status.
//!
//! Invariant: a status that refers to `health` is explained here for as long as its cause lasts.

use etcd_charm_ports::juju::StatusKind;

use super::{link_faults, status, warnings};
use crate::decide::advice::wording::{sick_members, trouble};
use crate::decide::data::{deleted, ownership};
use crate::decide::disasters::restoring;
use crate::decide::members::pause_plan;
use crate::decide::server::defragmentation;
use crate::decide::{Next, advice};
use crate::reason::{CertificateReason, OptionReason, Reason, StartReason, Warning};
use crate::remedy::{Advice, advise};
use crate::step::Step;
use crate::world::naming::called;
use crate::world::{OwnServer, World};

/// A status other than `active` that the last hook has left.
#[derive(Debug)]
pub struct Reported {
    /// The full message.
    pub message: Advice,
    /// An action finds the same problem for as long as it lasts.
    pub is_observable: bool,
}

/// What is wrong now.
#[derive(Debug, Default)]
pub struct Diagnosis {
    /// The status that a hook would set, unless that is `active`.
    pub status: Option<Reason>,
    /// Each problem with its remedy, the most serious first.
    pub problems: Vec<Advice>,
    /// The warnings that the problems do not repeat.
    pub warnings: Vec<Warning>,
    /// A member is paused, restarting or being defragmented, and the status reports no fault beside that.
    pub is_planned: bool,
}

impl Diagnosis {
    /// The world must have its contacts.
    pub fn of(w: &World, reported: Option<Reported>) -> Diagnosis {
        let (reason, pending) = match crate::decide::next(w) {
            Next::Done(reason) => (reason, None),
            Next::Wait(waiting) => (waiting.reason(), None),
            Next::Do(step) => {
                (deleted::status(w).or_else(|| stopped(w)).unwrap_or_else(|| status::healthy(w)), Some(step))
            }
        };
        let reason = status::alarm_first(w, with_sick_members(w, reason));
        let status = Some(reason).filter(|reason| reason.kind() != StatusKind::Active);
        let parts = status.as_ref().map(Reason::parts).unwrap_or_default();
        let mut problems = Vec::from_iter(parts.iter().flat_map(|part| problems_in(w, part)));
        problems.extend(link_faults::all(w));
        if let Some(step) = &pending {
            problems.extend(own_server(w, step));
        }
        if let Some(Reported { message, is_observable }) = reported {
            // Only a hook finds out whether the pending step works, and what follows it.
            let may_hold = pending.is_some() || !is_observable;
            let is_repeated = status.as_ref().is_some_and(|status| status.to_string() == *message);
            if may_hold && !is_repeated {
                problems.push(advise!("the last hook reported: {}", message));
            }
        }
        if !parts.iter().any(|part| matches!(part, Reason::Pause(_) | Reason::Membership(_))) {
            problems.extend(absent_members(w));
        }
        let is_blocked = status.as_ref().is_some_and(|status| status.kind() == StatusKind::Blocked);
        let is_planned = !is_blocked && w.etcd.has_no_alarms() && has_planned_stop(w);
        Diagnosis { status, problems, warnings: current_warnings(w), is_planned }
    }
}

fn has_planned_stop(w: &World) -> bool {
    let mut down = w.members().unwrap_or_default().iter().filter(|member| !w.is_healthy(member.id));
    down.any(|member| w.is_member_paused(member) || w.restarting_unit(member).is_some())
        || defragmentation::unit_in_maintenance(w).is_some()
}

fn stopped(w: &World) -> Option<Reason> {
    pause_plan::needs_only_start(w).then(|| StartReason::Stopped { unit: w.unit.clone() }.into())
}

/// A hook that ends early may not mention the unhealthy members, which are why the action fails.
fn with_sick_members(w: &World, reason: Reason) -> Reason {
    let is_expected = defragmentation::unit_in_maintenance(w).is_some() || restoring::under_way(w).is_some();
    // In these states the unit's own status already explains why its member does not serve.
    let is_explained = w.own_status().is_none() || ownership::foreign(w).is_some();
    if is_expected || is_explained || reason.is_unhealthy() {
        return reason;
    }
    match sick_members(w) {
        Some(sick) if reason.kind() == StatusKind::Active => sick,
        sick => reason.after(sick),
    }
}

/// Each invalid option is a problem of its own.
fn problems_in(w: &World, reason: &Reason) -> Vec<Advice> {
    match (reason, &w.options) {
        (Reason::Option(OptionReason::Invalid { .. }), Err(errors)) => {
            errors.iter().map(|error| error.to_string().into()).collect()
        }
        _ => vec![with_remedy(w, reason)],
    }
}

pub(super) fn with_remedy(w: &World, reason: &Reason) -> Advice {
    match reason {
        // The table of `juju status` has no space for this second command.
        Reason::Certificate(CertificateReason::NoAuthority { application }) => Advice::from(format!(
            "{reason}; to relate one: juju integrate {application}:certificates PROVIDER"
        )),
        // The warnings are listed separately.
        Reason::CaChange { progress, .. } => progress.to_string().into(),
        Reason::Start(StartReason::Starting { .. } | StartReason::NotStarted) => {
            advise!("{}; if this lasts, {}", reason.clone(), advice::see_log(w))
        }
        _ => reason.clone().into(),
    }
}

/// The problem with this unit's server, while a hook has a step to try.
fn own_server(w: &World, pending: &Step) -> Option<Advice> {
    let unit = &w.unit;
    match &w.etcd.own_server {
        OwnServer::Answering(_) => None,
        OwnServer::Silent(says) => Some(advise!(
            "etcd is running on this unit but is not responding: {says}; {}",
            advice::see_log(w)
        )),
        OwnServer::Down if stopped(w).is_some() => None,
        OwnServer::Down => Some(Advice::from(format!(
            "etcd is not running on this unit; the next hook will try this step: {pending}; to run a hook now: \
             juju exec --unit {unit} hooks/update-status"
        ))),
    }
}

/// The members that do not serve, but that a status does not count as unhealthy.
fn absent_members(w: &World) -> Vec<Advice> {
    let mut all = Vec::new();
    let Some(members) = w.members() else { return all };
    if let Some(unit) = w.awaited_pause() {
        all.push(advise!("{unit} is paused: {}", advice::about_pause(w, unit)));
    }
    if let Some(unit) = defragmentation::unit_in_maintenance(w) {
        all.push(format!("{unit} is being defragmented; wait for that to finish").into());
    }
    for learner in members.iter().filter(|member| member.learner) {
        let Some(why) = trouble(w, learner) else { continue };
        let cause = Advice::from(format!("a member is still joining: {} {why}", called(w, learner)));
        let others = w.units_without_voter().filter(|unit| **unit != w.unit);
        let mut remedies = Vec::from_iter(others.map(|unit| advice::about_obstacle(w, unit)));
        if remedies.is_empty() {
            remedies.push("if no unit belongs to it, the leader's next hook will remove it".into());
        }
        all.push(Advice::list([cause].into_iter().chain(remedies)));
    }
    all
}

fn current_warnings(w: &World) -> Vec<Warning> {
    let mut all = warnings::all(w);
    all.retain(|warning| !matches!(warning, Warning::Paused { .. } | Warning::InMaintenance { .. }));
    if !w.closed_peer_ports().is_empty() {
        all.retain(|warning| !matches!(warning, Warning::NewAddressClosed { .. }));
    }
    // A status leaves out trouble that may end soon, because it stays until the next hook.
    if !all.iter().any(|warning| matches!(warning, Warning::Backups { .. })) {
        let trouble = w.host.daemons.backups.as_ref().and_then(|service| service.trouble(w.now_s));
        all.extend(trouble.map(|trouble| Warning::Backups { trouble }));
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rig::worlds::{settled, three};
    use crate::world::Health;

    fn problems(w: &World, message: &str, is_observable: bool) -> Vec<String> {
        let diagnosis = Diagnosis::of(w, Some(Reported { message: message.into(), is_observable }));
        diagnosis.problems.iter().map(Advice::to_string).collect()
    }

    #[test]
    fn the_last_status_is_quoted_only_if_the_action_cannot_tell_whether_it_holds() {
        let mut w = settled(0, &three());
        assert!(problems(&w, "UnHealthy", true).is_empty());
        assert_eq!(problems(&w, "Leaving", false), ["the last hook reported: Leaving"]);
        w.options.as_mut().unwrap().heartbeat_interval_ms = 150;
        assert_eq!(problems(&w, "cannot write", true), ["the last hook reported: cannot write"]);
    }

    #[test]
    fn a_dead_member_is_diagnosed_once_even_if_a_step_is_pending() {
        let mut w = settled(0, &three());
        w.etcd.health.insert(three()[2].id, Health::Unhealthy("unreachable".into()));
        let status = Diagnosis::of(&w, None).status.unwrap().to_string();
        assert!(status.ends_with("juju remove-unit --force etcd/2"), "{status}");
        w.host.tls.shell_profile = None;
        assert!(matches!(crate::decide::next(&w), Next::Do(_)));
        assert_eq!(problems(&w, &status, true), [status]);
    }

    #[test]
    fn a_pause_excuses_only_the_paused_member() {
        let is_planned = |w: &World| Diagnosis::of(w, None).is_planned;
        let down = Health::Unhealthy("unreachable".into());
        let mut w = settled(0, &three());
        w.etcd.health.insert(three()[1].id, down.clone());
        assert!(!is_planned(&w));
        w.peers.units.get_mut(&"etcd/1".parse().unwrap()).unwrap().record.is_paused = true;
        assert!(is_planned(&w));
        w.etcd.health.insert(three()[2].id, down);
        assert!(!is_planned(&w));
    }

    #[test]
    fn each_invalid_option_has_its_own_line() {
        let mut w = settled(0, &three());
        let values = serde_json::json!({"port": 0, "defrag_window": "often"});
        w.options = crate::options::Options::parse(values.as_object().unwrap());
        assert_eq!(Diagnosis::of(&w, None).problems.len(), 2);
    }
}
