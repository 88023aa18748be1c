//! The topics of `checkup`, and which of them each warning and status belongs to.

use crate::reason::{AccessTrouble, BackupTrouble, HealthReason, Reason, Warning};

/// A check, by its key in the results. The variants are in the order in which to mend them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::EnumIter, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub(super) enum Topic {
    // These hold up every other change.
    Options,
    SameData,
    Alarms,
    Links,
    OtherProblems,
    Certificates,
    ClientCertificates,
    Voters,
    Zones,
    Disk,
    Wal,
    Room,
    // The key comes before the store, which gets its first backup at once.
    BackupsEncrypted,
    BackupsOffTheMachines,
    BackupsTaken,
    BackupsKeys,
    Monitoring,
    ClientPort,
    Compaction,
    // An upgrade should have backups behind it, and one to another minor version outdates a drill.
    Etcd,
    BackupsDrilled,
}

impl Topic {
    /// Whether only a cluster that has started can show how the topic stands.
    pub(super) fn needs_server(self) -> bool {
        use Topic::*;
        matches!(self, SameData | Alarms | Links | Voters | Zones | Room | ClientPort | Compaction | Etcd)
    }

    /// Only a warning about work in progress has no topic.
    #[deny(clippy::wildcard_enum_match_arm, reason = "each new warning must declare its topic")]
    pub(super) fn of_warning(warning: &Warning) -> Option<Topic> {
        use Warning::*;
        Some(match warning {
            Paused { .. } | InMaintenance { .. } | CaChange { .. } => return None,
            Access { trouble: AccessTrouble::Delayed { .. } } => return None,
            DebugLogging | LogLevelIgnored | OptionIgnored { .. } | WindowSpent { .. } | NoNftables => {
                Topic::Options
            }
            NewAddressClosed { .. } => Topic::Links,
            Crashing { .. } | OtherStarters { .. } | RelationUnread { .. } => Topic::OtherProblems,
            Expiring { .. } | RequestOpen { .. } | CaRenewed { .. } | CaChanges { .. } => Topic::Certificates,
            NamesUnsigned { .. } | NamesDeferred { .. } => Topic::Certificates,
            ClientExpiring { .. } | ClientCertificate { .. } => Topic::ClientCertificates,
            Healed { .. } | Outvoted { .. } | RollbackRecordDamaged => Topic::Disk,
            Filling { .. } | Fragmented { .. } | WasFull { .. } | NotDefragmented { .. } => Topic::Room,
            DiskFilling { .. } | WalFillsDisk { .. } | NotGrown { .. } => Topic::Room,
            KeptCopies { .. } | DataStays { .. } => Topic::Room,
            Backups { trouble: BackupTrouble::NoRecipients { .. } } => Topic::BackupsEncrypted,
            Backups { trouble: BackupTrouble::NoKey { .. } | BackupTrouble::NoKeyFile { .. } } => {
                Topic::BackupsKeys
            }
            Backups { .. } | BackupsPaused { .. } | BackupsOutgrewDisk { .. } | WritesLost { .. } => {
                Topic::BackupsTaken
            }
            RequestRejected { .. } | Monitor { .. } => Topic::Monitoring,
            PlainHttp | Access { .. } | NotAdmitted { .. } | PrefixesLeak { .. } => Topic::ClientPort,
            ClientSwitchComing { .. } | ServerCaDropComing { .. } => Topic::ClientPort,
            NoAutoCompaction => Topic::Compaction,
            Untested { .. } => Topic::Etcd,
        })
    }

    /// The topic of a status other than `active`, or of one part of it.
    pub(super) fn of_status(reason: &Reason) -> Topic {
        use HealthReason::*;
        match reason {
            Reason::Option(_) => Topic::Options,
            Reason::Health(Diverged { .. } | NoMajority { .. } | Unverified { .. }) => Topic::SameData,
            Reason::Health(NoSpace | NoSpaceRecovering | NoSpaceRemains { .. } | Corrupt { .. }) => {
                Topic::Alarms
            }
            Reason::Health(AlarmsUnknown { .. } | WritesHeld { .. } | HoldAwaitsHook { .. }) => Topic::Alarms,
            Reason::Health(PeerPortClosed { .. } | PeerPortHangsUp { .. }) => Topic::Links,
            Reason::Certificate(_) | Reason::CaChange { .. } => Topic::Certificates,
            Reason::Health(Restarting { .. }) | Reason::Pause(_) => Topic::Voters,
            _ if reason.is_unhealthy() => Topic::Voters,
            _ => Topic::OtherProblems,
        }
    }
}
