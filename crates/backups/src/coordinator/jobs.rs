//! Who takes full backups, drills and reads back, and when. Pure.

use std::time::Duration;

use super::lineage::Lineage;
use super::view::View;
use super::{Coordinator, Member};
use crate::catalog::{self, Manifest};
use crate::format::names::{Drill, Point, TimelineId};
use crate::time::ServiceTime;

/// The time from a drill that has passed to the next one.
pub(super) const DRILL_INTERVAL: Duration = Duration::from_hours(7 * 24);
/// The time from a drill that has failed to the next one.
const DRILL_RETRY: Duration = Duration::from_hours(6);
/// The time that a unit leaves for a drill to each unit whose turn comes before its own.
const DRILL_TURN: Duration = Duration::from_mins(10);
/// The least time between two full backups of one unit, unless the store has no backup of this history.
const FULLS_APART: Duration = Duration::from_secs(30);
/// The time that a unit leaves for a full backup to each unit whose turn comes before its own, without the time for the
/// data.
const FULL_TURN: Duration = Duration::from_secs(30);
/// The rate of a slow full backup. A turn grows by the time that the database takes at this rate.
const SLOW_BYTES_PER_SECOND: u64 = 2 << 20;
/// The time between the scheduled backups of two built-in stores, without the time for the data. It does not divide a
/// minute, so the turns differ under every schedule.
const BUILT_IN_TURN: Duration = Duration::from_secs(17);
/// The rate of a slow full backup into a built-in store.
const BUILT_IN_BYTES_PER_SECOND: u64 = 8 << 20;
/// A full backup is due once the change log since the last one has this many bytes, and twice as many as that backup.
const LOG_BYTES: u64 = 512 << 20;
/// A change of users waits for its backup while this unit has taken so many full backups within an hour. A client that
/// keeps changing users would otherwise fill the store.
const HOURLY_FULLS_MAX: usize = 6;

/// A piece of the service's long work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Job {
    Full(FullReason),
    /// A drill, which rebuilds the present revision from the store and compares it with the cluster.
    Drill,
    /// Downloading stored objects to compare their checksums.
    ReadBack,
}

/// Why a full backup is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub(crate) enum FullReason {
    #[display("there was no full backup yet")]
    First,
    #[display("the previous backup's manifest is damaged")]
    DamagedManifest,
    #[display("the previous backup's member has diverged")]
    Suspect,
    #[display("it was scheduled")]
    Scheduled,
    #[display("the previous backup belongs to an earlier history")]
    NewEra,
    #[display("etcd's minor version has changed")]
    NewVersion,
    #[display("the recipients have changed")]
    NewRecipients,
    #[display("the users or roles have changed")]
    NewUsers,
    #[display("the change log has a gap")]
    Hole,
    #[display("the change log has grown")]
    LongLog,
    #[display("the change log is filling the built-in store")]
    ShortOfSpace,
    #[display("a drill has failed")]
    FailedDrill,
}

/// The times from which this unit counts its turns.
#[derive(Debug, Default)]
pub(super) struct JobTimers {
    full_due_since: Option<ServiceTime>,
    /// When this unit's turn for the full backup that is due comes or came.
    pub full_turn_at: Option<ServiceTime>,
    /// The last measurement of the memory, which only a unit with a built-in store takes.
    memory: Option<Memory>,
    /// A drill is due, and waits until this much memory is available.
    pub drill_needs_memory_bytes: Option<u64>,
    pub drill_due_since: Option<ServiceTime>,
    /// When this unit took its last few full backups, newest first.
    fulls_taken_at: Vec<ServiceTime>,
    pub is_pruning_due: bool,
}

/// The memory of this unit's machine.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Memory {
    pub available_bytes: u64,
    /// What the member uses apart from mapped files. The scratch server of a drill needs about as much.
    pub member_bytes: u64,
}

impl JobTimers {
    /// Whether some unit is about to add a full backup or a drill to the store.
    pub fn is_any_due(&self) -> bool {
        self.full_due_since.is_some() || self.drill_due_since.is_some()
    }
}

/// How many of the units that use this store come before this one, and how many after it.
#[derive(Default)]
struct Rank {
    before: u32,
    after: u32,
}

impl Coordinator {
    /// The last listing's result and the member, if this unit can do a job now.
    pub(super) fn ready(&self) -> Option<(&View, &Member)> {
        let view = self.view()?;
        let member = self.member.as_ref()?;
        let is_ready = self.may_write() && view.lineage.is_some() && !self.is_superseded();
        is_ready.then_some((view, member))
    }

