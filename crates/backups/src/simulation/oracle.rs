//! Judges what the services and a restore say against the true history. It knows none of their rules.

use std::collections::BTreeSet;

use super::cluster::{Etcd, Spell, State};
use super::faults::Fault;
use super::service::Service;
use super::shelf::{Restored, Shelf, Wish};
use super::stage::{HOUR_MS, Link, MINUTE_MS, Stage, TICK_MS};

/// A restore by time may lack the writes of this long before that time.
const DOUBT_MS: u64 = 10_000;
/// Clocks that count as right differ by up to this.
const SLACK_MS: u64 = 3000;
/// An object that is lost without a trace is missed within this time.
const MISSED_MS: u64 = 20 * MINUTE_MS;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lie {
    /// A restore gives a state that never existed, or another revision than was asked for.
    Mixture,
    /// Something is listed as restorable, and is not.
    NotRestorable,
    StaleLatest,
    WrongTime,
    /// Retention has deleted something that was promised.
    Deleted,
    FalseGreen,
    FalseRed,
    /// All faults are over, but the backups do not work again.
    Stuck,
}

pub struct Oracle {
    pub lies: Vec<(Lie, String)>,
    begun_ms: u64,
    /// When a store last lost an object.
    harmed_ms: u64,
    /// When one was last emptied, or the cluster was set back to a state that it may never have had.
    upset_ms: u64,
    /// The store that was emptied while every service knew its backups, until the operator accepts that.
    known_loss: Option<usize>,
    is_loss_open: bool,
    /// The copied disks may remember backups that a store has lost. Once they are put back, the services miss those
    /// backups again, and the operator has to accept the loss a second time.
    does_copy_predate_loss: bool,
    /// The end of the last calm, unless a fault has followed.
    is_calm: bool,
    /// For each unit, when it last had a reason to be critical.
    excused_ms: Vec<u64>,
    /// For each unit, when it was last a member of an earlier cluster, or its service believed so.
    outdated_ms: Vec<u64>,
    /// When a service had last not been told of a restore or recovery. It cannot mark its backups as later ones.
    untold_ms: u64,
    /// Since when a clock has been wrong, or was last.
    skewed_ms: Option<u64>,
    /// A member has been alone with a wrong clock, and had nothing to compare it with.
    are_times_unknowable: bool,
}

impl Oracle {
    pub fn new(stage: &Stage) -> Oracle {
        Oracle {
            lies: Vec::new(),
            begun_ms: stage.now_ms,
            harmed_ms: 0,
            upset_ms: 0,
            known_loss: None,
            is_loss_open: false,
            does_copy_predate_loss: false,
            is_calm: false,
            excused_ms: vec![0; stage.machines.len()],
            outdated_ms: vec![0; stage.machines.len()],
            untold_ms: 0,
            skewed_ms: None,
            are_times_unknowable: false,
        }
    }

    fn demand(&mut self, holds: bool, lie: Lie, what: impl FnOnce() -> String) {
        if !holds {
            self.lies.push((lie, what()));
        }
    }

    /// Called before the fault.
    pub fn note(&mut self, stage: &Stage, services: &[Service], fault: Fault) {
        let now_ms = stage.now_ms;
        match fault {
            Fault::LoseObject(_) => (self.harmed_ms, self.is_loss_open) = (now_ms, true),
            Fault::Empty(unit) => {
                (self.upset_ms, self.is_loss_open) = (now_ms, true);
                self.known_loss = self.is_calm.then(|| stage.shelf_of(unit));
            }
            Fault::SetBack(..) => self.upset_ms = now_ms,
            Fault::CopyDisks => self.does_copy_predate_loss = false,
            // Until their first look, the services repeat what they knew when the disks were copied.
            Fault::RevertDisks(_) => {
                (self.upset_ms, self.excused_ms) = (now_ms, vec![now_ms; stage.machines.len()]);
                self.is_loss_open |= self.does_copy_predate_loss;
            }
            // The action has only what the service has found out about the clocks since the machine has booted.
            Fault::CreateBackup(unit) if stage.machines[unit].skew_ms != 0 => {
                self.are_times_unknowable |= Some(services[unit].remembers_ms) >= self.skewed_ms;
            }
            Fault::Clock(..) => self.skewed_ms = self.skewed_ms.or(Some(now_ms)),
            // A full backup that became due in the leap is overdue until it is taken.
            Fault::Days(_) => self.excused_ms.fill(now_ms),
            _ => {}
        }
        self.does_copy_predate_loss |= self.is_loss_open;
        if matches!(fault, Fault::Replace(_) | Fault::RevertDisks(_) | Fault::LoseObject(_)) {
            self.known_loss = None;
        }
        self.is_calm = false;
    }

