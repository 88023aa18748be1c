//! The model: everything that a Juju controller knows about its applications, units and relations, as plain
//! data. Invariant: nothing here accesses a machine or a program; whatever can be decided from the data alone
//! is decided here.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

pub mod agent;
mod entity;
mod integrate;
mod leadership;
mod lifecycle;
pub mod log;
mod relation;
mod secret;
pub mod settings;
mod storage;
mod store;
#[cfg(test)]
pub mod testing;
mod version;

pub use entity::{
    Application, CharmRecord, Lease, Life, MachineRecord, MachineState, PortRange, Resolution, Resource,
    StatusEntry, StorageDirective, TaskRecord, Unit, unit_tag,
};
pub use integrate::IMPLICIT;
pub use relation::{Bag, Offer, Relation, RelationEnd, application_of, overlay};
pub use secret::{Rotation, RotationName, Secret, SecretOwner, SecretRevision, is_secret_id};
pub use storage::StorageInstance;
pub use store::Store;
pub use version::JujuVersion;

/// The availability zone of a machine. Like Juju, the simulator spreads machines over the zones in turn.
pub fn zone(machine: &str) -> &'static str {
    ["zone-a", "zone-b", "zone-c"][machine.parse::<usize>().unwrap_or(0) % 3]
}

/// A model. All of it is written to disk after every change.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Model {
    pub name: String,
    pub uuid: String,
    pub version: JujuVersion,
    /// How far `lab advance-clock` has moved the clock ahead, in ms.
    pub clock_ahead_ms: u64,
    /// Model options that were set.
    pub config: BTreeMap<String, String>,
    pub network: Network,
    pub machines: BTreeMap<String, MachineRecord>,
    pub applications: BTreeMap<String, Application>,
    pub units: BTreeMap<String, Unit>,
    pub relations: BTreeMap<u64, Relation>,
    /// Storage instances by id (`data/0`).
    pub storage: BTreeMap<String, StorageInstance>,
    /// The units whose new storage does not arrive (`lab stall-storage`).
    #[serde(default)]
    pub stalled_storage: BTreeSet<String>,
    /// The agents refuse `juju-exec` on their machines, as if they were stopped (`JUJU_SIM_LOCAL_EXEC=off`).
    #[serde(default)]
    pub refuses_local_exec: bool,
    /// Secrets by id (20 characters, without `secret:`).
    pub secrets: BTreeMap<String, Secret>,
    pub tasks: BTreeMap<u64, TaskRecord>,
    pub sequence: Sequence,
}

/// Counters; numbers are never reused.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Sequence {
    pub machines: u32,
    pub relations: u64,
    pub storage: u64,
    /// Operations and tasks requested; they share one counter, as in Juju.
    pub tasks: u64,
    pub addresses: u32,
    /// Databag versions.
    pub versions: u64,
}

/// The IPv4 network of a model's machines. Its first ten addresses are not assigned to machines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Network {
    pub base: Ipv4Addr,
    /// Length of the network prefix in bits, 8 to 28.
    pub prefix: u8,
}

impl Default for Network {
    fn default() -> Self {
        Self { base: Ipv4Addr::new(10, 213, 0, 0), prefix: 24 }
    }
}

impl Network {
    fn address(self, host: u32) -> Ipv4Addr {
        Ipv4Addr::from(u32::from(self.base).wrapping_add(host))
    }

    /// The network's first address, which stands for the controller although nothing listens there.
    pub fn gateway(self) -> Ipv4Addr {
        self.address(1)
    }

    /// How many addresses are available to machines.
    fn room(self) -> u32 {
        (1u32 << (32 - u32::from(self.prefix.clamp(8, 28)))).saturating_sub(12)
    }

    /// `10.213.0.0/24`.
    pub fn cidr(self) -> String {
        format!("{}/{}", self.base, self.prefix)
    }
}

impl Model {
    pub fn new(name: &str, version: JujuVersion, network: Network) -> Self {
        Self {
            name: name.to_owned(),
            uuid: uuid::Uuid::new_v4().to_string(),
            version,
            network,
            ..Self::default()
        }
    }

    /// Milliseconds since the Unix epoch on the model's clock, which may run ahead of the computer's.
    pub fn now_ms(&self) -> u64 {
        wall_ms() + self.clock_ahead_ms
    }

    /// A new, unused databag version.
    pub fn next_version(&mut self) -> u64 {
        self.sequence.versions += 1;
        self.sequence.versions
    }

    /// A free address, preferably one that was never assigned or was assigned longest ago.
    pub fn next_address(&mut self) -> Ipv4Addr {
        let used: BTreeSet<Ipv4Addr> = self.machines.values().map(|machine| machine.spec.address).collect();
        let room = self.network.room().max(1);
        for _ in 0..room {
            let address = self.network.address(10 + self.sequence.addresses % room);
            self.sequence.addresses += 1;
            if !used.contains(&address) {
                return address;
            }
        }
        self.network.address(10)
    }

    /// The units of an application, sorted by name.
    pub fn units_of<'a>(&'a self, application: &'a str) -> impl Iterator<Item = &'a Unit> + 'a {
        self.units.values().filter(move |unit| unit.application == application)
    }

    /// The units of subordinate applications on a unit.
    pub fn subordinates_of<'a>(&'a self, unit: &'a str) -> impl Iterator<Item = &'a Unit> + 'a {
        self.units.values().filter(move |other| other.principal.as_deref() == Some(unit))
    }

    /// An application's status: what its leader set, otherwise the worst status of its units.
    pub fn application_status(&self, application: &str) -> StatusEntry {
        const WORST_FIRST: [&str; 7] =
            ["error", "blocked", "maintenance", "waiting", "active", "terminated", "unknown"];
        let set = self.applications.get(application).and_then(|application| application.status.clone());
        let rank = |entry: &StatusEntry| {
            WORST_FIRST.iter().position(|word| *word == entry.current).unwrap_or(WORST_FIRST.len())
        };
        let worst = || self.units_of(application).map(Unit::shown_workload).min_by_key(rank);
        set.or_else(worst).unwrap_or_else(|| StatusEntry::new("unknown", "", self.now_ms()))
    }

    pub fn application(&self, unit: &str) -> Option<&Application> {
        self.applications.get(&self.units.get(unit)?.application)
    }

    pub fn machine(&self, unit: &str) -> Option<&MachineRecord> {
        self.machines.get(&self.units.get(unit)?.machine)
    }

    pub fn address_of(&self, unit: &str) -> Option<Ipv4Addr> {
        self.machine(unit).map(|machine| machine.spec.address)
    }

    /// Whether this unit holds its application's lease.
    pub fn is_leader(&self, unit: &str) -> bool {
        let lease = self.application(unit).and_then(|application| application.lease.as_ref());
        lease.is_some_and(|lease| lease.holder == unit)
    }

    /// What config-changed depends on: options, trust and address; the hook fires when this text changes.
    pub fn config_fingerprint(&self, unit: &str) -> String {
        let config = self.application(unit).map(|application| &application.announced_config);
        serde_json::json!({"config": config, "address": self.address_of(unit)}).to_string()
    }
}

/// Milliseconds since the Unix epoch on the computer's clock.
pub fn wall_ms() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map(|age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX))
        .unwrap_or_default()
}
