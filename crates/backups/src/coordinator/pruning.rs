//! When old objects are deleted, and which. Pure.

use std::time::Duration;

use etcd_charm_rules::options::Tiers;
use etcd_charm_rules::world::backups::Settings;
use serde::{Deserialize, Serialize};

use super::Coordinator;
use crate::catalog::deletion::Pruning;
use crate::catalog::retention::{self, Expired, Policy};
use crate::catalog::{Manifests, Source};

/// The time between two attempts to apply a changed retention. Each attempt lists the whole store.
const RETRY_INTERVAL: Duration = Duration::from_mins(2);

/// The options that decide what is deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct Retention {
    keep: usize,
    tiers: Tiers,
    log_window_s: u64,
}

impl Retention {
    pub fn of(settings: &Settings) -> Retention {
        Retention { keep: settings.keep, tiers: settings.tiers, log_window_s: settings.log_window_s }
    }
}

impl Coordinator {
    /// Old backups are deleted after a failure too: a store that is full would otherwise stay so.
    pub fn full_backup_fails(&mut self) {
        self.jobs.is_pruning_due = true;
    }

    /// Whether a round of pruning begins now. One follows each of this unit's attempts at a full backup, and each
    /// change of the retention. Every unit applies that change, because a full store may have no writer.
    pub fn begin_pruning(&mut self) -> bool {
        let has_changed = self.saved.store.retention != Some(Retention::of(&self.settings));
        if has_changed && self.ready().is_some() && self.now() >= self.jobs.pruning_retry_at {
            self.jobs.pruning_retry_at = self.now() + RETRY_INTERVAL;
            self.jobs.pruning_follow_up_at = Some(self.now() + self.settings.log_window());
            self.jobs.is_pruning_due = true;
        }
        let now = self.now();
        if self.jobs.pruning_follow_up_at.take_if(|at| now > *at).is_some() {
            self.jobs.is_pruning_due = true;
        }
        std::mem::take(&mut self.jobs.is_pruning_due)
    }

    /// Notes that a round has deleted all expired objects that are not locked.
    pub fn end_pruning(&mut self) {
        self.saved.store.retention = Some(Retention::of(&self.settings));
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
