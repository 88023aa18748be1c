//! Who gets in, and what each may do. The peer port trusts only the member CA, and with `client_authority=own` the
//! client port's only CAs are the member CA and the client CA. [`certificates`](super::certificates) covers the server
//! CA, by which clients know the servers.

pub(crate) mod admission;
pub mod expiry;
pub mod grants;
pub(crate) mod handed;
pub mod last_steps;
pub mod listing;
pub(crate) mod migration;
pub mod people;
pub(crate) mod port_trust;
pub(crate) mod progress;
pub mod requested_rotation;
pub(crate) mod requests;
pub(crate) mod revocation;
#[cfg(test)]
mod tests;
pub(crate) mod trust;
pub mod users;

use crate::decide::trust::certificates::internal_authority::unsigned_request;
use crate::reason::{AccessTrouble, Warning};
use crate::step::StepKind;
use crate::world::World;

/// The first warning about access that the operator has to see: a failed step, or something that is held up.
pub(crate) fn note(w: &World) -> Option<Warning> {
    let steps =
        [StepKind::MakeGeneration, StepKind::WritePortTrust, StepKind::WriteRevoked, StepKind::ChangeUsers];
    let failed = w.attempts.first_failure(&steps).map(|why| AccessTrouble::Failed { why });
    let access = grants::current(w);
    let trouble = failed
        .or_else(|| listing::lockout(w, &access))
        .or_else(|| handed::first_trouble(w, &access))
        .or_else(|| users::first_trouble(w, &access))
        .or_else(|| requests::first_trouble(w, &access))
        .or_else(|| unsigned_request(w))?;
    Some(Warning::Access { trouble })
}
