//! The one progress report for all changes of CAs. The server CA, the member CA and the client CA can change at the same
//! time, and the report shows the change that needs the operator first.
//!
//! Invariant: no unit is `active` before the last restart of a change that an operator has requested.

use super::access::{self, requested_rotation};
use super::ca_schedule;
use super::certificates::server_ca_progress;
use crate::reason::{CaProgress, CaStep};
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

/// Whether a copy of this unit's `ca.crt` would go on trusting a server CA that is being replaced.
pub fn packs_old_server_ca(w: &World) -> bool {
    let (Some(own), Some(goal)) = (&w.host.tls.certificates, ca_schedule::server_cas(w)) else {
        return false;
    };
    !goal.contains_all(&own.trusted) && progress(w).is_some()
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
