//! What the service of a unit remembers across restarts and boots. Pure.

use std::time::Duration;

use etcd_charm_ports::etcd::ClusterId;
use etcd_charm_rules::world::backups::{LastingTrouble, Settings};
use etcd_charm_rules::world::retention::Retention;
use serde::{Deserialize, Serialize};

use super::clocks::{ClockReading, Clocks, TimeRange};
use super::lag::Lag;
use super::previous_stores::PreviousStore;
use super::retention_delay::RetentionDelay;
use super::reversion::Reversion;
use super::space::{Pause, RecentLimits, Trim};
use super::store_check::StoreAccess;
use crate::built_in::limit::Shortage;
use crate::catalog::Source;
use crate::catalog::retention::Window;
use crate::format::names::{Full, Origin, Point, Segment, TimelineId, Tip};
use crate::time::{ServiceTime, Timestamp, Uptime};

/// The window of the change log is divided into this many periods with at most two landmarks each, so retention deletes
/// up to a hundredth of a window late.
const LANDMARKS: u32 = 100;

/// The state of the backup service that is saved in a file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct SavedState {
    /// The id of the machine's boot at the last tick.
    boot: String,
    /// The machine's uptime at the last tick.
    #[serde(rename = "up-ms")]
    uptime: Uptime,
    /// The [`ServiceTime`], in milliseconds so that short ticks add up.
    lived_ms: u64,
    pub clocks: Clocks,
    /// The cluster and the era that `lag` is about.
    cluster: Option<(ClusterId, u32)>,
    pub lag: Lag,
    /// The last revision that this unit has recorded, or has found both in the store and in its member.
    pub position: Option<(TimelineId, Tip)>,
    /// The last tip after which this unit could not record. The next timeline does not try again from there.
    pub dead_end: Option<Tip>,
    /// This unit's timelines, each until it is closed and the store has all of it.
    #[serde(rename = "runs")]
    pub own_timelines: Vec<OwnTimeline>,
    /// The greatest timeline that this unit has founded, or has found in the store without being superseded by it.
    pub last: Option<TimelineId>,
    /// The highest timeline number that this unit has seen.
    pub number: u32,
    pub store: KnownStore,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) previous_stores: Vec<PreviousStore>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) retention_delay: Option<RetentionDelay>,
    /// The last backup by which an operator has applied this unit's retention options.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) retention_applied_by: Option<Point>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) reversion: Option<Reversion>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) store_access: Option<StoreAccess>,
}

/// A timeline that this unit has founded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct OwnTimeline {
    pub origin: Origin,
    /// The timeline's last revision. Segments beyond it were not recorded to the end, or are not needed.
    pub end: i64,
    /// The timeline is released for upload. Until then it only keeps its revisions safe from a compaction.
    pub is_published: bool,
    /// The recorder continues this timeline. Only the last can be open, and none is opened again.
    pub is_open: bool,
    /// The timeline's last revision when the service started, until a listing has compared it with the store.
    pub unchecked_after: Option<i64>,
}

impl OwnTimeline {
    pub fn id(&self) -> TimelineId {
        self.origin.timeline
    }

    /// The first revision that has not gone to the store, given the segments that wait in the `spool`.
    pub fn first_unsent(&self, spool: &[Segment]) -> i64 {
        let waiting = spool.iter().find(|segment| segment.timeline == self.id());
        waiting.map_or(self.end + 1, |segment| segment.first.revision)
    }
}

/// What was the newest in the store at one time. Landmarks show what the window needs without trusting a wall clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
struct Landmark {
    at: ServiceTime,
    timeline: TimelineId,
    /// The last full backup of that timeline's history.
    full: Full,
}

/// A landmark is stored as an array, which the derived `Deserialize` reads in the order of the fields.
impl Serialize for Landmark {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (self.at, self.timeline, self.full).serialize(serializer)
    }
}

