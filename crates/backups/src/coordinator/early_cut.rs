//! Decides whether `create-backup` applies a lower retention before its delay has ended, and what it then deletes. Pure.
//!
//! Invariant: a routine backup into a store with free space deletes nothing.

use anyhow::{Result, ensure};
use etcd_charm_rules::world::backups::Settings;

use super::clocks::TimeRange;
use super::lineage::Lineage;
use super::pruning::policy;
use super::saved_state::SavedState;
use crate::catalog::deletion::Pruning;
use crate::catalog::{Manifests, Source};

/// The situation in which `create-backup` is about to try a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Attempt {
    /// The first attempt, without `apply-retention`.
    Routine,
    /// The first attempt, with `apply-retention=true`.
    RetentionRequested,
    /// The second attempt, after the store has refused the first for lack of space.
    AfterFullStore,
}

impl SavedState {
    /// Whether the action deletes what the options do not keep before this attempt.
    pub(crate) fn cuts_early(&self, attempt: Attempt, source: &Source, time: TimeRange) -> bool {
        attempt != Attempt::Routine && self.delays_pruning(source, time)
    }

    /// What an early cut deletes from `source`, which is listed completely. `lineage` is that of this unit's member.
    pub(crate) fn early_cut(
        &self,
        settings: &Settings,
        source: &Source,
        manifests: &Manifests,
        lineage: Lineage,
        time: TimeRange,
    ) -> Result<Pruning> {
        ensure!(
            matches!(lineage, Lineage::Proved | Lineage::Unknown) && !self.misses_backups(settings, source),
            "the store has no backup of the cluster's current history"
        );
        Ok(Pruning::of(source, manifests, policy(settings.retention(), settings, self, time.earliest)))
    }
}
