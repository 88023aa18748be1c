//! The one progress report for all changes of CAs. The server CA, the member CA and the client CA can change at the same
//! time, and the report shows the change that needs the operator first.
//!
//! Invariant: no unit is `active` before the last restart of a change that an operator has requested.

use super::access::{self, requested_rotation};
use super::ca_schedule;
use super::certificates::server_ca_progress;
use crate::reason::{CaProgress, CaStep, CaWait};
use crate::world::World;

/// The progress that keeps this unit `waiting`.
pub(crate) fn progress(w: &World) -> Option<CaProgress> {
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
    let server_ca = server_ca_progress::of(w);
    let all = [rotation, server_ca.clone(), access::progress::of_client_authority(w)];
    let first = all.into_iter().flatten().min_by_key(|one| (one.deadline_s.unwrap_or(u64::MAX), one.step))?;
    let wait = naming_server_ca(first.wait, server_ca.map(|progress| progress.wait));
    Some(CaProgress { step: first.step.max(first_step), wait, ..first })
}

/// Only the earliest deadline is shown, and both may pass between two hooks. So a running delay for the server CA says
/// what clients must load: credentials that are issued then are right for both.
fn naming_server_ca(earliest: CaWait, server_ca: Option<CaWait>) -> CaWait {
    match (earliest, server_ca) {
        (CaWait::Clients { until, .. }, Some(CaWait::Clients { what, .. })) => {
            CaWait::Clients { until, what }
        }
        (earliest, _) => earliest,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deadline_for_new_certificates_does_not_hide_a_new_server_ca() {
        let clients = |until: &str, what| CaWait::Clients { until: until.to_owned(), what };
        let certificates = || clients("09:30", "their new certificates");
        let both = naming_server_ca(certificates(), Some(clients("09:31", "the new CA")));
        assert_eq!(both, clients("09:30", "the new CA"));
        assert_eq!(naming_server_ca(certificates(), Some(CaWait::NewCas)), certificates());
    }
}
