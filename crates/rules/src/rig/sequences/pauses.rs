//! The actions `pause`, `resume` and `restart`: [`pause_plan`] decides, and the stages do to the model what they do. A
//! pause that is not forced must leave a quorum, and a paused member must not run until it is resumed.

use proptest::prelude::*;

use super::acting::{cluster, perform};
use super::deed::{Deed, Pausing};
use super::model::{Model, Unit};
use super::raft::Machine;
use super::{Op, deployed, explore, happen, ops, play};
use crate::decide::members::pause_plan::{self, Return};

impl Model {
    /// Returns the next stage, or `None` if the action fails here.
    pub fn pausing(&mut self, number: Machine, stage: Pausing) -> Option<Deed> {
        match stage {
            Pausing::Mark { is_forced } => return self.mark_paused(number, is_forced),
            Pausing::Stop => {
                self.servers.disable(number);
                self.units.get_mut(&number)?.must_stay_down = true;
            }
            Pausing::Resume => {
                let unit = self.units.get_mut(&number)?;
                unit.host.server.is_paused = false;
                unit.must_stay_down = false;
                unit.host.server.upgraded_machine = None;
            }
            Pausing::Restart => {
                let w = self.look(number)?;
                let step = pause_plan::restart(&w).ok()?;
                self.units.get_mut(&number)?.told = None;
                // The status says why it has failed.
                self.with_requested_restart(number, |model| drop(perform(model, number, &step, &w)));
            }
        }
        self.look_as_a_hook(number);
        // None of these actions tells the operator which history the cluster has.
        Some(Deed::End { has_succeeded: false })
    }

    fn mark_paused(&mut self, number: Machine, is_forced: bool) -> Option<Deed> {
        let w = self.look(number)?;
        pause_plan::pause(&self.with_contacts(&w), is_forced).ok()?;
        if !is_forced {
            let through = cluster(self, number, &w).ok().filter(|_| !self.is_locked_for_pause())?;
            let line = self.servers.disk(through)?.line;
            self.before_stop(number, &w).ok()?;
            let mut afterwards = self.servers.clone();
            afterwards.stop(number);
            assert!(afterwards.quorum(line).is_some(), "the pause of etcd/{number} ends the quorum");
        }
        let unit = self.units.get_mut(&number)?;
        unit.host.server.is_paused = true;
        unit.told = None;
        Some(Deed::Pausing(Pausing::Stop))
    }

    /// Whether a unit holds the restart lock until its server is down.
    pub fn is_locked_for_pause(&self) -> bool {
        self.units.values().any(|unit| matches!(unit.deed, Some(Deed::Pausing(Pausing::Stop))))
    }

    fn paused(&self) -> Vec<Machine> {
        self.units.values().filter(|unit| unit.host.server.is_paused).map(|unit| unit.number).collect()
    }

    pub fn watch_pauses(&self) {
        let runs =
            |unit: &Unit| self.servers.all.get(&unit.number).is_some_and(|it| it.runs || it.is_starting);
        for unit in self.units.values().filter(|unit| unit.must_stay_down) {
            assert!(!runs(unit), "the paused member of etcd/{} runs", unit.number);
        }
    }
}

pub(super) const PAUSE: Pausing = Pausing::Mark { is_forced: false };

/// One of the three actions on any unit.
pub(super) fn actions() -> impl Strategy<Value = Op> {
    let all = vec![PAUSE, PAUSE, Pausing::Mark { is_forced: true }, Pausing::Resume, Pausing::Restart];
    (0..6usize, prop::sample::select(all)).prop_map(|(place, action)| Op::Ask(place, action))
}

fn after(ops: &[Op]) -> Model {
    let mut model = deployed(3);
    ops.iter().for_each(|op| happen(&mut model, *op));
    model
}

#[test]
fn of_two_pauses_at_once_one_is_refused() {
    for head_start in 0..5 {
        let mut ops = vec![Op::Ask(0, PAUSE), Op::Ask(1, PAUSE)];
        ops.extend(vec![Op::Advance(0); head_start]);
        ops.extend([Op::Hook(1), Op::Hook(0)]);
        assert_eq!(after(&ops).paused().len(), 1, "{ops:?}");
    }
}

#[test]
fn a_member_that_was_paused_during_a_restore_votes_when_it_is_resumed() {
    let pause = [Op::Ask(2, PAUSE), Op::Hook(2)];
    let restore = [Op::Restore(0), Op::Hook(0), Op::Hook(0), Op::Hook(1), Op::Reboot(2), Op::Hook(2)];
    let mut model = after(&[&pause[..], &restore].concat());
    assert!(model.word.is_some() && model.paused() == [2]);
    model.run(2, Deed::Pausing(Pausing::Resume));
    assert_eq!(pause_plan::progress(&model.look(2).unwrap()), Return::Votes);
}

#[test]
fn nothing_is_lost_whatever_happens_during_a_pause() {
    let rest = prop::collection::vec(prop_oneof![6 => ops(), 1 => actions()], 0..50);
    let ops = (0..3usize, rest)
        .prop_map(|(first, rest)| [vec![Op::Ask(first, PAUSE), Op::Hook(first)], rest].concat());
    explore(20, 3..6usize, ops);
}

#[test]
fn a_departing_member_that_cannot_be_removed_serves_again_after_its_pause() {
    use Op::*;
    assert_eq!(play(5, &[Ask(0, PAUSE), Hook(0), LockOut(true), RemoveUnit(0)]), Ok(()));
    assert_eq!(
        play(4, &[Ask(1, PAUSE), Hook(1), Ask(1, Pausing::Resume), RemoveUnit(1), LockOut(true)]),
        Ok(())
    );
}
