//! Who records the change log, in which timeline, and what goes to the store. Pure.
//!
//! Invariants: a revision is added to a timeline only from a watch that began at the timeline's tip and found that
//! tip's fingerprint in the member; no unit writes segments into another's timeline; a unit that a later restore or
//! recovery has superseded founds none.

use super::lineage::Lineage;
use super::saved_state::OwnTimeline;
use super::{Coordinator, Fate, STORED_WITHIN_S, Start};
use crate::catalog::Source;
use crate::catalog::flaws::Flaw;
use crate::format::names::{Link, Origin, Segment, TimelineId, Tip};

/// A unit starts to record once a write has gone this many seconds without being seen in the store, as when listings
/// fail. [`Coordinator::share_the_log`] waits equally long for the recorder to start.
const BLIND_S: u64 = 30;
/// Before it takes over, each rank waits this many seconds longer than the one before, which is enough to see that
/// one's timeline.
const TURN_S: u64 = 6;

impl Coordinator {
    /// The timeline that this unit's recorder continues.
    pub(super) fn open_timeline(&self) -> Option<&OwnTimeline> {
        self.saved.own_timelines.last().filter(|mine| mine.is_open)
    }

    /// Whether this unit's recorder is running and writes the timeline `id`.
    pub(super) fn follows(&self, id: TimelineId) -> bool {
        self.is_following && self.open_timeline().is_some_and(|mine| mine.origin.timeline == id)
    }

    /// Whether this unit's open timeline is the newest in the store.
    pub(super) fn writes_newest(&self) -> bool {
        self.open_timeline()
            .is_some_and(|mine| self.view().is_some_and(|view| view.newest == Some(mine.origin.timeline)))
    }

    /// Ends this unit's open timeline. What was recorded in it goes to the store, since it may be the only copy.
    pub(super) fn close(&mut self) {
        if self.open_timeline().is_some_and(|mine| mine.end > mine.origin.tip.revision) {
            self.publish();
        }
        self.saved.own_timelines.iter_mut().for_each(|mine| mine.is_open = false);
        self.proved = None;
        (self.saved.position, self.is_following, self.listing_is_due) = (None, false, true);
    }

    /// Ends this unit's open timeline, and has its segments deleted that have not gone to the store yet.
    fn abandon(&mut self) {
        self.close();
        if let Some(mine) = self.saved.own_timelines.last_mut() {
            self.unsent.retain(|origin| *origin != mine.origin);
            (mine.end, mine.is_published) = (0, false);
        }
    }

    /// Releases the open timeline for upload, beginning with its origin.
    fn publish(&mut self) {
        if let Some(origin) = self.open_timeline().filter(|mine| !mine.is_published).map(|mine| mine.origin) {
            self.unsent.push(origin);
            self.saved.own_timelines.last_mut().into_iter().for_each(|mine| mine.is_published = true);
        }
    }

    /// Compares this unit's timelines with the store, and forgets the closed ones that have nothing left to upload.
    pub(super) fn check_timelines(&mut self, source: &Source, spool: &[Segment]) {
        let stored = |mine: &OwnTimeline| source.timeline(mine.origin.timeline);
        let mut must_close = false;
        for mine in &mut self.saved.own_timelines {
            // Nothing goes to the store before the first listing. So if the store has more than had been recorded at
            // the start, this machine's disk was set back, and what has been recorded since is another history.
            let recorded = mine.unchecked_after.take().unwrap_or(mine.end);
            if stored(mine).is_some_and(|stored| stored.highest() > recorded || stored.is_forked) {
                mine.end = mine.end.min(recorded);
                must_close |= mine.is_open;
            }
        }
        if must_close {
            self.close();
        }
        let open = self.open_timeline().copied();
        let has_origin = |mine: &OwnTimeline| stored(mine).is_some_and(|timeline| timeline.origin.is_some());
        let waits = |mine: &OwnTimeline| spool.iter().any(|segment| segment.timeline == mine.origin.timeline);
        let lacks_origin = |mine: &OwnTimeline| mine.is_published && !has_origin(mine);
        self.saved.own_timelines.retain(|mine| Some(*mine) == open || waits(mine) || lacks_origin(mine));
        let unsent = self.saved.own_timelines.iter().filter(|mine| lacks_origin(mine));
        self.unsent = unsent.map(|mine| mine.origin).collect();
    }

