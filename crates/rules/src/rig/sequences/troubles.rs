//! Troubles that no hook can end alone, and from which the printed remedies have to lead out: damage, lost paused
//! machines, upgrades of Ubuntu, filtered ports, and changes that etcd rejects.

use proptest::prelude::*;

use super::deed::{Deed, Pausing};
use super::disk::Damage;
use super::model::Model;
use super::raft::Machine;
use super::rejection::Flaw;
use super::{Op, deployed, explore, happen, ops, play, settle, verdict};
use crate::remedy::Remedy;

/// The other value of `management_port`.
pub(super) const NEW_PEER_PORT: u16 = 2390;

/// How many members a trouble hits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Share {
    One,
    Most,
    All,
}

impl Model {
    /// Damages the data of some members, beginning at this position.
    pub fn damage(&mut self, first: usize, share: Share, damage: Damage) {
        let all = self.numbers();
        let count = match share {
            Share::One => 1,
            Share::Most => all.len() / 2 + 1,
            Share::All => all.len(),
        };
        for number in all.into_iter().cycle().skip(first).take(count) {
            self.servers.stop(number);
            self.units.entry(number).and_modify(|unit| unit.told = None);
            if let Some(disk) = &mut self.servers.all.entry(number).or_default().disk {
                disk.damage = Some(damage);
            }
        }
    }

    /// `juju upgrade-machine prepare`: its hook pauses the member, and then the agent idles.
    pub fn prepare_upgrade(&mut self, number: Machine) {
        self.run(number, Deed::Pausing(Pausing::Mark { is_forced: false }));
        let Some(unit) = self.units.get_mut(&number).filter(|unit| unit.is_up() && unit.must_stay_down)
        else {
            return;
        };
        unit.host.server.upgraded_machine = Some(number.to_string());
        self.hook(number);
        self.units.entry(number).and_modify(|unit| unit.is_held = true);
    }

    pub fn complete_upgrade(&mut self, number: Machine) -> bool {
        let Some(unit) = self.units.get_mut(&number).filter(|unit| unit.is_up()) else { return false };
        unit.is_held = false;
        self.run(number, Deed::Pausing(Pausing::Resume))
    }

    /// Whether the firewalls drop what is sent to this URL.
    pub fn is_filtered(&self, url: &str) -> bool {
        self.is_new_port_filtered && url.ends_with(&format!(":{NEW_PEER_PORT}"))
    }
}

fn trouble() -> impl Strategy<Value = Vec<Op>> {
    let shares = prop::sample::select(vec![Share::One, Share::Most, Share::All]);
    let damages = prop::sample::select(vec![Damage::Database, Damage::Log]);
    let flaws = prop::sample::select(vec![Flaw::Exits, Flaw::Isolates]);
    let losses = (0..3usize)
        .prop_flat_map(|place| prop::sample::select(vec![Op::LoseMachine(place), Op::LoseTheOthers(place)]));
    prop_oneof![
        4 => (0..3usize, shares, damages).prop_map(|(place, share, damage)| vec![Op::Damage(place, share, damage)]),
        2 => losses.prop_map(|loss| vec![Op::Ask(1, PAUSE), Op::Hook(1), loss]),
        1 => (0..3usize).prop_map(|other| vec![Op::PrepareUpgrade(1), Op::SwitchOff(other)]),
        2 => any::<bool>().prop_map(|is_filtered| vec![Op::MovePeerPort { is_filtered }]),
        2 => flaws.prop_map(|flaw| vec![Op::SpoilOption(Some(flaw))]),
        1 => Just(vec![Op::RollOutBroken]),
        1 => prop::sample::select(vec![Op::ChangeOption, Op::RollOut])
            .prop_map(|change| vec![Op::FallBehind(0), change, Op::Hook(0)]),
    ]
}

const PAUSE: Pausing = Pausing::Mark { is_forced: false };

#[test]
fn the_printed_remedies_lead_out_of_every_trouble() {
    let episode = (trouble(), prop::collection::vec(ops(), 0..12))
        .prop_map(|(trouble, rest)| [trouble, rest, vec![Op::Settle]].concat());
    explore(40, 1..6usize, prop::collection::vec(episode, 1..3).prop_map(|episodes| episodes.concat()));
}

