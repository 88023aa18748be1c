//! Deletes expired objects from a store, for the service and for `create-backup`.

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

/// Deletes what the options do not keep, without waiting for the end of a lower retention's delay.
pub async fn without_delay(
    store: &Store,
    settings: &Settings,
    work: &Path,
    client: &Client,
) -> Result<Deleted> {
    let source = listing::folded(store, &settings.source, Depth::All).await?;
    let mut deleted = Deleted::default();
    if source.timelines.is_empty() {
        return Ok(deleted);
    }
    let manifests = manifests_for(settings.tiers, store, &source).await?;
    let saved = state_file::resumed(work, settings);
    let lineage = member::lineage(client, &source, settings, saved.era(settings)).await?;
    let pruning = saved.early_cut(settings, &source, &manifests, lineage, state_file::time(work))?;
    carry_out(store, settings, &source, &pruning).await?;
    for expired in &pruning.expired {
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
        self.writer.put_expiry_mark(&self.source.path(&expiry.to_string())).await
    }

    async fn delete(&self, expired: Expired) -> Result<()> {
        for object in expired.objects() {
            self.writer.delete(&self.source.path(&object)).await?;
        }
        Ok(())
    }
}
