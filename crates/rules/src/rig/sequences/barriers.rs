//! Firewalls and rejected certificates. The checker judges advice by what one unit knows; here it is judged by what is
//! true, at the end of every hook of every sequence.

use std::collections::BTreeMap;

use etcd_charm_ports::etcd::PortAnswer;
use etcd_charm_ports::juju::UnitName;
use proptest::prelude::*;

use super::excuses::Excuse;
use super::model::{Life, Model, Unit};
use super::observing::machine_at;
use super::raft::Machine;
use super::{Op, explore, ops};
use crate::remedy::Remedy;
use crate::rig::check::advice::arguments_of;
use crate::world::World;
use crate::world::contact::{Contact, Target, targets};

/// What stands between one machine and all others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Barrier {
    /// Nobody else reaches its client port. Raft does not notice.
    ClientPort,
    /// Nothing passes to or from its peer port.
    PeerPort,
    /// The others reject its certificates, at both ports.
    Certificates,
}

impl Model {
    pub fn set_barrier(&mut self, number: Machine, barrier: Option<Barrier>) {
        self.units.entry(number).and_modify(|unit| unit.barrier = barrier);
        self.servers.cut_off(number, matches!(barrier, Some(Barrier::PeerPort | Barrier::Certificates)));
    }

    /// Whether the other units' hooks can use this machine's client port.
    pub fn admits_hooks(&self, number: Machine) -> bool {
        self.units.get(&number).is_none_or(|unit| matches!(unit.barrier, None | Some(Barrier::PeerPort)))
    }

    pub fn contacts(&self, w: &World) -> BTreeMap<String, Contact> {
        targets(w).into_iter().map(|(name, target)| (name, self.contact(target, w.unit.number()))).collect()
    }

    fn contact(&self, target: Target, asker: Machine) -> Contact {
        let own = self.units[&asker].barrier;
        let machine = machine_at(self, &target.client).filter(|at| !self.servers.are_partitioned(asker, *at));
        let theirs = machine.and_then(|number| self.units[&number].barrier);
        let server = machine.and_then(|number| self.servers.all.get(&number));
        let usual = match server.filter(|server| server.runs && !server.is_alone) {
            None if machine.is_none() => PortAnswer::Silent,
            None if server.is_some_and(|server| server.is_starting) => PortAnswer::Mute,
            None => PortAnswer::Refused,
            Some(_) if theirs == Some(Barrier::Certificates) => PortAnswer::Untrusted("has expired"),
            Some(_) => PortAnswer::Open,
        };
        let client = if theirs == Some(Barrier::ClientPort) { PortAnswer::Silent } else { usual };
        let peer = match (own, theirs) {
            _ if machine.is_some_and(|at| self.servers.are_unlinked(asker, at)) => PortAnswer::Silent,
            (Some(Barrier::PeerPort), _) | (_, Some(Barrier::PeerPort)) => PortAnswer::Silent,
            (Some(Barrier::Certificates), _) if usual == PortAnswer::Open => PortAnswer::Rejects,
            _ => usual,
        };
        let next_peer = target
            .next_peer
            .as_ref()
            .map(|url| if self.is_filtered(url) { PortAnswer::Silent } else { peer });
        Contact {
            target,
            client,
            peer,
            next_peer,
            previous_peer: None,
            answers_elsewhere: false,
            peer_answers_elsewhere: false,
        }
    }

    /// Fails the test if this status gives up a machine that its unit could have heard from.
    pub fn judge_advice(&self, w: &World, status: &str) {
        let own = &self.units[&w.unit.number()];
        let is_audible = |unit: &Unit| {
            // Across a broken link, a unit can learn of a member only from a third one that is connected to it.
            let has_witness =
                || self.servers.disk(unit.number).is_some_and(|disk| self.links(w).is_connected(disk.member));
            let is_hidden = (own.barrier == Some(Barrier::PeerPort)
                && unit.barrier == Some(Barrier::ClientPort))
                || (self.servers.are_partitioned(own.number, unit.number) && !has_witness());
            if is_hidden {
                Excuse::HiddenMachine.grant();
            }
            let is_known = w.peers.visible().any(|(other, _)| other.number() == unit.number);
            unit.number == own.number || (unit.is_up() && is_known && !is_hidden)
        };
        if status.contains("each serve as a separate cluster") {
            return Excuse::Rivals.grant();
        }
        for unit in arguments_of("juju remove-unit", status).flatten().flat_map(str::parse::<UnitName>) {
            // A departing unit cannot publish that its data is of no use, so the operator is asked.
            let is_asked = w.peers.leaving.contains(&unit)
                && status.contains(&format!("to discard data that only {unit} has"));
            // Without force, a unit leaves only once the others have its data.
            let is_handed_over = status.contains(&Remedy::HandOver(unit.clone()).to_string());
            assert!(
                is_asked || is_handed_over || !self.units.get(&unit.number()).is_some_and(is_audible),
                "{unit} is up: {status}"
            );
        }
        let Some(disk) = self.servers.disk(own.number) else { return };
        let voters = disk.roster().voters;
        let can_vote = |unit: &&Unit| {
            let has_data = self
                .servers
                .disk(unit.number)
                .is_some_and(|it| it.line == disk.line && it.damage.is_none() && voters.contains(&it.member));
            let member = self.servers.disk(unit.number).map(|it| it.member);
            let is_published =
                unit.number == own.number || w.peers.all().any(|peer| peer.record.member == member);
            has_data && is_published && is_audible(unit) && unit.life == Life::Stays
        };
        let is_needless = self.units.values().filter(can_vote).count() * 2 > voters.len();
        assert!(
            !(is_needless
                && status.contains("run the recover-quorum action on")
                && !status.contains("predates the recovery")),
            "most voters are up: {status}"
        );
    }
}

fn barriers() -> impl Strategy<Value = Op> {
    let all = vec![None, Some(Barrier::ClientPort), Some(Barrier::PeerPort), Some(Barrier::Certificates)];
    (0..6usize, prop::sample::select(all)).prop_map(|(place, barrier)| Op::Obstruct(place, barrier))
}

#[test]
fn no_status_gives_up_a_member_behind_a_barrier() {
    let op = prop_oneof![1 => barriers(), 1 => (0..6usize).prop_map(Op::Hook), 4 => ops()];
    explore(20, 2..5usize, prop::collection::vec(op, 0..40));
}

#[test]
fn the_status_names_each_barrier() {
    for (barrier, cause) in [
        (Barrier::ClientPort, "port 2379: no response"),
        (Barrier::PeerPort, "port 2380: no response"),
        (Barrier::Certificates, "its certificate has expired"),
    ] {
        let mut model = super::deployed(3);
        for number in [1, 2] {
            model.set_barrier(number, Some(barrier));
            model.hook(0);
            let told = super::told(&model.units[&0]);
            assert!(told.contains(cause), "{told}");
        }
    }
}

#[test]
fn a_departing_unit_behind_a_barrier_has_a_way_out() {
    use Op::*;
    let needed = [LoseMachine(2), Obstruct(1, Some(Barrier::ClientPort)), RemoveUnit(1)];
    assert_eq!(super::play(3, &needed), Ok(()));
    let removed = [Obstruct(1, Some(Barrier::PeerPort)), FillDisk(1), LockOut(true), RemoveUnit(1)];
    assert_eq!(super::play(4, &removed), Ok(()));
}
