//! Where things are on a unit. Nothing here depends on anything else.

/// Where the charm keeps etcd's files, as the Python charm did.
pub const COMMON: &str = "/var/snap/etcd/common";
/// The files there for etcd's two ports.
pub mod port_trust {
    /// What the peer port trusts.
    pub const PEERS: &str = "/var/snap/etcd/common/peer-ca.crt";
    /// What the client port trusts.
    pub const CLIENTS: &str = "/var/snap/etcd/common/client-ca.crt";
    /// This member's certificate for other members, with its key: one file is replaced in one step.
    pub const MEMBER: &str = "/var/snap/etcd/common/peer.pem";
    /// The revocation list.
    pub const REVOKED: &str = "/var/snap/etcd/common/revoked.crl";
}

/// The snap's data of all revisions, and their common directory.
pub const REVISIONS: &str = "/var/snap/etcd";
/// Where members keep their data; during a refresh snapd copies it to the next revision's directory.
pub const DATA: &str = "/var/snap/etcd/current";

/// The name of a copy of a member's data until it is complete.
pub const PARTIAL_COPY: &str = ".member.partial";

/// Name of the authority's files in the host's trust store.
pub const TRUSTED_AS: &str = "etcd-charm";

/// Where storage is mounted (kept from the Python charm).
pub const STORAGE: &str = "/media/etcd";
/// etcd's data directory on it.
pub const STORAGE_DATA: &str = "/media/etcd/data";
/// The owner file on it, which says whose data it is.
pub const STORAGE_OWNER: &str = "/media/etcd/etcd-charm.owner";
/// Name of the drop-in that prevents etcd from starting without its storage.
pub const STORAGE_RULES: &str = "storage";
/// Name of the drop-in with the restart rules of etcd's service.
pub const RESTART_RULES: &str = "charm";
/// Label of a file system that this charm may use.
pub const STORAGE_LABEL: &str = "etcd-data";

/// The link to the upstream release that runs, which [`crate::host::Releases`] keeps.
pub const RELEASE: &str = "/opt/etcd-releases/current";

/// The snap's programs. When run from here they are not confined, so they see the machine's own `/tmp`.
pub const SNAP_PROGRAMS: &str = "/snap/etcd/current/bin";

/// Where the agent's charm and this one put plugins that no package provides.
pub const NRPE_PLUGINS: &str = "/usr/local/lib/nagios/plugins";
/// Where NRPE reads its commands.
pub const NRPE_COMMANDS: &str = "/etc/nagios/nrpe.d";
/// Where the agent's charm collects the services that it reports to Nagios.
pub const NRPE_SERVICES: &str = "/var/lib/nagios/export";

/// Where etcd's log is copied for a collector; `templates/etcd-monitor.service` names it too.
pub const LOGS: &str = "/var/log/etcd-charm";

/// Where files for operators go, since `juju scp` starts there.
pub const OPERATOR_HOME: &str = "/home/ubuntu";

/// The files of the backup service; `templates/etcd-backup.service` names them too.
pub mod backups {
    /// The command line that reads a store.
    pub const TOOL: &str = "/usr/local/bin/etcd-backupctl";
    /// The built-in backup store.
    pub const BUILT_IN: &str = "/var/backups/etcd-built-in";
    /// How the name begins of a copy of another unit's backups, and of the archive in which it travels.
    pub const COPY_PREFIX: &str = "copy-of-";
    /// What hooks tell the service, including the store's keys.
    pub const SETTINGS: &str = "/var/lib/etcd-charm/backups/settings.json";
    /// Where it may write: segments that wait for the store, and unfinished work.
    pub const WORK: &str = "/var/lib/etcd-charm/backups/work";
    /// The name of the directory there with those segments.
    pub const SPOOL: &str = "spool";
    /// The name of the file there with what it remembers.
    pub const MEMORY: &str = "memory.json";
    /// Where these two wait for the next store while there is none.
    pub const WAITING: &str = "/var/lib/etcd-charm/waiting-log";
    /// The name of a file in [`WORK`] by which an action says that it has added something to the store.
    pub const LOOK_AGAIN: &str = "look-again";
    /// The prefix of a file in [`WORK`] that asks the service to mark a diverged member's backups. Its ID follows.
    pub const DIVERGED: &str = "diverged-";
    /// Where it reports.
    pub const REPORTS: &str = "/run/etcd-backup";
    /// The name of its report for hooks.
    pub const REPORT: &str = "standing.json";
    /// The name of its report for Nagios.
    pub const FOR_NAGIOS: &str = "nagios";
}
