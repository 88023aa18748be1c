//! Members that an operator pauses or restarts.

use etcd_charm_ports::etcd::{AlarmKind, Member, MemberId, quota_bytes};

use super::verdict::{Verdict, confirmed, demand};
use super::{actions, data, members};
use crate::step::Step;
use crate::world::{Service, World};

fn enforce(w: &World, verdict: Verdict) {
    if let Err(fault) = verdict {
        panic!("{fault}\nin: {w:?}");
    }
}

/// The action `pause` stops this unit's server.
pub(crate) fn enforce_pause(w: &World, is_forced: bool, leader_candidates: &[MemberId]) {
    enforce(w, check_pause(w, is_forced, leader_candidates));
}

fn check_pause(w: &World, is_forced: bool, leader_candidates: &[MemberId]) -> Verdict {
    if is_forced && w.event.is_leaving() && confirmed(w).is_err() {
        demand(w.host.half_done().is_none(), "something else is under way")?;
        data::check_whole(w)?;
    } else {
        data::check_restart(w)?;
    }
    demand(is_forced || !members::is_needed(w), "the others have no quorum without this member")?;
    members::check_leader_candidates(w, leader_candidates)
}

/// The action `restart` asks for a rolling restart.
pub(crate) fn enforce_restart(w: &World) {
    enforce(w, check_restart(w));
}

fn check_restart(w: &World) -> Verdict {
    data::check_restart(w)?;
    check_step(w, &Step::RestartService)?;
    demand(w.host.server.service == Service::Running, "the charm may be keeping this server down")?;
    demand(!actions::is_replaced(w), "a restore has replaced this member's cluster")
}

pub(super) fn is_paused(w: &World) -> bool {
    w.host.server.is_paused && w.host.disk.owner.as_ref().is_none_or(|owner| w.is_mine(owner))
}

/// What no step may do while this member or another one is paused.
pub(super) fn check_step(w: &World, step: &Step) -> Verdict {
    let has_all = || demand(!lacks_a_paused_member(w), "another member is paused");
    let may_run = demand(!is_paused(w), "this member is paused");
    match step {
        Step::RestartService if restart_stops_no_writes(w) => may_run,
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

/// The others commit without this lagging member, or writes already fail and the restart applies a larger quota.
fn restart_stops_no_writes(w: &World) -> bool {
    let lags = w.own_status().is_some_and(|own| w.is_lagging(own.member));
    let is_full = w.etcd.alarms.known().into_iter().flatten().any(|alarm| alarm.kind == AlarmKind::NoSpace);
    let is_larger = |wanted| w.own_record().quota.is_none_or(|own| quota_bytes(wanted) > quota_bytes(own));
    let raises_quota = w.host.server.restart_due.is_some()
        && w.options.as_ref().is_ok_and(|options| is_larger(options.quota_backend_bytes));
    (lags && !members::is_needed(w)) || (is_full && raises_quota)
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::Next;
    use crate::event::{Event, LeavingHook};
    use crate::rig::check::verdict;
    use crate::rig::worlds::{settled, three};
    use crate::world::{Health, Membership, OwnServer, SetAside};

    #[track_caller]
    fn assert_objects(verdict: Verdict, words: &str) {
        let fault = verdict.unwrap_err();
        assert!(fault.contains(words), "{fault}");
    }

    fn beside_a_pause() -> World {
        let mut w = settled(0, &three());
        w.etcd.health.insert(MemberId(101), Health::Unhealthy("unreachable".into()));
        w.peers.units.get_mut(&"etcd/1".parse().unwrap()).unwrap().record.is_paused = true;
        w
    }

    #[test]
    fn only_a_forced_pause_may_end_the_quorum() {
        let mut w = settled(0, &three());
        assert_eq!(check_pause(&w, false, &[MemberId(101)]), Ok(()));
        w.etcd.membership = Membership::Unconfirmed { cause: "timed out".into(), last_known: three() };
        for mut w in [w, beside_a_pause(), settled(0, &three()[..2]), settled(0, &three()[..1])] {
            assert_objects(check_pause(&w, false, &[]), "no quorum without this member");
            assert_eq!(check_pause(&w, true, &[]), Ok(()));
            w.event = Event::Leaving(LeavingHook::Stop);
            match w.members() {
                Some(_) => assert_objects(check_pause(&w, true, &[]), "a leaving unit"),
                None => assert_eq!(check_pause(&w, true, &[]), Ok(())),
            }
        }
        assert_objects(check_pause(&beside_a_pause(), true, &[MemberId(101)]), "healthy voter");
    }

    #[test]
    fn no_hook_starts_a_paused_member_or_moves_its_data() {
        let mut w = settled(0, &three());
        w.host.server.is_paused = true;
        assert_eq!(verdict(&w, &Next::Do(Step::EndPause)), Ok(()), "its server still runs");
        w.etcd.own_server = OwnServer::Down;
        w.host.disk.runs_in = None;
        assert_objects(verdict(&w, &Next::Do(Step::EndPause)), "only an operator resumes");
        let aside = Step::MoveDataAside { why: SetAside::ClusterRestored, place: w.host.disk.place.clone() };
        for step in [Step::StartService, Step::RestartService, aside] {
            assert_objects(verdict(&w, &Next::Do(step)), "this member is paused");
        }
    }

    #[test]
    fn nobody_restarts_or_joins_beside_a_paused_member() {
        let join = Step::AddLearner { peer_url: "https://10.0.0.1:2380".into() };
        for step in [Step::RestartService, Step::Defragment, join] {
            assert_objects(verdict(&beside_a_pause(), &Next::Do(step)), "another member is paused");
        }
        assert_objects(check_restart(&beside_a_pause()), "another member is paused");
    }

    #[test]
    fn the_action_restart_starts_no_server_that_is_down() {
        let mut w = settled(0, &three());
        assert_eq!(check_restart(&w), Ok(()));
        w.host.server.service = Service::Stopped;
        assert_objects(check_restart(&w), "keeping this server down");
    }

    #[test]
    fn a_full_database_justifies_a_restart_beside_a_pause_only_with_a_larger_quota() {
        use crate::world::{Reading, RestartDue};
        let mut w = beside_a_pause();
        let alarm = etcd_charm_ports::etcd::Alarm { member: None, kind: AlarmKind::NoSpace };
        w.etcd.alarms = Reading::Known(vec![alarm]);
        w.host.server.restart_due = Some(RestartDue::default());
        w.peers.own.insert("quota-backend-bytes".to_owned(), "0".to_owned());
        w.options.as_mut().unwrap().quota_backend_bytes = 1 << 30;
        assert_objects(check_step(&w, &Step::RestartService), "another member is paused");
        w.options.as_mut().unwrap().quota_backend_bytes = 4 << 30;
        assert_eq!(check_step(&w, &Step::RestartService), Ok(()));
    }
}
