//! Deletes expired objects from a store, for the service and for `create-backup`.

use std::path::Path;

use anyhow::{Result, ensure};
use etcd_charm_ports::etcd::Client;
use etcd_charm_rules::options::Tiers;
use etcd_charm_rules::world::backups::Settings;

use crate::catalog::deletion::{self, Deleter, Pruning};
use crate::catalog::listing::{self, Depth};
use crate::catalog::retention::Expired;
use crate::catalog::{Manifests, Source};
use crate::coordinator::lineage::Lineage;
use crate::coordinator::pruning::policy;
use crate::format::names::Expiry;
use crate::member;
use crate::service::state_file;
use crate::store::{Store, Writer};

/// Whether the service with its state in `work` keeps more than the options specify.
pub fn is_delayed(settings: &Settings, work: &Path, source: &Source) -> bool {
    state_file::resumed(work, settings).delays_pruning(source, state_file::time(work))
}

/// Deletes what the options do not keep, without waiting for the end of a lower retention's delay.
pub async fn without_delay(store: &Store, settings: &Settings, work: &Path, client: &Client) -> Result<()> {
    let source = listing::folded(store, &settings.source, Depth::All).await?;
    if source.timelines.is_empty() {
        return Ok(());
    }
    let manifests = manifests_for(settings.tiers, store, &source).await?;
    let saved = state_file::resumed(work, settings);
    let lineage = member::lineage(client, &source, settings, saved.era(settings)).await?;
    ensure!(
        matches!(lineage, Lineage::Proved | Lineage::Unknown) && !saved.misses_backups(settings, &source),
        "the store has no backup of the cluster's current history"
    );
    let policy = policy(settings.retention(), settings, &saved, state_file::time(work).earliest);
    carry_out(store, settings, &source, &Pruning::of(&source, &manifests, policy)).await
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
        self.writer.put(&self.source.path(&expiry.to_string()), Vec::new()).await
    }

    async fn delete(&self, expired: Expired) -> Result<()> {
        for object in expired.objects() {
            self.writer.delete(&self.source.path(&object)).await?;
        }
        Ok(())
    }
}
