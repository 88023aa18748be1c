//! Keeps the built-in store within its limit, and pauses it while it has no space. Pure.
//!
//! The oldest history is deleted as the store nears its limit. So that there is always such history, a full backup is
//! taken once the change log has used half of its space. Other stores are never measured, and nothing here affects them.
//!
//! A lower limit applies only once it has lasted a day, so that a nightly job's large file or a mistyped quota deletes
//! no history. etcd's reserve has no such delay: the store pauses as soon as that is not free.
//!
//! While the disk is short of inodes, the store keeps no more files than it had when that shortage began. So another
//! program's files cost it no history that it already has.
//!
//! Invariants: no segment takes the store beyond its limit; a full backup starts above the limit only if nothing else
//! can be deleted; the newest full backup and its change log are never deleted for space. The store exceeds its limit
//! only by one backup in progress. In this store only, the limit comes before the guarantees of retention. A pause is
//! never critical and delays no compaction, and the gap that it leaves is not a loss.

use std::time::Duration;

use etcd_charm_rules::world::backups::{ShortHistory, StoreLimit};
use serde::{Deserialize, Serialize};

use super::lag::Lag;
use super::recording::Recorder;
use super::{Coordinator, Disposition};
use crate::built_in::limit::{BackupSize, Disk, Logs, Shortage, Usage};
use crate::catalog::Source;
use crate::catalog::deletion::Pruning;
use crate::format::names::{Full, Segment};
use crate::time::ServiceTime;

/// History is deleted above this share of the limit, so that uploads go on while an action holds the deletion up.
const TRIMMED_ABOVE_PERCENT: u64 = 90;
/// The time between two surveys, if nothing else calls for one.
const SURVEY_INTERVAL: Duration = Duration::from_mins(10);
/// How long a lower limit must last at least before it applies.
const LOWER_LIMIT_DELAY: Duration = Duration::from_hours(24);
/// A history that the limit has cut below this length is reported, unless the change log's window is shorter still.
const EXPECTED_HISTORY: Duration = Duration::from_hours(24);
/// A file takes whole blocks of this size.
const BLOCK_BYTES: u64 = 4096;
/// What a segment's name takes in its directory, with the slack of the directory's index.
const NAME_BYTES: u64 = 256;

/// What the service knows about the built-in store's use of its disk.
#[derive(Debug, Default)]
pub(super) struct Space {
    disk: Option<Disk>,
    survey: Option<Survey>,
    /// The space for all segments that were uploaded since the service started.
    uploaded_bytes: u64,
    /// The last backup that turned out too large, which is a better basis for an estimate than the last stored one.
    refused: Option<RefusedBackup>,
}

/// The state of the service when a measurement of the change log began.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SurveyStart {
    pub newest: Option<Full>,
    at: ServiceTime,
    uploaded_bytes: u64,
}

/// The last measurement of the change log, with the uploads since then.
#[derive(Debug)]
struct Survey {
    start: SurveyStart,
    logs: Logs,
    /// There was no history left to delete.
    is_exhausted: bool,
}

#[derive(Debug, Clone, Copy)]
struct RefusedBackup {
    size: BackupSize,
    /// The store's newest full backup at that time.
    newest: Option<Full>,
}

/// A pause of the built-in store, until the store has caught up again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Pause {
    Active(Shortage),
    /// The store has space again, but still lacks the writes from the pause.
    CatchingUp,
}

/// A deletion of the oldest history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct Trim {
    #[serde(rename = "at-s")]
    at: ServiceTime,
    limit: StoreLimit,
}

/// The highest limits that were measured in the present period of [`LOWER_LIMIT_DELAY`], and in the one before.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct RecentLimits {
    #[serde(rename = "period-began-s")]
    period_began: ServiceTime,
    present_bytes: u64,
    previous_bytes: u64,
}

