//! Times the actions that read or preview, and routine maintenance, on a healthy cluster and during an outage.

use serde_json::Value;

use super::backups::{UNIT, seconds};
use super::{median, tell};
use crate::PRESENT;
use crate::backups::{cluster, put};
use crate::sim::Model;
use crate::snapshots::fill;

const KEYS: u64 = 2000;
const HOOK: &str = "update-status";
const HEALTH: &str = "etcdctl endpoint health --cluster";
const SAVE: &str = "etcdctl snapshot save /root/by-hand.db && rm /root/by-hand.db";
/// A compaction by hand needs a revision that has not been compacted yet.
const COMPACT: &str = "answer=$(etcdctl put compacted now -w fields) && \
                       etcdctl compact $(echo \"$answer\" | sed -n 's/^\"Revision\" : //p')";

/// An action with its parameters, or the hook, and the shell commands that do the same work by hand.
struct Operation {
    words: &'static str,
    by_hand: &'static [&'static str],
}

const OPERATIONS: &[Operation] = &[
    Operation { words: "health", by_hand: &[HEALTH] },
    Operation { words: HOOK, by_hand: &[HEALTH] },
    Operation { words: "checkup", by_hand: &["etcdctl endpoint hashkv --cluster"] },
    Operation { words: "alarm-list", by_hand: &["etcdctl alarm list"] },
    Operation { words: "snapshot", by_hand: &[SAVE] },
    Operation { words: "create-backup", by_hand: &[SAVE] },
    Operation { words: "list-backups", by_hand: &[] },
    Operation { words: "verify-backup", by_hand: &[] },
    Operation { words: "list-changes", by_hand: &[] },
    Operation { words: "restore-keys prefix=large1 revision=2001", by_hand: &[] },
    Operation { words: "restore revision=latest check=true", by_hand: &[] },
    Operation { words: "recover-quorum", by_hand: &[] },
    Operation { words: "list-clients", by_hand: &[] },
    Operation { words: "rotate-ca", by_hand: &[] },
    Operation { words: "upgrade check=true", by_hand: &[] },
    Operation { words: "downgrade check=true", by_hand: &[] },
    Operation { words: "remove-old-data", by_hand: &[] },
    Operation { words: "cis-benchmark", by_hand: &[] },
    Operation { words: "debug", by_hand: &[] },
    Operation { words: "compact", by_hand: &[COMPACT] },
    Operation { words: "maintain", by_hand: &[COMPACT, "etcdctl defrag --cluster", "etcdctl alarm disarm"] },
];

/// A healthy cluster needs no recovery, and etcd 3.5 cannot be downgraded.
const REFUSED_WHILE_HEALTHY: [&str; 2] = ["recover-quorum", "downgrade check=true"];

/// The state of the cluster during a column of the table.
#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Healthy,
    OneOff,
    TwoOff,
}

struct Run {
    seconds: f64,
    has_failed: bool,
}

#[test]
fn actions_are_timed_on_a_healthy_cluster_and_during_an_outage() {
    let model = cluster(PRESENT, 3, &[]);
    model.settle(3);
    model.make_leader(UNIT).settle(3);
    model.await_listing(UNIT, "restorable", |_| true);
    fill(&model, 0..KEYS, "os.urandom(1000)");
    model.etcdctl(UNIT, "del --prefix large1");
    await_change_log(&model);

    let mut rows = Vec::from_iter(OPERATIONS.iter().map(|operation| vec![format!("`{}`", operation.words)]));
    let mut add_columns = |state| {
        for (row, operation) in rows.iter_mut().zip(OPERATIONS) {
            row.extend(operation.cells(&model, state));
        }
    };
    add_columns(State::Healthy);
    model.kill_machines(["etcd/2"]);
    // The write returns once the remaining members have a raft leader.
    model.await_stored(UNIT, &put(&model, "one off"));
    add_columns(State::OneOff);
    model.kill_machines(["etcd/1"]);
    add_columns(State::TwoOff);
    let columns = ["what", "healthy", "by hand", "one machine off", "by hand", "two off", "by hand"];
    tell("actions", &columns, &rows);
}

fn await_change_log(model: &Model) {
    let answer: Value = serde_json::from_str(&model.etcdctl(UNIT, "get any -w json")).unwrap();
    model.await_stored(UNIT, &answer["header"]["revision"].to_string());
}

impl Operation {
    /// The charm's time and the time by hand.
    fn cells(&self, model: &Model, state: State) -> [String; 2] {
        let times = if state == State::Healthy { 3 } else { 1 };
        let (mut by_charm, mut by_hand) = (Vec::new(), Vec::new());
        for _ in 0..times {
            by_charm.push(self.run(model, state));
            by_hand.extend(self.run_by_hand(model));
        }
        [cell(&by_charm), cell(&by_hand)]
    }

    fn run(&self, model: &Model, state: State) -> Run {
        // These wait for the change log to have the last write, which is measured elsewhere.
        if ["verify-backup", "compact", "maintain"].contains(&self.words) && state != State::TwoOff {
            await_change_log(model);
        }
        model.wait_idle(UNIT);
        if self.words == HOOK {
            return Run { seconds: seconds(|| model.check(UNIT)), has_failed: false };
        }
        let words = Vec::from_iter(self.words.split(' '));
        let mut failure = None;
        let seconds = seconds(|| failure = model.action(UNIT, &words).1);
        if state == State::Healthy && !REFUSED_WHILE_HEALTHY.contains(&self.words) {
            assert_eq!(failure, None, "{}", self.words);
        }
        Run { seconds, has_failed: failure.is_some() }
    }

    fn run_by_hand(&self, model: &Model) -> Option<Run> {
        if self.by_hand.is_empty() {
            return None;
        }
        let line = format!(". /etc/profile.d/etcd.sh; {}", self.by_hand.join(" && "));
        let mut has_failed = false;
        let seconds = seconds(|| has_failed = !model.attempt(&["ssh", UNIT, &line]).status.success());
        Some(Run { seconds, has_failed })
    }
}

/// The median in seconds, with a mark if a run has failed. It is empty without runs.
fn cell(runs: &[Run]) -> String {
    if runs.is_empty() {
        return String::new();
    }
    let mark = if runs.iter().any(|run| run.has_failed) { "† " } else { "" };
    format!("{mark}{:.1}", median(runs.iter().map(|run| run.seconds)))
}
