//! Members whose data differs from the majority's. The oracle knows which data is right, and checks that:
//!
//! - no planned stop takes a member down beside a diverged one, or costs the quorum while a unit is rejoining;
//! - no advice gives up the quorum or the right data, and no new member copies the wrong data;
//! - once a difference was reported, the units are not all healthy until it is gone.

use etcd_charm_ports::juju::UnitName;
use proptest::prelude::*;

use super::acting::Outcome;
use super::deed::{Deed, Pausing};
use super::disk::{Corruption, Damage, Difference, Entry};
use super::excuses::Excuse;
use super::model::{Life, Model};
use super::raft::Machine;
use super::troubles::Share;
use super::{Op, explore, pauses, play};
use crate::relations::cluster::UnitRecord;
use crate::world::World;
use crate::world::consistency::Planned;

impl Model {
    pub fn is_corrupt(&self, number: Machine) -> bool {
        self.servers.disk(number).is_some_and(|disk| disk.corruption.is_some())
    }

    fn corrupt_units(&self) -> Vec<Machine> {
        self.numbers().into_iter().filter(|unit| self.is_corrupt(*unit)).collect()
    }

    pub fn diverge(&mut self, number: Machine, difference: Difference) {
        if 2 * (self.corrupt_units().len() + 1) >= self.units.len() {
            return;
        }
        if let Some(disk) = &mut self.servers.all.entry(number).or_default().disk {
            disk.corruption = Some(Corruption { difference, since: disk.log.len(), hash: number + 1 });
        }
    }

    /// Returns whether this member was still among those that keep another from starting.
    pub fn compact(&mut self, through: Machine) -> bool {
        let Some(disk) = self.servers.disk(through) else { return false };
        let mut refused = self.refused_members().into_iter().filter_map(|unit| self.servers.disk(unit));
        let is_due = refused.any(|theirs| theirs.compactions() == disk.compactions());
        let reaches_all = disk.has_missed_write();
        self.servers.append(through, Entry::Compacted { reaches_all }).is_ok() && is_due
    }

    /// The machines on which the startup check keeps failing.
    pub fn refused_members(&self) -> Vec<Machine> {
        let down = self.servers.all.iter().filter(|(_, server)| !server.runs && !server.is_starting);
        down.filter(|(_, server)| server.failed_check && !server.was_removed).map(|(at, _)| *at).collect()
    }

    /// systemd restarts those servers every second.
    pub fn retry_starts(&mut self) {
        for number in self.refused_members() {
            self.bring_up(number);
        }
    }

    /// The charm's comparison before a planned stop, and then the oracle's view of that stop.
    pub fn before_stop(&mut self, number: Machine, w: &World) -> Outcome {
        self.compare_before(Planned::Stop, w)?;
        self.watch_links(number, "a planned stop", |servers| servers.stop(number));
        self.watch_lag(number, "a planned stop", |servers| servers.stop(number));
        if self.servers.all[&number].deleted.is_some() {
            self.fault.get_or_insert(format!("etcd/{number} is stopped although its files were deleted"));
        }
        let Some((_, disk)) = self.servers.quorum_of(number) else { return Ok(()) };
        let roster = disk.roster();
        let own = w.own_record();
        let is_rejoining = self.units.values().filter(|unit| unit.life == Life::Stays).any(|unit| {
            let record = UnitRecord::read(&unit.bag);
            let votes = self.servers.disk(unit.number).is_some_and(|it| roster.voters.contains(&it.member));
            !votes && record.mark == own.mark && record.member.is_some_and(|id| roster.removed.contains(&id))
        });
        if is_rejoining && roster.voters.len() == 2 {
            self.fault.get_or_insert(format!("etcd/{number} stops the quorum while a unit is rejoining"));
        }
        if self.corrupt_units().iter().any(|unit| *unit != number && self.servers.all[unit].runs) {
            if self.has_mixed_versions(number) {
                Excuse::MixedVersions.grant();
            } else {
                self.fault.get_or_insert(format!("etcd/{number} is stopped beside a diverged member"));
            }
        }
        Ok(())
    }

    /// Notes whether a comparison before this removal could have found a diverged member.
    pub fn watch_removal(&mut self, through: Machine) {
        self.was_removal_blind |= self.servers.down_beside(through) > 0 || self.has_mixed_versions(through);
    }

    fn has_mixed_versions(&self, number: Machine) -> bool {
        self.units.values().any(|unit| unit.version != self.units[&number].version)
    }

