//! Named sequences: past failures, and what operators often do.

use super::*;
use crate::state::recovery::Phase;

#[test]
fn an_application_of_any_size_settles() {
    for units in 1..6 {
        let model = deployed(units);
        assert_eq!(verdict(&model), Ok(()), "{units}");
    }
}

#[test]
fn units_are_replaced_one_after_the_other() {
    let mut model = deployed(3);
    for old in 0..3 {
        model.add_unit();
        settle(&mut model);
        model.write();
        model.remove_unit(old);
        settle(&mut model);
        assert_eq!(verdict(&model), Ok(()), "without etcd/{old}");
    }
    assert_eq!(model.units.keys().copied().collect::<Vec<_>>(), [3, 4, 5]);
}

/// This is how people like to replace machines.
#[test]
fn all_units_are_replaced_at_once() {
    for (before, after) in [(1, 1), (1, 3), (3, 3), (3, 1)] {
        let mut model = deployed(before);
        (0..after).for_each(|_| model.add_unit());
        (0..before).for_each(|old| model.remove_unit(u32::try_from(old).unwrap()));
        settle(&mut model);
        assert_eq!(verdict(&model), Ok(()), "{before} for {after}");
    }
}

#[test]
fn units_that_join_while_the_leader_is_busy_do_not_count_as_gone() {
    let mut model = deployed(1);
    for _ in 0..3 {
        model.advance(0);
        model.add_unit();
        (1..4).for_each(|unit| model.hook(unit));
    }
    settle(&mut model);
    assert_eq!(verdict(&model), Ok(()));
}

#[test]
fn a_lost_machine_loses_no_acknowledged_write() {
    assert_eq!(play(3, &[Op::LoseMachine(0), Op::Write, Op::AddUnit]), Ok(()));
}

#[test]
fn a_hook_killed_anywhere_is_continued() {
    for steps in 0..12 {
        let advance = std::iter::repeat_n(Op::Advance(1), steps);
        let ops: Vec<Op> =
            [Op::AddUnit].into_iter().chain(advance).chain([Op::KillHook(1), Op::Write]).collect();
        assert_eq!(play(1, &ops), Ok(()), "killed after {steps} steps");
    }
}

#[test]
fn an_option_takes_effect_while_machines_reboot() {
    assert_eq!(play(3, &[Op::ChangeOption, Op::Hook(0), Op::Reboot(1), Op::Hook(2), Op::Write]), Ok(()));
}

/// A verdict that never objects proves nothing, so each promise is broken once here.
#[test]
fn lost_writes_and_unsettled_units_are_reported() {
    let spoiled = |spoil: fn(&mut Model)| {
        let mut model = deployed(3);
        spoil(&mut model);
        verdict(&model).expect_err("a broken promise went unnoticed")
    };
    let promise = |model: &mut Model| {
        for writes in model.servers.owed.values_mut() {
            writes.insert(99);
        }
    };
    assert!(spoiled(promise).contains("acknowledged writes are lost"));
    assert!(spoiled(|model| [1, 2].into_iter().for_each(|at| model.servers.stop(at))).contains("no quorum"));
    assert!(spoiled(|model| model.servers.begin(7, ("x", "y", "z"))).contains("2 clusters"));
    assert!(spoiled(Model::add_unit).contains("not settled"));
}

/// It adds itself to the cluster, but its server exits at every start.
#[test]
fn a_unit_whose_server_cannot_start_does_not_block_others() {
    let mut model = deployed(1);
    (0..2).for_each(|_| model.add_unit());
    model.fill_disk(1);
    for _ in 0..4 {
        (0..3).for_each(|unit| model.hook(unit));
    }
    let told = |model: &Model, unit: u32| model.units[&unit].told.as_ref().unwrap().status().to_string();
    assert_eq!(told(&model, 0), "active Healthy with 2 known peers");
    assert!(told(&model, 1).contains("no space left on device"), "{}", told(&model, 1));
    settle(&mut model);
    assert_eq!(verdict(&model), Ok(()));
}

