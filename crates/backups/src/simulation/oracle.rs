//! Judges what the services and a restore say against the true history. It knows none of their rules.
//!
//! A check that does not hold is a [`Lie`], unless one of the named excuses applies. Both are counted. Each excuse
//! weakens a promise, so a new or wider one needs a commit of its own that says which.

mod built_in;
mod clocks;
mod divergence;
mod health;
mod restores;
mod retention;
mod reversion;
mod tiers;
mod verdicts;

pub use verdicts::{Lie, Tally, Verdicts};

use std::time::Duration;

use self::clocks::WrongClocks;
use self::health::Troubles;
use super::faults::Fault;
use super::scenario::{Deployment, Scenario};
use super::service::Service;
use super::stage::Stage;
use crate::catalog::Source;

/// A restore by time may lack the writes of this long before that time.
const DOUBT: Duration = Duration::from_secs(10);

pub struct Oracle {
    pub verdicts: Verdicts,
    promised: Deployment,
    /// Chooses the restores to try. It is not the stage's, so that asking changes nothing that happens.
    random: fastrand::Rng,
    clocks: WrongClocks,
    troubles: Troubles,
    /// For how long all members and services have run beside a diverged member.
    detectable_for: Duration,
    /// The unit that was last reported as diverged, until all services have run beside members that agree.
    disputed_unit: Option<usize>,
    /// The cluster has been set back at some time.
    was_reverted: bool,
    /// For each store, how many backups operators have requested. Those need no running service.
    requested_backups: Vec<u64>,
}

impl Oracle {
    pub fn new(scenario: &Scenario) -> Oracle {
        Oracle {
            verdicts: Verdicts::default(),
            promised: scenario.deployment,
            random: fastrand::Rng::with_seed(!scenario.timing),
            clocks: WrongClocks::default(),
            detectable_for: Duration::ZERO,
            disputed_unit: None,
            was_reverted: false,
            requested_backups: vec![0; scenario.deployment.stores],
            troubles: Troubles::new(scenario.deployment.units),
        }
    }

    /// Called in every tick, before the services' turns.
    pub fn watch_clocks(&mut self, stage: &Stage, services: &[Service]) {
        self.clocks.watch(stage, services);
    }

    /// Called whenever some time has passed. The operator always means the backups to be encrypted.
    pub fn check_encryption(&mut self, stage: &Stage) {
        for timeline in stage.shelves.iter().flat_map(|shelf| &shelf.names.timelines) {
            let is_encrypted = timeline.fulls.iter().all(|full| full.is_encrypted)
                && timeline.segments.iter().all(|segment| segment.is_encrypted);
            self.verdicts
                .demand(Lie::Unencrypted, is_encrypted, || format!("at {}, in {}", stage.now, timeline.id));
        }
    }

    /// Called after the turns of copied machines, with the names that the stores had before.
    pub fn check_copied_machines(&mut self, stage: &Stage, before: &[Source]) {
        let is_unchanged = stage.shelves.iter().map(|shelf| &shelf.names).eq(before);
        self.verdicts.demand(Lie::ChangedByCopy, is_unchanged, || format!("at {}", stage.now));
    }

    /// Called before the fault.
    pub fn note(&mut self, stage: &Stage, services: &[Service], fault: Fault) {
        self.clocks.note(stage, services, fault);
        self.troubles.note(stage, fault);
        if let Fault::CreateBackup(unit) = fault {
            self.requested_backups[stage.shelf_of(unit)] += 1;
        }
        self.was_reverted |= matches!(fault, Fault::SetBack(..) | Fault::RevertDisks(_));
        if stage.etcd.diverged.is_none() {
            self.detectable_for = Duration::ZERO;
        }
    }
}
