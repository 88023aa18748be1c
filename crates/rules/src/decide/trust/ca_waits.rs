//! The progress report of one waiting step, from which each kind of CA change builds its own.

use etcd_charm_ports::times;

use crate::reason::{CaProgress, CaStep, CaWait};
use crate::world::World;

/// The report of a step that waits for the units or for a CA.
pub(crate) fn waiting(w: &World, step: CaStep, wait: CaWait) -> CaProgress {
    CaProgress { is_rotation: w.is_rotating(), step, wait, deadline_s: None, also: None }
}

/// The report of a step that gives clients time to load `what`.
pub(crate) fn waiting_for_clients(w: &World, step: CaStep, what: &'static str, until_s: u64) -> CaProgress {
    let wait = CaWait::Clients { until: times::deadline(until_s), what };
    CaProgress { deadline_s: Some(until_s), ..waiting(w, step, wait) }
}
