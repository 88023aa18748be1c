//! Who takes full backups, deletes old ones, drills and reads back, and when. Pure.

use etcd_charm_ports::etcd::MemberId;

use super::lineage::Lineage;
use super::view::View;
use super::{Coordinator, Job, Member};
use crate::catalog::retention::Policy;
use crate::catalog::{self, Manifest, Source};
use crate::format::names::{Drill, Point, TimelineId};

const HOUR_S: u64 = 3600;
pub(super) const WEEK_S: u64 = 7 * 24 * HOUR_S;
/// The least seconds between two full backups of one unit, unless the store has no backup of this history.
const APART_S: u64 = 30;
/// A full backup is due once the change log since the last one has this many bytes, and twice as many as that backup.
const LOG_BYTES: u64 = 512 << 20;
/// Seconds that a unit leaves for a drill to each unit whose turn comes before its own.
const DRILL_TURN_S: u64 = 600;
/// Seconds that a unit leaves for a full backup to each unit whose turn comes before its own, without the time for the
/// data.
const FULL_TURN_S: u64 = 30;
/// Bytes per second of a slow full backup. A turn grows by the time that the database takes at this rate.
const SLOWEST: u64 = 2 << 20;

impl Coordinator {
    /// The last listing's result and the member, if this unit can do a job now.
    fn ready(&self) -> Option<(&View, &Member)> {
        self.usable_view()
            .filter(|view| view.lineage.is_some() && !self.is_superseded())
            .zip(self.member.as_ref())
    }

    /// How many of the units that use this store come before this one, and how many after it.
    fn ranks(&self) -> (u64, u64) {
        let Some((view, member)) = self.view().zip(self.member.as_ref()) else { return (0, 0) };
        let shares = |voter: &&MemberId| view.members.contains(voter) || **voter == member.id;
        let sharers: Vec<&MemberId> = member.voters.iter().filter(shares).collect();
        let before = sharers.iter().take_while(|voter| ***voter != member.id).count();
        (before as u64, sharers.len().saturating_sub(before + 1) as u64)
    }

    /// Whether this unit is the first to take full backups: it writes the change log, or is the first in rank if there
    /// is none.
    pub fn is_in_charge(&self) -> bool {
        if self.settings.log_window_s > 0 {
            self.writes_newest() && self.is_following
        } else {
            self.ranks().0 == 0
        }
    }

    /// The job of a full backup, if one is due and this unit's turn has come.
    pub fn due_full_backup(&mut self) -> Option<Job> {
        let why = self.ready().and_then(|(view, member)| self.why_full_backup_is_due(view, member));
        self.full_due_s = why.map(|_| self.full_due_s.unwrap_or(self.now_s()));
        let rank = if self.is_in_charge() { 0 } else { self.ranks().0 + 1 };
        let turn_s = FULL_TURN_S + self.member.as_ref().map_or(0, |member| member.db_bytes / SLOWEST);
        why.filter(|_| self.has_waited(self.full_due_s, rank * turn_s)).map(Job::Full)
    }

    /// The job of a drill, if one is due and this unit's turn has come. The raft leader has enough to do, so its unit
    /// comes last. `has_key` says that this unit can decrypt new backups, or that they are not encrypted.
    pub fn drill(&mut self, has_key: bool) -> Option<Job> {
        let is_due = has_key && self.ready().is_some_and(|(view, member)| self.is_drill_due(view, member));
        self.drill_due_s = is_due.then(|| self.drill_due_s.unwrap_or(self.now_s()));
        self.has_waited(self.drill_due_s, self.ranks().1 * DRILL_TURN_S).then_some(Job::Drill)
    }

    /// The job of reading back, if a round is due or under way and this unit writes the change log.
    pub fn reading_back(&self) -> Option<Job> {
        let store = &self.saved.store;
        let is_due = store.read_until.is_some() || self.now_s() >= store.read_back_s;
        let is_its_turn = self.settings.log_window_s > 0 && self.is_in_charge() && self.ready().is_some();
        (is_due && is_its_turn).then_some(Job::ReadBack)
    }

    fn has_waited(&self, due_s: Option<u64>, seconds: u64) -> bool {
        due_s.is_some_and(|due_s| self.now_s() >= due_s + seconds)
    }

