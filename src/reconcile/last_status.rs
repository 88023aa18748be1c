//! Keeps the facts about the unit's status for the `health` action.

use etcd_charm_ports::host::files;
use etcd_charm_ports::juju::{Status, StoredStatus};
use etcd_charm_rules::decide::reports::last_status::LastStatus;
use etcd_charm_rules::reason::Reason;
use etcd_charm_rules::world::World;

const FILE: &str = "/run/etcd-charm.last-status";

/// Records the status that has just been set. Without the record, `health` quotes the status even if it is outdated.
pub fn remember(world: &World, reason: &Reason) {
    let record = serde_json::to_vec(&LastStatus::of(world, reason)).unwrap_or_default();
    if let Err(error) = files::write_atomic(FILE, &record, 0o600) {
        tracing::debug!(%error, "could not record the status");
    }
}

/// The facts about the status that Juju has.
pub fn recall(stored: &StoredStatus) -> LastStatus {
    let bytes = files::read(FILE).ok().flatten().unwrap_or_default();
    let record = serde_json::from_slice::<LastStatus>(&bytes).ok();
    record.filter(|record| record.message == Status::full_message(&stored.message)).unwrap_or_default()
}