/// Its machine goes down before its server has ever started.
#[test]
fn a_unit_that_goes_down_while_joining_does_not_block_others() {
    let mut model = deployed(1);
    (0..2).for_each(|_| model.add_unit());
    let is_added =
        |model: &Model| model.servers.quorum_of(0).is_some_and(|(_, disk)| disk.members().len() == 2);
    while !is_added(&model) {
        model.advance(1);
    }
    model.switch_off(1);
    (0..3).for_each(|_| model.hook(2));
    assert_eq!(
        model.units[&2].told.as_ref().unwrap().status().to_string(),
        "active Healthy with 2 known peers"
    );
    settle(&mut model);
    assert_eq!(verdict(&model), Ok(()));
}

#[test]
fn a_restore_may_be_killed_at_any_stage() {
    for steps in 0..24 {
        let restore = [Op::Restore(0)].into_iter().chain(std::iter::repeat_n(Op::Advance(0), steps));
        let ops: Vec<Op> = restore.chain([Op::KillHook(0), Op::Write]).collect();
        for units in [1, 3] {
            assert_eq!(play(units, &ops), Ok(()), "killed after {steps} steps, {units} units");
            let again: Vec<Op> =
                ops.iter().copied().chain([Op::Restore(0), Op::Hook(0), Op::Write]).collect();
            assert_eq!(
                play(units, &again),
                Ok(()),
                "killed after {steps} steps, then run again, {units} units"
            );
        }
    }
}

/// Each member that leaves the fenced cluster can lower the number of members that its quorum needs.
#[test]
fn a_hold_outlasts_the_quorum_of_an_old_cluster_that_shrinks() {
    for (units, leaving) in [(4, &[1][..]), (5, &[1, 2])] {
        for steps in 0..24 {
            let mut ops = vec![Op::Restore(0), Op::Advance(0)];
            ops.extend(leaving.iter().copied().map(Op::RemoveUnit));
            ops.extend(std::iter::repeat_n(Op::Advance(0), steps));
            ops.extend(leaving.iter().rev().copied().map(Op::Hook));
            ops.extend(std::iter::repeat_n(Op::Advance(0), 24 - steps));
            ops.push(Op::Write);
            assert_eq!(play(units, &ops), Ok(()), "{units} units, which leave after {steps} steps");
        }
    }
}

/// One of five units has stopped its old member, and a sixth is new.
#[test]
fn no_unit_joins_during_a_hold() {
    let mut ops = vec![Op::Restore(0), Op::Hook(0), Op::Hook(1), Op::AddUnit];
    ops.extend([Op::Hook(5), Op::Hook(0), Op::Hook(5), Op::Hook(1)]);
    assert_eq!(play(5, &ops), Ok(()));
}

/// The new leader knows nothing of the restore, so it is rolled back.
#[test]
fn a_change_of_leader_during_a_restore_discards_no_acknowledged_write() {
    for (units, before) in [(2, &[][..]), (3, &[]), (3, &[Op::SwitchOff(2)])] {
        for steps in 0..12 {
            let mut ops = before.to_vec();
            ops.push(Op::Restore(0));
            ops.extend(std::iter::repeat_n(Op::Advance(0), steps));
            ops.extend([Op::Write, Op::Lead(1)]);
            assert_eq!(play(units, &ops), Ok(()), "{units} units after {before:?}, {steps} steps");
        }
    }
}

/// The restored member starts with its machine, and no other unit knows of it. They restore again in the meantime.
#[test]
fn an_unfenced_restore_accepts_no_writes_if_its_machine_goes_down_before_the_announcement() {
    for steps in 4..11 {
        let mut ops = vec![Op::SwitchOff(1), Op::SwitchOff(2), Op::Restore(0)];
        ops.extend(std::iter::repeat_n(Op::Advance(0), steps));
        ops.extend([Op::SwitchOff(0), Op::SwitchOn(1), Op::SwitchOn(2), Op::Restore(1)]);
        assert_eq!(play(3, &ops), Ok(()), "down after {steps} steps");
    }
}

