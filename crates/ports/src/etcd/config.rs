//! etcd's configuration file: written by the charm for one version of etcd, and read back to see what is on
//! disk.
//!
//! etcd silently ignores unknown keys, so a key is written only for versions that know it. Defaults differ
//! between versions, and between file and flags (compaction, gateway, pre-vote), so everything that matters
//! is always written.

mod earlier;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Deserializer};

pub use earlier::{EarlierFile, Topic, changed_settings};

use super::cipher_suites::name_for;
use super::tuning::{FEATURE_GATES, Tunable, Tuning};
use super::version::Version;
use crate::yaml::{self, Mapping, Value};

const HEADER: &str = "# Written by the charm; changes are overwritten.\n";
/// Begins the comment with [`Settings::set_by_hand`].
const BY_HAND: &str = "# Kept from the earlier charm's file until an option replaces them: ";
/// Five seconds, as kubeadm sets it.
const PROGRESS_NS: u64 = 5_000_000_000;

/// These matter only if the data directory is empty: otherwise etcd ignores them.
const FOR_AN_EMPTY_DIRECTORY: [&str; 4] =
    ["initial-cluster", "initial-cluster-token", "initial-cluster-state", "initial-advertise-peer-urls"];

/// All settings that the charm uses. `None` means etcd's default.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// The member's name.
    pub name: String,
    /// Absolute path.
    pub data_dir: String,
    /// Absolute path of the log, if it is not in the data directory.
    pub wal_dir: Option<String>,
    /// Where to listen for clients; addresses, not names.
    pub listen_client_urls: Vec<String>,
    /// The URLs that clients are given.
    pub advertise_client_urls: Vec<String>,
    /// Where to listen for members; addresses, not names.
    pub listen_peer_urls: Vec<String>,
    /// The URLs that other members are given; they matter when the member is added.
    pub initial_advertise_peer_urls: Vec<String>,
    /// Metrics and health; with `http` unencrypted and open to anyone. Empty: none.
    pub listen_metrics_urls: Vec<String>,
    /// Name and peer URL of every member at the start; for a joining member exactly the existing members and
    /// itself.
    pub initial_cluster: Vec<(String, String)>,
    /// Unique for each cluster: identifiers are hashes of it.
    pub initial_cluster_token: String,
    /// Whether an empty data directory starts a cluster or joins one.
    pub initial_cluster_state: ClusterState,
    /// Milliseconds.
    pub heartbeat_interval_ms: u64,
    /// Milliseconds; at least five heartbeats.
    pub election_timeout_ms: u64,
    /// Raft entries between two raft snapshots.
    pub snapshot_count: u64,
    /// Bytes; 0: etcd's default of 2 GiB.
    pub quota_backend_bytes: i64,
    /// `None`: no automatic compaction.
    pub auto_compaction: Option<Compaction>,
    /// For TLS 1.2, by their names in Go; empty: Go's own choice.
    pub cipher_suites: Vec<String>,
    /// `TLS1.2` or `TLS1.3`; 3.4 before 3.4.25 does not know it.
    pub tls_min_version: Option<String>,
    /// The v2 store; 3.6 has none.
    pub enable_v2: bool,
    /// Log level debug.
    pub debug: bool,
    /// The operator's further settings. They replace the charm's own choices, but only add to its feature gates.
    pub tuning: Tuning,
    /// One line about the settings that no option has chosen. It is written as a comment.
    pub set_by_hand: Option<String>,
    /// Files for serving clients; client certificates are required.
    pub client_tls: ClientTls,
    /// Files for other members, both as server and as client.
    pub peer_tls: ClientTls,
    /// The revocation list for both ports, read at each handshake. While it is missing, etcd admits nobody.
    pub revoked: Option<String>,
    /// Start as the only member of a new cluster, with the existing data. Remove it after one successful
    /// start: every restart with it removes the other members again.
    pub force_new_cluster: bool,
    /// The file that stays in use instead of these settings, since etcd has rejected them.
    pub earlier: Option<EarlierFile>,
}

/// Files of one TLS listener, absolute paths.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientTls {
    /// Certificate, followed by intermediates.
    pub certificate: String,
    /// Its key.
    pub key: String,
    /// Certificate and key with which the JSON gateway connects to its own server, from 3.5 on. Otherwise it uses
    /// the two above.
    pub gateway: Option<String>,
    /// Trusted CAs; read only at start.
    pub ca: String,
}