/// What the service knows about one store. It is forgotten when the settings name another.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct KnownStore {
    /// The store's location and this application's folder in it.
    place: String,
    /// The store's oldest full backup. Retention deletes that only once there is a later one.
    pub oldest: Option<Full>,
    /// The store's newest full backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub newest: Option<Full>,
    /// Whether the store already had backups when this unit first listed it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) had_backups: Option<bool>,
    /// The landmarks, oldest first.
    landmarks: Vec<Landmark>,
    /// When the next round of reading back begins.
    #[serde(rename = "read-back-s")]
    pub read_back_due: ServiceTime,
    /// The last object that was read back, while a round is under way.
    pub read_until: Option<(TimelineId, Point)>,
    /// The last complete listing's warning about losses, or about backups that were left in a previous store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) losses: Option<LastingTrouble>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) pause: Option<Pause>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) limits: Option<RecentLimits>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) last_trim: Option<Trim>,
    /// How many files the built-in store had when its disk became short of inodes, for as long as that lasts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) files_allowed: Option<u64>,
    /// The options with which the service last started. Unlike the other fields, this one outlasts a change of store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) retention: Option<Retention>,
}

impl SavedState {
    /// Adapts the saved state when the service starts: forgets what no longer holds after a boot, or for another store,
    /// cluster or era.
    pub fn resume(&mut self, settings: &Settings, boot: &str, now: ClockReading) {
        let has_booted = self.boot != boot;
        if has_booted {
            // A container's uptime is that of its host, so it says nothing about the time that has passed.
            self.boot = boot.to_owned();
            self.uptime = now.uptime;
            self.clocks = Clocks::default();
            self.lived_ms += 1000;
        }
        self.tick(now);
        let is_other_store = self.store.place != place(settings);
        let access = StoreAccess::resume(self.store_access.take(), settings, !is_other_store);
        let is_unlisted = !access.is_listed();
        self.store_access = Some(access);
        if is_other_store {
            self.remember_previous_store(settings);
            self.store = KnownStore {
                place: place(settings),
                read_back_due: ServiceTime::MAX,
                retention: self.store.retention,
                ..KnownStore::default()
            };
        }
        // While the change log was off, a full backup alone confirmed that the store was up to date.
        let resumes_log =
            settings.has_log() && self.store.retention.is_some_and(|last| last.log_window_s == 0);
        self.follow_retention(settings.retention());
        self.store.read_back_due = self.store.read_back_due.min(self.next_read_back(settings));
        let cluster = Some((settings.cluster, settings.era));
        let is_other = self.cluster != cluster || is_other_store;
        self.cluster = cluster;
        if is_other {
            self.lag = Lag::default();
            self.reversion = None;
        }
        if has_booted || is_other || resumes_log || is_unlisted {
            self.lag.doubt(self.now());
        }
        for own in &mut self.own_timelines {
            own.unchecked_after.get_or_insert(own.end);
        }
    }

    /// Why the built-in store is paused, if it is.
    pub(crate) fn shortage(&self) -> Option<Shortage> {
        match self.store.pause? {
            Pause::Active(shortage) => Some(shortage),
            Pause::CatchingUp => None,
        }
    }

    /// Whether the built-in store records nothing at present, for lack of space.
    pub fn is_paused(&self) -> bool {
        self.shortage().is_some()
    }

    /// Whether the built-in store is paused, or still lacks the writes from a pause.
    pub fn was_paused(&self) -> bool {
        self.store.pause.is_some()
    }

    fn remember_previous_store(&mut self, settings: &Settings) {
        // Another store's backups do not belong on each unit's root disk.
        if settings.location.is_built_in() {
            self.previous_stores.clear();
            return;
        }
        self.previous_stores.retain(|store| store.location != settings.location.to_string());
        let Some(location) = self.store.place.strip_suffix(&format!(" {}", settings.source)) else { return };
        // Earlier versions saved only the oldest backup.
        let uncopied = self.store.newest.or(self.store.oldest);
        if uncopied.is_some() {
            let location = location.to_owned();
            self.previous_stores.push(PreviousStore {
                location,
                left_at: self.now(),
                uncopied,
                last_revision: None,
            });
        }
    }

    pub fn tick(&mut self, now: ClockReading) {
        self.lived_ms += now.uptime.since(self.uptime).as_millis() as u64;
        self.uptime = now.uptime;
        self.clocks.tick(now);
    }

    pub fn now(&self) -> ServiceTime {
        ServiceTime::from_secs(self.lived_ms / 1000)
    }

    /// What a clock that shows `wall` now shows at the service time `at`, if the machine is never off in between.
    pub(super) fn wall_time(&self, at: ServiceTime, wall: Timestamp) -> Timestamp {
        wall + at.since(ServiceTime::ZERO) - Duration::from_millis(self.lived_ms)
    }

    /// The present time, for an action that has read this saved state from its file.
    pub fn time(&self, boot: &str, now: ClockReading) -> TimeRange {
        if self.boot == boot { self.clocks.time(now) } else { Clocks::default().time(now) }
    }

