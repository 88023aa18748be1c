//! Which full backups the tiers of `backup_retention` keep. Pure.
//!
//! A tier keeps the first backup of each of its last periods. It counts periods that have a backup, and measures no
//! age. So neither an outage nor a jump of the clock empties it: however wrong a date is, it takes one place.
//!
//! After a change such as a restore or a new key, a period's first backup may be of no use. So the first one of the
//! period's last [`Generation`] stays too.

use std::collections::BTreeMap;

use etcd_charm_ports::etcd::ClusterId;
use etcd_charm_rules::options::Tiers;
use time::{Date, OffsetDateTime};

use super::{Manifests, Source};
use crate::format::names::Full;
use crate::time::Timestamp;

/// A database that clients have not filled yet is smaller than this.
const UNUSED_BYTES: u64 = 128 << 10;
/// A new cluster stays below this revision while only the charm's locks write to it.
const UNUSED_REVISIONS: i64 = 32;

/// What backups have in common if one can stand in for the other.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Generation {
    era: Option<u32>,
    cluster: ClusterId,
    /// The keys that open them, and the versions of etcd that read them.
    scope: Option<u32>,
    has_users: bool,
    /// No manifest counts the keys, so each of these three tells an empty cluster from some that have data.
    is_small: bool,
    is_unwritten: bool,
    has_few_revisions: bool,
}

impl Generation {
    fn of(full: &Full, manifests: &Manifests) -> Option<Generation> {
        let manifest = manifests.get(full)?;
        Some(Generation {
            era: full.timeline.era,
            cluster: full.timeline.cluster,
            scope: manifest.scope(),
            has_users: manifest.users.is_some_and(|users| users.is_on),
            is_small: manifest.bytes < UNUSED_BYTES,
            is_unwritten: full.id.revision <= 1,
            has_few_revisions: full.id.revision < UNUSED_REVISIONS,
        })
    }
}

#[derive(Clone, Copy)]
enum Period {
    Hour,
    Day,
    Week,
    Month,
    Year,
}

impl Period {
    /// The number of the period that has this time. Later periods have higher numbers.
    fn number(self, at: Timestamp) -> i64 {
        let seconds = at.as_secs().cast_signed();
        let date = OffsetDateTime::from_unix_timestamp(seconds).map_or(Date::MAX, OffsetDateTime::date);
        match self {
            Period::Hour => seconds / 3600,
            Period::Day => date.to_julian_day().into(),
            // Julian day 0 was a Monday.
            Period::Week => (date.to_julian_day() / 7).into(),
            Period::Month => i64::from(date.year()) * 12 + i64::from(u8::from(date.month())),
            Period::Year => date.year().into(),
        }
    }
}

/// The full backups that some tier keeps. `now` is the earliest that the true time can be.
pub(super) fn kept(source: &Source, manifests: &Manifests, tiers: Tiers, now: Timestamp) -> Vec<Full> {
    let Tiers { hourly, daily, weekly, monthly, yearly } = tiers;
    let mut kept = Vec::new();
    kept.extend(of_tier(source, manifests, Period::Hour, hourly, now));
    kept.extend(of_tier(source, manifests, Period::Day, daily, now));
    kept.extend(of_tier(source, manifests, Period::Week, weekly, now));
    kept.extend(of_tier(source, manifests, Period::Month, monthly, now));
    kept.extend(of_tier(source, manifests, Period::Year, yearly, now));
    kept
}

fn of_tier(
    source: &Source,
    manifests: &Manifests,
    period: Period,
    count: usize,
    now: Timestamp,
) -> Vec<Full> {
    if count == 0 {
        return Vec::new();
    }
    let mut periods: BTreeMap<i64, Vec<Full>> = BTreeMap::new();
    for full in source.fulls() {
        periods.entry(period.number(full.id.at)).or_default().push(*full);
    }
    // If a period has not begun, either its backups' dates or this clock is wrong. It stays, and takes no place.
    let future = periods.split_off(&(period.number(now) + 1));
    let last = periods.into_values().rev().take(count);
    last.chain(future.into_values()).flat_map(|fulls| first_ones(source, manifests, fulls)).collect()
}

/// The first of a period's backups by the order of the store, and the first by date. They differ if a clock was wrong,
/// and either may then be the true one. A backup that has failed its drill gives way to any other.
fn first_ones(source: &Source, manifests: &Manifests, mut fulls: Vec<Full>) -> Vec<Full> {
    if fulls.iter().any(|full| source.failed_drill(full).is_none()) {
        fulls.retain(|full| source.failed_drill(full).is_none());
    }
    let by_date = fulls.iter().min_by_key(|full| full.id.at);
    let mut kept: Vec<Full> = fulls.first().into_iter().chain(by_date).copied().collect();
    kept.extend(first_of_last_generation(&fulls, manifests));
    // A backup whose manifest cannot be read may be the only one after a change.
    kept.extend(fulls.last().filter(|last| !manifests.contains_key(last)));
    kept
}

