//! The service's report on the health of the backups. Pure.
//!
//! Invariants: the backups are reported as well only while every write that is a minute old is known to be in the
//! store; they are critical only for something that was seen, never for what is merely unknown.

use etcd_charm_ports::times::lasting;
use etcd_charm_rules::world::backups::{BackupReport, Figures};
use etcd_charm_rules::world::limits::{BACKUP_OVERDUE_S, LOG_FAR_BEHIND_S};

use super::Coordinator;
use super::jobs::WEEK_S;
use super::lineage::{MISSING, SUPERSEDED};
use crate::catalog::flaws::Flaw;

/// The backups are not reported as well once the store may have lacked a write for this many seconds.
const WELL_S: u64 = 60;
/// After this many seconds without a confirmation that the store is up to date, the service reports trouble.
const UNCONFIRMED_S: u64 = 45;
/// The change log counts as behind once the store has lacked a write for this many seconds.
const BEHIND_S: u64 = 25;
/// A failure is reported once it has lasted this many seconds, so that a restart of etcd does not count.
const FAILING_S: u64 = 20;
/// A report names so many losses, and counts the others.
const LOSSES_NAMED_MAX: usize = 2;

/// A task of the service that is failing.
#[derive(Debug, Clone, Copy)]
pub struct Failure<'a> {
    /// How long it has been failing, in seconds.
    pub seconds: u64,
    /// Its last error.
    pub why: &'a str,
}

