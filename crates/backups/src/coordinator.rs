//! Everything that the backup service of a unit decides. Pure. The service tells `Coordinator` what it has seen, and asks what
//! to do. This file draws the conclusions from a listing of the store. `log` decides who records the change log, `jobs`
//! who does the long work, and `report` how healthy the backups are.
//!
//! One unit writes the newest timeline, for as long as it can. The others watch the store and their members. Once
//! the store lacks a write, they record too, and the first in rank continues the history in a timeline of its own.
//! A unit whose store is its own, such as a second disk, finds nobody else's timeline there and does everything.

pub(crate) mod clocks;
mod jobs;
mod lag;
pub mod lineage;
mod log;
mod report;
pub(crate) mod saved_state;
#[cfg(test)]
pub(super) mod tests;
pub(crate) mod view;

pub use report::Failure;

use etcd_charm_ports::etcd::{MemberId, Minor};
use etcd_charm_rules::world::backups::Settings;

use self::clocks::{Moment, Time};
use self::lineage::{Answer, Lineage};
use self::saved_state::SavedState;
use self::view::View;
use crate::catalog::{Manifest, Source, Timeline};
use crate::format::names::{Origin, Segment, TimelineId, Tip};

/// Seconds between two listings of the store. Each listing costs three requests.
const LOOK_EVERY_S: u64 = 15;
/// Seconds between two listings while nobody brings this member's writes to the store, this unit's open timeline is not
/// the store's newest, there is no full backup, or listings fail.
const LOOK_SOON_S: u64 = 4;
/// A working change log has every write in the store within this many seconds.
const STORED_WITHIN_S: u64 = 10;

/// This unit's member, while it has a quorum.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    pub id: MemberId,
    pub minor: Minor,
    pub db_bytes: u64,
    /// All voters by their rank: the raft leader, then the others by their ids.
    pub voters: Vec<MemberId>,
}

/// The time at which the service sent a read to its member, both as the service's age and since 1970.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Asked {
    lived_s: u64,
    earliest_ms: u64,
}

/// The state of this unit when a listing began, against which the listing's result is judged.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Ticket {
    at_s: u64,
    /// The last revision of this unit's open timeline that had gone to the store.
    sent: Option<i64>,
    /// Segments of this unit's other timelines were waiting for their upload.
    has_backlog: bool,
}

/// What a listing of the store has found.
#[derive(Debug)]
pub struct Found<'a> {
    pub source: &'a Source,
    /// The manifest of the newest history's [last full backup](crate::coordinator::view::last_full), unless it is damaged.
    pub manifest: Option<Manifest>,
    /// The member's answer about the [`Coordinator::tip_to_prove`]; `None` if the member did not answer.
    pub answer: Option<Answer>,
}

/// Where the recorder starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// After this tip, if the member has it.
    From(Tip),
    /// After the present revision.
    Present,
}

/// What becomes of a segment that waits on the unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    Upload,
    Keep,
    Delete,
}

/// A piece of the service's long work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Job {
    /// A full backup, with the reason why it is due.
    Full(&'static str),
    /// A drill, which rebuilds the present revision from the store and compares it with the cluster.
    Drill,
    /// Downloading stored objects to compare their checksums.
    ReadBack,
}

/// The state from which the backup service of one unit decides. Times in seconds are those of [`SavedState::lived_s`].
#[derive(Debug)]
pub(crate) struct Coordinator {
    pub settings: Settings,
    pub saved: SavedState,
    now: Moment,
    member: Option<Member>,
    /// When the service started, or the member last failed to answer.
    absent_s: u64,
    /// The result of the last listing that has succeeded, and when that listing began.
    view: Option<(View, u64)>,
    /// When the last listing ended, and whether it succeeded.
    looked: Option<(u64, bool)>,
    /// Something has happened that a listing will show, so the next one is due at once.
    listing_is_due: bool,
    /// When all of the store was last listed, and with how many requests.
    thorough: Option<(u64, u64)>,
    /// The store has lost all backups, and does not say so itself yet.
    is_missing: bool,
    /// The newest history cannot be restored as far as its change log has come.
    has_hole: bool,
    /// The recorder's watch is open, and the member has proved to have the tip at which it started.
    is_following: bool,
    /// The store's tip, if the member has proved to have it and has been at a later revision ever since.
    proved: Option<Tip>,
    /// Since when the listings have shown that nobody brings this member's writes to the store.
    needed_s: Option<u64>,
    /// The origins that the store lacks, of this unit's timelines that are released for upload.
    unsent: Vec<Origin>,
    /// Since when a full backup has been due.
    full_due_s: Option<u64>,
    /// Since when a drill has been due.
    drill_due_s: Option<u64>,
    /// When this unit last took a full backup.
    taken_s: Option<u64>,
}

