//! A drill: rebuilds the cluster's present revision from the store, and compares the hashes of both.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Error, Result, bail, ensure};

use super::catalog::{Drill, Timeline};
use super::rebuild::Rebuild;
use super::store::Store;
use super::{full, listing, room};
use crate::clock;
use crate::decide::backups::plan;
use crate::etcd::{self, Client};
use crate::world::backups::Settings;

/// A working log has every revision within this time.
const CATCHING_UP: Duration = Duration::from_secs(20);

/// A drill that has come to a result.
pub(crate) struct Drilled {
    pub drill: Drill,
    pub revision: i64,
    /// Why it has failed.
    pub failure: Option<Error>,
}

/// Lists the timeline again until it has this revision. Returns whether it has.
pub(crate) async fn await_log(store: &Store, timeline: &mut Timeline, revision: i64) -> Result<bool> {
    let since = Instant::now();
    while timeline.restorable() < Some(revision) && since.elapsed() < CATCHING_UP {
        tokio::time::sleep(Duration::from_secs(1)).await;
        listing::update(store, timeline, i64::MAX).await?;
    }
    Ok(timeline.restorable() >= Some(revision))
}

/// Records the result in the store. An error: the drill could not begin, which says nothing about the backups.
pub(crate) async fn run(
    rebuild: &Rebuild<'_>,
    mut timeline: Timeline,
    client: &Client,
    settings: &Settings,
) -> Result<Drilled> {
    let Rebuild { store, workshop, progress, .. } = *rebuild;
    ensure!(
        rebuild.keys.fit(&settings.recipients),
        "no private key for backup_recipients is given: name its Juju secret or file in backup_identity, or in identity="
    );
    let bytes = client.status().await?.db_size_bytes;
    room::check(workshop, 3 * bytes.unsigned_abs())?;
    let revision = if settings.log_window_s > 0 {
        client.confirm_quorum().await?
    } else {
        // Without a log only a new backup has a revision that the cluster can still hash.
        full::take((store, &timeline), client, &settings.recipients, workshop, progress).await?.id.revision
    };
    let hashing = client.clone().with_timeout(etcd::patience(bytes));
    let wanted = hashing.hash_at(revision).await.context("cannot get the cluster's hash")?;
    progress.say(format!("waiting until the store has revision {revision}"));
    await_log(store, &mut timeline, revision).await?;
    let plan = plan::to_revision(&timeline, revision, None).map_err(Error::msg);
    let backup = match (&plan, timeline.fulls.last()) {
        (Ok(plan), _) => plan.full.id,
        // A hole fails the drill; a log that is merely late keeps it from beginning.
        (Err(_), Some(full)) if timeline.log_end() >= Some(revision) => full.id,
        (Err(error), _) => bail!("{error}"),
    };

    let hash = async |scratch: &Client| {
        progress.say("comparing the hashes");
        // The hash covers the history since the last compaction.
        if wanted.compacted > 0 {
            match scratch.compact(wanted.compacted, true).await {
                Ok(()) | Err(etcd::Error::Compacted) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(scratch.hash_at(revision).await?)
    };
    let compared = async {
        let plan = plan?;
        rebuild.unpack(&plan).await?;
        let (_, found) = rebuild.replay(&plan, hash).await?;
        ensure!(found == wanted, "revision {revision} has {found} when rebuilt, but {wanted} in the cluster");
        Ok(())
    };
    let failure = compared.await.err();
    let drill = Drill { at_ms: clock::now_ms(), backup, has_passed: failure.is_none() };
    let note =
        failure.as_ref().map_or(format!("revision {revision}: {wanted}\n"), |error| format!("{error:#}\n"));
    store.put(&format!("{}/{drill}", timeline.source), note.into()).await?;
    Ok(Drilled { drill, revision, failure })
}