/// What an empty data directory means.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum ClusterState {
    /// A cluster to start.
    New,
    /// A cluster to join.
    Existing,
}

/// Automatic compaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Compaction {
    /// `periodic` or `revision`.
    pub mode: String,
    /// A duration (`1h`; a bare number means hours) or a count of revisions.
    pub retention: String,
}

impl ClientTls {
    pub(super) fn keys(&self) -> Option<Value> {
        let keys: [(&str, Option<Value>); 6] = [
            ("cert-file", Some(self.certificate.as_str().into())),
            ("key-file", Some(self.key.as_str().into())),
            ("client-cert-auth", Some(true.into())),
            ("trusted-ca-file", Some(self.ca.as_str().into())),
            ("client-cert-file", self.gateway.as_deref().map(Value::from)),
            ("client-key-file", self.gateway.as_deref().map(Value::from)),
        ];
        Some(Value::Mapping(keys.into_iter().filter_map(|(key, value)| Some((key.into(), value?))).collect()))
    }
}

impl Settings {
    /// The file for a server of this version, starting with a comment. The same settings always give the same
    /// text.
    pub fn render(&self, version: &Version) -> String {
        let wanted = self.wanted_file(version);
        match &self.earlier {
            Some(earlier) => earlier.adapted_to(&wanted),
            None => wanted,
        }
    }

    /// The file that the server would get if no earlier one stayed in use.
    pub fn wanted_file(&self, version: &Version) -> String {
        let has_v2 = version.has_v2_store();
        let min_version = self.tls_min_version.as_deref().filter(|_| version.knows_tls_min_version());
        // etcd refuses to start if a list is combined with TLS 1.3 only.
        let has_suites = !self.cipher_suites.is_empty() && min_version != Some("TLS1.3");
        let suites: Vec<&str> = self.cipher_suites.iter().map(|suite| name_for(suite, version)).collect();
        let compacts = version.knows_compaction_modes();
        let has_metrics = !self.listen_metrics_urls.is_empty();
        let cluster: Vec<String> =
            self.initial_cluster.iter().map(|(name, url)| format!("{name}={url}")).collect();
        let rule = self.auto_compaction.as_ref();
        let text = |text: &str| Some(Value::from(text));
        let list = |items: &[String]| Some(Value::from(items.join(",")));
        let revoked =
            self.revoked.as_deref().map(|path| Mapping::from_iter([("CRLFile".into(), path.into())]).into());
        let keys = [
            ("name", text(&self.name)),
            ("data-dir", text(&self.data_dir)),
            ("wal-dir", self.wal_dir.as_deref().and_then(text)),
            ("listen-client-urls", list(&self.listen_client_urls)),
            ("advertise-client-urls", list(&self.advertise_client_urls)),
            ("listen-peer-urls", list(&self.listen_peer_urls)),
            ("initial-advertise-peer-urls", list(&self.initial_advertise_peer_urls)),
            ("listen-metrics-urls", has_metrics.then(|| self.listen_metrics_urls.join(",").into())),
            ("initial-cluster", list(&cluster)),
            ("initial-cluster-token", text(&self.initial_cluster_token)),
            ("initial-cluster-state", text(self.initial_cluster_state.into())),
            ("heartbeat-interval", Some(self.heartbeat_interval_ms.into())),
            ("election-timeout", Some(self.election_timeout_ms.into())),
            ("snapshot-count", Some(self.snapshot_count.into())),
            ("quota-backend-bytes", Some(self.quota_backend_bytes.into())),
            ("auto-compaction-mode", text(rule.map_or("periodic", |rule| &rule.mode)).filter(|_| compacts)),
            (
                "auto-compaction-retention",
                text(rule.map_or("0", |rule| &rule.retention)).filter(|_| compacts),
            ),
            // Where it is off, the charm's own checks remain: it adds only learners, and counts before each removal.
            ("strict-reconfig-check", Some((version.is_outdated() || version.can_check_promotions()).into())),
            // Off by default in 3.4: a member that was cut off would then disturb the raft leader when it
            // returns.
            ("pre-vote", Some(true.into())),
            // Off by default in 3.4 when a file is used.
            ("enable-grpc-gateway", Some(true.into())),
            ("enable-v2", has_v2.then(|| self.enable_v2.into())),
            ("experimental-initial-corrupt-check", has_v2.then(|| true.into())),
            (FEATURE_GATES, (!has_v2).then(|| self.feature_gates().into())),
            // Tells idle watches the current revision. Otherwise they are behind every compaction to the newest one,
            // and Kubernetes reloads all its caches at the next restart of a member.
            ("experimental-watch-progress-notify-interval", has_v2.then(|| PROGRESS_NS.into())),
            ("watch-progress-notify-interval", (!has_v2).then(|| PROGRESS_NS.into())),
            ("cipher-suites", has_suites.then(|| suites.into())),
            ("tls-min-version", min_version.and_then(text)),
            ("client-transport-security", self.client_tls.keys()),
            ("peer-transport-security", self.peer_tls.keys()),
            // Go's own names for these fields: the sections above have no key for the list.
            ("ClientTLSInfo", revoked.clone()),
            ("PeerTLSInfo", revoked),
            // 3.4 has a different default logger, which later versions reject.
            ("logger", text("zap")),
            ("log-outputs", Some(vec!["stderr"].into())),
            ("log-level", text(if self.debug { "debug" } else { "info" })),
            ("force-new-cluster", self.force_new_cluster.then(|| true.into())),
        ];
        let mut keys: Mapping =
            keys.into_iter().filter_map(|(key, value)| Some((key.into(), value?))).collect();
        for (name, value) in self.tuning.iter().filter(|(name, _)| **name != FEATURE_GATES) {
            if let Some(key) = Tunable::named(name).and_then(|tunable| tunable.key(version)) {
                keys.insert(key.into(), value.clone());
            }
        }
        let by_hand = self.set_by_hand.as_ref().map(|line| format!("{BY_HAND}{line}\n")).unwrap_or_default();
        // Text and numbers can always be written as YAML, and etcd does not start on an empty file.
        format!("{HEADER}{by_hand}{}", yaml::to_string(&keys).unwrap_or_default())
    }

