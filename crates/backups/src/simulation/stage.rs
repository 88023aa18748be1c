//! What surrounds the services: etcd, the machines with their clocks and links, and the stores.

use etcd_charm_ports::etcd::ClusterId;

use super::cluster::{Cluster, Etcd};
use super::shelf::Shelf;

/// The time between two turns of each service.
pub const TICK_MS: u64 = 2000;
pub const MINUTE_MS: u64 = 60_000;
pub const HOUR_MS: u64 = 60 * MINUTE_MS;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Link {
    Works,
    Refuses,
    Hangs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Supervision {
    Runs,
    Stopped,
    /// The service is killed after each turn.
    Dies,
}

pub struct Machine {
    /// The cluster of its member: an index into [`Etcd::clusters`].
    pub cluster: usize,
    /// The cluster that its last hook has named in the service's settings.
    pub told: usize,
    pub is_on: bool,
    /// Its member reaches no other.
    pub is_cut: bool,
    pub link: Link,
    pub service: Supervision,
    pub skew_ms: i64,
    pub booted_ms: u64,
}

pub struct Stage {
    pub random: fastrand::Rng,
    /// The true time.
    pub now_ms: u64,
    pub etcd: Etcd,
    pub machines: Vec<Machine>,
    /// One for all machines, or one for each.
    pub shelves: Vec<Shelf>,
    pub keep: usize,
    pub window_ms: u64,
    pub has_had_wrong_clock: bool,
}

impl Stage {
    pub fn new(seed: u64) -> Stage {
        let (mut random, now_ms) = (fastrand::Rng::with_seed(seed), 1_800_000_000_000);
        let (units, stores) = random.choice([(1, 1), (3, 1), (3, 1), (3, 1), (3, 3)]).unwrap();
        let mut etcd = Etcd::default();
        etcd.found(ClusterId(random.u64(..)), units, 0, now_ms);
        let machine = |_| Machine {
            cluster: 0,
            told: 0,
            is_on: true,
            is_cut: false,
            link: Link::Works,
            service: Supervision::Runs,
            skew_ms: 0,
            booted_ms: now_ms - MINUTE_MS,
        };
        Stage {
            keep: random.usize(1..5),
            window_ms: random.choice([0, 60, 60, 600, 600, 86_400, 86_400, 604_800]).unwrap() * 1000,
            machines: (0..units).map(machine).collect(),
            shelves: (0..stores).map(|_| Shelf::default()).collect(),
            has_had_wrong_clock: false,
            random,
            now_ms,
            etcd,
        }
    }

    pub fn wall_ms(&self, unit: usize) -> u64 {
        self.now_ms.saturating_add_signed(self.machines[unit].skew_ms)
    }

    pub fn up_ms(&self, unit: usize) -> u64 {
        // Unit 0 is a container, whose uptime is that of a host that has long been running.
        self.now_ms - if unit == 0 { 0 } else { self.machines[unit].booted_ms }
    }

    /// The id of the machine's present boot.
    pub fn boot(&self, unit: usize) -> String {
        self.machines[unit].booted_ms.to_string()
    }

    pub fn shelf_of(&self, unit: usize) -> usize {
        unit % self.shelves.len()
    }

    /// The units whose members of this cluster reach each other, if they are a quorum.
    pub fn quorum(&self, cluster: usize) -> Vec<usize> {
        let voters = self.etcd.clusters[cluster].voters;
        let is_in = |one: &Machine| one.cluster == cluster && one.is_on && (!one.is_cut || voters == 1);
        let units: Vec<usize> =
            (0..self.machines.len()).filter(|unit| is_in(&self.machines[*unit])).collect();
        if 2 * units.len() > voters { units } else { Vec::new() }
    }

    /// The cluster that this unit's service gets answers from.
    pub fn member(&self, unit: usize) -> Option<&Cluster> {
        let Machine { cluster, told, .. } = self.machines[unit];
        let own = &self.etcd.clusters[cluster];
        (own.id == self.etcd.clusters[told].id && self.quorum(cluster).contains(&unit)).then_some(own)
    }

    /// Whether a hook has yet to tell some service of a restore or a recovery.
    pub fn has_untold_unit(&self) -> bool {
        self.machines.iter().any(|machine| machine.told != machine.cluster)
    }

    pub fn is_living(&self, unit: usize) -> bool {
        self.machines[unit].cluster + 1 == self.etcd.clusters.len()
    }
}
