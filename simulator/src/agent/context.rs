//! Everything that belongs to one run of a hook, action or `exec`: what its tools may assume, what they have
//! read so far, and what they want to change if it succeeds. Invariant: nothing in here has taken effect yet.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use crate::model::agent::{Hook, HookKind, HookRelation};
use crate::model::{JujuVersion, Model, Offer, PortRange, Secret, SecretOwner, StatusEntry};

use super::kill_plan::Kill;
use super::process::kill_tree;

/// The content of a databag or of the settings.
pub type Settings = BTreeMap<String, String>;

/// Databags by relation and by the unit or application that they belong to.
pub type Bags = BTreeMap<(u64, String), Settings>;

/// A request to open or close ports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PortChange {
    /// Endpoints; empty means all.
    pub endpoints: Vec<String>,
    pub range: PortRange,
    pub open: bool,
}

impl PortChange {
    /// Applies the request to a unit's ports, which are listed by endpoint. The empty name means all endpoints.
    pub fn apply(&self, ports: &mut BTreeMap<String, BTreeSet<PortRange>>) {
        let endpoints = if self.endpoints.is_empty() { vec![String::new()] } else { self.endpoints.clone() };
        for endpoint in endpoints {
            if self.open {
                ports.entry(endpoint).or_default().insert(self.range.clone());
            } else if endpoint.is_empty() {
                ports.values_mut().for_each(|ranges| {
                    ranges.remove(&self.range);
                });
            } else if let Some(ranges) = ports.get_mut(&endpoint) {
                ranges.remove(&self.range);
            }
        }
        ports.retain(|_, ranges| !ranges.is_empty());
    }
}

/// A request to change a secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SecretChange {
    /// Adds it, or replaces its content, label, grants and so on.
    Put(Box<Secret>),
    /// Removes it, or one revision.
    Remove { id: String, revision: Option<u64> },
    /// Pins this unit to the revision that this run adds.
    TrackLatest { id: String },
}

impl SecretChange {
    /// The secret that the request is about.
    pub fn id(&self) -> &str {
        match self {
            Self::Put(secret) => &secret.id,
            Self::Remove { id, .. } | Self::TrackLatest { id } => id,
        }
    }

    pub fn is_removal(&self) -> bool {
        matches!(self, Self::Remove { .. })
    }

    /// Applies the request of `unit` to a set of secrets.
    fn apply(&self, secrets: &mut BTreeMap<String, Secret>, unit: &str, version: JujuVersion) {
        match self {
            Self::Put(secret) => {
                let mut secret = (**secret).clone();
                if let Some(old) = secrets.get(&secret.id) {
                    secret.consumers.clone_from(&old.consumers);
                    secret.obsolete.clone_from(&old.obsolete);
                    if secret.latest > old.latest {
                        secret.mark_obsolete();
                    }
                }
                secrets.insert(secret.id.clone(), secret);
            }
            Self::Remove { id, revision: None } => {
                secrets.remove(id);
            }
            Self::Remove { id, revision: Some(revision) } => {
                if let Some(secret) = secrets.get_mut(id) {
                    secret.revisions.remove(revision);
                    if secret.revisions.is_empty() {
                        secrets.remove(id);
                    }
                }
            }
            Self::TrackLatest { id } => {
                if let Some(secret) = secrets.get_mut(id) {
                    secret.track_latest(unit, version);
                }
            }
        }
    }
}

/// Whether the machine should restart.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Reboot {
    /// No.
    #[default]
    None,
    /// After the hook succeeded.
    After,
    /// Immediately; the hook runs again afterwards.
    Now,
}

/// The action part of a context.
#[derive(Debug, Clone)]
pub struct ActionContext {
    pub task: u64,
    pub name: String,
    /// Parameters with defaults.
    pub parameters: Map<String, Value>,
    /// action-set so far.
    pub results: Map<String, Value>,
    /// action-fail.
    pub failure: Option<String>,
}

/// What this run has read and will not read again.
#[derive(Debug, Clone, Default)]
pub struct Caches {
    /// config-get.
    pub options: Option<Map<String, Value>>,
    /// leader-get.
    pub leader_settings: Option<Settings>,
    /// The databags of this unit and, for a leader, of its application, as they were before this run.
    pub own_bags: Bags,
    /// Other applications' databags, and those of units that are not members.
    pub other_bags: Bags,
    /// status-get.
    pub status: Option<StatusEntry>,
    /// opened-ports.
    pub ports: Option<BTreeMap<String, BTreeSet<PortRange>>>,
    /// storage-list.
    pub storage: Option<Vec<String>>,
    /// is-leader has already returned false.
    pub is_known_follower: bool,
}