impl Coordinator {
    /// Resumes from `saved`. The open timeline is closed if it is of another cluster, or the change log is off.
    pub fn new(settings: Settings, mut saved: SavedState, boot: &str, now: Moment) -> Coordinator {
        saved.wake(&settings, boot, now);
        let is_other =
            |(id, _): &(TimelineId, Tip)| id.cluster != settings.cluster || settings.log_window_s == 0;
        let must_close = saved.position.as_ref().is_some_and(is_other);
        let mut coordinator = Coordinator {
            absent_s: saved.lived_s(),
            settings,
            saved,
            now,
            member: None,
            view: None,
            looked: None,
            listing_is_due: true,
            thorough: None,
            is_missing: false,
            has_hole: false,
            is_following: false,
            proved: None,
            needed_s: None,
            unsent: Vec::new(),
            full_due_s: None,
            drill_due_s: None,
            taken_s: None,
        };
        if must_close {
            coordinator.close();
        }
        coordinator
    }

    /// Advances the clocks. The service calls this before every other method.
    pub fn tick(&mut self, now: Moment) {
        self.now = now;
        self.saved.tick(now);
    }

    pub fn time(&self) -> Time {
        self.saved.clocks.time(self.now)
    }

    fn now_s(&self) -> u64 {
        self.saved.lived_s()
    }

    /// Returns the present time, which the service takes before a linearizable read and passes to `member_answers`.
    pub fn time_of_asking(&self) -> Asked {
        Asked { lived_s: self.now_s(), earliest_ms: self.time().earliest_ms }
    }

    /// Notes that the linearizable read that was sent at `asked` has returned `revision`.
    pub fn member_answers(&mut self, asked: Asked, member: Member, revision: i64) {
        self.proved.take_if(|tip| revision <= tip.revision);
        self.saved.lag.saw(revision, asked.lived_s, asked.earliest_ms);
        self.listing_is_due |= self.member.replace(member).is_none();
    }

    pub fn member_id(&self) -> Option<MemberId> {
        self.member.as_ref().map(|member| member.id)
    }

    pub fn member_fails(&mut self) {
        (self.member, self.absent_s, self.needed_s, self.proved) = (None, self.now_s(), None, None);
    }

    /// Makes the next listing due at once, because somebody has changed the store.
    pub fn look_again(&mut self) {
        self.listing_is_due = true;
    }

    /// Whether it is time to list what is new in the store.
    pub fn wants_look(&self) -> bool {
        let Some((at_s, has_succeeded)) = self.looked.filter(|_| !self.listing_is_due) else { return true };
        let is_standing_by = self.open_timeline().is_some() && !self.writes_newest();
        let has_full = self.view().is_some_and(|view| view.own_full().is_some());
        let is_settled = has_succeeded && has_full && self.needed_s.is_none() && !is_standing_by;
        self.now_s() >= at_s + if is_settled { LOOK_EVERY_S } else { LOOK_SOON_S }
    }

    /// Whether it is time to list all of the store, which alone shows a lost segment. Such listings are spaced so that
    /// they cost about as many requests as the quick ones.
    pub fn wants_thorough_look(&self) -> bool {
        let is_due = |(at_s, requests)| self.now_s() >= at_s + LOOK_EVERY_S * requests / 3;
        self.view.is_some() && self.thorough.is_none_or(is_due)
    }

    pub fn listed_thoroughly(&mut self, source: &Source) {
        let requests = source.timelines.iter().map(|timeline| 2 + timeline.segments.len() as u64 / 1000);
        self.thorough = Some((self.now_s(), 1 + requests.sum::<u64>()));
    }

    /// Notes that a listing begins, and returns the ticket for `end_look`. `spool` has the segments that wait on this
    /// unit.
    pub fn begin_look(&mut self, spool: &[Segment]) -> Ticket {
        self.listing_is_due = false;
        let own = self.open_timeline().map(|mine| (mine.origin.timeline, mine.end));
        let waiting =
            |id| spool.iter().find(|segment| segment.timeline == id).map(|it| it.first.revision - 1);
        let has_backlog = spool.iter().any(|segment| Some(segment.timeline) != own.map(|(id, _)| id));
        Ticket { at_s: self.now_s(), sent: own.map(|(id, end)| waiting(id).unwrap_or(end)), has_backlog }
    }

    /// The newest timeline's tip, if the member has to be asked for its fingerprint. A tip that is already proved is
    /// left out, since the question makes etcd read all later revisions.
    pub fn tip_to_prove(&self, source: &Source) -> Option<Tip> {
        let newest = source.timelines.last().filter(|newest| newest.id.cluster == self.settings.cluster)?;
        newest.tip().filter(|_| self.settings.log_window_s > 0 && self.known_tip(newest).is_none())
    }

