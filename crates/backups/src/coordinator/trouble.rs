//! What can be wrong with the backups, and which trouble is reported first. Pure.
//!
//! Invariant: trouble is critical only for something that was seen, never for what is merely unknown.

mod summary;

use std::time::Duration;

use etcd_charm_ports::times::lasting;
use etcd_charm_rules::reason::BackupProblem;
use etcd_charm_rules::world::backups::LastingTrouble;
use etcd_charm_rules::world::limits::{BACKUP_OVERDUE_S, LOG_FAR_BEHIND_S};

use super::Coordinator;
use super::jobs::DRILL_INTERVAL;
use super::lineage::{MISSING, SUPERSEDED};
use crate::built_in::limit::Shortage;
use crate::catalog::flaws::Flaw;
use crate::time::Timestamp;

/// After this long without a confirmation that the store is up to date, the service reports trouble.
pub(super) const UNCONFIRMED_MAX: Duration = Duration::from_secs(45);
/// The store counts as silent once the last successful listing is this old.
const SILENT_AFTER: Duration = Duration::from_secs(25);
/// A failure is reported once it has lasted this long, so that a restart of etcd does not count.
const FAILING_AFTER: Duration = Duration::from_secs(20);
/// A report names so many losses, and counts the others.
const LOSSES_NAMED_MAX: usize = 2;

/// A task of the service that is failing.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Failure<'a> {
    pub duration: Duration,
    /// The task's last error.
    pub why: &'a str,
    /// The kind of that error, if it is a known one.
    pub problem: Option<BackupProblem>,
}

fn likeliest_cause<'a>(failures: &'a [Failure<'a>]) -> Option<&'a Failure<'a>> {
    failures.iter().find(|failure| failure.duration >= FAILING_AFTER).or(failures.first())
}

/// What is wrong with the backups. Its `Display` is what the operator reads.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub(crate) enum Trouble {
    Critical(Critical),
    Warning(Warning),
}

/// Data would be lost if the cluster were lost now, or has been lost.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub(crate) enum Critical {
    /// The store has lost all backups, and could not be marked so.
    #[display("{MISSING}; until then, no backups are taken")]
    BackupsMissing,
    #[display(
        "the store has lost all backups: copy back what you can, then run create-backup accept-loss=true"
    )]
    BackupsLost,
    #[display("{SUPERSEDED}")]
    Superseded,
    #[display("there is no full backup: {_0}")]
    NoFullBackup(Cause),
    #[display("the log is far behind: {_0}")]
    LogFarBehind(Cause),
    #[display("the last drill has failed: run verify-backup")]
    DrillFailed,
    #[display("a full backup is overdue: {_0}")]
    FullBackupOverdue(Cause),
}

/// The error of a failing task, if there is one.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
#[display("{}", _0.as_deref().unwrap_or("see journalctl -u etcd-backup"))]
pub(crate) struct Cause(Option<String>);

/// Trouble that is not known to endanger the cluster's present data.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub(crate) enum Warning {
    TaskFails(String),
    #[display("paused, because {_0}: {}", _0.remedy())]
    Paused(Shortage),
    /// Trouble that may date from before the service's start.
    Remembered(LastingTrouble),
    #[display("this unit's member does not respond")]
    MemberSilent,
    #[display("the store has not responded for {}", lasting(_0.as_secs()))]
    StoreSilent(Duration),
    #[display("there is no full backup")]
    NoFullBackup,
    #[display("the log is behind")]
    LogBehind,
    #[display("backup_identity: {_0}")]
    UnusableIdentity(String),
    /// All that `accept-loss=true` would accept. One damaged segment is often two losses: a hole, and a failed drill.
    #[display("{}: see list-backups, and run create-backup accept-loss=true", name_losses(_0))]
    Losses(Vec<Flaw>),
    #[display(
        "{}: copy the backups from the previous store, {previous}; if that does not close the gap, run \
         create-backup accept-loss=true",
        name_losses(losses)
    )]
    LossesAfterMove {
        losses: Vec<Flaw>,
        previous: String,
    },
    #[display(
        "the earlier backups were left in {_0}: copy them to the new store; to continue without them, run \
         create-backup accept-loss=true"
    )]
    NotCopied(String),
    #[display("backup_schedule names no future time: correct it")]
    ScheduleEnded,
    #[display(
        "the clock is uncertain by {}, so restore may refuse the times being recorded now: check the \
         units' clocks",
        lasting(_0.as_secs())
    )]
    UncertainClock(Duration),
    #[display("a drill is overdue: run verify-backup")]
    DrillOverdue,
}

