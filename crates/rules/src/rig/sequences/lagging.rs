//! Members that respond but do not keep up. The oracle checks that no planned change makes writes wait for such a
//! member, and that no status hides it.
//!
//! A slow member lags only while the others commit without it. Once the quorum needs it, writes wait until it has caught
//! up, which is the outage that the charm must not cause.

use etcd_charm_ports::etcd::MemberId;
use proptest::prelude::*;

use super::deed::{Deed, Pausing};
use super::model::Model;
use super::pauses::PAUSE;
use super::raft::{Line, Machine, Servers};
use super::settling::run_hooks;
use super::{Op, deleting, deployed, diverging, explore, is_settled};
use crate::reason::Reason;
use crate::world::World;

impl Servers {
    /// Whether this history has a quorum without its slow members.
    fn has_fast_quorum(&self, line: Line) -> bool {
        let Some((_, disk)) = self.quorum(line) else { return false };
        let voters = disk.voters();
        let fast =
            self.running(line).filter(|(at, disk)| !self.slow.contains(at) && voters.contains(&disk.member));
        2 * fast.count() > voters.len()
    }

    pub fn is_lagging(&self, member: MemberId) -> bool {
        let running = self.slow.iter().filter(|machine| self.quorum_of(**machine).is_some());
        let mut disks = running.filter_map(|machine| self.disk(*machine));
        disks.any(|disk| {
            disk.member == member && disk.voters().contains(&member) && self.has_fast_quorum(disk.line)
        })
    }
}

impl Model {
    pub fn set_lag(&mut self, number: Machine, lags: bool) {
        if lags {
            self.servers.slow.insert(number);
        } else {
            self.servers.slow.remove(&number);
        }
    }

    pub fn lags(&self, number: Machine) -> bool {
        self.servers.disk(number).is_some_and(|disk| self.servers.is_lagging(disk.member))
    }

    /// Tries a change that the charm is about to make to the cluster of this machine.
    pub fn watch_lag(&mut self, number: Machine, name: &str, change: impl FnOnce(&mut Servers)) {
        let Some(disk) = self.servers.disk(number) else { return };
        if self.needs_larger_quota(number)
            || !disk.voters().into_iter().any(|voter| self.servers.is_lagging(voter))
        {
            return;
        }
        let mut afterwards = self.servers.clone();
        change(&mut afterwards);
        if !afterwards.has_fast_quorum(disk.line) {
            self.fault.get_or_insert(format!("{name} leaves a quorum that needs a lagging member"));
        }
    }

    pub fn watch_new_leader(&mut self, member: MemberId) {
        if self.servers.is_lagging(member) {
            self.fault.get_or_insert("a lagging member becomes the raft leader".into());
        }
    }

    pub fn watch_lag_status(&mut self, w: &World, status: &Reason) {
        // The status names a member whose unit still reports a pause.
        let mut unnamed = w.last_known().iter().filter(|member| !w.is_member_paused(member));
        if matches!(status, Reason::Healthy { .. })
            && unnamed.any(|member| self.servers.is_lagging(member.id))
        {
            self.fault.get_or_insert(format!("{} reports a healthy cluster beside a lagging member", w.unit));
        }
    }
}

#[test]
fn no_change_relies_on_a_lagging_member() {
    let op = prop_oneof![
        12 => diverging::routine(),
        1 => (0..5usize).prop_map(Op::RemoveUnit),
        1 => (0..5usize, any::<bool>()).prop_map(|(place, lags)| Op::Lag(place, lags)),
    ];
    let delete =
        (0..5usize, prop::sample::select(&deleting::FILES[..])).prop_map(|(at, files)| Op::Delete(at, files));
    let first = prop_oneof![3 => Just(Op::Write), 1 => delete];
    let ops = (0..5usize, first, prop::collection::vec(op, 0..30))
        .prop_map(|(place, first, rest)| [vec![Op::Lag(place, true), first], rest].concat());
    explore(20, 3..6usize, ops);
}

#[test]
fn a_lagging_member_can_be_restarted_and_removed_even_beside_another() {
    for (units, lagging) in [(3, 0..1), (5, 0..2)] {
        let mut model = deployed(units);
        lagging.for_each(|unit| model.set_lag(unit, true));
        let started_s = model.units[&0].started_s;
        model.run(0, Deed::Pausing(Pausing::Restart));
        assert!(model.units[&0].started_s > started_s, "{units} units");
        model.remove_unit(0);
        run_hooks(&mut model);
        assert_eq!((model.units.len(), model.fault), (units - 1, None));
    }
}

#[test]
fn only_the_lagging_member_can_be_restarted_while_another_is_paused() {
    let mut model = deployed(5);
    model.run(4, Deed::Pausing(PAUSE));
    model.set_lag(0, true);
    let restarted = [1, 0].map(|unit| {
        let started_s = model.units[&unit].started_s;
        model.run(unit, Deed::Pausing(Pausing::Restart));
        model.units[&unit].started_s > started_s
    });
    assert_eq!((restarted, model.fault), ([false, true], None));
}

#[test]
fn a_short_lag_neither_changes_the_status_nor_stops_a_restart() {
    for change in [Op::Write, Op::ChangeOption] {
        let mut model = deployed(3);
        let hiccup = [vec![change, Op::Lag(1, true)], vec![Op::Advance(0); 5], vec![Op::Lag(1, false)]];
        hiccup.concat().into_iter().for_each(|op| super::happen(&mut model, op));
        assert!(model.units[&0].run.is_some() && is_settled(&model), "the hook is still waiting");
        model.hook(0);
        assert!(is_settled(&model), "{}", super::told(&model.units[&0]));
    }
}
