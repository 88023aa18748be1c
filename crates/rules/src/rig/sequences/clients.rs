//! What clients have seen, and the invariants that hold for them at every moment:
//!
//! - no two histories acknowledge writes at the same time;
//! - a revision that a client has seen is never given to other data;
//! - a restored cluster acknowledges no write while the cluster that it has fenced keeps its quorum;
//! - no restore is rolled back after its cluster has acknowledged a write.

use std::collections::{BTreeMap, BTreeSet};

use super::excuses::Excuse;
use super::raft::{Line, Machine, Servers};

#[derive(Debug, Clone, Default)]
pub(super) struct Clients {
    writes: u32,
    /// The revisions of all acknowledged writes.
    seen: BTreeSet<i64>,
    /// By history, the machines that an action could not reach, as its operator was told. Nothing can keep
    /// their members from serving before their next hook.
    excused: BTreeMap<Line, BTreeSet<Machine>>,
    /// The histories of machines that were set back and have not completed a hook since. Nothing can keep
    /// them from serving, or from giving out revisions again.
    pub unnoticed: BTreeSet<Line>,
    /// The history that a restore is replacing, until it has lost its quorum. A unit cannot tell a member behind a
    /// firewall from one that has stopped, so a new fault of the network ends the check too.
    pub discarded: Option<Line>,
    /// The histories that have acknowledged a write.
    written: BTreeSet<Line>,
    /// The machines whose latest restore accepts writes before its announcement, and why.
    pub opened_early: BTreeMap<Machine, Excuse>,
    /// The first invariant that was broken.
    pub fault: Option<String>,
}

impl Clients {
    /// A client writes; the write counts as acknowledged if a quorum accepted it.
    pub fn write(&mut self, servers: &mut Servers) {
        let Some(machine) = servers.all.keys().copied().find(|at| servers.accepting(*at).is_some()) else {
            return;
        };
        self.writes += 1;
        let line = servers.accepting(machine).filter(|line| !self.unnoticed.contains(line));
        let Some((revision, line)) = servers.write(machine, self.writes).zip(line) else { return };
        self.written.insert(line);
        if !self.seen.insert(revision) {
            self.fault.get_or_insert(format!("revision {revision} was given to two writes"));
        }
    }

    /// The restore on this machine is rolled back, which discards the `restored` history.
    pub fn roll_back(&mut self, machine: Machine, restored: Line) {
        if !self.written.contains(&restored) {
            return;
        }
        if let Some(excuse) = self.opened_early.get(&machine) {
            return excuse.grant();
        }
        self.fault.get_or_insert(format!("the rollback on etcd/{machine} discards acknowledged writes"));
    }

    pub fn excuse(&mut self, line: Line, machines: impl IntoIterator<Item = Machine>) {
        self.excused.insert(line, machines.into_iter().collect());
    }

    /// The data on this machine is about to serve clients for the first time.
    pub fn opens(&mut self, servers: &Servers, machine: Machine) {
        let Some(disk) = servers.disk(machine) else { return };
        if let Some(seen) = self.seen.last().filter(|seen| **seen >= disk.revision()) {
            self.fault
                .get_or_insert(format!("etcd/{machine} opens at revision {}, after {seen}", disk.revision()));
        }
        if self.accepting(servers).iter().any(|line| *line != disk.line) {
            self.fault.get_or_insert(format!("etcd/{machine} opens while another history accepts writes"));
        }
    }

    pub fn watch(&mut self, servers: &Servers) {
        let lines = self.accepting(servers);
        if lines.len() > 1 {
            self.fault.get_or_insert(format!("two histories accept writes: {lines:?}"));
        }
        self.discarded.take_if(|line| servers.quorum(*line).is_none());
        let Some(discarded) = self.discarded else { return };
        if lines.iter().any(|line| *line != discarded && servers.goes_on_from(*line, discarded)) {
            self.fault
                .get_or_insert("the old members serve reads after the restored cluster's first write".into());
        }
    }

    /// The histories that accept writes even without their excused members.
    fn accepting(&self, servers: &Servers) -> BTreeSet<Line> {
        let lines: BTreeSet<Line> = servers.all.keys().filter_map(|at| servers.accepting(*at)).collect();
        let counts = |line: &Line| {
            self.excused.get(line).is_none_or(|excused| {
                let mut rest = servers.clone();
                excused.iter().for_each(|machine| rest.stop(*machine));
                rest.quorum(*line).is_some()
            })
        };
        lines.difference(&self.unnoticed).copied().filter(counts).collect()
    }
}