    /// When the next round of reading back is due if one begins now: after three quarters of the
    /// window. Every object stays for a whole window, so that round still finds it.
    pub fn next_read_back(&self, settings: &Settings) -> ServiceTime {
        self.now() + self.kept_window(settings) * 3 / 4
    }

    /// The latest era that this unit knows to be its own, from its settings or its last timeline.
    pub fn era(&self, settings: &Settings) -> u32 {
        self.last.and_then(|last| last.era).unwrap_or(0).max(settings.era)
    }

    /// The highest timeline number that this unit has seen, or that is in `source`.
    pub fn highest_number(&self, source: &Source) -> u32 {
        source.timelines.iter().map(|timeline| timeline.id.number).fold(self.number, u32::max)
    }

    /// Whether this store has lost all backups that this unit knew, and has no later one.
    pub fn misses_backups(&self, settings: &Settings, source: &Source) -> bool {
        if source.is_lost || self.store.place != place(settings) {
            return false;
        }
        self.store.oldest.is_some_and(|oldest| !source.fulls().any(|full| *full >= oldest))
    }

    /// Notes that `timeline` is the newest now and `full` the last full backup of its history, and drops the landmarks
    /// that the window no longer needs.
    pub fn note_landmark(&mut self, timeline: TimelineId, full: Full, window: Duration) {
        let now = self.now();
        let landmarks = &mut self.store.landmarks;
        if landmarks.last().is_none_or(|last| last.timeline != timeline || last.full != full) {
            // The latest backup always gets a landmark, so that a shorter window can take effect immediately.
            if matches!(landmarks[..], [.., previous, _] if now < previous.at + window / LANDMARKS) {
                landmarks.pop();
            }
            landmarks.push(Landmark { at: now, timeline, full });
        }
        let old = landmarks.iter().take_while(|landmark| landmark.at + window < now).count();
        landmarks.drain(..old.saturating_sub(1));
    }

    /// Forgets all landmarks if the store has lost the last one's backup. New timelines in such a store may sort before
    /// those of the landmarks, and retention would take them for expired.
    pub fn forget_lost_landmarks(&mut self, source: &Source) {
        let Some(last) = self.store.landmarks.last() else { return };
        if !source.fulls().any(|full| (full.timeline, full.id) == (last.full.timeline, last.full.id)) {
            self.store.landmarks.clear();
        }
    }

    /// The earliest full backup that the change log's window is known to need.
    pub fn first_landmark(&self) -> Option<Full> {
        self.store.landmarks.first().map(|landmark| landmark.full)
    }

    /// Where a window of this length begins according to the landmarks.
    pub fn window(&self, window: Duration) -> Window {
        if window.is_zero() {
            return Window::Off;
        }
        match self.store.landmarks.iter().rfind(|landmark| landmark.at + window < self.now()) {
            Some(landmark) => Window::Since(landmark.timeline, landmark.full.id),
            None => Window::Unknown,
        }
    }
}

fn place(settings: &Settings) -> String {
    format!("{} {}", settings.location, settings.source)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::catalog::tests::{id, timeline};

    #[test]
    fn a_file_of_an_earlier_revision_is_written_back_unchanged() {
        let full = timeline(id(1), &[5], &[]).fulls[0];
        let file = json!({
            "boot": "b", "up-ms": 1, "lived-ms": 2,
            "clocks": {"others": [-3], "believed": [4, 5]},
            "lag": {
                "sightings": [{"revision": 6, "since_s": 7, "until_s": 8, "until_ms": 9}],
                "confirmed_s": 10, "is_confirmed": true, "stored": 11, "judged_s": 12,
            },
            "runs": [{
                "origin": {
                    "timeline": id(1), "tip": {"revision": 13, "fingerprint": 14},
                    "at_ms": 15, "parent": null, "link": "Follows",
                },
                "end": 16, "is-published": true, "is-open": true, "unchecked-after": 17,
            }],
            "cluster": null, "position": null, "dead-end": null, "last": null, "number": 18,
            "store": {
                "place": "p", "oldest": full, "landmarks": [[19, id(1), full]],
                "read-back-s": 20, "read-until": [id(1), {"revision": 21, "at_ms": 22}],
            },
        });
        let saved: SavedState = serde_json::from_str(&file.to_string()).unwrap();
        assert_eq!(json!(saved), file);
    }
}
