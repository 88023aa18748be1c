//! The rule and its invariants in the checker, on the same worlds.

use etcd_charm_ports::etcd::Alarm;

use super::*;
use crate::decide::reports::diagnosis::Diagnosis;
use crate::decide::reports::publication::publication;
use crate::relations::cluster::UnitRecord;
use crate::rig::check::verdict;
use crate::rig::worlds::{answer_ports, done, fill_database, settled, three};
use crate::world::{Health, Membership, Reading};

/// The default quota is 2048 MiB, and unit 0 has the raft leader.
fn full(own: u32, in_use_mib: i64) -> World {
    let mut w = settled(own, &three());
    fill_database(&mut w, 2048, in_use_mib);
    w.attempts.done.insert(StepKind::MeasureFullDatabase);
    w
}

fn resize(w: &mut World, member: u64, mib: u64) {
    w.etcd.full_database.as_mut().unwrap().file_bytes.insert(MemberId(member), mib << 20);
}

fn lose_last_member(w: &mut World, ports: PortAnswer) {
    w.etcd.health.insert(MemberId(102), Health::Unhealthy("unreachable".into()));
    w.etcd.full_database.as_mut().unwrap().file_bytes.remove(&MemberId(102));
    answer_ports(w, ports, ports);
}

/// The rule takes the step in `w`. After each change it does not, and the checker would object.
#[track_caller]
fn assert_prevented(w: &World, step: Step, changes: &[fn(&mut World)]) {
    let common: [fn(&mut World); 4] = [
        |w| {
            let kinds = [AlarmKind::NoSpace, AlarmKind::Corrupt];
            w.etcd.alarms = Reading::Known(kinds.map(|kind| Alarm { member: None, kind }).to_vec());
        },
        |w| w.etcd.alarms = Reading::Unknown("timed out".into()),
        |w| w.etcd.membership = Membership::Unconfirmed { cause: "timed out".into(), last_known: three() },
        |w| lose_last_member(w, PortAnswer::Open),
    ];
    let decision = Next::Do(step);
    assert_eq!(crate::decide::next(w), decision);
    for (at, change) in changes.iter().chain(&common).enumerate() {
        let mut w = w.clone();
        change(&mut w);
        assert_eq!(end_alarm(&w), None, "{at}");
        assert!(verdict(&w, &decision).is_err(), "{at}");
    }
}

#[test]
fn only_the_history_of_kubernetes_is_compacted() {
    let w = full(2, 2000);
    let changes: [fn(&mut World); 3] = [
        |w| w.etcd.full_database.as_mut().unwrap().is_compacted_by_kubernetes = Reading::Known(false),
        |w| {
            w.etcd.full_database.as_mut().unwrap().is_compacted_by_kubernetes =
                Reading::Unknown("denied".into())
        },
        |w| w.host.member.no_space.compacted_s = Some(w.now_s - 3599),
    ];
    assert_prevented(&w, Step::CompactFullDatabase, &changes);
}

#[test]
fn the_space_in_use_is_measured_once_and_health_still_names_the_alarm() {
    let mut w = full(1, 2000);
    w.host.member.no_space.compacted_s = Some(w.now_s);
    assert_eq!(end_alarm(&w), None);
    w.attempts.done.clear();
    assert_prevented(&w, Step::MeasureFullDatabase, &[]);
    assert!(Diagnosis::of(&w, None).status.unwrap().to_string().starts_with("NOSPACE alarm"));
}

#[test]
fn a_member_is_defragmented_if_that_helps_and_at_most_once_an_hour() {
    let mut w = full(1, 1600);
    w.etcd.full_database.as_mut().unwrap().is_compacted_by_kubernetes = Reading::Known(false);
    w.host.member.no_space.defragmented_s = Some(w.now_s - 3600);
    let changes: [fn(&mut World); 2] = [
        |w| w.now_s -= 1,
        |w| {
            let OwnServer::Answering(own) = &mut w.etcd.own_server else { panic!() };
            own.db_in_use_bytes = 1650 << 20;
        },
    ];
    assert_prevented(&w, Step::DefragmentFullDatabase, &changes);
}

/// A unit whose member has grown again since its defragmentation, before which this much was in use.
fn regrown(own: u32, before_mib: u64, in_use_mib: i64) -> World {
    let mut w = full(own, in_use_mib);
    w.host.member.no_space.defragmented_s = Some(w.now_s - 60);
    w.host.member.no_space.in_use_before_defrag_bytes = Some(before_mib << 20);
    w
}

#[test]
fn a_member_is_defragmented_again_once_its_data_has_shrunk_by_a_tenth_of_the_quota() {
    let w = regrown(1, 1005, 800);
    let changes: [fn(&mut World); 2] =
        [|w| fill_database(w, 2048, 801), |w| w.host.member.no_space.in_use_before_defrag_bytes = None];
    assert_prevented(&w, Step::DefragmentFullDatabase, &changes);
    assert_eq!(status(&w), HealthReason::NoSpaceRecovering);
}

