//! The backup service on this machine: what hooks tell it, and what it reports.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use etcd_charm_ports::etcd::ClusterId;
use etcd_charm_ports::host::DaemonState;
use etcd_charm_ports::juju::Proxies;
use etcd_charm_ports::paths::backups::BUILT_IN;
use serde::{Deserialize, Serialize};

use crate::options::Tiers;
use crate::reason::{BackupProblem, BackupTrouble};
use crate::relations::azure::Container;
use crate::relations::object_storage::Secret;
use crate::relations::s3::Bucket;
use crate::world::key_file::KeyOrigin;
use crate::world::limits::BACKUP_SERVICE_SILENT_S;
use crate::world::retention::{PendingRetention, Retention};

/// For how many seconds a service that has just been started may go without a report.
const STARTING_S: u64 = 60;
/// For how many seconds a hook waits for a report of the service.
pub const REPORT_TIMEOUT_S: u64 = 10;
/// For how many seconds log that no store has taken is kept for the next store.
pub const WAITING_S: u64 = 7 * 86_400;

/// The backup service, as it was found on this machine.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BackupService {
    /// The service's settings; `None` if they are missing, or another revision of the charm wrote them in another form.
    pub settings: Option<Settings>,
    /// Whether the service is set up, and for how long it has run.
    pub state: DaemonState,
    /// The service's last report.
    pub report: Option<BackupReport>,
}

impl BackupService {
    /// What is wrong with the backups, if anything is known to be.
    pub fn trouble(&self, now_s: u64) -> Option<BackupTrouble> {
        self.trouble_with("its settings", now_s)
    }

    /// Like [`Self::trouble`], with a short form that refers to this provider of the store.
    pub(crate) fn trouble_with(&self, provider: &str, now_s: u64) -> Option<BackupTrouble> {
        match self.report.as_ref().filter(|report| report.is_fresh(now_s)) {
            Some(report) if report.trouble.is_some() => Some(report.as_trouble(provider)),
            Some(BackupReport { store_check: StoreCheck::Failed(failure), .. }) => {
                Some(BackupTrouble::Reported {
                    report: failure.why.clone(),
                    summary: failure.problem.short(provider),
                })
            }
            Some(report) if report.store_check == StoreCheck::Pending => Some(BackupTrouble::NotListed),
            Some(report) if report.well_until_s.is_none_or(|until_s| now_s <= until_s) => None,
            _ if self.state.up_s.is_some_and(|up_s| up_s < STARTING_S) => None,
            _ => Some(BackupTrouble::Silent),
        }
    }

    /// Whether the service backs up into the built-in store.
    pub fn uses_built_in(&self) -> bool {
        self.settings.as_ref().is_some_and(|settings| settings.location.is_built_in())
    }

    /// Whether the service has found a full backup of this cluster in a configured store. A backup is listed only after
    /// it has been read back.
    pub fn has_configured_backup(&self) -> bool {
        let has_backup = self.report.as_ref().is_some_and(|report| report.figures.backup_s.is_some());
        has_backup && self.settings.is_some() && !self.uses_built_in()
    }

    /// Why the built-in store is paused, if the service reports that it is.
    pub fn pause(&self, now_s: u64) -> Option<PauseCause> {
        self.report.as_ref().filter(|report| report.is_paused(now_s)).map(|report| report.pause_cause)
    }

    /// The refusal of a store that has never worked with the present settings.
    pub fn refusal(&self, now_s: u64) -> Option<&StoreFailure> {
        match &self.report.as_ref().filter(|report| report.is_fresh(now_s))?.store_check {
            StoreCheck::Failed(failure) if failure.needs_correction => Some(failure),
            StoreCheck::Failed(_) | StoreCheck::Pending | StoreCheck::Passed => None,
        }
    }

    /// Whether the service has yet to list the store with the location and the credentials in these settings.
    pub fn will_check_store(&self, settings: &Settings) -> bool {
        let is_new_store = self.settings.as_ref().is_none_or(|old| old.location != settings.location);
        is_new_store || self.report.as_ref().is_some_and(|report| report.store_check != StoreCheck::Passed)
    }