    /// Called after every tick.
    pub fn check_health(&mut self, stage: &Stage, services: &[Service]) {
        let now_ms = stage.now_ms;
        self.watch_clocks(stage, services);
        if stage.has_untold_unit() {
            self.untold_ms = now_ms;
        }
        let lacks: Vec<u64> = stage.shelves.iter().map(|shelf| lack_ms(stage, shelf)).collect();
        let may_not_know = now_ms < self.harmed_ms + MISSED_MS || now_ms < self.upset_ms + MINUTE_MS;
        for (unit, service) in services.iter().enumerate() {
            let (machine, lack_ms) = (&stage.machines[unit], lacks[stage.shelf_of(unit)]);
            let is_alone_and_wrong = self.skewed_ms.is_some() && self.are_times_unknowable;
            if lack_ms > 2 * MINUTE_MS
                || machine.link != Link::Works
                || !stage.is_living(unit)
                || is_alone_and_wrong
            {
                self.excused_ms[unit] = now_ms;
            }
            if !stage.is_living(unit) || machine.told != machine.cluster {
                self.outdated_ms[unit] = now_ms;
            }
            let may_not_know = may_not_know || now_ms <= self.outdated_ms[unit] + TICK_MS;
            let Some(report) = service.report(stage).filter(|_| stage.is_living(unit)) else { continue };
            // A reader takes a report's age from the same clock.
            let is_misread = machine.skew_ms != service.reported_skew_ms;
            self.demand(
                !report.is_well || lack_ms <= MINUTE_MS || may_not_know || is_misread,
                Lie::FalseGreen,
                || format!("at {now_ms} unit {unit} is well, but a write has been missing for {lack_ms} ms"),
            );
            let is_overdue = report.words.starts_with("a full backup is overdue")
                && (stage.has_had_wrong_clock
                    || !has_recent_full(stage, &stage.shelves[stage.shelf_of(unit)]));
            let is_excused =
                now_ms < self.excused_ms[unit] + 2 * MINUTE_MS || self.is_loss_open || is_overdue;
            let is_running = service.reported_ms == now_ms && stage.member(unit).is_some();
            self.demand(!report.is_critical || is_excused || !is_running, Lie::FalseRed, || {
                format!("at {now_ms} unit {unit} is critical: {}", report.words)
            });
        }
    }

    /// A lone member can doubt its clock only if its service has seen it jump, and not for ever.
    fn watch_clocks(&mut self, stage: &Stage, services: &[Service]) {
        let Some(since_ms) = self.skewed_ms else { return };
        for (unit, machine) in stage.machines.iter().enumerate() {
            let is_alone = stage.quorum(machine.cluster).len() == 1;
            let has_seen_it = services[unit].remembers_ms < since_ms && stage.now_ms < since_ms + HOUR_MS / 2;
            self.are_times_unknowable |= machine.skew_ms != 0 && is_alone && !has_seen_it;
        }
        if stage.machines.iter().all(|machine| machine.skew_ms == 0) {
            self.skewed_ms = None;
        }
    }

    /// Called before the operator accepts all losses.
    pub fn check_loss(&mut self, stage: &Stage, services: &[Service]) {
        for (unit, service) in services.iter().enumerate() {
            let is_critical = service.report(stage).is_some_and(|report| report.is_critical);
            self.demand(
                is_critical || self.known_loss != Some(stage.shelf_of(unit)),
                Lie::FalseGreen,
                || format!("at {} unit {unit} has got over the loss of all backups", stage.now_ms),
            );
        }
        self.known_loss = None;
    }

