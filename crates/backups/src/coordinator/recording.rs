//! When the recorder runs, where it starts, and how it dates revisions. Pure.
//!
//! Invariant: a revision is added to a timeline only from a watch that began at the timeline's tip and found that tip's
//! fingerprint in the member.

use std::time::Duration;

use super::Coordinator;
use super::clocks::TimeRange;
use super::role::Role;
use crate::format::names::{Segment, TimelineId, Tip};

/// An observer starts to record once a write has gone this long without being seen in the store, as when listings fail.
const UNSEEN_MAX: Duration = Duration::from_secs(30);

/// What the recorder is doing. A unit keeps its role while its recorder is idle, such as during a restart of etcd.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Recorder {
    Idle,
    /// The watch is open, and the member has proved to have the tip at which it started.
    Recording,
}

/// Where the recorder starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Start {
    /// After this tip, if the member has it.
    From(Tip),
    /// After the present revision.
    Present,
}

/// Why the recorder's watch has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WatchEnd {
    /// Another watch can go on from the same place.
    Interrupted,
    /// The next revision cannot be recorded, so the timeline ends here.
    Gap,
}

impl Coordinator {
    pub(super) fn is_recording(&self) -> bool {
        self.recorder == Recorder::Recording
    }

    /// Where the recorder starts; `None` if this unit should not record now.
    pub fn where_to_start(&self) -> Option<Start> {
        if self.member.is_none() || !self.settings.has_log() || self.is_superseded() || self.saved.is_paused()
        {
            return None;
        }
        // Without a tip to continue, the new timeline needs a new full backup, so recording ahead is of no use. The
        // unit starts when its turn to take over has come.
        let Some((_, tip)) = self.saved.position else { return self.has_turn().then_some(Start::Present) };
        let unseen_since = self.saved.lag.beyond_since(tip.revision);
        let is_long_unseen = unseen_since.is_some_and(|since| self.now() >= since + UNSEEN_MAX);
        let should_record = self.role() != Role::Observer || self.vacant_since.is_some() || is_long_unseen;
        should_record.then_some(Start::From(tip))
    }

    /// Returns whether the recorder goes on from `start`, in which case an observer becomes a standby. `seen` is the tip
    /// that the member has at that start, if any.
    pub fn begin_recording(&mut self, start: Start, seen: Option<Tip>, writer: u32) -> bool {
        // A listing may have ended while the watch was being opened.
        if self.where_to_start() != Some(start) {
            return false;
        }
        match start {
            Start::From(tip) if seen != Some(tip) => {
                self.step_down();
                return false;
            }
            Start::From(tip) if self.role() == Role::Observer => {
                let continued = self.saved.position.map(|(timeline, _)| timeline);
                self.stand_by(tip, continued, writer);
            }
            Start::From(_) => {}
            Start::Present => {
                let Some(tip) = seen else { return false };
                self.stand_by(tip, None, writer);
            }
        }
        if self.has_turn() {
            self.take_over();
        }
        self.recorder = Recorder::Recording;
        self.list_again();
        true
    }

    /// The timeline for the revisions that the recorder has got, unless it has to stop and drop them.
    pub fn recorded_timeline(&self) -> Option<TimelineId> {
        match self.recorder {
            Recorder::Recording => self.open_timeline().map(|own| own.id()),
            Recorder::Idle => None,
        }
    }

    /// When a revision that arrives now has happened.
    pub fn time_of(&self, revision: i64) -> TimeRange {
        let now = self.time();
        let earliest = self.saved.lag.time_before(revision, self.now(), now.earliest);
        TimeRange { earliest, ..now }
    }

    /// Notes that this segment is complete and waits on the unit for its upload.
    pub fn note_recorded(&mut self, segment: &Segment) {
        self.reads.note_recorded(segment, self.now());
        self.saved.position = segment.tip().map(|tip| (segment.timeline, tip));
        if let Some(own) = self.saved.own_timelines.last_mut() {
            own.end = segment.last.revision;
        }
    }

    pub fn end_recording(&mut self, end: WatchEnd) {
        if end == WatchEnd::Gap && self.is_recording() {
            self.saved.dead_end = self.saved.position.map(|(_, tip)| tip);
            self.step_down();
        }
        self.recorder = Recorder::Idle;
    }
}
