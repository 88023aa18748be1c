//! What the service of a unit remembers across restarts and boots. Pure.

use etcd_charm_ports::etcd::ClusterId;
use etcd_charm_rules::world::backups::Settings;
use serde::{Deserialize, Serialize};

use super::clocks::{Clocks, Moment, Time};
use super::lag::Lag;
use crate::catalog::Source;
use crate::catalog::retention::Window;
use crate::format::names::{Full, Origin, Point, TimelineId, Tip};

/// The window of the change log has at most this many landmarks, so retention deletes up to a hundredth of a window
/// late.
const LANDMARKS: u64 = 100;

/// The state of the backup service that is saved in a file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct SavedState {
    /// The id of the machine's boot at the last tick.
    boot: String,
    /// The machine's uptime at the last tick.
    up_ms: u64,
    /// The uptime that has passed since the service first started, added up over all boots.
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

/// What the service knows about one store. It is forgotten when the settings name another.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct KnownStore {
    /// The store's location and this application's folder in it.
    place: String,
    /// The store's oldest full backup. Retention deletes that only once there is a later one.
    pub oldest: Option<Full>,
    /// Each landmark is a time in lived seconds, the timeline that was then the newest, and the last full backup of its
    /// history; oldest first. They show what the window needs without trusting a wall clock.
    landmarks: Vec<(u64, TimelineId, Full)>,
    /// When the next round of reading back begins, in lived seconds.
    pub read_back_s: u64,
    /// The last object that was read back, while a round is under way.
    pub read_until: Option<(TimelineId, Point)>,
}

impl SavedState {
    /// Adapts the saved state when the service starts: forgets what no longer holds after a boot, or for another store,
    /// cluster or era.
    pub fn wake(&mut self, settings: &Settings, boot: &str, now: Moment) {
        let has_booted = self.boot != boot;
        if has_booted {
            // A container's uptime is that of its host, so it says nothing about the time that has passed.
            (self.boot, self.up_ms, self.clocks) = (boot.to_owned(), now.up_ms, Clocks::default());
            self.lived_ms += 1000;
        }
        self.tick(now);
        let is_other_store = self.store.place != place(settings);
        if is_other_store {
            self.store =
                KnownStore { place: place(settings), read_back_s: u64::MAX, ..KnownStore::default() };
        }
        self.store.read_back_s = self.store.read_back_s.min(self.next_read_back_s(settings));
        let cluster = (settings.cluster, settings.era);
        let is_other = self.cluster.replace(cluster) != Some(cluster) || is_other_store;
        if is_other {
            self.lag = Lag::default();
        }
        if has_booted || is_other {
            self.lag.doubt(self.lived_s());
        }
        self.own_timelines
            .iter_mut()
            .for_each(|mine| mine.unchecked_after = mine.unchecked_after.or(Some(mine.end)));
    }

    pub fn tick(&mut self, now: Moment) {
        self.lived_ms += now.up_ms.saturating_sub(self.up_ms);
        self.up_ms = now.up_ms;
        self.clocks.tick(now);
    }

    /// The service's age in seconds, over all boots of its machine. At least so much time has really passed.
    pub fn lived_s(&self) -> u64 {
        self.lived_ms / 1000
    }

    /// The present time, for an action that has read this saved state from its file.
    pub fn time(&self, boot: &str, now: Moment) -> Time {
        if self.boot == boot { self.clocks.time(now) } else { Clocks::default().time(now) }
    }

    /// When the next round of reading back is due if one begins now, in lived seconds: after three quarters of the
    /// window. Every object stays for a whole window, so that round still finds it.
    pub fn next_read_back_s(&self, settings: &Settings) -> u64 {
        self.lived_s() + settings.log_window_s * 3 / 4
    }

    /// The latest era that this unit knows to be its own, from its settings or its last timeline.
    pub fn era(&self, settings: &Settings) -> u32 {
        self.last.and_then(|last| last.era).unwrap_or(0).max(settings.era)
    }

    /// Whether this store has lost all backups that this unit knew, and has no later one.
    pub fn misses_backups(&self, settings: &Settings, source: &Source) -> bool {
        let oldest = self.store.oldest.filter(|_| self.store.place == place(settings) && !source.is_lost);
        oldest.is_some_and(|oldest| !source.fulls().any(|full| *full >= oldest))
    }

    /// Notes that `timeline` is the newest now and `full` the last full backup of its history, and drops the landmarks
    /// that the window no longer needs.
    pub fn note_landmark(&mut self, timeline: TimelineId, full: Full, window_s: u64) {
        let (now_s, landmarks) = (self.lived_s(), &mut self.store.landmarks);
        let is_new =
            |&(at_s, id, point): &_| (id, point) != (timeline, full) && now_s >= at_s + window_s / LANDMARKS;
        if landmarks.last().is_none_or(is_new) {
            landmarks.push((now_s, timeline, full));
        }
        let old = landmarks.iter().take_while(|(at_s, ..)| at_s + window_s < now_s).count();
        landmarks.drain(..old.saturating_sub(1));
    }

    /// Forgets all landmarks if the store has lost the last one's backup. New timelines in such a store may sort before
    /// those of the landmarks, and retention would take them for expired.
    pub fn forget_lost_landmarks(&mut self, source: &Source) {
        if self.store.landmarks.last().is_some_and(|(.., last)| !source.fulls().any(|full| full == last)) {
            self.store.landmarks.clear();
        }
    }

    /// The earliest full backup that the change log's window is known to need.
    pub fn first_landmark(&self) -> Option<Full> {
        self.store.landmarks.first().map(|(.., full)| *full)
    }

    /// Where a window of `window_s` seconds begins according to the landmarks.
    pub fn window(&self, window_s: u64) -> Window {
        match self.store.landmarks.iter().rfind(|(at_s, ..)| at_s + window_s < self.lived_s()) {
            _ if window_s == 0 => Window::Off,
            Some(&(_, timeline, full)) => Window::Since(timeline, full.id),
            None => Window::Unknown,
        }
    }
}

fn place(settings: &Settings) -> String {
    format!("{} {}", settings.location, settings.source)
}
