//! What a cluster still lacks for production, and in which order to mend it.
//!
//! Invariants: a topic is judged by what was observed, not by what the options ask for; unknown is never ok; and every
//! problem and warning of the diagnosis is a finding, unless it describes work in progress.

mod backups;
mod cluster;
mod database;
mod diagnosed;
mod exposure;
#[cfg(test)]
mod tests;
mod topic;

use std::fmt;
use std::time::Duration;

pub use self::database::large_wal;
pub use self::exposure::client_certificates;
use self::topic::Topic;
use crate::world::comparison::Verdict;
use crate::world::{Data, Reading, World};
use strum::IntoEnumIterator as _;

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
    /// By when the first revision after etcd's last compaction had happened, if the change log has one (Unix time, in
    /// seconds).
    pub uncompacted_since_s: Option<u64>,
    /// Whether all voters have the same data.
    pub data: Verdict,
    /// The problem that the last hook has reported in the status, if any.
    pub last_status: Option<String>,
    /// The warnings about work that has failed in the last hook, which an action cannot observe.
    pub failed_work: Vec<String>,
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

    /// For a topic that cannot be judged before the cluster exists.
    fn not_started(w: &World) -> Finding {
        Finding::new("unknown, because etcd has not started yet").see_status(w)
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

    /// Both findings as one. A command that both need is listed once.
    fn and(mut self, other: Finding) -> Finding {
        self.problem += &format!("; {}", other.problem);
        self.commands.retain(|command| !other.commands.contains(command));
        self.commands.extend(other.commands);
        self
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

/// All topics, in the order in which to mend them. The world must have its contacts.
pub fn all(w: &World, measured: &Measured) -> Vec<Check> {
    let own = Vec::from_iter(Topic::iter().map(|topic| (topic, own_finding(topic, w, measured))));
    let mut diagnosed = diagnosed::all(w, measured);
    diagnosed.retain(|one| own.iter().all(|(_, finding)| finding.as_ref() != Some(&one.finding)));
    let check = |(topic, own): (Topic, Option<Finding>)| {
        let in_topic = diagnosed.iter().filter(|one| one.topic == topic);
        let is_measured = own.as_ref().is_some_and(|own| *own != Finding::unanswered(w));
        let listed = in_topic.filter(|one| !(one.is_measured_too && is_measured));
        let findings = listed.map(|one| one.finding.clone()).chain(own.clone());
        Check { topic: topic.into(), finding: findings.reduce(Finding::and) }
    };
    let mut checks = Vec::from_iter(own.into_iter().map(check));
    // Whatever keeps etcd from starting has to be mended before these topics can be judged.
    let not_started = Some(Finding::not_started(w));
    checks.sort_by_key(|check| check.finding == not_started);
    checks
}

/// Whether no unit is known to have run a server.
fn has_never_run(w: &World) -> bool {
    w.cluster().is_none() && w.host.server.config.is_none() && w.host.disk.data == Data::Empty
}

/// What `checkup` adds to the diagnosis: its measurements, and advice for production.
fn own_finding(topic: Topic, w: &World, measured: &Measured) -> Option<Finding> {
    if topic.needs_server() && has_never_run(w) {
        return Some(Finding::not_started(w));
    }
    match topic {
        Topic::Options => cluster::options(w),
        Topic::SameData => cluster::same_data(w, measured),
        Topic::Alarms => cluster::alarms(w, measured),
        Topic::Links => cluster::links(w),
        Topic::OtherProblems => backups::v2_keys(w),
        Topic::Certificates => exposure::certificates(w),
        Topic::ClientCertificates => client_certificates(w),
        Topic::Voters => cluster::voters(w),
        Topic::Zones => cluster::zones(w),
        Topic::Disk => database::disk(w, measured),
        Topic::Wal => large_wal(w),
        Topic::Room => database::room(w),
        Topic::BackupsEncrypted => backups::encrypted(w, measured),
        Topic::BackupsOffTheMachines => backups::off_the_machines(w, measured),
        Topic::BackupsTaken => backups::taken(w),
        Topic::BackupsKeys => backups::keys(w, measured),
        Topic::Monitoring => exposure::monitoring(w),
        Topic::ClientPort => exposure::client_port(w),
        Topic::Compaction => database::compaction(w, measured),
        Topic::Etcd => cluster::version(w),
        Topic::BackupsDrilled => backups::drilled(w),
    }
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
