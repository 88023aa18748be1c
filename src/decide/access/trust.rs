//! Who trusts what right now, as far as is certain.

use crate::decide::rotation::{who_does_not, who_does_not_trust};
use crate::paths::gates::MEMBER;
use crate::relations::access::{Authorities, Ledger};
use crate::relations::gates::{Anchor, Trust, UnitGates};
use crate::tls::Certificate;
use crate::world::World;
use crate::world::renewal::PairState;

/// The generation that everybody is to use. One that is not valid by this unit's clock would lock it out.
pub(crate) fn goal<'a>(w: &World, ledger: &'a Ledger) -> Option<&'a Authorities> {
    ledger.authorities.as_ref().filter(|own| PairState::of(&own.members.certificate, w.now_s).is_valid())
}

/// What this unit's server trusts and will go on trusting. One that has not been restarted yet trusts what it did
/// before.
pub(crate) fn here(w: &World) -> Trust {
    let (host, written) = (&w.host, &w.host.gates.record.trust);
    let names_them = host.config_text().map_or(host.service.is_stopped(), |text| text.contains(MEMBER));
    if names_them && (host.restart_due.is_none() || host.service.is_stopped()) {
        return written.clone();
    }
    let before = Some(UnitGates::read(&w.peers.own)).filter(UnitGates::are_known);
    written & &before.map_or(Anchor::SERVER_CA.into(), |before| before.trusted)
}

/// Whether a quorum has confirmed the members, and each is known to trust this. Units use a generation only from
/// then on, so the one that this unit uses stays trusted while a member is missing.
pub(crate) fn is_everywhere(w: &World, anchor: &Anchor) -> bool {
    let is_used = w.host.gates.member.as_ref().is_some_and(|own| anchor.has_issued(own));
    is_used || (here(w).contains(anchor) && who_does_not_trust(w, &Trust::from([anchor.clone()])).is_none())
}

/// Whether every member admits this certificate from a member CA or a client CA.
pub(crate) fn is_admitted(w: &World, leaf: &Certificate) -> bool {
    w.host.gates.record.trust.iter().any(|anchor| anchor.has_issued(leaf) && is_everywhere(w, anchor))
}

pub(super) fn has_singles(trust: &Trust) -> bool {
    trust.iter().any(|anchor| matches!(anchor, Anchor::Single(_)))
}

/// Whether it is certain that no running server trusts a single certificate.
pub(crate) fn has_no_singles(w: &World) -> bool {
    let has_dropped =
        |gates: &UnitGates| gates.are_known() && !gates.is_restart_due && !has_singles(&gates.trusted);
    let here = !has_singles(&w.host.gates.record.trust) && w.host.restart_due.is_none();
    here && who_does_not(w, |peer| has_dropped(&peer.gates)).is_none()
}

/// Whether no unit says that its client port trusts the server CA, or has to.
pub(crate) fn has_left_server_ca(w: &World) -> bool {
    let others = w.peers.existing().flat_map(|(_, peer)| peer.gates.trusted.iter().chain(&peer.gates.needed));
    w.host.gates.are_used()
        && !others.chain(&w.host.gates.record.trust).any(|it| *it == Anchor::ServerCaForClients)
}
