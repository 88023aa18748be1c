//! etcd's further settings: those that an operator may choose, and their keys in each version's file.
//!
//! etcd ignores a key that it does not know, and many keys lost the prefix `experimental-` in 3.6. So a setting
//! has one name here, its newest, and is written under the key that the version reads. Source: `Config` in etcd's
//! `embed` package, and for the patches of 3.4 its changelog.

#[cfg(feature = "against-etcd")]
#[cfg(test)]
mod against_etcd;
mod reserved;

use std::collections::BTreeMap;

pub use reserved::{Reserved, reserved};

use self::Key::{Absent, Experimental, Other, Plain};
use self::Kind::{Bytes, Flag, Gate, Number, Pairs, Pause, Text, Time, Word};
use super::version::{Minor, Version};
use crate::yaml::Value;

/// The largest `max-request-bytes` whose values the backups can read.
pub const REQUEST_BYTES_MAX: usize = 32 << 20;

/// Names that the charm itself acts on.
pub const LOG_LEVEL: &str = "log-level";
/// See [`LOG_LEVEL`].
pub const METRICS_URLS: &str = "listen-metrics-urls";
/// See [`LOG_LEVEL`].
pub const FEATURE_GATES: &str = "feature-gates";
/// See [`LOG_LEVEL`].
pub const REQUEST_BYTES: &str = "max-request-bytes";
/// See [`LOG_LEVEL`].
pub const TLS_MAX_VERSION: &str = "tls-max-version";

const EXPERIMENTAL: &str = "experimental-";

/// Values as etcd's file has them, by the [`Tunable::name`] of their settings.
pub type Tuning = BTreeMap<&'static str, Value>;

/// A setting that an operator may choose.
#[derive(Debug)]
pub struct Tunable {
    /// Its name in the newest version that has it.
    pub name: &'static str,
    /// What it takes.
    pub kind: Kind,
    /// Each key applies from its version until the next one's.
    keys: &'static [(Version, Key)],
}

/// What a setting takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// True or false.
    Flag,
    /// The same, and this feature gate replaces it from 3.6 on.
    Gate(&'static str),
    /// A whole number from the first to the second.
    Number(u64, u64),
    /// A size from the first to the second.
    Bytes(u64, u64),
    /// A duration. etcd's flags take `5s`, but its file only nanoseconds.
    Time,
    /// The same, for a wait between two batches of work. With a long one, compaction never catches up.
    Pause,
    /// One of these words.
    Word(&'static [&'static str]),
    /// A word, or several with commas between them.
    Text,
    /// The same, with items such as `name=value`.
    Pairs,
}

