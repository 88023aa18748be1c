//! Records every revision of the cluster in segments, while that is this unit's duty.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use etcd_charm_ports::etcd::{Arrival, History};
use tokio::time::sleep;

use super::shared::{Shared, Task, random_writer};
use crate::coordinator::Start;
use crate::format::segment::Open;
use crate::member;

/// A segment is closed this long after its first revision, which leaves as much for the upload within the
/// promised 10 s.
const OPEN_FOR: Duration = Duration::from_secs(4);
/// How often the recorder checks the time, and whether it should go on, while no revision arrives.
const TICK: Duration = Duration::from_millis(250);
/// The pause after a failure doubles up to this, since each new watch makes etcd read all that it has missed.
const PAUSE_MAX: Duration = Duration::from_secs(16);
/// A recorder that has worked for this long is over its last failure.
const SETTLED: Duration = Duration::from_secs(10);

/// Records whenever that is this unit's duty. Returns once the service is stopping and the last segment is closed.
pub(super) async fn run(shared: &Shared) {
    let mut pause = TICK;
    while !shared.is_stopping.get() {
        let (start, since) = (shared.coordinator().where_to_start(), Instant::now());
        let outcome = match start {
            Some(start) => record(shared, start).await,
            None => Ok(()),
        };
        let has_failed = shared.note(Task::Record, outcome.context("cannot record the log")).is_none();
        pause = if has_failed && since.elapsed() < SETTLED { PAUSE_MAX.min(2 * pause) } else { TICK };
        let until = Instant::now() + pause;
        while Instant::now() < until && !shared.is_stopping.get() {
            sleep(TICK).await;
        }
    }
}

/// Opens one watch at `start`, and records until that watch ends.
async fn record(shared: &Shared, start: Start) -> Result<()> {
    // A kill may have left a segment that the saved state does not know. Its revisions are recorded again.
    shared.tidy_spool()?;
    shared.spool.check_room(0)?;
    let from = match start {
        Start::From(tip) => Some(tip.revision),
        Start::Present => None,
    };
    let (opened, _) = member::watch(&shared.client().await?, from, &shared.settings).await?;
    let (history, seen) = opened.unzip();
    let goes_on = shared.coordinator().begin(start, seen, random_writer());
    let Some(history) = history.filter(|_| goes_on) else { return Ok(()) };
    let outcome = follow(shared, history).await;
    if matches!(outcome, Ok(true)) {
        tracing::warn!("the log cannot go on here, so a full backup starts another timeline");
    }
    shared.coordinator().stop(matches!(outcome, Ok(true)));
    outcome.map(drop)
}

/// Writes the watch's revisions into segments, and returns whether it has met a revision that cannot be recorded. The
/// unfinished segment is kept in that case too, and after an error of etcd.
async fn follow(shared: &Shared, mut history: History) -> Result<bool> {
    let (mut open, since) = (None::<(Open, Instant)>, Instant::now());
    let close = |open: Option<(Open, Instant)>| open.map_or(Ok(()), |(open, _)| keep(shared, open));
    while !shared.is_stopping.get() && shared.coordinator().recorded_timeline().is_some() {
        match history.next(TICK).await {
            Ok(Arrival::Nothing) => {}
            Ok(Arrival::Revision(revision)) => {
                let (after_ms, at_ms) = shared.coordinator().times_of(revision.number);
                let next = Open::new(revision, after_ms, at_ms);
                let left = match &mut open {
                    Some((open, _)) => open.append(next),
                    None => Some(next),
                };
                close(left.and_then(|next| open.replace((next, Instant::now()))))?;
            }
            Ok(Arrival::Gap) => return close(open).map(|()| true),
            Err(error) => return close(open).and(Err(error.into())),
        }
        close(open.take_if(|(_, since)| since.elapsed() >= OPEN_FOR))?;
        if since.elapsed() >= SETTLED {
            shared.note(Task::Record, Ok(()));
        }
    }
    close(open).map(|()| false)
}

/// Closes a segment and puts it into the spool, unless recording has ended. This function never yields, so no upload
/// sees the segment before the state is saved.
fn keep(shared: &Shared, open: Open) -> Result<()> {
    let Some(timeline) = shared.coordinator().recorded_timeline() else { return Ok(()) };
    let (segment, object) = open.close(timeline, &shared.settings.recipients)?;
    shared.spool.add(&segment, &object)?;
    shared.coordinator().note_recorded(&segment);
    // A saved state that stays behind the store only costs a timeline, at the next start.
    shared.note(Task::SavedState, shared.save());
    Ok(())
}