    /// Decides after a listing whether this unit stands by, takes the change log over, or gives way. `has_advanced`
    /// says that the store has got further since the listing before.
    pub(super) fn share_the_log(&mut self, has_advanced: bool, spool: &[Segment], writer: u32) {
        let Some((view, at_s)) = self.view.clone().filter(|_| self.settings.log_window_s > 0) else { return };
        let Some(lineage) = view.lineage else { return };
        let behind_s = view.tip.and_then(|tip| self.saved.lag.beyond_since_s(tip.revision));
        let goes_on = lineage == Lineage::Proved && view.tip != self.saved.dead_end;
        let is_current = goes_on && behind_s.is_none_or(|it| at_s < it + STORED_WITHIN_S);
        let is_catching_up = has_advanced && view.is_akin() && view.tip.is_some();
        let is_needed =
            !(is_current || is_catching_up || self.writes_newest() || lineage == Lineage::Superseded);
        self.needed_s = is_needed.then(|| self.needed_s.unwrap_or(at_s));

        let Some(mine) = self.open_timeline().copied() else {
            if goes_on {
                self.saved.position = view.newest.zip(view.tip);
            }
            return;
        };
        let (own, era) = (mine.origin.timeline, self.saved.era(&self.settings));
        let is_outranked = view.newest > Some(own);
        // The wait for the recorder is limited: it cannot start while the spool or the disk is full, and the segments
        // in the spool would then never be uploaded or deleted.
        let has_waited = self.is_following || self.now_s() >= self.absent_s + BLIND_S;
        if lineage == Lineage::Superseded {
            self.close();
        } else if is_current && has_waited && (is_outranked || !mine.is_published) {
            let first =
                spool.iter().find(|it| it.timeline == own).map_or(mine.end + 1, |it| it.first.revision);
            let fills = |(flaw, _): &(Flaw, bool)| flaw.after < mine.end && first <= flaw.until;
            match (first <= mine.end && (self.has_hole || view.flaws.iter().any(fills)), is_outranked) {
                // This unit's timeline is about to be the newest, so the unit goes on with it.
                (true, false) => return self.publish(),
                (true, true) => self.close(),
                (false, _) => self.abandon(),
            }
            self.saved.position = view.newest.zip(view.tip);
        } else if (self.is_following || lineage == Lineage::Proved && self.writes_newest())
            && mine.is_published
            && (own.era < Some(era) || is_outranked && self.has_turn())
        {
            let tip = self.saved.position.map_or(mine.origin.tip, |(_, tip)| tip);
            self.found_timeline(tip, Some(own), writer);
            self.publish();
        } else if self.has_turn() {
            self.publish();
        }
    }

    /// Whether this unit's turn to take over has come: the listings have shown for long enough that neither the last
    /// writer nor a unit whose turn comes earlier records the change log.
    fn has_turn(&self) -> bool {
        let (Some(member), Some((view, at_s)), Some(needed_s)) = (&self.member, &self.view, self.needed_s)
        else {
            return false;
        };
        let rank = member.voters.iter().take_while(|voter| **voter != member.id).count() as u64;
        let has_writer = view.is_akin() && view.tip.is_some() && member.voters.len() > 1;
        !self.is_missing && *at_s >= needed_s + TURN_S * (rank + u64::from(has_writer))
    }

    /// Founds a timeline that begins after `tip`. `continued` is the timeline that is known to have the same tip, if
    /// there is one. `writer` is a random number for the new timeline's id.
    fn found_timeline(&mut self, tip: Tip, continued: Option<TimelineId>, writer: u32) {
        let number = self.saved.number.saturating_add(1);
        let (era, cluster) = (Some(self.saved.era(&self.settings)), self.settings.cluster);
        let timeline = TimelineId { era, number, cluster, writer: writer.max(1) };
        // An origin that continues no timeline is dated no earlier than the end of the last history. If this unit's
        // clock is behind the one that dated that end, the new revisions are dated before their origin, and `restore
        // time=` refuses those times.
        let last_ms = self.view().filter(|_| continued.is_none()).map_or(0, |view| view.last_ms);
        let (at_ms, parent) = (self.time().latest_ms.max(last_ms), continued.or(self.saved.last));
        let is_foreign = self.view().is_some_and(|view| view.newest.is_some() && !view.is_akin());
        let link =
            continued.map_or(if is_foreign { Link::Replaces } else { Link::Follows }, |_| Link::Continues);
        let origin = Origin { timeline, tip, at_ms, parent, link };
        self.saved.own_timelines.iter_mut().for_each(|mine| mine.is_open = false);
        self.saved.own_timelines.push(OwnTimeline {
            origin,
            end: tip.revision,
            is_published: false,
            is_open: true,
            unchecked_after: None,
        });
        (self.saved.position, self.saved.last, self.saved.number) =
            (Some((timeline, tip)), Some(timeline), number);
    }

