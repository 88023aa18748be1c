//! What each member's ports trust right now, as far as this unit can be certain of it.

use etcd_charm_ports::paths::port_trust::MEMBER;
use etcd_charm_ports::tls::Certificate;

use crate::decide::trust::rotation::{who_does_not, who_does_not_trust};
use crate::relations::access::{AccessList, CaGeneration};
use crate::relations::port_trust::{Anchor, Trust, UnitPortTrust};
use crate::world::renewal::PairState;
use crate::world::{Peer, World};

/// The generation that everybody is to use: that of the access list. `None` if it is not valid by this unit's clock,
/// since using it would lock this unit out.
pub(crate) fn current_generation<'a>(w: &World, access: &'a AccessList) -> Option<&'a CaGeneration> {
    access.authorities.as_ref().filter(|own| PairState::of(&own.members.certificate, w.now_s).is_valid())
}

/// What this unit's server trusts and will go on trusting. A server that has not loaded the current files yet counts as
/// trusting only what is in them and was also trusted before.
pub(crate) fn trusted_by_own_server(w: &World) -> Trust {
    let (host, written) = (&w.host, &w.host.tls.port_trust.record.trust);
    let names_them =
        host.config_text().map_or(host.server.service.is_stopped(), |text| text.contains(MEMBER));
    if names_them && (host.server.restart_due.is_none() || host.server.service.is_stopped()) {
        return written.clone();
    }
    let before = Some(UnitPortTrust::read(&w.peers.own)).filter(UnitPortTrust::are_known);
    written & &before.map_or(Anchor::SERVER_CA.into(), |before| before.trusted)
}

/// Whether a quorum has confirmed the members, and each is known to trust `anchor`. The generation of this unit's
/// member certificate counts as trusted even while a member is missing, since a unit switches only once every member
/// trusts it. A new unit starts with the newest generation, though, so a member that denies it is believed.
pub(crate) fn is_everywhere(w: &World, anchor: &Anchor) -> bool {
    let is_used = w.host.tls.port_trust.member.as_ref().is_some_and(|own| anchor.has_issued(own));
    let mut members = w.peers.existing().map(|(_, peer)| peer).filter(|peer| peer.record.was_member());
    let is_denied =
        members.any(|peer| peer.port_trust.are_known() && !peer.port_trust.trusted.contains(anchor));
    (is_used && !is_denied)
        || (trusted_by_own_server(w).contains(anchor)
            && who_does_not_trust(w, &Trust::from([anchor.clone()])).is_none())
}

/// Whether every member admits this certificate from a member CA or a client CA.
pub(crate) fn is_admitted(w: &World, leaf: &Certificate) -> bool {
    let written = &w.host.tls.port_trust.record.trust;
    written.iter().any(|anchor| anchor.has_issued(leaf) && is_everywhere(w, anchor))
}

/// Whether `trust` includes a single certificate, as consumers on `etcd-client` send them.
pub(super) fn has_singles(trust: &Trust) -> bool {
    trust.iter().any(|anchor| matches!(anchor, Anchor::Single(_)))
}

/// The epoch with which a unit confirms that it has seen the end of every grant on `etcd-client`; `None` if none has ended.
pub(super) fn epoch_to_acknowledge(access: &AccessList) -> Option<u64> {
    (!access.withdrawn.is_empty()).then_some(access.epoch)
}

/// Whether it is certain that no running server trusts a single certificate, or is about to. A unit that has not seen the
/// end of a grant may be in a hook that still acts on it.
pub(crate) fn has_no_singles(w: &World, access: &AccessList) -> bool {
    let has_dropped = |port_trust: &UnitPortTrust| {
        port_trust.are_known()
            && port_trust.seen_epoch >= epoch_to_acknowledge(access)
            && !port_trust.is_restart_due
            && !has_singles(&port_trust.trusted)
    };
    let here = !has_singles(&w.host.tls.port_trust.record.trust) && w.host.server.restart_due.is_none();
    here && who_does_not(w, |peer| has_dropped(&peer.port_trust)).is_none()
}

/// The server CA and the single certificates that this unit's running server still trusts, although its files no longer do.
pub(super) fn dropping(w: &World) -> Trust {
    let port_trust = &w.host.tls.port_trust;
    if w.host.server.restart_due.is_none()
        || w.host.server.service.is_stopped()
        || !port_trust.files_are_used()
    {
        return Trust::new();
    }
    let before = UnitPortTrust::read(&w.peers.own);
    let loaded = &before.trusted | &before.dropping;
    let mut dropping = &loaded - &port_trust.record.trust;
    dropping.retain(|anchor| anchor.generation().is_none());
    dropping
}

/// Whether a member may still trust another single certificate with this certificate's common name, or have a connection
/// that was made with one. etcd would take its holder for the same user.
pub(super) fn may_trust_namesake(w: &World, leaf: &Certificate) -> bool {
    let is_namesake = |anchor: &Anchor| {
        let Anchor::Single(pem) = anchor else { return false };
        Certificate::leaf(pem).is_some_and(|other| other.common_name == leaf.common_name && other != *leaf)
    };
    let may_trust = |peer: &Peer| {
        let is_unknown = peer.unread.is_some() && !w.peers.access.withdrawn.is_empty();
        is_unknown || peer.port_trust.trusted.iter().chain(&peer.port_trust.dropping).any(is_namesake)
    };
    w.host.tls.port_trust.record.trust.iter().chain(&dropping(w)).any(is_namesake)
        || w.peers.existing().any(|(_, peer)| may_trust(peer))
}

/// Whether the server CA is out of use at this port: no member trusts it there, and no unit needs it to be trusted. A
/// possible member that has not published its port trust counts as trusting it.
pub(crate) fn is_server_ca_dropped(w: &World, port: &Anchor) -> bool {
    let may_trust = |peer: &Peer| {
        let UnitPortTrust { trusted, dropping, needed, .. } = &peer.port_trust;
        [trusted, dropping, needed].iter().any(|it| it.contains(port))
            || (peer.may_be_member() && needed.is_empty())
    };
    !w.host.tls.port_trust.admits(port)
        && !dropping(w).contains(port)
        && !w.peers.existing().any(|(_, peer)| may_trust(peer))
}
