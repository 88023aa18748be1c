//! The automatic compaction, including that of a cluster whose operator has not chosen one.

use std::time::Duration;

use etcd_charm_ports::etcd::Compaction;

use super::World;
use super::by_hand::ByHand;
use crate::options::{Options, typed};

/// A day is longer than any client is likely to need old revisions, and it still bounds their number.
const DEFAULT_RETENTION: &str = "24h";

impl World {
    /// The compaction that applies because both options are empty. A cluster from an earlier release has none, since its
    /// clients may rely on the whole history.
    pub(crate) fn default_compaction(&self) -> Option<Compaction> {
        let is_unset = self.options.as_ref().is_ok_and(|options| options.is_compaction_unset);
        if !is_unset || !self.peers.cluster.is_protected_by_default {
            return None;
        }
        Some(Compaction { mode: "periodic".to_owned(), retention: DEFAULT_RETENTION.to_owned() })
    }

    /// The compaction that etcd is configured with under these options.
    pub(crate) fn compaction(&self, options: &Options) -> Option<Compaction> {
        let by_hand = ByHand::holding(self, options).compaction;
        options.auto_compaction.clone().or(by_hand).or(self.default_compaction())
    }

    /// For how long etcd keeps old revisions, if it compacts by their age.
    pub fn compaction_period(&self) -> Option<Duration> {
        let Compaction { mode, retention } = self.compaction(self.options.as_ref().ok()?)?;
        if mode != "periodic" {
            return None;
        }
        let period = retention.parse().map(Duration::from_hours).ok().or_else(|| typed::duration(&retention));
        period.filter(|period| !period.is_zero())
    }

    /// Whether etcd compacts because the operator has said so. The default keeps too much history for a busy cluster,
    /// so it ends no advice about compaction.
    pub fn has_chosen_compaction(&self) -> bool {
        self.host.valid_config().is_some_and(|file| file.compacts) && self.default_compaction().is_none()
    }
}
