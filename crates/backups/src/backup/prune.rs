//! Deletes expired objects from a store, for the service and for `create-backup`.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Result;
use etcd_charm_ports::etcd::Client;
use etcd_charm_rules::options::Tiers;
use etcd_charm_rules::world::backups::Settings;

use crate::catalog::deletion::{self, Deleter, Pruning};
use crate::catalog::listing::{self, Depth};
use crate::catalog::retention::Expired;
use crate::catalog::{Manifests, Source};
use crate::coordinator::early_cut::Attempt;
use crate::format::names::Expiry;
use crate::member;
use crate::service::state_file;
use crate::store::{Store, Writer};

/// Whether `create-backup` applies a lower retention before this attempt. `work` has the service's saved state.
pub fn cuts_early(attempt: Attempt, settings: &Settings, work: &Path, source: &Source) -> bool {
    state_file::resumed(work, settings).cuts_early(attempt, source, state_file::time(work))
}

/// What an early cut has deleted.
#[derive(Debug, Clone, Copy, Default)]
pub struct Deleted {
    pub full_backups: u64,
    /// The last revision of the deleted part of the change log.
    pub log_until: Option<i64>,
}

/// The deletion of what the options do not keep, before the end of a lower retention's delay.
pub struct EarlyCut {
    source: Source,
    pruning: Pruning,
}

impl EarlyCut {
    /// Lists the store and decides what to delete. `work` has the service's saved state.
    pub async fn plan(store: &Store, settings: &Settings, work: &Path, client: &Client) -> Result<EarlyCut> {
        let source = listing::folded(store, &settings.source, Depth::All).await?;
        if source.timelines.is_empty() {
            return Ok(EarlyCut { source, pruning: Pruning { expiry: None, expired: Vec::new() } });
        }
        let manifests = manifests_for(settings.tiers, store, &source).await?;
        let saved = state_file::resumed(work, settings);
        let lineage = member::lineage(client, &source, settings, saved.era(settings)).await?;
        let pruning = saved.early_cut(settings, &source, &manifests, lineage, state_file::time(work))?;
        Ok(EarlyCut { source, pruning })
    }

    /// An upper limit for the space that the cut frees. A listing has only coarse sizes of a change log, so one that
    /// loses any segment counts as a whole.
    pub fn freed_bytes_max(&self) -> u64 {
        let mut bytes = 0;
        let mut cut_logs = BTreeSet::new();
        for expired in &self.pruning.expired {
            match expired {
                Expired::Full(full) => bytes += full.bytes.unwrap_or(0),
                Expired::Segment(segment) => cut_logs.extend([segment.timeline]),
                Expired::Origin(_) | Expired::Drill(_) | Expired::Member(_) | Expired::Expiry(_) => {}
            }
        }
        let timelines = self.source.timelines.iter().filter(|timeline| cut_logs.contains(&timeline.id));
        bytes + timelines.flat_map(|timeline| &timeline.log_sizes).map(|size| size.bytes).sum::<u64>()
    }

    pub async fn carry_out(&self, store: &Store, settings: &Settings) -> Result<Deleted> {
        carry_out(store, settings, &self.source, &self.pruning).await?;
        let mut deleted = Deleted::default();
        for expired in &self.pruning.expired {
            match expired {
                Expired::Full(_) => deleted.full_backups += 1,
                Expired::Segment(segment) => {
                    deleted.log_until = deleted.log_until.max(Some(segment.last.revision))
                }
                Expired::Origin(_) | Expired::Drill(_) | Expired::Member(_) | Expired::Expiry(_) => {}
            }
        }
        Ok(deleted)
    }
}

/// The manifests that pruning needs. Only tiers depend on them.
pub(crate) async fn manifests_for(tiers: Tiers, store: &Store, source: &Source) -> Result<Manifests> {
    if tiers == Tiers::NONE {
        return Ok(Manifests::new());
    }
    listing::manifests(store, source).await
}

pub(crate) async fn carry_out(
    store: &Store,
    settings: &Settings,
    source: &Source,
    pruning: &Pruning,
) -> Result<()> {
    let writer = store.writer(settings);
    let deleted = deletion::carry_out(store, &source.name, pruning, &OwnFolder { writer, source }).await;
    deleted.and(writer.sweep().await)
}

/// Nothing outside this application's folder is ever deleted.
struct OwnFolder<'a> {
    writer: Writer<'a>,
    source: &'a Source,
}

impl Deleter for OwnFolder<'_> {
    async fn mark(&self, expiry: Expiry) -> Result<()> {
        self.writer.put_mark(&self.source.path(&expiry.to_string())).await
    }

    async fn delete(&self, expired: Expired) -> Result<()> {
        for object in expired.objects() {
            self.writer.delete(&self.source.path(&object)).await?;
        }
        Ok(())
    }
}
