//! A broken link between two members, which both still reach all others. The oracle checks that no planned change costs
//! the quorum because of that link, and `barriers` that no status gives up either end.

use proptest::prelude::*;

use super::deed::{Deed, Pausing};
use super::model::Model;
use super::pauses::{self, PAUSE};
use super::raft::{Machine, Servers};
use super::settling::run_hooks;
use super::{Op, deployed, diverging, explore};
use crate::world::links::Links;
use crate::world::{Reading, World};

/// Which traffic a broken link drops.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dropped {
    PeerPort,
    Everything,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct BrokenLink {
    ends: [Machine; 2],
    dropped: Dropped,
}

impl Servers {
    /// Whether raft messages between these machines are dropped.
    pub fn are_unlinked(&self, one: Machine, other: Machine) -> bool {
        self.broken_link.is_some_and(|link| link.ends == [one, other] || link.ends == [other, one])
    }

    /// Whether a hook on one of these machines cannot reach the other's client port either.
    pub fn are_partitioned(&self, one: Machine, other: Machine) -> bool {
        self.are_unlinked(one, other)
            && self.broken_link.is_some_and(|link| link.dropped == Dropped::Everything)
    }

    /// Returns whether a link was broken.
    pub fn repair_link(&mut self) -> bool {
        let was_broken = self.broken_link.take().is_some();
        if was_broken {
            self.settle();
        }
        was_broken
    }
}

impl Model {
    pub fn break_link(&mut self, ends: [Machine; 2], dropped: Dropped) {
        self.servers.repair_link();
        self.servers.broken_link = (ends[0] != ends[1]).then_some(BrokenLink { ends, dropped });
    }

    /// What the members that respond to this unit report in their metrics.
    pub fn links(&self, w: &World) -> Links {
        let own = w.unit.number();
        let mut links = Links::default();
        for (machine, server) in self.servers.all.iter().filter(|(_, server)| server.runs && server.answers) {
            let is_listed = |id| w.last_known().iter().any(|member| member.id == id);
            let Some(disk) = server.disk.as_ref().filter(|disk| is_listed(disk.member)) else { continue };
            if *machine != own
                && (!self.admits_hooks(*machine) || self.servers.are_partitioned(own, *machine))
            {
                continue;
            }
            let is_peer = |other: Machine| {
                other != *machine
                    && !self.servers.is_cut_off(*machine)
                    && !self.servers.are_unlinked(*machine, other)
            };
            let peers = self
                .servers
                .running(disk.line)
                .filter(|(other, peer)| is_peer(*other) && disk.lists(peer.member));
            links.0.insert(disk.member, peers.map(|(_, peer)| peer.member).collect());
        }
        links
    }

    /// The world after a step or an action has tried the ports and read the links.
    pub fn with_contacts(&self, w: &World) -> World {
        let mut w = w.clone();
        w.etcd.contacts = Reading::Known(self.contacts(&w));
        w.etcd.links = self.links(&w);
        if let Some(bug) = self.bug {
            bug.distort(&mut w);
        }
        w
    }

    /// Tries a change that the charm is about to make to the cluster of this machine.
    pub fn watch_links(&mut self, number: Machine, name: &str, change: impl FnOnce(&mut Servers)) {
        let Some(line) = self.servers.disk(number).map(|disk| disk.line) else { return };
        if self.servers.broken_link.is_none() || self.servers.quorum(line).is_none() {
            return;
        }
        let mut afterwards = self.servers.clone();
        change(&mut afterwards);
        let is_lost = afterwards.quorum(line).is_none();
        afterwards.repair_link();
        if is_lost && afterwards.quorum(line).is_some() {
            self.fault.get_or_insert(format!("{name} leaves a quorum that needs the broken link"));
        }
    }
}

fn breaks() -> impl Strategy<Value = Op> {
    let dropped = prop::sample::select(&[Dropped::PeerPort, Dropped::Everything][..]);
    (0..5usize, 1..3usize, dropped)
        .prop_map(|(place, distance, dropped)| Op::BreakLink(place, place + distance, dropped))
}

#[test]
fn no_change_relies_on_a_broken_link() {
    let op = prop_oneof![
        12 => diverging::routine(),
        2 => pauses::actions(),
        1 => (0..5usize).prop_map(Op::RemoveUnit),
        1 => breaks(),
    ];
    let ops =
        (breaks(), prop::collection::vec(op, 0..25)).prop_map(|(first, rest)| [vec![first], rest].concat());
    explore(20, prop_oneof![3 => Just(3usize), 1 => 4..6usize], ops);
}

#[test]
fn either_end_of_a_broken_link_can_be_paused_by_force_and_removed() {
    for dropped in [Dropped::PeerPort, Dropped::Everything] {
        for end in [1, 2] {
            let mut model = deployed(3);
            model.break_link([1, 2], dropped);
            let mut paused = model.clone();
            paused.run(end, Deed::Pausing(Pausing::Mark { is_forced: true }));
            assert!(paused.units[&end].host.server.is_paused && paused.servers.accepting(0).is_some());
            match dropped {
                Dropped::PeerPort => model.remove_unit(end),
                // The departing unit cannot check the other end's health, so the operator uses --force.
                Dropped::Everything => model.forget(end),
            }
            run_hooks(&mut model);
            assert!(model.units.len() == 2 && super::is_settled(&model), "{dropped:?}");
        }
    }
}

#[test]
fn raft_leadership_goes_to_a_member_that_reaches_all_others() {
    let mut model = deployed(5);
    model.break_link([1, 2], Dropped::PeerPort);
    let w = model.look(0).unwrap();
    let mut successors = model.with_contacts(&w).leadership_successors();
    successors.sort();
    assert_eq!(successors, [3, 4].map(|unit| model.servers.disk(unit).unwrap().member));
    model.run(0, Deed::Pausing(PAUSE));
    assert!(model.units[&0].host.server.is_paused);
}

#[test]
fn a_removed_member_that_is_cut_off_from_the_last_voter_has_a_way_out() {
    let ops = [Op::BreakLink(0, 2, Dropped::Everything), Op::RemoveUnit(1), Op::RemoveUnit(2)];
    assert_eq!(super::play(3, &ops), Ok(()));
}

#[test]
fn a_restart_that_waits_for_a_link_says_so() {
    let mut model = deployed(3);
    model.break_link([1, 2], Dropped::PeerPort);
    model.heartbeat_ms += 10;
    model.hook(0);
    let told = super::told(&model.units[&0]);
    assert!(
        told.contains("blocked Cannot restart etcd: there is no connection between etcd/1 and etcd/2"),
        "{told}"
    );
}
