//! What a cluster still lacks for production, and in which order to mend it.
//!
//! Invariants: a topic is judged by what was observed, not by what the options ask for; unknown is never ok.

mod backups;
mod cluster;
mod database;
mod exposure;
#[cfg(test)]
mod tests;

use std::fmt;
use std::time::Duration;

pub use self::database::large_wal;
pub use self::exposure::client_certificates;
use crate::world::comparison::Verdict;
use crate::world::{Reading, World};
use etcd_charm_ports::etcd::Users;

/// What the action finds out beyond the [`World`].
#[derive(Debug, Clone)]
pub struct Measured {
    /// The 99th percentile of the time for a write to reach the data's disk.
    pub sync: Reading<Duration>,
    /// The machine is an LXD instance.
    pub is_in_lxd: bool,
    /// The directory for backups is on a network file system.
    pub is_store_shared: Reading<bool>,
    /// This application's full backups and segments in the backup store.
    pub stored: Reading<Stored>,
    /// The keys that retained backups need, and that `backup_identity` lacks.
    pub missing_keys: Reading<Vec<MissingKey>>,
    /// Whether Kubernetes uses and compacts the database.
    pub kubernetes: Reading<Kubernetes>,
    /// Whether all voters have the same data.
    pub data: Verdict,
    /// etcd's users and roles.
    pub users: Reading<Users>,
}

/// What the database shows of a Kubernetes API server.
#[derive(Debug, Clone, Copy)]
pub enum Kubernetes {
    /// The database has none of its keys.
    Absent,
    /// The database has its objects, but it has never compacted.
    NotCompacting,
    /// It has compacted at least once.
    Compacting,
}

/// Counts of objects in the backup store.
#[derive(Debug, Clone, Copy)]
pub struct Stored {
    /// Those that only a private key opens.
    pub encrypted: usize,
    /// Those that anybody with access to the store can read.
    pub plain: usize,
}

/// Full backups that this unit cannot decrypt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissingKey {
    /// The public keys to which they are encrypted. The private key for any one of these is enough.
    pub recipients: Vec<String>,
    /// The number of those backups.
    pub backups: usize,
}

/// Why a topic is not ok, and what to do. Displayed as one line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// What is wrong, and what the operator has to do that no command can.
    problem: String,
    /// Shell commands, to be run in this order.
    commands: Vec<String>,
}

impl Finding {
    fn new(problem: impl Into<String>) -> Finding {
        Finding { problem: problem.into(), commands: Vec::new() }
    }

    /// For a topic that cannot be judged without an answer from the members.
    fn unanswered(w: &World) -> Finding {
        Finding::new("unknown, because some members are not responding").run(w, "health")
    }

    /// For a topic that is ok by etcd's configuration file; `None` once the servers run on their files.
    fn until_restarted(w: &World) -> Option<Finding> {
        let is_due_elsewhere = w.peers.existing().any(|(_, peer)| peer.port_trust.is_restart_due);
        let is_due =
            is_due_elsewhere || w.host.server.restart_due.is_some() || w.host.whole_config().is_none();
        is_due.then(|| {
            Finding::new("unknown, because a member has not loaded its configuration yet").see_status(w)
        })
    }

    fn command(mut self, command: String) -> Finding {
        self.commands.push(command);
        self
    }

    fn config(self, w: &World, options: &str) -> Finding {
        self.command(format!("juju config {} {options}", w.unit.application()))
    }

    fn run(self, w: &World, action: &str) -> Finding {
        self.command(format!("juju run {} {action}", w.unit))
    }

    fn see_status(self, w: &World) -> Finding {
        self.command(format!("juju status {}", w.unit.application()))
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let colon = if self.commands.is_empty() { "" } else { ": " };
        write!(f, "{}{colon}{}", self.problem, self.commands.join(" && "))
    }
}

/// One topic, and how it stands.
#[derive(Debug)]
pub struct Check {
    /// Its key in the results.
    pub topic: &'static str,
    /// `None` if it is ok.
    pub finding: Option<Finding>,
}

/// All topics, in the order in which to mend them.
pub fn all(w: &World, measured: &Measured) -> Vec<Check> {
    let check = |topic, finding| Check { topic, finding };
    vec![
        // These hold up every other change.
        check("options", cluster::options(w)),
        check("same-data", cluster::same_data(w, measured)),
        check("alarms", cluster::alarms(w, measured)),
        check("links", cluster::links(w)),
        check("certificates", exposure::certificates(w)),
        check("client-certificates", client_certificates(w)),
        check("voters", cluster::voters(w)),
        check("zones", cluster::zones(w)),
        check("disk", database::disk(w, measured)),
        check("wal", large_wal(w)),
        check("room", database::room(w)),
        // The key comes before the store, which gets its first backup at once.
        check("backups-encrypted", backups::encrypted(w, measured)),
        check("backups-off-the-machines", backups::off_the_machines(w, measured)),
        check("backups-taken", backups::taken(w)),
        check("backups-keys", backups::keys(w, measured)),
        check("monitoring", exposure::monitoring(w)),
        check("client-port", exposure::client_port(w, &measured.users)),
        check("compaction", database::compaction(w, measured)),
        // An upgrade should have backups behind it, and one to another minor version outdates a drill.
        check("etcd", cluster::version(w)),
        check("backups-drilled", backups::drilled(w)),
    ]
}

/// The findings as a numbered list with each command on a line of its own; `None` if there are none. A finding that
/// several topics share is listed once.
pub fn steps(checks: &[Check]) -> Option<String> {
    let mut listed = Vec::new();
    let mut text = String::new();
    for Check { topic, finding } in checks {
        let Some(finding) = finding.as_ref().filter(|finding| !listed.contains(finding)) else { continue };
        listed.push(finding);
        text += &format!("{}. {topic}: {}\n", listed.len(), finding.problem);
        for command in &finding.commands {
            text += &format!("     {command}\n");
        }
    }
    (!listed.is_empty())
        .then(|| text + "Let the units settle after each step, and run checkup again at the end.\n")
}
