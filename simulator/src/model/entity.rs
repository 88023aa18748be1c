//! Applications, units, machines and tasks, as data.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::api::Task;
use crate::charm::Declared;
use crate::machine::{MachineKind, MachineSpec};

use super::agent::AgentState;

/// Whether an entity stays or is being removed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Life {
    #[default]
    Alive,
    /// Its removal was requested; its units still run their last hooks.
    Dying,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct StatusEntry {
    pub current: String,
    pub message: String,
    /// When it was set, in ms since the Unix epoch on the model's clock.
    pub since_ms: u64,
}

impl StatusEntry {
    pub fn new(current: &str, message: &str, now_ms: u64) -> Self {
        Self { current: current.to_owned(), message: message.to_owned(), since_ms: now_ms }
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct CharmRecord {
    /// Where it is unpacked on the host.
    pub directory: PathBuf,
    /// Local revisions, counted from 0.
    pub revision: u32,
    pub declared: Arc<Declared>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Resource {
    /// The upload, kept with the model.
    pub file: PathBuf,
    /// Counted from 1 for each resource.
    pub revision: u32,
    /// Size, bytes.
    pub size: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    pub holder: String,
    /// When the lease expires, in ms on the model's clock; absent while the holder renews it.
    pub expires_ms: Option<u64>,
}

/// The storage that each unit of an application gets under one storage name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StorageDirective {
    /// `loop`, `rootfs`, …; every pool provisions storage in the same way.
    pub pool: String,
    pub size_mib: u64,
    /// Instances per unit.
    pub count: u32,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Application {
    pub name: String,
    pub charm: CharmRecord,
    /// Increases when the charm or a resource changes; agents run upgrade-charm when it differs.
    pub charm_modified_version: u64,
    pub life: Life,
    pub next_unit: u32,
    /// Options that were explicitly set.
    pub config: BTreeMap<String, Value>,
    pub trust: bool,
    /// The explicit options and the trust as last announced; agents run config-changed when it differs.
    #[serde(default)]
    pub announced_config: String,
    pub exposed: bool,
    /// Status set by the leader; if absent, the worst status of the units.
    pub status: Option<StatusEntry>,
    pub resources: BTreeMap<String, Resource>,
    pub lease: Option<Lease>,
    pub leader_settings: BTreeMap<String, String>,
    /// Increases with every leader-set that changed something.
    pub leader_settings_version: u64,
    pub storage: BTreeMap<String, StorageDirective>,
    /// Space by endpoint; only `alpha` exists.
    pub bindings: BTreeMap<String, String>,
    #[serde(default)]
    pub machines: MachineKind,
}

impl Application {
    /// Makes the units run config-changed, unless the configuration is the same as at the last announcement.
    pub fn announce_config(&mut self) {
        self.announced_config = json!({"options": self.config, "trust": self.trust}).to_string();
    }

    /// The option values that a charm reads: the defaults, overridden by what was set; null if there is
    /// neither.
    pub fn options(&self) -> Map<String, Value> {
        let declared = &self.charm.declared.options;
        declared
            .iter()
            .map(|(name, option)| {
                let set = self.config.get(name).cloned();
                (name.clone(), set.unwrap_or_else(|| option.default.clone()))
            })
            .collect()
    }
}

/// How to resolve a failed hook.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Resolution {
    Retry,
    /// Treat it as done.
    Skip,
}

/// A range of ports. ICMP has no ports.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PortRange {
    /// `tcp`, `udp` or `icmp`.
    pub protocol: String,
    pub first: u16,
    pub last: u16,
}

impl PortRange {
    pub fn overlaps(&self, other: &Self) -> bool {
        self.protocol == other.protocol && self.first <= other.last && other.first <= self.last
    }
}

impl std::fmt::Display for PortRange {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.protocol == "icmp" {
            formatter.write_str("icmp")
        } else if self.first == self.last {
            write!(formatter, "{}/{}", self.first, self.protocol)
        } else {
            write!(formatter, "{}-{}/{}", self.first, self.last, self.protocol)
        }
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Unit {
    /// `etcd/0`.
    pub name: String,
    pub application: String,
    pub number: u32,
    /// Id of the machine it runs on.
    pub machine: String,
    /// The principal unit, if this is a subordinate.
    pub principal: Option<String>,
    pub life: Life,
    /// Workload status as set by the charm or the agent; a failed hook overrides it in the output.
    pub workload: StatusEntry,
    /// Whether the charm has ever set it.
    pub workload_was_set: bool,
    /// Agent status: allocating, executing, idle, failed or lost.
    pub agent_status: StatusEntry,
    pub workload_version: String,
    /// When it was last set, in ms since the Unix epoch on the model's clock: `status` shows the latest.
    #[serde(default)]
    pub workload_version_ms: u64,
    /// Open ports by endpoint; the empty name means all endpoints.
    pub ports: BTreeMap<String, BTreeSet<PortRange>>,
    pub state: BTreeMap<String, String>,
    /// Requested by `resolved`, not yet carried out.
    pub resolution: Option<Resolution>,
    pub agent: AgentState,
}

impl Unit {
    /// Sets the workload status on the agent's behalf; does not count as set by the charm.
    pub fn announce(&mut self, current: &str, message: &str, now_ms: u64) {
        self.workload = StatusEntry::new(current, message, now_ms);
    }

    /// The workload status shown to operators: an unresolved failed hook hides the charm's status.
    pub fn shown_workload(&self) -> StatusEntry {
        match self.agent.failed_hook() {
            Some(pending) => StatusEntry {
                current: "error".to_owned(),
                message: format!("hook failed: {:?}", pending.hook.name()),
                since_ms: pending.failed_ms,
            },
            None => self.workload.clone(),
        }
    }
}

/// `etcd/0` → `unit-etcd-0`.
pub fn unit_tag(unit: &str) -> String {
    format!("unit-{}", unit.replace('/', "-"))
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MachineState {
    Pending,
    Started,
    /// Shutting down cleanly, then starting again.
    Restarting,
    /// Powered off by `lab kill-machine`.
    Down,
    Failed(String),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct MachineRecord {
    /// Its specification; the address follows `lab set-address`.
    pub spec: MachineSpec,
    pub state: MachineState,
    /// When it was set, in ms since the Unix epoch on the model's clock.
    pub since_ms: u64,
}

/// A task, with the data that only the controller needs.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TaskRecord {
    pub operation: u64,
    pub task: Task,
    /// Parameters, including defaults.
    pub parameters: Map<String, Value>,
    pub cancelling: bool,
}

impl TaskRecord {
    pub fn has_ended(&self) -> bool {
        matches!(self.task.status.as_str(), "completed" | "failed" | "cancelled" | "aborted")
    }
}