    /// Whether every write that is a minute old is known to be in the store, and nothing else is wrong.
    pub fn is_well(&self, now_s: u64) -> bool {
        let report = self.report.as_ref().filter(|report| report.is_fresh(now_s));
        report.and_then(|report| report.well_until_s).is_some_and(|until_s| now_s <= until_s)
    }
}

/// All that the service needs to know.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Settings {
    /// This application's folder in the store. No other application has this name, not even a later one in the same
    /// model.
    pub source: String,
    /// Only this cluster is backed up: the data of a restore may still be put back before the application agrees.
    pub cluster: ClusterId,
    /// How many restores and recoveries of the quorum the application has been through.
    #[serde(default)]
    pub era: u32,
    /// A value that goes into the fingerprints of revisions. All units have the same one, and the store never sees it.
    #[serde(default)]
    pub salt: Secret,
    /// The store.
    pub location: Location,
    /// etcd's quota in bytes, from which follows how much room a store on etcd's own disk must leave free.
    pub quota_bytes: u64,
    /// The model's proxies.
    pub proxies: Proxies,
    /// When full backups are taken, as `schedule` in [`crate::options::Backups`] gives it.
    pub schedule: String,
    /// How many full backups are kept at least.
    pub keep: usize,
    /// Which older full backups are kept too.
    #[serde(default)]
    pub tiers: Tiers,
    /// How far back the log reaches, in seconds; 0: there is none.
    pub log_window_s: u64,
    /// The public keys of age to which backups are encrypted; empty if they are not encrypted.
    pub recipients: Vec<String>,
    /// The private keys for drills, and for restores that name no others.
    pub keys: Option<PrivateKeys>,
    /// The file from which `keys` were copied, if `backup_identity` names a file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_file: Option<KeyOrigin>,
    /// A digest of the unit's certificates. The sandbox does not hide a key file that was replaced after the service
    /// started, so a new digest restarts the service.
    #[serde(default)]
    pub certificates: String,
    /// The member's addresses, by which the service tells its machine from a copy. If there are none, it does not check.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub addresses: BTreeSet<IpAddr>,
}

impl Settings {
    /// The path of the file from which the keys were copied.
    pub fn key_file_path(&self) -> Option<&str> {
        self.key_file.as_ref().map(|file| file.path.as_str())
    }

    /// The private keys for an action. An action reads a key file itself, so that a newly copied key works at once.
    pub fn keys_for_action(&self) -> Option<PrivateKeys> {
        match self.key_file_path() {
            Some(path) => Some(PrivateKeys::File(path.to_owned())),
            None => self.keys.clone(),
        }
    }

    /// The retention that the options specify.
    pub fn retention(&self) -> Retention {
        Retention { keep: self.keep, tiers: self.tiers, log_window_s: self.log_window_s }
    }

    /// Whether a change log is kept.
    pub fn has_log(&self) -> bool {
        self.log_window_s > 0
    }

    /// How far back the change log reaches.
    pub fn log_window(&self) -> Duration {
        Duration::from_secs(self.log_window_s)
    }
}

/// Where backups go.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[serde(rename_all = "kebab-case")]
pub enum Location {
    /// A directory on each unit, which may be the same share.
    Directory(String),
    /// A bucket.
    #[display("s3://{}/{} at {}", _0.name, _0.path, _0.endpoint)]
    Bucket(Box<Bucket>),
    /// A container of Azure Blob Storage.
    #[display("{}/{}/{}", _0.endpoint, _0.name, _0.path)]
    Container(Box<Container>),
}

impl Location {
    /// The built-in store.
    pub fn built_in() -> Location {
        Location::Directory(BUILT_IN.to_owned())
    }

    /// Whether this is the built-in store. No option selects its path as a configured store.
    pub fn is_built_in(&self) -> bool {
        self.directory() == Some(BUILT_IN)
    }

