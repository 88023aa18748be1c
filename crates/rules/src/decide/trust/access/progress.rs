//! How far a change of the CAs that the two ports trust has got.

use super::{grants, handed, trust};
use crate::decide::trust::ca_waits::{waiting, waiting_for_clients};
use crate::decide::trust::delay::{Delay, NEW_CERTIFICATES, WAITED_S};
use crate::decide::trust::rotation::{who_does_not, who_does_not_trust};
use crate::reason::{CaProgress, CaStep, CaWait, Warning};
use crate::relations::access::AccessList;
use crate::relations::port_trust::{Anchor, Trust, UnitPortTrust};
use crate::world::{Peer, World};

/// The progress of replacing the anchors that are old with the access list's generation; `None` once no running server
/// trusts an old one.
pub(super) fn of_replacement(
    w: &World,
    access: &AccessList,
    is_old: impl Fn(&Anchor) -> bool,
) -> Option<CaProgress> {
    let goal = access.authorities.as_ref().map(|current| current.anchor());
    let Some(goal) = goal.filter(|goal| !is_old(goal)) else {
        return Some(waiting(w, CaStep::Trust, CaWait::NewCas));
    };
    let is_trusted_here = trust::trusted_by_own_server(w).contains(&goal);
    let distrusting =
        if is_trusted_here { who_does_not_trust(w, &Trust::from([goal])) } else { Some(w.unit.to_string()) };
    if let Some(name) = distrusting {
        return Some(waiting(w, CaStep::Trust, CaWait::Trust { name }));
    }
    let has_old = |trust: &Trust| trust.iter().any(&is_old);
    let (in_use, delay) = handed::still_in_use(w, access);
    if has_old(&in_use) {
        // A delay that has not begun cannot end earlier than one that begins now.
        return Some(during(w, delay.unwrap_or(Delay::from_now(w))));
    }
    if let Some(name) = who_does_not(w, |peer| !has_old(&peer.port_trust.needed)) {
        return Some(waiting(w, CaStep::Switch, CaWait::Use { name }));
    }
    let is_dropped_here =
        !has_old(&w.host.tls.port_trust.record.trust) && w.host.server.restart_due.is_none();
    let has_dropped = |peer: &Peer| !has_old(&peer.port_trust.trusted) && !peer.port_trust.is_restart_due;
    let name = if is_dropped_here { who_does_not(w, has_dropped)? } else { w.unit.to_string() };
    Some(waiting(w, CaStep::Drop, CaWait::Drop { name }))
}

fn during(w: &World, delay: Delay) -> CaProgress {
    waiting_for_clients(w, CaStep::Switch, NEW_CERTIFICATES, delay.ends_s(w))
}

/// The progress of a change of `client_authority`, until its last restart.
pub(crate) fn of_client_authority(w: &World) -> Option<CaProgress> {
    let access = grants::current(w);
    if access.authorities.is_none() || !w.host.tls.port_trust.files_are_used() {
        return None;
    }
    let wanted = w.options.as_ref().ok().and_then(|options| options.access.is_own);
    if wanted.is_some_and(|is_own| is_own != access.has_own_clients) {
        return Some(waiting(w, CaStep::Trust, CaWait::Leader));
    }
    let server_ca = Anchor::ServerCaForClients;
    if access.is_closing {
        return of_replacement(w, &access, |anchor| *anchor == server_ca);
    }
    if access.has_own_clients {
        return None;
    }
    // A unit without port trust has never stopped trusting the server CA.
    let distrusts =
        |peer: &Peer| peer.port_trust.are_known() && !peer.port_trust.trusted.contains(&server_ca);
    let is_trusted_here = trust::trusted_by_own_server(w).contains(&server_ca);
    let unit =
        if is_trusted_here { w.peers.existing().find(|(_, peer)| distrusts(peer))?.0 } else { &w.unit };
    Some(waiting(w, CaStep::Trust, CaWait::Trust { name: unit.to_string() }))
}

/// The clients' deadline in a change that leaves the unit `active`.
pub(crate) fn note(w: &World) -> Option<Warning> {
    let access = grants::current(w);
    // The notice has the later date until which the server CA's certificates work.
    let is_in_notice =
        access.is_migrating && handed::still_in_use(w, &access).0.contains(&Anchor::ServerCaForClients);
    let is_in_status = w.is_rotating() || access.is_closing || is_in_notice;
    let delay = handed::running_delay(w, &access).filter(|_| !is_in_status)?;
    Some(Warning::CaChange { progress: during(w, delay) })
}

/// Whether the clients' time, which an earlier hook has begun, ends so soon that this hook can wait for it.
pub(crate) fn is_delay_nearly_over(w: &World) -> bool {
    let recorded = Delay::recorded(w, UnitPortTrust::read(&w.peers.own).told_s);
    let running = handed::running_delay(w, &grants::current(w));
    running.is_some_and(|delay| running == recorded && delay.ends_s(w) - w.now_s <= WAITED_S)
}