/// How a version's file names a setting.
#[derive(Debug, Clone, Copy)]
enum Key {
    Plain,
    Experimental,
    Other(&'static str),
    Absent,
}

const fn v3(minor: u32, patch: u32) -> Version {
    Version { major: 3, minor, patch }
}

const fn tunable(name: &'static str, kind: Kind, keys: &'static [(Version, Key)]) -> Tunable {
    Tunable { name, kind, keys }
}

const ALWAYS: &[(Version, Key)] = &[(v3(4, 0), Plain)];
const TRIED_IN_3_4: &[(Version, Key)] = &[(v3(4, 0), Experimental), (v3(6, 0), Plain)];
const TRIED_IN_3_5: &[(Version, Key)] = &[(v3(5, 0), Experimental), (v3(6, 0), Plain)];
/// What fits into each of Go's integer types that etcd uses.
const LARGE: u64 = i32::MAX as u64;

/// All of them, by name.
pub const TUNABLES: &[Tunable] = &[
    tunable("auth-token", Pairs, ALWAYS),
    tunable("auth-token-ttl", Number(1, LARGE), &[(v3(4, 10), Plain)]),
    tunable("backend-batch-interval", Pause, ALWAYS),
    tunable("backend-batch-limit", Number(0, LARGE), ALWAYS),
    tunable(
        "backend-bbolt-freelist-type",
        Word(&["array", "map"]),
        &[(v3(4, 0), Experimental), (v3(5, 0), Plain)],
    ),
    // Each step doubles the time for which a new password holds up a member.
    tunable("bcrypt-cost", Number(4, 15), ALWAYS),
    tunable("compact-hash-check-time", Time, &[(v3(5, 5), Experimental), (v3(6, 0), Plain)]),
    tunable("compaction-batch-limit", Number(1, LARGE), TRIED_IN_3_4),
    tunable("compaction-sleep-interval", Pause, &[(v3(5, 16), Experimental), (v3(6, 0), Plain)]),
    tunable("corrupt-check-time", Time, TRIED_IN_3_4),
    tunable("cors", Text, ALWAYS),
    tunable("distributed-tracing-address", Text, TRIED_IN_3_5),
    tunable("distributed-tracing-instance-id", Text, TRIED_IN_3_5),
    tunable(
        "distributed-tracing-sampling-rate",
        Number(0, 1_000_000),
        &[(v3(5, 12), Experimental), (v3(6, 0), Plain)],
    ),
    tunable("distributed-tracing-service-name", Text, TRIED_IN_3_5),
    tunable("downgrade-check-time", Time, TRIED_IN_3_5),
    tunable("enable-distributed-tracing", Flag, TRIED_IN_3_5),
    tunable("enable-pprof", Flag, ALWAYS),
    tunable(
        "experimental-compact-hash-check-enabled",
        Gate("CompactHashCheck"),
        &[(v3(5, 5), Plain), (v3(7, 0), Absent)],
    ),
    tunable(
        "experimental-enable-lease-checkpoint",
        Gate("LeaseCheckpoint"),
        &[(v3(4, 0), Plain), (v3(7, 0), Absent)],
    ),
    tunable(
        "experimental-enable-lease-checkpoint-persist",
        Gate("LeaseCheckpointPersist"),
        &[(v3(4, 20), Plain), (v3(5, 0), Absent), (v3(5, 2), Plain), (v3(7, 0), Absent)],
    ),
    tunable(
        "experimental-stop-grpc-service-on-defrag",
        Gate("StopGRPCServiceOnDefrag"),
        &[(v3(5, 14), Plain), (v3(7, 0), Absent)],
    ),
    tunable(
        "experimental-txn-mode-write-with-shared-buffer",
        Gate("TxnModeWriteWithSharedBuffer"),
        &[(v3(5, 0), Plain), (v3(7, 0), Absent)],
    ),
    tunable(FEATURE_GATES, Pairs, &[(v3(6, 0), Plain)]),
    tunable("grpc-keepalive-interval", Time, ALWAYS),
    tunable("grpc-keepalive-min-time", Time, ALWAYS),
    tunable("grpc-keepalive-timeout", Time, ALWAYS),
    tunable("host-whitelist", Text, ALWAYS),
    tunable("initial-election-tick-advance", Flag, ALWAYS),
    tunable(METRICS_URLS, Text, ALWAYS),
    // Only a warning tells the charm that a member was removed.
    tunable(LOG_LEVEL, Word(&["debug", "info", "warn"]), ALWAYS),
    tunable(
        "max-concurrent-streams",
        Number(16, u32::MAX as u64),
        &[(v3(4, 19), Plain), (v3(5, 0), Absent), (v3(5, 5), Plain)],
    ),
    tunable(REQUEST_BYTES, Bytes(64 << 10, REQUEST_BYTES_MAX as u64), ALWAYS),
    // With 0 etcd never deletes these files, and the disk fills up.
    tunable("max-snapshots", Number(1, LARGE), ALWAYS),
    tunable("max-txn-ops", Number(8, LARGE), ALWAYS),
    tunable("max-wals", Number(1, LARGE), ALWAYS),
    tunable("metrics", Word(&["basic", "extensive"]), ALWAYS),
    tunable(
        "snapshot-catchup-entries",
        Number(1, LARGE),
        &[(v3(5, 14), Other("experimental-snapshot-catch-up-entries")), (v3(6, 0), Plain)],
    ),
    tunable(
        TLS_MAX_VERSION,
        Word(&["TLS1.2", "TLS1.3"]),
        &[(v3(4, 25), Plain), (v3(5, 0), Absent), (v3(5, 8), Plain)],
    ),
    tunable("warning-apply-duration", Time, &[(v3(4, 16), Experimental), (v3(6, 0), Plain)]),
    tunable("warning-unary-request-duration", Time, &[(v3(6, 0), Plain)]),
    tunable("watch-progress-notify-interval", Time, &[(v3(4, 11), Experimental), (v3(6, 0), Plain)]),
];

impl Tunable {
    /// The one that any version calls so, in its flags or in its file.
    pub fn named(name: &str) -> Option<&'static Tunable> {
        TUNABLES.iter().find(|one| {
            let is_other = |(_, key): &(Version, Key)| matches!(key, Other(other) if *other == name);
            stable(one.name) == stable(name) || one.keys.iter().any(is_other)
        })
    }

    /// Its key in this version's file; `None` if the version does not have it.
    pub fn key(&self, version: &Version) -> Option<String> {
        match self.keys.iter().rfind(|(since, _)| since <= version)?.1 {
            Plain => Some(self.name.to_owned()),
            Experimental => Some(format!("{EXPERIMENTAL}{}", self.name)),
            Other(key) => Some(key.to_owned()),
            Absent => None,
        }
    }

    /// The first version after this one that has it.
    pub fn first_after(&self, version: &Version) -> Option<&Version> {
        let mut later = self.keys.iter().filter(|(since, _)| since > version);
        later.find(|(_, key)| !matches!(key, Absent)).map(|(since, _)| since)
    }

    /// Whether the latest patches of this minor version have it.
    pub fn is_in(&self, minor: Minor) -> bool {
        self.key(&Version { major: minor.major, minor: minor.minor, patch: u32::MAX }).is_some()
    }
}

impl Kind {
    /// Whether etcd's file can have this value for such a setting.
    pub fn fits(self, value: &Value) -> bool {
        match self {
            Flag | Gate(_) => value.is_bool(),
            Number(..) | Bytes(..) | Time | Pause => value.is_u64(),
            Word(words) => value.as_str().is_some_and(|word| words.contains(&word)),
            Text | Pairs => value.as_str().is_some_and(|text| !text.is_empty()),
        }
    }
}

/// The largest `max-request-bytes` that is safe on this version, if the value is above it.
pub fn request_limit_below(value: &Value, version: &Version) -> Option<u64> {
    version.request_bytes_max().filter(|most| value.as_u64() > Some(*most))
}

/// The name without the prefix of settings that are on trial.
fn stable(name: &str) -> &str {
    name.strip_prefix(EXPERIMENTAL).unwrap_or(name)
}
