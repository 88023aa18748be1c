//! The one line that operators see: the cause, who is affected, and the next command if there is one.
//!
//! An alarm is reported first, whatever a run has decided; then a lost quorum.

use etcd_charm_ports::etcd::{AlarmKind, Member, Permission};
use etcd_charm_ports::juju::StatusKind;

use super::warnings;
use crate::decide::advice::symptoms;
use crate::decide::advice::wording::{
    list_of_sick, mute_without_quorum, paused_quorum, sick_members, trouble, voters, wrong_options,
};
use crate::decide::data::{deleted, ownership, storage};
use crate::decide::disasters::{recovery_marks, restoring};
use crate::decide::members::{divergence, leaving, startup_check};
use crate::decide::server::{addresses, defragmentation, fallback, new_peer_port, no_space, service, tuning};
use crate::decide::trust::{access, ca_change, certificates};
use crate::decide::versions::{attached_snap, outdated, release, snapd, upgrade};
use crate::decide::{Next, Waiting, advice};
use crate::reason::{HealthReason, KnownPeers, MembershipReason, Reason, StartReason};
use crate::remedy::Remedy;
use crate::world::naming::{called, name_and_address};
use crate::world::{Membership, OwnServer, Reading, Service, TrackedChannel, World};

/// The status when there is nothing left to do. Unhealthy members get a moment, since they may be restarting.
/// So do members of departing units: the hook that announces a departure is the last one, and may come before
/// the member is gone.
pub(crate) fn final_status(w: &World) -> Next {
    let reason = of(w);
    if let Some(leaver) = w.members().unwrap_or_default().iter().find(|member| w.is_leaving(member)) {
        return Next::Wait(Waiting::Departure(match reason.kind() {
            StatusKind::Active => departure(w, leaver),
            // A dead member cannot be removed while the quorum rests on a departing one that does not answer.
            _ if reason.is_unhealthy() && !w.is_healthy(leaver.id) => {
                departure(w, leaver).after(Some(reason))
            }
            _ => reason,
        }));
    }
    if reason.is_unhealthy() {
        return Next::Wait(Waiting::Members(reason));
    }
    if matches!(reason, Reason::Health(HealthReason::Restarting { .. })) {
        return Next::Wait(Waiting::PlannedStop(reason));
    }
    if matches!(reason, Reason::CaChange { .. }) && access::progress::is_delay_nearly_over(w) {
        return Next::Wait(Waiting::Clients(reason));
    }
    // Everything that does not need snapd is done.
    if matches!(w.host.software.tracked_channel, TrackedChannel::Busy(_)) {
        return Next::Wait(Waiting::Snapd(reason));
    }
    Next::Done(reason)
}

/// If its machine is lost, it will never remove itself.
fn departure(w: &World, leaver: &Member) -> Reason {
    let unit = w.peers.leaving.iter().find(|unit| unit.member_name() == leaver.name);
    match (trouble(w, leaver), unit) {
        (Some(why), Some(unit)) if !w.is_member_paused(leaver) => MembershipReason::OtherCannotLeave {
            who: name_and_address(w, leaver),
            why,
            remedy: advice::about_obstacle(w, unit),
        }
        .into(),
        _ => MembershipReason::OtherLeaves { name: called(w, leaver) }.into(),
    }
}

/// A change of CAs can last for weeks, so it hides no blocked status, and keeps the unit's warnings.
fn of(w: &World) -> Reason {
    let reason = apart_from_ca_change(w);
    // Without a quorum, the step of a change is unknown.
    let Some(progress) = w.members().and_then(|_| ca_change::progress(w)) else { return reason };
    match reason {
        Reason::Healthy { warnings, .. } => Reason::CaChange { progress, warnings },
        blocked if blocked.kind() == StatusKind::Blocked => Reason::from(progress).after(Some(blocked)),
        // An option may wait for as long as the change does, and must not hide the clients' deadline.
        waiting if why_option_waits(w).as_ref() == Some(&waiting) => {
            Reason::CaChange { progress, warnings: warnings::all(w) }
        }
        passing => passing,
    }
}

