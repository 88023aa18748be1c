//! Tells the hooks that fail by design, to keep a machine or a disk that is still needed, from those with a defect.

use std::collections::BTreeSet;

/// What the charm prints when it fails a hook by design.
const REFUSALS: [&str; 2] = ["cannot leave yet: ", "cannot detach the storage at "];

/// The log's lines about failed hooks, without the hooks that the test has killed.
#[derive(Debug, Default)]
pub struct FailedHooks {
    pub refusals: Vec<String>,
    pub defects: Vec<String>,
}

pub fn is_failure(line: &str) -> bool {
    (line.contains(" hook \"") && line.contains("\" failed: ")) || line.contains("panicked")
}

impl FailedHooks {
    /// A failure is a refusal only if its own unit has printed one since its last failure.
    pub fn of(log: &str) -> FailedHooks {
        let mut failed = FailedHooks::default();
        let mut refusing = BTreeSet::new();
        for line in log.lines() {
            let unit = line.split(':').next().unwrap();
            if is_failure(line) {
                failed.add(line, refusing.remove(unit));
            } else if REFUSALS.iter().any(|words| line.contains(words)) {
                refusing.insert(unit);
            }
        }
        failed
    }

    fn add(&mut self, line: &str, has_refused: bool) {
        if line.ends_with("failed: signal: killed") || line.ends_with("failed: the machine went down") {
            return;
        }
        if has_refused && !line.contains("panicked") {
            self.refusals.push(line.to_owned());
        } else {
            self.defects.push(line.to_owned());
        }
    }
}

#[test]
fn a_refusal_excuses_only_its_own_hook() {
    let log = [
        "unit-etcd-0: WARNING cannot leave yet: it is needed",
        "unit-etcd-1: ERROR hook \"install\" failed: exit status 1",
        "unit-etcd-0: ERROR hook \"stop\" failed: exit status 1",
        "unit-etcd-0: WARNING cannot leave yet: it is needed",
        "unit-etcd-0: ERROR hook \"stop\" failed: signal: killed",
        "unit-etcd-0: ERROR hook \"remove\" failed: exit status 1",
    ];
    let failed = FailedHooks::of(&log.join("\n"));
    assert_eq!(failed.refusals, [log[2]]);
    assert_eq!(failed.defects, [log[1], log[5]]);
}
