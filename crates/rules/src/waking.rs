//! When a unit runs its own `update-status` between Juju's hooks: a woken run.
//!
//! Every run of the charm keeps a [`RunRecord`]. The waking service observes the unit every few seconds, and a
//! [`Schedule`] compares that [`Check`] with the record. The service changes nothing, so the runbook remains the only
//! place that decides what to do.
//!
//! Invariants: a [`Guard`] outranks every [`WakeReason`]. The service tests the guards before it wakes the unit, and
//! the woken run tests them again, because it may have waited behind a hook. No woken run acts after a failed hook, on
//! a departing unit, or after etcd was stopped by hand.

mod check;
mod record;
mod schedule;
#[cfg(test)]
mod tests;

pub use check::{Check, EtcdProcess};
pub use record::{Caller, FullRun, Guard, RunRecord};
pub use schedule::{CHECK_INTERVAL, Moment, Schedule};

/// Why a unit is woken.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display, strum::EnumString)]
#[strum(serialize_all = "kebab-case")]
pub enum WakeReason {
    /// An action that may have changed the unit was killed, or has failed halfway.
    KilledAction,
    /// Any other action or a woken run was killed or has failed, or a run has left work that only a hook finishes.
    UnfinishedWork,
    /// The last full run ended with a problem that may have passed.
    Retry,
    /// No full run has recorded what it saw.
    NoRecord,
    /// Timed work is due.
    Deadline,
    /// The unit differs from what the last full run saw.
    ChangedState,
}

impl WakeReason {
    /// Whether the run finishes interrupted work, which may be blocking the cluster's writes.
    fn finishes_work(self) -> bool {
        matches!(self, WakeReason::KilledAction | WakeReason::UnfinishedWork)
    }
}
