//! What a seed chooses: the keys of a cluster, its ordinary traffic, the mistake, and when somebody notices it.

mod edits;
mod shapes;

use super::cluster::{APPLY, Actor, Cluster, Deed, Motive, Step};
use super::values::{
    CLAIMS, DEFINITIONS, DEPLOYMENTS, Encrypted, NAMESPACES, PLAIN, Thing, VOLUMES, WIDGETS,
};
use shapes::Shape;

/// For how many milliseconds the ordinary traffic is planned.
const TRAFFIC_MS: u64 = 780_000;
const TEAMS: [&str; 3] = ["shop", "shop-2", "blog"];
const PLAIN_ROOTS: [&str; 4] = ["/app/", "my app/", "/k8s/v1/", "app:"];
const RECORD: &str = "sh.helm.release.v1.web.v3";
const DEFINITION: &str = "widgets.example.org";

/// A cluster at the moment when its operator turns to `list-changes`.
pub struct Scene {
    pub cluster: Cluster,
    pub name: String,
    /// The key, if the operator knows that the mistake was made with a single one.
    pub key: Option<String>,
    pub has_shape: bool,
}

#[derive(Debug, Clone, Copy)]
enum Mistake {
    Namespace,
    Definition,
    /// A deletion by label in all namespaces, or a loop over plain keys.
    Many,
    Volumes,
    Range,
    Deleted,
    Overwritten,
    /// `kubectl apply` with the wrong files, or a script that overwrites plain keys.
    Apply,
    ScaleToZero,
    HelmUninstall,
    /// An edit of a node or an owned object that records no tool, and so looks like a controller's.
    RemovedLabel,
}

struct Stage {
    cluster: Cluster,
    /// The API server's prefix, or the one of the plain keys.
    root: &'static str,
    is_kubernetes: bool,
}

/// One seed in ten stages a [`Shape`]. The choice draws no random number, so that the other seeds keep their histories.
pub fn stage(seed: u64) -> Scene {
    match seed % 30 {
        5 => stage_shape(seed, Shape::Hashes),
        15 => stage_shape(seed, Shape::Tenants),
        25 => stage_shape(seed, Shape::Registry),
        _ => stage_mistake(seed),
    }
}

fn stage_shape(seed: u64, shape: Shape) -> Scene {
    let mut random = fastrand::Rng::with_seed(seed);
    let root = random.choice(PLAIN_ROOTS).unwrap();
    let mut stage = Stage { cluster: Cluster::new(random, Encrypted::Nothing), root, is_kubernetes: false };
    stage.furnish_application();
    stage.plan_application();
    let keys = stage.furnish_shape(shape);
    stage.cluster.etcd.back_up();
    stage.wait(360_000..480_000);
    stage.plant_shape(keys);
    stage.wait(1000..180_000);
    Scene { cluster: stage.cluster, name: format!("{shape:?} beside {root}"), key: None, has_shape: true }
}

fn stage_mistake(seed: u64) -> Scene {
    use Mistake::{Definition, Deleted, Many, Namespace, Overwritten, Range, Volumes};
    let mut random = fastrand::Rng::with_seed(seed);
    let is_kubernetes = random.u8(..4) > 0;
    let (roots, mistakes): (&[_], &[_]) = if is_kubernetes {
        let roots =
            &["/registry/", "/registry/", "/cluster-a/", "/kubernetes.io/one/", "/registry/two/", "/"];
        (
            roots,
            &[
                Namespace,
                Namespace,
                Namespace,
                Definition,
                Definition,
                Many,
                Many,
                Volumes,
                Range,
                Deleted,
                Overwritten,
            ],
        )
    } else {
        (&PLAIN_ROOTS, &[Range, Range, Many, Many, Deleted, Overwritten])
    };
    let root = *random.choice(roots).unwrap();
    let mistake = match random.u8(..10) {
        0 if is_kubernetes => Mistake::ScaleToZero,
        1 if is_kubernetes => Mistake::HelmUninstall,
        2 if is_kubernetes && random.bool() => Mistake::RemovedLabel,
        0..4 => Mistake::Apply,
        _ => *random.choice(mistakes).unwrap(),
    };
    let secrets = Encrypted::Secrets;
    let encrypted = random.choice([Encrypted::Nothing, secrets, secrets, Encrypted::Everything]).unwrap();
    let mut stage = Stage { cluster: Cluster::new(random, encrypted), root, is_kubernetes };
    if is_kubernetes {
        stage.furnish_kubernetes();
        stage.plan_kubernetes();
    } else {
        stage.furnish_application();
        stage.plan_application();
    }
    stage.cluster.etcd.back_up();
    stage.wait(360_000..480_000);
    let key = stage.plant(mistake);
    stage.wait_until_noticed();
    Scene {
        cluster: stage.cluster,
        name: format!("{mistake:?} below {root}, {encrypted:?} encrypted"),
        key,
        has_shape: false,
    }
}

