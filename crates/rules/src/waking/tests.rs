//! A unit and its waking service through simulated time.

use std::time::Duration;

use etcd_charm_ports::etcd::{Alarm, Hold};

use super::WakeReason::{ChangedState, Deadline, KilledAction, NoRecord, Retry, UnfinishedWork};
use super::*;
use crate::decide::next;
use crate::decide::reports::publication;
use crate::event::Event;
use crate::hook_loop::{Directive, HookLoop};
use crate::reason::{HealthReason, Reason, Warning};
use crate::rig::worlds::{healthy, peer_of, reason_of, settled, three};
use crate::world::{Health, Membership, OwnServer, Service, World};

/// What a woken run does.
#[derive(Clone, Copy, PartialEq)]
enum Outcome {
    Succeeds,
    IsKilled,
    LosesWrites,
    AgentIsDown,
}

struct Unit {
    w: World,
    /// The status with which a full run ends.
    status: Reason,
    outcome: Outcome,
    record: RunRecord,
    schedule: Schedule,
    uptime_s: u64,
}

impl Unit {
    /// A healthy member after a successful hook.
    fn new() -> Unit {
        let mut w = settled(0, &three());
        w.host.server.lifetime.is_retried = true;
        w.etcd.versions = three().iter().map(|member| (member.id, "3.5.0".parse().unwrap())).collect();
        let (record, schedule) = Default::default();
        let mut unit =
            Unit { w, status: healthy(3), outcome: Outcome::Succeeds, record, schedule, uptime_s: 1000 };
        unit.run(Caller::Hook, Event::UpdateStatus);
        unit
    }

    fn begin(&mut self, caller: Caller, event: Event) {
        self.record.notice_kill();
        self.record.begin(caller, &event, self.uptime_s);
        self.w.juju.event = event;
    }

    fn run(&mut self, caller: Caller, event: Event) {
        self.begin(caller, event);
        self.record.add_full_run(FullRun::of(&self.w, &self.status), self.uptime_s);
        self.record.end(true);
    }

    fn kill_action(&mut self) {
        self.begin(Caller::Operator, Event::Action("restore".into()));
    }

    /// Lets time pass, and returns the attempts to wake the unit, each with the seconds until it.
    fn pass(&mut self, seconds: u64) -> Vec<(u64, WakeReason)> {
        let step_s = CHECK_INTERVAL.as_secs();
        (1..=seconds / step_s).filter_map(|count| Some((count * step_s, self.check(step_s)?))).collect()
    }

    fn check(&mut self, step_s: u64) -> Option<WakeReason> {
        self.uptime_s += step_s;
        self.w.now_s += step_s;
        self.w.host.server.lifetime.up_s += step_s;
        self.record.notice_kill();
        self.record.notice_etcd(EtcdProcess::of(&self.w.host));
        let check = Check::of(&self.w.host, &self.w.etcd, self.w.now_s);
        let now = Moment { uptime_s: self.uptime_s, now_s: self.w.now_s };
        let reason = self.schedule.decide(&self.record, &check, now)?;
        match self.outcome {
            Outcome::Succeeds => self.run(Caller::Waker, Event::Woken(reason)),
            Outcome::IsKilled => self.begin(Caller::Waker, Event::Woken(reason)),
            Outcome::LosesWrites => {
                self.run(Caller::Waker, Event::Woken(reason));
                self.record.notice_failed_waking(self.record.runs - 1);
            }
            Outcome::AgentIsDown => {
                self.schedule.has_not_run(self.uptime_s);
                return Some(reason);
            }
        }
        self.schedule.has_run(reason, self.uptime_s);
        Some(reason)
    }

    fn set_other_member(&mut self, health: Health) {
        self.w.etcd.health.insert(three()[2].id, health);
    }

    fn set_etcd(&mut self, is_running: bool) {
        let server = &mut self.w.host.server;
        server.service = if is_running { Service::Running } else { Service::Stopped };
        server.lifetime.is_retried = is_running;
        server.lifetime.up_s = 0;
        self.w.etcd.own_server = OwnServer::Down;
    }

    fn add_alarm(&mut self, alarm: Alarm) {
        let OwnServer::Answering(status) = &mut self.w.etcd.own_server else { panic!() };
        status.errors.push(format!("memberID:{} alarm:{} ", alarm.member.unwrap().0, alarm.kind));
    }
}

