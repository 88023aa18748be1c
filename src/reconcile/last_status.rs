//! Keeps the facts about the unit's final status, and logs how it changes.

use etcd_charm_ports::host::files;
use etcd_charm_ports::juju::{Status, StoredStatus};
use etcd_charm_rules::decide::reports::last_status::LastStatus;

const FILE: &str = "/run/etcd-charm.last-status";

/// Records the status that has just been set. Without the record, the next hook logs the status again, and `health`
/// quotes it even if it is outdated.
pub fn remember(status: &LastStatus) {
    log_change(status);
    let record = serde_json::to_vec(status).unwrap_or_default();
    if let Err(error) = files::write_atomic(FILE, &record, 0o600) {
        tracing::debug!(%error, "could not record the status");
    }
}

fn log_change(status: &LastStatus) {
    let Some(change) = status.change_since(&read()) else { return };
    for problem in &change.dropped {
        tracing::info!("No longer reported: {problem}");
    }
    if change.has_new_problem {
        tracing::warn!("Status: {}", status.message);
    } else {
        tracing::info!("Status: {}", status.message);
    }
}

/// Whether a status has been recorded since the machine booted.
pub fn exists() -> bool {
    std::path::Path::new(FILE).exists()
}

/// The facts about the last recorded status.
pub fn read() -> LastStatus {
    let bytes = files::read(FILE).ok().flatten().unwrap_or_default();
    serde_json::from_slice(&bytes).unwrap_or_default()
}

/// Whether Juju's status is one that work in progress has set, and that no run has replaced with a final one.
pub fn is_interim(stored: &StoredStatus) -> bool {
    stored.state == "maintenance" && read().message != Status::full_message(&stored.message)
}

/// The facts about the status that Juju has.
pub fn recall(stored: &StoredStatus) -> LastStatus {
    Some(read()).filter(|record| record.message == Status::full_message(&stored.message)).unwrap_or_default()
}
