//! The member's data on disk, and why it is set aside.

use etcd_charm_ports::plural::counted;
use std::path::{Path, PathBuf};

use etcd_charm_ports::paths;

/// The member's data on disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Data {
    /// There is neither a log nor a database.
    Empty,
    /// Log and database both exist.
    Present,
    /// Only one of the two exists: a start could begin a new history.
    Partial(&'static str),
    /// It cannot be read, with the reason. What is there is unknown.
    Unreadable(String),
}

/// What a running server still serves from although it is no longer on disk. The server would not start again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub enum Deleted {
    /// The database, and perhaps the log too.
    #[display("the database (member/snap/db)")]
    Database,
    /// Only the log, or a part of it.
    #[display("a write-ahead log file (member/wal)")]
    Log,
    /// The raft snapshot at which the log begins. It counts until etcd writes the next one.
    #[display("the raft snapshot (member/snap/*.snap)")]
    RaftSnapshot,
}

/// Where a data directory is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataPlace {
    /// In the snap's directory on the machine's own disk, which releases use too.
    Snap,
    /// On storage.
    Storage,
    /// Where an operator or the Python charm has put it.
    Elsewhere,
}

/// The directories with a member's data.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
#[display("{data}{}", log.as_ref().map_or(String::new(), |log| format!(" with its write-ahead log in {log}")))]
pub struct Place {
    /// etcd's data directory.
    pub data: String,
    /// Where its log is, if not in the data directory.
    pub log: Option<String>,
}

impl Place {
    /// The file of the member's database.
    pub fn database(&self) -> PathBuf {
        Path::new(&self.data).join("member/snap/db")
    }

    /// Everything in one data directory.
    pub fn whole(data: &str) -> Place {
        Place { data: data.to_owned(), log: None }
    }

    /// Where the data directory is; the log may be somewhere else.
    pub fn directory(&self) -> DataPlace {
        match self.data.as_str() {
            paths::DATA => DataPlace::Snap,
            paths::STORAGE_DATA => DataPlace::Storage,
            _ => DataPlace::Elsewhere,
        }
    }

    /// All of it is in the snap's directory.
    pub fn is_in_snap(&self) -> bool {
        self.directory() == DataPlace::Snap && self.log.is_none()
    }

    /// All of it is on storage.
    pub fn is_on_storage(&self) -> bool {
        self.directory() == DataPlace::Storage && self.log.is_none()
    }

    /// It is in neither of the two places that this charm chooses.
    pub fn is_elsewhere(&self) -> bool {
        !self.is_on_storage() && !self.is_in_snap()
    }
}

/// etcd's old store beside the current one, up to etcd 3.5.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum V2Store {
    /// It is not served.
    Off,
    /// It is served and holds no key.
    Empty,
    /// It is served and holds this many keys.
    Used(usize),
    /// It is served; whether it holds keys is unknown, with the reason.
    Unknown(String),
}

impl V2Store {
    /// For an observation that has not asked the server.
    pub fn not_asked() -> V2Store {
        V2Store::Unknown("it was not asked".to_owned())
    }

    /// Its keys in words, if it is known to have any. No backup and no ordinary snapshot contains them.
    pub fn unprotected_keys(&self) -> Option<String> {
        let V2Store::Used(keys) = self else { return None };
        Some(format!(
            "the v2 store has {}, which no backup or v3 snapshot contains",
            counted(*keys, "key", "keys")
        ))
    }
}

/// Why data is set aside; it is never deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub enum SetAside {
    /// The cluster has permanently removed this member.
    #[display("this member was removed from the cluster")]
    MemberRemoved,
    /// The application's cluster was replaced by a restored one.
    #[display("the cluster was restored from a snapshot")]
    ClusterRestored,
    /// An earlier unit has left it on its storage.
    #[display("another member left it on the storage")]
    OfAnother,
    /// The first start has ended before the log got an entry.
    #[display("its first start failed")]
    NeverUsed,
    /// An unused copy.
    #[display("it is an unfinished copy")]
    Unfinished,
    /// The member runs with its data elsewhere.
    #[display("the member's data is now in another location")]
    ElsewhereNow,
    /// No server can use it.
    #[display("it is damaged")]
    Damaged,
    /// It is older than what its member has acknowledged.
    #[display("it was reverted to an earlier state")]
    SetBack,
}

impl SetAside {
    /// The word in the copy's name: `member.LABEL-TIME`.
    pub fn label(self) -> &'static str {
        match self {
            SetAside::MemberRemoved | SetAside::ClusterRestored => "removed",
            SetAside::OfAnother => "of-another",
            SetAside::Unfinished | SetAside::NeverUsed => "unfinished",
            SetAside::ElsewhereNow => "moved",
            SetAside::Damaged => "damaged",
            SetAside::SetBack => "set-back",
        }
    }
}
