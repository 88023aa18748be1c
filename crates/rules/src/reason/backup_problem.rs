//! The kinds of problem that the backup service reports, with their short forms.

use serde::{Deserialize, Serialize};

use super::Short;

/// The cause of the backup service's most serious problem.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(strum::EnumIter))]
#[serde(rename_all = "kebab-case")]
#[allow(missing_docs, reason = "the short form shows what each one is")]
pub enum BackupProblem {
    CredentialsRejected,
    StoreMissing,
    StoreRefuses,
    StoreUnreachable,
    StoreTls,
    DirectoryUnusable,
    DiskFull,
    Paused,
    BackupsLost,
    Superseded,
    NoFullBackup,
    FullBackupOverdue,
    LogBehind,
    Gaps,
    GapAfterMove,
    NotCopied,
    DrillFailed,
    DrillOverdue,
    MemberSilent,
    UnusableIdentity,
    ScheduleEnded,
    UncertainClock,
    OtherAddress,
    /// Any other failure, or one that another version of the service has reported.
    #[default]
    #[serde(other)]
    Other,
}

impl BackupProblem {
    /// `provider` is the application or the option that configures the store.
    pub(crate) fn short(self, provider: &str) -> Short {
        let of_store = |cause| Short::new(cause).then(format!("check {provider}"));
        match self {
            Self::CredentialsRejected => of_store("the store rejects the credentials"),
            Self::StoreMissing => of_store("the bucket or container does not exist"),
            Self::StoreRefuses => Short::new("the store rejects requests"),
            Self::StoreUnreachable => Short::new("the store is unreachable").then("check it and the network"),
            Self::StoreTls => of_store("the TLS connection to the store fails"),
            Self::DirectoryUnusable => Short::new("backup_directory is missing or unusable"),
            Self::DiskFull => Short::new("there is not enough disk space"),
            Self::Paused => Short::new("paused for lack of disk space"),
            Self::BackupsLost => Short::new("the store has lost all backups"),
            Self::Superseded => Short::new("this member predates a restore or recovery"),
            Self::NoFullBackup => Short::new("there is no full backup").then("run create-backup"),
            Self::FullBackupOverdue => Short::new("a full backup is overdue").then("run create-backup"),
            Self::LogBehind => Short::new("the log is behind").then("see journalctl -u etcd-backup"),
            Self::Gaps => Short::new("some revisions cannot be restored"),
            Self::NotCopied => {
                Short::new("earlier backups are in the previous store").then("copy them to the new one")
            }
            Self::GapAfterMove => {
                Short::new("the log has a gap").then("copy the backups from the previous store")
            }
            Self::DrillFailed => Short::new("the last drill has failed").then("run verify-backup"),
            Self::DrillOverdue => Short::new("a drill is overdue").then("run verify-backup"),
            Self::MemberSilent => Short::new("the service cannot reach this unit's member"),
            Self::UnusableIdentity => {
                Short::new("backup_identity cannot decrypt new backups").then("add a matching private key")
            }
            Self::ScheduleEnded => Short::new("backup_schedule names no future time").then("correct it"),
            Self::UncertainClock => Short::new("the clock is uncertain").then("check the units' clocks"),
            Self::OtherAddress => Short::new("this machine has another address"),
            Self::Other => Short::new("a task of the backup service is failing"),
        }
    }
}