#[test]
fn a_recovery_of_the_quorum_may_be_killed_at_any_stage() {
    for steps in 0..24 {
        let lost = [Op::SwitchOff(1), Op::SwitchOff(2), Op::Hook(0), Op::RecoverQuorum(0)];
        let advance = std::iter::repeat_n(Op::Advance(0), steps);
        let ops: Vec<Op> = lost.into_iter().chain(advance).chain([Op::KillHook(0), Op::Write]).collect();
        assert_eq!(play(3, &ops), Ok(()), "killed after {steps} steps");
    }
}

#[test]
fn a_patch_that_is_rolled_out_during_a_hook_is_installed_by_the_next() {
    assert_eq!(play(1, &[Op::FillDisk(0), Op::Advance(0), Op::RollOut]), Ok(()));
}

#[test]
fn a_unit_that_was_set_back_follows_a_restore_like_any_other() {
    assert_eq!(play(2, &[Op::SetBack(0, set_back::Extent::Data), Op::Lead(1), Op::Restore(1)]), Ok(()));
}

#[test]
fn a_departing_unit_that_was_set_back_to_before_a_restore_can_be_given_up() {
    let set_back = Op::SetBack(1, set_back::Extent::Machine);
    assert_eq!(
        play(2, &[Op::CopyMachine(1), Op::Lead(0), Op::Restore(0), set_back, Op::RemoveUnit(1)]),
        Ok(())
    );
}

#[test]
fn a_unit_that_is_removed_during_its_restore_publishes_the_restored_member() {
    let stages = |count| vec![Op::Advance(0); count];
    let ops = [
        vec![Op::Restore(0)],
        stages(8),
        vec![Op::FillDisk(0)],
        stages(2),
        vec![Op::RemoveUnit(0)],
        stages(4),
    ];
    assert_eq!(play(3, &ops.concat()), Ok(()));
}

#[test]
fn a_departing_unit_that_was_set_back_does_not_wait_for_units_that_cannot_join_beside_it() {
    let set_back = Op::SetBack(0, set_back::Extent::Data);
    assert_eq!(play(3, &[set_back, Op::AddUnit, Op::RemoveUnit(0), Op::AddUnit, Op::ChangeOption]), Ok(()));
}

#[test]
fn the_quorum_is_not_recovered_from_a_unit_that_is_joining_again() {
    use Op::*;
    let recover = |stages| [vec![Hook(0), RecoverQuorum(0)], vec![Advance(0); stages]].concat();
    let ops = [
        vec![SwitchOff(1), SwitchOff(2)],
        recover(8),
        vec![SetBack(0, set_back::Extent::Data)],
        vec![Advance(0); 6],
        vec![SwitchOff(0), Write, Write, SwitchOff(1), SwitchOff(2), SwitchOn(0)],
        recover(14),
    ];
    assert_eq!(play(3, &ops.concat()), Ok(()));
}

#[test]
fn a_departing_unit_publishes_a_recovery_that_its_hook_has_finished() {
    use Op::*;
    let begun = vec![RemoveUnit(0), SwitchOff(1), SwitchOff(2), Hook(0), RecoverQuorum(0)];
    let ops = [begun, vec![Advance(0); 7], vec![KillHook(0)], vec![Advance(0); 7]];
    assert_eq!(play(3, &ops.concat()), Ok(()));
}

#[test]
fn a_departing_unit_that_cannot_remove_its_member_neither_serves_old_data_nor_waits_as_a_learner() {
    use Op::*;
    assert_eq!(
        play(3, &[SetBack(0, set_back::Extent::Data), AddUnit, RemoveUnit(0), LockOut(true), Advance(0)]),
        Ok(())
    );
    assert_eq!(play(3, &[AddUnit, Advance(3), Advance(3), Advance(3), RemoveUnit(3), LockOut(true)]), Ok(()));
}

