//! Records every revision of the cluster in segments, while the coordinator says so.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use etcd_charm_ports::etcd::{self, Arrival, History, Recorded};
use tokio::time::sleep;

use super::shared::{Shared, Task, random_writer};
use crate::backup::agreement;
use crate::comparison::OddMember;
use crate::coordinator::{Start, WatchEnd};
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

/// What the last question to this unit's member means for the watch.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum MemberState {
    /// It answers, or is only slow or without a quorum.
    Present,
    /// It takes no more requests. A server that shuts down waits seven seconds for open watches, so this one ends once
    /// it has delivered everything.
    Closing,
    /// Its data is wrong.
    Odd,
}

impl MemberState {
    pub fn of(outcome: &Result<()>) -> MemberState {
        let Err(error) = outcome else { return MemberState::Present };
        match error.downcast_ref() {
            _ if error.is::<OddMember>() => MemberState::Odd,
            Some(etcd::Error::Unreachable(..) | etcd::Error::NobodyServes(_)) => MemberState::Closing,
            _ => MemberState::Present,
        }
    }
}

/// Records whenever the coordinator says so. Returns once the service is stopping and the last segment is closed.
pub(super) async fn run(shared: &Shared) {
    let mut pause = TICK;
    while !shared.is_stopping.get() {
        let start = shared.coordinator().where_to_start();
        let since = Instant::now();
        let outcome = match start {
            Some(start) if shared.member_state.get() == MemberState::Present => record(shared, start).await,
            _ => Ok(()),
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
    shared.check_spool(0)?;
    let from = match start {
        Start::From(tip) => Some(tip.revision),
        Start::Present => None,
    };
    let client = shared.client().await?;
    let (opened, _) = member::watch(&client, from, &shared.settings).await?;
    // A member can lose writes in a restart, and a later restart ends this watch.
    agreement::ensure_undisputed(&client).await?;
    let seen = opened.as_ref().map(|(_, tip)| *tip);
    if !shared.coordinator().begin_recording(start, seen, random_writer()) {
        return Ok(());
    }
    let Some((history, _)) = opened else { return Ok(()) };
    let outcome = follow(shared, history).await;
    let end = *outcome.as_ref().unwrap_or(&WatchEnd::Interrupted);
    if end == WatchEnd::Gap {
        tracing::warn!(
            "the change log cannot continue on this timeline, so a full backup will start a new one"
        );
    }
    shared.coordinator().end_recording(end);
    outcome.map(drop)
}

/// Writes the watch's revisions into segments. The unfinished one is kept however the watch ends.
async fn follow(shared: &Shared, mut history: History) -> Result<WatchEnd> {
    let started = Instant::now();
    let mut writer = SegmentWriter { shared, open: None, opened_at: started };
    let end = loop {
        if shared.is_stopping.get() || shared.coordinator().recorded_timeline().is_none() {
            break Ok(WatchEnd::Interrupted);
        }
        match history.next(TICK).await {
            _ if shared.member_state.get() == MemberState::Odd => break Ok(WatchEnd::Interrupted),
            Ok(Arrival::Nothing) if shared.member_state.get() == MemberState::Closing => {
                break Ok(WatchEnd::Interrupted);
            }
            Ok(Arrival::Nothing) => {}
            Ok(Arrival::Revision(revision)) => writer.add(revision)?,
            Ok(Arrival::Gap) => break Ok(WatchEnd::Gap),
            Err(error) => break Err(error.into()),
        }
        if writer.opened_at.elapsed() >= OPEN_FOR {
            writer.flush()?;
        }
        if started.elapsed() >= SETTLED {
            shared.note(Task::Record, Ok(()));
        }
    };
    writer.flush()?;
    end
}

/// Gathers revisions in segments.
struct SegmentWriter<'a> {
    shared: &'a Shared,
    open: Option<Open>,
    opened_at: Instant,
}

impl SegmentWriter<'_> {
    fn add(&mut self, revision: Recorded) -> Result<()> {
        let time = self.shared.coordinator().time_of(revision.number);
        let next = Open::new(revision, time.earliest, time.latest);
        let left_over = match &mut self.open {
            Some(open) => open.append(next),
            None => Some(next),
        };
        if left_over.is_some() {
            self.opened_at = Instant::now();
            self.flush()?;
            self.open = left_over;
        }
        Ok(())
    }

    /// Closes the open segment and puts it into the spool, unless recording has ended. This function never yields, so
    /// no upload sees the segment before the state is saved.
    fn flush(&mut self) -> Result<()> {
        let shared = self.shared;
        let Some(open) = self.open.take() else { return Ok(()) };
        let Some(timeline) = shared.coordinator().recorded_timeline() else { return Ok(()) };
        let (segment, object) = open.close(timeline, &shared.settings.recipients)?;
        shared.check_spool(object.len() as u64)?;
        shared.spool.add(&segment, &object)?;
        shared.coordinator().note_recorded(&segment);
        // A saved state that stays behind the store only costs a timeline, at the next start.
        shared.note(Task::Save, shared.save());
        Ok(())
    }
}