    /// Where the recorder starts; `None` if this unit should not record now.
    pub fn where_to_start(&self) -> Option<Start> {
        self.member.as_ref().filter(|_| self.settings.log_window_s > 0 && !self.is_superseded())?;
        // Without a tip to continue, the new timeline needs a new full backup, so recording ahead is of no use. The
        // unit starts when its turn to take over has come.
        let Some((_, tip)) = self.saved.position else { return self.has_turn().then_some(Start::Present) };
        let is_old =
            self.saved.lag.beyond_since_s(tip.revision).is_some_and(|it| self.now_s() >= it + BLIND_S);
        (self.open_timeline().is_some() || self.needed_s.is_some() || is_old).then_some(Start::From(tip))
    }

    /// Returns whether the recorder goes on from `start`, and founds a timeline for it if none is open. `seen` is the
    /// tip that the member has at that start, if any.
    pub fn begin(&mut self, start: Start, seen: Option<Tip>, writer: u32) -> bool {
        match (start, seen) {
            _ if self.where_to_start() != Some(start) => return false,
            (Start::From(tip), _) if seen != Some(tip) => {
                self.close();
                return false;
            }
            (Start::From(_), _) if self.open_timeline().is_some() => {}
            (Start::From(tip), _) => self.found_timeline(tip, self.saved.position.map(|(id, _)| id), writer),
            (Start::Present, Some(tip)) => self.found_timeline(tip, None, writer),
            (Start::Present, None) => return false,
        }
        if self.has_turn() {
            self.publish();
        }
        (self.is_following, self.listing_is_due) = (true, true);
        true
    }

    /// The timeline for the revisions that the recorder has got, unless it has to stop and drop them.
    pub fn recorded_timeline(&self) -> Option<TimelineId> {
        self.open_timeline().filter(|_| self.is_following).map(|mine| mine.origin.timeline)
    }

    /// The earliest and the latest time at which a revision that arrives now has happened, in milliseconds since 1970.
    pub fn times_of(&self, revision: i64) -> (u64, u64) {
        let at_ms = self.time().latest_ms;
        (self.saved.lag.after_ms(revision).min(at_ms), at_ms)
    }

    /// Notes that this segment is complete and waits on the unit for its upload.
    pub fn note_recorded(&mut self, segment: &Segment) {
        self.saved.position = segment.tip().map(|tip| (segment.timeline, tip));
        self.saved.own_timelines.last_mut().into_iter().for_each(|mine| mine.end = segment.last.revision);
    }

    /// Notes that the recorder's watch has ended. `is_broken` says that it met a revision that cannot be recorded,
    /// which closes the timeline.
    pub fn stop(&mut self, is_broken: bool) {
        if is_broken && self.is_following {
            self.saved.dead_end = self.saved.position.map(|(_, tip)| tip);
            self.close();
        }
        self.is_following = false;
    }

    /// An origin to put into the store, before any segment.
    pub fn unsent_origin(&self) -> Option<Origin> {
        self.usable_view().and(self.unsent.first().copied())
    }

    pub fn note_sent(&mut self, origin: Origin) {
        self.unsent.retain(|unsent| *unsent != origin);
        self.listing_is_due = true;
    }

    /// Whether a waiting segment is uploaded, kept or deleted. One of a timeline that this unit does not know is
    /// uploaded: it is from format 1, or from a saved state that was lost.
    pub fn fate(&self, segment: &Segment) -> Fate {
        match self.saved.own_timelines.iter().find(|mine| mine.origin.timeline == segment.timeline) {
            Some(mine) if segment.last.revision > mine.end => Fate::Delete,
            Some(mine) if !mine.is_published => Fate::Keep,
            _ if self.usable_view().is_none() || !self.unsent.is_empty() => Fate::Keep,
            _ => Fate::Upload,
        }
    }
}
