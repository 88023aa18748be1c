//! Which other units may have backups that this unit lacks, if each unit has a store of its own.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;

use etcd_charm_ports::etcd::MemberId;
use etcd_charm_ports::juju::UnitName;
use etcd_charm_ports::lists::abridged;
use etcd_charm_ports::paths::backups::BUILT_IN;

use super::source;
use crate::relations::cluster::{BackupsBegan, UnitRecord};
use crate::relations::{Changes, changes};
use crate::world::World;
use crate::world::backups::StorePoint;

/// The stores of members that fail together end within this many milliseconds of each other.
const SAME_END_MS: u64 = 10_000;
/// By how many seconds another unit's clock may be ahead.
const CLOCK_SLACK_S: u64 = 60;

/// What this unit's store has now.
#[derive(Debug, Clone, Default)]
pub struct OwnStore {
    /// The members that have marked this store as theirs.
    pub sharers: Vec<MemberId>,
    /// When its oldest full backup was taken (Unix time, in seconds).
    pub first_s: Option<u64>,
    /// Its newest full backup.
    pub newest_backup: Option<StorePoint>,
    /// The last revision that can be restored from it.
    pub end: Option<StorePoint>,
    /// It is paused, or still lacks the writes from a pause.
    pub was_paused: bool,
}

/// What an action needs from a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Need {
    /// The history from this time on (Unix time, in seconds).
    Since(u64),
    /// Something that this unit's store lacks, and that any other unit may have recorded.
    Missing,
    /// The full backup with this ID, which this unit's store lacks.
    Backup {
        /// The revision in the ID.
        revision: i64,
        /// The time in the ID (Unix time, in milliseconds).
        at_ms: u64,
    },
    /// The application's latest full backup.
    LatestBackup,
    /// The application's latest revision.
    LatestRevision,
}

/// Why an action refers to other units.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Why {
    /// Their stores began before the oldest backup in this unit's.
    BeganEarlier,
    /// Nothing is known except that they have stores of their own.
    OwnStores,
    /// This unit's store was paused.
    Paused,
    /// The action `create-backup` has taken this backup on the first of them.
    CreatedBackup(StorePoint),
    /// The store of the first of them ends with this revision.
    EndsLater(StorePoint),
}

/// The other units that may have what an action needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Referral {
    /// At least one unit, the likeliest first.
    pub units: Vec<UnitName>,
    /// Why they may have it.
    pub why: Why,
}

impl Referral {
    fn to<'a>(holders: impl IntoIterator<Item = &'a Holder<'a>>, why: Why) -> Option<Referral> {
        let units = Vec::from_iter(holders.into_iter().map(|holder| holder.unit.clone()));
        (!units.is_empty()).then_some(Referral { units, why })
    }

    /// The likeliest unit.
    pub fn first(&self) -> &UnitName {
        &self.units[0]
    }

    /// The names of the units, and why they may have `what`.
    pub fn may_have(&self, what: &str) -> String {
        let units = abridged(&self.units);
        match self.why {
            Why::BeganEarlier => format!("the backups on {units} began earlier, and may have {what}"),
            Why::OwnStores | Why::Paused => {
                format!("each unit has a store of its own, and the backups on {units} may have {what}")
            }
            Why::CreatedBackup(_) | Why::EndsLater(_) => {
                format!("each unit has a store of its own, and the store on {} has {what}", self.first())
            }
        }
    }

    /// The command that runs the action on the likeliest unit. `words` are its parameters, each after a blank.
    pub fn command(&self, action: &str, words: &str) -> String {
        format!("juju run {} {action}{words} --wait=30m", self.first())
    }
}

/// Another unit that backs up into a directory with the same path as this unit's, but on another disk.
struct Holder<'a> {
    unit: &'a UnitName,
    record: &'a UnitRecord,
    began_s: u64,
}

/// What this unit publishes about its store. The value stays while the directory does, so that expiring backups run no
/// hooks on the other units.
pub(crate) fn own_beginning(w: &World) -> Option<BackupsBegan> {
    let published = w.own_record().backups_began;
    let service = w.host.daemons.backups.as_ref();
    let settings = service.and_then(|service| service.settings.as_ref());
    let Some(directory) = settings.and_then(|settings| settings.location.directory()) else {
        // The built-in store may resume with its history.
        let is_kept = source(w).is_some_and(|own| w.host.daemons.built_in.has(&own));
        return published.filter(|began| is_kept && began.directory == BUILT_IN);
    };
    let published_s = published.filter(|began| began.directory == directory).map(|began| began.at_s);
    // The service may find older backups only after the first value has been published.
    let oldest_s = service.and_then(|service| service.report.as_ref()?.oldest_backup_s);
    let at_s = published_s.into_iter().chain(oldest_s).min().unwrap_or(w.now_s);
    Some(BackupsBegan { at_s, directory: directory.to_owned() })
}

