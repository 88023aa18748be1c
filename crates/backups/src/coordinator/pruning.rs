//! When old objects are deleted, and which. Pure.

use etcd_charm_rules::world::backups::Settings;
use etcd_charm_rules::world::retention::Retention;

use super::Coordinator;
use super::saved_state::SavedState;
use crate::catalog::deletion::Pruning;
use crate::catalog::retention::{Drilled, Expired, Policy};
use crate::catalog::{Manifests, Source};
use crate::time::Timestamp;

/// What must stay under this retention. `now` is the earliest that the true time can be.
pub(super) fn policy(
    retention: Retention,
    settings: &Settings,
    saved: &SavedState,
    now: Timestamp,
) -> Policy {
    Policy {
        keep: retention.keep,
        window: saved.window(retention.log_window()),
        start: now - retention.log_window(),
        tiers: retention.tiers,
        now,
        drilled: if settings.recipients.is_empty() { Drilled::Any } else { Drilled::Encrypted },
        fills_holes: true,
    }
}

impl Coordinator {
    /// Old backups are deleted after a failure too: a store that is full would otherwise stay so.
    pub fn full_backup_fails(&mut self) {
        self.jobs.is_pruning_due = true;
    }

    /// Whether a round of pruning begins now. One follows each of this unit's attempts at a full backup, and the end of
    /// a lower retention's delay.
    pub fn begin_pruning(&mut self) -> bool {
        std::mem::take(&mut self.jobs.is_pruning_due)
    }

    /// The retention by which this unit prunes.
    pub fn retention(&self) -> Retention {
        self.saved.retention_with_delay(self.settings.retention())
    }

    /// What is deleted from `source`, which is listed completely; `None` unless its newest timeline is this member's.
    pub fn pruning(&self, source: &Source, manifests: &Manifests) -> Option<Pruning> {
        let (view, member) = self.ready()?;
        let newest = source.timelines.last().map(|timeline| timeline.id);
        if !view.is_akin() || newest != view.newest || self.saved.may_have_missed_delay(source, self.time()) {
            return None;
        }
        let policy = policy(self.retention(), &self.settings, &self.saved, self.time().earliest);
        let mut pruning = Pruning::of(source, manifests, policy);
        let former = source.members.iter().filter(|id| !member.voters.contains(id) && **id != member.id);
        pruning.expired.extend(former.copied().map(Expired::Member));
        Some(pruning)
    }
}
