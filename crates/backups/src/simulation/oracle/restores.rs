//! Judges the list of backups, and what restores give.

use std::time::Duration;

use super::verdicts::{Excuse, Lie, Verdict};
use super::{DOUBT, Oracle};
use crate::catalog::history;
use crate::restore::plan;
use crate::restore::refusal::Unavailable;
use crate::simulation::cluster::{Cluster, Etcd, State};
use crate::simulation::product::{self, Listed};
use crate::simulation::shelf::{Restored, Shelf, Wish};
use crate::simulation::stage::{BEGINNING, MINUTE, Stage, TICK};
use crate::time::Timestamp;

/// Clocks that count as right differ by up to this.
const SLACK: Duration = Duration::from_secs(3);
/// A thorough check tries the times around about so many writes.
const WRITES_TRIED: usize = 30;

impl Oracle {
    /// Tries all that one store lists, and some revisions and times.
    pub fn check_some_restores(&mut self, stage: &Stage) {
        let random = &mut self.random;
        let mut wishes = vec![Wish::Latest];
        for _ in 0..4 {
            let spell = random.choice(&stage.etcd.spells).unwrap();
            let near = spell.from + Duration::from_millis(random.u64(..60_000)) - MINUTE / 3;
            let any = BEGINNING + stage.now.since(BEGINNING).mul_f64(random.f64());
            wishes.push(Wish::Revision(stage.etcd.states[spell.state].revision));
            wishes.push(Wish::Time(random.choice([near, near, any]).unwrap().min(stage.now)));
        }
        let unit = random.usize(..stage.machines.len());
        let has_living_data = stage.is_living(unit) && !stage.etcd.is_diverged(unit);
        let member = if random.bool() && has_living_data { stage.member(unit) } else { None };
        let shelf = &stage.shelves[stage.shelf_of(unit)];
        let listed_end = shelf.names.timelines.last().and_then(|newest| newest.segments.last());
        let end_time = listed_end.map(|end| end.last.at.min(stage.now));
        // The exact time in a full backup's ID selects that backup, however uncertain the clock was.
        let names_full = |at: Timestamp| shelf.names.fulls().any(|full| full.id.at == at);
        wishes.extend(end_time.filter(|at| !names_full(*at)).map(Wish::Time));
        self.check_restores(stage, shelf, &wishes, member);
    }

    /// Tries times from the whole history in every store, with the cluster and without it.
    pub fn check_many_restores(&mut self, stage: &Stage) {
        let spells = &stage.etcd.spells;
        let mut wishes = vec![Wish::Latest, Wish::Time(stage.now)];
        for spell in spells.iter().step_by(spells.len().div_ceil(WRITES_TRIED)) {
            wishes.push(Wish::Time(spell.from.min(stage.now)));
            wishes.push(Wish::Time((spell.from + DOUBT + SLACK + TICK).min(stage.now)));
        }
        for shelf in &stage.shelves {
            self.check_restores(stage, shelf, &wishes, None);
            self.check_restores(stage, shelf, &wishes, Some(stage.etcd.living()));
        }
    }

    fn check_restores(&mut self, stage: &Stage, shelf: &Shelf, wishes: &[Wish], member: Option<&Cluster>) {
        let etcd = &stage.etcd;
        let listed = product::list(stage, shelf);
        self.check_list(stage, shelf, &listed);
        for &wish in wishes {
            let outcome = product::restore(stage, shelf, wish, member);
            if let Err(Unavailable::AmbiguousRevision { revision, .. }) = outcome {
                self.check_ambiguity(stage, shelf, revision);
            }
            let Ok(restored) = outcome else { continue };
            self.check_path(stage, &restored.path);
            let origin = &etcd.states[restored.state()];
            let words = || {
                let outcome =
                    format!("revision {} of {}, warning {:?}", origin.revision, origin.at, restored.warning);
                format!("at {} {wish} gives {outcome}, from\n{shelf}", stage.now)
            };
            match wish {
                Wish::Revision(revision) => {
                    self.verdicts.demand(Lie::Mixture, origin.revision == revision, words)
                }
                Wish::Time(at) => {
                    let verdict = self.judge_time_with_clocks(etcd, shelf, restored.state(), at);
                    self.verdicts.record(Lie::WrongTime, verdict, words);
                }
                Wish::Latest => {
                    let holds = is_last_in_store(etcd, &listed, &restored)
                        && member.is_none_or(|member| is_last_in_cluster(etcd, member, &restored));
                    self.verdicts.demand(Lie::StaleLatest, holds, words);
                }
            }
        }
    }

    fn check_ambiguity(&mut self, stage: &Stage, shelf: &Shelf, revision: i64) {
        let states = &stage.etcd.states;
        let meanings = (0..states.len()).filter(|state| states[*state].revision == revision);
        let logged = meanings.filter(|state| shelf.has_logged(*state)).count();
        self.verdicts.demand(Lie::NotRestorable, logged > 1, || {
            format!("at {} revision {revision} is refused as ambiguous, of\n{shelf}", stage.now)
        });
    }

    fn judge_time_with_clocks(&self, etcd: &Etcd, shelf: &Shelf, state: State, at: Timestamp) -> Verdict {
        let earliest = self.clocks.earliest_dated_just_before(at);
        let is_older_by_clock_error = earliest.is_some_and(|earliest| was_current(etcd, state, earliest, at));
        judge_time(etcd, shelf, state, at)
            .excuse(Excuse::ClockBelieved, self.clocks.has_blurred(at) || is_older_by_clock_error)
    }

