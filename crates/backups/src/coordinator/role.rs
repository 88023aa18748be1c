//! Which unit writes the change log: the roles of a unit, and the transitions between them. Pure.
//!
//! One unit writes the newest timeline, for as long as it can. The others watch the store and their members. Once the
//! store lacks a write, they record too, and the first in rank continues the history in a timeline of its own. A unit
//! whose store is its own, such as a second disk, finds nobody else's timeline there and becomes its writer.
//! ARCHITECTURE.md has the diagram.
//!
//! Invariants: no unit writes segments into another's timeline; a unit that a later restore or recovery has superseded
//! founds none.
//!
//! The transitions:
//!
//! - **Stand by.** The change log has stalled: it is missing a write that is 10 s old, and has not advanced. If the
//!   backup store cannot be listed, the unit stands by after 30 s. Result: the unit starts a timeline and records into
//!   its spool.
//! - **Take over.** The change log is still stalled when the unit's turn comes; the last writer and each unit of an
//!   earlier rank get 6 s first. Also when the spool may fill a gap in the change log. Result: the unit publishes its
//!   timeline by uploading the timeline's origin record and segments.
//! - **Renew.** The timeline that outranked this unit has stalled, and the unit's turn has come. Also applies to any
//!   published timeline after a restore or a quorum recovery. Result: the unit continues its timeline in a new one,
//!   which outranks the others.
//! - **Discard.** The change log is up to date without this unit, or a standby unit's member has diverged. Result: the
//!   unit closes its timeline and deletes its spooled segments.
//! - **Step down.** The conditions for discard apply, but the spooled segments may fill a gap in the change log. A unit
//!   in any role also steps down if the member does not have the timeline's last revision, a restore or recovery has
//!   superseded the member, a revision cannot be recorded, or the disk was reverted to an earlier state. Result: the
//!   unit closes its timeline and uploads its spooled segments.

use std::cmp::Ordering;
use std::time::Duration;

use super::Coordinator;
use super::findings::Findings;
use super::lineage::Lineage;
use super::recording::Recorder;
use super::saved_state::OwnTimeline;
use super::view::View;
use crate::format::names::{Link, Origin, Segment, TimelineId, Tip};

/// A working change log has every write in the store within this time.
const STORED_WITHIN: Duration = Duration::from_secs(10);
/// How long a unit waits for its recorder to start before it gives way. The recorder cannot start while the spool or
/// the disk is full, and without a limit the segments in the spool would then never be uploaded or deleted.
const RECORDER_STARTS_WITHIN: Duration = Duration::from_secs(30);
/// Before it takes over, each rank waits this much longer than the one before, which is enough to see that one's
/// timeline.
const TURN: Duration = Duration::from_secs(6);

/// A unit's part in the change log. It follows from the unit's open timeline and the last listing, so it is not saved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// The unit has no open timeline. It only notes how far the store has come.
    Observer,
    /// The unit records into its spool, so that no compaction can take what the store lacks, but uploads nothing.
    Standby,
    /// The unit has published its timeline, which the store does not show yet.
    Candidate,
    /// The unit's timeline is the newest in the store.
    Writer,
    /// The store has a later timeline. The unit goes on uploading until that one proves to work.
    Outranked,
}

/// What a listing shows of the change log in the store, whoever writes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LogState {
    /// The log has every write of this member that has had the time to arrive.
    Current,
    /// The log is behind, but has got further since the last listing.
    CatchingUp,
    /// The log is behind and has not moved, or there is none of this member's history.
    Stalled,
    /// The log is of a later restore or recovery, which has replaced this member.
    Superseded,
}

/// A change of role that a listing can cause. The method of the same name makes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Transition {
    TakeOver,
    Renew,
    StepDown,
    Discard,
}

/// Choosing a transition.
impl Coordinator {
    pub(super) fn role(&self) -> Role {
        let Some(own) = self.open_timeline() else { return Role::Observer };
        if !own.is_published {
            return Role::Standby;
        }
        match self.newest_timeline().cmp(&Some(own.id())) {
            Ordering::Less => Role::Candidate,
            Ordering::Equal => Role::Writer,
            Ordering::Greater => Role::Outranked,
        }
    }

