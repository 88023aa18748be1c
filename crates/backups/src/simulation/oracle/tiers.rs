//! Judges the tiers of retention by the true times of the backups, with a calendar of its own.

use std::collections::BTreeSet;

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

impl Tier {
    /// The periods in which the backups were really taken.
    fn true_periods(&self, shelf: &Shelf) -> BTreeSet<String> {
        shelf.backups().map(|backup| (self.period)(backup.taken_at)).collect()
    }

    /// The periods that the backups' names show.
    fn named_periods(&self, shelf: &Shelf) -> BTreeSet<String> {
        shelf.backups().map(|backup| (self.period)(backup.full.id.at)).collect()
    }
}

fn week(at: Timestamp) -> String {
    let time = OffsetDateTime::from_unix_timestamp(at.as_secs().cast_signed()).unwrap();
    let (year, week, _) = time.to_iso_week_date();
    format!("{year}-W{week:02}")
}

impl Oracle {
    pub(super) fn check_tiers(&mut self, stage: &Stage, before: &Shelf, after: &Shelf) {
        let promised = self.promised.tiers;
        let tiers = [
            Tier { count: promised.hourly, period: |at| at.to_string()[..13].to_owned() },
            Tier { count: promised.daily, period: |at| at.to_string()[..10].to_owned() },
            Tier { count: promised.weekly, period: week },
            Tier { count: promised.monthly, period: |at| at.to_string()[..7].to_owned() },
            Tier { count: promised.yearly, period: |at| at.to_string()[..4].to_owned() },
        ];
        for tier in tiers.iter().filter(|tier| tier.count > 0) {
            let left = tier.true_periods(after);
            for period in tier.true_periods(before).iter().rev().take(tier.count) {
                let is_left = left.contains(period);
                let is_displaced = !is_left && self.is_displaced(stage, tier, period, before, after);
                let verdict = Verdict::of(is_left).excuse(Excuse::BackupMisdated, is_displaced);
                self.verdicts.record(Lie::TierDeleted, verdict, || {
                    format!("at {} no backup of {period} is left, of\n{before}", stage.now)
                });
            }
        }
    }

    /// Whether wrong dates explain that a period has lost its backups.
    fn is_displaced(
        &self,
        stage: &Stage,
        tier: &Tier,
        period: &String,
        before: &Shelf,
        after: &Shelf,
    ) -> bool {
        let mut own = before.backups().filter(|backup| (tier.period)(backup.taken_at) == *period);
        let was_recognizable = own.any(|backup| (tier.period)(backup.full.id.at) == *period);
        let mut named = tier.named_periods(after);
        // A service that knows the time gives no place to the future.
        if !self.clocks.is_believed(stage.now) {
            named.retain(|other| *other <= (tier.period)(stage.now));
        }
        let later = named.iter().filter(|other| *other > period).count();
        !was_recognizable || named.contains(period) || later >= tier.count
    }
}
