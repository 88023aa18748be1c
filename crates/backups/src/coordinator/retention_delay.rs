//! Delays a lower retention by a day, so that an operator can correct a mistyped option. Pure.
//!
//! Each unit measures the day in its own service time, which neither a restart nor a wrong clock can advance. A new unit
//! does not know the earlier options, so it deletes nothing on its first day if the store had backups before it.
//! An early cut by `create-backup` ends the delay on all units that share the store, because the backup's manifest
//! names the retention.
//!
//! Invariant: a retention option that is corrected within a day deletes no backup.

use std::time::Duration;

use etcd_charm_rules::world::backups::Settings;
use etcd_charm_rules::world::retention::{PendingRetention, Retention};
use serde::{Deserialize, Serialize};

use super::Coordinator;
use super::clocks::TimeRange;
use super::saved_state::SavedState;
use super::view::View;
use crate::catalog::Source;
use crate::time::ServiceTime;

const DELAY: Duration = Duration::from_hours(24);

/// The retention that still applies although the options are lower.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RetentionDelay {
    earlier: Retention,
    #[serde(rename = "ends-s")]
    ends_at: ServiceTime,
}

impl SavedState {
    /// Starts, restarts or cancels the delay when the service starts with the retention `wanted`.
    pub(super) fn follow_retention(&mut self, wanted: Retention) {
        let previous = self.store.retention.replace(wanted).unwrap_or(wanted);
        if !wanted.covers(previous) {
            let earlier = self.retention_with_delay(previous);
            self.retention_delay = Some(RetentionDelay { earlier, ends_at: self.now() + DELAY });
        }
        self.retention_delay.take_if(|delay| wanted.covers(delay.earlier));
    }

    /// The retention that is in effect while the options specify `wanted`.
    pub(super) fn retention_with_delay(&self, wanted: Retention) -> Retention {
        self.retention_delay.map_or(wanted, |delay| delay.earlier.union(wanted))
    }

    /// Remembers whether the store had backups before this unit. Their dates cannot show that if a clock was ahead.
    pub(super) fn note_first_listing(&mut self, source: &Source) {
        // Earlier versions did not record their first listing, but they did record the oldest backup.
        let is_first = self.store.oldest.is_none();
        self.store.had_backups.get_or_insert(is_first && source.fulls().next().is_some());
    }

    /// Whether a delay may be running that began before this unit's service first started.
    pub(super) fn may_have_missed_delay(&self, source: &Source, time: TimeRange) -> bool {
        if self.now() >= ServiceTime::ZERO + DELAY || self.retention_applied_by.is_some() {
            return false;
        }
        let own_lifetime = self.wall_time(ServiceTime::ZERO, time.latest)..=time.latest;
        self.store.had_backups == Some(true) || source.fulls().any(|full| !own_lifetime.contains(&full.id.at))
    }

    /// Whether automatic pruning keeps more than the options specify.
    pub(crate) fn delays_pruning(&self, source: &Source, time: TimeRange) -> bool {
        self.retention_delay.is_some() || self.may_have_missed_delay(source, time)
    }

    /// How far back the change log is kept at present.
    pub(super) fn kept_window(&self, settings: &Settings) -> Duration {
        self.retention_with_delay(settings.retention()).log_window()
    }
}

impl Coordinator {
    /// Ends the delay if its day is over, or if the listed backup is an operator's that applies the options.
    pub(super) fn check_retention_delay(&mut self, view: &View) {
        // Pruning needs the member.
        if self.member.is_none() || view.lineage.is_none() {
            return;
        }
        let applied = view.manifest.as_ref().and_then(|manifest| manifest.applied_retention);
        let backup = view.full.map(|full| full.id);
        // Each backup counts only once, because the same options may be set again by mistake.
        let is_applied =
            applied == Some(self.settings.retention()) && backup != self.saved.retention_applied_by;
        if is_applied {
            self.saved.retention_applied_by = backup;
        }
        let now = self.now();
        if self.saved.retention_delay.take_if(|delay| is_applied || now >= delay.ends_at).is_some() {
            self.jobs.is_pruning_due = true;
        }
    }

    pub(super) fn pending_retention(&self) -> Option<PendingRetention> {
        let delay = self.saved.retention_delay?;
        let wanted = self.settings.retention();
        let at = self.saved.wall_time(delay.ends_at, self.clock.wall);
        Some(PendingRetention {
            earlier: self.saved.retention_with_delay(wanted),
            wanted,
            at_s: at.as_secs(),
        })
    }
}
