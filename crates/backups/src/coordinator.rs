//! Everything that the backup service of a unit decides. Pure.
//!
//! The service tells the `Coordinator` what it has seen, and asks it what to do. Each module answers one question:
//!
//! - `listing_schedule`: when is the store listed, and how much of it?
//! - `findings`: what does a listing say about this member's history?
//! - `role`: which unit writes the change log? This is the state machine; start here.
//! - `divergence`: does this member have the same data as the others?
//! - `machine`: is this the unit's machine, or a copy of it?
//! - `reversion`: has the whole cluster returned to an earlier revision?
//! - `recording` and `uploads`: what does the recorder record, and what of that goes to the store?
//! - `lagging_member`: how does a unit whose member falls behind let another one take over?
//! - `jobs`: who does the long work, and when?
//! - `pruning`, `retention_delay` and `early_cut`: what is deleted, and when?
//! - `space`: how does the built-in store stay within its limit, and when does it pause?
//! - `store_check`: do the store's present location and credentials work?
//! - `refused_upload`: does the store accept uploads?
//! - `previous_stores`: have the backups followed a move to another store?
//! - `trouble` and `report`: how healthy are the backups?
//! - `verdict`: what of that may a hook show right after a start?

pub(crate) mod clocks;
mod divergence;
pub mod early_cut;
mod findings;
mod jobs;
mod lag;
mod lagging_member;
pub mod lineage;
mod listing_schedule;
mod machine;
mod previous_stores;
mod pruning;
mod recording;
mod refused_upload;
mod report;
mod retention_delay;
pub(crate) mod reversion;
mod role;
pub(crate) mod saved_state;
mod space;
mod store_check;
#[cfg(test)]
pub(super) mod tests;
pub(crate) mod trouble;
mod uploads;
mod verdict;
pub(crate) mod view;

use etcd_charm_ports::etcd::{MemberId, Minor, UsersVersion};
use etcd_charm_rules::world::backups::{Settings, StorePoint};

use self::clocks::{ClockReading, TimeRange};
use self::divergence::ComparisonStart;
pub(crate) use self::divergence::Votes;
use self::findings::Findings;
pub(crate) use self::findings::{Found, ListingStart};
use self::jobs::JobTimers;
pub(crate) use self::jobs::{FullReason, Job, Memory};
use self::lagging_member::MemberReads;
pub(crate) use self::listing_schedule::Audit;
use self::listing_schedule::ListingSchedule;
use self::recording::Recorder;
pub(crate) use self::recording::{Start, WatchEnd};
use self::saved_state::SavedState;
use self::space::Space;
pub(crate) use self::uploads::Disposition;
use crate::format::names::{Origin, Tip};
use crate::time::{ServiceTime, Timestamp};

/// This unit's member, while it has a quorum.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Member {
    pub id: MemberId,
    pub minor: Minor,
    pub db_bytes: u64,
    /// The state of its users and roles, if that could be read.
    pub users: Option<UsersVersion>,
    /// All voters by their rank: the raft leader, then the others by their ids.
    pub voters: Vec<MemberId>,
}

/// When the service sent a read to its member.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReadStart {
    at: ServiceTime,
    earliest: Timestamp,
}

/// The state from which the backup service of one unit decides. Only `saved` outlasts a restart.
#[derive(Debug)]
pub(crate) struct Coordinator {
    pub settings: Settings,
    pub saved: SavedState,
    clock: ClockReading,
    is_on_own_machine: bool,

    member: Option<Member>,
    /// When the service started, or the member last failed to answer.
    member_absent_at: ServiceTime,
    reads: MemberReads,
    /// How often the order of the voters has changed, or become known again.
    rank_changes: u64,
    /// This unit's last comparison of the members.
    compared: Option<ComparisonStart>,

    listings: ListingSchedule,
    /// What the last successful listing has shown.
    findings: Option<Findings>,
    /// The store's tip, if the member has proved to have it and has been at a later revision ever since.
    proved_tip: Option<Tip>,
    /// Since when the listings have shown that nobody brings this member's writes to the store.
    vacant_since: Option<ServiceTime>,
    /// Since its start, the service has compared the whole store with its member, and has tried a missing marker.
    has_verdict: bool,

    recorder: Recorder,
    /// The origins that the store lacks, of this unit's published timelines.
    unsent_origins: Vec<Origin>,
    /// The end of the last segment that this unit has uploaded since its start.
    last_uploaded: Option<StorePoint>,
    jobs: JobTimers,
    space: Space,
}

impl Coordinator {
    /// Resumes from `saved`. The unit steps down if it was following another cluster, or the change log is off.
    pub fn new(settings: Settings, mut saved: SavedState, boot: &str, clock: ClockReading) -> Coordinator {
        saved.resume(&settings, boot, clock);
        let must_step_down = saved
            .position
            .is_some_and(|(timeline, _)| timeline.cluster != settings.cluster || !settings.has_log());
        let listings = ListingSchedule::new(saved.now());
        let mut coordinator = Coordinator {
            member_absent_at: saved.now(),
            is_on_own_machine: !machine::needs_check(&settings),
            settings,
            saved,
            clock,
            member: None,
            reads: MemberReads::Succeeding,
            rank_changes: 0,
            compared: None,
            listings,
            findings: None,
            proved_tip: None,
            vacant_since: None,
            has_verdict: false,
            recorder: Recorder::Idle,
            unsent_origins: Vec::new(),
            last_uploaded: None,
            jobs: JobTimers::default(),
            space: Space::default(),
        };
        if must_step_down {
            coordinator.step_down();
        }
        coordinator
    }

    /// Advances the clocks. The service calls this before every other method.
    pub fn tick(&mut self, clock: ClockReading) {
        self.saved.clocks.check_for_jump(self.clock, clock);
        self.clock = clock;
        self.saved.tick(clock);
    }

    /// The wall time, which dates objects. Waits are measured with [`Self::now`].
    pub fn time(&self) -> TimeRange {
        self.saved.clocks.time(self.clock)
    }

    pub fn now(&self) -> ServiceTime {
        self.saved.now()
    }

    fn is_built_in(&self) -> bool {
        self.settings.location.is_built_in()
    }

    fn era(&self) -> u32 {
        self.saved.era(&self.settings)
    }

    /// Returns the present time, which the service takes before a linearizable read and passes to `member_answers`.
    pub fn begin_read(&self) -> ReadStart {
        ReadStart { at: self.now(), earliest: self.time().earliest }
    }

    /// Notes that a linearizable read has returned `revision`.
    pub fn member_answers(&mut self, read: ReadStart, member: Member, revision: i64) {
        self.proved_tip.take_if(|tip| revision <= tip.revision);
        for store in &mut self.saved.previous_stores {
            store.last_revision.get_or_insert(revision);
        }
        self.saved.lag.saw(revision, read.at, read.earliest);
        if self.member.is_none() {
            self.forget_dispute();
        }
        if self.member.as_ref().is_none_or(|before| before.voters != member.voters) {
            self.rank_changes += 1;
            self.list_again();
        }
        self.forget_reversion_of_other_member(member.id);
        self.member = Some(member);
        self.reads = MemberReads::Succeeding;
    }

    pub fn member_fails(&mut self) {
        // Nobody can take over from the only voter.
        if self.member.take().is_some_and(|member| member.voters.len() > 1) {
            self.reads = MemberReads::Failing { since: self.now() };
        }
        self.member_absent_at = self.now();
        self.vacant_since = None;
        self.proved_tip = None;
    }

    pub fn member_id(&self) -> Option<MemberId> {
        self.member.as_ref().map(|member| member.id)
    }
}
