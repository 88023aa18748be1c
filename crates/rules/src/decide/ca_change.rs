//! The one progress report for all changes of CAs. The server CA, the member CA and the client CA can change at the same
//! time, and the report shows the change that needs the operator first.
//!
//! Invariant: no unit is `active` before the last restart of a change that an operator has requested.

use etcd_charm_ports::times;

use super::access::{self, requested_rotation};
use super::certificates::server_ca_progress;
use crate::reason::{CaProgress, CaStep, CaWait};
use crate::world::World;

/// The progress that keeps this unit `waiting`.
pub(super) fn progress(w: &World) -> Option<CaProgress> {
    if w.is_outdated() {
        return None;
    }
    let progress = most_urgent(w)?;
    let also = requested_rotation::awaited_provider(w).filter(|wait| *wait != progress.wait);
    Some(CaProgress { also, ..progress })
}

fn most_urgent(w: &World) -> Option<CaProgress> {
    let rotation = requested_rotation::progress(w);
    // Step 2 is the cue to issue credentials, so nothing hides step 1 of a rotation, and nothing leads back to it.
    let first_step = match &rotation {
        Some(progress) if progress.step == CaStep::Trust => return rotation,
        Some(_) => CaStep::Switch,
        None => CaStep::Trust,
    };
    let all = [rotation, server_ca_progress::of(w), access::progress::of_client_authority(w)];
    let first = all.into_iter().flatten().min_by_key(|one| (one.deadline_s.unwrap_or(u64::MAX), one.step))?;
    Some(CaProgress { step: first.step.max(first_step), ..first })
}

/// The report of a step that waits for the units or for a CA.
pub(super) fn waiting(w: &World, step: CaStep, wait: CaWait) -> CaProgress {
    CaProgress { is_rotation: w.is_rotating(), step, wait, deadline_s: None, also: None }
}

/// The report of a step that gives clients time to load `what`.
pub(super) fn waiting_for_clients(w: &World, step: CaStep, what: &'static str, until_s: u64) -> CaProgress {
    let wait = CaWait::Clients { until: times::deadline(until_s), what };
    CaProgress { deadline_s: Some(until_s), ..waiting(w, step, wait) }
}
