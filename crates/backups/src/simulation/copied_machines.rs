//! Copies of all machines, which run under other addresses and without hooks, but reach the same stores.

use std::mem::swap;

use super::cluster::Origin;
use super::service::Service;
use super::stage::Stage;

pub struct CopiedMachines {
    stage: Stage,
    services: Vec<Service>,
}

impl CopiedMachines {
    pub fn of(original: &Stage, services: &[Service]) -> CopiedMachines {
        let mut stage = Stage { is_copy: true, ..original.clone() };
        // A state's index is its fingerprint, so this gap makes the copy's writes differ from the original's.
        let unused = Origin { revision: 0, before: None, at: stage.now, era: 0, is_diverged: false };
        stage.etcd.states.push(unused);
        let copy = |(unit, original): (usize, &Service)| {
            let mut service = Service::new(unit);
            service.disk.clone_from(&original.disk);
            service
        };
        CopiedMachines { stage, services: services.iter().enumerate().map(copy).collect() }
    }

    /// Lets a client write to the copy, and gives each of its services a turn on the original's stores.
    pub fn tick(&mut self, original: &mut Stage) {
        let stage = &mut self.stage;
        stage.now = original.now;
        if stage.random.bool() {
            stage.etcd.write(stage.etcd.clusters.len() - 1, stage.now);
        }
        swap(&mut stage.shelves, &mut original.shelves);
        for service in &mut self.services {
            service.turn(stage, true);
        }
        swap(&mut stage.shelves, &mut original.shelves);
    }
}