fn first_of_last_generation(fulls: &[Full], manifests: &Manifests) -> Option<Full> {
    let last = fulls.iter().rev().find_map(|full| Generation::of(full, manifests))?;
    fulls.iter().find(|full| Generation::of(full, manifests) == Some(last)).copied()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use etcd_charm_ports::etcd::UsersVersion;

    use super::*;
    use crate::catalog::Manifest;
    use crate::catalog::tests::{id, manifests, source, timeline};
    use crate::format::names::Drill;

    /// 2026-01-01, a Thursday.
    const NEW_YEAR: Timestamp = Timestamp::from_secs(1_767_225_600);
    const DAY: Duration = Duration::from_hours(24);
    const THREE_DAYS: Tiers = Tiers { daily: 3, ..Tiers::NONE };

    /// Takes a backup whenever the clock shows one of these times, and each time deletes all that no tier keeps.
    fn left_after(tiers: Tiers, times: impl IntoIterator<Item = Timestamp>) -> Vec<Full> {
        let mut source = source([timeline(id(1), &[], &[])]);
        for (revision, now) in (1..).zip(times) {
            let mut full = timeline(id(1), &[revision], &[]).fulls[0];
            full.id.at = now;
            source.timelines[0].fulls.push(full);
            let kept = kept(&source, &manifests(&source), tiers, now);
            source.timelines[0].fulls.retain(|full| kept.contains(full));
        }
        source.fulls().copied().collect()
    }

    /// The revisions that three daily backups leave, if revision 1 is dated on the first of these days, and so on.
    fn revisions_left(days: &[u32]) -> Vec<i64> {
        let left = left_after(THREE_DAYS, days.iter().map(|day| NEW_YEAR + DAY * *day));
        left.iter().map(|full| full.id.revision).collect()
    }

    #[test]
    fn years_of_backups_leave_the_first_of_each_period() {
        let tiers = Tiers { hourly: 1, daily: 2, weekly: 2, monthly: 3, yearly: 2 };
        let left = left_after(tiers, (0..4 * 770).map(|count| NEW_YEAR + DAY / 4 * count));
        let hours: Vec<String> = left.iter().map(|full| full.id.to_string()[..11].to_owned()).collect();
        let wanted = "20270101T00 20271201T00 20280101T00 20280131T00 20280201T00 20280207T00 20280208T00 20280209T00 20280209T18";
        assert_eq!(hours.join(" "), wanted);
        assert_eq!(left_after(Tiers::NONE, [NEW_YEAR]), []);
    }

    #[test]
    fn a_clock_that_is_ahead_takes_one_place_while_it_lasts_and_one_that_is_behind_none() {
        assert_eq!(revisions_left(&[10, 11, 12, 9000, 9000]), [2, 3, 4]);
        assert_eq!(revisions_left(&[10, 11, 12, 9000, 13]), [2, 3, 4, 5]);
        assert_eq!(revisions_left(&[10, 11, 12, 0, 1, 2, 3, 11, 12]), [1, 2, 3]);
    }

    fn revisions_kept(source: &Source, manifests: &Manifests) -> Vec<i64> {
        let mut kept = kept(source, manifests, THREE_DAYS, NEW_YEAR);
        kept.dedup();
        kept.iter().map(|full| full.id.revision).collect()
    }

    #[test]
    fn the_first_backup_after_a_change_stays_too() {
        let source = source([timeline(id(1), &[1, 2, 3, 4], &[])]);
        let changes: [fn(&mut Manifest); 4] = [
            |manifest| manifest.recipients.push("age1new".to_owned()),
            |manifest| manifest.etcd_version = "3.4.1".to_owned(),
            |manifest| manifest.users = Some(UsersVersion { is_on: true, revision: 9 }),
            |manifest| manifest.bytes = UNUSED_BYTES,
        ];
        for change in changes {
            let mut manifests = manifests(&source);
            manifests.values_mut().skip(2).for_each(change);
            assert_eq!(revisions_kept(&source, &manifests), [1, 3]);
            manifests.pop_last();
            assert_eq!(revisions_kept(&source, &manifests), [1, 3, 4], "the last is unknown");
        }
    }

    #[test]
    fn an_empty_cluster_does_not_stand_for_a_small_one() {
        for revisions in [[1, 2, 3], [5, 500, 501]] {
            let source = source([timeline(id(1), &revisions, &[])]);
            assert_eq!(revisions_kept(&source, &manifests(&source)), revisions[..2]);
        }
    }

    #[test]
    fn a_backup_that_is_damaged_or_has_failed_its_drill_gives_way() {
        let mut source = source([timeline(id(1), &[1, 2, 3, 4], &[])]);
        source.timelines[0].fulls[0].is_damaged = true;
        let backup = source.timelines[0].fulls[1].id;
        source.drills.push(Drill { backup, at: Timestamp::ZERO, scope: None, has_passed: false });
        let mut kept = kept(&source, &manifests(&source), THREE_DAYS, NEW_YEAR);
        kept.dedup();
        assert_eq!(kept, [source.timelines[0].fulls[2]]);
    }
}