fn apart_from_ca_change(w: &World) -> Reason {
    if let Some(deleted) = deleted::status(w) {
        return deleted.after(sick_members(w));
    }

    if let Some(outdated) = outdated::status(w) {
        let urgent = without_quorum(w).or_else(|| sick_members(w)).or_else(|| certificates::not_renewed(w));
        return urgent.unwrap_or(outdated);
    }
    // The request for a certificate for the new address must be published, so nothing waits for a quorum or
    // another member then.
    let moving = addresses::awaited_certificate(w);
    let lost = without_quorum(w).filter(|_| w.own_status().is_some() && moving.is_none());
    if let Some(reason) = lost.or_else(|| recovery_marks::rivals(w)) {
        return reason;
    }
    let mistake = match &w.options {
        Err(errors) => Some(wrong_options(errors)),
        Ok(_) => certificates::trouble(w),
    };
    if let Some(mistake) = mistake {
        // etcd keeps serving in spite of the mistake, but perhaps not if it loses another member.
        return mistake.after(sick_members(w).filter(|_| moving.is_none()));
    }
    moving
        .or_else(|| without_quorum(w))
        .or_else(|| sick_members(w).filter(|_| defragmentation::unit_in_maintenance(w).is_none()))
        .or_else(|| no_space::failure(w))
        .or_else(|| alarms(w))
        .or_else(|| startup_check::status(w))
        .or_else(|| certificates::not_renewed(w))
        .or_else(|| why_option_waits(w))
        .or_else(|| awaited_restart(w))
        .unwrap_or_else(|| healthy(w))
}

/// A defragmentation holds the restart lock too, but it can take long, and only adds a warning.
fn awaited_restart(w: &World) -> Option<Reason> {
    if defragmentation::unit_in_maintenance(w).is_some() {
        return None;
    }
    let unit = w.members()?.iter().find_map(|member| w.restarting_unit(member))?;
    Some(HealthReason::Restarting { unit: unit.clone() }.into())
}

/// An alarm always comes first, whatever the result of the run, and then a lost quorum: they concern
/// everybody's data. A departing unit reports them as long as its member is needed, since it may be the only
/// one that sees them.
pub fn alarm_first(w: &World, reason: Reason) -> Reason {
    let reason = after_grave_trouble(w, reason);
    #[cfg(any(test, feature = "testing"))]
    crate::rig::check::advice::enforce(w, &reason.to_string());
    reason
}

fn after_grave_trouble(w: &World, reason: Reason) -> Reason {
    if (w.event.is_leaving() && !leaving::is_needed(w)) || ownership::foreign(w).is_some() {
        return reason;
    }
    // Members are missing because of it, so advice about them would mislead.
    if let Some(restore) = restoring::under_way(w) {
        // A charm that is locked out cannot lift the fence, however long it waits.
        let is_locked_out = w.etcd.permission != Permission::Granted;
        let says_more = reason.kind() == StatusKind::Blocked && (is_locked_out || !reason.is_unhealthy());
        return if says_more { reason.after(Some(restore)) } else { restore };
    }
    let grave = [advice::closed_peer_port(w), lost_quorum(w), raised_alarm(w)].into_iter().flatten();
    grave.fold(reason, |reason, grave| {
        if reason.kind() == StatusKind::Active || *reason.first() == grave {
            return grave;
        }
        reason.after(Some(grave))
    })
}

/// This unit serves, but its cluster has no quorum. If that may be due to what is under way here, or to its
/// new address, the run's own status says what helps.
fn lost_quorum(w: &World) -> Option<Reason> {
    // No rule for a departing unit says this, and its member may be the only survivor.
    if let (true, OwnServer::Silent(says)) = (w.event.is_leaving(), &w.etcd.own_server) {
        return mute_without_quorum(w, says).filter(|_| w.host.half_done().is_none());
    }
    let own = w.own_status().filter(|own| !own.learner)?;
    let is_same_cluster = w.peers.cluster.cluster.is_none_or(|agreed| agreed == own.cluster);
    let is_busy = w.host.half_done().is_some() || addresses::awaited_certificate(w).is_some();
    without_quorum(w).filter(|lost| lost.kind() == StatusKind::Blocked && is_same_cluster && !is_busy)
}

fn without_quorum(w: &World) -> Option<Reason> {
    match &w.etcd.membership {
        Membership::Confirmed(_) => None,
        Membership::NobodyToAsk => Some(StartReason::NotStarted.into()),
        Membership::Unconfirmed { cause, last_known } => {
            let known = KnownPeers(voters(last_known).count());
            let sick = list_of_sick(w, last_known);
            let why = if sick.is_empty() { cause.clone() } else { sick };
            let remedy = advice::about_quorum(w);
            let summary = symptoms::of_lost_quorum(w);
            paused_quorum(w).or(Some(HealthReason::NoQuorum { known, why, remedy, summary }.into()))
        }
    }
}

fn alarms(w: &World) -> Option<Reason> {
    if let Reading::Unknown(cause) = &w.etcd.alarms {
        let known = KnownPeers(voters(w.members()?).count());
        return Some(HealthReason::AlarmsUnknown { known, cause: cause.clone() }.into());
    }
    raised_alarm(w)
}