    /// The store's path, if it is a directory.
    pub fn directory(&self) -> Option<&str> {
        match self {
            Location::Directory(path) => Some(path),
            Location::Bucket(_) | Location::Container(_) => None,
        }
    }
}

/// Keys that open encrypted backups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PrivateKeys {
    /// The content of a Juju secret, or the keys that a hook has read from a file.
    Given(Secret),
    /// A file on this unit.
    File(String),
}

impl PrivateKeys {
    /// The private keys in a Juju secret: all its values, whatever their names are.
    pub fn of_secret(content: &etcd_charm_ports::juju::Databag) -> PrivateKeys {
        PrivateKeys::Given(Secret(content.values().cloned().collect::<Vec<_>>().join("\n")))
    }
}

/// The state of the backups, as the service sees it in the store. Its [`Display`](std::fmt::Display) is one line.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[serde(rename_all = "kebab-case")]
#[display(
    "{}last backup: {last_backup}; log: {log}; last drill: {last_drill}",
    trouble.as_ref().map(|trouble| format!("{trouble}; ")).unwrap_or_default()
)]
pub struct BackupReport {
    /// When the service wrote this report (Unix time, in seconds).
    pub at_s: u64,
    /// Until when the report vouches for the backups (Unix time, in seconds); `None` if there is trouble, or the
    /// service has not confirmed them yet.
    #[serde(default)]
    pub well_until_s: Option<u64>,
    /// The age of the last good full backup, in words.
    pub last_backup: String,
    /// How far the log is behind, in words.
    pub log: String,
    /// The outcome and age of the last drill, in words.
    pub last_drill: String,
    /// What is wrong with the backups, in words.
    pub trouble: Option<String>,
    /// The cause of the trouble, if there is any trouble.
    #[serde(default)]
    pub problem: BackupProblem,
    /// Data would be lost if the cluster were lost now.
    pub is_critical: bool,
    /// The service or its member has only just started, which may be the only cause of the trouble.
    #[serde(default)]
    pub may_pass: bool,
    /// The gravest trouble that such a start cannot explain. `trouble` may name another one.
    pub lasting: Option<LastingTrouble>,
    /// The service has not yet checked everything that it can check right after its start.
    #[serde(default)]
    pub is_verdict_pending: bool,
    /// The state of the backups in numbers, for the metrics.
    pub figures: Figures,
    /// A lower retention that is about to delete backups.
    pub pending_retention: Option<PendingRetention>,
    /// The cluster has returned to an earlier revision within the last day.
    pub lost_writes: Option<LostWrites>,
    /// Whether the store has been listed since its location or credentials last changed.
    #[serde(default)]
    pub store_check: StoreCheck,
    /// When the store's oldest full backup was taken (Unix time, in seconds).
    pub oldest_backup_s: Option<u64>,
    /// The last revision in the store.
    pub store_end: Option<StorePoint>,
    /// A limit has cut the built-in store's history short.
    pub short_history: Option<ShortHistory>,
    /// Why the built-in store is paused, if `problem` says that it is.
    #[serde(default)]
    pub pause_cause: PauseCause,
    /// A drill is due, and waits until this many bytes of memory are available.
    pub drill_needs_memory_bytes: Option<u64>,
}

/// A history that is shorter than a day, and than `backup_log_window`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct ShortHistory {
    /// How far it reaches back, in seconds.
    pub length_s: u64,
    /// What has cut it.
    pub limit: StoreLimit,
}

/// A limit at which the built-in store deletes its oldest history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StoreLimit {
    /// Its share of the disk.
    Bytes(u64),
    /// The disk is short of inodes.
    Inodes,
}

/// Why the built-in store is paused.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PauseCause {
    /// Too little of the disk is free.
    #[default]
    LowSpace,
    /// A full backup would be too large even if the disk were empty.
    SmallDisk,
}