    /// The timeline's tip, if that needs no proof: this unit's recorder is writing the timeline, or the tip was proved
    /// before.
    fn known_tip(&self, timeline: &Timeline) -> Option<Tip> {
        timeline.tip().filter(|tip| self.follows(timeline.id) || self.proved == Some(*tip))
    }

    pub fn look_fails(&mut self) {
        (self.looked, self.needed_s) = (Some((self.now_s(), false)), None);
        self.saved.lag.fail(self.now_s());
    }

    /// Draws the conclusions from a listing that has succeeded. `spool` has the segments that wait on this unit now.
    /// `writer` is a random number for the timeline's id, in case this unit founds one.
    pub fn end_look(&mut self, ticket: Ticket, found: Found<'_>, spool: &[Segment], writer: u32) {
        let Found { source, manifest, answer } = found;
        self.check_timelines(source, spool);
        let mut view = View::of(source, &self.settings, &self.saved, self.view(), self.time().latest_ms);
        (view.manifest, view.lineage) = (manifest, answer.map(|answer| self.lineage(source, answer)));
        let is_beyond = |tip: &Tip| answer.is_some_and(|answer| answer.revision > tip.revision);
        self.proved = view.tip.filter(|tip| view.lineage == Some(Lineage::Proved) && is_beyond(tip));
        self.is_missing = self.saved.misses_backups(&self.settings, source);
        if !self.is_missing {
            self.saved.forget_lost_landmarks(source);
            self.saved.store.oldest = source.fulls().min().copied();
        }
        self.saved.number = source.timelines.iter().map(|it| it.id.number).fold(self.saved.number, u32::max);
        if view.lineage.is_some_and(|lineage| lineage != Lineage::Superseded) {
            self.saved.last = self.saved.last.max(view.newest);
        }
        let sent = ticket.sent.filter(|_| view.newest.is_some_and(|newest| self.follows(newest)));
        self.has_hole =
            view.tip.map(|tip| tip.revision).max(sent) > Some(view.last_restorable()) && !ticket.has_backlog;
        self.weigh_lag(&view, ticket.at_s);

        // `accept-loss` accepts every flaw that a complete listing shows. So if the accepted flaws have changed and one
        // still seems open, this unit may have missed a late upload, and it lists everything again.
        let has_open_flaw = view.flaws.iter().any(|(_, is_accepted)| !is_accepted);
        self.thorough.take_if(|_| {
            has_open_flaw && self.view.as_ref().is_some_and(|(it, _)| it.accepted != view.accepted)
        });
        let before = self.view.take().filter(|_| self.looked.is_some_and(|(_, has_succeeded)| has_succeeded));
        let has_advanced =
            before.is_some_and(|(before, _)| (before.newest, before.tip) != (view.newest, view.tip));
        (self.view, self.looked) = (Some((view, ticket.at_s)), Some((self.now_s(), true)));
        self.share_the_log(has_advanced, spool, writer);
    }

    fn lineage(&self, source: &Source, answer: Answer) -> Lineage {
        let Some(newest) = source.timelines.last() else { return Lineage::Foreign };
        let own = self.known_tip(newest).map(|tip| tip.fingerprint);
        let answer = Answer { fingerprint: answer.fingerprint.or(own), ..answer };
        lineage::of(newest, &self.settings, self.saved.era(&self.settings), answer)
    }

    /// Tells `Lag` up to which revision the store has this member's history, and notes a landmark if all is sound.
    fn weigh_lag(&mut self, view: &View, at_s: u64) {
        let window_s = self.settings.log_window_s;
        let stored = match view.lineage {
            None => return,
            Some(_) if window_s == 0 => {
                let era = Some(self.saved.era(&self.settings));
                view.own_full().filter(|full| full.timeline.era >= era).map_or(0, |_| i64::MAX)
            }
            Some(Lineage::Proved) => view.last_restorable(),
            Some(_) => 0,
        };
        self.saved.lag.confirm(stored, at_s);
        let is_sound = stored > 0 && window_s > 0 && !self.has_hole && !self.is_missing;
        if let Some((timeline, full)) = view.newest.zip(view.full).filter(|_| is_sound) {
            self.saved.note_landmark(timeline, full, window_s);
        }
    }

    fn view(&self) -> Option<&View> {
        self.view.as_ref().map(|(view, _)| view)
    }

    /// The last listing's result, if the store may be written to: that listing has succeeded, and no loss of all
    /// backups is waiting to be marked.
    fn usable_view(&self) -> Option<&View> {
        self.view()
            .filter(|_| self.looked.is_some_and(|(_, has_succeeded)| has_succeeded) && !self.is_missing)
    }

    /// Whether the store has lost all backups, and has to be marked so before anything else is written there.
    pub fn misses_backups(&self) -> bool {
        self.is_missing
    }

    fn is_superseded(&self) -> bool {
        self.view().is_some_and(|view| view.lineage == Some(Lineage::Superseded))
    }
}