#[test]
fn a_recent_defragmentation_delays_neither_a_compaction_nor_a_measurement() {
    let mut w = regrown(1, 1600, 1600);
    w.attempts.done.clear();
    assert_eq!(end_alarm(&w), Some(Next::Do(Step::CompactFullDatabase)));
    w.host.member.no_space.compacted_s = Some(w.now_s);
    assert_eq!(end_alarm(&w), Some(Next::Do(Step::MeasureFullDatabase)));
}

#[test]
fn the_raft_leader_claims_no_recovery_while_a_follower_has_to_wait() {
    let follower = regrown(1, 800, 800);
    let (_, changes) = publication(&follower, "token").unit.remove(0);
    let databag = changes.into_iter().filter_map(|(key, value)| Some((key, value?))).collect();
    let mut leader = full(0, 800);
    leader.peers.units.get_mut(&follower.unit).unwrap().record.defragmented_full_s =
        UnitRecord::read(&databag).defragmented_full_s;
    assert!(Reason::from(status(&leader)).to_string().ends_with("within the last hour"));
    leader.now_s += 3600;
    assert_eq!(status(&leader), HealthReason::NoSpaceRecovering);
}

#[test]
fn a_defragmented_member_claims_no_recovery_while_another_has_too_much_data() {
    let mut w = full(1, 1500);
    resize(&mut w, 101, 1500);
    assert_eq!(status(&w), HealthReason::NoSpaceRecovering);
    w.etcd.full_database.as_mut().unwrap().in_use_bytes.insert(MemberId(100), 1700 << 20);
    assert_eq!(status(&w), HealthReason::NoSpace);
}

#[test]
fn members_take_turns_with_the_raft_leader_last() {
    let mut worlds = [0, 1, 2].map(|own| full(own, 20));
    for turn in [1, 2, 0] {
        for (own, w) in (0..).zip(&mut worlds) {
            assert_eq!(end_alarm(w), (own == turn).then_some(Next::Do(Step::DefragmentFullDatabase)));
            resize(w, 100 + turn, 20);
        }
    }
}

#[test]
fn the_alarm_is_disarmed_once_every_running_member_fits_its_own_quota() {
    let mut w = settled(0, &three());
    fill_database(&mut w, 1000, 1000);
    lose_last_member(&mut w, PortAnswer::Silent);
    let changes: [fn(&mut World); 3] = [
        |w| resize(w, 101, 1650),
        |w| w.peers.units.get_mut(&"etcd/1".parse().unwrap()).unwrap().record.quota = Some(1 << 30),
        |w| w.host.member.no_space.disarmed_s = Some(w.now_s - 3599),
    ];
    assert_prevented(&w, Step::DisarmNoSpace, &changes);
}

#[test]
fn a_failed_step_is_reported_after_the_alarm() {
    let mut w = full(1, 20);
    w.attempts.failed.insert(StepKind::DefragmentFullDatabase, "the disk is full".into());
    let message = Diagnosis::of(&w, None).status.unwrap().to_string();
    assert!(message.starts_with("NOSPACE alarm") && message.ends_with("the disk is full"), "{message}");
}

#[test]
fn the_warning_lasts_a_day() {
    let mut w = settled(0, &three());
    w.host.member.no_space.disarmed_s = Some(w.now_s - 86_399);
    assert!(done(crate::decide::next(&w)).message.contains("(database was full at "));
    assert_eq!(note_ends_s(&w), Some(w.now_s + 1));
    w.now_s += 1;
    assert_eq!(note(&w), None);
}

#[test]
fn the_status_says_why_the_alarm_remains() {
    let mut w = full(2, 2000);
    let shown = |w: &World| Reason::from(status(w)).to_string();
    assert_eq!(status(&w), HealthReason::NoSpace);
    w.host.member.no_space.compacted_s = Some(w.now_s);
    assert!(shown(&w).ends_with("too much data remains after a compaction"));
    w.etcd.full_database.as_mut().unwrap().is_compacted_by_kubernetes = Reading::Known(false);
    w.host.member.no_space.compacted_s = None;
    assert_eq!(status(&w), HealthReason::NoSpace);
    w.host.member.no_space.defragmented_s = Some(w.now_s);
    assert!(shown(&w).ends_with("within the last hour"));
}

#[test]
fn the_status_says_that_a_recovery_is_under_way_unless_something_prevents_it() {
    let mut w = full(0, 20);
    assert_eq!(status(&w), HealthReason::NoSpaceRecovering);
    lose_last_member(&mut w, PortAnswer::Open);
    let shown = Diagnosis::of(&w, None).status.unwrap().status().in_table().to_string();
    assert!(shown.contains("recovery is under way"), "{shown}");
    let obstacles: [fn(&mut World); 4] = [
        |w| fill_database(w, 2048, 2000),
        |w| w.host.member.no_space.defragmented_s = Some(w.now_s),
        |w| w.attempts.failed.extend([(StepKind::MeasureFullDatabase, "timed out".into())]),
        |w| w.peers.units.values_mut().next().unwrap().record.defrag_limit_bytes = Some(0),
    ];
    for (at, obstacle) in obstacles.iter().enumerate() {
        let mut w = w.clone();
        obstacle(&mut w);
        assert_ne!(status(&w), HealthReason::NoSpaceRecovering, "{at}");
    }
}