/// A revision in a backup store. With its time it is also the ID of a full backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct StorePoint {
    /// The key-value revision.
    pub revision: i64,
    /// The revision had happened by this time (Unix time, in milliseconds).
    pub at_ms: u64,
    /// The cluster that had the revision.
    pub cluster: ClusterId,
    /// The era of that cluster, as in [`Settings`].
    pub era: u32,
}

impl StorePoint {
    /// Whether this revision follows `other`. A restore or a recovery begins a history with other revisions.
    pub fn follows(&self, other: &StorePoint) -> bool {
        (self.cluster, self.era) == (other.cluster, other.era) && self.revision > other.revision
    }
}

/// Trouble that does not end by waiting for the service or its member to start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[display("{why}")]
pub struct LastingTrouble {
    /// What is wrong, with its next step.
    pub why: String,
    /// The kind of that trouble.
    pub problem: BackupProblem,
}

/// The result of listing the store for the first time with the present location and credentials.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StoreCheck {
    /// A listing has succeeded. Reports of earlier releases count as this.
    #[default]
    Passed,
    /// No listing has ended yet.
    Pending,
    /// Every check has failed so far.
    Failed(StoreFailure),
}

/// Why the first listing of a store fails.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct StoreFailure {
    /// The error, with its next step.
    pub why: String,
    /// The kind of that error.
    pub problem: BackupProblem,
    /// The store refuses access, and this location and these credentials have never worked on this unit.
    pub needs_correction: bool,
    /// How often the check has failed, by which a hook recognizes a new result.
    pub attempts: u64,
}

impl BackupReport {
    fn as_trouble(&self, provider: &str) -> BackupTrouble {
        BackupTrouble::Reported { report: self.to_string(), summary: self.problem.short(provider) }
    }

    /// Whether a recent start of the service or of its member may be the only cause of `trouble`.
    pub(crate) fn may_be_starting(&self) -> bool {
        self.may_pass && !self.is_critical && self.store_check == StoreCheck::Passed
    }

    /// The trouble that a start cannot explain, with a short form that refers to this provider of the store.
    pub(crate) fn lasting_trouble(&self, provider: &str) -> Option<BackupTrouble> {
        let LastingTrouble { why, problem } = self.lasting.clone()?;
        Some(BackupReport { trouble: Some(why), problem, ..self.clone() }.as_trouble(provider))
    }

    /// Whether the operator has to be warned even if the backups work.
    pub fn has_notice(&self) -> bool {
        self.pending_retention.is_some() || self.lost_writes.is_some()
    }

    /// Whether this report is recent, and says that the built-in store is paused.
    pub fn is_paused(&self, now_s: u64) -> bool {
        self.is_fresh(now_s) && self.problem == BackupProblem::Paused
    }

    /// Whether this report is recent enough to show that the service still works.
    pub fn is_fresh(&self, now_s: u64) -> bool {
        now_s.abs_diff(self.at_s) < BACKUP_SERVICE_SILENT_S
    }
}

/// Writes that the backup store has and the cluster has lost, without a restore or a recovery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[serde(rename_all = "kebab-case")]
#[display("the cluster went back from revision {from} to {to}, and has lost writes")]
pub struct LostWrites {
    /// The last revision that can be restored of the earlier history.
    pub from: i64,
    /// The revision at which the service found the cluster.
    pub to: i64,
    /// The parameters of `restore` that select the lost state, each after a blank.
    pub restore_parameters: String,
}

/// What the metrics about backups are made of. Times are Unix times, in seconds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Figures {
    /// When the last good full backup was taken.
    pub backup_s: Option<u64>,
    /// When the next full backup is due.
    pub due_s: Option<u64>,
    /// How far the log is behind, in seconds.
    pub behind_s: u64,
    /// A recent listing has confirmed `behind_s`, which is otherwise only a lower bound.
    #[serde(default)]
    pub is_lag_known: bool,
    /// The store has lost all backups.
    #[serde(default)]
    pub is_lost: bool,
    /// When the last drill was done, and whether it has passed.
    pub drill: Option<(u64, bool)>,
}
