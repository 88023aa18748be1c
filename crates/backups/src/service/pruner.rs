//! Deletes old backups. It runs beside the other jobs, so that no work on old objects delays a backup.

use anyhow::{Context as _, Result};
use etcd_charm_rules::options::Tiers;

use super::SECOND;
use super::lister::Lister;
use super::shared::{Shared, Task};
use crate::catalog::deletion::{self, Deleter};
use crate::catalog::listing::{self, Depth};
use crate::catalog::retention::Expired;
use crate::catalog::{Manifests, Source};
use crate::format::names::Expiry;
use crate::store::{Writer, is_refusal};

pub(super) async fn run(shared: &Shared, lister: &Lister<'_>) {
    loop {
        if shared.coordinator().begin_pruning() {
            shared.note(Task::Prune, prune(shared, lister).await.context("cannot delete old backups"));
        }
        tokio::time::sleep(SECOND / 2).await;
    }
}

async fn prune(shared: &Shared, lister: &Lister<'_>) -> Result<()> {
    let source = lister.audit(Depth::All).await?;
    let store = &*shared.store()?;
    let has_tiers = shared.settings.tiers != Tiers::NONE;
    let manifests = if has_tiers { listing::manifests(store, &source).await? } else { Manifests::new() };
    let Some(pruning) = shared.coordinator().pruning(&source, &manifests) else { return Ok(()) };
    let writer = store.writer(&shared.settings);
    let folder = OwnFolder { writer, source: &source };
    let deleted = deletion::carry_out(store, &source.name, &pruning, &folder).await;
    if deleted.as_ref().err().is_none_or(is_refusal) {
        shared.coordinator().end_pruning();
    }
    let swept = writer.sweep().await;
    if !pruning.expired.is_empty() {
        lister.audit(Depth::LATEST).await?;
    }
    deleted.and(swept)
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
