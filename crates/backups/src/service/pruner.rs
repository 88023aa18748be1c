//! Deletes old backups. It runs beside the other jobs, so that no work on old objects delays a backup.

use anyhow::{Context as _, Result};
use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};

use super::lister::Lister;
use super::shared::{Shared, Task};
use crate::catalog::listing::Depth;
use crate::catalog::retention::{self, Expired};
use crate::catalog::{Source, batches};
use crate::format::names::MEMBER;
use crate::store::Writer;

/// How many segments are deleted at a time.
const AT_ONCE: usize = 8;

pub(super) async fn run(shared: &Shared, lister: &Lister<'_>) {
    loop {
        shared.pruning_due.notified().await;
        shared.note(Task::Prune, prune(shared, lister).await.context("cannot delete old backups"));
    }
}

/// Deletes expired objects and the marks of former members, and only ever in this application's folder.
async fn prune(shared: &Shared, lister: &Lister<'_>) -> Result<()> {
    let source = lister.audit(Depth::All).await?;
    let store = &*shared.store()?;
    let Some(policy) = shared.coordinator().policy(&source) else { return Ok(()) };
    let writer = store.writer(&shared.settings);
    let mut has_deleted = false;
    for expired in retention::expired(&source, policy) {
        batches::unfold(store, &source.name, expired, async |batch| delete(writer, &source, batch).await)
            .await?;
        has_deleted = true;
    }
    let members = shared.client().await?.members().await?;
    for gone in source.members.iter().filter(|id| !members.iter().any(|member| member.id == **id)) {
        writer.delete(&source.path(&format!("{MEMBER}{gone}"))).await?;
    }
    writer.sweep().await?;
    if has_deleted {
        lister.audit(Depth::LATEST).await?;
    }
    Ok(())
}

async fn delete(writer: Writer<'_>, source: &Source, batch: Vec<Expired>) -> Result<()> {
    let delete_one = async |expired: Expired| {
        for object in expired.objects() {
            writer.delete(&source.path(&object)).await?;
        }
        anyhow::Ok(())
    };
    stream::iter(batch).map(delete_one).buffered(AT_ONCE).try_collect().await
}
