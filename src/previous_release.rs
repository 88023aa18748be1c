//! Leaves the files that version 0.11.0 expects after a step back.
//!
//! That version concludes that a much older one has run if its marker is missing beside its record or the last status.
//! It then makes the leader set the application's status for good.

use etcd_charm_ports::host::files;
use etcd_charm_ports::juju::Context;

/// It must be empty. Versions up to 0.8.0 cached Juju's responses here, including keys that the services could read.
const MARKER: &str = "/run/etcd-charm.answers";
/// In the charm's directory. Once it is deleted, 0.11.0 tolerates a marker that was lost in a reboot.
const RECORD: &str = ".releases.json";

/// After a failure, the next hook tries again.
pub(crate) fn prepare_step_back(context: &Context) {
    write_marker();
    if let Err(error) = files::remove_if_exists(context.charm_dir.join(RECORD)) {
        tracing::debug!(%error, "could not delete the previous release's record");
    }
}

/// The marker must exist before the last status is recorded.
pub(crate) fn write_marker() {
    if let Err(error) = files::write_atomic(MARKER, b"", 0o600) {
        tracing::debug!(%error, "could not write the previous release's marker");
    }
}
