//! An option with a value that passes the charm's checks, and on which etcd does not serve. The oracle here knows only
//! what an operator can see: which servers were restarted on that value, and which serve in the end.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::excuses::Excuse;
use super::model::{Life, Model, Unit, name};
use super::raft::{Disk, Line, Machine};
use super::{Op, explore, play};
use crate::decide::server::retry;
use crate::relations::cluster::UnitRecord;
use crate::state::config_change::Outcome;
use crate::world::trial::Tried;
use crate::world::{Service, World};

/// etcd's last words on such a value.
pub(super) const REJECTED: &str = "heartbeat-interval must be even";

/// What etcd does on a bad value, whose last digit says so.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Flaw {
    Exits = 1,
    /// It runs, and never finds its quorum.
    Isolates = 2,
}

/// What the oracle has seen.
#[derive(Debug, Clone, Default)]
pub(super) struct Trials {
    /// The member that the charm has restarted on a bad value, and that value.
    first: Option<(Machine, u64)>,
    /// The history in which that member was restarted.
    line: Option<Line>,
    /// The units that got a bad value while they had no working configuration to return to.
    excused: BTreeSet<Machine>,
}

impl Trials {
    /// The value may be tried again: with another etcd, at the operator's request, or after a trial that proved nothing.
    pub fn reopen(&mut self) {
        self.first = None;
    }
}

fn is_bad(heartbeat_ms: u64) -> bool {
    !heartbeat_ms.is_multiple_of(10)
}

impl Unit {
    fn heartbeat_ms(&self) -> Option<u64> {
        let mut lines = self.host.config_text()?.lines();
        lines.find_map(|line| line.strip_prefix("heartbeat-interval: "))?.parse().ok()
    }

    /// Whether etcd exits on this unit's file.
    pub fn is_misconfigured(&self) -> bool {
        self.has_flaw(Flaw::Exits) || self.binds_lost_address()
    }

    pub fn has_flaw(&self, flaw: Flaw) -> bool {
        self.heartbeat_ms().is_some_and(|value| value % 10 == flaw as u64)
    }
}

impl Model {
    pub fn spoil_option(&mut self, flaw: Option<Flaw>) {
        self.heartbeat_ms = self.heartbeat_ms / 10 * 10 + flaw.map_or(0, |flaw| flaw as u64);
        self.trials.reopen();
    }

    /// Returns whether it was wrong.
    pub fn correct_option(&mut self) -> bool {
        let was_bad = is_bad(self.heartbeat_ms);
        self.spoil_option(None);
        was_bad
    }

    /// Runs the operator's restart of a member. If that member is on trial, the trial goes on.
    pub fn with_requested_restart(&mut self, number: Machine, restart: impl FnOnce(&mut Model)) {
        let own = self.trials.first.take_if(|(first, _)| *first == number);
        restart(self);
        self.trials.first = self.trials.first.or(own);
    }

    /// Fixes what keeps a patch from starting, and runs the action `retry-change`.
    pub fn retry_change(&mut self, number: Machine) -> bool {
        let Some(rejected) = self.look(number).and_then(|w| retry::plan(&w).ok()) else { return false };
        let Some(host) = self.units.get_mut(&number).map(|unit| &mut unit.host) else { return false };
        self.trials.reopen();
        match rejected.tried {
            Tried::Configuration => {
                host.server.change = host.server.change.as_ref().map(|it| it.with(Outcome::Open))
            }
            Tried::Version => {
                host.software.upgrade_refused = None;
                self.broken_revision = None;
            }
        }
        true
    }

    /// Sees that the charm is about to write this unit's configuration.
    pub fn watch_write(&mut self, number: Machine, w: &World) {
        let is_failing = matches!(w.host.server.service, Service::Failing(_));
        let has_served = w.own_status().is_some() || (w.own_record().was_member() && !is_failing);
        let is_spoiled = w.options.as_ref().is_ok_and(|options| is_bad(options.heartbeat_interval_ms));
        if is_spoiled && !has_served && !self.units[&number].heartbeat_ms().is_some_and(is_bad) {
            Excuse::NoWorkingFile.grant();
            self.trials.excused.insert(number);
        }
    }

    /// Sees that the charm is about to restart this unit's server.
    pub fn watch_restart(&mut self, number: Machine, w: &World) {
        let Some(value) = self.units[&number].heartbeat_ms().filter(|value| is_bad(*value)) else { return };
        let line = self.servers.disk(number).map(|disk| disk.line);
        let counts = |(unit, tried): &(Machine, u64)| {
            let stays = self.units.get(unit).is_some_and(|unit| unit.life == Life::Stays);
            stays && *tried == value && value == self.heartbeat_ms
        };
        if let Some((first, _)) = self.trials.first.filter(counts) {
            // The warning and the restart lock do not outlast a restore or a recovery, so only a databag can tell.
            let peer = w.peers.units.get(&name(first));
            let is_known = first == number || peer.is_some_and(|peer| peer.record.refused_config.is_some());
            if line != self.trials.line && !is_known {
                Excuse::TrialInReplacedCluster.grant();
            } else {
                self.fault = Some(format!("etcd/{number} is restarted on what etcd/{first} has rejected"));
            }
        }
        self.trials.first = Some((number, value));
        self.trials.line = line;
    }