    /// Makes the transition that a listing calls for, if any.
    pub(super) fn reconsider_role(&mut self, findings: &Findings, spool: &[Segment], writer: u32) {
        let view = &findings.view;
        if !self.settings.has_log() || view.lineage.is_none() {
            return;
        }
        let log = self.log_state(findings);
        if log == LogState::Stalled && !self.owns_newest() && !self.awaits_comparison() {
            self.vacant_since.get_or_insert(findings.at);
        } else {
            self.vacant_since = None;
        }
        match self.transition(log, findings, spool) {
            Some(Transition::TakeOver) => self.take_over(),
            Some(Transition::Renew) => self.renew(writer),
            Some(Transition::StepDown) => self.step_down(),
            Some(Transition::Discard) => self.discard(),
            None => {}
        }
        // After a set-back, continuing from an outdated tip would claim that nothing had happened since.
        if self.role() == Role::Observer && self.can_continue(view) && !findings.is_tip_outdated {
            self.saved.position = view.newest.zip(view.tip);
        }
    }

    /// The table of transitions; the first line that fits counts. An observer has none here: it leaves its role when its
    /// recorder starts.
    fn transition(&self, log: LogState, findings: &Findings, spool: &[Segment]) -> Option<Transition> {
        use LogState::{Current, Stalled, Superseded};
        use Role::{Candidate, Outranked, Standby, Writer};

        let own = self.open_timeline()?;
        match (self.role(), log) {
            (_, Superseded) => Some(Transition::StepDown),
            (Standby | Outranked, Current) if !self.awaits_recorder() => Some(give_way(own, findings, spool)),
            (Standby, Stalled) if self.has_turn() => Some(Transition::TakeOver),
            (Outranked, Stalled) if self.has_turn() && self.is_recording() => Some(Transition::Renew),
            (Candidate | Writer | Outranked, _) if self.has_outlived_era(own) => Some(Transition::Renew),
            _ => None,
        }
    }

    fn log_state(&self, findings: &Findings) -> LogState {
        let view = &findings.view;
        let behind_since = view.tip.and_then(|tip| self.saved.lag.beyond_since(tip.revision));
        let is_late = behind_since.is_some_and(|since| findings.at >= since + STORED_WITHIN);
        if view.lineage == Some(Lineage::Superseded) {
            LogState::Superseded
        } else if self.can_continue(view) && !is_late {
            LogState::Current
        } else if findings.has_advanced && has_had_writer(view) {
            LogState::CatchingUp
        } else {
            LogState::Stalled
        }
    }

    /// Whether this unit could record from the store's tip on.
    fn can_continue(&self, view: &View) -> bool {
        view.lineage == Some(Lineage::Proved) && view.tip != self.saved.dead_end
    }

    fn awaits_recorder(&self) -> bool {
        !self.is_recording() && self.now() < self.member_absent_at + RECORDER_STARTS_WITHIN
    }

    /// Whether the timeline is from before a restore or recovery, and the member has proved to have its history still.
    fn has_outlived_era(&self, own: OwnTimeline) -> bool {
        let is_newest_proved = self.view().is_some_and(|view| view.lineage == Some(Lineage::Proved));
        let is_proved = self.is_recording() || (self.owns_newest() && is_newest_proved);
        is_proved && own.id().era < Some(self.era())
    }

    /// Whether this unit's turn to take over has come: the listings have shown for long enough that neither the last
    /// writer nor a unit whose turn comes earlier records the change log.
    pub(super) fn has_turn(&self) -> bool {
        let Some(member) = &self.member else { return false };
        let Some(findings) = &self.findings else { return false };
        let Some(vacant_since) = self.vacant_since else { return false };
        // If the ranks have changed since this listing began, a unit that ranked higher may have taken over meanwhile.
        if findings.rank_changes != self.rank_changes {
            return false;
        }
        let mut turns = member.voters.iter().take_while(|voter| **voter != member.id).count() as u32;
        if has_had_writer(&findings.view) && member.voters.len() > 1 {
            turns += 1;
        }
        // No other unit writes to the built-in store.
        if self.is_built_in() {
            turns = 0;
        }
        !findings.misses_backups && findings.at >= vacant_since + TURN * turns
    }

    /// The timeline that this unit's recorder continues.
    pub(super) fn open_timeline(&self) -> Option<OwnTimeline> {
        self.saved.own_timelines.last().copied().filter(|own| own.is_open)
    }