    /// Of two entries for one gate, etcd takes the last.
    fn feature_gates(&self) -> String {
        let chosen = self.tuning.get(FEATURE_GATES).and_then(Value::as_str);
        chosen.into_iter().chain(["InitialCorruptCheck=true"]).collect::<Vec<_>>().join(",")
    }
}

/// A file that is not an etcd configuration: not YAML, or with a value whose type etcd would not accept.
#[derive(Debug, thiserror::Error)]
#[error("cannot read etcd's configuration file")]
pub struct ConfigError(#[from] yaml::YamlError);

/// What a file on disk says, whoever wrote it. Missing and null mean the same to etcd, and here.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct OnDisk {
    /// The member's name.
    pub name: Option<String>,
    /// Absolute path.
    pub data_dir: Option<String>,
    /// Where the write-ahead log is, if not in the data directory.
    pub wal_dir: Option<String>,
    /// Where etcd listens for clients.
    #[serde(deserialize_with = "urls")]
    pub listen_client_urls: Vec<String>,
    /// The URLs that clients are given.
    #[serde(deserialize_with = "urls")]
    pub advertise_client_urls: Vec<String>,
    /// Where etcd listens for members.
    #[serde(deserialize_with = "urls")]
    pub listen_peer_urls: Vec<String>,
    /// Metrics and health.
    #[serde(deserialize_with = "urls")]
    pub listen_metrics_urls: Vec<String>,
    /// The URLs that other members were given.
    #[serde(deserialize_with = "urls")]
    pub initial_advertise_peer_urls: Vec<String>,
    /// The cluster's token.
    #[serde(rename = "initial-cluster-token")]
    pub token: Option<String>,
    /// The lowest level that etcd logs.
    pub log_level: Option<String>,
    /// Maximum size of the database in bytes; 0 for etcd's default.
    #[serde(deserialize_with = "null_is_default")]
    pub quota_backend_bytes: i64,
    /// Entries between two raft snapshots; 0 for etcd's default.
    #[serde(deserialize_with = "null_is_default")]
    pub snapshot_count: u64,
    /// The election timeout in milliseconds; 0 if the file has none.
    #[serde(rename = "election-timeout", deserialize_with = "null_is_default")]
    pub election_timeout_ms: u64,
    /// The most operations in a transaction; 0 for etcd's default.
    #[serde(deserialize_with = "null_is_default")]
    pub max_txn_ops: usize,
    /// The most bytes in a request; 0 for etcd's default.
    #[serde(deserialize_with = "null_is_default")]
    pub max_request_bytes: usize,
    /// The suites of TLS 1.2; empty for Go's own.
    #[serde(deserialize_with = "null_is_default")]
    pub cipher_suites: Vec<String>,
    /// The server compacts by itself.
    #[serde(rename = "auto-compaction-retention", deserialize_with = "is_above_zero")]
    pub compacts: bool,
    /// The v2 store is on.
    #[serde(deserialize_with = "null_is_default")]
    pub enable_v2: bool,
    /// Every start removes the other members.
    #[serde(deserialize_with = "null_is_default")]
    pub force_new_cluster: bool,
}

