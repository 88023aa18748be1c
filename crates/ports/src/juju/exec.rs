//! Asks the unit's agent to run `update-status`, through the `juju-exec` program on the unit's own machine.

use std::time::Duration;

use super::UnitName;
use super::context::WAKE_REASON;
use crate::process::{ProcessError, Run};

/// The command waits for the machine's lock, and may then upgrade or defragment a large database.
const TIMEOUT: Duration = Duration::from_secs(4 * 3600);

/// Returns when the run has ended. `program` is [`JujuVersion::exec_program`](super::JujuVersion::exec_program), and
/// `reason` is one word, which the run finds in [`Context::wake_reason`](super::Context::wake_reason).
///
/// # Errors
/// The agent does not respond, or the run has failed.
pub async fn wake(program: &str, unit: &UnitName, reason: &str) -> Result<(), ProcessError> {
    let command = format!("{WAKE_REASON}={reason} hooks/update-status");
    Run::new(program).arg(unit.to_string()).arg(command).timeout(TIMEOUT).output().await.map(drop)
}