/// One run.
#[derive(Debug, Clone, Default)]
pub struct Context {
    /// `JUJU_CONTEXT_ID`.
    pub id: String,
    pub unit: String,
    /// The hook; `None` for actions and `exec`.
    pub hook: Option<Hook>,
    pub action: Option<ActionContext>,
    /// It runs a command of the machine's own `juju-exec`.
    pub is_local_exec: bool,
    /// Relations by id, with the units that the agent has announced.
    pub relations: BTreeMap<u64, Offer>,
    /// Process id of the program on the host, once it runs.
    pub pid: Option<u32>,
    /// The tools that were called so far, by name.
    pub called: Vec<String>,
    pub kill: Option<Kill>,
    /// It was killed on purpose, which counts as a failure (any other SIGKILL is taken for a shutdown).
    pub was_killed: bool,
    /// relation-set.
    pub writes: Bags,
    /// state-set: the whole state, once written.
    pub state: Option<Settings>,
    /// open-port, close-port.
    pub ports: Vec<PortChange>,
    /// storage-add: name and count.
    pub storage: Vec<(String, u32)>,
    pub secrets: Vec<SecretChange>,
    pub reboot: Reboot,
    pub caches: Caches,
    /// Members' databags, kept from run to run and read again when a hook for their unit is delivered.
    pub member_bags: Bags,
}

impl Context {
    /// A context for a run of a unit, with the relations as its agent knows them.
    pub fn new(model: &Model, unit: &str, run: &str) -> Self {
        let id = format!("{unit}-{run}-{}", uuid::Uuid::new_v4().simple());
        let mut relations = BTreeMap::new();
        if let Some(record) = model.units.get(unit) {
            for (relation, state) in &record.agent.relations {
                let Some(offer) = model.offer(*relation, unit, &state.members) else { continue };
                relations.insert(*relation, Offer { units: state.members.clone(), ..offer });
            }
        }
        Self { id, unit: unit.to_owned(), relations, ..Self::default() }
    }

    /// A context for a hook: it contains the members that the hook's tools should see. The databag that the
    /// hook announces is removed from `member_bags`, so that it is read again.
    pub fn for_hook(model: &Model, unit: &str, hook: Hook, member_bags: &mut Bags) -> Self {
        let mut context = Self::new(model, unit, &hook.name());
        if let Some(relation) = &hook.relation
            && let Some(remote_unit) = &relation.remote_unit
        {
            if let Some(known) = context.relations.get_mut(&relation.id) {
                if hook.kind == HookKind::RelationDeparted {
                    known.units.remove(remote_unit);
                } else {
                    known.units.insert(remote_unit.clone(), hook.version);
                }
            }
            if hook.kind != HookKind::RelationDeparted {
                member_bags.remove(&(relation.id, remote_unit.clone()));
            }
        }
        context.hook = Some(hook);
        context
    }

    /// The run has reached the call at which it should die.
    pub fn is_due(&self) -> bool {
        self.kill.is_some_and(|kill| usize::try_from(kill.call) == Ok(self.called.len()))
    }

    /// Ends the run on purpose, with everything that it started.
    pub fn kill_now(&mut self) {
        self.was_killed = true;
        self.pid.into_iter().for_each(kill_tree);
    }

    /// The relation that the hook is about.
    pub fn relation(&self) -> Option<&HookRelation> {
        self.hook.as_ref()?.relation.as_ref()
    }

    /// The name of this run for `lab kill-hook`.
    pub fn run_name(&self) -> String {
        match (&self.hook, &self.action) {
            (Some(hook), _) => hook.name(),
            (None, Some(action)) => format!("actions/{}", action.name),
            (None, None) if self.is_local_exec => "juju-exec".to_owned(),
            (None, None) => "exec".to_owned(),
        }
    }

    /// The secrets as this run sees them: the model's, with its own requests applied.
    pub fn secrets_view(&self, model: &Model) -> BTreeMap<String, Secret> {
        let mut secrets = model.secrets.clone();
        for change in &self.secrets {
            change.apply(&mut secrets, &self.unit, model.version);
        }
        secrets
    }
}

/// Whether the owner of a secret is an application.
pub fn is_application_owned(secret: &Secret) -> bool {
    matches!(secret.owner, SecretOwner::Application(_))
}
