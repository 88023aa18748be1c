//! Which recovery of the quorum this unit belongs to. It is known before etcd is asked, since it determines
//! whose answers count.

use std::collections::BTreeSet;

use etcd_charm_ports::etcd::MemberId;

use super::{Data, Host, Peers};
use crate::relations::cluster::{RECOVERY, UnitRecord};
use crate::relations::recovery_mark::RecoveryMark;

/// Whose answers count, according to what the units have published.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Followed {
    /// No quorum was ever recovered.
    Anybody,
    /// Those that belong to this recovery.
    Of(RecoveryMark),
    /// Nobody: there are several recoveries, and this unit belongs to none of them.
    Nobody,
}

impl Followed {
    /// Whether the answers of the unit with this record count.
    pub fn counts(&self, record: &UnitRecord) -> bool {
        match self {
            Followed::Anybody => true,
            Followed::Of(mark) => record.mark.as_ref() == Some(mark),
            Followed::Nobody => false,
        }
    }
}

/// Which recovery this unit follows.
pub fn followed(peers: &Peers, host: &Host) -> Followed {
    let newest = newest(peers, host);
    let own = own(peers, host).filter(|own| newest.contains(own));
    match own.or_else(|| only(&newest)) {
        Some(mark) => Followed::Of(mark),
        None if newest.is_empty() => Followed::Anybody,
        None => Followed::Nobody,
    }
}

/// All recoveries with the highest number. The application's databag counts if none of their units is left.
pub fn newest(peers: &Peers, host: &Host) -> BTreeSet<RecoveryMark> {
    let existing = peers.visible().filter(|(unit, _)| peers.may_exist(unit));
    let others = existing.filter_map(|(_, peer)| peer.record.mark.clone());
    let told: BTreeSet<RecoveryMark> = others.chain(own(peers, host)).collect();
    let highest = told.iter().map(|one| one.number).max().unwrap_or(0);
    match &peers.cluster.mark {
        Some(agreed) if agreed.number > highest => [agreed.clone()].into(),
        _ => told.into_iter().filter(|one| one.number == highest).collect(),
    }
}

/// The one recovery among these, unless there are none or several.
pub fn only(all: &BTreeSet<RecoveryMark>) -> Option<RecoveryMark> {
    all.first().filter(|_| all.len() == 1).cloned()
}

/// The mark of this unit's member: what was recovered here, or what was published for it.
pub fn own(peers: &Peers, host: &Host) -> Option<RecoveryMark> {
    recovered(host).or_else(|| peers.own.get(RECOVERY)?.parse().ok())
}

/// What was recovered here, as long as its journal exists.
pub fn recovered(host: &Host) -> Option<RecoveryMark> {
    host.member.recovery.as_ref().filter(|one| !one.is_half_done()).map(|one| one.mark.clone())
}

/// A later recovery has replaced this unit's member, as far as its data and databag identify it.
pub fn may_predate_recovery(peers: &Peers, host: &Host) -> bool {
    let number = own(peers, host).map_or(0, |own| own.number);
    let member = member_id(peers, host);
    // Units of the Python charm publish only an address.
    let has_voted = UnitRecord::read(&peers.own).address.is_some();
    let replaces = |later: &RecoveryMark| member.map_or(has_voted, |id| later.replaces.contains(&id));
    host.disk.data != Data::Empty
        && newest(peers, host).iter().any(|one| one.number > number && replaces(one))
}

/// This unit's member, according to its data or else its databag.
pub fn member_id(peers: &Peers, host: &Host) -> Option<MemberId> {
    host.member.identity.map(|identity| identity.member).or(UnitRecord::read(&peers.own).member)
}
