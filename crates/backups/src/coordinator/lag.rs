//! When the cluster had which revision, and for how long the store has lacked one. Pure.
//!
//! Seconds are those that the service has [lived](crate::coordinator::saved_state::SavedState::lived_s), which no clock can change.

use serde::{Deserialize, Serialize};

/// The most sightings that are kept. Beyond that, the older ones are merged in pairs.
const SIGHTINGS_MAX: usize = 64;

/// Without a read for this many seconds, the member or the service has been away.
const AWAY_S: u64 = 60;

/// Linearizable reads that have all returned one revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Sighting {
    revision: i64,
    /// When the first of these reads was sent.
    since_s: u64,
    /// When the last of these reads was sent. No later revision had happened by then.
    until_s: u64,
    /// The time `until_s` in milliseconds since 1970.
    until_ms: u64,
}

/// How far the store is behind the cluster, judged from the member's answers and the listings of the store.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lag {
    /// The revisions that the cluster was seen at, in order, from the last one that the store had.
    sightings: Vec<Sighting>,
    /// If `is_confirmed`, every write before this time was in the store. Otherwise, nothing has been known since this
    /// time.
    confirmed_s: u64,
    is_confirmed: bool,
    /// The last revision that the store had.
    stored: i64,
    /// When the store was last found to have no more than `stored`.
    judged_s: u64,
}

impl Lag {
    /// Notes that a read has returned `revision`. It was sent at `until_s`, which is `until_ms` since 1970.
    pub fn saw(&mut self, revision: i64, until_s: u64, until_ms: u64) {
        // Nobody has seen what the store lacked while the member or the service was away, so that time does not count.
        let away_s = self.sightings.last().map_or(0, |last| until_s.saturating_sub(last.until_s));
        if away_s > AWAY_S {
            self.sightings.iter_mut().for_each(|sighting| sighting.since_s += away_s);
        }
        // A lower revision than before: the cluster was set back.
        self.sightings.retain(|sighting| sighting.revision <= revision);
        let same = self.sightings.pop_if(|last| last.revision == revision);
        let since_s = same.map_or(until_s, |it| it.since_s);
        self.sightings.push(Sighting { revision, since_s, until_s, until_ms });
        if self.sightings.len() > SIGHTINGS_MAX {
            let recent = self.sightings.split_off(SIGHTINGS_MAX / 2);
            let merged = |pair: &[Sighting]| Sighting { since_s: pair[0].since_s, ..pair[pair.len() - 1] };
            let older = self.sightings[1..].chunks(2).map(merged);
            self.sightings = self.sightings.first().copied().into_iter().chain(older).chain(recent).collect();
        }
    }

    /// A time at which this revision had not happened yet, in milliseconds since 1970; 0 if none is known.
    pub fn after_ms(&self, revision: i64) -> u64 {
        self.sightings.iter().rfind(|sighting| sighting.revision < revision).map_or(0, |it| it.until_ms)
    }

    /// Since when the cluster is known to have been beyond this revision.
    pub fn beyond_since_s(&self, revision: i64) -> Option<u64> {
        self.sightings.iter().find(|sighting| sighting.revision > revision).map(|sighting| sighting.since_s)
    }

    /// Notes that a listing that began at `at_s` has found the cluster's history in the store, up to the revision
    /// `stored`.
    pub fn confirm(&mut self, stored: i64, at_s: u64) {
        // If the store has lost revisions, it is known to lack them only from now on.
        if let Some(first) = self.sightings.first_mut().filter(|_| stored < self.stored) {
            first.since_s = at_s;
        }
        (self.stored, self.judged_s) = (stored, at_s);
        let Some(place) = self.sightings.iter().rposition(|sighting| sighting.revision <= stored) else {
            return;
        };
        self.sightings.drain(..place);
        let until_s = self.sightings[0].until_s.min(at_s);
        if until_s >= self.confirmed_s {
            (self.confirmed_s, self.is_confirmed) = (until_s, true);
        }
    }

    /// Notes that a listing has failed, so the store counts as having no more than before.
    pub fn fail(&mut self, now_s: u64) {
        self.judged_s = now_s;
    }

    /// Withdraws the last confirmation, because the machine was off, or the store or the cluster is another one.
    pub fn doubt(&mut self, now_s: u64) {
        (self.confirmed_s, self.is_confirmed) = (now_s, false);
    }

    /// The most seconds for which the store can have lacked a write; `None` before the first confirmation.
    pub fn at_most_s(&self, now_s: u64) -> Option<u64> {
        self.is_confirmed.then(|| self.unconfirmed_s(now_s))
    }

    /// For how many seconds nothing has been confirmed.
    pub fn unconfirmed_s(&self, now_s: u64) -> u64 {
        now_s.saturating_sub(self.confirmed_s)
    }

    /// The seconds for which the store is known to have lacked a write, as of the last listing; 0 if it lacks none.
    pub fn at_least_s(&self) -> u64 {
        self.beyond_since_s(self.stored).map_or(0, |since_s| self.judged_s.saturating_sub(since_s))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lag_is_the_age_of_the_oldest_missing_write_however_many_arrive() {
        let mut lag = Lag::default();
        (1..=1000).for_each(|second| lag.saw(second, second as u64, second as u64 * 1000));
        assert_eq!((lag.at_most_s(1000), lag.after_ms(990)), (None, 989_000));
        lag.confirm(1, 1000);
        assert_eq!((lag.at_least_s(), lag.at_most_s(1000)), (998, Some(999)));
        lag.confirm(500, 1000);
        assert!(lag.at_most_s(1000) >= Some(500) && lag.sightings.len() <= SIGHTINGS_MAX);
        lag.saw(1000, 5000, 0);
        lag.confirm(1000, 5000);
        assert_eq!((lag.at_least_s(), lag.at_most_s(5010)), (0, Some(10)), "an idle cluster is not behind");
    }
}
