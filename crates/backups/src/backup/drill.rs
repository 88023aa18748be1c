//! A drill: rebuilds the cluster's present revision from the store, and compares the hashes of both.
//!
//! Invariant: a drill fails only if the backups are at fault. If anything else keeps it from its end, it has no result.

use anyhow::{Context as _, Error, Result, ensure};
use etcd_charm_ports::etcd::{self, Hash};

use super::full::Taker;
use crate::catalog::history;
use crate::catalog::listing::{self, Depth};
use crate::coordinator::lineage::Lineage;
use crate::format::names::Drill;
use crate::restore::log_reader::Unsound;
use crate::restore::plan::{self, Plan};
use crate::restore::rebuild::Rebuild;
use crate::service::state_file;
use crate::undo::selection::Selection;
use crate::{member, room};

/// A drill that has come to a result.
pub struct Drilled {
    pub drill: Drill,
    pub revision: i64,
    /// Why the drill has failed; `None` if it has passed.
    pub failure: Option<Error>,
}

/// Does a drill, and records the result in the store. An error means that the drill could not run, which says nothing
/// about the backups.
pub async fn run(rebuild: &Rebuild<'_>, taker: Taker<'_>) -> Result<Drilled> {
    let Taker { settings, store, client, work, .. } = taker;
    ensure!(
        rebuild.keys.fit(&settings.recipients),
        "no private key for backup_recipients is given: name its Juju secret or file in backup_identity, or in identity="
    );
    let bytes = client.status().await?.db_size_bytes;
    // Two copies exist at a time: the backup and the result, then the result and the scratch server's data.
    room::check(rebuild.scratch_dir, 2 * bytes.unsigned_abs())?;
    // Without a change log only a new backup has a revision that the cluster can still hash.
    let taken = if settings.log_window_s == 0 { Some(taker.take().await?.id) } else { None };
    client.confirm_quorum().await?;
    let hashing = client.clone().with_timeout(etcd::patience(bytes));
    let wanted =
        hashing.hash_at(taken.map(|id| id.revision)).await.context("cannot get the cluster's hash")?;

    rebuild.progress.say(format!("waiting until the store has revision {}", wanted.revision));
    let mut source = listing::source(store, &settings.source, Depth::SinceLastFull).await?;
    listing::await_revision(store, &mut source, wanted.revision, Depth::SinceLastFull).await?;
    let lineage = member::lineage(client, &source, settings, u32::MAX).await?;
    let newest = history::newest(&source).filter(|_| lineage != Lineage::Foreign);
    let newest = newest.context("the cluster's present history has no backup yet")?;
    let plan = plan::to_revision(&newest, wanted.revision, taken).map_err(Error::msg)?;
    let scope = listing::manifest(store, &source.name, &plan.full).await?.ok().and_then(|it| it.scope());

    let failure = match compare(rebuild, &plan, wanted).await {
        Err(error) if !error.is::<Unsound>() => return Err(error),
        outcome => outcome.err(),
    };
    let at_ms = state_file::time(work).latest.as_millis();
    let drill = Drill { backup: plan.full.id, at_ms, scope, has_passed: failure.is_none() };
    let note = failure
        .as_ref()
        .map_or(format!("revision {}: {wanted}\n", wanted.revision), |it| format!("{it:#}\n"));
    store.put(&source.path(&drill.to_string()), note.into()).await?;
    Ok(Drilled { drill, revision: wanted.revision, failure })
}

async fn compare(rebuild: &Rebuild<'_>, plan: &Plan, wanted: Hash) -> Result<()> {
    // The hash covers the history since the last compaction.
    rebuild.write(plan, wanted.compacted, &Selection::All).await?;
    let found = rebuild.on_scratch(async |scratch| Ok(scratch.hash_at(Some(plan.revision)).await?)).await?;
    ensure!(
        found.compacted == wanted.compacted,
        "etcd has compacted meanwhile, so the hashes cannot be compared"
    );
    let revision = wanted.revision;
    ensure!(
        found == wanted,
        Unsound(format!("revision {revision} has {found} when rebuilt, but {wanted} in the cluster"))
    );
    Ok(())
}
