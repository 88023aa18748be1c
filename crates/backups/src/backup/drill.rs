//! A drill: rebuilds the cluster's present revision from the store, and compares its hash with that of a majority of
//! the members. An earlier backup can be checked too, but the cluster has no hash for it.
//!
//! Invariant: a drill fails only if the backups are at fault. If anything else keeps it from its end, it has no result.

use std::time::Duration;

use anyhow::{Context as _, Error, Result, anyhow, bail, ensure};
use etcd_charm_ports::etcd::{self, Hash};
use etcd_charm_rules::world::comparison::{Comparison, Verdict};

use super::full::Taker;
use crate::catalog::history;
use crate::catalog::listing::{self, Depth};
use crate::coordinator::lineage::Lineage;
use crate::format::codec::OtherKey;
use crate::format::names::{Drill, Point};
use crate::restore::log_reader::Unsound;
use crate::restore::plan::{self, Plan};
use crate::restore::rebuild::{HashAt, Rebuild, is_unsound};
use crate::service::state_file;
use crate::undo::keys::selection::Selection;
use crate::{comparison, member, room};

/// How long a drill waits for the change log. If the recording unit has just left, another one must first take over.
const LOG_TIMEOUT: Duration = Duration::from_secs(60);

/// A drill that has come to a result.
pub struct Drilled {
    pub drill: Drill,
    pub revision: i64,
    /// The drill was one against the cluster's hash.
    pub is_compared: bool,
    /// Why the drill has failed; `None` if it has passed.
    pub failure: Option<Error>,
}

/// Does a drill, and records the result in the store. An error means that the drill could not run, which says nothing
/// about the backups.
pub async fn run(rebuild: &Rebuild<'_>, taker: Taker<'_>) -> Result<Drilled> {
    let Taker { settings, store, client, .. } = taker;
    ensure!(
        rebuild.keys.fit(&settings.recipients),
        "no private key for backup_recipients was given: set backup_identity or identity= to the Juju \
         secret or file that contains the key"
    );
    let bytes = client.status().await?.db_size_bytes;
    // Two copies exist at a time: the backup and the result, then the result and the scratch server's data.
    room::check(rebuild.scratch_dir, 2 * bytes.unsigned_abs())?;
    let comparison = compare_members(taker).await?;
    let agreed = comparison.agreed().with_context(|| match comparison.verdict() {
        Verdict::Unknown(why) => format!("cannot get the cluster's hash: {why}"),
        _ => "the members' data differs, and no majority agrees; run the checkup action".to_owned(),
    })?;
    // Without a change log only a new backup has a revision that the cluster can still hash.
    let taken = if settings.has_log() { None } else { Some(taker.take().await?.id) };
    let hashing = client.clone().with_timeout(etcd::patience(bytes));
    let wanted = match taken {
        Some(id) => hashing.hash_at(Some(id.revision)).await.context("cannot get the cluster's hash")?,
        None => agreed,
    };

    rebuild.progress.say(format!("waiting until the backup store has revision {}", wanted.revision));
    let depth = Depth::since_revision(wanted.revision);
    let mut source = listing::source(store, &settings.source, depth).await?;
    listing::await_revision(store, &mut source, wanted.revision, depth, LOG_TIMEOUT).await?;
    let lineage = member::lineage(client, &source, settings, u32::MAX).await?;
    let newest = if lineage == Lineage::Foreign { None } else { history::newest(&source) };
    let newest = newest.context("the cluster's current history has no backup yet")?;
    let plan = plan::to_revision(&newest, wanted.revision, taken).map_err(Error::msg)?;
    let outcome = compare(rebuild, &plan, wanted).await;
    let drilled = Drilled { is_compared: true, ..conclude(taker, &plan, outcome).await? };
    let note = match &drilled.failure {
        Some(error) => format!("{error:#}\n"),
        None => format!("revision {}: {wanted}\n", wanted.revision),
    };
    store.writer(settings).put(&source.path(&drilled.drill.to_string()), note.into()).await?;
    Ok(drilled)
}

/// A member that differs does no drill: it records no change log, and cannot tell which history is the cluster's.
async fn compare_members(Taker { client, progress, .. }: Taker<'_>) -> Result<Comparison> {
    progress.say("comparing the members");
    let comparison =
        Box::pin(comparison::run_promptly(client)).await.context("cannot compare the members")?;
    if let Verdict::Diverged(found) = comparison.verdict() {
        let words = format!("the members' data differs: {}", comparison.lines().replace('\n', "; "));
        tracing::error!("{words}");
        progress.say(words);
        comparison::ensure_not_odd(Some(found), client.status().await?.member)?;
    }
    Ok(comparison)
}