impl RecentLimits {
    /// The limits before the first measurement. A store may exist by then, as when a removed unit has left one on this
    /// machine. Its earlier limit is unknown, so it gets the lowest one under which none of its history expires.
    fn first(usage: Usage, now: ServiceTime) -> RecentLimits {
        let needed_bytes = usage.bytes().div_ceil(TRIMMED_ABOVE_PERCENT) * 100;
        let previous_bytes = needed_bytes.min(usage.highest_limit_bytes());
        RecentLimits { period_began: now, present_bytes: 0, previous_bytes }
    }

    /// Adds a measurement.
    fn with(self, limit_bytes: u64, now: ServiceTime) -> RecentLimits {
        if now < self.period_began + LOWER_LIMIT_DELAY {
            return RecentLimits { present_bytes: self.present_bytes.max(limit_bytes), ..self };
        }
        RecentLimits { period_began: now, present_bytes: limit_bytes, previous_bytes: self.present_bytes }
    }

    fn highest_bytes(self) -> u64 {
        self.present_bytes.max(self.previous_bytes)
    }
}

/// Measurements.
impl Coordinator {
    /// Notes a measurement of the disk, and pauses the store if etcd's reserve is no longer free.
    pub fn note_disk(&mut self, disk: Disk) {
        self.space.disk = Some(disk);
        let files = self.usage().map(|usage| usage.logs.files);
        let allowed = &mut self.saved.store.files_allowed;
        *allowed = allowed.or(files).filter(|_| disk.is_short_of_inodes());
        if let Some(Err(shortage)) = self.usage().map(|usage| usage.check_reserve(0)) {
            self.pause(shortage);
        }
    }

    pub fn is_survey_due(&self) -> bool {
        let survey = self.current_survey();
        self.is_built_in() && survey.is_none_or(|survey| self.now() >= survey.start.at + SURVEY_INTERVAL)
    }

    pub fn begin_survey(&self) -> SurveyStart {
        SurveyStart { newest: self.newest_full(), at: self.now(), uploaded_bytes: self.space.uploaded_bytes }
    }

    /// Notes the result of a survey. `disk` was measured right afterwards, since the limit depends on the sum of both.
    pub fn end_survey(&mut self, start: SurveyStart, mut logs: Logs, disk: Disk) {
        // The survey may have missed the uploads that ran beside it.
        let missed_bytes = self.space.uploaded_bytes - start.uploaded_bytes;
        logs.bytes += missed_bytes;
        logs.recent_bytes += missed_bytes;
        self.space.survey = Some(Survey { start, logs, is_exhausted: false });
        self.note_disk(disk);
        // Between surveys the limit can seem too high, because deleted segments count both as stored and as free.
        let usage = Usage { disk, logs };
        let known = self.saved.store.limits.unwrap_or_else(|| RecentLimits::first(usage, self.now()));
        self.saved.store.limits = Some(known.with(usage.limit_bytes(), self.now()));
    }

    pub(super) fn count_upload(&mut self, segment: &Segment, bytes: u64) {
        let bytes = space_for(bytes);
        self.space.uploaded_bytes += bytes;
        let Some(survey) = &mut self.space.survey else { return };
        survey.logs.bytes += bytes;
        survey.logs.files += 1;
        if survey.start.newest.is_none_or(|full| segment.follows(&full)) {
            survey.logs.recent_bytes += bytes;
        }
    }

    pub fn backup_was_too_large(&mut self, size: BackupSize) {
        self.space.refused = Some(RefusedBackup { size, newest: self.newest_full() });
    }

    /// The built-in store on its disk; `None` until both were measured.
    fn usage(&self) -> Option<Usage> {
        Some(Usage { disk: self.space.disk?, logs: self.space.survey.as_ref()?.logs })
    }

    /// The limit that applies to the store's history.
    fn limit_bytes(&self) -> u64 {
        let recent_bytes = self.saved.store.limits.map_or(0, RecentLimits::highest_bytes);
        recent_bytes.max(self.usage().map_or(0, |usage| usage.limit_bytes()))
    }

