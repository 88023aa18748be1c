//! Whether to wake the unit now, from its record and the service's own recent checks.

use std::time::Duration;

use super::{Check, RunRecord, WakeReason};

/// The time between two checks.
pub const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// A difference must show in this many checks in a row.
const DIFFERING_CHECKS: u32 = 2;
/// The first gap between runs for changes and deadlines, and between attempts to reach the agent, in seconds.
const GAP_MIN_S: u64 = CHECK_INTERVAL.as_secs();
/// The gap between runs for changes and deadlines doubles up to this many seconds. It ends after as long without either.
const GAP_MAX_S: u64 = 300;
/// The gap between attempts to reach the agent doubles up to this many seconds.
const AGENT_GAP_MAX_S: u64 = 60;
/// The wall clock has jumped if it gains or loses more than this many seconds between two checks.
const JUMP_S: u64 = 10;
/// For this many seconds after a jump, the wall clock is not trusted.
const AFTER_JUMP_S: u64 = 300;

/// A reading of both clocks.
#[derive(Debug, Clone, Copy)]
pub struct Moment {
    /// Seconds since the boot, by which all intervals are measured.
    pub uptime_s: u64,
    /// Unix time, in seconds.
    pub now_s: u64,
}

/// A gap that doubles each time that it is used.
#[derive(Debug, Clone, Copy, Default)]
struct Backoff {
    gap_s: u64,
    until_s: u64,
}

impl Backoff {
    fn extend(&mut self, uptime_s: u64, gap_max_s: u64) {
        self.gap_s = (2 * self.gap_s).clamp(GAP_MIN_S, gap_max_s);
        self.until_s = uptime_s + self.gap_s;
    }
}

/// What the waking service remembers between its checks. Its times are seconds of uptime.
#[derive(Debug, Clone, Default)]
pub struct Schedule {
    last_tick: Option<Moment>,
    clock_trusted_from_s: u64,
    /// The number of runs in the record at the last check.
    runs: u64,
    differing_checks: u32,
    /// Since when a restore or a defragmentation has been in progress.
    planned_since_s: Option<u64>,
    /// When there was last a change or a deadline.
    last_news_s: u64,
    pace: Backoff,
    agent: Backoff,
}

impl Schedule {
    /// Follows the wall clock. Call this at every interval, even if there is no check.
    pub fn tick(&mut self, now: Moment) {
        if let Some(last) = self.last_tick.replace(now) {
            let expected_s = last.now_s + now.uptime_s.saturating_sub(last.uptime_s);
            if now.now_s.abs_diff(expected_s) > JUMP_S {
                self.clock_trusted_from_s = now.uptime_s + AFTER_JUMP_S;
            }
        }
    }

    /// The reason to wake the unit after this check, if there is one. No run may be in progress.
    pub fn decide(&mut self, record: &RunRecord, check: &Check, now: Moment) -> Option<WakeReason> {
        self.tick(now);
        let news = self.news(record, check, now);
        if record.guard().is_some() {
            return None;
        }
        let repetition = record.due_repetition(now.uptime_s);
        if now.uptime_s < self.agent.until_s && repetition != Some(WakeReason::KilledAction) {
            return None;
        }
        // After an interrupted run, the last full run says nothing about what has changed.
        if record.is_interrupted() || repetition.is_some_and(WakeReason::finishes_work) {
            return repetition;
        }
        if now.uptime_s < self.clock_trusted_from_s {
            return None;
        }
        if record.last_full_run.is_none() {
            return Some(WakeReason::NoRecord);
        }
        news.filter(|_| now.uptime_s >= self.pace.until_s).or(repetition)
    }

    /// The woken run has begun, whatever its outcome.
    pub fn has_run(&mut self, reason: WakeReason, uptime_s: u64) {
        self.agent = Backoff::default();
        if matches!(reason, WakeReason::Deadline | WakeReason::ChangedState) {
            self.pace.extend(uptime_s, GAP_MAX_S);
        }
    }

    /// The woken run has not begun: the agent did not respond, or a guard applied by then.
    pub fn has_not_run(&mut self, uptime_s: u64) {
        self.agent.extend(uptime_s, AGENT_GAP_MAX_S);
    }

    /// A lasting change or a passed deadline.
    fn news(&mut self, record: &RunRecord, check: &Check, now: Moment) -> Option<WakeReason> {
        if std::mem::replace(&mut self.runs, record.runs) != record.runs {
            self.differing_checks = 0;
            // A run shows that the agent responds.
            self.agent = Backoff::default();
        }
        let is_planned = self.is_planned(check, now.uptime_s);
        let last = record.last_full_run.as_ref()?;
        let has_cluster_changed = check.state.cluster != last.state.cluster && !is_planned;
        let differs = has_cluster_changed || check.state.machine != last.state.machine;
        self.differing_checks = if differs { self.differing_checks.saturating_add(1) } else { 0 };
        let is_due = last.deadline_s.is_some_and(|deadline_s| deadline_s <= now.now_s);
        if self.differing_checks < DIFFERING_CHECKS && !is_due {
            if now.uptime_s >= self.last_news_s + GAP_MAX_S {
                self.pace = Backoff::default();
            }
            return None;
        }
        self.last_news_s = now.uptime_s;
        Some(if is_due { WakeReason::Deadline } else { WakeReason::ChangedState })
    }

    /// Whether a restart, a defragmentation or a restore that is not overdue may explain the cluster's state.
    fn is_planned(&mut self, check: &Check, uptime_s: u64) -> bool {
        let Some(limit) = check.planned_work_limit else {
            self.planned_since_s = None;
            return check.has_timely_restart;
        };
        uptime_s < *self.planned_since_s.get_or_insert(uptime_s) + limit.as_secs()
    }
}
