//! Everything that speaks to etcd or reads its files: the gRPC API, the configuration, the data, and the
//! versions.
//!
//! It knows nothing about Juju or the charm. Every call has a time limit: a server without quorum accepts
//! connections and may never answer.

#[cfg(feature = "against-etcd")]
#[cfg(test)]
mod against_etcd;
mod alone;
mod batch;
mod capabilities;
mod channel;
pub mod cipher_suites;
mod client;
mod config;
mod connection_log;
mod damage;
mod database;
mod error;
mod fence;
mod hash;
mod history;
mod hold;
mod lock;
mod log;
mod log_filter;
mod maintenance;
mod member;
mod metrics;
mod own;
mod probe;
mod raw;
mod reach;
mod records;
mod snapshot;
mod support;
mod syncs;
#[cfg(any(test, feature = "testing"))]
pub mod test_server;
mod transport;
pub mod tuning;
mod url;
mod users;
mod version;
mod wal;

pub use alone::{Purpose, loopback, replaced_by_start_alone, start_alone, start_private};
pub use batch::{BatchLimits, Batcher, Receipt, Stored, Swap};
pub use capabilities::{OLDEST_MANAGED, WITHOUT_V2};
pub use channel::{Channel, ChannelError, Risk, Track};
pub use cipher_suites::{CipherSuiteError, check_cipher_suites};
pub use client::{Client, Credentials, Permission};
pub use config::{
    ClientTls, ClusterState, Compaction, ConfigError, EarlierFile, OnDisk, Settings, Topic, changed_settings,
    is_own_config, quota_bytes, read_config, same_at_run_time, set_by_hand,
};
pub use connection_log::{RejectedClient, last_peer_error, rejected_clients};
pub use damage::{Exit, damage, damage_in_wal, failed_startup_check, last_exit, was_removed};
#[cfg(any(test, feature = "testing"))]
pub use database::fixtures;
pub use database::{
    Accounts, ByteOrder, Contents, Rebuilt, Roster, Share, Survey, Usage, accounts, byte_order,
    consistent_index, count_keys, describe, each_batch, has_leases, has_users, has_v3_store, inspect_keys,
    raise_revision, removed_member, roster, starts_like_database, storage_version, usage, verify,
};
pub use error::Error;
pub use hash::Hash;
pub use history::{Arrival, Change, History, Recorded, Revision};
pub use hold::Hold;
pub use lock::{Holder, Lock, LockState, Taken};
pub use log::{telling, telling_of_last_run};
pub use log_filter::{LogFilter, without_values};
pub use maintenance::{Downgrade, patience};
pub use member::{Alarm, AlarmKind, ClusterId, IdError, Member, MemberId, MemberStatus};
pub use metrics::{KeyspaceMetrics, OpenFiles, ServerMetrics};
pub use own::{is_here, own_urls};
pub use probe::{PORT_TIMEOUT, PROMPT_RESPONSE, PortAnswer, Presence, presence, probe};
pub use reach::{reach, reach_unless_lost};
pub use snapshot::{SnapshotStream, SnapshotSummary, check_snapshot, has_digest};
pub use support::{NEWEST_TESTED, concern, leaks_prefixes, successor};
pub use syncs::SyncTime;
pub use transport::{PortSecurity, Transport};
pub use url::{host_of, port_of, tls_listener, url};
pub use users::{ROOT, UserChange, Users, UsersVersion, is_root};
pub use version::{Minor, UNSUPPORTED_ARCH, Version, VersionError, architecture};
#[cfg(any(test, feature = "testing"))]
pub use wal::log_that_sets;
pub use wal::{
    Identity, LogEnd, OldRecords, agreed_version, commit_all, cut_torn_end, has_v2_keys, identity,
    is_log_blank, lacks_raft_snapshot, log_end, old_records, raft_snapshot, raise_at_start,
};

/// The result of a call to etcd.
pub type Result<T> = std::result::Result<T, Error>;
