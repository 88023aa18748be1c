//! Leaves the files that version 0.11.0 expects after a step back.
//!
//! That version concludes that a much older one has run if its marker is missing beside its record or the last status.
//! It then makes the leader set the application's status for good.

use anyhow::Result;
use etcd_charm_ports::host::files;
use etcd_charm_ports::juju::Context;

/// It must be empty. Versions up to 0.8.0 cached Juju's responses here, including keys that the services could read.
const MARKER: &str = "/run/etcd-charm.answers";
/// In the charm's directory. Without it, the marker may be missing after a reboot.
const RECORD: &str = ".releases.json";

/// After a failure, the next hook tries again.
pub(crate) fn prepare_step_back(context: &Context) {
    if let Err(error) = write_files(context) {
        tracing::debug!(error = %format!("{error:#}"), "could not prepare a step back to the previous release");
    }
}

fn write_files(context: &Context) -> Result<()> {
    if files::read(MARKER)?.is_none_or(|content| !content.is_empty()) {
        files::write_atomic(MARKER, b"", 0o600)?;
    }
    files::remove_if_exists(context.charm_dir.join(RECORD))?;
    Ok(())
}