    /// Called once all faults have been over for some minutes, and no write is on its way.
    pub fn check_calm(&mut self, stage: &Stage, services: &[Service]) {
        (self.is_calm, self.is_loss_open) = (true, stage.now_ms < self.harmed_ms + MISSED_MS);
        let (now_ms, present) = (stage.now_ms, stage.etcd.living().present());
        for (unit, service) in services.iter().enumerate() {
            let report = service.report(stage).unwrap();
            self.demand(service.spooled() == 0, Lie::Stuck, || {
                format!("at {now_ms} log waits on unit {unit}")
            });
            self.demand(report.is_well || self.is_loss_open || report.is_about_clocks, Lie::Stuck, || {
                format!("at {now_ms} unit {unit} says: {}", report.words)
            });
        }
        for shelf in stage
            .shelves
            .iter()
            .filter(|_| stage.window_ms > 0 && now_ms >= self.harmed_ms + MISSED_MS)
            .collect::<Vec<_>>()
        {
            let latest = shelf.restore(Wish::Latest, None).map(|restored| restored.path.last().copied());
            self.demand(latest == Ok(Some(present)), Lie::Stuck, || {
                format!("at {now_ms} latest is {latest:?}")
            });
            let recent = shelf.restore(Wish::Time(now_ms - 20_000), Some(stage.etcd.living())).map(drop);
            let has_clock = !stage.has_had_wrong_clock;
            self.demand(recent.is_ok() || !has_clock, Lie::Stuck, || format!("at {now_ms}: {recent:?}"));
        }
    }

    /// Called after a service has deleted something.
    pub fn check_retention(&mut self, stage: &Stage, before: &Shelf, after: &Shelf) {
        let listed =
            |shelf: &Shelf| -> BTreeSet<State> { shelf.listed().into_iter().flatten().flatten().collect() };
        let (gone, etcd) = (&listed(before) - &listed(after), &stage.etcd);
        let is_promised = |spell: &&Spell| {
            // No service can have seen a state that a cluster was set back to before it moved on.
            let is_first = spell.from_ms == etcd.states[spell.state].at_ms;
            is_first
                && stage.window_ms > 0
                && replaced_ms(etcd, spell) > stage.now_ms - stage.window_ms + DOUBT_MS
        };
        let lost = etcd.spells.iter().filter(is_promised).find(|spell| gone.contains(&spell.state));
        self.demand(lost.is_none(), Lie::Deleted, || {
            format!(
                "at {} revision {:?} is gone",
                stage.now_ms,
                lost.map(|it| etcd.states[it.state].revision)
            )
        });
        let of_living =
            |shelf: &Shelf| shelf.fulls().filter(|state| etcd.living().line.contains(state)).max();
        let has_count = after.fulls().count() >= stage.keep.min(before.fulls().count());
        let is_pruned_by_living = after.fulls().any(|state| etcd.living().line.contains(&state));
        self.demand(
            has_count && (!is_pruned_by_living || of_living(after) == of_living(before)),
            Lie::Deleted,
            || format!("at {} one of the newest full backups is gone", stage.now_ms),
        );
    }

    /// Tries all that is listed, and some revisions and times.
    pub fn check_restores(&mut self, stage: &mut Stage) {
        let unit = stage.random.usize(..stage.machines.len());
        let mut wishes = vec![Wish::Latest];
        for _ in 0..4 {
            let spell = &stage.etcd.spells[stage.random.usize(..stage.etcd.spells.len())];
            let near_ms = spell.from_ms + stage.random.u64(..MINUTE_MS) - MINUTE_MS / 3;
            let any_ms = stage.random.u64(self.begun_ms..=stage.now_ms);
            wishes.push(Wish::Revision(stage.etcd.states[spell.state].revision));
            wishes
                .push(Wish::Time(stage.random.choice([near_ms, near_ms, any_ms]).unwrap().min(stage.now_ms)));
        }
        let is_member_asked = stage.random.bool() && stage.is_living(unit);
        let (shelf, member) =
            (&stage.shelves[stage.shelf_of(unit)], stage.member(unit).filter(|_| is_member_asked));
        for listed in shelf.listed() {
            self.demand(listed.is_ok(), Lie::NotRestorable, || format!("at {}: {listed:?}", stage.now_ms));
            self.check_path(stage, &listed.unwrap_or_default());
        }
        for wish in wishes {
            let Ok(Restored { path, has_warning }) = shelf.restore(wish, member) else { continue };
            self.check_path(stage, &path);
            let (state, etcd) = (*path.last().unwrap(), &stage.etcd);
            let (holds, lie) = match wish {
                Wish::Revision(revision) => (etcd.states[state].revision == revision, Lie::Mixture),
                Wish::Time(at_ms) => {
                    (self.are_times_unknowable || was_so(etcd, shelf, state, at_ms), Lie::WrongTime)
                }
                Wish::Latest => {
                    let mut marked = shelf.fulls().filter(|full| shelf.stored_ms(*full) > self.untold_ms);
                    let is_of_last_era = marked.all(|full| etcd.states[full].era <= etcd.states[state].era);
                    let is_so = member
                        .map_or(is_of_last_era || stage.has_untold_unit(), |own| own.present() == state);
                    (is_so || has_warning, Lie::StaleLatest)
                }
            };
            self.demand(holds, lie, || {
                let origin = &etcd.states[state];
                let (now_ms, revision, at_ms) = (stage.now_ms, origin.revision, origin.at_ms);
                format!("at {now_ms} {wish:?} gives revision {revision} of {at_ms}, from\n{shelf}")
            });
        }
    }

