//! Which other units may have backups that this unit lacks, if each unit has a store of its own.

use etcd_charm_ports::etcd::MemberId;
use etcd_charm_ports::juju::UnitName;
use etcd_charm_ports::paths::backups::BUILT_IN;

use super::source;
use crate::relations::cluster::BackupsBegan;
use crate::world::World;

/// Another unit that backs up into a directory with the same path as this unit's, but on another disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Holder {
    /// The unit's name.
    pub unit: UnitName,
    /// Its store began before this unit's.
    pub is_earlier: bool,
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

/// The other units with a store of their own, the earliest first. `sharers` are the members that have marked this unit's
/// store as theirs.
pub fn holders(w: &World, sharers: &[MemberId]) -> Vec<Holder> {
    let Some(own) = own_beginning(w) else { return Vec::new() };
    let mut all = Vec::new();
    for (unit, peer) in w.peers.existing() {
        let Some(began) = &peer.record.backups_began else { continue };
        let is_sharer = peer.record.member.is_some_and(|member| sharers.contains(&member));
        if began.directory == own.directory && !is_sharer {
            all.push((began.at_s, unit.clone()));
        }
    }
    all.sort();
    all.into_iter().map(|(at_s, unit)| Holder { unit, is_earlier: at_s < own.at_s }).collect()
}