#[test]
fn damage_to_any_share_of_the_members_has_a_way_out() {
    for units in 1..4 {
        for share in [Share::One, Share::Most, Share::All] {
            for damage in [Damage::Database, Damage::Log] {
                assert_eq!(
                    play(units, &[Op::Damage(0, share, damage)]),
                    Ok(()),
                    "{share:?} of {units}: {damage:?}"
                );
            }
        }
    }
}

#[test]
fn a_lost_paused_machine_holds_nothing_up_for_good() {
    for loss in [Op::LoseMachine(1), Op::LoseTheOthers(0)] {
        assert_eq!(play(3, &[Op::Ask(1, PAUSE), Op::Hook(1), loss, Op::ChangeOption]), Ok(()));
    }
}

#[test]
fn a_damaged_leader_that_is_being_removed_makes_way_for_the_restore() {
    assert_eq!(play(3, &[Op::Damage(1, Share::All, Damage::Log), Op::Hook(0), Op::RemoveUnit(0)]), Ok(()));
}

#[test]
fn a_recovered_member_gets_the_corrected_option() {
    assert_eq!(play(2, &[Op::SpoilOption(Some(Flaw::Isolates)), Op::LoseTheOthers(1)]), Ok(()));
}

#[test]
fn a_filtered_peer_port_costs_no_quorum() {
    assert_eq!(play(3, &[Op::MovePeerPort { is_filtered: true }]), Ok(()));
}

#[test]
fn a_setting_that_isolates_a_member_is_taken_back() {
    for units in 1..4 {
        assert_eq!(play(units, &[Op::SpoilOption(Some(Flaw::Isolates))]), Ok(()), "{units}");
    }
}

#[test]
fn a_rejected_first_start_ends_with_the_corrected_option_wherever_its_hook_is_killed() {
    for (units, steps) in [1, 3].into_iter().flat_map(|units| (0..16).map(move |steps| (units, steps))) {
        let mut model = Model::new();
        model.spoil_option(Some(Flaw::Exits));
        (0..units).for_each(|_| model.add_unit());
        (0..2).for_each(|_| model.hook(0));
        assert!(model.units[&0].host.member.is_log_blank && model.follow_a_remedy().is_some());
        (0..steps).for_each(|_| happen(&mut model, Op::Advance(0)));
        model.kill(0);
        settle(&mut model);
        model.write();
        assert_eq!(verdict(&model), Ok(()), "killed after {steps} steps, {units} units");
    }
}

#[test]
fn a_setting_that_arrives_while_etcd_is_down_is_on_trial_too() {
    use Op::*;
    assert_eq!(play(1, &[SpoilOption(Some(Flaw::Isolates)), FillDisk(0)]), Ok(()));
    assert_eq!(play(2, &[SpoilOption(Some(Flaw::Isolates)), FillDisk(1)]), Ok(()));
}

#[test]
fn a_restored_or_recovered_member_takes_back_a_setting_that_isolates_it() {
    use Op::*;
    assert_eq!(play(4, &[SpoilOption(Some(Flaw::Isolates)), Restore(0)]), Ok(()));
    assert_eq!(
        play(1, &[SpoilOption(Some(Flaw::Isolates)), Advance(0), Reboot(0), RecoverQuorum(0)]),
        Ok(())
    );
}

#[test]
fn a_change_that_waits_for_a_joining_or_paused_machine_names_it() {
    use Op::*;
    assert_eq!(play(2, &[AddUnit, Advance(2), SwitchOff(2), ChangeOption]), Ok(()));
    assert_eq!(play(2, &[AddUnit, Advance(2), SwitchOff(2), RollOut]), Ok(()));
    assert_eq!(play(3, &[Ask(0, PAUSE), Hook(0), LoseMachine(0), RollOut]), Ok(()));
}

#[test]
fn a_new_unit_names_the_machine_that_went_down_before_it_published_its_address() {
    use Op::*;
    assert_eq!(
        play(1, &[SpoilOption(Some(Flaw::Exits)), Restore(0), Hook(0), SwitchOff(0), AddUnit]),
        Ok(())
    );
    for (units, steps) in [1, 3].into_iter().flat_map(|units| (0..14).map(move |steps| (units, steps))) {
        let ops = [vec![Restore(0)], vec![Advance(0); steps], vec![SwitchOff(0), AddUnit]].concat();
        assert_eq!(play(units, &ops), Ok(()), "switched off after {steps} steps, {units} units");
    }
}