fn down() -> Health {
    Health::Unhealthy("unreachable".into())
}

#[test]
fn a_healthy_unit_is_not_woken_for_changing_figures_or_the_daily_check() {
    let mut unit = Unit::new();
    let OwnServer::Answering(status) = &mut unit.w.etcd.own_server else { panic!() };
    status.revision += 1000;
    status.db_size_bytes += 1 << 20;
    assert_eq!(unit.pass(3 * 86_400), []);
}

#[test]
fn a_change_for_better_or_worse_must_last_for_two_checks() {
    let mut unit = Unit::new();
    unit.set_other_member(down());
    assert_eq!(unit.pass(10), []);
    unit.set_other_member(Health::Healthy);
    assert_eq!(unit.pass(60), []);
    for health in [down(), Health::Healthy] {
        unit.set_other_member(health);
        assert_eq!(unit.pass(60), [(20, ChangedState)]);
    }
}

#[test]
fn a_server_that_keeps_restarting_is_a_change_although_it_responds() {
    let mut unit = Unit::new();
    unit.w.host.server.lifetime.restarts = 20;
    unit.w.host.server.lifetime.up_s = 0;
    assert_eq!(unit.pass(20), [(20, ChangedState)]);
}

#[test]
fn a_state_that_keeps_changing_gets_one_run_in_five_minutes() {
    let mut unit = Unit::new();
    let mut flap = |seconds: u64| -> usize {
        let states = [down(), Health::Healthy].into_iter().cycle().take(seconds as usize / 30);
        let runs = states.map(|health| {
            unit.set_other_member(health);
            unit.pass(30).len()
        });
        runs.sum()
    };
    flap(900);
    assert!((10..=12).contains(&flap(3600)));
    unit.pass(900);
    unit.set_other_member(down());
    assert_eq!(unit.pass(20), [(20, ChangedState)], "a calm period ends the slowdown");
}

#[test]
fn a_deadline_wakes_once() {
    let mut unit = Unit::new();
    unit.w.host.daemons.waiting_log_s = Some(unit.w.now_s + 95 - crate::world::backups::WAITING_S);
    unit.run(Caller::Hook, Event::UpdateStatus);
    assert_eq!(unit.pass(3600), [(100, Deadline)], "a deadline that stays due is no reason");
}

#[test]
fn each_kind_of_problem_is_tried_four_times_whatever_its_figures() {
    let mut unit = Unit::new();
    let warned = |percent| Reason::Healthy { voters: 3, warnings: vec![Warning::Filling { percent }] };
    let four = [(30, Retry), (90, Retry), (210, Retry), (450, Retry)];
    for (status, runs) in [
        (warned(85), &four[..]),
        (warned(86), &[]),
        (HealthReason::NoSpace.into(), &four),
        (HealthReason::NoSpace.into(), &[]),
        (Reason::Healthy { voters: 3, warnings: vec![Warning::PlainHttp] }, &[]),
        (warned(88), &four),
    ] {
        unit.status = status;
        unit.run(Caller::Hook, Event::UpdateStatus);
        assert_eq!(unit.pass(3600), runs, "{}", unit.status);
    }
}

#[test]
fn woken_runs_that_alternate_between_two_problems_end() {
    let mut unit = Unit::new();
    let problems = [HealthReason::NoSpace, HealthReason::NoSpaceRecovering].map(Reason::from);
    unit.status = problems[0].clone();
    unit.run(Caller::Hook, Event::UpdateStatus);
    let mut runs = 0;
    for _ in 0..1000 {
        unit.status = problems[(runs + 1) % 2].clone();
        runs += unit.pass(10).len();
    }
    assert_eq!(runs, 8);
}

#[test]
fn an_interrupted_run_is_repeated_four_times_although_a_lasting_problem_has_no_retries_left() {
    let mut unit = Unit::new();
    unit.status = HealthReason::NoSpace.into();
    unit.run(Caller::Hook, Event::UpdateStatus);
    unit.pass(3600);
    unit.outcome = Outcome::IsKilled;
    unit.set_other_member(down());
    let reasons = unit.pass(7200).into_iter().map(|(_, reason)| reason);
    assert_eq!(Vec::from_iter(reasons), [&[ChangedState][..], &[UnfinishedWork; 4]].concat());
}