fn raised_alarm(w: &World) -> Option<Reason> {
    if let Some(diverged) = divergence::status(w) {
        return Some(diverged);
    }
    let all = w.etcd.alarms.known()?;
    let raised = |kind| all.iter().any(|alarm| alarm.kind == kind && !alarm.is_set_by_restore());
    if raised(AlarmKind::Corrupt) {
        return Some(HealthReason::Corrupt { remedy: Remedy::Checkup(w.unit.clone()).into() }.into());
    }
    raised(AlarmKind::NoSpace).then(|| no_space::status(w).into())
}

pub(super) fn healthy(w: &World) -> Reason {
    Reason::Healthy { voters: voters(w.members().unwrap_or_default()).count(), warnings: warnings::all(w) }
}

/// What the operator has set but a running member cannot follow.
pub(crate) fn why_option_waits(w: &World) -> Option<Reason> {
    let options = w.options.as_ref().ok()?;
    fallback::why_config_stays(w)
        .or_else(|| new_peer_port::why_not_move(w))
        .or_else(|| release::release_blocker(w, options))
        .or_else(|| service::why_too_old_for_tls(w, options))
        .or_else(|| service::why_not_v2(w, options))
        .or_else(|| service::why_ciphers_stay(w, options))
        .or_else(|| service::why_quota_stays(w, options))
        .or_else(|| attached_snap::snap_blocker(w))
        .or_else(|| upgrade::upgrade_blocker(w))
        .or_else(|| tuning::why_setting_waits(w, options))
        .or_else(|| snapd::snapd_blocker(w))
        .or_else(|| storage::storage_blocker(w).map(Reason::from))
        .or_else(|| storage::move_home_blocker(w))
}