#[test]
fn a_departing_unit_names_the_machines_that_it_waits_for() {
    use Op::*;
    assert_eq!(play(3, &[LoseTheOthers(1), AddUnit, RecoverQuorum(1), RemoveUnit(1)]), Ok(()));
    assert_eq!(play(1, &[AddUnit, RemoveUnit(0), Hook(1), SwitchOff(1), SwitchOff(0)]), Ok(()));
}

#[test]
fn a_member_that_serves_again_rolls_the_next_bad_setting_back() {
    use Op::*;
    let mut model = deployed(1);
    let first = [SpoilOption(Some(Flaw::Isolates)), FillDisk(0), Hook(0), FreeDisk(0), Pass(300), Hook(0)];
    for op in first.into_iter().chain([SpoilOption(Some(Flaw::Exits)), Hook(0)]) {
        happen(&mut model, op);
    }
    assert!(model.servers.all[&0].runs);
}

#[test]
fn a_unit_whose_last_hook_has_missed_a_restore_says_how_to_end_it() {
    use Op::*;
    assert_eq!(play(1, &[AddUnit, Lead(1), RemoveUnit(0), Advance(1), Restore(1)]), Ok(()));
}

/// What is found if a damaged majority is advised something else than its recovery.
fn fault_with(misprint: fn(Remedy) -> Remedy) -> String {
    let mut model = deployed(3);
    model.misprint = misprint;
    happen(&mut model, Op::Damage(1, Share::Most, Damage::Log));
    settle(&mut model);
    verdict(&model).expect_err("the planted defect went unnoticed")
}

#[test]
fn a_planted_circle_is_found() {
    let fault = fault_with(|remedy| match remedy {
        Remedy::Recover(unit) => Remedy::SeeStatus(unit.to_string()),
        other => other,
    });
    assert!(fault.starts_with("a circle"), "{fault}");
}

#[test]
fn a_planted_useless_remedy_is_found() {
    let fault = fault_with(|remedy| match remedy {
        Remedy::Recover(unit) => Remedy::Recover(unit.sibling(1)),
        other => other,
    });
    assert!(fault.starts_with("a useless remedy"), "{fault}");
}

#[test]
fn a_planted_remedy_that_loses_data_is_found() {
    let fault = fault_with(|remedy| match remedy {
        Remedy::Recover(_) => Remedy::Restore,
        other => other,
    });
    assert!(fault.contains("loses writes that a member has"), "{fault}");
}

#[test]
fn a_damaged_leader_removes_its_member_before_its_last_hook() {
    let damage = Op::Damage(1, Share::One, Damage::Database);
    assert_eq!(play(3, &[damage, Op::RemoveUnit(1), Op::Lead(1), Op::LockOut(true)]), Ok(()));
}

#[test]
fn a_machine_that_was_copied_with_a_bad_option_has_a_way_back() {
    let copied = [Op::SpoilOption(Some(Flaw::Exits)), Op::LoseMachine(0), Op::Advance(1), Op::CopyMachine(1)];
    let set_back = Op::SetBack(0, super::set_back::Extent::Machine);
    let later = [Op::Settle, Op::Damage(0, Share::One, Damage::Database), set_back];
    assert_eq!(play(3, &[&copied[..], &later].concat()), Ok(()));
}

#[test]
fn a_damaged_leader_can_leave_while_two_new_units_wait_for_it() {
    let damage = Op::Damage(0, Share::One, Damage::Database);
    assert_eq!(play(3, &[damage, Op::AddUnit, Op::RemoveUnit(0), Op::AddUnit]), Ok(()));
}

#[test]
fn a_unit_that_departs_during_its_upgrade_names_the_machine_that_it_waits_for() {
    use Op::*;
    assert_eq!(play(2, &[FallBehind(0), RollOut, Hook(0), RemoveUnit(0), SwitchOff(1)]), Ok(()));
}

#[test]
fn a_departing_member_that_got_a_bad_option_while_it_was_down_takes_the_corrected_one() {
    use Op::*;
    assert_eq!(play(2, &[SpoilOption(Some(Flaw::Exits)), FillDisk(0), Advance(0), RemoveUnit(0)]), Ok(()));
}
