//! An option with a value that passes the charm's checks, and on which etcd exits. The oracle here knows only what an
//! operator can see: which servers were restarted on that value, and which serve in the end.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::model::{Life, Model, Unit};
use super::raft::Machine;
use super::{Op, config, play};
use crate::world::{Service, World};

/// etcd's last words on such a value.
pub(super) const REJECTED: &str = "heartbeat-interval must be even";
/// After this many hooks on each unit, every member serves again.
const HOOKS_MAX: usize = 4;

/// What the oracle has seen.
#[derive(Debug, Clone, Default)]
pub(super) struct Trials {
    /// The member that the charm has restarted on a bad value, and that value.
    first: Option<(Machine, u64)>,
    /// The units that got a bad value while they had no working configuration to return to.
    excused: BTreeSet<Machine>,
    /// The first promise that was broken.
    pub fault: Option<String>,
}

fn is_bad(heartbeat_ms: u64) -> bool {
    heartbeat_ms % 2 == 1
}

impl Unit {
    fn heartbeat_ms(&self) -> Option<u64> {
        let mut lines = self.host.config_text()?.lines();
        lines.find_map(|line| line.strip_prefix("heartbeat-interval: "))?.parse().ok()
    }

    /// Whether etcd exits on this unit's file.
    pub fn is_misconfigured(&self) -> bool {
        self.heartbeat_ms().is_some_and(is_bad)
    }
}

impl Model {
    pub fn spoil_option(&mut self, is_spoiled: bool) {
        self.heartbeat_ms = self.heartbeat_ms / 2 * 2 + u64::from(is_spoiled);
        self.trials.first = None;
    }

    /// Sees that the charm is about to write this unit's configuration.
    pub fn watch_write(&mut self, number: Machine, w: &World) {
        let is_failing = matches!(w.host.server.service, Service::Failing(_));
        let has_served = w.own_status().is_some() || (w.own_record().was_member() && !is_failing);
        let is_spoiled = w.options.as_ref().is_ok_and(|options| is_bad(options.heartbeat_interval_ms));
        if is_spoiled && !has_served && !self.units[&number].is_misconfigured() {
            self.trials.excused.insert(number);
        }
    }

    /// Sees that the charm is about to restart this unit's server.
    pub fn watch_restart(&mut self, number: Machine) {
        let Some(value) = self.units[&number].heartbeat_ms().filter(|value| is_bad(*value)) else { return };
        let counts = |(unit, tried): &(Machine, u64)| {
            let stays = self.units.get(unit).is_some_and(|unit| unit.life == Life::Stays);
            stays && *tried == value && value == self.heartbeat_ms
        };
        if let Some((first, _)) = self.trials.first.filter(counts) {
            self.trials.fault = Some(format!("etcd/{number} is restarted on what etcd/{first} has rejected"));
        }
        self.trials.first = Some((number, value));
    }

    /// Runs hooks while the option is bad, looks who serves, and then corrects the option.
    pub fn bear_spoiled_option(&mut self) {
        if !is_bad(self.heartbeat_ms) {
            return;
        }
        for _ in 0..HOOKS_MAX {
            for unit in Vec::from_iter(self.units.keys().copied()) {
                self.hook(unit);
            }
        }
        for unit in self.units.values().filter(|unit| unit.life == Life::Stays) {
            let is_owed =
                self.servers.disk(unit.number).is_some() && !self.trials.excused.contains(&unit.number);
            if is_owed && !self.servers.all[&unit.number].runs {
                self.trials.fault = Some(format!("etcd/{} stays down on a bad option", unit.number));
            }
        }
        self.spoil_option(false);
    }
}

fn ops() -> impl Strategy<Value = Op> {
    let place = || 0..6usize;
    prop_oneof![
        30 => place().prop_map(Op::Advance),
        6 => place().prop_map(Op::Hook),
        2 => Just(Op::Write),
        2 => Just(Op::SpoilOption(true)),
        1 => Just(Op::SpoilOption(false)),
        2 => Just(Op::ChangeOption),
        3 => place().prop_map(Op::KillHook),
        2 => place().prop_map(Op::Reboot),
        1 => place().prop_map(Op::SwitchOff),
        1 => place().prop_map(Op::SwitchOn),
        1 => place().prop_map(Op::SlowDown),
        1 => place().prop_map(Op::Hurry),
        1 => place().prop_map(Op::Lead),
        1 => Just(Op::AddUnit),
        1 => place().prop_map(Op::RemoveUnit),
    ]
}

proptest! {
    #![proptest_config(config(40))]

    #[test]
    fn a_rejected_configuration_restarts_one_member_and_takes_none_down(
        units in 1..4usize,
        ops in prop::collection::vec(ops(), 0..50),
    ) {
        prop_assert_eq!(play(units, &[vec![Op::SpoilOption(true)], ops].concat()), Ok(()));
    }
}

#[test]
fn the_hook_that_meets_a_rejection_may_be_killed_anywhere() {
    for (units, steps) in [1, 2, 3].into_iter().flat_map(|units| (0..7).map(move |steps| (units, steps))) {
        let all_write = vec![Op::SpoilOption(true), Op::Advance(1), Op::Advance(2)];
        let then = vec![Op::KillHook(0), Op::Hook(1), Op::Hook(2), Op::Write];
        let ops = [all_write, vec![Op::Advance(0); steps], then].concat();
        assert_eq!(play(units, &ops), Ok(()), "killed after {steps} steps, {units} units");
    }
}

#[test]
fn a_departing_member_that_is_needed_gets_its_earlier_configuration_back() {
    use Op::*;
    assert_eq!(play(2, &[SpoilOption(true), Advance(0), Advance(0), RemoveUnit(0), KillHook(0)]), Ok(()));
}

#[test]
fn the_warning_of_a_unit_that_has_left_gives_way_to_the_next() {
    use Op::*;
    let left = [SpoilOption(true), Hook(2), RemoveUnit(2), Hook(2)];
    let both_try = [Advance(0), Advance(1), Advance(2), Hook(2), Advance(2)];
    assert_eq!(play(3, &[&left[..], &both_try].concat()), Ok(()));
}

#[test]
fn the_option_may_change_again_during_the_hook_that_warns() {
    use Op::*;
    let rejected = [SpoilOption(true), Advance(0), Advance(0), Advance(0), Reboot(0)];
    let warned = [Advance(0), Advance(0), Advance(1), ChangeOption];
    assert_eq!(play(3, &[&rejected[..], &warned].concat()), Ok(()));
}

#[test]
fn a_second_rejection_in_the_same_words_warns_the_others_again() {
    use Op::*;
    let ops =
        [SpoilOption(true), Advance(2), ChangeOption, Advance(2), Advance(0), Hook(2), Hook(2), Advance(0)];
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
