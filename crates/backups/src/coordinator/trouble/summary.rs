//! The kind of each trouble, from which hooks take its short form. Pure.

use etcd_charm_rules::reason::BackupProblem;

use super::{Critical, Failure, Trouble, Warning, likeliest_cause};

impl Trouble {
    /// A failing task's known cause comes before its effect, because the operator has to fix the cause.
    pub fn problem(&self, failures: &[Failure<'_>]) -> BackupProblem {
        let cause = likeliest_cause(failures).and_then(|failure| failure.problem);
        match self {
            Trouble::Critical(critical) => match critical {
                Critical::BackupsMissing | Critical::BackupsLost => BackupProblem::BackupsLost,
                Critical::Superseded => BackupProblem::Superseded,
                Critical::NoFullBackup(_) => cause.unwrap_or(BackupProblem::NoFullBackup),
                Critical::LogFarBehind(_) => cause.unwrap_or(BackupProblem::LogBehind),
                Critical::DrillFailed => BackupProblem::DrillFailed,
                Critical::FullBackupOverdue(_) => cause.unwrap_or(BackupProblem::FullBackupOverdue),
            },
            Trouble::Warning(warning) => match warning {
                Warning::TaskFails(_) => cause.unwrap_or(BackupProblem::Other),
                Warning::Paused(_) => BackupProblem::Paused,
                Warning::Remembered(trouble) => trouble.problem,
                Warning::MemberSilent => BackupProblem::MemberSilent,
                Warning::StoreSilent(_) => BackupProblem::StoreUnreachable,
                Warning::NoFullBackup => BackupProblem::NoFullBackup,
                Warning::LogBehind => BackupProblem::LogBehind,
                Warning::UnusableIdentity(_) => BackupProblem::UnusableIdentity,
                Warning::Losses(_) => BackupProblem::Gaps,
                Warning::LossesAfterMove { .. } => BackupProblem::GapAfterMove,
                Warning::NotCopied(_) => BackupProblem::NotCopied,
                Warning::ScheduleEnded => BackupProblem::ScheduleEnded,
                Warning::UncertainClock(_) => BackupProblem::UncertainClock,
                Warning::DrillOverdue => BackupProblem::DrillOverdue,
            },
        }
    }
}
