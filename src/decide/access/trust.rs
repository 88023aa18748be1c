//! Who trusts what right now, as far as is certain.

use crate::decide::certificates::ca_rotation::who_does_not;
use crate::paths::gates::MEMBER;
use crate::relations::access::{Authorities, Ledger};
use crate::relations::gates::{Anchor, Trust, UnitGates};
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
    let has_read = host.restart_due.is_none() && host.config_text().is_some_and(|text| text.contains(MEMBER));
    if has_read || host.service.is_stopped() {
        return written.clone();
    }
    let before = Some(UnitGates::read(&w.peers.own)).filter(UnitGates::are_known);
    written & &before.map_or(Anchor::SIGNERS.into(), |before| before.trusted)
}

/// Whether a quorum has confirmed the members, and each is known to trust this. Units use a generation only from
/// then on, so the one that this unit uses stays trusted while a member is missing.
pub(crate) fn is_everywhere(w: &World, anchor: &Anchor) -> bool {
    let is_used = w.host.gates.member.as_ref().is_some_and(|own| anchor.has_issued(own));
    is_used
        || (here(w).contains(anchor) && who_does_not(w, |peer| peer.gates.trusted.contains(anchor)).is_none())
}

/// Whether it is certain that no member trusts or needs anything of this kind.
pub(crate) fn is_nowhere(w: &World, is_meant: impl Fn(&Anchor) -> bool) -> bool {
    let is_free =
        |gates: &UnitGates| gates.are_known() && !gates.trusted.iter().chain(&gates.needed).any(&is_meant);
    let has_restarted =
        w.host.gates.are_used() && here(w) == w.host.gates.record.trust && w.host.restart_due.is_none();
    has_restarted && !here(w).iter().any(&is_meant) && who_does_not(w, |peer| is_free(&peer.gates)).is_none()
}