impl Stage {
    fn wait(&mut self, ms: std::ops::Range<u64>) {
        let ms = self.cluster.random.u64(ms);
        self.cluster.wait(ms);
    }

    /// Times that are about so many seconds apart, in milliseconds from now.
    fn every(&mut self, seconds: u64) -> Vec<u64> {
        let starts = (0..TRAFFIC_MS).step_by(seconds as usize * 1000);
        starts.map(|at_ms| at_ms + self.cluster.random.u64(..seconds * 500)).collect()
    }

    fn routine(&mut self, at_ms: u64, deed: Deed, key: &str) {
        self.cluster
            .plan(at_ms, Step { key: key.to_owned(), deed, actor: Actor::Other, motive: Motive::Routine });
    }

    fn creation(&mut self, at_ms: u64, thing: Thing) {
        self.routine(at_ms, Deed::Create(Box::new(thing)), "");
    }

    fn short_life(&mut self, at_ms: u64, life_ms: u64, thing: Thing) {
        self.routine(at_ms + life_ms, Deed::Remove, &thing.key);
        self.creation(at_ms, thing);
    }

    fn plan_deliberate(&mut self, keys: &[String]) {
        for _ in 0..2 {
            let key = self.cluster.random.choice(keys).unwrap().clone();
            let at_ms = self.cluster.random.u64(..TRAFFIC_MS);
            self.cluster.plan(
                at_ms,
                Step { key, deed: Deed::Remove, actor: Actor::Person, motive: Motive::Deliberate },
            );
        }
    }

    fn global(&self, resource: &'static str, name: &str) -> Thing {
        Thing { key: format!("{}{resource}/{name}", self.root), resource, replicas: 2, ..Thing::default() }
    }

    fn object(&self, resource: &'static str, namespace: &str, name: &str) -> Thing {
        let mut containers = vec![self.global(NAMESPACES, namespace).key];
        containers.extend((resource == WIDGETS).then(|| self.global(DEFINITIONS, DEFINITION).key));
        Thing { containers, ..self.global(resource, &format!("{namespace}/{name}")) }
    }

    fn plain(&self, path: &str) -> Thing {
        let separator = &self.root[self.root.len() - 1..];
        Thing {
            key: format!("{}{}", self.root, path.replace('/', separator)),
            resource: PLAIN,
            ..Thing::default()
        }
    }

    /// Creates a thing, and returns its key as that of an owner.
    fn add(&mut self, thing: Thing, owner: &Option<String>) -> Option<String> {
        let key = thing.key.clone();
        self.cluster.create(Thing { owner: owner.clone(), ..thing });
        Some(key)
    }

    fn add_claim(&mut self, claim: Thing) {
        let name = format!("pvc-{}", self.cluster.next_number());
        let volume = self.global(VOLUMES, &name);
        let key = claim.key.clone();
        self.cluster.create(Thing { volume: Some(volume.key.clone()), ..claim });
        let claim = self.cluster.things[&key].uid;
        let is_retained = self.cluster.random.bool();
        self.cluster.create(Thing { claim, is_retained, ..volume });
    }

    fn furnish_kubernetes(&mut self) {
        self.add(self.global(DEFINITIONS, DEFINITION), &None);
        self.add(self.global("minions", "node-1"), &None);
        self.add(self.global("leases", "kube-node-lease/node-1"), &None);
        self.add(Thing { lease: 1, ..self.global("masterleases", "192.0.2.1") }, &None);
        self.add(Thing { key: "compact_rev_key".to_owned(), ..Thing::default() }, &None);
        for team in TEAMS {
            self.add(self.global(NAMESPACES, team), &None);
            self.add(self.object("serviceaccounts", team, "default"), &None);
            for name in ["app", "app-flags", "old"] {
                self.add(self.object("configmaps", team, name), &None);
            }
            self.add(self.object("secrets", team, "app"), &None);
            self.add(Thing { release: Some("deployed"), ..self.object("secrets", team, RECORD) }, &None);
            self.add(self.object("cronjobs", team, "report"), &None);
            let service = self.add(self.object("services/specs", team, "web"), &None);
            self.add(self.object("services/endpoints", team, "web"), &service);
            self.add(self.object("endpointslices", team, "web-x7k2p"), &service);
            for name in ["web", "web-api"] {
                let deployment = self.add(self.object("deployments", team, name), &None);
                let set = self.add(self.object("replicasets", team, &format!("{name}-5d9c")), &deployment);
                self.add(self.object("pods", team, &format!("{name}-5d9c-first")), &set);
            }
            self.add_claim(self.object(CLAIMS, team, "data"));
            let has_finalizer = self.cluster.random.u8(..3) == 0;
            let widget = self.add(Thing { has_finalizer, ..self.object(WIDGETS, team, "one") }, &None);
            self.add(self.object("configmaps", team, "one-settings"), &widget);
            self.add(self.object(WIDGETS, team, "two"), &None);
        }
    }