/// The end of its store that a unit with this record publishes. Its member may have failed before or after the others.
pub(crate) fn own_end(w: &World, record: &UnitRecord) -> Option<StorePoint> {
    if !record.lacks_usable_data() || record.backups_began.is_none() {
        return None;
    }
    let service = w.host.daemons.backups.as_ref();
    service.and_then(|service| service.report.as_ref()?.store_end).or(record.store_end)
}

/// What `create-backup` publishes about its backup. `sharers` are the members that have marked this unit's store.
pub fn announce(w: &World, sharers: &[MemberId], backup: StorePoint) -> Changes {
    if holders(w, sharers).is_empty() {
        return Changes::new();
    }
    changes(&w.peers.own, &Changes::from([UnitRecord::write_created_backup(Some(backup))]))
}

/// The other units with a store of their own, the earliest first.
fn holders<'a>(w: &'a World, sharers: &[MemberId]) -> Vec<Holder<'a>> {
    let Some(own) = own_beginning(w) else { return Vec::new() };
    let mut all = Vec::new();
    for (unit, peer) in w.peers.existing() {
        let Some(began) = &peer.record.backups_began else { continue };
        let is_sharer = peer.record.member.is_some_and(|member| sharers.contains(&member));
        if began.directory == own.directory && !is_sharer {
            all.push(Holder { unit, record: &peer.record, began_s: began.at_s });
        }
    }
    all.sort_by_key(|holder| (holder.began_s, holder.unit));
    all
}

/// The other units that may meet this need better than this unit's store does.
pub fn refer(w: &World, own: &OwnStore, need: Need) -> Option<Referral> {
    let holders = &holders(w, &own.sharers);
    let after_pause = || Referral::to(holders, Why::Paused).filter(|_| own.was_paused);
    match need {
        Need::Since(since_s) => began_earlier(holders, own, since_s),
        Need::Missing => Referral::to(holders, Why::OwnStores),
        Need::Backup { revision, at_ms } => with_backup(holders, revision, at_ms, w.now_s),
        Need::LatestBackup => with_later_backup(holders, own).or_else(after_pause),
        Need::LatestRevision => with_later_end(holders, own).or_else(after_pause),
    }
}

fn began_earlier(holders: &[Holder<'_>], own: &OwnStore, since_s: u64) -> Option<Referral> {
    let first_s = own.first_s.unwrap_or(u64::MAX);
    if first_s <= since_s {
        return None;
    }
    Referral::to(holders.iter().filter(|holder| holder.began_s < first_s), Why::BeganEarlier)
}

/// An ID that is evidently mistyped leads nowhere.
fn with_backup(holders: &[Holder<'_>], revision: i64, at_ms: u64, now_s: u64) -> Option<Referral> {
    for holder in holders {
        if let Some(created) = holder.record.created_backup.filter(|created| created.at_ms == at_ms) {
            return Referral::to([holder], Why::CreatedBackup(created))
                .filter(|_| created.revision == revision);
        }
    }
    let at_s = at_ms / 1000;
    if at_s > now_s + CLOCK_SLACK_S {
        return None;
    }
    Referral::to(holders.iter().filter(|holder| holder.began_s <= at_s), Why::OwnStores)
}

fn with_later_backup(holders: &[Holder<'_>], own: &OwnStore) -> Option<Referral> {
    let newest = own.newest_backup?;
    let created = holders.iter().filter_map(|holder| Some((holder, holder.record.created_backup?)));
    let later = created.filter(|(_, backup)| backup.follows(&newest));
    let (holder, backup) = later.max_by_key(|(_, backup)| backup.revision)?;
    Referral::to([holder], Why::CreatedBackup(backup))
}

fn with_later_end(holders: &[Holder<'_>], own: &OwnStore) -> Option<Referral> {
    let own_end = own.end?;
    let ends = holders.iter().filter_map(|holder| Some((holder, holder.record.store_end?)));
    let is_later = |end: &StorePoint| end.follows(&own_end) && end.at_ms > own_end.at_ms + SAME_END_MS;
    let mut later = Vec::from_iter(ends.filter(|(_, end)| is_later(end)));
    later.sort_by_key(|(_, end)| Reverse(end.revision));
    let (_, last) = *later.first()?;
    Referral::to(later.into_iter().map(|(holder, _)| holder), Why::EndsLater(last))
}