/// Advice for a server that keeps exiting. The charm repairs only the kinds of damage that it recognizes in etcd's log.
pub fn crash_advice(w: &World) -> Option<String> {
    if !matches!(w.host.server.service, Service::Failing(_)) {
        return None;
    }
    let replace = divergence::replacement(w)?;
    Some(format!(
        "if etcd's log shows that its data is damaged, copy the data from the other members: {replace}"
    ))
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::{Alarm, MemberId};

    use super::*;
    use crate::reason::{OptionReason, Short};
    use crate::rig::worlds::{done, reason_of, settled, three};
    use crate::step::StepKind;
    use crate::world::Health;

    #[test]
    fn without_a_goal_state_an_unlisted_units_member_is_left_to_the_operator() {
        let mut w = settled(0, &three());
        w.etcd.health.insert(MemberId(102), Health::Unhealthy("unreachable".into()));
        let told = |w: &World| sick_members(w).unwrap().to_string();
        assert!(told(&w).ends_with("juju remove-unit --force etcd/2"));
        w.peers.expected = None;
        assert!(told(&w).ends_with("juju remove-unit --force etcd/2"), "its unit is listed");
        w.peers.units.remove(&"etcd/2".parse().unwrap());
        assert!(told(&w).contains("Juju lists no unit for etcd2 and goal-state fails"), "{}", told(&w));
        assert!(
            told(&w).contains("run etcdctl member remove 66 in a root shell on this unit"),
            "{}",
            told(&w)
        );
    }

    #[test]
    fn a_dead_member_is_reported_before_a_mistake() {
        let mut w = settled(0, &three());
        w.etcd.health.insert(MemberId(102), Health::Unhealthy("unreachable".into()));
        w.server_ca.relation = None;
        let told = |w: &World| done(crate::decide::next(w)).to_string();
        let sick = "blocked UnHealthy with 3 known peers: etcd/2 (10.0.0.3) unreachable; ";
        assert!(told(&w).starts_with(sick) && told(&w).contains("; Missing relation to "), "{}", told(&w));
        let serde_json::Value::Object(values) = serde_json::json!({"port": 0}) else { panic!() };
        w.options = crate::options::Options::parse(&values);
        assert!(told(&w).starts_with(sick) && told(&w).contains("; port: 0 is not a port"), "{}", told(&w));
        w.etcd.rivals.insert("etcd/1".parse().unwrap());
        assert!(told(&w).starts_with("blocked etcd/0 and etcd/1 each serve as a separate cluster"));
    }

    /// The disk is full.
    #[test]
    fn what_only_serves_the_operators_shell_hides_no_status() {
        let mut w = settled(0, &three());
        w.host.tls.shell_profile = None;
        w.attempts.failed.insert(StepKind::WriteShellProfile, "no space left on device".into());
        assert_eq!(done(crate::decide::next(&w)).to_string(), "active Healthy with 3 known peers");
    }

    #[test]
    fn an_alarm_is_reported_before_anything_else() {
        let mut w = settled(0, &three());
        let wrong = Reason::from(OptionReason::Invalid {
            errors: "port: 0 is not a port; accepted: 1 to 65535".into(),
            summary: Short::new("port: 0 is invalid"),
        });
        assert_eq!(alarm_first(&w, wrong.clone()), wrong);
        w.etcd.alarms = Reading::Known(vec![Alarm { member: Some(MemberId(100)), kind: AlarmKind::NoSpace }]);
        let told = alarm_first(&w, wrong).status().to_string();
        let full = "blocked NOSPACE alarm: the database is full and rejects writes; run the maintain action";
        assert_eq!(told, format!("{full}; port: 0 is not a port; accepted: 1 to 65535"));
        assert!(!alarm_first(&w, healthy(&w)).to_string().contains("Healthy"));
    }

    #[test]
    fn corrupt_data_is_reported_before_a_full_database() {
        let mut w = settled(0, &three());
        let raised = [AlarmKind::NoSpace, AlarmKind::Corrupt].map(|kind| Alarm { member: None, kind });
        w.etcd.alarms = Reading::Known(raised.into());
        let told = "blocked CORRUPT alarm: members disagree about the data; to find out which member has \
            diverged: juju run etcd/0 checkup --wait=30m";
        assert_eq!(done(crate::decide::next(&w)).to_string(), told);
    }

    /// The disk is full, too.
    #[test]
    fn a_lost_quorum_is_reported_before_other_trouble() {
        let mut w = settled(0, &three());
        w.options.as_mut().unwrap().heartbeat_interval_ms = 150;
        w.attempts.failed.insert(StepKind::WriteConfig, "no space left on device".into());
        w.etcd.membership = Membership::Unconfirmed { cause: "timed out".into(), last_known: three() };
        let told = alarm_first(&w, reason_of(crate::decide::next(&w))).status().to_string();
        assert!(told.starts_with("blocked UnHealthy with 3 known peers: no quorum; timed out; "), "{told}");
        assert!(told.ends_with("; no space left on device; the next hook will retry"), "{told}");
        w.etcd.own_server = OwnServer::Down;
        let down = Reason::from(StartReason::VersionUnknown);
        assert_eq!(alarm_first(&w, down.clone()), down, "that comes first on this unit");
    }

    /// Its machine is lost, and the leader has not removed its member yet.
    #[test]
    fn a_departing_unit_hides_no_other_trouble() {
        let mut w = settled(0, &three());
        w.peers.leaving.insert("etcd/2".parse().unwrap());
        w.etcd.health.insert(MemberId(102), Health::Unhealthy("unreachable".into()));
        let told = |w: &World| done(crate::decide::next(w)).to_string();
        assert!(
            told(&w).starts_with("blocked etcd/2 (10.0.0.3) unreachable and being removed; "),
            "{}",
            told(&w)
        );
        w.etcd.health.insert(MemberId(101), Health::Unhealthy("unreachable".into()));
        assert!(told(&w).starts_with("blocked UnHealthy with 3 known peers: etcd/1 "), "{}", told(&w));
        w.etcd.health.insert(MemberId(101), Health::Healthy);
        w.etcd.alarms = Reading::Known(vec![Alarm { member: Some(MemberId(100)), kind: AlarmKind::NoSpace }]);
        assert!(told(&w).starts_with("blocked NOSPACE alarm: "), "{}", told(&w));
        w.etcd.alarms = Reading::Known(vec![]);
        let serde_json::Value::Object(values) = serde_json::json!({"port": 0}) else { panic!() };
        w.options = crate::options::Options::parse(&values);
        assert!(told(&w).starts_with("blocked port: 0 is not a port"), "{}", told(&w));
    }

    #[test]
    fn the_table_shows_the_most_urgent_warning_and_counts_the_others() {
        let mut w = settled(0, &three());
        w.options.as_mut().unwrap().bind_with_insecure_http = true;
        let OwnServer::Answering(own) = &mut w.etcd.own_server else { panic!() };
        own.db_size_bytes = 1800 << 20;
        own.db_in_use_bytes = own.db_size_bytes;
        assert_eq!(
            healthy(&w).status().summary.unwrap(),
            "Healthy with 3 known peers (database at 87% of its quota; compact it, or raise quota_backend_bytes) (+2 more)"
        );
    }

    #[test]
    fn a_crashing_member_is_offered_new_data_only_if_the_others_have_a_quorum() {
        let mut w = settled(0, &three());
        assert_eq!(crash_advice(&w), None);
        w.etcd.own_server = OwnServer::Down;
        w.etcd.health.insert(MemberId(100), Health::Unhealthy("unreachable".into()));
        w.host.server.service = Service::Failing("panic: index out of range".into());
        assert!(crash_advice(&w).unwrap().ends_with("juju run etcd/0 replace-data --wait=30m"));
        w.etcd.health.insert(MemberId(101), Health::Unhealthy("unreachable".into()));
        assert_eq!(crash_advice(&w), None);
    }
}
