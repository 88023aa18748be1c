//! Judges what a service has deleted.

use std::collections::BTreeSet;
use std::time::Duration;

use super::verdicts::{Excuse, Lie, Verdict};
use super::{DOUBT, Oracle};
use crate::catalog::flaws::FlawKind;
use crate::catalog::retention::Expired;
use crate::coordinator::trouble::{Trouble, Warning};
use crate::simulation::cluster::{Etcd, State};
use crate::simulation::product;
use crate::simulation::service::{Pruner, Round, Service};
use crate::simulation::shelf::Shelf;
use crate::simulation::stage::Stage;

impl Oracle {
    /// Called after a service or `create-backup` has deleted something.
    pub fn check_retention(&mut self, stage: &Stage, round: &Round) {
        let Stage { etcd, now, .. } = stage;
        let Round { before, after, .. } = round;
        if round.pruner == Pruner::Limit {
            return self.check_trimming(stage, round);
        }
        // Only a full store lets an action apply the present options early, whether they were meant or not.
        let may_cut_early = round.pruner == Pruner::CreateBackup && stage.store_rules.is_full;
        let promised = if may_cut_early { stage.options } else { self.promised };
        if promised.has_log() {
            self.check_window(stage, promised.window.min(self.promised.window), before, after);
        }
        self.check_tiers(stage, promised.tiers, before, after);
        let has_enough = after.fulls().count() >= promised.keep.min(before.fulls().count());
        self.verdicts.demand(Lie::Deleted, has_enough, || format!("at {now} too few full backups are left"));
        self.verdicts.demand(Lie::Deleted, last_living(etcd, after) == last_living(etcd, before), || {
            format!("at {now} the living cluster's last full backup is gone, of\n{before}")
        });
        self.verdicts.demand(Lie::Deleted, has_drilled(after) || !has_drilled(before), || {
            format!("at {now} no full backup is left that has passed a drill")
        });
    }

    /// A round in which every call is answered leaves only what is locked.
    pub fn check_leftovers(&mut self, stage: &Stage, round: &Round) {
        let after = &round.after;
        let Stage { store_rules, now, .. } = stage;
        if store_rules.loses_answers {
            return;
        }
        let mut free =
            after.objects().into_iter().filter(|object| !store_rules.is_locked(after, *object, *now));
        let left = free.find(|object| round.expired.iter().any(|expired| includes(*expired, *object)));
        self.verdicts.demand(Lie::Hoarded, left.is_none(), || format!("at {now} {left:?} stays"));
    }

    /// Called while no fault lasts.
    pub fn check_reported_holes(&mut self, stage: &Stage, services: &[Service]) {
        let Stage { etcd, now, .. } = stage;
        for (unit, service) in services.iter().enumerate() {
            let trouble = product::report(stage, service).and_then(|report| report.trouble);
            let Some(Trouble::Warning(Warning::Losses(losses))) = trouble else { continue };
            let shelf = &stage.shelves[stage.shelf_of(unit)];
            for hole in losses.iter().filter(|loss| loss.kind == FlawKind::Hole) {
                // Without such an object, the log after it is lost too.
                if shelf.lost.range(hole.after..=hole.until).next().is_some() {
                    continue;
                }
                let mut states: Vec<State> = (0..etcd.states.len()).collect();
                states.retain(|state| (hole.after + 1..=hole.until).contains(&etcd.states[*state].revision));
                states.retain(|state| !shelf.has_logged(*state) && !etcd.states[*state].is_diverged);
                // A lost segment leaves a true hole, even if a copy in another timeline has expired.
                if states.iter().any(|state| shelf.lost_states.contains(state)) {
                    continue;
                }
                let pruned: Option<Vec<_>> = states.iter().map(|state| shelf.pruned.get(state)).collect();
                let pruned_at = pruned.into_iter().flatten().max();
                let mut ends = shelf.backups().filter(|backup| backup.full.id.revision == hole.until);
                // A cluster that is set back into expired log has a true hole until its next full backup.
                let has_expired = ends.clone().any(|backup| Some(&backup.stored_at) <= pruned_at);
                let is_misdated = ends.any(|backup| self.clocks.may_have_misdated(backup.taken_at));
                let verdict = Verdict::of(!has_expired).excuse(Excuse::ClockInDoubt, is_misdated);
                self.verdicts.record(Lie::FalseLoss, verdict, || {
                    format!("at {now} unit {unit} says that {hole}, of\n{shelf}")
                });
            }
        }
    }

    fn check_window(&mut self, stage: &Stage, window: Duration, before: &Shelf, after: &Shelf) {
        let Stage { etcd, now, .. } = stage;
        let left: BTreeSet<State> = product::list(stage, after).states().collect();
        let gone: BTreeSet<State> =
            product::list(stage, before).states().filter(|it| !left.contains(it)).collect();
        let start = *now - window + DOUBT;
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

/// Whether the full backup or segment `object` is among what `expired` stands for.
fn includes(expired: Expired, object: Expired) -> bool {
    match (expired, object) {
        (Expired::Segment(merged), Expired::Segment(one)) => {
            merged.timeline == one.timeline
                && merged.first.revision <= one.first.revision
                && one.last.revision <= merged.last.revision
        }
        (Expired::Full(expired), Expired::Full(full)) => expired == full,
        _ => false,
    }
}

pub(super) fn last_living(etcd: &Etcd, shelf: &Shelf) -> Option<State> {
    shelf.fulls().filter(|state| etcd.is_living(*state)).max()
}

fn has_drilled(shelf: &Shelf) -> bool {
    let mut passed = shelf.names.drills.iter().filter(|drill| drill.has_passed);
    passed.any(|drill| shelf.backups().any(|backup| backup.full.id == drill.backup))
}
