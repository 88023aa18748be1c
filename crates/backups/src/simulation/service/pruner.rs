//! A round of pruning. It takes one tick, and a lost answer can end it after any deletion.

use std::cell::RefCell;

use anyhow::{Result, anyhow};
use futures_util::FutureExt as _;

use super::Process;
use super::turn::Turn;
use crate::built_in::limit::Usage;
use crate::catalog::deletion::{self, Deleter, Pruning};
use crate::catalog::listing::{self, Depth};
use crate::catalog::retention::Expired;
use crate::catalog::tests::{at_once, manifests};
use crate::coordinator::early_cut::Attempt;
use crate::coordinator::lineage;
use crate::format::names::Expiry;
use crate::simulation::defects::Defect;
use crate::simulation::shelf::{self, Shelf};
use crate::simulation::small_disk;
use crate::simulation::stage::{BEGINNING, DAY};
use crate::simulation::store_rules::refusal;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Pruner {
    Service,
    CreateBackup,
    /// The service, to keep a built-in store within its limit.
    Limit,
}

pub struct Round {
    pub pruner: Pruner,
    pub before: Shelf,
    pub after: Shelf,
    /// What the service has set out to delete. Segments may be merged.
    pub expired: Vec<Expired>,
}

impl Turn<'_> {
    pub fn prune(&mut self, process: &mut Process) -> Option<Round> {
        if !process.coordinator.begin_pruning() || !self.reaches_store() {
            return None;
        }
        let source = self.audit(process, Depth::All);
        self.list_now(process);
        let mut pruning = process.coordinator.pruning(&source, &manifests(&source))?;
        if self.stage.has(Defect::TiersKeepOnlyTheFirst) {
            let same_day = source.fulls().filter(|full| full.id.at < BEGINNING + DAY / 2);
            pruning.expired.extend(same_day.skip(1).copied().map(Expired::Full));
        }
        let round = self.carry_out(pruning, Pruner::Service)?;
        self.audit(process, Depth::LATEST);
        self.list_now(process);
        self.survey(process);
        Some(round)
    }

    pub fn usage(&self) -> Usage {
        let disk = small_disk::disk(self.stage, self.shelf, self.disk.spool.len());
        Usage { disk, logs: small_disk::logs(self.shelf, None) }
    }

    fn survey(&self, process: &mut Process) {
        if self.stage.options.is_built_in {
            let start = process.coordinator.begin_survey();
            process.coordinator.end_survey(
                start,
                small_disk::logs(self.shelf, start.newest),
                self.usage().disk,
            );
        }
    }

    /// Like the loops in `service::space`.
    pub fn keep_within_limit(&mut self, process: &mut Process) -> Option<Round> {
        if !self.stage.options.is_built_in {
            return None;
        }
        process.coordinator.note_disk(self.usage().disk);
        if process.coordinator.is_survey_due() {
            self.survey(process);
        }
        let is_locked = self.stage.store_rules.is_read && !self.stage.has(Defect::TrimmingIgnoresReaders);
        if !process.coordinator.is_trimming_due() || is_locked {
            return None;
        }
        let source = self.audit(process, Depth::All);
        self.list_now(process);
        self.survey(process);
        let pruning = process.coordinator.trimming(&source)?;
        let round = self.carry_out(pruning, Pruner::Limit);
        self.audit(process, Depth::All);
        self.list_now(process);
        self.survey(process);
        round
    }

    /// Like `prune::cuts_early` and `EarlyCut`, which `create-backup` calls before each attempt.
    pub fn cut_early(&mut self, attempt: Attempt) -> Option<Round> {
        let member = self.member().filter(|_| self.reaches_store())?;
        let settings = self.settings();
        let boot = self.stage.boot(self.unit);
        let time = self.disk.saved.time(&boot, self.now());
        let mut saved = self.disk.saved.clone();
        saved.resume(&settings, &boot, self.now());
        let source = at_once(listing::folded(&*self.shelf, "", Depth::All));
        let attempt = if self.stage.has(Defect::RoutineBackupCutsEarly) {
            Attempt::RetentionRequested
        } else {
            attempt
        };
        if !saved.cuts_early(attempt, &source, time) {
            return None;
        }
        let newest = source.timelines.last()?;
        let lineage =
            lineage::of(newest, &settings, saved.era(&settings), shelf::answer(member, newest.tip()));
        let pruning = saved.early_cut(&settings, &source, &manifests(&source), lineage, time).ok()?;
        self.carry_out(pruning, Pruner::CreateBackup)
    }

    fn carry_out(&mut self, pruning: Pruning, pruner: Pruner) -> Option<Round> {
        if pruning.expired.is_empty() {
            return None;
        }
        let before = self.shelf.clone();
        // The oracle judges what is left, whether the round has failed or not.
        let _ = deletion::carry_out(&before, "", &pruning, &RefCell::new(&mut *self)).now_or_never().unwrap();
        Some(Round { pruner, before, after: self.shelf.clone(), expired: pruning.expired })
    }
}

impl Deleter for RefCell<&mut Turn<'_>> {
    async fn mark(&self, expiry: Expiry) -> Result<()> {
        let Turn { stage, shelf, random, .. } = &mut **self.borrow_mut();
        if !stage.has(Defect::ExpiryIsNotMarked) && !shelf.names.expiries.contains(&expiry) {
            shelf.names.expiries.push(expiry);
        }
        stage.store_rules.answer(random)
    }

    async fn delete(&self, expired: Expired) -> Result<()> {
        let Turn { stage, shelf, random, .. } = &mut **self.borrow_mut();
        if stage.store_rules.is_locked(shelf, expired, stage.now) {
            return Err(if stage.has(Defect::RefusalEndsPruning) { anyhow!("locked") } else { refusal() });
        }
        shelf.prune(expired, stage.now);
        stage.store_rules.answer(random)
    }
}