    /// Why a full backup is due; `None` if none is.
    fn why_full_backup_is_due(&self, view: &View, member: &Member) -> Option<&'static str> {
        let Some(full) = view.own_full() else { return Some("there is none") };
        if self.taken_s.is_some_and(|taken_s| self.now_s() < taken_s + APART_S) {
            return None;
        }
        let Some(manifest) = &view.manifest else { return Some("the last one's manifest is damaged") };
        let (has_log, era) = (self.settings.log_window_s > 0, self.saved.era(&self.settings));
        let has_failed = self.last_drill().is_some_and(|drill| !drill.has_passed && drill.backup == full.id);
        // Only the unit in charge compares the version and the recipients. Units differ in them during an upgrade or a
        // change of options, and would answer each other's backups for ever.
        let is_in_charge = self.is_in_charge();
        let all = [
            (view.due_s.is_some_and(|due_s| due_s <= self.time().latest_ms / 1000), "its time has come"),
            (!has_log && full.timeline.era < Some(era), "the last one is of an earlier history"),
            (is_in_charge && manifest.minor() != Some(member.minor), "etcd has another minor version"),
            (is_in_charge && manifest.recipients != self.settings.recipients, "the recipients have changed"),
            (has_log && self.has_hole, "the log has a hole"),
            (view.log_bytes > LOG_BYTES.max(full.bytes.unwrap_or(0).saturating_mul(2)), "the log has grown"),
            (has_failed, "a drill has failed"),
        ];
        all.into_iter().find_map(|(holds, why)| holds.then_some(why))
    }

    pub fn took_full(&mut self) {
        self.taken_s = Some(self.now_s());
        // The objects that have failed a drill may be damaged. Reading them back at once marks those that are.
        if self.last_drill().is_some_and(|drill| !drill.has_passed) {
            self.saved.store.read_back_s = 0;
        }
    }

    /// The policy by which old backups are deleted from `source`; `None` unless its newest timeline is this member's.
    pub fn policy(&self, source: &Source) -> Option<Policy> {
        let ((view, _), settings) = (self.ready()?, &self.settings);
        let is_own = view.is_akin() && source.timelines.last().map(|newest| newest.id) == view.newest;
        let (window, encrypts) = (self.saved.window(settings.log_window_s), !settings.recipients.is_empty());
        let start_ms = self.time().earliest_ms.saturating_sub(settings.log_window_s * 1000);
        is_own.then_some(Policy { keep: settings.keep, window, start_ms, encrypts })
    }

    /// The last drill that counts: one of this history, with these recipients and this minor version.
    pub(super) fn last_drill(&self) -> Option<Drill> {
        let view = self.view().filter(|view| view.is_akin())?;
        let minor = self.member.as_ref().map(|member| member.minor).or(view.manifest.as_ref()?.minor())?;
        let scope = catalog::scope(&self.settings.recipients, minor);
        view.drills.iter().rfind(|drill| drill.scope == Some(scope)).copied()
    }

    /// Whether a drill is due and possible. The first follows the first backup, then one each week, or six hours after
    /// one that has failed.
    fn is_drill_due(&self, view: &View, member: &Member) -> bool {
        let is_due = self.last_drill().is_none_or(|drill| {
            let age_s = (self.time().latest_ms.abs_diff(drill.at_ms)) / 1000;
            age_s >= if drill.has_passed { WEEK_S } else { 6 * HOUR_S }
        });
        let scope = Some(catalog::scope(&self.settings.recipients, member.minor));
        let is_logged =
            self.settings.log_window_s == 0 || view.lineage == Some(Lineage::Proved) && !self.has_hole;
        is_due
            && is_logged
            && view.own_full().is_some()
            && view.manifest.as_ref().and_then(Manifest::scope) == scope
    }

    /// Notes the object that a round of reading back has reached; `None` ends the round. The start of a round schedules
    /// the next one.
    pub fn read_back(&mut self, until: Option<(TimelineId, Point)>) {
        if self.saved.store.read_until.is_none() {
            self.saved.store.read_back_s = self.saved.next_read_back_s(&self.settings);
        }
        self.saved.store.read_until = until;
    }
}
