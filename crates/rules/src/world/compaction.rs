//! The automatic compaction of a cluster whose operator has not chosen one.

use etcd_charm_ports::etcd::Compaction;

use super::World;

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

    /// Whether etcd compacts because the operator has said so. The default keeps too much history for a busy cluster,
    /// so it ends no advice about compaction.
    pub fn has_chosen_compaction(&self) -> bool {
        self.host.valid_config().is_some_and(|file| file.compacts) && self.default_compaction().is_none()
    }
}
