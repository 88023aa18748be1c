//! Which versions the other members run, and which one the cluster has adopted.

use etcd_charm_ports::etcd::{MemberId, Minor, Version};

use super::{Peer, Reading, World};
use crate::relations::cluster::UnitRecord;

/// Another member, by the name of its unit or its own, and its version if known.
pub type Other = (String, Option<Version>);

/// The version of a member, if known. The member's own answer in this run is more recent than the databag,
/// which was read at the start.
pub fn version_of(w: &World, member: MemberId, told: Option<&UnitRecord>) -> Option<Version> {
    w.etcd.versions.get(&member).or_else(|| told?.version.as_ref()).cloned()
}

/// Another unit's member. What that unit has published does not count once a quorum lists no such member.
pub fn member_of(w: &World, peer: &Peer) -> Option<MemberId> {
    let is_listed = |id: &MemberId| w.members().is_none_or(|all| all.iter().any(|one| one.id == *id));
    peer.record.member.filter(is_listed)
}

/// The other members, including those of departing units.
pub fn others(w: &World) -> impl Iterator<Item = Other> {
    let units = w.peers.visible().filter_map(move |(unit, peer)| {
        Some((unit.to_string(), version_of(w, member_of(w, peer)?, Some(&peer.record))))
    });
    let own = w.own_status().map(|status| status.member);
    let has_unit = |id| w.peers.all().any(|peer| peer.record.member == Some(id));
    // Units of the Python charm do not say which member is theirs.
    let without = w.members().unwrap_or_default().iter().filter_map(move |member| {
        let is_told = Some(member.id) == own || has_unit(member.id);
        Some((member.name.clone(), Some(version_of(w, member.id, None).filter(|_| !is_told)?)))
    });
    units.chain(without)
}

/// The lowest minor version of the other members: a safe choice for a new member.
pub fn lowest(w: &World) -> Option<Minor> {
    others(w).filter_map(|(_, version)| Some(version?.minor_version())).min()
}

/// The other member with the oldest etcd, if that is outdated.
pub fn most_outdated(w: &World) -> Option<(String, Version)> {
    let outdated = others(w).filter_map(|(who, version)| Some((who, version.filter(Version::is_outdated)?)));
    outdated.min_by_key(|(_, version)| version.minor_version())
}

impl World {
    /// Whether this unit or another member has an etcd before 3.4. Until none has, members and consumers stay as the
    /// Python charm left them.
    pub fn is_outdated(&self) -> bool {
        self.installed_version().is_some_and(|own| own.is_outdated()) || most_outdated(self).is_some()
    }
}

/// No member runs this minor version yet, and it is newer than the installed one: a snapshot saved now can
/// still be restored by the old version.
pub fn is_first_on(w: &World, minor: Minor) -> bool {
    let is_above = w.installed_minor().is_some_and(|installed| installed < minor);
    is_above && others(w).filter_map(|(_, version)| version).all(|version| version.minor_version() < minor)
}

/// Why a running member cannot leave its minor version yet. etcd raises the cluster's version some seconds
/// after the last member was upgraded; until then the next one would be two ahead of it.
pub fn why_not_adopted(own: Minor, adopted: &Reading<Option<Minor>>) -> Option<String> {
    let why = match adopted {
        Reading::Known(Some(adopted)) if *adopted >= own => return None,
        Reading::Known(Some(adopted)) => format!("the cluster version is still {adopted}"),
        Reading::Known(None) => "it has not agreed on a version yet".to_owned(),
        Reading::Unknown(why) => format!("its write-ahead log cannot be read: {why}"),
    };
    Some(format!("waiting until the cluster has adopted {own}: {why}"))
}
