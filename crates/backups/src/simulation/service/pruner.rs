//! A round of pruning. It takes one tick, and a lost answer can end it after any deletion.

use std::cell::RefCell;

use anyhow::{Result, anyhow};
use futures_util::FutureExt as _;

use super::Process;
use super::turn::Turn;
use crate::catalog::deletion::{self, Deleter};
use crate::catalog::listing::Depth;
use crate::catalog::retention::Expired;
use crate::catalog::tests::manifests;
use crate::format::names::Expiry;
use crate::simulation::defects::Defect;
use crate::simulation::shelf::Shelf;
use crate::simulation::stage::{BEGINNING, DAY};
use crate::simulation::store_rules::refusal;

pub struct Round {
    pub before: Shelf,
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
        if pruning.expired.is_empty() {
            return None;
        }
        let before = self.shelf.clone();
        // The oracle judges what is left, whether the round has failed or not.
        let _ = deletion::carry_out(&before, "", &pruning, &RefCell::new(&mut *self)).now_or_never().unwrap();
        self.audit(process, Depth::LATEST);
        self.list_now(process);
        Some(Round { before, expired: pruning.expired })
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
