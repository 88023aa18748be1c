//! Reads values from a full backup and the log after it: the baseline of a period, and the values whose fields are shown.

use anyhow::{Context as _, Result};
use etcd_charm_ports::etcd::{Revision, Stored};
use etcd_charm_ports::host::files;

use super::field_diffs::FieldDiffs;
use crate::catalog::history::History;
use crate::format::names::Segment;
use crate::restore::log_reader::Reader;
use crate::restore::plan::{self, Plan};
use crate::restore::{rebuild, records};
use crate::snapshot::restoring::archive::DATABASE;
use crate::undo::detect::values::Baseline;
use crate::undo::keys::selection::Selection;

/// The values at the plan's revision. The full backup stays in the scratch directory, for [`read_fields`].
pub(super) async fn read_baseline(
    reader: Reader<'_>,
    plan: Option<&Plan>,
    selection: &Selection,
) -> Result<Baseline> {
    let plan = plan.context("the backup store has no complete full backup from before those writes")?;
    if let Err(error) = rebuild::unpack(reader, &plan.source, plan.full).await {
        // The log can still be listed, and may need the disk space.
        files::remove_if_exists(reader.scratch_dir.join(DATABASE))?;
        return Err(error);
    }
    reader.progress.say("reading the earlier values");
    let baseline = Baseline::new(selection.clone(), plan.full.id.revision);
    let mut baseline = records::fold(reader.scratch_dir.join(DATABASE), baseline, Baseline::add).await?;
    let advance = |revision: Revision| {
        if revision.number <= plan.revision {
            baseline.advance(&revision);
        }
    };
    reader.each_revision(&plan.source, &plan.segments, advance).await?;
    Ok(baseline)
}

/// The plan for the state just before these segments. If no full backup leads there, for the first one among them.
pub(super) fn earliest_plan(history: &History<'_>, segments: &[Segment]) -> Option<Plan> {
    let before = segments.first()?.first.revision - 1;
    let last = segments.last()?.last.revision;
    let fulls = history.fulls.iter().map(|full| full.id.revision).filter(|it| (before..last).contains(it));
    [before].into_iter().chain(fulls).find_map(|revision| plan::to_revision(history, revision, None).ok())
}

/// Reads the values that `diffs` requests. Those that none of the segments has are in the baseline's full backup.
pub(super) async fn read_fields(
    reader: Reader<'_>,
    source: &str,
    segments: impl Iterator<Item = &Segment>,
    mut diffs: FieldDiffs,
) -> Result<FieldDiffs> {
    let mut missing = diffs.revisions();
    let mut needed = Vec::new();
    for segment in segments {
        let revisions = segment.first.revision..=segment.last.revision;
        if missing.range(revisions.start()..).next().is_some_and(|it| revisions.contains(it)) {
            missing.retain(|it| !revisions.contains(it));
            needed.push(*segment);
        }
    }
    needed.sort_by_key(|it| it.first.revision);
    if !missing.is_empty() {
        reader.progress.say("comparing the fields");
        let add = |diffs: &mut FieldDiffs, it: &Stored| diffs.add_value(&it.key, &it.value, it.revision);
        diffs = records::fold(reader.scratch_dir.join(DATABASE), diffs, add).await?;
    }
    reader.each_revision(source, &needed, |revision| diffs.add_revision(&revision)).await?;
    Ok(diffs)
}
