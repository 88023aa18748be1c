//! Which times a wrong clock has made unknowable. All others are judged strictly, before and after.

use std::ops::RangeInclusive;

use super::DOUBT;
use crate::simulation::faults::Fault;
use crate::simulation::service::Service;
use crate::simulation::stage::{HOUR, Stage};
use crate::time::Timestamp;

#[derive(Default)]
pub struct WrongClocks {
    /// The times at which a unit may have gone by a wrong clock, in order.
    misled_at: Vec<Timestamp>,
    /// Since when some clock has been wrong, while one is.
    wrong_since: Option<Timestamp>,
    /// The latest time, true or shown, at which a clock was wrong or a lone member noticed its correction.
    wrong_until: Timestamp,
    /// When a wrong clock was last believed.
    believed_at: Timestamp,
    /// The times between the true and the shown one, whenever a wrong clock was believed.
    blurred: Vec<RangeInclusive<Timestamp>>,
    /// Those of `blurred` in which the clock was ahead, so that each begins with the true time.
    ahead: Vec<RangeInclusive<Timestamp>>,
}

impl WrongClocks {
    pub fn note(&mut self, stage: &Stage, services: &[Service], fault: Fault) {
        match fault {
            Fault::Clock(..) => self.wrong_since = self.wrong_since.or(Some(stage.now)),
            // The action has only what the service has found out about the clocks since the machine has booted.
            Fault::CreateBackup(unit) if stage.machines[unit].skew_ms != 0 => {
                self.watch_unit(stage, unit, !self.has_seen_jump(stage, &services[unit]));
            }
            // A service that is stopped leaves the action a clock of any age.
            Fault::CreateBackup(_) if !self.misled_at.is_empty() => self.misled_at.push(stage.now),
            _ => {}
        }
    }

    /// A lone member can doubt its clock only if it has seen it jump, and not for ever.
    pub fn watch(&mut self, stage: &Stage, services: &[Service]) {
        self.watch_corrections(stage, services);
        let Some(unit) = stage.machines.iter().position(|machine| machine.skew_ms != 0) else {
            self.wrong_since = None;
            return;
        };
        let is_recent = self.wrong_since.is_some_and(|since| stage.now < since + HOUR / 2);
        let can_doubt = is_recent && self.has_seen_jump(stage, &services[unit]);
        self.watch_unit(stage, unit, is_alone(stage, unit) && !can_doubt);
    }

    /// A lone member's service cannot tell when the clock was corrected while it was down, so its doubt begins when it
    /// runs again.
    fn watch_corrections(&mut self, stage: &Stage, services: &[Service]) {
        for (unit, service) in services.iter().enumerate() {
            if service.noticed_jump_at > self.wrong_until && is_alone(stage, unit) {
                self.wrong_until = service.noticed_jump_at;
            }
        }
    }

    /// Whether the service knew the true time before its clock went wrong.
    fn has_seen_jump(&self, stage: &Stage, service: &Service) -> bool {
        let is_still_misled = stage.now <= self.believed_at + HOUR;
        !is_still_misled && self.wrong_since.is_some_and(|since| service.remembers_since < since)
    }

    fn watch_unit(&mut self, stage: &Stage, unit: usize, is_believed: bool) {
        let earliest = stage.now.min(stage.wall(unit));
        let latest = stage.now.max(stage.wall(unit));
        self.wrong_until = self.wrong_until.max(latest);
        self.misled_at.push(stage.now);
        if is_believed {
            self.believed_at = stage.now;
            self.blurred.push(earliest..=latest);
            if latest > stage.now {
                self.ahead.push(earliest..=latest);
            }
        }
    }

    /// Whether a believed clock has moved something from one side of this time to the other.
    pub fn has_blurred(&self, at: Timestamp) -> bool {
        self.blurred.iter().any(|times| times.contains(&at))
    }

    /// The earliest true time that a believed clock, being ahead, has dated at most [`DOUBT`] before `at`. A restore to
    /// `at` may return any state from then on.
    pub fn earliest_dated_just_before(&self, at: Timestamp) -> Option<Timestamp> {
        let just_before = self.ahead.iter().filter(|times| (at - DOUBT..=at).contains(times.end()));
        just_before.map(|times| *times.start()).min()
    }

    /// Whether a clock was wrong at this time, or so shortly before that a service may still have doubted it.
    pub fn may_have_misdated(&self, at: Timestamp) -> bool {
        let earlier = &self.misled_at[..self.misled_at.partition_point(|misled| *misled <= at)];
        earlier.last().is_some_and(|misled| at < *misled + 2 * HOUR)
    }

    pub fn is_believed(&self, now: Timestamp) -> bool {
        self.believed_at == now
    }

    /// A service doubts its clock for an hour after it was set right, and its last backup may be an hour old.
    pub fn is_in_doubt(&self, now: Timestamp) -> bool {
        now < self.wrong_until + 2 * HOUR
    }
}

fn is_alone(stage: &Stage, unit: usize) -> bool {
    stage.quorum(stage.machines[unit].cluster) == [unit]
}