/// etcd does not start with a longer election timeout.
const ELECTION_TIMEOUT_MAX_MS: u64 = 50_000;

impl OnDisk {
    /// How long a server that has started with this file may wait before it calls an election. etcd draws that time
    /// between one and two election timeouts, even if it is the only member.
    pub fn time_to_elect(&self) -> Duration {
        2 * Duration::from_millis(self.election_timeout_ms.min(ELECTION_TIMEOUT_MAX_MS))
    }
}

/// etcd's own quota if none is set, in bytes.
const DEFAULT_QUOTA_BYTES: u64 = 2 << 30;

/// What `quota-backend-bytes` means: 0 is etcd's default.
pub fn quota_bytes(set: i64) -> u64 {
    u64::try_from(set).ok().filter(|quota| *quota > 0).unwrap_or(DEFAULT_QUOTA_BYTES)
}

/// Reads a configuration file, including the Python charm's.
pub fn read_config(text: &str) -> Result<OnDisk, ConfigError> {
    let read =
        yaml::from_str::<Option<OnDisk>>(text).or_else(|error| read_last_of_each_key(text).or(Err(error)));
    Ok(read?.unwrap_or_default())
}

/// Operators append lines to the file, and of two with the same key etcd takes the last. A map does the same, while a
/// struct refuses them.
fn read_last_of_each_key(text: &str) -> Result<Option<OnDisk>, yaml::YamlError> {
    let keys: BTreeMap<String, Value> = yaml::from_str(text)?;
    yaml::from_str(&yaml::to_string(&keys)?)
}

/// Whether this charm has written the file.
pub fn is_own_config(text: &str) -> bool {
    text.contains(HEADER)
}

/// The [`Settings::set_by_hand`] with which the file was written.
pub fn set_by_hand(text: &str) -> Option<&str> {
    text.split_once(BY_HAND)?.1.lines().next()
}

/// Whether the change from `old` to `new` makes no difference to a running member. Unreadable files are the
/// same only if their text is.
pub fn same_at_run_time(old: &str, new: &str) -> bool {
    let effective = |text: &str| {
        let mut keys: BTreeMap<String, serde_json::Value> = yaml::from_str(text).ok()?;
        keys.retain(|key, _| !FOR_AN_EMPTY_DIRECTORY.contains(&key.as_str()));
        Some(keys)
    };
    match (effective(old), effective(new)) {
        (Some(old), Some(new)) => old == new,
        _ => old == new,
    }
}

/// A comma-separated list, as etcd uses it.
fn urls<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    let text = Option::<String>::deserialize(deserializer)?.unwrap_or_default();
    Ok(text.split(',').map(str::trim).filter(|url| !url.is_empty()).map(str::to_owned).collect())
}

/// Whether a number, or a time such as `0h30m`, is more than zero.
fn is_above_zero<'de, D: Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    let text = serde_json::Value::deserialize(deserializer)?.to_string();
    Ok(text.contains(|digit| matches!(digit, '1'..='9')))
}

fn null_is_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    Ok(Option::<T>::deserialize(deserializer)?.unwrap_or_default())
}

#[cfg(test)]
mod tests;