    fn rank(&self) -> Rank {
        let Some(view) = self.view() else { return Rank::default() };
        let Some(member) = &self.member else { return Rank::default() };
        let mut sharers = member.voters.clone();
        sharers.retain(|voter| view.members.contains(voter) || *voter == member.id);
        let before = sharers.iter().take_while(|voter| **voter != member.id).count();
        let after = sharers.len().saturating_sub(before + 1);
        Rank { before: before as u32, after: after as u32 }
    }

    /// Whether this unit is the first to take full backups: it writes the change log, or is the first in rank if there
    /// is none.
    pub fn is_in_charge(&self) -> bool {
        if self.settings.has_log() {
            self.owns_newest() && self.is_recording()
        } else {
            self.rank().before == 0
        }
    }

    /// The job of a full backup, if one is due and this unit's turn has come.
    pub fn due_full_backup(&mut self) -> Option<Job> {
        self.reconsider_pause();
        let Some(reason) = self.reason_for_full_backup() else {
            self.jobs.full_due_since = None;
            self.jobs.full_turn_at = None;
            return None;
        };
        let now = self.now();
        let due_since = *self.jobs.full_due_since.get_or_insert(now);
        let turn_at = due_since + self.wait_for_full_backup(reason)?;
        self.jobs.full_turn_at = Some(turn_at);
        (self.admits_backup() && now >= turn_at).then_some(Job::Full(reason))
    }

    /// How long this unit leaves a full backup to the others, or waits until theirs have ended.
    fn wait_for_full_backup(&self, reason: FullReason) -> Option<Duration> {
        let db_bytes = self.member.as_ref()?.db_bytes;
        let turn = FULL_TURN + Duration::from_secs(db_bytes / SLOW_BYTES_PER_SECOND);
        let turns = if self.is_in_charge() { 0 } else { self.rank().before + 1 };
        let mut wait = turn * turns;
        if self.is_built_in() && reason == FullReason::Scheduled {
            let turn = BUILT_IN_TURN + Duration::from_secs(db_bytes / BUILT_IN_BYTES_PER_SECOND);
            wait += turn * self.place_among_voters();
        }
        Some(wait)
    }

    /// How many voters have a lower ID. Unlike the ranks, this order does not change with an election, so units with
    /// built-in stores keep their distance.
    fn place_among_voters(&self) -> u32 {
        let Some(member) = &self.member else { return 0 };
        member.voters.iter().filter(|voter| **voter < member.id).count() as u32
    }

    pub fn note_memory(&mut self, memory: Memory) {
        self.jobs.memory = Some(memory);
    }

    /// The job of a drill, if one is due and this unit's turn has come. The raft leader has enough to do, so its unit
    /// comes last. `has_key` says that this unit can decrypt new backups, or that they are not encrypted.
    pub fn due_drill(&mut self, has_key: bool) -> Option<Job> {
        let is_due = has_key && self.can_drill() && self.needs_drill();
        let lacking =
            self.jobs.memory.filter(|memory| is_due && memory.available_bytes < memory.member_bytes);
        self.jobs.drill_needs_memory_bytes = lacking.map(|memory| memory.member_bytes);
        if !is_due || lacking.is_some() {
            self.jobs.drill_due_since = None;
            return None;
        }
        let now = self.now();
        let due_since = *self.jobs.drill_due_since.get_or_insert(now);
        let turns = if self.is_built_in() { self.place_among_voters() } else { self.rank().after };
        (now >= due_since + DRILL_TURN * turns).then_some(Job::Drill)
    }

    /// The job of reading back, if a round is due or under way and this unit writes the change log.
    pub fn due_read_back(&self) -> Option<Job> {
        let store = &self.saved.store;
        let is_due = store.read_until.is_some() || self.now() >= store.read_back_due;
        let is_listed = self.ready().is_some_and(|(view, _)| !view.is_partial);
        let has_turn = self.settings.has_log() && self.is_in_charge() && is_listed;
        (is_due && has_turn).then_some(Job::ReadBack)
    }

