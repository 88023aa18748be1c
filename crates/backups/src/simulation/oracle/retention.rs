//! Judges what a service has deleted.

use std::collections::BTreeSet;

use super::verdicts::Lie;
use super::{DOUBT, Oracle};
use crate::simulation::cluster::{Etcd, State};
use crate::simulation::product;
use crate::simulation::shelf::Shelf;
use crate::simulation::stage::Stage;

impl Oracle {
    /// Called after a service has deleted something.
    pub fn check_retention(&mut self, stage: &Stage, before: &Shelf, after: &Shelf) {
        let Stage { etcd, now, .. } = stage;
        if self.promised.has_log() {
            self.check_window(stage, before, after);
        }
        self.check_tiers(stage, before, after);
        let has_enough = after.fulls().count() >= self.promised.keep.min(before.fulls().count());
        self.verdicts.demand(Lie::Deleted, has_enough, || format!("at {now} too few full backups are left"));
        self.verdicts.demand(Lie::Deleted, last_living(etcd, after) == last_living(etcd, before), || {
            format!("at {now} the living cluster's last full backup is gone, of\n{before}")
        });
        self.verdicts.demand(Lie::Deleted, has_drilled(after) || !has_drilled(before), || {
            format!("at {now} no full backup is left that has passed a drill")
        });
    }

    fn check_window(&mut self, stage: &Stage, before: &Shelf, after: &Shelf) {
        let Stage { etcd, now, .. } = stage;
        let left: BTreeSet<State> = product::list(stage, after).states().collect();
        let gone: BTreeSet<State> =
            product::list(stage, before).states().filter(|it| !left.contains(it)).collect();
        let start = *now - self.promised.window + DOUBT;
        // No service can have seen a state that a cluster was set back to before it moved on.
        let written = etcd.spells.iter().filter(|spell| spell.from == etcd.states[spell.state].at);
        let mut promised = written.filter(|spell| etcd.replaced_at(spell) > start);
        let lost = promised.find(|spell| gone.contains(&spell.state));
        let revision = lost.map(|spell| etcd.states[spell.state].revision);
        self.verdicts.demand(Lie::Deleted, lost.is_none(), || {
            format!("at {now} revision {revision:?} is gone, of\n{before}")
        });
    }
}

fn last_living(etcd: &Etcd, shelf: &Shelf) -> Option<State> {
    shelf.fulls().filter(|state| etcd.is_living(*state)).max()
}

fn has_drilled(shelf: &Shelf) -> bool {
    let mut passed = shelf.names.drills.iter().filter(|drill| drill.has_passed);
    passed.any(|drill| shelf.backups().any(|backup| backup.full.id == drill.backup))
}
