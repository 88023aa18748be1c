//! Whether this unit's clock is far behind. A CA that is not valid yet was either created with a clock that was ahead,
//! or is judged by one that is behind. Invariant: the CA is replaced only if a majority of the members blames the CA.

use super::World;
use super::quorum::quorum;
use super::renewal::PairState;

/// Whether one of the charm's own CAs is not valid yet by this unit's clock.
pub(crate) fn sees_future_ca(w: &World) -> bool {
    let server_ca = w.peers.server_ca_record.certificate.as_ref().filter(|_| w.server_ca.is_internal());
    let member_ca = w.peers.access.authorities.as_ref().map(|own| &own.members.certificate);
    server_ca.into_iter().chain(member_ca).any(|pem| PairState::of(pem, w.now_s) == PairState::Early)
}

/// Whether this unit sees such a CA, and too few of the other members do.
pub(crate) fn is_behind_others(w: &World) -> bool {
    let others = Vec::from_iter(
        w.peers.existing().map(|(_, peer)| &peer.record).filter(|record| record.member.is_some()),
    );
    let agreeing = others.iter().filter(|record| record.sees_future_ca).count();
    agreeing + 1 < quorum(others.len() + 1) && sees_future_ca(w)
}
