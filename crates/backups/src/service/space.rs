//! Measures the built-in store, and deletes its oldest history when the coordinator says so.

use anyhow::Result;

use super::SECOND;
use super::lister::Lister;
use super::shared::{Shared, Task};
use crate::backup::prune;
use crate::built_in::{lock, measure};
use crate::catalog::listing::Depth;

/// Measures the built-in store's disk every second, and logs when the store pauses or resumes.
pub(super) async fn watch_disk(shared: &Shared) {
    let mut was_paused = false;
    while shared.settings.location.is_built_in() {
        if let Some(disk) = shared.note(Task::Measure, measure::disk(&shared.settings, &shared.places.work)) {
            shared.coordinator().note_disk(disk);
        }
        let shortage = shared.coordinator().saved.shortage();
        match shortage {
            Some(shortage) if !was_paused => tracing::warn!("the backups are paused, because {shortage}"),
            None if was_paused => tracing::info!("the backups have resumed"),
            Some(_) | None => {}
        }
        // Hooks and actions read the pause from the saved state.
        if shortage.is_some() != was_paused {
            shared.note(Task::Save, shared.save());
        }
        was_paused = shortage.is_some();
        tokio::time::sleep(SECOND).await;
    }
}

/// Measures the built-in store's change log.
pub(super) async fn survey(shared: &Shared) -> Result<()> {
    if !shared.settings.location.is_built_in() {
        return Ok(());
    }
    let start = shared.coordinator().begin_survey();
    let logs = measure::logs(&shared.settings, start.newest).await?;
    let disk = measure::disk(&shared.settings, &shared.places.work)?;
    shared.coordinator().end_survey(start, logs, disk);
    Ok(())
}

/// Takes a survey if one is due, and deletes the oldest history if space is short and nobody reads the store.
pub(super) async fn keep_within_limit(shared: &Shared, lister: &Lister<'_>) -> Result<()> {
    if shared.coordinator().is_survey_due() {
        survey(shared).await?;
    }
    if !shared.coordinator().is_trimming_due() {
        return Ok(());
    }
    let Some(deleting) = lock::for_deleting()? else { return Ok(()) };
    let source = lister.audit(Depth::All).await?;
    // The last survey does not know a copy that an operator has made since.
    survey(shared).await?;
    let Some(pruning) = shared.coordinator().trimming(&source) else { return Ok(()) };
    tracing::info!("the built-in store is near its limit, so its oldest history expires");
    let deleted = prune::carry_out(&*shared.store()?, &shared.settings, &source, &pruning).await;
    drop(deleting);
    lister.audit(Depth::All).await?;
    survey(shared).await?;
    deleted
}