#[test]
fn a_departing_unit_that_no_longer_sees_the_others_does_not_recover_the_quorum() {
    use Op::*;
    let ops = [RemoveUnit(0), LockOut(true), Hook(0), FillDisk(0), RecoverQuorum(0), Advance(0), Advance(0)];
    assert_eq!(play(3, &ops), Ok(()));
}

#[test]
fn a_founder_that_is_removed_before_it_has_published_hands_over_its_cluster() {
    let mut model = Model::new();
    (0..2).for_each(|_| model.add_unit());
    [1, 0].into_iter().for_each(|unit| model.hook(unit));
    while model.servers.disk(0).is_none() {
        model.advance(0);
    }
    model.kill(0);
    model.write();
    model.remove_unit(0);
    settle(&mut model);
    assert_eq!(verdict(&model), Ok(()));
    assert_eq!(model.units.len(), 1);
}

/// Its server does not answer, and no databag is left that names another member.
#[test]
fn a_survivor_that_reboots_after_the_lost_units_are_removed_names_the_recovery() {
    assert_eq!(play(2, &[Op::LoseTheOthers(0), Op::Reboot(0)]), Ok(()));
}

#[test]
fn a_member_that_has_left_is_not_recovered() {
    assert_eq!(play(2, &[Op::RemoveUnit(1), Op::Advance(1), Op::RecoverQuorum(1), Op::Advance(0)]), Ok(()));
}

/// After a power cut in the middle of it, all three machines boot, and two servers are slow to start.
#[test]
fn a_hook_finishes_no_recovery_beside_machines_that_have_come_back() {
    let mut model = deployed(3);
    [1, 2].into_iter().for_each(|unit| model.switch_off(unit));
    model.ask_to_recover(0);
    while model.units[&0].host.member.recovery.as_ref().is_none_or(|mark| mark.phase != Phase::Alone) {
        model.advance(0);
    }
    model.kill(0);
    for unit in [1, 2] {
        model.slow_down(unit);
        model.switch_on(unit);
    }
    model.hook(0);
    assert_eq!(model.servers.disk(0).map(|disk| disk.members().len()), Some(3), "the previous data is back");
    settle(&mut model);
    assert_eq!(verdict(&model), Ok(()));
}

/// Of two units one was set back, and one is being removed.
#[test]
fn a_status_names_the_way_on_whichever_unit_departs() {
    for (departing, then) in [(0, Op::Advance(0)), (1, Op::Advance(0)), (1, Op::Reboot(1))] {
        let ops = [Op::AddUnit, Op::SetBack(0, Extent::Data), Op::RemoveUnit(departing), then];
        assert_eq!(play(1, &ops), Ok(()), "{ops:?}");
    }
}

/// The two others come back while the survivor's recovery is under way, and run a hook each.
#[test]
fn a_hook_ends_although_its_server_exits_during_a_recovery() {
    use Op::{Advance, Hook, RecoverQuorum, SwitchOff, SwitchOn, Write};
    let behind =
        [SwitchOff(0), Write, Write, SwitchOff(1), SwitchOff(2), SwitchOn(0), Hook(0), RecoverQuorum(0)];
    let back = [SwitchOn(1), SwitchOn(2), Advance(0), Advance(0), Hook(1), Hook(2)];
    assert_eq!(play(3, &[&behind[..], &[Advance(0); 6], &back, &[Advance(0); 6], &[Write]].concat()), Ok(()));
}

/// The other unit leaves during the hook that restarts the last member.
#[test]
fn a_lone_member_that_starts_slowly_is_not_told_to_recover_the_quorum() {
    use Op::{Advance, Hook, RemoveUnit, SlowDown, SpoilOption};
    let ops = [
        SpoilOption(Some(Flaw::Exits)),
        Advance(1),
        RemoveUnit(0),
        SlowDown(1),
        Hook(0),
        Advance(0),
        Advance(0),
        Hook(0),
    ];
    assert_eq!(play(2, &ops), Ok(()));
}

