//! When a change of the server CA stops waiting. Invariant: no certificate expires beside its signed successor.
//!
//! A unit that is down holds the change up for as long as the certificates allow, since clients that read its databag do
//! not know the new CA.
//!
//! On the old certificate's last day, a CA rotation stops waiting for a member that is down.

use etcd_charm_ports::tls::Bundle;

use super::ca_rotation;
use super::client_time::{BEFORE_EXPIRY_S, Round};
use crate::decide::server::addresses;
use crate::decide::trust::rotation::{trusts, who_does_not};
use crate::relations::access::CaGeneration;
use crate::relations::port_trust::{Anchor, Trust};
use crate::world::{Peer, World};

/// Whether members may still connect to each other with their server certificates, as right after a takeover.
pub(super) fn members_use_server_ca(w: &World) -> bool {
    w.host.tls.port_trust.admits(&Anchor::ServerCaForMembers)
}

pub(super) fn serves(w: &World, peer: &Peer) -> bool {
    peer.record.member.is_some_and(|member| w.is_healthy(member) || w.is_lagging(member))
}

fn last_chances_s(w: &World) -> impl Iterator<Item = u64> {
    w.host.issued_server().into_iter().chain(w.host.issued_client()).map(|one| one.last_chance_s())
}

fn last_minutes_s(w: &World) -> Option<u64> {
    Some(w.host.tls.certificates.as_ref()?.not_after_s.saturating_sub(BEFORE_EXPIRY_S))
}

/// Whom the switch to certificates of these CAs waits for. At a certificate's last chance that is only a member that
/// serves, and in its last minutes nobody. During `rotate-ca` the members must also trust the new client CA, because
/// the clients' time must not begin before named clients can get new credentials.
pub(super) fn who_is_awaited(w: &World, cas: &Bundle) -> Option<String> {
    let is_last_chance = last_chances_s(w).any(|at_s| w.now_s >= at_s);
    let is_last_minute = last_minutes_s(w).is_some_and(|at_s| w.now_s >= at_s);
    let generation = w.peers.access.authorities.as_ref().filter(|_| w.is_rotating());
    let client_cas = Trust::from_iter(generation.map(CaGeneration::anchor));
    let is_ready = |peer: &Peer| trusts(peer, cas) && trusts(peer, &client_cas);
    who_does_not(w, |peer| is_ready(peer) || (is_last_chance && (is_last_minute || !serves(w, peer))))
}

/// Whether the server's certificate can wait no longer, and only clients have to know its successor's CA.
pub(super) fn is_servers_last_chance(w: &World) -> bool {
    let Some(server) = w.host.issued_server() else { return false };
    !members_use_server_ca(w) && (w.now_s >= server.last_chance_s() || !server.is_valid(w.now_s))
}

/// Whether the server takes its new certificate now, whatever the other units and the client pair wait for.
pub(super) fn server_switches_now(w: &World, round: &Round<'_>) -> bool {
    // The others load the new CA only by restarting, which they do not do while this member is cut off.
    if addresses::is_cut_off_until_certificate(w) && !members_use_server_ca(w) {
        return true;
    }
    let is_useless = w.host.issued_server().is_some_and(|server| !server.is_valid(w.now_s));
    is_servers_last_chance(w) && (is_useless || round.wait_for_clients(w).is_none())
}

/// The next of these deadlines (Unix time, in seconds).
pub(crate) fn next_s(w: &World) -> Option<u64> {
    ca_rotation::pending(w)?;
    last_chances_s(w).chain(last_minutes_s(w)).filter(|at_s| *at_s > w.now_s).min()
}
