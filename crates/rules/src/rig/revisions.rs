//! Property test of the revisions at which restores start: none is reused, and none has more than 14 digits unless
//! clients have seen longer ones. Unlike the sequences, it has realistic write rates, wrong clocks, and restores by
//! earlier versions of the charm.

use etcd_charm_ports::juju::Databag;
use proptest::prelude::*;

use super::worlds::{settled, three};
use crate::decide::disasters::restore_plan::{self, Snapshot};
use crate::decide::disasters::revision;
use crate::decide::reports::publication::publication;
use crate::relations::cluster::ClusterRecord;
use crate::world::{Heard, Leadership, OwnServer, World};

const DAY_S: u64 = 86_400;

#[derive(Debug, Clone, Copy)]
enum Op {
    /// Clients write, after a full check of the leader.
    Write { seconds: u64, per_second: i64 },
    /// The clock is set back, and the leader runs a full check.
    SetClockBack { seconds: u64 },
    /// The first snapshot is restored over the running cluster.
    Restore,
    /// All data is lost, and the first snapshot is restored.
    RestoreAfterLoss,
    /// The model is lost, and `etcd-backupctl` restores from the store.
    RestoreFromStore,
    /// Version 0.5.0 restores, and the charm is refreshed.
    LegacyRestore,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Bug {
    NoCeiling,
    Microseconds,
}

struct Cluster {
    leader: World,
    /// The highest revision that clients have seen.
    seen: i64,
    bug: Option<Bug>,
}

impl Cluster {
    fn serve_at(&mut self, revision: i64) {
        let OwnServer::Answering(status) = &mut self.leader.etcd.own_server else { panic!("no server") };
        status.revision = revision;
        self.seen = self.seen.max(revision);
    }

    fn run_hook(&mut self) {
        let changes = publication(&self.leader, "token").application.map(|(_, changes)| changes);
        let written = changes.into_iter().flatten().filter_map(|(key, value)| Some((key, value?)));
        self.leader.peers.application.extend(written);
        if self.bug != Some(Bug::NoCeiling) {
            self.leader.peers.cluster = ClusterRecord::read(&self.leader.peers.application, &Databag::new());
        }
    }

    fn microseconds(&self) -> i64 {
        self.leader.now_s.cast_signed() * 1_000_000
    }

    fn restore(&mut self) -> Result<(), String> {
        let plan =
            restore_plan::plan(&self.leader, &Heard::default(), Snapshot { bytes: 1 << 20, revision: 40 })?;
        self.start_history(if self.bug == Some(Bug::Microseconds) {
            self.microseconds()
        } else {
            plan.revision
        })
    }

    fn start_history(&mut self, first: i64) -> Result<(), String> {
        if first <= self.seen {
            return Err(format!("revision {first} is reused: clients have seen {}", self.seen));
        }
        if first.to_string().len() > self.seen.to_string().len().max(14) {
            return Err(format!("revision {first} is too long"));
        }
        self.serve_at(first);
        self.run_hook();
        Ok(())
    }

    fn apply(&mut self, op: Op) -> Result<(), String> {
        match op {
            Op::Write { seconds, per_second } => {
                self.run_hook();
                self.leader.now_s += seconds;
                self.serve_at(self.seen + seconds.cast_signed() * per_second);
            }
            Op::SetClockBack { seconds } => {
                self.leader.now_s -= seconds;
                self.run_hook();
            }
            Op::Restore => self.restore()?,
            Op::RestoreAfterLoss => {
                // Nobody notices a loss and starts a restore any faster.
                self.leader.now_s += 15;
                self.serve_at(1);
                self.restore()?;
            }
            Op::RestoreFromStore => self.start_history(revision::first(self.leader.now_s, self.seen))?,
            Op::LegacyRestore => {
                self.serve_at(self.microseconds().max(self.seen + 1_000_000_000));
                self.run_hook();
            }
        }
        Ok(())
    }
}

fn play(ops: &[Op], bug: Option<Bug>) -> Result<(), String> {
    let mut leader = settled(0, &three()[..1]);
    leader.leadership = Leadership::Leader;
    leader.now_s = 1_800_000_000;
    let mut cluster = Cluster { leader, seen: 40, bug };
    ops.iter().try_for_each(|op| cluster.apply(*op))
}

fn ops() -> impl Strategy<Value = Op> {
    let seconds = || prop_oneof![0..60_u64, 0..DAY_S];
    prop_oneof![
        8 => (seconds(), 0..10_000_i64).prop_map(|(seconds, per_second)| Op::Write { seconds, per_second }),
        2 => seconds().prop_map(|seconds| Op::SetClockBack { seconds }),
        4 => Just(Op::Restore),
        4 => Just(Op::RestoreAfterLoss),
        2 => Just(Op::RestoreFromStore),
        1 => Just(Op::LegacyRestore),
    ]
}

proptest! {
    #[test]
    fn new_revisions_are_short_and_never_reused(ops in prop::collection::vec(ops(), 1..16)) {
        prop_assert_eq!(play(&ops, None), Ok(()));
    }
}

#[test]
fn each_check_catches_an_injected_bug() {
    for (ops, bug, fault) in [
        (vec![Op::Restore], Bug::Microseconds, "is too long"),
        (vec![Op::Restore, Op::Restore, Op::RestoreAfterLoss], Bug::NoCeiling, "is reused"),
        (vec![Op::LegacyRestore, Op::RestoreAfterLoss], Bug::NoCeiling, "is reused"),
    ] {
        assert_eq!(play(&ops, None), Ok(()));
        assert!(play(&ops, Some(bug)).unwrap_err().contains(fault), "{ops:?}");
    }
}