#[test]
fn a_woken_run_that_is_killed_uses_one_of_the_four() {
    let mut unit = Unit::new();
    unit.status = HealthReason::NoSpace.into();
    unit.run(Caller::Hook, Event::UpdateStatus);
    unit.outcome = Outcome::IsKilled;
    assert_eq!(
        unit.pass(7200),
        [(30, Retry), (90, UnfinishedWork), (210, UnfinishedWork), (450, UnfinishedWork)]
    );
}

#[test]
fn a_killed_action_is_followed_at_once_even_if_it_stopped_etcd_and_the_clock_has_jumped() {
    let mut unit = Unit::new();
    unit.pass(10);
    unit.kill_action();
    unit.set_etcd(false);
    unit.w.now_s += 86_400;
    assert_eq!(unit.pass(600), [(10, KilledAction)]);
}

#[test]
fn an_agent_that_does_not_respond_is_asked_again_and_costs_no_retry() {
    let mut unit = Unit::new();
    unit.begin(Caller::Bystander, Event::Action("snapshot".into()));
    unit.outcome = Outcome::AgentIsDown;
    let attempts = unit.pass(200).into_iter().map(|(after_s, _)| after_s);
    assert_eq!(Vec::from_iter(attempts), [10, 20, 40, 80, 140, 200]);
    unit.outcome = Outcome::Succeeds;
    assert_eq!(unit.pass(600), [(60, UnfinishedWork)]);

    unit.kill_action();
    unit.outcome = Outcome::AgentIsDown;
    unit.pass(200);
    unit.outcome = Outcome::Succeeds;
    assert_eq!(unit.pass(600), [(10, KilledAction)], "a killed action may be blocking writes");
}

#[test]
fn after_a_jump_of_the_clock_nothing_is_woken_for_five_minutes() {
    let mut unit = Unit::new();
    unit.pass(10);
    unit.w.now_s -= 3600;
    unit.set_other_member(down());
    assert_eq!(unit.pass(600), [(310, ChangedState)]);
}

#[test]
fn without_the_record_of_a_full_run_the_unit_is_woken_once_after_a_hook() {
    let mut unit = Unit::new();
    unit.record = RunRecord::default();
    assert_eq!(unit.pass(600), [], "a hook may have failed before the boot");
    unit.begin(Caller::Hook, Event::UpdateStatus);
    unit.record.end(true);
    assert_eq!(unit.pass(600), [(10, NoRecord)]);
}

#[test]
fn no_reason_outranks_a_failed_hook_or_a_departure() {
    let fail = |unit: &mut Unit| {
        unit.begin(Caller::Hook, Event::Detaching("data-storage-detaching".into()));
        unit.record.end(false);
    };
    let kill = |unit: &mut Unit| unit.begin(Caller::Hook, Event::Look("config-changed".into()));
    let leave = |unit: &mut Unit| unit.run(Caller::Hook, Event::Leaving("db-relation-departed".into()));
    let causes: [fn(&mut Unit); 3] = [fail, kill, leave];
    for (cause, ends_with_hook) in causes.into_iter().zip([true, true, false]) {
        let mut unit = Unit::new();
        cause(&mut unit);
        unit.run(Caller::Operator, Event::UpdateStatus);
        unit.kill_action();
        unit.set_other_member(down());
        assert_eq!(unit.pass(3600), []);
        unit.run(Caller::Hook, Event::Look("config-changed".into()));
        unit.set_other_member(Health::Healthy);
        assert_eq!(unit.pass(60).len(), usize::from(ends_with_hook));
    }
}

#[test]
fn etcd_that_was_stopped_by_hand_must_run_for_five_minutes_unless_a_run_takes_over() {
    let stopped = || {
        let mut unit = Unit::new();
        unit.set_etcd(false);
        assert_eq!(unit.pass(86_400), []);
        unit
    };
    let mut unit = stopped();
    unit.set_etcd(true);
    assert_eq!(unit.pass(290), []);
    unit.set_etcd(true);
    assert_eq!(unit.pass(600), [(300, ChangedState)], "a server that exits begins its five minutes again");

    let mut unit = stopped();
    for has_succeeded in [true, false] {
        unit.begin(Caller::Bystander, Event::Action("snapshot".into()));
        unit.record.end(has_succeeded);
        assert_eq!(unit.pass(600), [], "a nightly job must not start etcd");
    }
    unit.kill_action();
    assert_eq!(unit.pass(60), [(10, KilledAction)]);
}

