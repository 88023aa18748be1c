//! Deletions among plain keys whose names or leases mislead, beside an application's ordinary traffic.

use super::Stage;
use crate::undo::simulation::cluster::{Actor, Deed, Motive, Step};
use crate::undo::simulation::values::{PLAIN, Thing};

#[derive(Debug, Clone, Copy)]
pub enum Shape {
    /// The keys are named by hashes, without a slash or a colon.
    Hashes,
    /// Each of over a hundred tenants has a first part of its own, with one or two keys.
    Tenants,
    /// The leases of many services, which registered before the log began, end at about the time of the mistake.
    Registry,
}

fn plain(key: String) -> Thing {
    Thing { key, resource: PLAIN, ..Thing::default() }
}

impl Stage {
    /// Creates the shape's keys, and returns those that the mistake will delete.
    pub(super) fn furnish_shape(&mut self, shape: Shape) -> Vec<String> {
        let random = &mut self.cluster.random;
        let mut keys = Vec::new();
        match shape {
            Shape::Hashes => {
                for _ in 0..random.usize(10..30) {
                    keys.push(format!("{:016x}", random.u64(..)));
                }
            }
            Shape::Tenants => {
                for _ in 0..random.usize(100..120) {
                    let tenant = format!("{:016x}", random.u64(..));
                    let names = &["config", "quota"][..random.usize(1..=2)];
                    keys.extend(names.iter().map(|name| format!("/{tenant}/{name}")));
                }
            }
            Shape::Registry => {
                keys.extend(["a", "b", "c", "d", "e"].map(|name| format!("/config/{name}")));
                for lease in 1..random.i64(10..40) {
                    self.cluster.create(Thing { lease, ..plain(format!("/services/web-{lease}")) });
                }
            }
        }
        for key in &keys {
            self.cluster.create(plain(key.clone()));
        }
        keys
    }

    /// Deletes the keys within a second, so that the script has ended before anybody can interrupt it.
    pub(super) fn plant_shape(&mut self, keys: Vec<String>) {
        let mut after_ms = 0;
        for key in keys {
            let step = Step { key, deed: Deed::Remove, actor: Actor::Person, motive: Motive::Mistake };
            self.cluster.plan(after_ms, step);
            after_ms += self.cluster.random.u64(1..5);
        }
        for key in self.cluster.keys(|it| it.key.starts_with("/services/")) {
            let after_ms = self.cluster.random.u64(..3000);
            self.routine(after_ms, Deed::Remove, &key);
        }
    }
}
