//! A change that a unit has tried and rolled back, as it tells the other units, so that they do not try it too.

use etcd_charm_ports::juju::{Databag, one_line};
use serde::{Deserialize, Serialize};

/// Bytes kept of each part, so that both fit into a status.
const PART_BYTES: usize = 350;

/// The kinds of change that units start in any order. Snaps need none, since units upgrade those in turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub enum Subject {
    /// etcd's configuration.
    #[display("configuration")]
    Configuration,
    /// An upstream release.
    #[display("release")]
    Release,
}

impl Subject {
    /// The key of such a refusal in a unit's peer databag.
    pub fn key(self) -> String {
        format!("refused-{self}")
    }
}

/// What was rolled back, and why.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    /// The options that are to blame, or the name of the release.
    pub what: String,
    /// The cause, with etcd's own words.
    pub why: String,
}

impl Refusal {
    /// With each part on one short line.
    pub fn new(what: &str, why: &str) -> Refusal {
        Refusal { what: one_line(what, PART_BYTES), why: one_line(why, PART_BYTES) }
    }

    pub(super) fn read(bag: &Databag, subject: Subject) -> Option<Refusal> {
        serde_json::from_str(bag.get(&subject.key())?).ok()
    }

    pub(super) fn write(&self) -> Option<String> {
        serde_json::to_string(self).ok()
    }
}
