//! Deletes old backups. It runs beside the other jobs, so that no work on old objects delays a backup.

use anyhow::{Context as _, Result};

use super::lister::Lister;
use super::shared::{Shared, Task};
use super::{SECOND, space};
use crate::backup::prune;
use crate::catalog::listing::Depth;

pub(super) async fn run(shared: &Shared, lister: &Lister<'_>) {
    loop {
        if shared.coordinator().begin_pruning() {
            shared.note(Task::Prune, prune(shared, lister).await.context("cannot delete old backups"));
        }
        let kept = space::keep_within_limit(shared, lister).await.context("cannot limit the built-in store");
        let has_failed = shared.note(Task::Trim, kept).is_none();
        tokio::time::sleep(if has_failed { 5 * SECOND } else { SECOND / 2 }).await;
    }
}

async fn prune(shared: &Shared, lister: &Lister<'_>) -> Result<()> {
    let source = lister.audit(Depth::All).await?;
    let store = &*shared.store()?;
    let tiers = shared.coordinator().retention().tiers;
    let manifests = prune::manifests_for(tiers, store, &source).await?;
    let Some(pruning) = shared.coordinator().pruning(&source, &manifests) else { return Ok(()) };
    let deleted = prune::carry_out(store, &shared.settings, &source, &pruning).await;
    if !pruning.expired.is_empty() {
        lister.audit(Depth::LATEST).await?;
        space::survey(shared).await?;
    }
    deleted
}
