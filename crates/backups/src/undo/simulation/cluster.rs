//! etcd's clients. They write in the order of a real API server and its controllers, and keep the truth about what
//! the mistake has taken.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::etcd::{self, Etcd};
use super::values::{CLAIMS, DEFINITIONS, Encrypted, NAMESPACES, Thing, VOLUMES};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Motive {
    Routine,
    /// Somebody deletes something on purpose. No log can tell that from a mistake.
    Deliberate,
    Mistake,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Actor {
    Person,
    ControllerManager,
    /// The API server itself, a kubelet or an application. These go on without the controller manager.
    Other,
}

#[derive(Debug, Clone)]
pub enum Deed {
    Create(Box<Thing>),
    /// Writes the status, or renews a heartbeat.
    Status,
    /// An edit, with the tool if that leaves its name.
    Edit(Option<&'static str>),
    /// Edits one of the things of these resources.
    EditAny(&'static [&'static str]),
    ScaleToZero,
    Autoscale,
    /// Helm writes this status into its record.
    Record(&'static str),
    /// Asks for the deletion, which only marks an object that has finalizers or a grace period.
    Remove,
    /// Removes what is in a marked namespace or of a marked definition.
    Sweep,
    /// Deletes a marked object, once nothing holds it.
    Finalize,
    /// Takes the claim from a volume, and then deletes its storage unless that is retained.
    Release,
    /// Evicts one pod, which its ReplicaSet replaces.
    Evict,
    /// Deletes all keys with this prefix in one revision.
    DeleteRange,
}

#[derive(Debug, Clone)]
pub struct Step {
    pub key: String,
    pub deed: Deed,
    pub actor: Actor,
    pub motive: Motive,
}

/// A key that the mistake has touched, as it was just before.
pub struct Touched {
    pub thing: Thing,
    pub value: Vec<u8>,
    pub revision: i64,
    /// It was deleted, marked or overwritten; otherwise only its status has followed.
    pub is_taken: bool,
    /// The mistake has edited it, whatever it did next.
    pub was_edited: bool,
    /// It was edited, and neither deleted nor marked.
    pub is_edited: bool,
    /// Somebody else has edited it afterwards.
    pub is_edited_again: bool,
    /// The earlier values that differ from `value` only by what a rollout or an autoscaler has written.
    pub equivalents: Vec<Vec<u8>>,
}

/// An edit by anybody but a controller.
pub struct Edit {
    pub key: String,
    pub revision: i64,
    pub tool: Option<&'static str>,
}

pub const APPLY: &str = "kubectl-client-side-apply";

pub struct Cluster {
    pub etcd: Etcd,
    pub random: fastrand::Rng,
    pub encrypted: Encrypted,
    pub things: BTreeMap<String, Thing>,
    pub has_controllers: bool,
    pub touched: BTreeMap<String, Touched>,
    pub deliberate: BTreeSet<String>,
    pub edits: Vec<Edit>,
    /// The keys that the mistake has created.
    pub created: Vec<String>,
    /// When the person last did a step of the mistake.
    pub erred_ms: u64,
    /// The values of each thing with rollouts since its last edit.
    versions: BTreeMap<String, Vec<Vec<u8>>>,
    /// The volumes whose storage is gone.
    pub destroyed: BTreeSet<String>,
    /// By their times, and then in the order in which they were planned.
    steps: BTreeMap<[u64; 2], Step>,
    counter: u64,
}

impl Cluster {
    pub fn new(random: fastrand::Rng, encrypted: Encrypted) -> Cluster {
        let (mut etcd, things, touched, deliberate, destroyed, steps): (Etcd, _, _, _, _, _) =
            Default::default();
        etcd.now_ms = 1_800_000_000_000;
        Cluster {
            etcd,
            random,
            encrypted,
            things,
            has_controllers: true,
            touched,
            deliberate,
            destroyed,
            steps,
            counter: 0,
            edits: Vec::new(),
            created: Vec::new(),
            erred_ms: 0,
            versions: BTreeMap::new(),
        }
    }

    pub fn next_number(&mut self) -> u64 {
        self.counter += 1;
        self.counter
    }

    pub fn plan(&mut self, after_ms: u64, step: Step) {
        let place = [self.etcd.now_ms + after_ms, self.next_number()];
        self.steps.insert(place, step);
    }

    pub fn wait(&mut self, ms: u64) {
        let end_ms = self.etcd.now_ms + ms;
        while let Some(entry) = self.steps.first_entry().filter(|entry| entry.key()[0] <= end_ms) {
            self.etcd.now_ms = entry.key()[0];
            let step = entry.remove();
            if self.has_controllers || step.actor != Actor::ControllerManager {
                self.perform(&step);
            }
        }
        self.etcd.now_ms = end_ms;
    }

    pub fn is_mistake_under_way(&self) -> bool {
        self.steps.values().any(|step| step.motive == Motive::Mistake)
    }

    /// The person who is making the mistake presses Ctrl-C.
    pub fn interrupt(&mut self) {
        self.steps.retain(|_, step| step.motive != Motive::Mistake || step.actor != Actor::Person);
    }

    /// The keys of the things that `is_meant` accepts.
    pub fn keys(&self, is_meant: impl Fn(&Thing) -> bool) -> Vec<String> {
        self.things.values().filter(|it| is_meant(it)).map(|it| it.key.clone()).collect()
    }

    /// Kubernetes creates nothing in a container that is being deleted, and a controller nothing without its owner.
    pub fn create(&mut self, mut thing: Thing) {
        let lives = |key: &String| self.things.get(key).is_some_and(|it| !it.is_marked);
        if self.things.contains_key(&thing.key) || !thing.containers.iter().chain(&thing.owner).all(lives) {
            return;
        }
        thing.uid = self.next_number();
        let key = thing.key.clone();
        for at_s in thing.managers.values_mut() {
            *at_s = self.etcd.now_ms / 1000;
        }
        self.versions.remove(&key);
        self.things.insert(key.clone(), thing);
        self.write(&key);
    }

    fn write(&mut self, key: &str) {
        let thing = self.things.get_mut(key).unwrap();
        thing.writes += 1;
        thing.written_s = self.etcd.now_ms / 1000;
        let value = thing.value(self.encrypted);
        if thing.has_rollouts() {
            self.versions.entry(key.to_owned()).or_default().push(value.clone());
        }
        self.etcd.commit(vec![etcd::put(key, value, thing.lease)]);
    }

    /// Whether the mistake has edited something.
    pub fn has_erred_by_edit(&self) -> bool {
        self.touched.values().any(|it| it.was_edited)
    }

    fn edit(&mut self, step: &Step) {
        let key = &step.key;
        if step.motive == Motive::Mistake && self.things[key].is_marked {
            return;
        }
        self.witness(key, step.motive, true);
        self.versions.remove(key);
        match self.touched.get_mut(key) {
            Some(touched) if step.motive == Motive::Mistake => {
                touched.is_edited = true;
                touched.was_edited = true;
            }
            Some(touched) => touched.is_edited_again = true,
            None => {}
        }
        let thing = self.things.get_mut(key).unwrap();
        let mut tool = None;
        match step.deed {
            Deed::Edit(by) => {
                thing.edits += 1;
                tool = by;
            }
            Deed::Record(status) => {
                thing.release = Some(status);
                tool = Some("helm");
            }
            _ => {
                thing.replicas = 0;
                thing.is_autoscaled = false;
            }
        }
        thing.managers.extend(tool.map(|tool| (tool, self.etcd.now_ms / 1000)));
        if thing.has_rollouts() {
            let rollout = Step { motive: Motive::Routine, ..step.clone() };
            for after_ms in [10..80, 100..900, 1000..12_000] {
                self.then(&rollout, after_ms, Actor::ControllerManager, Deed::Status, key);
            }
        }
        self.write(key);
        self.edits.push(Edit { key: key.clone(), revision: self.etcd.revision(), tool });
    }

    /// An autoscaler leaves a workload alone that has no replicas.
    fn autoscale(&mut self, key: &str) {
        let thing = self.things.get_mut(key).unwrap();
        if thing.replicas > 0 {
            thing.replicas = thing.replicas % 7 + 1;
            thing.is_autoscaled = true;
            self.write(key);
        }
    }

    /// Plans what follows from a step, for the same motive.
    fn then(&mut self, cause: &Step, after_ms: Range<u64>, actor: Actor, deed: Deed, key: &str) {
        let after_ms = self.random.u64(after_ms);
        self.plan(after_ms, Step { key: key.to_owned(), deed, actor, motive: cause.motive });
    }

    /// Notes the truth, just before a step changes a key.
    fn witness(&mut self, key: &str, motive: Motive, is_taken: bool) {
        let thing = &self.things[key];
        if motive == Motive::Deliberate {
            self.deliberate.insert(key.to_owned());
        }
        if motive == Motive::Mistake && !thing.is_marked && thing.lease == 0 {
            let value = self.etcd.keys[key].value.clone();
            let revision = self.etcd.revision() + 1;
            let first = Touched {
                thing: thing.clone(),
                value,
                revision,
                is_taken,
                is_edited: false,
                is_edited_again: false,
                was_edited: false,
                equivalents: self.versions.get(key).cloned().unwrap_or_default(),
            };
            let touched = self.touched.entry(key.to_owned()).or_insert(first);
            touched.is_taken |= is_taken;
            touched.is_edited &= !is_taken;
        }
    }

    fn perform(&mut self, step: &Step) {
        if step.motive == Motive::Mistake && step.actor == Actor::Person {
            self.erred_ms = self.etcd.now_ms;
        }
        match &step.deed {
            Deed::Create(thing) => {
                self.create(Thing::clone(thing));
                if step.motive == Motive::Mistake {
                    self.created.push(thing.key.clone());
                }
            }
            Deed::EditAny(resources) => {
                let keys =
                    self.keys(|it| resources.contains(&it.resource) && it.lease == 0 && it.release.is_none());
                let tools =
                    [Some("kubectl-edit"), Some("kubectl-patch"), Some("deployer"), Some(APPLY), None];
                let deed = Deed::Edit(self.random.choice(tools).unwrap());
                if let Some(key) = self.random.choice(keys) {
                    self.edit(&Step { key, deed, ..*step });
                }
            }
            Deed::Evict => self.evict(step),
            Deed::DeleteRange => {
                let keys = self.keys(|it| it.key.starts_with(&step.key));
                for key in &keys {
                    self.witness(key, step.motive, true);
                    self.things.remove(key);
                    self.collect_garbage(step, key);
                }
                self.etcd.commit(keys.iter().map(|key| etcd::delete(key)).collect());
            }
            _ if !self.things.contains_key(&step.key) => {}
            Deed::Edit(_) | Deed::ScaleToZero | Deed::Record(_) => self.edit(step),
            Deed::Autoscale => self.autoscale(&step.key),
            Deed::Status => {
                self.witness(&step.key, step.motive, false);
                self.write(&step.key);
            }
            Deed::Remove => self.remove(step),
            Deed::Sweep => self.sweep(step),
            Deed::Finalize => self.finalize(step),
            Deed::Release => {
                self.witness(&step.key, step.motive, false);
                self.things.get_mut(&step.key).unwrap().is_released = true;
                self.write(&step.key);
                if !self.things[&step.key].is_retained {
                    self.then(step, 200..8000, Actor::ControllerManager, Deed::Remove, &step.key);
                }
            }
        }
    }

    fn evict(&mut self, step: &Step) {
        let is_replicated =
            |it: &Thing| it.owner.as_ref().is_some_and(|owner| owner.contains("/replicasets/"));
        let pods = self.keys(|it| is_replicated(it) && !it.is_marked);
        let Some(old) = self.random.choice(pods) else { return };
        let key = format!("{}-p{}", old.rsplit_once('-').unwrap().0, self.next_number());
        let new = Thing { key: key.clone(), ..self.things[&old].clone() };
        self.then(step, 0..1, Actor::Other, Deed::Remove, &old);
        self.then(step, 20..100, Actor::ControllerManager, Deed::Create(Box::new(new)), &key);
        self.then(step, 1000..4000, Actor::Other, Deed::Status, &key);
    }

    fn remove(&mut self, step: &Step) {
        let key = &step.key;
        let thing = self.things[&step.key].clone();
        if thing.is_marked {
            return;
        }
        self.witness(key, step.motive, true);
        match thing.resource {
            NAMESPACES => self.then(step, 5000..5100, Actor::ControllerManager, Deed::Sweep, key),
            DEFINITIONS => self.then(step, 10..50, Actor::Other, Deed::Sweep, key),
            "pods" => self.then(step, 500..31_000, Actor::Other, Deed::Finalize, key),
            CLAIMS => self.then(step, 50..35_000, Actor::ControllerManager, Deed::Finalize, key),
            VOLUMES => self.then(step, 20..100, Actor::ControllerManager, Deed::Finalize, key),
            _ if thing.has_finalizer => self.then(step, 500..90_000, Actor::Other, Deed::Finalize, key),
            _ => return self.delete(step),
        }
        if thing.is_released {
            self.destroyed.insert(key.clone());
        }
        self.things.get_mut(key).unwrap().is_marked = true;
        self.write(key);
    }

    /// The resources are emptied one after the other, in no fixed order, and then the status is written.
    fn sweep(&mut self, step: &Step) {
        let mut contents = self.keys(|it| it.containers.contains(&step.key));
        let start = self.random.usize(..=contents.len());
        contents.rotate_left(start);
        let mut after_ms = 0;
        for key in contents {
            after_ms += self.random.u64(5..300);
            self.then(step, after_ms..after_ms + 1, step.actor, Deed::Remove, &key);
        }
        self.then(step, after_ms + 10..after_ms + 50, step.actor, Deed::Status, &step.key);
        self.then(step, after_ms + 50..after_ms + 5000, step.actor, Deed::Finalize, &step.key);
    }

    fn finalize(&mut self, step: &Step) {
        let thing = &self.things[&step.key];
        let is_in_use = thing.resource == VOLUMES && !thing.is_released;
        let has_contents =
            thing.is_container() && self.things.values().any(|it| it.containers.contains(&step.key));
        if is_in_use || has_contents {
            self.then(step, 5000..8000, step.actor, Deed::Finalize, &step.key);
        } else {
            self.delete(step);
        }
    }

    fn collect_garbage(&mut self, cause: &Step, owner: &str) {
        for dependent in self.keys(|it| it.owner.as_deref() == Some(owner)) {
            self.then(cause, 10..800, Actor::ControllerManager, Deed::Remove, &dependent);
        }
    }

    fn delete(&mut self, step: &Step) {
        let thing = self.things.remove(&step.key).unwrap();
        self.etcd.commit(vec![etcd::delete(&step.key)]);
        self.collect_garbage(step, &step.key);
        if let Some(volume) = &thing.volume {
            self.then(step, 10..200, Actor::ControllerManager, Deed::Release, volume);
        }
        // A ReplicaSet that outlives its pod reports that in its status.
        if let Some(owner) = thing.owner.filter(|_| thing.resource == "pods") {
            self.then(step, 10..100, Actor::ControllerManager, Deed::Status, &owner);
        }
    }
}
