//! Judges the backups while one member has other data than the majority.

use std::time::Duration;

use super::verdicts::{Excuse, Verdict};
use super::{Lie, Oracle};
use crate::simulation::stage::{MINUTE, Stage, Supervision, TICK};

/// A dispute that has never ended is compared again, and so reported, within this time.
const REPORTED_AGAIN_WITHIN: Duration = Duration::from_mins(11);

impl Oracle {
    /// Called after every tick.
    pub fn check_divergence(&mut self, stage: &Stage) {
        let Stage { etcd, now, .. } = stage;
        let all_run =
            stage.machines.iter().all(|it| it.is_on && !it.is_cut && it.service == Supervision::Runs);
        let Some(diverged) = &etcd.diverged else {
            if all_run {
                self.disputed_unit = None;
            }
            return;
        };
        if diverged.is_reported.get() {
            self.disputed_unit = Some(diverged.unit);
        }
        for shelf in &stage.shelves {
            let logged = diverged.view.line.iter().copied().filter(|state| shelf.has_logged(*state));
            let is_clean = !shelf.fulls().chain(logged).any(|state| etcd.states[state].is_diverged);
            self.verdicts.demand(Lie::DivergedBackup, is_clean, || {
                format!("at {now} the store has data of the diverged unit {}:\n{shelf}", diverged.unit)
            });
        }

        self.detectable_for = if all_run { self.detectable_for + TICK } else { Duration::ZERO };
        if self.detectable_for >= MINUTE {
            let is_same = self.disputed_unit == Some(diverged.unit);
            let verdict = Verdict::of(diverged.is_reported.get())
                .excuse(Excuse::SameDispute, is_same && self.detectable_for < REPORTED_AGAIN_WITHIN);
            self.verdicts.record(Lie::HiddenDivergence, verdict, || {
                format!("at {now} nobody has reported the diverged unit {}", diverged.unit)
            });
        }
    }
}
