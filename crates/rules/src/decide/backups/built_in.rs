//! When the built-in backup store is in use, and when its backups are deleted. The crate `backups` limits its size.
//!
//! Invariants: a refresh starts no built-in store; hooks delete only this application's folder, and only after a week in
//! which it was replaced or turned off.

#[cfg(test)]
pub(super) mod tests;

use etcd_charm_ports::juju::UnitName;
use etcd_charm_ports::paths::backups::BUILT_IN;

use super::{location, source};
use crate::decide::Next;
use crate::decide::disasters::loss;
use crate::options::BackupDirectory;
use crate::step::Step;
use crate::world::backups::BackupService;
use crate::world::built_in::{BuiltInRecord, KEPT_S};
use crate::world::{Data, Host, World};

/// The command that turns the built-in store on.
pub fn enabling_command(unit: &UnitName) -> String {
    format!("juju config {} backup_directory=local", unit.application())
}

/// Whether the backup service has the built-in store in its present settings.
pub(super) fn is_in_use(host: &Host) -> bool {
    host.daemons.backups.as_ref().is_some_and(BackupService::uses_built_in)
}

/// Whether the built-in store is used if `backup_directory` is empty and no store is related.
pub(super) fn is_default(w: &World) -> bool {
    // A unit that was added later, or whose service has not listed the first backup yet, follows the others.
    let is_replaced_elsewhere = w.peers.existing().any(|(_, peer)| peer.record.is_built_in_replaced);
    let is_replaced = is_replaced(&w.host) || (is_replaced_elsewhere && !is_in_use(&w.host));
    w.peers.cluster.is_protected_by_default && !is_replaced
}

fn is_replaced(host: &Host) -> bool {
    let has_configured_backup =
        host.daemons.backups.as_ref().is_some_and(BackupService::has_configured_backup);
    host.daemons.built_in.record.is_replaced || has_configured_backup
}

fn is_off(w: &World) -> bool {
    w.options.as_ref().is_ok_and(|options| options.backups.directory == BackupDirectory::Off)
}

/// Whether the service still uses the built-in store although the option says `none`.
pub(super) fn is_being_turned_off(w: &World) -> bool {
    is_in_use(&w.host) && is_off(w)
}

/// Whether the first start of the service can wait until this unit has joined. Each new certificate would restart the
/// service meanwhile. Without a cluster to join it starts, because a restore needs its settings.
pub(super) fn awaits_member(w: &World) -> bool {
    let is_joining = w.members().is_some() || (w.host.disk.data == Data::Empty && !loss::is_total(w));
    w.host.daemons.backups.is_none() && w.own_voter().is_none() && is_joining
}

/// Whether the machine shows a change that no hook announces: the store was replaced, or its directory is gone.
pub(super) fn has_work(host: &Host) -> bool {
    let store = &host.daemons.built_in;
    is_replaced(host) != store.record.is_replaced || (is_in_use(host) && store.folders.is_none())
}

/// Records that the store was replaced, turned off, or is in use again. This comes before any change of the service,
/// whose report is the only evidence of a replacement.
pub(crate) fn record_state(w: &World) -> Option<Next> {
    if w.event.is_leaving() {
        return None;
    }
    let wanted = wanted_record(w)?;
    if wanted == w.host.daemons.built_in.record {
        return None;
    }
    Next::unless_failed(w, Step::NoteBuiltInStore(wanted))
}

/// `None` while the settings are unknown or invalid.
fn wanted_record(w: &World) -> Option<BuiltInRecord> {
    let location = location(w).ok()?;
    if location.as_ref().is_some_and(|location| location.is_built_in()) {
        return Some(BuiltInRecord::default());
    }
    let store = &w.host.daemons.built_in;
    let is_replaced = is_replaced(&w.host);
    let is_retired = is_replaced || location.is_none() || is_off(w);
    if !is_retired || !store.has(&source(w)?) {
        return Some(BuiltInRecord { is_replaced, retired_s: None });
    }
    Some(BuiltInRecord { is_replaced, retired_s: store.record.retired_s.or(Some(w.now_s)) })
}

/// When the retired store was replaced or turned off; `None` unless the present settings confirm that.
fn retired_s(w: &World) -> Option<u64> {
    if is_in_use(&w.host) {
        return None;
    }
    wanted_record(w)?.retired_s
}

/// When this application's folder is deleted (Unix time, in seconds); `None` if it stays.
pub(crate) fn deletion_s(w: &World) -> Option<u64> {
    Some(retired_s(w)? + KEPT_S)
}

/// Deletes the backups a week after their store was retired. A cluster without a quorum may still need them.
pub(crate) fn delete_retired(w: &World) -> Option<Next> {
    if w.now_s < deletion_s(w)? || w.members().is_none() {
        return None;
    }
    Next::unless_failed(w, Step::DeleteBuiltInStore(source(w)?))
}

/// The paths in the store's directory that `remove-old-data` offers to delete: this application's folder once it is
/// retired, and all others.
pub fn unused_paths(w: &World) -> Vec<String> {
    let Some(own) = source(w) else { return Vec::new() };
    let folders = w.host.daemons.built_in.folders.iter().flatten();
    let unused = folders.filter(|folder| **folder != own || retired_s(w).is_some());
    unused.map(|folder| format!("{BUILT_IN}/{folder}")).collect()
}
