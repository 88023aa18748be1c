//! How far a change of the server CA has got, and whether an operator has requested it.
//!
//! Certificates do not show who has issued them, so each unit records its source. A source that differs from the record
//! is a requested switch, and the record follows once that switch is complete.

use super::ca_rotation;
use crate::decide::trust::ca_waits::waiting;
use crate::decide::trust::rotation::who_does_not;
use crate::reason::{CaProgress, CaStep, CaWait};
use crate::relations::ca_trust::SOURCE;
use crate::world::{Peer, World};

/// The source that the options and the relations name; `None` without a provider.
fn source(w: &World) -> Option<String> {
    if w.server_ca.is_internal() {
        return Some("internal".to_owned());
    }
    w.server_ca.relation.as_ref().map(|(relation, _)| relation.tag())
}

/// Whether `certificate_authority` or a new provider has started a switch that this unit has not completed.
pub(super) fn is_switching(w: &World) -> bool {
    w.peers.own.get(SOURCE).is_some_and(|recorded| source(w).is_some_and(|source| source != *recorded))
}

/// The change to this unit's record of its source, if one is due.
pub(crate) fn record(w: &World) -> Option<(String, Option<String>)> {
    w.host.tls.certificates.as_ref()?;
    let is_due = !w.peers.own.contains_key(SOURCE) || (is_switching(w) && rest_of_switch(w).is_none());
    is_due.then(|| (SOURCE.to_owned(), Some(source(w).unwrap_or_else(|| "none".to_owned()))))
}

/// What a change of the server CA waits for. A requested switch also waits for the new CA's answer, and for the last
/// member's restart.
pub(crate) fn of(w: &World) -> Option<CaProgress> {
    ca_rotation::awaited(w).or_else(|| is_switching(w).then(|| rest_of_switch(w))?)
}

/// `None` once this unit uses the new CA's certificates, and no running server trusts an old CA.
fn rest_of_switch(w: &World) -> Option<CaProgress> {
    let own = w.host.tls.certificates.as_ref()?;
    let Some(remaining) = ca_rotation::final_cas(w) else {
        let authority = w.server_ca.signer().to_owned();
        return Some(waiting(w, CaStep::Trust, CaWait::Certificate { authority }));
    };
    if ca_rotation::pending(w).is_some() {
        return Some(waiting(w, CaStep::Trust, CaWait::Trust { name: w.unit.to_string() }));
    }
    let is_dropped_here = remaining.contains_all(&own.trusted) && w.host.server.restart_due.is_none();
    let has_dropped =
        |peer: &Peer| peer.trust.trusted.as_ref().is_some_and(|cas| remaining.contains_all(cas));
    let name = if is_dropped_here { who_does_not(w, has_dropped)? } else { w.unit.to_string() };
    Some(waiting(w, CaStep::Drop, CaWait::Drop { name }))
}