    pub fn pause_as_advised(&mut self, units: &[UnitName]) -> bool {
        if let Some(unit) = units.iter().find(|unit| self.servers.quorum_of(unit.number()).is_some()) {
            self.fault.get_or_insert(format!("the advised pause of {unit} risks the quorum"));
        }
        let mut has_run = false;
        for unit in units {
            has_run |= self.run(unit.number(), Deed::Pausing(Pausing::Mark { is_forced: true }));
        }
        has_run
    }

    pub fn replace_as_advised(&mut self, number: Machine) -> bool {
        if self.usable_disk(number).is_some() {
            self.fault.get_or_insert(format!("the advice gives up the right data of etcd/{number}"));
        }
        self.run(number, Deed::ReplaceData { is_forced: false })
    }

    /// Judges a model in which every unit reports that it is healthy.
    pub fn check_green(&mut self) -> Result<(), String> {
        let is_reported = std::mem::take(&mut self.is_divergence_reported);
        match self.corrupt_units().len() {
            0 => Ok(()),
            corrupt if 2 * corrupt > self.units.len() => Err("the wrong data has a majority".into()),
            corrupt if 2 * corrupt == self.units.len() && !self.was_removal_blind => {
                Err("the right data has lost its majority".into())
            }
            _ if is_reported => Err("a reported difference is forgotten".into()),
            _ => Ok(()),
        }
    }
}

const DIFFERENCES: [Difference; 2] = [Difference::ChangedValue, Difference::MissedWrite];

/// Events that destroy no data, so that a majority keeps the right data.
pub(super) fn routine() -> impl Strategy<Value = Op> {
    let place = || 0..6usize;
    prop_oneof![
        16 => place().prop_map(Op::Advance),
        8 => place().prop_map(Op::Hook),
        3 => Just(Op::Write),
        5 => place().prop_map(Op::Reboot),
        1 => place().prop_map(Op::SwitchOff),
        1 => place().prop_map(Op::SwitchOn),
        1 => place().prop_map(Op::KillHook),
        1 => place().prop_map(Op::Lead),
        2 => place().prop_map(Op::Compact),
        1 => place().prop_map(Op::Compare),
        1 => place().prop_map(Op::ReplaceData),
        2 => pauses::actions(),
        2 => Just(Op::ChangeOption),
        1 => Just(Op::RollOut),
        1 => Just(Op::AddUnit),
        1 => place().prop_map(Op::RemoveUnit),
        1 => (1..400u64).prop_map(Op::Pass),
    ]
}

#[test]
fn a_diverged_member_does_not_harm_the_others() {
    let diverge =
        (0..5usize, prop::sample::select(&DIFFERENCES[..])).prop_map(|(at, how)| Op::Diverge(at, how));
    let ops = (prop::collection::vec(diverge, 1..3), prop::collection::vec(routine(), 0..30))
        .prop_map(|(first, rest)| [first, rest, vec![Op::Settle, Op::Compare(0)]].concat());
    explore(30, prop_oneof![3 => Just(3), 1 => 4..6usize], ops);
}

#[test]
fn the_printed_remedies_lead_out_whichever_members_have_rebooted() {
    use Op::*;
    for difference in DIFFERENCES {
        for rebooted in [&[1][..], &[2], &[2, 0], &[1, 2, 0]] {
            let mut ops = vec![Diverge(1, difference)];
            ops.extend(rebooted.iter().flat_map(|unit| [SwitchOff(*unit), Write, SwitchOn(*unit)]));
            assert_eq!(play(3, &ops), Ok(()), "{ops:?}");
        }
    }
}

#[test]
fn the_operator_chooses_between_two_members_when_the_third_is_gone() {
    use Op::*;
    let diverge = Diverge(0, Difference::ChangedValue);
    assert_eq!(play(3, &[diverge, Damage(2, Share::One, self::Damage::Log)]), Ok(()));
    assert_eq!(play(3, &[diverge, LoseMachine(2), Reboot(1)]), Ok(()));
}

#[test]
fn the_operator_chooses_among_four_members_without_a_restore() {
    use Op::*;
    let diverged = [3, 4].map(|unit| Diverge(unit, Difference::ChangedValue));
    let rest = [RemoveUnit(2), Reboot(2), Settle, Compare(0)];
    assert_eq!(play(5, &[&diverged[..], &rest].concat()), Ok(()));
}

#[test]
fn two_members_that_keep_the_majority_from_starting_are_both_paused() {
    use Op::*;
    let diverged = [0, 1].map(|unit| Diverge(unit, Difference::ChangedValue));
    let rest = [Reboot(3), Reboot(4), Reboot(2), Settle, Compare(0)];
    assert_eq!(play(5, &[&diverged[..], &rest].concat()), Ok(()));
}

