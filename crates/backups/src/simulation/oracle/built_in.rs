//! Judges the promises that only built-in stores make.

use super::Oracle;
use super::retention::last_living;
use super::verdicts::Lie;
use crate::coordinator::trouble::{Critical, Trouble, Warning};
use crate::simulation::product;
use crate::simulation::service::{Round, Service};
use crate::simulation::shelf::{Shelf, Wish};
use crate::simulation::small_disk::{FULL_BYTES, LIMIT_BYTES, SEGMENT_BYTES};
use crate::simulation::stage::Stage;

fn bytes(shelf: &Shelf) -> u64 {
    let segments: usize = shelf.names.timelines.iter().map(|timeline| timeline.segments.len()).sum();
    segments as u64 * SEGMENT_BYTES + shelf.backups().filter_map(|backup| backup.full.bytes).sum::<u64>()
}

impl Oracle {
    /// Called after every tick.
    pub fn check_built_in_stores(&mut self, stage: &Stage, services: &[Service]) {
        if !self.promised.is_built_in {
            return;
        }
        let now = stage.now;
        for (unit, service) in services.iter().enumerate() {
            let shelf = &stage.shelves[unit];
            let allowed = LIMIT_BYTES + FULL_BYTES * (1 + self.requested_backups[unit]);
            self.verdicts.demand(Lie::Overgrown, bytes(shelf) <= allowed, || {
                format!("at {now} unit {unit} takes {} bytes, with\n{shelf}", bytes(shelf))
            });
            if service.reported_at != now {
                continue;
            }
            let trouble = product::report(stage, service).and_then(|report| report.trouble);
            // These scenarios lose no object. Only a revert can take back revisions that a store still lacks.
            let reports_loss = matches!(trouble, Some(Trouble::Warning(Warning::Losses(_))));
            self.verdicts.demand(Lie::FalseLoss, !reports_loss || self.was_reverted, || {
                format!("at {now} unit {unit} says {trouble:?}, of\n{shelf}")
            });
            let is_late = matches!(
                trouble,
                Some(Trouble::Critical(
                    Critical::LogFarBehind(_) | Critical::NoFullBackup(_) | Critical::FullBackupOverdue(_)
                ))
            );
            self.verdicts.demand(Lie::FalseRed, !(is_late && stage.store_rules.is_full), || {
                format!("at {now} unit {unit} is critical for lack of space: {trouble:?}")
            });
        }
    }

    /// Called after a service has deleted something for space.
    pub(super) fn check_trimming(&mut self, stage: &Stage, round: &Round) {
        let Stage { etcd, store_rules, now, .. } = stage;
        let Round { before, after, .. } = round;
        let latest = |shelf: &Shelf| shelf.restore(Wish::Latest, None).ok().map(|restored| restored.state());
        let oldest_left = after.backups().map(|backup| backup.full).min();
        let is_left = |full| after.backups().any(|backup| backup.full == full);
        let mut later = before.backups().filter(|backup| Some(backup.full) > oldest_left);
        // The spool may add half a limit to what the store has to take. No disk here stays full for a day.
        let is_short = bytes(before) > LIMIT_BYTES / 3;
        // The newest backup may be of a history that a revert has undone.
        let keeps_last = last_living(etcd, after) == last_living(etcd, before) || self.was_reverted;
        let checks = [
            (!store_rules.is_read, "an action was reading the store"),
            (is_short, "there was enough space"),
            (latest(after) == latest(before), "the latest revision is gone"),
            (keeps_last, "the cluster's last full backup is gone"),
            (later.all(|backup| is_left(backup.full)), "an older backup stays"),
        ];
        for (holds, fault) in checks {
            self.verdicts.demand(Lie::Deleted, holds, || format!("at {now} {fault}, of\n{before}{after}"));
        }
    }
}
