//! The service's report on the health of the backups. Pure.
//!
//! Invariant: the backups are reported as well only while every write that is a minute old is known to be in the store.

use std::time::Duration;

use etcd_charm_ports::times::lasting;
use etcd_charm_rules::world::backups::{BackupReport, Figures};

use super::Coordinator;
use super::trouble::{Failure, Trouble, UNCONFIRMED_MAX};
use super::view::View;
use crate::built_in::limit::Shortage;
use crate::time::Timestamp;

/// The backups are not reported as well once the store may have lacked a write for this long.
const WELL_LAG_MAX: Duration = Duration::from_secs(60);
/// What can be lost by counting both the lag and the report's time in whole seconds.
const ROUNDING: Duration = Duration::from_secs(2);
/// The change log counts as behind once the store has lacked a write for this long.
const BEHIND_AFTER: Duration = Duration::from_secs(25);

impl Coordinator {
    /// Builds the report. The arguments are those of [`Self::trouble`].
    pub fn report(&self, failures: &[Failure<'_>], no_key: Option<&str>) -> BackupReport {
        let trouble = self.trouble(failures, no_key);
        let well_until = if trouble.is_none() { self.well_until() } else { None };
        BackupReport {
            at_s: self.clock.wall.as_secs(),
            well_until_s: well_until.map(Timestamp::as_secs),
            last_backup: self.last_backup_in_words(),
            log: self.log_in_words(),
            last_drill: self.last_drill_in_words(no_key.is_none()),
            trouble: trouble.as_ref().map(Trouble::to_string),
            problem: trouble.as_ref().map(|trouble| trouble.problem(failures)).unwrap_or_default(),
            is_critical: matches!(trouble, Some(Trouble::Critical(_))),
            may_pass: self.now() < self.member_absent_at + UNCONFIRMED_MAX,
            lasting: self.lasting_trouble(failures, no_key),
            is_verdict_pending: self.is_verdict_pending(),
            figures: self.figures(),
            pending_retention: self.pending_retention(),
            lost_writes: self.lost_writes(),
            store_check: self.store_check(),
            oldest_backup_s: self.saved.store.oldest.map(|full| full.id.at.as_secs()),
            store_end: self.store_end(),
            short_history: self.short_history(),
            pause_cause: self.saved.shortage().map(Shortage::cause).unwrap_or_default(),
            drill_needs_memory_bytes: self.jobs.drill_needs_memory_bytes,
        }
    }

    /// Until when the last confirmation vouches for the backups, by this machine's clock.
    fn well_until(&self) -> Option<Timestamp> {
        // The log that is not listed yet may have a hole.
        if self.view().is_some_and(|view| view.is_partial) {
            return None;
        }
        let lag = self.saved.lag.at_most(self.now())?;
        Some(self.clock.wall + WELL_LAG_MAX.saturating_sub(lag) - ROUNDING)
    }

    fn figures(&self) -> Figures {
        let full = self.view().and_then(View::own_full);
        let drill = if self.can_judge_store() { self.last_drill() } else { None };
        // A pause is only a warning, and a long lag raises a critical alert.
        let is_paused = self.saved.is_paused();
        Figures {
            backup_s: full.map(|full| self.local_seconds(full.id.at)),
            due_s: self.full_backup_due().map(|due| self.local_seconds(due)),
            behind_s: if is_paused { 0 } else { self.saved.lag.at_least().as_secs() },
            is_lag_known: self.settings.has_log() && !is_paused && self.is_lag_known(),
            is_lost: self.misses_backups() || self.is_marked_lost(),
            drill: drill.map(|drill| (self.local_seconds(drill.at), drill.has_passed)),
        }
    }

    /// A time as Unix time on this machine's clock, with which the metrics compare it even if that clock is wrong.
    fn local_seconds(&self, at: Timestamp) -> u64 {
        (at.as_secs() + self.clock.wall.as_secs()).saturating_sub(self.time().earliest.as_secs())
    }

    fn age_in_words(&self, at: Timestamp) -> String {
        lasting(self.time().latest.since(at).as_secs())
    }

    fn last_backup_in_words(&self) -> String {
        let Some(view) = self.view() else { return "unknown".to_owned() };
        let Some(full) = view.own_full() else { return "none".to_owned() };
        let age = self.age_in_words(full.id.at);
        match view.plain {
            0 => format!("{age} ago"),
            plain => format!("{age} ago ({plain} not encrypted)"),
        }
    }

    fn last_drill_in_words(&self, has_key: bool) -> String {
        if let Some(drill) = self.last_drill() {
            return format!("{} {} ago", drill.outcome(), self.age_in_words(drill.at));
        }
        let state = if self.view().is_some() { "none" } else { "unknown" };
        if has_key { state.to_owned() } else { format!("{state} (needs backup_identity)") }
    }

    /// A lag that is too long to be confirmed is known as long as the store can be listed.
    fn is_lag_known(&self) -> bool {
        let is_current = self.saved.lag.at_most(self.now()).is_some_and(|lag| lag < UNCONFIRMED_MAX);
        is_current || (self.saved.lag.at_least() >= BEHIND_AFTER && !self.is_store_silent())
    }

    fn log_in_words(&self) -> String {
        if !self.settings.has_log() {
            return "off".to_owned();
        }
        let lag = &self.saved.lag;
        let state = if self.saved.is_paused() {
            "paused".to_owned()
        } else if lag.at_least() >= BEHIND_AFTER {
            format!("{} behind", lasting(lag.at_least().as_secs()))
        } else if lag.at_most(self.now()).is_some_and(|lag| lag < UNCONFIRMED_MAX) {
            "current".to_owned()
        } else {
            "unknown".to_owned()
        };
        match self.view().map_or(0, |view| view.known_flaws().len()) {
            0 => state,
            1 => format!("{state}, with a gap"),
            count => format!("{state}, with {count} gaps"),
        }
    }
}
