//! Marks the full backups of this unit's member as suspect once that member has diverged.
//!
//! The request is a file, because a hook may replace the member before the service has seen the finding, and the store
//! may be out of reach at that time.

use std::io;
use std::path::Path;

use anyhow::{Context as _, Result};
use etcd_charm_ports::etcd::MemberId;
use etcd_charm_ports::host::{files, record};
use etcd_charm_ports::paths::backups::DIVERGED;

use super::SECOND;
use super::lister::Lister;
use super::shared::{Shared, Task};
use crate::catalog::listing::{self, Depth};
use crate::catalog::suspects;

/// Asks the service that has the directory `work`, if there is one, to mark this member's backups.
pub fn request_marks(work: &Path, member: MemberId) -> Result<()> {
    if !record::exists(work)? {
        return Ok(());
    }
    record::write_file(work.join(format!("{DIVERGED}{member}")), b"", 0o600)
}

pub(super) async fn run(shared: &Shared, lister: &Lister<'_>) {
    loop {
        let outcome = mark_all(shared, lister).await.context("cannot mark the backups of a diverged member");
        let has_failed = shared.note(Task::MarkSuspects, outcome).is_none();
        tokio::time::sleep(if has_failed { 15 * SECOND } else { SECOND / 2 }).await;
    }
}

async fn mark_all(shared: &Shared, lister: &Lister<'_>) -> Result<()> {
    for member in requested(&shared.places.work)? {
        if !shared.coordinator().may_write() {
            return Ok(());
        }
        mark(shared, member).await?;
        files::remove_if_exists(shared.places.work.join(format!("{DIVERGED}{member}")))?;
        lister.audit(Depth::LATEST).await?;
    }
    Ok(())
}

fn requested(work: &Path) -> io::Result<Vec<MemberId>> {
    let names = files::list(work)?;
    Ok(names.iter().filter_map(|name| name.strip_prefix(DIVERGED)?.parse().ok()).collect())
}

async fn mark(shared: &Shared, member: MemberId) -> Result<()> {
    let store = &*shared.store()?;
    let source = listing::folded(store, &shared.settings.source, Depth::LATEST).await?;
    let manifests = listing::manifests(store, &source).await?;
    for full in suspects::unmarked(&source, &manifests, member) {
        store.writer(&shared.settings).put_mark(&source.path(&full.suspect_mark())).await?;
        tracing::warn!("the full backup {} is suspect, because its member has diverged", full.id);
    }
    Ok(())
}
