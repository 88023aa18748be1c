//! The invariants about the backup service and the built-in store.

use etcd_charm_ports::paths::backups::BUILT_IN;

use super::verdict::{Verdict, demand};
use crate::options::BackupDirectory;
use crate::relations::Endpoint;
use crate::world::World;
use crate::world::backups::{Location, Settings};
use crate::world::built_in::BuiltInRecord;

const WEEK_S: u64 = 7 * 86_400;

fn is_store(endpoint: Endpoint) -> bool {
    matches!(endpoint, Endpoint::S3 | Endpoint::Azure)
}

fn may_have_related_store(w: &World) -> bool {
    w.related.iter().any(|one| is_store(one.endpoint))
        || w.unread.iter().any(|one| one.endpoint().is_some_and(is_store))
}

fn option(w: &World) -> Option<&BackupDirectory> {
    w.options.as_ref().ok().map(|options| &options.backups.directory)
}

fn is_built_in(settings: &Settings) -> bool {
    settings.location == Location::Directory(BUILT_IN.to_owned())
}

fn running_settings(w: &World) -> Option<&Settings> {
    w.host.daemons.backups.as_ref()?.settings.as_ref()
}

/// Whether the operator has asked for the built-in store, or the cluster has it by default.
fn may_use_built_in(w: &World) -> bool {
    match option(w) {
        Some(BackupDirectory::BuiltIn) => true,
        Some(BackupDirectory::Unset) => w.peers.cluster.is_protected_by_default,
        Some(BackupDirectory::Off | BackupDirectory::Path(_)) | None => false,
    }
}

pub(super) fn check_start(w: &World, settings: &Settings) -> Verdict {
    let is_recovering = w.host.member.recovery.as_ref().is_some_and(|one| one.is_half_done());
    demand(!is_recovering, "the service would take a recovered member for one of the old majority")?;
    if is_built_in(settings) && !running_settings(w).is_some_and(is_built_in) {
        demand(may_use_built_in(w), "this cluster has no built-in store")?;
        demand(!may_have_related_store(w), "a related store comes before the built-in store")?;
    }
    let is_agreed = w.peers.cluster.cluster == Some(settings.cluster);
    demand(is_agreed || w.host.daemons.backups.is_some(), "no such cluster is agreed")
}

pub(super) fn check_removal(w: &World) -> Verdict {
    let has_no_directory = matches!(option(w), Some(BackupDirectory::Unset | BackupDirectory::Off));
    let keeps_built_in = running_settings(w).is_some_and(is_built_in)
        && may_use_built_in(w)
        && !w.host.daemons.built_in.record.is_replaced;
    let has_store = may_have_related_store(w) || !has_no_directory || keeps_built_in;
    demand(!has_store || w.event.is_leaving(), "backups may still be wanted")
}

pub(super) fn check_record(w: &World, record: &BuiltInRecord) -> Verdict {
    let before = w.host.daemons.built_in.record;
    let report = w.host.daemons.backups.as_ref().and_then(|service| service.report.as_ref());
    let has_backup = report.is_some_and(|report| report.figures.backup_s.is_some());
    let is_configured = running_settings(w).is_some_and(|settings| !is_built_in(settings));
    let is_replaced = before.is_replaced || (is_configured && has_backup);
    demand(!record.is_replaced || is_replaced, "no configured store has a verified backup")?;
    let is_dated_right = [None, before.retired_s, Some(w.now_s)].contains(&record.retired_s);
    demand(is_dated_right, "the store would not be kept for a week")
}

pub(super) fn check_deletion(w: &World, folder: &str) -> Verdict {
    let record = w.host.daemons.built_in.record;
    demand(record.retired_s.is_some_and(|at_s| w.now_s >= at_s + WEEK_S), "the store is kept for a week")?;
    demand(!running_settings(w).is_some_and(is_built_in), "the store is in use")?;
    demand(option(w).is_some(), "the store may be wanted again")?;
    demand(!w.event.is_leaving(), "a removed unit's store stays")?;
    demand(
        folder.starts_with(&format!("{}-", w.unit.application())),
        "these are another application's backups",
    )
}
