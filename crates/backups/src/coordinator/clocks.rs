//! What time it is, given that this machine's clock may be wrong. Pure.
//!
//! Every clock is kept as its distance from this machine's uptime, which never jumps. The clocks of the other voters
//! can outvote this machine's. A lone member has only its own clock as it was before a jump.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::time::{Timestamp, Uptime};

/// Two clocks agree if they differ by at most this. The other voters tell their time in whole seconds.
const TOLERANCE: Duration = Duration::from_secs(3);
/// For how long a member doubts its clock after a jump, if no two clocks agree.
const DOUBTED_FOR: Duration = Duration::from_hours(1);

/// What a wall clock shows at one uptime of this machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClockReading {
    pub uptime: Uptime,
    pub wall: Timestamp,
}

/// The earliest and the latest that a true time can be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimeRange {
    pub earliest: Timestamp,
    pub latest: Timestamp,
}

/// A wall clock, as milliseconds ahead of this machine's uptime.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
struct Clock(i64);

impl Clock {
    fn of(reading: ClockReading) -> Clock {
        Clock(reading.wall.as_millis().cast_signed() - reading.uptime.as_millis().cast_signed())
    }

    fn at(self, uptime: Uptime) -> Timestamp {
        Timestamp::from_millis(uptime.as_millis().saturating_add_signed(self.0))
    }

    fn agrees_with(self, other: Clock) -> bool {
        Duration::from_millis(self.0.abs_diff(other.0)) <= TOLERANCE
    }
}

/// The clocks that this unit knows. They hold until the next boot.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clocks {
    /// The clocks of the other voters that have answered.
    others: Vec<Clock>,
    /// The clock that was last believed, and when it was. That time is only part of the stored format.
    believed: Option<(Clock, Uptime)>,
    /// When this machine's clock was first seen to differ from that one, which may be long after the jump.
    #[serde(rename = "doubted-ms", skip_serializing_if = "Option::is_none")]
    doubted_since: Option<Uptime>,
}

impl Clocks {
    /// Takes note of the other voters' times.
    pub fn compare(&mut self, others: impl IntoIterator<Item = ClockReading>) {
        self.others = others.into_iter().map(Clock::of).collect();
    }

    /// If this machine's clock has jumped, forgets the voters' clocks that would confirm it. They were read before the
    /// jump, and may have been corrected since.
    pub fn check_for_jump(&mut self, before: ClockReading, now: ClockReading) {
        let own = Clock::of(now);
        if !own.agrees_with(Clock::of(before)) {
            self.others.retain(|other| !other.agrees_with(own));
        }
    }

    /// Updates the believed clock: one that two voters agree on, or else this machine's unless a jump of it was noticed
    /// within the last hour.
    pub fn tick(&mut self, now: ClockReading) {
        let own = Clock::of(now);
        let majority = self.majority(own);
        let has_jumped = self.believed.is_some_and(|(clock, _)| !clock.agrees_with(own));
        let noticed_at = self.doubted_since.take().unwrap_or(now.uptime);
        if majority.is_none() && has_jumped && now.uptime < noticed_at + DOUBTED_FOR {
            self.doubted_since = Some(noticed_at);
        } else {
            self.believed = Some((majority.unwrap_or(own), now.uptime));
        }
    }

    /// A clock with which a second one agrees, this machine's first.
    fn majority(&self, own: Clock) -> Option<Clock> {
        let all = std::iter::once(own).chain(self.others.iter().copied());
        all.clone().find(|clock| {
            let agreeing = all.clone().filter(|other| clock.agrees_with(*other));
            agreeing.count() > 1
        })
    }

    /// The time of a clock that two voters agree on, or else the range of all known clocks.
    pub fn time(&self, now: ClockReading) -> TimeRange {
        let own = Clock::of(now);
        if let Some(clock) = self.majority(own) {
            let time = clock.at(now.uptime);
            return TimeRange { earliest: time, latest: time };
        }
        let before_jump = self.believed.map(|(clock, _)| clock).filter(|clock| !clock.agrees_with(own));
        let mut range = TimeRange { earliest: now.wall, latest: now.wall };
        for clock in self.others.iter().chain(&before_jump) {
            let time = clock.at(now.uptime);
            range.earliest = range.earliest.min(time);
            range.latest = range.latest.max(time);
        }
        range
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(up_s: u64, wall_s: u64) -> ClockReading {
        ClockReading { uptime: Uptime::from_millis(up_s * 1000), wall: Timestamp::from_secs(wall_s) }
    }

    fn time(clocks: &mut Clocks, now: ClockReading) -> (u64, u64) {
        clocks.tick(now);
        let time = clocks.time(now);
        (time.earliest.as_secs(), time.latest.as_secs())
    }

    #[test]
    fn two_voters_outvote_a_third_and_one_only_casts_doubt() {
        let with = |others: &[u64]| {
            let mut clocks = Clocks::default();
            clocks.compare(others.iter().map(|wall_s| at(0, *wall_s)));
            time(&mut clocks, at(10, 9010))
        };
        assert_eq!(
            [with(&[9002, 50]), with(&[500, 501]), with(&[500])],
            [(9010, 9010), (510, 510), (510, 9010)]
        );
    }

    #[test]
    fn a_lone_member_doubts_its_clock_for_an_hour_after_a_jump() {
        let mut clocks = Clocks::default();
        let times = [at(0, 9000), at(10, 510), at(20, 9020), at(30, 530), at(3630, 4130)]
            .map(|now| time(&mut clocks, now));
        assert_eq!(times, [(9000, 9000), (510, 9010), (9020, 9020), (530, 9030), (4130, 4130)]);
    }
}