impl Coordinator {
    /// Builds the report. Among the `failures`, the likeliest cause of the others comes first.
    /// `no_key` says why this unit has no key for a drill, if it has none.
    pub fn report(&self, failures: &[Failure<'_>], no_key: Option<&str>) -> BackupReport {
        let failure = failures.iter().find(|one| one.seconds >= FAILING_S).or(failures.first()).copied();
        let (lag, now_s, wall_s) = (&self.saved.lag, self.now_s(), self.now.wall_ms / 1000);
        let (view, drill) = (self.view(), self.last_drill());
        let full = view.and_then(|view| view.own_full());
        // Without its member this unit cannot judge the store, where the others may well go on.
        let sees = self.member.is_some() && view.is_some_and(|view| view.lineage.is_some());
        // A history that has just been continued from an early tip may not have the last backup.
        let due_s =
            view.and_then(|view| Some(view.due_s?.max(view.taken_s))).filter(|_| sees && full.is_some());
        let grave = self.critical_trouble(due_s, failure.map(|one| one.why));
        let trouble = grave.clone().or_else(|| self.minor_trouble(failure, no_key));
        let well_for_s =
            lag.at_most_s(now_s).filter(|_| trouble.is_none()).map(|age_s| WELL_S.saturating_sub(age_s));

        // Metrics compare these times with this machine's clock.
        let age_s = |at_ms: u64| self.time().latest_ms.saturating_sub(at_ms) / 1000;
        let local_s = |at_s: u64| (at_s + wall_s).saturating_sub(self.time().earliest_ms / 1000);
        let unknown = if view.is_some() { "none" } else { "unknown" };
        let plain = view.map(|view| view.plain).filter(|plain| *plain > 0);
        let plain = plain.map_or(String::new(), |plain| format!(" ({plain} not encrypted)"));
        BackupReport {
            at_s: wall_s,
            well_until_s: well_for_s.map(|seconds| (wall_s + seconds).saturating_sub(2)),
            last_backup: full
                .map_or(unknown.to_owned(), |full| format!("{} ago{plain}", lasting(age_s(full.id.at_ms)))),
            log: self.log_in_words(),
            last_drill: match (drill, no_key) {
                (Some(drill), _) => format!("{} {} ago", drill.outcome(), lasting(age_s(drill.at_ms))),
                (None, Some(_)) => format!("{unknown}, for lack of backup_identity"),
                (None, None) => unknown.to_owned(),
            },
            trouble,
            is_critical: grave.is_some(),
            may_pass: now_s < self.absent_s + UNCONFIRMED_S,
            figures: Figures {
                backup_s: full.map(|full| local_s(full.id.at_ms / 1000)),
                due_s: due_s.map(local_s),
                behind_s: lag.at_least_s(),
                is_lost: self.is_lost(),
                drill: drill.filter(|_| sees).map(|drill| (local_s(drill.at_ms / 1000), drill.has_passed)),
            },
        }
    }

    fn is_lost(&self) -> bool {
        self.is_missing || self.view().is_some_and(|view| view.is_lost)
    }

    fn log_in_words(&self) -> String {
        let (lag, now_s) = (&self.saved.lag, self.now_s());
        let state = match lag.at_least_s() {
            _ if self.settings.log_window_s == 0 => return "off".to_owned(),
            behind_s @ BEHIND_S.. => format!("{} behind", lasting(behind_s)),
            _ if lag.at_most_s(now_s).is_some_and(|age_s| age_s < UNCONFIRMED_S) => "current".to_owned(),
            _ => "unknown".to_owned(),
        };
        match self.view().map_or(0, |view| view.flaws.len()) {
            0 => state,
            1 => format!("{state}, with a hole"),
            count => format!("{state}, with {count} holes"),
        }
    }

    /// The first critical trouble, if any: data would be lost if the cluster were lost now, or has been lost. `due_s`
    /// is when the next full backup is due (Unix time), and `cause` the error of a failing task.
    fn critical_trouble(&self, due_s: Option<u64>, cause: Option<&str>) -> Option<String> {
        let because = |what: &str| format!("{what}: {}", cause.unwrap_or("see journalctl -u etcd-backup"));
        let held = if self.is_missing { "; until then none are taken" } else { "" };
        let is_overdue = due_s.is_some_and(|due_s| self.time().earliest_ms / 1000 > due_s + BACKUP_OVERDUE_S);
        let all = [
            self.is_lost().then(|| format!("{MISSING}{held}")),
            self.is_superseded().then(|| SUPERSEDED.to_owned()),
            (self.saved.lag.at_least_s() >= LOG_FAR_BEHIND_S)
                .then(|| because(self.what_lacks("the log is far behind"))),
            (self.member.is_some() && self.last_drill().is_some_and(|drill| !drill.has_passed))
                .then(|| "the last drill has failed: run verify-backup".to_owned()),
            is_overdue.then(|| because("a full backup is overdue")),
        ];
        all.into_iter().flatten().next()
    }

    fn what_lacks(&self, otherwise: &'static str) -> &'static str {
        if self.view().is_some_and(|view| view.own_full().is_none()) {
            "there is no full backup"
        } else {
            otherwise
        }
    }

    /// The first trouble that is only worth a warning, if any.
    fn minor_trouble(&self, failure: Option<Failure<'_>>, no_key: Option<&str>) -> Option<String> {
        let (lag, now_s, time) = (&self.saved.lag, self.now_s(), self.time());
        let (view, unconfirmed_s) = (self.view(), lag.unconfirmed_s(now_s));
        let is_silent = self.view.as_ref().is_none_or(|(_, at_s)| now_s >= at_s + BEHIND_S);
        let unconfirmed = (unconfirmed_s >= UNCONFIRMED_S).then(|| match failure {
            Some(Failure { why, .. }) => why.to_owned(),
            None if self.member.is_none() => "this unit's member does not answer".to_owned(),
            None if is_silent => format!("the store has not answered for {}", lasting(unconfirmed_s)),
            None => self.what_lacks("the log is behind").to_owned(),
        });
        let is_spent = view.is_some_and(|view| view.full.is_some() && view.due_s.is_none());
        let drilled_ms = self.last_drill().map(|drill| drill.at_ms).filter(|_| no_key.is_none());
        let is_undrilled = self.drill_due_s.is_some_and(|due_s| now_s > due_s + WEEK_S)
            || drilled_ms.is_some_and(|at_ms| time.earliest_ms > at_ms + 2 * WEEK_S * 1000);
        let all = [
            unconfirmed,
            failure.filter(|one| one.seconds >= FAILING_S).map(|one| one.why.to_owned()),
            no_key.filter(|_| self.settings.keys.is_some()).map(|why| format!("backup_identity: {why}")),
            view.and_then(|view| unaccepted_losses(&view.flaws)),
            is_spent.then(|| "backup_schedule names no future time: correct it".to_owned()),
            (time.earliest_ms != time.latest_ms).then(|| {
                let seconds = lasting((time.latest_ms - time.earliest_ms) / 1000);
                format!("the clock is uncertain by {seconds}, so restore may refuse these times: check the units' clocks")
            }),
            is_undrilled.then(|| "a drill is overdue: run verify-backup".to_owned()),
        ];
        all.into_iter().flatten().next()
    }
}

/// Names the losses that `accept-loss=true` would accept, since it accepts all of them at once. One damaged segment is
/// often two: a hole, and a drill that has failed.
fn unaccepted_losses(flaws: &[(Flaw, bool)]) -> Option<String> {
    let unaccepted = flaws.iter().filter(|(_, is_accepted)| !is_accepted);
    let losses: Vec<&str> = unaccepted.map(|(flaw, _)| flaw.words.as_str()).collect();
    if losses.is_empty() {
        return None;
    }
    let (named, others) = losses.split_at(losses.len().min(LOSSES_NAMED_MAX));
    let mut words = named.join(", and ");
    if !others.is_empty() {
        words += &format!(" (and {} more)", others.len());
    }
    Some(format!("{words}: see list-backups, and run create-backup accept-loss=true"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_loss_that_is_not_accepted_is_named_or_counted() {
        let flaw = |words: &str, is_accepted| (Flaw { after: 6, until: 7, words: words.into() }, is_accepted);
        let flaws = [flaw("old", true), flaw("a hole", false), flaw("a drill", false), flaw("third", false)];
        let advice = "see list-backups, and run create-backup accept-loss=true";
        assert_eq!(unaccepted_losses(&flaws[..1]), None);
        assert_eq!(unaccepted_losses(&flaws[..3]), Some(format!("a hole, and a drill: {advice}")));
        assert_eq!(unaccepted_losses(&flaws), Some(format!("a hole, and a drill (and 1 more): {advice}")));
    }
}