    fn plan_kubernetes(&mut self) {
        let node = self.global("leases", "kube-node-lease/node-1").key;
        let server = self.global("masterleases", "192.0.2.1").key;
        for (seconds, key) in [(20, &node[..]), (60, &server[..]), (300, "compact_rev_key")] {
            for at_ms in self.every(seconds) {
                self.routine(at_ms, Deed::Status, key);
            }
        }
        for at_ms in self.every(20) {
            self.routine(
                at_ms,
                Deed::EditAny(&["configmaps", "secrets", "deployments", WIDGETS, CLAIMS]),
                "",
            );
        }
        for at_ms in self.every(30) {
            let team = self.cluster.random.choice(TEAMS).unwrap();
            let scaled = self.object(DEPLOYMENTS, team, "web-api").key;
            self.routine(at_ms, Deed::Autoscale, &scaled);
            self.routine(at_ms + 40, Deed::Status, &scaled);
        }
        for at_ms in self.every(50) {
            self.routine(at_ms, Deed::Evict, "");
        }
        for at_ms in self.every(30) {
            let team = self.cluster.random.choice(TEAMS).unwrap();
            self.short_life(
                at_ms,
                120_000,
                Thing { lease: 2, ..self.object("events", team, &format!("web.{at_ms}")) },
            );
        }
        for at_ms in self.every(90) {
            let team = self.cluster.random.choice(TEAMS).unwrap();
            let owner = Some(self.object("cronjobs", team, "report").key);
            let job = Thing { owner, ..self.object("jobs", team, &format!("report-{at_ms}")) };
            let pod = self.object("pods", team, &format!("report-{at_ms}-q2w8z"));
            self.creation(at_ms + 50, Thing { owner: Some(job.key.clone()), ..pod });
            self.short_life(at_ms, 100_000, job);
        }
        if self.cluster.random.bool() {
            self.plan_builds();
        }
        let old = TEAMS.map(|team| self.object("configmaps", team, "old").key);
        self.plan_deliberate(&[&old[..], &[self.object("deployments", "blog", "web-api").key]].concat());
    }

    /// A build system creates namespaces and ConfigMaps, and deletes them again.
    fn plan_builds(&mut self) {
        for at_ms in self.every(60) {
            let name = format!("ci-{at_ms}");
            self.short_life(at_ms, 20_000, self.global(NAMESPACES, &name));
            self.creation(at_ms + 30, self.object("serviceaccounts", &name, "default"));
            self.creation(at_ms + 900, self.object("configmaps", &name, "app"));
        }
        for at_ms in self.every(40) {
            self.short_life(at_ms, 15_000, self.object("configmaps", "blog", &format!("build-{at_ms}")));
        }
    }

    fn furnish_application(&mut self) {
        for user in 0..self.cluster.random.u32(5..40) {
            self.add(self.plain(&format!("users/{user}")), &None);
        }
        for name in ["app", "app-flags", "app 2"] {
            self.add(self.plain(&format!("settings/{name}")), &None);
        }
    }

    fn plan_application(&mut self) {
        for at_ms in self.every(10) {
            self.short_life(at_ms, 14_000, self.plain(&format!("queue/{at_ms}")));
            self.routine(at_ms, Deed::EditAny(&[PLAIN]), "");
        }
        for at_ms in self.every(25) {
            self.short_life(at_ms, 30_000, self.plain(&format!("jobs/{at_ms}/state")));
        }
        for at_ms in self.every(120) {
            self.creation(at_ms, self.plain(&format!("users/{at_ms}")));
        }
        // Each lease has several keys. The first leases are older than the log.
        for at_ms in self.every(70) {
            for part in 0..6 {
                let session =
                    Thing { lease: at_ms as i64 + 1, ..self.plain(&format!("sessions/{at_ms}/{part}")) };
                match at_ms.checked_sub(140_000) {
                    Some(begun_ms) => self.creation(begun_ms, session),
                    None => self.cluster.create(session),
                }
            }
            self.routine(at_ms, Deed::DeleteRange, &self.plain(&format!("sessions/{at_ms}/")).key);
        }
        let users = self.cluster.keys(|it| it.key.contains("users"));
        self.plan_deliberate(&users);
    }