impl Coordinator {
    /// The gravest trouble, if there is any. Among the `failures`, the likeliest cause of the others comes first.
    /// `no_key` says why this unit has no key for a drill, if it has none.
    pub fn trouble(&self, failures: &[Failure<'_>], no_key: Option<&str>) -> Option<Trouble> {
        let failure = likeliest_cause(failures);
        match self.critical(failure) {
            Some(critical) => Some(Trouble::Critical(critical)),
            None => self.warning(failure, no_key).map(Trouble::Warning),
        }
    }

    fn critical(&self, failure: Option<&Failure<'_>>) -> Option<Critical> {
        let cause = Cause(failure.map(|failure| failure.why.to_owned()));
        let is_far_behind = self.saved.lag.at_least().as_secs() >= LOG_FAR_BEHIND_S;
        let overdue = self.full_backup_due().map_or(Duration::ZERO, |due| self.time().earliest.since(due));
        if self.misses_backups() {
            Some(Critical::BackupsMissing)
        } else if self.is_marked_lost() {
            Some(Critical::BackupsLost)
        } else if self.is_superseded() {
            Some(Critical::Superseded)
        } else if self.saved.is_paused() {
            None
        } else if is_far_behind && self.lacks_full_backup() {
            Some(Critical::NoFullBackup(cause))
        } else if is_far_behind {
            Some(Critical::LogFarBehind(cause))
        } else if self.member.is_some() && self.failed_drill().is_some() {
            Some(Critical::DrillFailed)
        } else if overdue.as_secs() > BACKUP_OVERDUE_S {
            Some(Critical::FullBackupOverdue(cause))
        } else {
            None
        }
    }

    fn warning(&self, failure: Option<&Failure<'_>>, no_key: Option<&str>) -> Option<Warning> {
        if let Some(shortage) = self.saved.shortage() {
            return Some(Warning::Paused(shortage));
        }
        if let Some(failure) = failure
            && self.is_reported(failure)
        {
            return Some(Warning::TaskFails(failure.why.to_owned()));
        }
        if let Some(refusal) = self.upload_refusal() {
            return Some(Warning::Remembered(refusal.clone()));
        }
        let unconfirmed = self.saved.lag.unconfirmed_for(self.now());
        if unconfirmed >= UNCONFIRMED_MAX {
            return Some(self.why_unconfirmed(unconfirmed));
        }
        if let Some(warning) = self.content_warning(no_key) {
            return Some(warning);
        }
        let time = self.time();
        if time.earliest != time.latest {
            return Some(Warning::UncertainClock(time.latest.since(time.earliest)));
        }
        if self.is_drill_overdue(no_key.is_none()) {
            return Some(Warning::DrillOverdue);
        }
        self.uncopied_warning()
    }

    pub(super) fn is_reported(&self, failure: &Failure<'_>) -> bool {
        failure.duration >= FAILING_AFTER || self.saved.lag.unconfirmed_for(self.now()) >= UNCONFIRMED_MAX
    }

    /// The warning about the settings or about what the store contains, which no waiting can end.
    pub(super) fn content_warning(&self, no_key: Option<&str>) -> Option<Warning> {
        if let Some(why) = no_key
            && (self.settings.keys.is_some() || self.settings.key_file.is_some())
        {
            return Some(Warning::UnusableIdentity(why.to_owned()));
        }
        let has_schedule_ended =
            self.view().is_some_and(|view| view.full.is_some() && view.full_due.is_none());
        self.losses_warning().or(has_schedule_ended.then_some(Warning::ScheduleEnded))
    }

    fn why_unconfirmed(&self, unconfirmed: Duration) -> Warning {
        if self.member.is_none() {
            Warning::MemberSilent
        } else if self.is_store_silent() {
            Warning::StoreSilent(unconfirmed)
        } else if self.lacks_full_backup() {
            Warning::NoFullBackup
        } else {
            Warning::LogBehind
        }
    }

    pub(super) fn is_store_silent(&self) -> bool {
        self.findings.as_ref().is_none_or(|findings| self.now() >= findings.at + SILENT_AFTER)
    }

    fn is_drill_overdue(&self, has_key: bool) -> bool {
        if self.jobs.drill_due_since.is_some_and(|since| self.now() > since + DRILL_INTERVAL) {
            return true;
        }
        let waits = self.jobs.drill_due_since.is_some() || self.jobs.drill_needs_memory_bytes.is_some();
        if self.is_built_in() && waits {
            return false;
        }
        let Some(drill) = self.last_drill() else { return false };
        has_key && self.time().earliest > drill.at + 2 * DRILL_INTERVAL
    }

    fn lacks_full_backup(&self) -> bool {
        self.view().is_some_and(|view| view.own_full().is_none())
    }

    pub(super) fn is_marked_lost(&self) -> bool {
        self.view().is_some_and(|view| view.is_lost)
    }

    /// Without its member this unit cannot judge the store, where the others may well go on.
    pub(super) fn can_judge_store(&self) -> bool {
        self.member.is_some() && self.view().is_some_and(|view| view.lineage.is_some())
    }

    /// When the next full backup is due, if this unit can tell.
    pub(super) fn full_backup_due(&self) -> Option<Timestamp> {
        if !self.can_judge_store() || self.lacks_full_backup() || self.saved.is_paused() {
            return None;
        }
        // A history that has just been continued from an early tip may not have the last backup.
        let view = self.view()?;
        let due = view.full_due?.max(view.full_taken);
        // No other unit takes this backup in the meantime, so it is due only when this unit's turn comes.
        let turn_at = self.jobs.full_turn_at.filter(|_| self.is_built_in());
        Some(turn_at.map_or(due, |at| due.max(self.saved.wall_time(at, self.time().earliest))))
    }
}

fn name_losses(losses: &[Flaw]) -> String {
    let named: Vec<String> = losses.iter().take(LOSSES_NAMED_MAX).map(Flaw::to_string).collect();
    let words = named.join(", and ");
    match losses.len() - named.len() {
        0 => words,
        others => format!("{words} (and {others} more)"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::flaws::FlawKind;

    #[test]
    fn every_loss_is_named_or_counted() {
        let holes = [1, 4, 7].map(|after| Flaw { after, until: after + 2, kind: FlawKind::Hole });
        let two = "the log lacks revisions 2 to 3, and the log lacks revisions 5 to 6";
        let advice = "see list-backups, and run create-backup accept-loss=true";
        assert_eq!(Warning::Losses(holes[..2].to_vec()).to_string(), format!("{two}: {advice}"));
        assert_eq!(Warning::Losses(holes.to_vec()).to_string(), format!("{two} (and 1 more): {advice}"));
    }
}