    /// The most that may wait in the spool.
    pub fn spool_limit_bytes(&self) -> u64 {
        self.usage().map_or(u64::MAX, |_| self.limit_bytes() / 2)
    }

    fn newest_full(&self) -> Option<Full> {
        self.view()?.full
    }

    /// The last survey, unless a full backup has been taken since.
    fn current_survey(&self) -> Option<&Survey> {
        self.space.survey.as_ref().filter(|survey| survey.start.newest == self.newest_full())
    }

    fn is_exhausted(&self) -> bool {
        self.current_survey().is_some_and(|survey| survey.is_exhausted)
    }
}

/// The limit.
impl Coordinator {
    /// Whether the oldest history has to go. Without a quorum none does, because the cluster may have to be restored.
    pub fn is_trimming_due(&self) -> bool {
        self.reached_limit().is_some() && !self.is_exhausted() && self.ready().is_some()
    }

    fn reached_limit(&self) -> Option<StoreLimit> {
        let usage = self.usage()?;
        let wanted_bytes = usage.bytes() + usage.disk.spool_bytes;
        if wanted_bytes > self.limit_bytes() / 100 * TRIMMED_ABOVE_PERCENT {
            return Some(StoreLimit::Bytes(self.limit_bytes()));
        }
        // Without spare inodes nothing is recorded, so a deletion would lose history and gain none.
        usage.disk.spare_inodes()?;
        (usage.logs.files > self.saved.store.files_allowed?).then_some(StoreLimit::Inodes)
    }

    /// How far the history reaches, if a limit has cut it below what an operator expects.
    pub(super) fn short_history(&self) -> Option<ShortHistory> {
        let expected = EXPECTED_HISTORY.min(self.settings.log_window());
        let trim = self.saved.store.last_trim.filter(|trim| self.now() < trim.at + expected)?;
        let length = self.time().latest.since(self.saved.store.oldest?.id.at);
        (length < expected).then_some(ShortHistory { length_s: length.as_secs(), limit: trim.limit })
    }

    /// What is deleted for space from `source`, which is listed completely.
    pub fn trimming(&mut self, source: &Source) -> Option<Pruning> {
        if !self.is_trimming_due() {
            return None;
        }
        let pruning = Pruning::of_oldest(source);
        self.space.survey.as_mut()?.is_exhausted = pruning.is_none();
        if pruning.is_some() {
            self.saved.store.last_trim = self.reached_limit().map(|limit| Trim { at: self.now(), limit });
        }
        pruning
    }

    /// What becomes of the next segment that is due for upload, given its size. The later ones wait for it.
    pub fn admission(&self, segment: &Segment, bytes: u64) -> Disposition {
        if !self.is_built_in() {
            return Disposition::Upload;
        }
        let Some(usage) = self.usage() else { return Disposition::Keep };
        if usage.bytes() + space_for(bytes) <= self.limit_bytes() {
            return Disposition::Upload;
        }
        let is_overtaken = self.newest_full().is_some_and(|full| !segment.follows(&full));
        if is_overtaken && self.is_exhausted() { Disposition::Delete } else { Disposition::Keep }
    }

    /// Whether the change log since this full backup fills half of what the limit leaves beside the backup.
    pub(super) fn is_log_half_full(&self, full: &Full) -> bool {
        let Some(usage) = self.usage().filter(|_| self.current_survey().is_some()) else { return false };
        let left_bytes = self.limit_bytes().saturating_sub(full.bytes.unwrap_or(0));
        usage.logs.recent_bytes > left_bytes / 2
    }

