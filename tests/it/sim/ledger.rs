//! The table of a long run: what a model's writer saw, what the hooks did, and how long the model took to
//! recover.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use super::add_to_table;
use super::refusals::FailedHooks;

/// Commands that only look or wait, from which a model does not have to recover.
const LOOKS: [&str; 7] = ["status", "debug-log", "show-unit", "ssh", "scp", "exec", "show-task"];

/// What one model collects for its row.
#[derive(Debug, Default)]
pub struct Ledger {
    /// How often a unit needed manual help (`resolved`).
    hands: AtomicU32,
    times: Mutex<Times>,
    /// For each client.
    writes: Mutex<Vec<Writes>>,
}

#[derive(Debug, Default)]
struct Times {
    /// When the model was last changed, if it has not settled since.
    changed: Option<Instant>,
    /// The longest time that it took to settle.
    longest: Option<Duration>,
}

impl Ledger {
    fn times(&self) -> std::sync::MutexGuard<'_, Times> {
        self.times.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that a command of juju-sim is about to run.
    pub fn note_command(&self, arguments: &[&str]) {
        match arguments {
            ["resolved", ..] => {
                self.hands.fetch_add(1, Ordering::Relaxed);
            }
            ["lab", "wait" | "update-status", ..] | ["run", .., "health", "--format", "json"] | [] => {}
            [word, ..] if LOOKS.contains(word) => {}
            _ => self.note_change(),
        }
    }

    /// Records a change to the model that no command of juju-sim shows.
    pub fn note_change(&self) {
        self.times().changed = Some(Instant::now());
    }

    pub fn note_settled(&self) {
        let mut times = self.times();
        if let Some(changed) = times.changed.take() {
            times.longest = times.longest.max(Some(changed.elapsed()));
        }
    }

    /// Ignores everything before, such as creating the cluster.
    pub fn begin(&self) {
        *self.times() = Times::default();
    }

    pub fn note_writes(&self, writes: Writes) {
        self.writes.lock().unwrap_or_else(PoisonError::into_inner).push(writes);
    }

    /// Records keys that were written earlier and are all there.
    pub fn note_keys(&self, count: usize) {
        let acknowledged = u64::try_from(count).unwrap();
        self.note_writes(Writes { acknowledged, lost: 0, gap_ms: None });
    }

    /// Adds a row to the table of a long run, if there is one. A failed test gets its row from `scripts/scenarios`,
    /// because a test that is killed at its timeout cannot write one.
    pub fn write_row(&self, failed_hooks: impl FnOnce() -> FailedHooks) {
        let Some(path) = std::env::var_os("TEST_RESULTS") else { return };
        if std::thread::panicking() {
            return;
        }
        let name = std::thread::current().name().unwrap_or_default().to_owned();
        let cells = self.cells(&failed_hooks()).join("\t");
        add_to_table(path.as_ref(), &format!("{name}\t{cells}\n"));
    }

    fn cells(&self, failed: &FailedHooks) -> [String; 7] {
        let or_dash = |value: Option<String>| value.unwrap_or_else(|| "-".to_owned());
        let writes = self.writes.lock().unwrap_or_else(PoisonError::into_inner);
        let sum = |of: fn(&Writes) -> u64| {
            or_dash((!writes.is_empty()).then(|| writes.iter().map(of).sum::<u64>().to_string()))
        };
        let gap = writes.iter().filter_map(|writes| writes.gap_ms).max();
        [
            sum(|writes| writes.acknowledged),
            sum(|writes| writes.lost),
            or_dash(gap.map(|gap| gap.to_string())),
            or_dash(self.times().longest.map(|time| format!("{:.1}", time.as_secs_f64()))),
            failed.defects.len().to_string(),
            failed.refusals.len().to_string(),
            self.hands.load(Ordering::Relaxed).to_string(),
        ]
    }
}

/// Acknowledged writes of one client.
#[derive(Debug)]
pub struct Writes {
    pub acknowledged: u64,
    pub lost: u64,
    /// The longest time without one; `None` if nobody wrote continuously.
    pub gap_ms: Option<u64>,
}
