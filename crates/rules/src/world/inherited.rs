//! What the Python charm has left on a unit, and what else starts etcd there.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::{Host, Peers};
use crate::relations::cluster::UnitRecord;

impl Peers {
    /// Whether the Python charm has run this unit, and this charm has not published its member yet. That charm
    /// publishes an address only once a peer has joined: of a unit that was always alone, only the leader settings tell.
    pub fn is_taking_over(&self) -> bool {
        let own = UnitRecord::read(&self.own);
        let is_all_its_own = self.cluster.inherited && self.cluster.cluster.is_none();
        own.member.is_none() && (own.address.is_some() || is_all_its_own)
    }

    /// The names in the certificate that the Python charm left, which every later one has too. They include the
    /// addresses of its peers: gRPC clients before etcd 3.4 check every server against the first endpoint's name.
    pub fn inherited_names(&self, host: &Host) -> BTreeSet<String> {
        let mut names = UnitRecord::read(&self.own).inherited_names;
        if self.is_taking_over() {
            names.extend(host.server_names());
        }
        names
    }
}

/// A leftover of the Python charm, recognized by its content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leftover {
    /// Its kind.
    pub kind: LeftoverKind,
    /// The file.
    pub path: PathBuf,
    /// What remains of the file; `None` if nothing does.
    pub rest: Option<String>,
}

impl Leftover {
    /// Their files, for messages.
    pub fn paths(all: &[Leftover]) -> String {
        all.iter().map(|one| one.path.display().to_string()).collect::<Vec<_>>().join(", ")
    }
}

/// The kind of a leftover, which decides what has to replace it before it is removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeftoverKind {
    /// A service that restarts etcd whenever it finds it stopped.
    Kicker,
    /// Files of the alarm check.
    AlarmCheck,
    /// The restart rules of etcd's service.
    RestartRules,
    /// The storage's line in the mount table.
    Mount,
    /// etcdctl settings in shell start-up files.
    Aliases,
    /// Its copy of the CA in the host's trust store.
    Authority,
}

/// All of it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Inherited {
    /// In the order in which they are removed.
    pub leftovers: Vec<Leftover>,
    /// Other systemd units on this machine that start etcd's service.
    pub starters: Vec<String>,
}