#[test]
fn a_stop_by_hand_ends_the_retries_of_an_interrupted_run() {
    let mut unit = Unit::new();
    unit.begin(Caller::Waker, Event::Woken(ChangedState));
    unit.outcome = Outcome::IsKilled;
    assert_eq!(unit.pass(30), [(10, UnfinishedWork)]);
    unit.set_etcd(false);
    assert_eq!(unit.pass(3600), []);
}

#[test]
fn a_woken_run_whose_writes_are_lost_is_repeated_four_times() {
    let mut unit = Unit::new();
    unit.outcome = Outcome::LosesWrites;
    unit.set_other_member(down());
    let reasons = unit.pass(7200).into_iter().map(|(_, reason)| reason);
    assert_eq!(Vec::from_iter(reasons), [&[ChangedState][..], &[UnfinishedWork; 4]].concat());
}

#[test]
fn planned_work_on_another_unit_is_no_reason_until_it_is_overdue() {
    let other = || "etcd/2".parse().unwrap();
    let mut unit = Unit::new();
    unit.set_other_member(down());
    unit.w.etcd.maintained_by = Some(other());
    assert_eq!(unit.pass(600), [(200, ChangedState)]);

    let mut unit = Unit::new();
    unit.set_other_member(down());
    unit.w.etcd.restart_holders.insert(other(), Duration::from_secs(170));
    assert_eq!(unit.pass(60), []);
    unit.w.etcd.restart_holders.insert(other(), Duration::from_secs(190));
    assert_eq!(unit.pass(60), [(20, ChangedState)]);

    let mut unit = Unit::new();
    Hold { quorum: 2, awaited: [1].into() }.alarms().for_each(|alarm| unit.add_alarm(alarm));
    assert_eq!(unit.pass(600), [(200, ChangedState)]);
}

/// This unit's member has lost both others.
fn without_quorum(event: Event) -> World {
    let mut w = settled(0, &three());
    w.juju.event = event;
    let published = peer_of(&w.unit).record.write(&Default::default());
    w.juju.peers.own = published.into_iter().filter_map(|(key, value)| Some((key, value?))).collect();
    w.etcd.membership = Membership::Unconfirmed { cause: "timed out".into(), last_known: three() };
    w.etcd.health = three().iter().map(|member| (member.id, down())).collect();
    w
}

#[test]
fn without_a_quorum_a_woken_run_publishes_only_after_a_killed_action_or_for_its_own_damage() {
    assert!(publication::is_withheld(&without_quorum(Event::Woken(UnfinishedWork))));
    assert!(publication::is_withheld(&without_quorum(Event::Woken(ChangedState))));
    assert!(!publication::is_withheld(&without_quorum(Event::Woken(KilledAction))));
    assert!(!publication::is_withheld(&without_quorum(Event::UpdateStatus)));
    let mut damaged = without_quorum(Event::Woken(ChangedState));
    damaged.etcd.own_server = OwnServer::Down;
    damaged.host.server.service = Service::Failing("walpb: crc mismatch".into());
    damaged.host.server.damage = Some("its log has a wrong checksum");
    assert!(!publication::is_withheld(&damaged));
    let mut with_quorum = settled(0, &three());
    with_quorum.juju.event = Event::Woken(ChangedState);
    assert!(!publication::is_withheld(&with_quorum));
}

#[test]
fn a_woken_run_reports_members_that_are_down_without_waiting_for_them() {
    for (event, waits) in [(Event::UpdateStatus, true), (Event::Woken(ChangedState), false)] {
        let mut w = settled(0, &three());
        w.juju.event = event;
        w.etcd.health.insert(three()[2].id, down());
        let directive = HookLoop::default().follow(next(&w), &w, Duration::ZERO).unwrap();
        assert_eq!(directive != Directive::Finish(reason_of(next(&w))), waits);
    }
}
