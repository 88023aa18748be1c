//! What time it is, given that this machine's clock may be wrong. Pure.
//!
//! Every clock is kept as its distance from this machine's uptime, which never jumps. The clocks of the other voters
//! can outvote this machine's. A lone member has only its own clock as it was before a jump.

use serde::{Deserialize, Serialize};

/// Two clocks agree if they differ by at most this many milliseconds. The other voters tell their time in whole
/// seconds.
const AGREED_MS: u64 = 3000;
/// After this many milliseconds a member believes its clock after a jump, if no two clocks agree.
const DOUBTED_MS: u64 = 3_600_000;

/// What this machine's two clocks show.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Moment {
    /// Milliseconds since the machine has booted.
    pub up_ms: u64,
    /// Milliseconds since 1970.
    pub wall_ms: u64,
}

/// The earliest and the latest that the true time can be, in milliseconds since 1970. They are the same unless clocks
/// disagree and no two of them agree.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Time {
    pub earliest_ms: u64,
    pub latest_ms: u64,
}

/// The clocks that this unit knows, each as milliseconds ahead of its uptime. They hold until the next boot.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clocks {
    /// The clocks of the other voters that have answered.
    others: Vec<i64>,
    /// The clock that was last believed, and the uptime at which it was.
    believed: Option<(i64, u64)>,
}

impl Moment {
    fn clock(self) -> i64 {
        self.wall_ms.cast_signed() - self.up_ms.cast_signed()
    }
}

fn agree(one: i64, other: i64) -> bool {
    one.abs_diff(other) <= AGREED_MS
}

impl Clocks {
    /// Takes note of the other voters' times, each with this machine's uptime at which it was told.
    pub fn compare(&mut self, others: impl IntoIterator<Item = Moment>) {
        self.others = others.into_iter().map(Moment::clock).collect();
    }

    /// Updates the believed clock: one that two voters agree on, or else this machine's unless it has jumped within the
    /// last hour.
    pub fn tick(&mut self, now: Moment) {
        let is_doubted =
            |(before, since_ms)| !agree(before, now.clock()) && now.up_ms < since_ms + DOUBTED_MS;
        match self.majority(now) {
            Some(clock) => self.believed = Some((clock, now.up_ms)),
            None if self.believed.is_some_and(is_doubted) => {}
            None => self.believed = Some((now.clock(), now.up_ms)),
        }
    }

    /// A clock with which a second one agrees, this machine's first.
    fn majority(&self, now: Moment) -> Option<i64> {
        let all = || std::iter::once(now.clock()).chain(self.others.iter().copied());
        all().find(|clock| all().filter(|other| agree(*clock, *other)).count() > 1)
    }

    /// The time of a clock that two voters agree on, or else the range of all known clocks.
    pub fn time(&self, now: Moment) -> Time {
        let believed = self.believed.map(|(clock, _)| clock).filter(|clock| !agree(*clock, now.clock()));
        let rivals = self.others.iter().copied().chain(believed);
        let (mut earliest, mut latest) = (now.clock(), now.clock());
        match self.majority(now) {
            Some(clock) => (earliest, latest) = (clock, clock),
            None => rivals.for_each(|clock| (earliest, latest) = (earliest.min(clock), latest.max(clock))),
        }
        let at = |clock| now.up_ms.saturating_add_signed(clock);
        Time { earliest_ms: at(earliest), latest_ms: at(latest) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(up_s: u64, wall_s: u64) -> Moment {
        Moment { up_ms: up_s * 1000, wall_ms: wall_s * 1000 }
    }

    fn time(clocks: &mut Clocks, now: Moment) -> (u64, u64) {
        clocks.tick(now);
        let Time { earliest_ms, latest_ms } = clocks.time(now);
        (earliest_ms / 1000, latest_ms / 1000)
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
        let times = [at(0, 9000), at(10, 510), at(20, 9020), at(30, 530), at(3620, 4120)]
            .map(|now| time(&mut clocks, now));
        assert_eq!(times, [(9000, 9000), (510, 9010), (9020, 9020), (530, 9030), (4120, 4120)]);
    }
}