#[test]
fn the_pauses_end_when_three_kinds_of_data_keep_each_other_from_starting() {
    use Op::*;
    let diverged = [Diverge(4, Difference::ChangedValue), Diverge(1, Difference::MissedWrite)];
    let rest = [Reboot(3), Write, Compact(2), Reboot(2), Reboot(0), Settle, Compare(0)];
    assert_eq!(play(5, &[&diverged[..], &rest].concat()), Ok(()));
}

#[test]
fn the_advised_pauses_work_after_the_operator_has_paused_a_sound_member() {
    use Op::*;
    let diverged = [Diverge(0, Difference::MissedWrite), Diverge(3, Difference::ChangedValue)];
    let rest =
        [Compact(1), Ask(1, Pausing::Mark { is_forced: true }), Reboot(4), Reboot(2), Settle, Compare(0)];
    assert_eq!(play(5, &[&diverged[..], &rest].concat()), Ok(()));
}

/// etcd refuses the learner while the diverged member is down, and the same hook retries after its return.
#[test]
fn a_member_that_returns_during_a_join_is_compared_before_the_join_continues() {
    use Op::*;
    let refused = [Diverge(0, Difference::ChangedValue), SwitchOff(0), AddUnit, Compact(1), Advance(3)];
    assert_eq!(play(3, &[&refused[..], &[SwitchOn(0), Settle, Compare(0)]].concat()), Ok(()));
}

#[test]
fn hooks_alone_replace_an_outvoted_member_once_a_day() {
    for (unit, difference) in [0, 1].into_iter().zip(DIFFERENCES) {
        let mut model = super::deployed(3);
        for is_first_of_day in [true, false] {
            model.diverge(unit, difference);
            model.compare(2);
            super::settling::run_hooks(&mut model);
            assert_eq!(model.is_corrupt(unit), !is_first_of_day, "{difference:?}");
            assert_eq!(super::is_settled(&model), is_first_of_day, "{difference:?}");
        }
        assert_eq!(super::play_on(model, &[]), Ok(()));
    }
}

#[test]
fn a_finding_is_shown_without_a_quorum() {
    use Op::*;
    let mut model = super::deployed(3);
    let found = [Diverge(1, Difference::ChangedValue), Compare(0), Hook(0)];
    for op in found.into_iter().chain([Reboot(0), Reboot(2), Hook(0), Hook(1)]) {
        super::happen(&mut model, op);
    }
    for unit in [0, 1] {
        let told = super::told(&model.units[&unit]);
        assert!(
            told.contains("The data of etcd/1 differs") && told.contains("etcd/1 pause force=true"),
            "{told}"
        );
    }
}

#[test]
fn the_right_data_survives_the_removal_of_a_unit_that_is_down() {
    use Op::*;
    let ops = [Diverge(1, Difference::MissedWrite), RemoveUnit(2), SwitchOff(2), Settle, Compare(0)];
    assert_eq!(play(3, &ops), Ok(()));
}

#[test]
fn a_departing_member_that_keeps_the_others_from_starting_can_be_paused() {
    use Op::*;
    assert_eq!(play(3, &[Diverge(2, Difference::ChangedValue), Reboot(1), RemoveUnit(2), Reboot(0)]), Ok(()));
}

#[test]
fn a_departing_member_that_cannot_start_does_not_wait_for_new_units() {
    use Op::*;
    let ops = [Diverge(0, Difference::ChangedValue), Reboot(0), RemoveUnit(0), AddUnit, AddUnit];
    assert_eq!(play(3, &ops), Ok(()));
}

#[test]
fn a_departing_diverged_member_names_the_way_back_for_those_that_it_waits_for() {
    use Op::*;
    let diverged = [0, 4].map(|unit| Diverge(unit, Difference::ChangedValue));
    let rest = [RemoveUnit(4), Reboot(0), Compact(1), Hook(0), Reboot(1)];
    assert_eq!(play(5, &[&diverged[..], &rest].concat()), Ok(()));
}

/// The diverged member has the lowest number, so it would win the tie between equally long logs.
#[test]
fn a_lost_quorum_is_rebuilt_from_the_right_data() {
    use Op::*;
    let mut model = super::deployed(5);
    // While a machine is off, no hook replaces the diverged member.
    for op in [Diverge(0, Difference::ChangedValue), Compare(1), SwitchOff(4), Hook(0), Hook(1)] {
        super::happen(&mut model, op);
    }
    for unit in 2..5 {
        model.lose(unit);
    }
    assert_eq!(super::play_on(model, &[]), Ok(()));
}