    fn reason_for_full_backup(&self) -> Option<FullReason> {
        let (view, member) = self.ready()?;
        if self.saved.is_paused() {
            return None;
        }
        let Some(full) = view.own_full() else { return Some(FullReason::First) };
        if self.is_log_half_full(&full) {
            return Some(FullReason::ShortOfSpace);
        }
        if self.jobs.fulls_taken_at.first().is_some_and(|at| self.now() < *at + FULLS_APART) {
            return None;
        }
        let Some(manifest) = &view.manifest else { return Some(FullReason::DamagedManifest) };
        if full.is_suspect {
            return Some(FullReason::Suspect);
        }
        if self.is_log_blocked() {
            return Some(FullReason::ShortOfSpace);
        }
        // A scheduled backup into the built-in store waits for its turn, which must not delay the repair of a gap.
        let is_urgent = self.is_built_in() && self.has_hole();
        if !is_urgent && view.full_due.is_some_and(|due| due <= self.time().latest) {
            return Some(FullReason::Scheduled);
        }
        if !self.settings.has_log() && full.timeline.era < Some(self.era()) {
            return Some(FullReason::NewEra);
        }
        // Only the unit in charge compares the version and the recipients. Units differ in them during an upgrade or a
        // change of options, and would answer each other's backups for ever.
        if self.is_in_charge() {
            if manifest.minor() != Some(member.minor) {
                return Some(FullReason::NewVersion);
            }
            if manifest.recipients != self.settings.recipients {
                return Some(FullReason::NewRecipients);
            }
            if self.settings.has_log() && self.needs_backup_of_users(manifest, member) {
                return Some(FullReason::NewUsers);
            }
        }
        if self.settings.has_log() && self.has_hole() {
            return Some(FullReason::Hole);
        }
        let full_bytes = full.bytes.unwrap_or(0);
        if view.log_bytes > LOG_BYTES.max(full_bytes.saturating_mul(2)) {
            return Some(FullReason::LongLog);
        }
        if self.failed_drill().is_some_and(|drill| drill.backup == full.id) {
            return Some(FullReason::FailedDrill);
        }
        None
    }

    /// The change log has no users or roles, so a restore of any revision gets those of the full backup before it.
    fn needs_backup_of_users(&self, manifest: &Manifest, member: &Member) -> bool {
        let Some(present) = member.users else { return false };
        let Some(stored) = manifest.users else { return present.is_on };
        let recent = self.jobs.fulls_taken_at.iter().filter(|at| self.now() < **at + Duration::from_hours(1));
        present.is_on != stored.is_on || (present != stored && recent.count() < HOURLY_FULLS_MAX)
    }

    pub fn took_full(&mut self) {
        self.jobs.is_pruning_due = true;
        self.jobs.fulls_taken_at.insert(0, self.now());
        self.jobs.fulls_taken_at.truncate(HOURLY_FULLS_MAX);
        // The objects that have failed a drill may be damaged. Reading them back at once marks those that are.
        if self.failed_drill().is_some() {
            self.saved.store.read_back_due = ServiceTime::ZERO;
        }
    }

    /// The last drill that counts: one of this history, with these recipients and this minor version.
    pub(super) fn last_drill(&self) -> Option<Drill> {
        let view = self.view().filter(|view| view.is_akin())?;
        let manifest = view.manifest.as_ref()?;
        let minor = match &self.member {
            Some(member) => member.minor,
            None => manifest.minor()?,
        };
        let scope = catalog::scope(&self.settings.recipients, minor);
        view.drills.iter().rfind(|drill| drill.scope == Some(scope)).copied()
    }

    /// The last drill that counts, if it has failed.
    pub(super) fn failed_drill(&self) -> Option<Drill> {
        self.last_drill().filter(|drill| !drill.has_passed)
    }

    fn needs_drill(&self) -> bool {
        let Some(drill) = self.last_drill() else { return true };
        let interval = if drill.has_passed { DRILL_INTERVAL } else { DRILL_RETRY };
        self.time().latest.abs_diff(drill.at) >= interval
    }

    /// Whether the store leads to the present revision, from a full backup whose drill would count.
    fn can_drill(&self) -> bool {
        let Some((view, member)) = self.ready() else { return false };
        if self.saved.is_paused() {
            return false;
        }
        if self.settings.has_log() && (view.lineage != Some(Lineage::Proved) || self.has_hole()) {
            return false;
        }
        let scope = catalog::scope(&self.settings.recipients, member.minor);
        view.own_full().is_some() && view.manifest.as_ref().and_then(Manifest::scope) == Some(scope)
    }

    /// Notes the object that a round of reading back has reached; `None` ends the round. The start of a round schedules
    /// the next one.
    pub fn read_back(&mut self, until: Option<(TimelineId, Point)>) {
        if self.saved.store.read_until.is_none() {
            self.saved.store.read_back_due = self.saved.next_read_back(&self.settings);
        }
        self.saved.store.read_until = until;
    }
}
