//! A database at its quota while members are down or lagging. With a quorum, the operator must be able to end the alarm
//! without repairing or removing a unit.

use std::collections::BTreeMap;

use etcd_charm_ports::etcd::{Alarm, AlarmKind};
use proptest::prelude::*;

use super::acting::Outcome;
use super::model::{Model, Unit};
use super::pauses::PAUSE;
use super::raft::Machine;
use super::settling::run_hooks;
use super::{Op, explore, play};
use crate::relations::cluster::UnitRecord;
use crate::step::StepError;
use crate::world::quota_restart::why_not_without_lock;
use crate::world::restart_safety::{Dependents, RestartKind, dependents};
use crate::world::{FullDatabase, OwnServer, Reading, World};

const FULL_BYTES: i64 = 2 << 30;
const DEFRAGMENTED_BYTES: i64 = 20 << 20;
const LARGER_QUOTA: i64 = 4 << 30;

/// What takes up the space.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Filler {
    /// A client has compacted the database, so hooks must end the alarm.
    UnusedPages,
    OldRevisions,
    /// A compaction frees nothing, so only a larger quota helps.
    CurrentKeys,
}

impl Model {
    pub fn no_space_alarm(&self) -> Option<Alarm> {
        self.full_of.map(|_| Alarm { member: None, kind: AlarmKind::NoSpace })
    }

    pub fn observe_full_database(&self, w: &mut World) {
        if self.full_of.is_none() || w.etcd.alarms.known().is_none() {
            return;
        }
        let size = |unit: &Unit| {
            Some((self.servers.disk(unit.number)?.member, self.file_bytes(unit).unsigned_abs()))
        };
        let file_bytes = BTreeMap::from_iter(self.serving_units().filter_map(size));
        w.etcd.full_database = Some(FullDatabase {
            in_use_bytes: file_bytes
                .keys()
                .map(|member| (*member, self.bytes_in_use().unsigned_abs()))
                .collect(),
            file_bytes,
            is_compacted_by_kubernetes: Reading::Known(false),
        });
        if let OwnServer::Answering(own) = &mut w.etcd.own_server {
            own.db_in_use_bytes = self.bytes_in_use();
        }
    }

    fn bytes_in_use(&self) -> i64 {
        if self.full_of == Some(Filler::UnusedPages) { DEFRAGMENTED_BYTES } else { FULL_BYTES }
    }

    fn file_bytes(&self, unit: &Unit) -> i64 {
        if unit.host.member.no_space.defragmented_s.is_some() { self.bytes_in_use() } else { FULL_BYTES }
    }

    fn serving_units(&self) -> impl Iterator<Item = &Unit> {
        self.units.values().filter(|unit| self.servers.quorum_of(unit.number).is_some())
    }

    /// A member that is still full raises the alarm again.
    pub fn disarm_no_space(&mut self) {
        if self.serving_units().all(|unit| unit.quota == LARGER_QUOTA || self.file_bytes(unit) < FULL_BYTES) {
            self.full_of = None;
        }
    }

    pub fn raise_quota(&mut self) {
        self.quota = LARGER_QUOTA;
    }

    /// Whether writes already fail, and this unit has yet to confirm the quota that will let them succeed.
    pub fn needs_larger_quota(&self, number: Machine) -> bool {
        let published = || UnitRecord::read(&self.units[&number].bag).quota;
        self.full_of.is_some() && self.quota == LARGER_QUOTA && published() != Some(LARGER_QUOTA)
    }

    /// A full database grants no restart lock.
    pub fn check_turn_without_lock(&self, w: &World) -> Outcome {
        if self.full_of.is_none() || dependents(w, RestartKind::Plain) != Dependents::Others {
            return Ok(());
        }
        why_not_without_lock(w).map_or(Ok(()), |why| Err(StepError::Failed(why)))
    }

    pub fn free_database(&mut self) {
        if self.full_of == Some(Filler::UnusedPages) && self.servers.slow.is_empty() {
            // Each member may need a round of hooks.
            for _ in self.numbers() {
                run_hooks(self);
            }
            if self.full_of.is_some() {
                self.fault.get_or_insert("no hook ends NOSPACE although there is room".into());
            }
        }
        self.maintain();
        if self.full_of.is_some() {
            self.raise_quota();
            run_hooks(self);
            self.maintain();
        }
        if self.full_of.take().is_some() {
            self.fault.get_or_insert("neither maintain nor a larger quota ends NOSPACE".into());
        }
    }

    /// The action `maintain` works on the members that respond. One that is still full raises the alarm again.
    fn maintain(&mut self) {
        let running = Vec::from_iter(self.serving_units());
        let has_space = self.full_of != Some(Filler::CurrentKeys)
            || running.iter().all(|unit| unit.quota == LARGER_QUOTA);
        if has_space && !running.is_empty() {
            self.full_of = None;
        }
    }
}

#[test]
fn a_quorum_can_always_end_nospace() {
    let place = || 0..5usize;
    let fault = prop_oneof![
        3 => place().prop_map(|place| vec![Op::SwitchOff(place)]),
        1 => place().prop_map(|place| vec![Op::LoseMachine(place)]),
        1 => place().prop_map(|place| vec![Op::FillDisk(place)]),
        1 => place().prop_map(|place| vec![Op::Lag(place, true)]),
        2 => place().prop_map(|place| vec![Op::Ask(place, PAUSE), Op::Hook(place)]),
    ];
    let filler = prop_oneof![
        2 => Just(Filler::UnusedPages),
        1 => Just(Filler::OldRevisions),
        4 => Just(Filler::CurrentKeys),
    ];
    let op = prop_oneof![
        16 => place().prop_map(Op::Advance),
        6 => place().prop_map(Op::Hook),
        3 => Just(Op::RaiseQuota),
        2 => place().prop_map(Op::KillHook),
        1 => place().prop_map(Op::Reboot),
        1 => place().prop_map(Op::Lead),
        1 => Just(Op::ChangeOption),
        1 => (1..90u64).prop_map(Op::Pass),
    ];
    let ops = (fault, filler, prop::collection::vec(op, 0..25)).prop_map(|(fault, filler, rest)| {
        [fault, vec![Op::FillDatabase(filler)], rest, vec![Op::FreeDatabase]].concat()
    });
    explore(10, 3..6usize, ops);
}

#[test]
fn a_larger_quota_is_applied_whichever_member_is_down() {
    for down in 0..3 {
        let ops = [Op::SwitchOff(down), Op::FillDatabase(Filler::CurrentKeys), Op::FreeDatabase];
        assert_eq!(play(3, &ops), Ok(()), "{ops:?}");
    }
}

#[test]
fn a_larger_quota_is_applied_while_a_member_is_paused() {
    let ops = [Op::Ask(0, PAUSE), Op::Hook(0), Op::FillDatabase(Filler::CurrentKeys), Op::FreeDatabase];
    assert_eq!(play(3, &ops), Ok(()));
}

#[test]
fn hooks_free_unused_pages_whichever_member_is_down() {
    for down in 0..3 {
        let ops = [Op::SwitchOff(down), Op::FillDatabase(Filler::UnusedPages), Op::FreeDatabase];
        assert_eq!(play(3, &ops), Ok(()), "{ops:?}");
    }
}