    /// Whether this unit's open timeline is the newest in the store. Besides the writer's, so is that of a standby whose
    /// disk was set back to before it took over.
    pub(super) fn owns_newest(&self) -> bool {
        self.open_timeline().is_some_and(|own| self.newest_timeline() == Some(own.id()))
    }

    fn newest_timeline(&self) -> Option<TimelineId> {
        self.view()?.newest
    }
}

fn has_had_writer(view: &View) -> bool {
    view.is_akin() && view.tip.is_some()
}

/// What a unit does with its own timeline once the store's log is current without it.
fn give_way(own: OwnTimeline, findings: &Findings, spool: &[Segment]) -> Transition {
    let first = own.first_unsent(spool);
    let covers_flaw = findings.view.flaws.iter().any(|flaw| flaw.after < own.end && first <= flaw.until);
    let may_fill_hole = first <= own.end && (findings.has_hole || covers_flaw);
    if !may_fill_hole {
        Transition::Discard
    } else if findings.view.newest > Some(own.id()) {
        Transition::StepDown
    } else {
        // The upload makes this timeline the newest, so the unit has to go on with it.
        Transition::TakeOver
    }
}

/// The transitions. Nothing else opens, publishes or closes a timeline.
impl Coordinator {
    /// Becomes a standby, with a new timeline that begins after `tip`. `continued` is the timeline that is known to have
    /// the same tip, if there is one. `writer` is a random number for the new timeline's id.
    pub(super) fn stand_by(&mut self, tip: Tip, continued: Option<TimelineId>, writer: u32) {
        let origin = self.new_origin(tip, continued, writer);
        self.close_timelines();
        self.saved.own_timelines.push(OwnTimeline {
            origin,
            end: tip.revision,
            is_published: false,
            is_open: true,
            unchecked_after: None,
        });
        self.saved.position = Some((origin.timeline, tip));
        self.saved.last = Some(origin.timeline);
        self.saved.number = origin.timeline.number;
    }

    /// Turns a standby into a candidate: publishes its timeline, beginning with the origin.
    pub(super) fn take_over(&mut self) {
        if self.role() == Role::Standby
            && let Some(own) = self.saved.own_timelines.last_mut()
        {
            own.is_published = true;
            self.unsent_origins.push(own.origin);
        }
    }

    /// Becomes a candidate again: continues the open timeline in a new one, which outranks all that this unit knows.
    fn renew(&mut self, writer: u32) {
        let Some(own) = self.open_timeline() else { return };
        let tip = self.saved.position.map_or(own.origin.tip, |(_, tip)| tip);
        self.stand_by(tip, Some(own.id()), writer);
        self.take_over();
    }

    /// Becomes an observer. What was recorded is published first, since it may be the only copy.
    pub(super) fn step_down(&mut self) {
        if self.open_timeline().is_some_and(|own| own.end > own.origin.tip.revision) {
            self.take_over();
        }
        self.close_timelines();
        self.saved.position = None;
        self.proved_tip = None;
        self.recorder = Recorder::Idle;
        self.list_again();
    }

    /// Becomes an observer, and has the segments deleted that have not gone to the store yet.
    pub(super) fn discard(&mut self) {
        self.step_down();
        if let Some(own) = self.saved.own_timelines.last_mut() {
            self.unsent_origins.retain(|origin| *origin != own.origin);
            own.end = 0;
            own.is_published = false;
        }
    }

    fn close_timelines(&mut self) {
        for own in &mut self.saved.own_timelines {
            own.is_open = false;
        }
    }

    fn new_origin(&self, tip: Tip, continued: Option<TimelineId>, writer: u32) -> Origin {
        let timeline = TimelineId {
            era: Some(self.era()),
            number: self.saved.number.saturating_add(1),
            cluster: self.settings.cluster,
            writer: writer.max(1),
        };
        let now = self.time().latest;
        if continued.is_some() {
            return Origin { timeline, tip, at: now, parent: continued, link: Link::Continues };
        }
        // An origin that continues no timeline is dated no earlier than the end of the last history. If this unit's
        // clock is behind the one that dated that end, the new revisions are dated before their origin, and `restore
        // time=` refuses those times.
        let at = self.view().map_or(now, |view| now.max(view.last_named));
        let is_foreign = self.view().is_some_and(|view| view.newest.is_some() && !view.is_akin());
        let link = if is_foreign { Link::Replaces } else { Link::Follows };
        Origin { timeline, tip, at, parent: self.saved.last, link }
    }
}
