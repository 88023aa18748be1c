//! When old objects are deleted, and which. Pure.

use super::Coordinator;
use crate::catalog::deletion::Pruning;
use crate::catalog::retention::{self, Expired, Policy};
use crate::catalog::{Manifests, Source};

impl Coordinator {
    /// Old backups are deleted after a failure too: a store that is full would otherwise stay so.
    pub fn full_backup_fails(&mut self) {
        self.jobs.is_pruning_due = true;
    }

    /// Whether a round of pruning begins now. One follows each of this unit's attempts at a full backup.
    pub fn begin_pruning(&mut self) -> bool {
        std::mem::take(&mut self.jobs.is_pruning_due)
    }

    /// What is deleted from `source`, which is listed completely; `None` unless its newest timeline is this member's.
    pub fn pruning(&self, source: &Source, manifests: &Manifests) -> Option<Pruning> {
        let (view, member) = self.ready()?;
        let newest = source.timelines.last().map(|timeline| timeline.id);
        if !view.is_akin() || newest != view.newest {
            return None;
        }
        let window = self.settings.log_window();
        let policy = Policy {
            keep: self.settings.keep,
            window: self.saved.window(window),
            start: self.time().earliest - window,
            tiers: self.settings.tiers,
            now: self.time().earliest,
            encrypts: !self.settings.recipients.is_empty(),
        };
        let mut expired: Vec<Expired> = retention::expired(source, manifests, policy).collect();
        let ends_restores = expired.iter().any(|expired| expired.timeline().is_some());
        let expiry = if ends_restores { retention::expiry(source, policy) } else { None };
        let former = source.members.iter().filter(|id| !member.voters.contains(id) && **id != member.id);
        expired.extend(former.copied().map(Expired::Member));
        Some(Pruning { expiry, expired })
    }
}