/// The unit is in its last hook, which has to fail and so can publish nothing.
#[test]
fn a_departing_unit_says_how_to_publish_a_recovery_that_was_cut_off() {
    use Op::{Advance, Hook, LockOut, RecoverQuorum, RemoveUnit, SwitchOff};
    let alone = [LockOut(true), RemoveUnit(0), Hook(0), SwitchOff(1), SwitchOff(2), RecoverQuorum(0)];
    assert_eq!(play(3, &[&alone[..], &[Advance(0); 6], &[SwitchOff(0)]].concat()), Ok(()));
}

#[test]
fn members_that_a_recovery_has_removed_name_the_survivor_that_is_down() {
    use Op::*;
    let begun = [SwitchOff(1), SwitchOff(2), Hook(0), RecoverQuorum(0)];
    let back = [SwitchOn(1), SwitchOn(2), Advance(0), SwitchOff(0)];
    assert_eq!(play(3, &[&begun[..], &[Advance(0); 6], &back].concat()), Ok(()));
}

#[test]
fn the_rollback_of_a_restore_does_not_start_data_that_was_set_back() {
    use Op::*;
    let begun = [SetBack(0, Extent::Machine), Hook(0), Restore(0), Advance(0), Advance(0), Advance(0)];
    assert_eq!(play(2, &[&begun[..], &[KillHook(0), Advance(0), Write]].concat()), Ok(()));
}

#[test]
fn a_fence_that_cannot_be_lifted_names_the_missing_quorum() {
    use Op::*;
    let fenced = [Restore(0), Advance(0), Advance(0), Advance(0), Advance(0), KillHook(0)];
    assert_eq!(play(3, &[&fenced[..], &[Advance(0), SwitchOff(1), SwitchOff(2)]].concat()), Ok(()));
}

#[test]
fn a_second_restore_on_a_member_of_the_replaced_cluster_fences_the_restored_one() {
    use Op::*;
    assert_eq!(play(3, &[Restore(0), Hook(0), Lead(1), Restore(1), Hook(1)]), Ok(()));
}

#[test]
fn a_recovery_names_the_machine_of_a_voter_that_went_off_before_it_published_anything() {
    use Op::*;
    let joined = [AddUnit, Advance(1), Advance(1), Advance(5), AddUnit, Advance(1)];
    let rest = [SwitchOff(3), Hook(2), RemoveUnit(0), SwitchOff(4)];
    assert_eq!(play(1, &[&joined[..], &rest].concat()), Ok(()));
}

#[test]
fn a_fence_whose_unit_is_lost_along_with_the_quorum_leads_to_a_recovery() {
    use Op::*;
    let fenced = [&[Restore(0)][..], &[Advance(0); 6], &[KillHook(0), Advance(0)]].concat();
    assert_eq!(play(3, &[&fenced[..], &[LoseTheOthers(1)]].concat()), Ok(()));
}

/// The leader removes the member of a departing unit whose machine is off, and then loses its own data.
#[test]
fn a_recovery_does_not_wait_for_a_quorum_with_a_removed_member() {
    use Op::*;
    let ops = [Delete(0, Deleted::RaftSnapshot), SwitchOff(1), RemoveUnit(1), Hook(0), Reboot(0)];
    assert_eq!(play(3, &ops), Ok(()));
}

#[test]
fn a_paused_departing_member_starts_again_if_a_remaining_one_has_diverged() {
    use Op::*;
    let paused = [Ask(0, Pausing::Mark { is_forced: true }), Advance(0), Advance(0)];
    let ops = [&[Diverge(1, Difference::ChangedValue), Compare(0)][..], &paused, &[RemoveUnit(0)]];
    assert_eq!(play(3, &ops.concat()), Ok(()));
}
