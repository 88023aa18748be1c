//! Reads the values that the keys had when a period began, from a full backup and the log after it.

use std::path::Path;

use anyhow::{Context as _, Result};
use etcd_charm_ports::etcd::{self, BatchLimits, Revision};
use etcd_charm_ports::host::files;
use tokio::task::spawn_blocking;

use crate::catalog::history::History;
use crate::format::names::Segment;
use crate::restore::log_reader::Reader;
use crate::restore::plan::{self, Plan};
use crate::restore::rebuild;
use crate::snapshot::restoring::archive::DATABASE;
use crate::undo::detect::values::Baseline;
use crate::undo::keys::selection::Selection;

/// The values just before these segments. If no full backup leads there, those of the first one among them.
pub(super) async fn read(
    reader: Reader<'_>,
    history: &History<'_>,
    segments: &[Segment],
    selection: &Selection,
) -> Result<Baseline> {
    let plan =
        earliest_plan(history, segments).context("the store has no whole full backup that leads to them")?;
    let database = reader.scratch_dir.join(DATABASE);
    let baseline = read_full(reader, &plan, &database, selection).await;
    files::remove_if_exists(database)?;
    let mut baseline = baseline?;
    let advance = |revision: Revision| {
        if revision.number <= plan.revision {
            baseline.advance(&revision);
        }
    };
    reader.each_revision(&plan.source, &plan.segments, advance).await?;
    Ok(baseline)
}

fn earliest_plan(history: &History<'_>, segments: &[Segment]) -> Option<Plan> {
    let before = segments.first()?.first.revision - 1;
    let last = segments.last()?.last.revision;
    let fulls = history.fulls.iter().map(|full| full.id.revision).filter(|it| (before..last).contains(it));
    [before].into_iter().chain(fulls).find_map(|revision| plan::to_revision(history, revision, None).ok())
}

async fn read_full(
    reader: Reader<'_>,
    plan: &Plan,
    database: &Path,
    selection: &Selection,
) -> Result<Baseline> {
    rebuild::unpack(reader, &plan.source, plan.full).await?;
    reader.progress.say("reading the earlier values");
    let mut baseline = Baseline::new(selection.clone(), plan.full.id.revision);
    let database = database.to_owned();
    let reading = spawn_blocking(move || {
        // A full backup has history. Its records come in the order of their revisions, and a deletion has only a key.
        etcd::each_batch(&database, BatchLimits::default(), |records| {
            for record in records {
                baseline.set(&record.key, (record.created > 0).then_some(&record.value));
            }
            true
        })?;
        Ok(baseline)
    });
    reading.await?
}
