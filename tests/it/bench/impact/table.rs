//! Collects the runs of the impact benchmark, and gives each figure as its range over an operation's runs.

use serde_json::Value;

use crate::bench::tell;

/// The headings of the client's figures, with their keys in its summary.
const FIGURES: [(&str, &str); 7] = [
    ("requests", "requests"),
    ("failed", "failed"),
    ("over 1 s", "slow"),
    ("99th percentile (ms)", "p99_ms"),
    ("maximum (ms)", "max_ms"),
    ("outage (ms)", "outage_ms"),
    ("elections", "elections"),
];

/// The operations, in the order in which they first ran.
#[derive(Default)]
pub struct Table {
    operations: Vec<Operation>,
}

struct Operation {
    name: String,
    runs: Vec<Run>,
}

pub struct Run {
    pub duration_s: u64,
    /// What the client printed at its end.
    pub summary: Value,
    pub peak_mib: u64,
}

impl Run {
    fn client_figure(&self, key: &str) -> u64 {
        self.summary[key].as_u64().unwrap()
    }
}

impl Operation {
    fn row(&self) -> Vec<String> {
        let mut row = vec![self.name.clone(), self.range(|run| run.duration_s)];
        row.extend(FIGURES.map(|(_, key)| self.range(|run| run.client_figure(key))));
        row.push(self.range(|run| run.peak_mib));
        row
    }

    fn range(&self, figure: impl Fn(&Run) -> u64) -> String {
        let lowest = self.runs.iter().map(&figure).min().unwrap();
        let highest = self.runs.iter().map(&figure).max().unwrap();
        if lowest == highest { lowest.to_string() } else { format!("{lowest} to {highest}") }
    }
}

impl Table {
    pub fn add(&mut self, name: &str, run: Run) {
        match self.operations.iter_mut().find(|operation| operation.name == name) {
            Some(operation) => operation.runs.push(run),
            None => self.operations.push(Operation { name: name.to_owned(), runs: vec![run] }),
        }
    }

    pub fn publish(&self, name: &str) {
        let headings = FIGURES.map(|(heading, _)| heading);
        let columns = [&["operation", "duration (s)"][..], &headings, &["peak memory (MiB)"]].concat();
        tell(name, &columns, &Vec::from_iter(self.operations.iter().map(Operation::row)));
    }
}