    /// Returns the key, if the mistake is made with a single one.
    fn plant(&mut self, mistake: Mistake) -> Option<String> {
        let team = self.cluster.random.choice(TEAMS).unwrap();
        let (deed, keys) = match mistake {
            Mistake::Namespace => (Deed::Remove, vec![self.global(NAMESPACES, team).key]),
            Mistake::Definition => (Deed::Remove, vec![self.global(DEFINITIONS, DEFINITION).key]),
            Mistake::Many => (Deed::Remove, self.labelled()),
            Mistake::Volumes => (Deed::Remove, self.cluster.keys(|it| it.resource == VOLUMES)),
            Mistake::Range => (Deed::DeleteRange, vec![self.range(team)]),
            Mistake::Deleted => (Deed::Remove, vec![self.single()]),
            Mistake::Overwritten => (Deed::Edit(Some(APPLY)), vec![self.single()]),
            Mistake::Apply | Mistake::ScaleToZero | Mistake::HelmUninstall | Mistake::RemovedLabel => {
                self.plant_edits(mistake, team);
                return None;
            }
        };
        let mut after_ms = 0;
        for key in &keys {
            let step =
                Step { key: key.clone(), deed: deed.clone(), actor: Actor::Person, motive: Motive::Mistake };
            self.cluster.plan(after_ms, step);
            after_ms += self.cluster.random.u64(10..700);
        }
        matches!(mistake, Mistake::Deleted | Mistake::Overwritten).then(|| keys[0].clone())
    }

    fn labelled(&mut self) -> Vec<String> {
        if !self.is_kubernetes {
            return self.cluster.keys(|it| it.key.contains("users"));
        }
        let mut resources = ["configmaps", "secrets", "services/specs", "deployments", CLAIMS];
        self.cluster.random.shuffle(&mut resources);
        let has_label = |it: &Thing| ["/app", "/web", "/data"].iter().any(|name| it.key.ends_with(name));
        let mut keys = Vec::new();
        for resource in &resources[..self.cluster.random.usize(1..=4)] {
            keys.extend(
                self.cluster.keys(|it| it.resource == *resource && has_label(it) && !it.key.contains("/ci-")),
            );
        }
        keys
    }

    fn range(&mut self, team: &str) -> String {
        let prefixes = match self.is_kubernetes {
            true => [
                self.object("configmaps", team, ""),
                self.global("deployments", ""),
                self.global("secrets", ""),
            ],
            false => ["users/", "settings/", ""].map(|path| self.plain(path)),
        };
        self.cluster.random.choice(prefixes).unwrap().key
    }

    fn single(&mut self) -> String {
        let names = ["app", "/web", "/data", "/one", "app 2"];
        let keys = self.cluster.keys(|it| {
            it.owner.is_none() && names.iter().any(|name| it.key.ends_with(name)) && !it.key.contains("/ci-")
        });
        self.cluster.random.choice(keys).unwrap()
    }

    /// Somebody notices the mistake within seconds, or only later. By then some of what it took may exist again.
    fn wait_until_noticed(&mut self) {
        if self.cluster.random.u8(..3) == 0 {
            self.wait(1000..30_000);
            return self.cluster.interrupt();
        }
        self.wait(120_000..130_000);
        if !self.cluster.is_mistake_under_way() && self.cluster.random.u8(..3) == 0 {
            self.create_again();
        }
        self.wait(1000..60_000);
    }

    /// As GitOps does: the containers first, and a new volume for each claim.
    fn create_again(&mut self) {
        let mut things = Vec::from_iter(self.cluster.touched.values().map(|it| it.thing.clone()));
        things.retain(|it| {
            it.release.is_none()
                && it.owner.is_none()
                && it.resource != VOLUMES
                && !self.cluster.things.contains_key(&it.key)
        });
        things.sort_by_key(|it| (!it.is_container(), it.resource != "serviceaccounts"));
        for thing in things {
            let is_needed = thing.is_container() || thing.resource == "serviceaccounts";
            if !is_needed && self.cluster.random.bool() {
                continue;
            }
            match thing.resource {
                CLAIMS => self.add_claim(thing),
                _ => self.cluster.create(thing),
            }
            self.wait(10..200);
        }
    }
}