#[test]
fn the_other_units_know_of_the_forced_pause_of_a_departing_member() {
    use Op::*;
    let down = [Diverge(1, Difference::ChangedValue), RemoveUnit(2), Reboot(0), Reboot(2)];
    let paused = [Ask(2, Pausing::Mark { is_forced: true }), Settle, Compare(0)];
    assert_eq!(play(3, &[&down[..], &paused].concat()), Ok(()));
}

#[test]
fn the_operator_can_discard_the_data_of_a_departing_member_in_a_tie() {
    use Op::*;
    let departing = [Diverge(2, Difference::ChangedValue), RemoveUnit(2), Lead(2), Write, ReplaceData(0)];
    let rest = [AddUnit, RemoveUnit(5), Reboot(5), Settle, Compare(0)];
    assert_eq!(play(3, &[&departing[..], &rest].concat()), Ok(()));
}

#[test]
fn a_removal_that_finds_a_tie_does_not_choose_the_data() {
    use Op::*;
    let mut model = super::deployed(3);
    for op in [Diverge(0, Difference::ChangedValue), SwitchOff(2)] {
        super::happen(&mut model, op);
    }
    model.forget(2);
    assert_eq!(super::play_on(model, &[Hook(0), Hook(1), RemoveUnit(1)]), Ok(()));
}

#[test]
fn a_departing_member_may_be_resumed_while_no_majority_agrees() {
    use Op::*;
    let diverge = Diverge(0, Difference::ChangedValue);
    for rest in
        [[Reboot(2), Hook(2), Reboot(1), RemoveUnit(0)], [RemoveUnit(0), Reboot(2), Hook(2), Reboot(1)]]
    {
        assert_eq!(play(3, &[&[diverge][..], &rest, &[Settle, Compare(0)]].concat()), Ok(()));
    }
}

#[test]
fn a_departing_member_can_be_paused_for_others_that_cannot_publish_their_failed_check() {
    use Op::*;
    let removed = [Diverge(2, Difference::ChangedValue), RemoveUnit(0), RemoveUnit(1), AddUnit];
    let rebooted = [Reboot(1), Reboot(0), RemoveUnit(2), Settle, Compare(0)];
    assert_eq!(play(3, &[&removed[..], &rebooted].concat()), Ok(()));
}

#[test]
fn the_quorum_returns_whatever_has_stopped_a_departing_member_while_the_other_two_disagree() {
    use Op::*;
    let causes: [&[Op]; 4] = [
        // The startup check fails on this member too.
        &[],
        // The action is killed before it has published the pause.
        &[Ask(2, Pausing::Mark { is_forced: true }), Advance(2), Advance(2)],
        &[FillDisk(2)],
        &[Damage(2, Share::One, self::Damage::Log)],
    ];
    let mut failures = Vec::new();
    for cause in causes {
        for rebooted in [0, 1] {
            let removed = [Reboot(2), RemoveUnit(2), Reboot(rebooted), Settle, Compare(0)];
            let ops = [&[Diverge(0, Difference::ChangedValue)], cause, &removed].concat();
            failures.extend(play(3, &ops).err().map(|fault| format!("{ops:?}: {fault}")));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

#[test]
fn one_of_two_departing_members_can_complete_the_quorum() {
    use Op::*;
    let mut model = super::deployed(5);
    let faults = [Diverge(0, Difference::ChangedValue), Damage(4, Share::One, self::Damage::Log)];
    let removed = [RemoveUnit(3), RemoveUnit(4), Hook(1), Hook(2), Hook(1)];
    for op in [&faults[..], &[1, 2, 3, 4].map(Reboot), &removed].concat() {
        super::happen(&mut model, op);
    }
    let status = super::told(&model.units[&1]);
    let advice = "if juju run etcd/3 etcd/4 health shows that a data inconsistency keeps at least 1 of them from \
        starting, juju run etcd/0 pause force=true";
    assert!(status.contains(advice), "{status}");
    assert_eq!(super::play_on(model, &[Settle, Compare(0)]), Ok(()));
}

/// The diverged member's log is as long as any other, so "the latest data" could be the wrong data.
#[test]
fn the_operator_chooses_the_data_when_half_of_the_members_are_departing_and_cannot_start() {
    use Op::*;
    for diverged in [0, 3] {
        let removed = [Diverge(diverged, Difference::ChangedValue), RemoveUnit(2), Reboot(2)];
        let rest = [RemoveUnit(1), Reboot(1), Settle, Compare(0)];
        assert_eq!(play(4, &[&removed[..], &rest].concat()), Ok(()), "etcd/{diverged} has diverged");
    }
}
