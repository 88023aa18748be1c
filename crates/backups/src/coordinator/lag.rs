//! When the cluster had which revision, and for how long the store has lacked one. Pure.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::time::{ServiceTime, Timestamp};

/// The most sightings that are kept. Beyond that, the older ones are merged in pairs.
const SIGHTINGS_MAX: usize = 64;

/// Without a read for this long, the member or the service has been away.
const AWAY_AFTER: Duration = Duration::from_secs(60);

/// Linearizable reads that have all returned one revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Sighting {
    revision: i64,
    /// When the first of these reads was sent.
    #[serde(rename = "since_s")]
    since: ServiceTime,
    /// When the last of these reads was sent. No later revision had happened by then.
    #[serde(rename = "until_s")]
    until: ServiceTime,
    /// The earliest that the wall time can have been at `until`.
    #[serde(rename = "until_ms")]
    until_wall: Timestamp,
}

/// How far the store is behind the cluster, judged from the member's answers and the listings of the store.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lag {
    /// The revisions that the cluster was seen at, in order, from the last one that the store had.
    sightings: Vec<Sighting>,
    /// If `is_confirmed`, every write before this time was in the store. Otherwise, nothing has been known since this
    /// time.
    #[serde(rename = "confirmed_s")]
    confirmed_at: ServiceTime,
    is_confirmed: bool,
    /// The last revision that the store had.
    stored: i64,
    /// When the store was last found to have no more than `stored`.
    #[serde(rename = "judged_s")]
    judged_at: ServiceTime,
}

impl Lag {
    /// Notes that a read has returned `revision`. It was sent `at` that time, and no earlier than `wall`.
    pub fn saw(&mut self, revision: i64, at: ServiceTime, wall: Timestamp) {
        // Nobody has seen what the store lacked while the member or the service was away, so that time does not count.
        let away = self.sightings.last().map_or(Duration::ZERO, |last| at.since(last.until));
        if away > AWAY_AFTER {
            for sighting in &mut self.sightings {
                sighting.since = sighting.since + away;
            }
        }
        // A lower revision than before means that the cluster was set back.
        self.sightings.retain(|sighting| sighting.revision <= revision);
        let same = self.sightings.pop_if(|last| last.revision == revision);
        let since = same.map_or(at, |same| same.since);
        self.sightings.push(Sighting { revision, since, until: at, until_wall: wall });
        if self.sightings.len() > SIGHTINGS_MAX {
            self.merge_older_sightings();
        }
    }

    /// Merges the older half in pairs, except for the first sighting, which is of what the store has.
    fn merge_older_sightings(&mut self) {
        let recent = self.sightings.split_off(SIGHTINGS_MAX / 2);
        let older = self.sightings.split_off(1);
        for pair in older.chunks(2) {
            self.sightings.push(Sighting { since: pair[0].since, ..pair[pair.len() - 1] });
        }
        self.sightings.extend(recent);
    }

    /// A time at which this revision had not happened yet; zero if none is known. `wall` is the earliest that the wall
    /// time can be `now`.
    pub fn time_before(&self, revision: i64, now: ServiceTime, wall: Timestamp) -> Timestamp {
        let earlier = self.sightings.iter().rfind(|sighting| sighting.revision < revision);
        let Some(earlier) = earlier else { return Timestamp::ZERO };
        // Service time counts whole seconds.
        let least_age = now.since(earlier.until).saturating_sub(Duration::from_secs(1));
        // The clock that dated the sighting may have been set back since.
        earlier.until_wall.min(wall - least_age)
    }

    /// The revision that the last read has returned.
    pub fn revision(&self) -> Option<i64> {
        self.sightings.last().map(|sighting| sighting.revision)
    }

    /// Since when the cluster is known to have been beyond this revision.
    pub fn beyond_since(&self, revision: i64) -> Option<ServiceTime> {
        self.sightings.iter().find(|sighting| sighting.revision > revision).map(|sighting| sighting.since)
    }

    /// Notes that a listing that began `at` that time has found the cluster's history in the store, up to the revision
    /// `stored`.
    pub fn confirm(&mut self, stored: i64, at: ServiceTime) {
        // If the store has lost revisions, it is known to lack them only from now on.
        if stored < self.stored
            && let Some(first) = self.sightings.first_mut()
        {
            first.since = at;
        }
        self.stored = stored;
        self.judged_at = at;
        let Some(place) = self.sightings.iter().rposition(|sighting| sighting.revision <= stored) else {
            return;
        };
        self.sightings.drain(..place);
        let until = self.sightings[0].until.min(at);
        if until >= self.confirmed_at {
            self.confirmed_at = until;
            self.is_confirmed = true;
        }
    }

    /// Notes that a listing has failed, so the store counts as having no more than before.
    pub fn fail(&mut self, now: ServiceTime) {
        self.judged_at = now;
    }

    /// Withdraws the last confirmation, because the machine was off, or the store or the cluster is another one.
    pub fn doubt(&mut self, now: ServiceTime) {
        self.confirmed_at = now;
        self.is_confirmed = false;
    }

    /// The longest time for which the store can have lacked a write; `None` before the first confirmation.
    pub fn at_most(&self, now: ServiceTime) -> Option<Duration> {
        self.is_confirmed.then(|| self.unconfirmed_for(now))
    }

    /// For how long nothing has been confirmed.
    pub fn unconfirmed_for(&self, now: ServiceTime) -> Duration {
        now.since(self.confirmed_at)
    }

    /// For how long the store is known to have lacked a write, as of the last listing.
    pub fn at_least(&self) -> Duration {
        self.beyond_since(self.stored).map_or(Duration::ZERO, |since| self.judged_at.since(since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lag_is_the_age_of_the_oldest_missing_write_however_many_arrive() {
        let at = ServiceTime::from_secs;
        let seconds = Duration::from_secs;
        let mut lag = Lag::default();
        for second in 1..=1000 {
            lag.saw(second as i64, at(second), Timestamp::from_secs(second));
        }
        assert_eq!(lag.at_most(at(1000)), None);
        let before = |wall_s| lag.time_before(990, at(1000), Timestamp::from_secs(wall_s)).as_secs();
        assert_eq!([1000, 5000, 500].map(before), [989, 989, 490]);
        lag.confirm(1, at(1000));
        assert_eq!(lag.at_least(), seconds(998));
        assert_eq!(lag.at_most(at(1000)), Some(seconds(999)));
        lag.confirm(500, at(1000));
        assert!(lag.at_most(at(1000)) >= Some(seconds(500)));
        assert!(lag.sightings.len() <= SIGHTINGS_MAX);
        lag.saw(1000, at(5000), Timestamp::ZERO);
        lag.confirm(1000, at(5000));
        assert_eq!(lag.at_least(), Duration::ZERO, "an idle cluster is not behind");
        assert_eq!(lag.at_most(at(5010)), Some(seconds(10)));
    }
}