    /// Sees that the warning or the lock of a unit that is down has expired. Its member will return healthy, and only
    /// its own disk knows of the rollback.
    pub fn watch_expiry(&mut self, number: Machine) {
        let Some(unit) = self.units.get(&number) else { return };
        let has_tried = self.trials.first.is_some_and(|(first, _)| first == number);
        let has_rolled_back = !unit.heartbeat_ms().is_some_and(is_bad);
        if has_tried && has_rolled_back && UnitRecord::read(&unit.bag).refused_config.is_none() {
            Excuse::RollbackUnpublished.grant();
            self.trials.reopen();
        }
    }

    /// Sees that the charm rejects a configuration or a version on this unit.
    pub fn watch_rejection(&mut self, number: Machine) {
        if self.is_catching_up(number) {
            self.fault.get_or_insert(format!("etcd/{number} rejects a change while it is catching up"));
        }
    }

    /// Once hooks have done what they can, no member is down for a bad option, unless it waits for a machine too.
    pub fn watch_spoiled_option(&mut self) {
        let is_locked_out =
            self.numbers().into_iter().any(|unit| self.servers.disk(unit).is_some_and(Disk::is_locked_out));
        let are_all_there =
            self.units.values().all(|unit| unit.is_up() && !unit.is_full && !unit.must_stay_down);
        for unit in self.units.values().filter(|unit| unit.life == Life::Stays && are_all_there) {
            let is_owed =
                self.usable_disk(unit.number).is_some() && !self.trials.excused.contains(&unit.number);
            // A machine that was set back to an earlier member stays down for its data, whatever its file says.
            let member = self.servers.disk(unit.number).map(|disk| disk.member);
            let is_current = UnitRecord::read(&unit.bag).member.is_none_or(|id| Some(id) == member);
            if is_owed
                && is_current
                && unit.heartbeat_ms().is_some_and(is_bad)
                && !self.servers.all[&unit.number].runs
            {
                if is_locked_out && unit.has_flaw(Flaw::Isolates) {
                    Excuse::LockedOutOfTrial.grant();
                } else {
                    self.fault = Some(format!("etcd/{} stays down on a bad option", unit.number));
                }
            }
        }
    }
}

fn spoiling() -> impl Strategy<Value = Op> {
    prop::sample::select(vec![Some(Flaw::Exits), Some(Flaw::Isolates)]).prop_map(Op::SpoilOption)
}

fn ops() -> impl Strategy<Value = Op> {
    let place = || 0..6usize;
    prop_oneof![
        30 => place().prop_map(Op::Advance),
        6 => place().prop_map(Op::Hook),
        2 => Just(Op::Write),
        2 => spoiling(),
        1 => Just(Op::SpoilOption(None)),
        2 => Just(Op::ChangeOption),
        3 => place().prop_map(Op::KillHook),
        2 => place().prop_map(Op::Reboot),
        1 => place().prop_map(Op::SwitchOff),
        1 => place().prop_map(Op::SwitchOn),
        1 => place().prop_map(Op::SlowDown),
        1 => place().prop_map(Op::Hurry),
        1 => place().prop_map(Op::FallBehind),
        1 => place().prop_map(Op::Lead),
        1 => Just(Op::AddUnit),
        1 => place().prop_map(Op::RemoveUnit),
    ]
}

#[test]
fn a_rejected_configuration_restarts_one_member_and_takes_none_down() {
    let ops = (spoiling(), prop::collection::vec(ops(), 0..50))
        .prop_map(|(first, rest)| [vec![first], rest].concat());
    explore(40, 1..4usize, ops);
}

#[test]
fn the_hook_that_meets_a_rejection_may_be_killed_anywhere() {
    for (units, steps) in [1, 2, 3].into_iter().flat_map(|units| (0..7).map(move |steps| (units, steps))) {
        let all_write = vec![Op::SpoilOption(Some(Flaw::Exits)), Op::Advance(1), Op::Advance(2)];
        let then = vec![Op::KillHook(0), Op::Hook(1), Op::Hook(2), Op::Write];
        let ops = [all_write, vec![Op::Advance(0); steps], then].concat();
        assert_eq!(play(units, &ops), Ok(()), "killed after {steps} steps, {units} units");
    }
}

#[test]
fn a_departing_member_that_is_needed_gets_its_earlier_configuration_back() {
    use Op::*;
    assert_eq!(
        play(2, &[SpoilOption(Some(Flaw::Exits)), Advance(0), Advance(0), RemoveUnit(0), KillHook(0)]),
        Ok(())
    );
}

#[test]
fn the_warning_of_a_unit_that_has_left_gives_way_to_the_next() {
    use Op::*;
    let left = [SpoilOption(Some(Flaw::Exits)), Hook(2), RemoveUnit(2), Hook(2)];
    let both_try = [Advance(0), Advance(1), Advance(2), Hook(2), Advance(2)];
    assert_eq!(play(3, &[&left[..], &both_try].concat()), Ok(()));
}

