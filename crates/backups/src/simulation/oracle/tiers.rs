//! Judges the tiers of retention, with a calendar of its own.
//!
//! A backup counts for the period in which it was taken. If a clock was wrong or in doubt then, it counts for the period
//! in its id, which is all that the store knows of its time.

use std::collections::BTreeMap;

use etcd_charm_rules::options::Tiers;
use time::OffsetDateTime;

use super::Oracle;
use super::verdicts::{Excuse, Lie, Verdict};
use crate::simulation::shelf::Shelf;
use crate::simulation::stage::Stage;
use crate::time::Timestamp;

struct Tier {
    count: usize,
    /// The name of the period that has a time. Names sort like their periods.
    period: fn(Timestamp) -> String,
}

fn week(at: Timestamp) -> String {
    let time = OffsetDateTime::from_unix_timestamp(at.as_secs().cast_signed()).unwrap();
    let (year, week, _) = time.to_iso_week_date();
    format!("{year}-W{week:02}")
}

impl Oracle {
    pub(super) fn check_tiers(&mut self, stage: &Stage, promised: Tiers, before: &Shelf, after: &Shelf) {
        let tiers = [
            Tier { count: promised.hourly, period: |at| at.to_string()[..13].to_owned() },
            Tier { count: promised.daily, period: |at| at.to_string()[..10].to_owned() },
            Tier { count: promised.weekly, period: week },
            Tier { count: promised.monthly, period: |at| at.to_string()[..7].to_owned() },
            Tier { count: promised.yearly, period: |at| at.to_string()[..4].to_owned() },
        ];
        for tier in tiers.iter().filter(|tier| tier.count > 0) {
            let present = (tier.period)(stage.now);
            let left = self.periods(stage, tier, after);
            for (period, era) in self.periods(stage, tier, before).range(..=present).rev().take(tier.count) {
                // A clock that is ahead and believed gives places to periods that have not begun.
                let later = left.keys().filter(|other| *other > period).count();
                let is_displaced = self.clocks.is_believed(stage.now) && later >= tier.count;
                let verdict =
                    Verdict::of(left.contains_key(period)).excuse(Excuse::ClockBelieved, is_displaced);
                self.verdicts.record(Lie::TierDeleted, verdict, || {
                    format!("at {} no backup of {period} is left, of\n{before}", stage.now)
                });
                let verdict = Verdict::of(left.get(period).is_none_or(|left| left >= era))
                    .excuse(Excuse::ClockBelieved, is_displaced);
                self.verdicts.record(Lie::TierOutdated, verdict, || {
                    format!("at {} no backup of {period} is left from era {era}, of\n{before}", stage.now)
                });
            }
        }
    }

    /// The periods that have a backup, each with the last era of those that have not failed a drill.
    fn periods(&self, stage: &Stage, tier: &Tier, shelf: &Shelf) -> BTreeMap<String, u32> {
        let mut periods = BTreeMap::new();
        for backup in shelf.backups() {
            let may_be_misdated = self.clocks.may_have_misdated(backup.taken_at);
            let at = if may_be_misdated { backup.full.id.at } else { backup.taken_at };
            let era = periods.entry((tier.period)(at)).or_default();
            if shelf.names.drills.iter().all(|drill| drill.has_passed || drill.backup != backup.full.id) {
                *era = stage.etcd.states[backup.state].era.max(*era);
            }
        }
        periods
    }
}