    fn check_path(&mut self, stage: &Stage, path: &[State]) {
        let broken = path.windows(2).find(|pair| stage.etcd.states[pair[1]].before != Some(pair[0]));
        self.demand(broken.is_none(), Lie::Mixture, || {
            format!(
                "at {} revision {:?} follows other data",
                stage.now_ms,
                broken.map(|it| stage.etcd.states[it[1]].revision)
            )
        });
    }
}

/// For how long the oldest write of the living cluster has been missing from this store. Without a log only a full
/// backup is promised.
fn lack_ms(stage: &Stage, shelf: &Shelf) -> u64 {
    let (states, living) = (&stage.etcd.states, stage.etcd.living());
    let place = |state: State| (states[state].revision - living.first) as usize;
    let is_living = |state: &State| living.line.get(place(*state)) == Some(state);
    let mut next = shelf.fulls().filter(is_living).max().map_or(0, |full| place(full) + 1);
    if stage.window_ms == 0 {
        let has_one = shelf.fulls().any(|full| states[full].era == living.era);
        next = if has_one { usize::MAX } else { 0 };
    }
    while next > 0 && living.line.get(next).is_some_and(|state| shelf.has_logged(*state)) {
        next += 1;
    }
    living.line.get(next).map_or(0, |state| stage.now_ms.saturating_sub(states[*state].at_ms))
}

/// The other units have a minute to see a new backup.
fn has_recent_full(stage: &Stage, shelf: &Shelf) -> bool {
    let is_recent = |full: State| (MINUTE_MS..HOUR_MS).contains(&(stage.now_ms - shelf.stored_ms(full)));
    shelf.fulls().any(|full| stage.etcd.living().line.contains(&full) && is_recent(full))
}

/// When a state stopped being the application's: a later era replaces it even if its cluster goes on.
fn replaced_ms(etcd: &Etcd, spell: &Spell) -> u64 {
    let next = etcd.clusters.get(etcd.states[spell.state].era as usize + 1);
    next.map_or(spell.to_ms, |next| spell.to_ms.min(etcd.states[next.line[0]].at_ms))
}

/// Whether this is a true answer for that time.
fn was_so(etcd: &Etcd, shelf: &Shelf, state: State, at_ms: u64) -> bool {
    let spells = || etcd.spells.iter().filter(|spell| spell.state == state);
    let has_begun = |spell: &Spell| spell.from_ms <= at_ms + SLACK_MS;
    let lasts = |to_ms: u64| to_ms.saturating_add(DOUBT_MS + SLACK_MS) >= at_ms;
    // An old majority's state will do as long as the store has seen nothing of the recovered cluster.
    let is_replaced = |full: State| {
        etcd.states[full].era > etcd.states[state].era && shelf.stored_ms(full) + TICK_MS < at_ms
    };
    let counts = |spell: &Spell| {
        lasts(replaced_ms(etcd, spell)) || lasts(spell.to_ms) && !shelf.fulls().any(is_replaced)
    };
    // Nobody can know of writes that were undone before they reached the store.
    let then = etcd.spells.iter().filter(|it| (it.from_ms..replaced_ms(etcd, it)).contains(&at_ms));
    let was_undone = || spells().any(has_begun) && spells().any(|spell| spell.from_ms > at_ms);
    spells().any(|spell| has_begun(spell) && counts(spell))
        || was_undone()
            && then.into_iter().all(|spell| {
                shelf
                    .restore(Wish::Revision(etcd.states[spell.state].revision), None)
                    .map(|it| it.path.last().copied())
                    != Ok(Some(spell.state))
            })
}
