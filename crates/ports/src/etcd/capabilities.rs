//! What each version of etcd can do.

use std::cmp::Ordering;

use super::version::{Minor, Version};

/// The oldest minor version that the charm manages. Earlier ones have no learners, and add a voter when asked for one.
pub const OLDEST_MANAGED: Minor = Minor { major: 3, minor: 4 };
/// The first minor version without the v2 store. It reads its members from the database instead, and is the
/// first that can be downgraded.
pub const WITHOUT_V2: Minor = Minor { major: 3, minor: 6 };
/// The oldest patches from which etcd supports the upgrade to the next minor version. Source: etcd's upgrade guides.
const UPGRADES_FROM: [Version; 2] = [
    // Earlier patches do not keep their members correctly in both the v2 store and the database.
    // The guide now asks for 3.5.32, for two aids against v2 data that the charm does not need.
    Version { major: 3, minor: 5, patch: 26 },
    Version { major: 3, minor: 6, patch: 11 },
];

impl Minor {
    /// The oldest version that may be upgraded to this one, unless every patch of the previous minor version may.
    pub fn oldest_to_upgrade_from(self) -> Option<Version> {
        UPGRADES_FROM.into_iter().find(|version| version.minor_version().next() == self)
    }

    /// Whether members have to clear their logs of the v2 store for this version. After 3.7 nothing is left.
    pub fn needs_v2_cleanup(self) -> bool {
        self == WITHOUT_V2 || self == WITHOUT_V2.next()
    }

    /// Whether the member that is asked to set a password hashes it for all others, so that the log contains
    /// only the hash. Earlier versions expect the password itself there, and would hash an empty one. Source:
    /// `UserAdd` in etcd's `v3_server.go` and `auth/store.go`.
    pub fn sends_password_hashes(self) -> bool {
        self >= Minor { major: 3, minor: 5 }
    }

    /// The oldest etcd that can restore a database that is marked with this version. From 3.4.31 on, etcd 3.4 panics
    /// on the mark of 3.6, and 3.6 refuses the marks of later versions.
    pub fn oldest_to_restore(self) -> Minor {
        match self.cmp(&WITHOUT_V2) {
            Ordering::Less => OLDEST_MANAGED,
            Ordering::Equal => Minor { major: 3, minor: 5 },
            Ordering::Greater => self,
        }
    }
}

impl Version {
    /// Whether it has the v2 store.
    pub fn has_v2_store(&self) -> bool {
        self.minor_version() < WITHOUT_V2
    }

    /// Whether a member needs a `*.snap` file to start on a log that lacks its first entries. Later versions find the
    /// raft snapshot in the log itself.
    pub fn needs_raft_snapshot_files(&self) -> bool {
        self.minor_version() < Minor { major: 3, minor: 7 }
    }

    /// Its own default for `snapshot-count`: the lower one takes less memory.
    pub fn default_snapshot_count(&self) -> u64 {
        if self.has_v2_store() { 100_000 } else { 10_000 }
    }

    /// Whether its JSON gateway can be given a certificate other than the server's.
    pub fn has_gateway_certificate(&self) -> bool {
        self.minor_version() >= Minor { major: 3, minor: 5 }
    }

    /// The largest `max-request-bytes` that is safe, if it has such a limit. Before 3.5.5 etcd writes any entry
    /// to its log, but does not start again on one of 10 MiB. Source: `maxWALEntrySizeLimit` in etcd's `wal` package.
    pub fn request_bytes_max(&self) -> Option<u64> {
        (*self < Version { major: 3, minor: 5, patch: 5 }).then_some(9 << 20)
    }

    /// Whether the charm only keeps it running and upgrades it.
    pub fn is_outdated(&self) -> bool {
        self.minor_version() < OLDEST_MANAGED
    }

    /// Older versions cannot be asked to transfer raft leadership. They do so by themselves when they are stopped.
    pub fn can_move_leader(&self) -> bool {
        self.minor_version() >= Minor { major: 3, minor: 3 }
    }

    /// Older versions know the CHACHA20 suites only without `_SHA256` at the end.
    pub fn knows_full_cipher_names(&self) -> bool {
        *self >= Version { major: 3, minor: 4, patch: 22 }
    }

    /// Older versions have no modes of automatic compaction, and do not start if its retention is text.
    pub fn knows_compaction_modes(&self) -> bool {
        self.minor_version() >= Minor { major: 3, minor: 3 }
    }

    /// Older versions miscount with `strict-reconfig-check`, and then never promote a cluster's second member.
    /// Source: <https://github.com/etcd-io/etcd/issues/11633>
    pub fn can_check_promotions(&self) -> bool {
        *self >= Version { major: 3, minor: 4, patch: 4 }
    }

    /// Older versions ignore `tls-min-version`.
    pub fn knows_tls_min_version(&self) -> bool {
        *self >= Version { major: 3, minor: 4, patch: 25 }
    }
}