    /// Whether the change log needs space or inodes that only a new full backup can free.
    pub(super) fn is_log_blocked(&self) -> bool {
        let Some(usage) = self.usage().filter(|_| self.is_exhausted()) else { return false };
        let waiting_bytes = usage.disk.spool_bytes;
        if waiting_bytes > 0 && usage.bytes() + waiting_bytes > self.limit_bytes() {
            return true;
        }
        // The backup waits until the store has half of the inodes that it can get, or it would follow every write.
        let has_half = usage.disk.spare_inodes().is_some_and(|spare| usage.logs.files > spare);
        has_half && self.reached_limit() == Some(StoreLimit::Inodes) && self.has_log_after_backup()
    }

    fn has_log_after_backup(&self) -> bool {
        self.view().is_some_and(|view| view.log_bytes > 0)
    }

    /// Whether the full backup that is due may start. If it does not fit, the store pauses.
    pub(super) fn admits_backup(&mut self) -> bool {
        if !self.is_built_in() {
            return true;
        }
        let Some(usage) = self.usage().filter(|_| self.current_survey().is_some()) else { return false };
        if usage.bytes() > self.limit_bytes() && !self.is_exhausted() {
            return false;
        }
        match self.check_next_backup() {
            Some(Ok(())) => true,
            Some(Err(shortage)) => {
                self.pause(shortage);
                false
            }
            None => false,
        }
    }

    /// Whether a backup of the member's database would fit; `None` if that is unknown.
    fn check_next_backup(&self) -> Option<Result<(), Shortage>> {
        let view = self.view()?;
        let refused = self.space.refused.filter(|refused| refused.newest == view.full);
        let stored = view.manifest.as_ref().zip(view.full.and_then(|full| full.bytes));
        let stored = stored
            .map(|(manifest, packed_bytes)| BackupSize { snapshot_bytes: manifest.bytes, packed_bytes });
        let last = refused.map(|refused| refused.size).or(stored);
        let size = BackupSize::estimate(self.member.as_ref()?.db_bytes, last);
        Some(self.usage()?.check_backup(size))
    }
}

/// The pause.
impl Coordinator {
    fn pause(&mut self, shortage: Shortage) {
        self.saved.store.pause = Some(Pause::Active(shortage));
        self.recorder = Recorder::Idle;
    }

    /// Ends a pause once a full backup would fit again.
    pub(super) fn reconsider_pause(&mut self) {
        if self.saved.shortage().is_none() {
            return;
        }
        match self.check_next_backup() {
            Some(Ok(())) => {
                self.saved.store.pause = Some(Pause::CatchingUp);
                // The pause has had its own warning, so it does not count as a lag.
                self.saved.lag = Lag::default();
                self.saved.lag.doubt(self.now());
                self.list_again();
            }
            Some(Err(shortage)) => self.pause(shortage),
            None => {}
        }
    }

    /// Forgets a pause that has ended, once the store is confirmed to have the cluster's writes.
    pub(super) fn check_caught_up(&mut self) {
        if self.saved.lag.at_most(self.now()).is_some() {
            self.saved.store.pause.take_if(|pause| *pause == Pause::CatchingUp);
        }
    }
}

fn space_for(segment_bytes: u64) -> u64 {
    segment_bytes.next_multiple_of(BLOCK_BYTES) + NAME_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The limit that applies after one measurement in each hour.
    fn applied(hourly: impl IntoIterator<Item = u64>) -> u64 {
        let empty = Usage { disk: Disk::default(), logs: Logs::default() };
        let mut known = RecentLimits::first(empty, ServiceTime::default());
        for (hour, limit_bytes) in (0..).zip(hourly) {
            let now = ServiceTime::default() + Duration::from_hours(hour);
            known = known.with(limit_bytes, now);
        }
        known.highest_bytes()
    }

    #[test]
    fn a_lower_limit_applies_after_one_to_two_days_and_a_higher_one_at_once() {
        for hours_before in 1..=48 {
            let falls_for = |hours| applied([vec![900; hours_before], vec![0; hours]].concat());
            assert_eq!([falls_for(24), falls_for(48)], [900, 0], "after {hours_before} hours");
        }
        assert_eq!(applied([100, 900]), 900);
    }
}