    fn check_list(&mut self, stage: &Stage, shelf: &Shelf, listed: &Listed) {
        let Stage { etcd, now, .. } = stage;
        for path in &listed.paths {
            self.verdicts.demand(Lie::NotRestorable, path.is_ok(), || format!("at {now}: {path:?}"));
            self.check_path(stage, path.as_deref().unwrap_or_default());
        }
        let living: Vec<State> = listed.states().filter(|state| etcd.is_living(*state)).collect();
        let Some((first, last)) = living.iter().min().zip(living.iter().max()) else { return };
        let mut between = etcd.states[*first].revision..etcd.states[*last].revision;
        let hidden = between.find(|revision| !listed.mentioned.iter().any(|line| line.contains(revision)));
        self.verdicts.demand(Lie::HiddenHole, hidden.is_none(), || {
            format!("at {now} no line has revision {hidden:?}, of\n{shelf}")
        });
    }

    fn check_path(&mut self, stage: &Stage, path: &[State]) {
        let states = &stage.etcd.states;
        let broken = path.windows(2).find(|pair| states[pair[1]].before != Some(pair[0]));
        let revision = broken.map(|pair| states[pair[1]].revision);
        self.verdicts.demand(Lie::Mixture, broken.is_none(), || {
            format!("at {} revision {revision:?} follows other data", stage.now)
        });
    }
}

/// Whether the store has no state of a later era, and no living one that came of the restored state. Otherwise a
/// warning must point to the other timeline.
fn is_last_in_store(etcd: &Etcd, listed: &Listed, restored: &Restored) -> bool {
    let state = restored.state();
    let has_later_era = listed.states().any(|other| etcd.states[other].era > etcd.states[state].era);
    let goes_on =
        etcd.is_living(state) && listed.states().any(|other| other > state && etcd.is_living(other));
    !(has_later_era || goes_on) || restored.warns("which is not restored")
}

/// Whether the restored state is the cluster's present one, or a warning says how the two differ.
fn is_last_in_cluster(etcd: &Etcd, member: &Cluster, restored: &Restored) -> bool {
    if etcd.states[restored.state()].revision < member.revision() {
        return restored.warns(&format!("the cluster had reached revision {},", member.revision()));
    }
    restored.state() == member.present() || restored.warns("could not confirm")
}

/// Whether the application had this state at some moment between these two times.
fn was_current(etcd: &Etcd, state: State, from: Timestamp, to: Timestamp) -> bool {
    let mut spells = etcd.spells.iter().filter(|spell| spell.state == state);
    spells.any(|spell| spell.from <= to + SLACK && etcd.replaced_at(spell) >= from - SLACK)
}

/// Whether the application had this state at that time, or just before.
fn judge_time(etcd: &Etcd, shelf: &Shelf, state: State, at: Timestamp) -> Verdict {
    if was_current(etcd, state, at - DOUBT, at) {
        return Verdict::True;
    }
    let spells = etcd.spells.iter().filter(|spell| spell.state == state);
    let begun: Vec<_> = spells.clone().filter(|spell| spell.from <= at + SLACK).collect();
    let just_before = at - DOUBT - SLACK;
    let is_of_old_majority = begun.iter().any(|spell| spell.to >= just_before);
    let mut later_backups = shelf.backups().filter(|it| etcd.states[it.state].era > etcd.states[state].era);
    let is_recovery_seen = later_backups.any(|backup| backup.stored_at + TICK < at);
    let has_come_back = !begun.is_empty() && spells.clone().any(|spell| spell.from > at);
    let mut then = etcd.spells.iter().filter(|spell| (spell.from..etcd.replaced_at(spell)).contains(&at));
    let is_truth_stored = then.any(|spell| is_restorable(etcd, shelf, spell.state));
    Verdict::False
        .excuse(Excuse::RecoveryUnseen, is_of_old_majority && !is_recovery_seen)
        .excuse(Excuse::WritesUndone, has_come_back && !is_truth_stored)
}

fn is_restorable(etcd: &Etcd, shelf: &Shelf, state: State) -> bool {
    let plan = plan::of_revision(&history::all(&shelf.list()), etcd.states[state].revision, None);
    plan.is_ok_and(|plan| shelf.rebuild(&plan).last() == Some(&state))
}

#[test]
fn just_after_the_times_that_a_clock_has_blurred_only_its_error_is_excused() {
    use crate::simulation::faults::{Fault, busy};
    use crate::simulation::run::{self, Mode, Run};
    use crate::simulation::scenario::{ONE_UNIT, Scenario};

    let faults = vec![Fault::Clock(0, 60_000), busy(30), Fault::Heal, busy(60)];
    let scenario = Scenario { deployment: ONE_UNIT, faults, timing: 0 };
    let Run { stage, oracle, .. } = run::played(&scenario, None, Mode::Quick);
    let healed_at = stage.now - 60 * TICK;
    let wanted = healed_at + MINUTE + DOUBT / 2;
    let verdict_on_state_at = |at: Timestamp| {
        let spell = stage.etcd.spells.iter().rfind(|spell| spell.from <= at).unwrap();
        oracle.judge_time_with_clocks(&stage.etcd, &stage.shelves[0], spell.state, wanted)
    };
    assert_eq!(verdict_on_state_at(healed_at), Verdict::Excused(Excuse::ClockBelieved));
    assert_eq!(verdict_on_state_at(healed_at - MINUTE / 2), Verdict::False);
    assert_eq!(verdict_on_state_at(wanted + MINUTE / 2), Verdict::False);
}