/// Checks the full backup `id` with its change log up to the next one. If that log leads to the cluster's present, this
/// is a usual drill. Otherwise only a failure is recorded: a pass must not stand in for a comparison of hashes.
pub async fn of_backup(rebuild: &Rebuild<'_>, taker: Taker<'_>, id: Point) -> Result<Drilled> {
    let Taker { settings, store, client, .. } = taker;
    let source = listing::source(store, &settings.source, Depth::since_revision(id.revision)).await?;
    let histories = history::all(&source);
    let history = histories.iter().find(|history| history.fulls.iter().any(|full| full.id == id));
    let history = history.with_context(|| {
        format!("backup-id: this application has no backup {id}; list-backups shows what can be restored")
    })?;
    let next = history.full_after(id);
    let logged = history.chain(id.revision).last().map_or(id.revision, |segment| segment.last.revision);
    let revision = next.map_or(logged, |next| logged.min(next.id.revision));
    let plan = plan::to_revision(history, revision, Some(id))?;

    let is_last = next.is_none() && !plan.full.is_suspect && history.id() == histories[0].id();
    if is_last
        && settings.has_log()
        && member::lineage(client, &source, settings, u32::MAX).await? != Lineage::Foreign
    {
        let drilled = Box::pin(run(rebuild, taker)).await?;
        // Another backup may have been taken meanwhile.
        ensure!(drilled.drill.backup == id, "a new backup was checked instead of {id}; retry");
        return Ok(drilled);
    }
    let outcome = serve(rebuild, &plan).await;
    let mut drilled = conclude(taker, &plan, outcome).await?;
    if let Some(error) = &drilled.failure {
        store
            .writer(settings)
            .put(&source.path(&drilled.drill.to_string()), format!("{error:#}\n").into())
            .await?;
    } else if let Some(earlier) = source.failed_drill(&plan.full) {
        let note = source.path(&earlier.to_string());
        drilled.drill = *earlier;
        drilled.failure = Some(anyhow!(
            "revision {revision} can be rebuilt, but an earlier drill of this backup failed, and that \
             result still applies: see {note}"
        ));
    }
    Ok(drilled)
}

/// The result of a drill with this outcome, or the outcome's error if the backups are not at fault.
async fn conclude(taker: Taker<'_>, plan: &Plan, outcome: Result<()>) -> Result<Drilled> {
    let failure = match outcome {
        Err(error) if !is_unsound(&error) => return Err(error),
        outcome => outcome.err(),
    };
    let manifest = listing::manifest(taker.store, &plan.source, &plan.full).await?;
    let drill = Drill {
        backup: plan.full.id,
        at: state_file::time(taker.work).latest,
        scope: manifest.ok().and_then(|manifest| manifest.scope()),
        has_passed: failure.is_none(),
    };
    Ok(Drilled { drill, revision: plan.revision, is_compared: false, failure })
}

/// Rebuilds the plan's revision, and lets a scratch etcd read all of it.
async fn serve(rebuild: &Rebuild<'_>, plan: &Plan) -> Result<()> {
    match rebuild.write(plan, plan.revision, &Selection::All).await {
        // After a change of recipients, the log has the new ones before the next full backup does.
        Err(error) if error.is::<OtherKey>() && !plan.segments.is_empty() => {
            bail!(
                "{error:#}; if backup_recipients has changed, set identity= to a secret or file that \
                 contains both the old and the new key"
            )
        }
        written => written?,
    };
    rebuild.hash(HashAt::Present).await?;
    Ok(())
}

async fn compare(rebuild: &Rebuild<'_>, plan: &Plan, wanted: Hash) -> Result<()> {
    // The hash covers the history since the last compaction.
    rebuild.write(plan, wanted.compacted, &Selection::All).await?;
    let found =
        rebuild.hash(HashAt::Revision { revision: plan.revision, compacted: wanted.compacted }).await?;
    ensure!(
        found.compacted == wanted.compacted,
        "etcd compacted its history during the drill, so the hashes cannot be compared"
    );
    let revision = wanted.revision;
    ensure!(
        found == wanted,
        Unsound(format!("revision {revision} has {found} when rebuilt, but {wanted} in the cluster"))
    );
    Ok(())
}