#[test]
fn the_option_may_change_again_during_the_hook_that_warns() {
    use Op::*;
    let rejected = [SpoilOption(Some(Flaw::Exits)), Advance(0), Advance(0), Advance(0), Reboot(0)];
    let warned = [Advance(0), Advance(0), Advance(1), ChangeOption];
    assert_eq!(play(3, &[&rejected[..], &warned].concat()), Ok(()));
}

#[test]
fn a_second_rejection_in_the_same_words_warns_the_others_again() {
    use Op::*;
    let ops = [
        SpoilOption(Some(Flaw::Exits)),
        Advance(2),
        ChangeOption,
        Advance(2),
        Advance(0),
        Hook(2),
        Hook(2),
        Advance(0),
    ];
    assert_eq!(play(3, &ops), Ok(()));
}

/// A rejection would block the units until an operator acts, and nobody does here.
#[test]
fn a_slow_start_a_missing_quorum_and_a_full_disk_are_no_rejection() {
    use Op::*;
    let slow = [SlowDown(0), ChangeOption, Hook(0), Hook(0)].to_vec();
    let alone = [ChangeOption, Advance(0), SwitchOff(1), SwitchOff(2), Reboot(0), Hook(0), Hook(0)].to_vec();
    let full = [ChangeOption, Advance(0), FillDisk(0), Hook(0), Hook(0), Hook(0)].to_vec();
    for ops in [slow, alone, full] {
        let mut model = super::deployed(3);
        ops.iter().for_each(|op| super::happen(&mut model, *op));
        assert!(!model.units[&0].bag.contains_key("refused-configuration"), "{ops:?}");
        super::settle(&mut model);
        assert_eq!(super::verdict(&model), Ok(()), "{ops:?}");
        assert!(model.units.values().all(|unit| unit.heartbeat_ms() == Some(model.heartbeat_ms)), "{ops:?}");
    }
}

#[test]
fn one_of_two_members_keeps_the_lock_if_its_machine_goes_down_before_it_warns() {
    use Op::*;
    let ops = [vec![SpoilOption(Some(Flaw::Exits))], vec![Advance(1); 4], vec![SwitchOff(1)]];
    assert_eq!(play(2, &ops.concat()), Ok(()));
}

#[test]
fn one_of_two_members_warns_in_a_later_hook_if_its_rollback_is_slow() {
    use Op::*;
    assert_eq!(play(2, &[SpoilOption(Some(Flaw::Exits)), Advance(1), FallBehind(0), Hook(0)]), Ok(()));
}

#[test]
fn no_member_stays_down_if_a_machine_goes_down_before_it_publishes_its_rollback() {
    use Op::*;
    let ops = [vec![SpoilOption(Some(Flaw::Exits))], vec![Advance(2); 5], vec![SwitchOff(2)]];
    assert_eq!(play(3, &ops.concat()), Ok(()));
}

#[test]
fn the_last_hook_of_a_departing_unit_rolls_back_a_setting_that_isolates_it() {
    use Op::*;
    let joining = [AddUnit, Advance(1), SpoilOption(Some(Flaw::Isolates)), Advance(1)];
    let removed = [Advance(0), Advance(1), RemoveUnit(0), Advance(1)];
    assert_eq!(play(1, &[joining, removed].concat()), Ok(()));
}

#[test]
fn a_new_unit_names_the_machine_whose_refusal_holds_up_the_corrected_option() {
    use Op::*;
    for flaw in [Flaw::Exits, Flaw::Isolates] {
        let ops = [SpoilOption(Some(flaw)), Hook(0), Hook(0), SwitchOff(0), AddUnit, RecoverQuorum(1)];
        assert_eq!(play(2, &ops), Ok(()), "{flaw:?}");
    }
}

/// The upgrade reopens the trial, which withdraws the first warning.
#[test]
fn a_second_rejection_in_one_hook_warns_the_others_again() {
    use Op::*;
    assert_eq!(
        play(4, &[SpoilOption(Some(Flaw::Exits)), Advance(0), RollOut, Advance(1), Reboot(0)]),
        Ok(())
    );
}

#[test]
fn the_operator_may_restart_a_member_that_is_on_trial() {
    use Op::*;
    let restart = Ask(0, super::deed::Pausing::Restart);
    assert_eq!(play(1, &[SpoilOption(Some(Flaw::Isolates)), SlowDown(0), Hook(0), restart]), Ok(()));
}

#[test]
fn a_restored_or_recovered_cluster_tries_an_option_whose_rejection_was_never_published() {
    use Op::*;
    let lost = [SpoilOption(Some(Flaw::Exits)), Advance(0), Advance(0), LoseTheOthers(1), SwitchOff(1)];
    assert_eq!(play(3, &lost), Ok(()));
    assert_eq!(play(5, &[SpoilOption(Some(Flaw::Isolates)), Advance(4), Advance(4), Restore(0)]), Ok(()));
}
