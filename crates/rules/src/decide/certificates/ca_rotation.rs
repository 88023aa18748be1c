//! A change of the server CA, by the three rules of [`rotation`]. Units switch in the order of their numbers.
//!
//! Clients get the same bundle as the members, and time before rules 2 and 3: see `client_time`.

use super::client_time::{Load, Round};
use crate::decide::Next;
use crate::decide::rotation::{
    self, may_have_certificates, needs_only, trusts, who_does_not, who_does_not_trust, who_needs_more,
};
use crate::juju::UnitName;
use crate::reason::{CertificateReason, Reason, StepReason};
use crate::relations::ca_trust::{ClientsTold, UnitTrust};
use crate::relations::port_trust::Anchor;
use crate::step::{Step, StepKind};
use crate::tls::{self, Bundle, PemError};
use crate::world::{AuthorityReply, Credentials, Data, InstalledCertificates, Peer, World};

/// The available certificates, and the CAs that came with them.
struct Offer<'a> {
    new: &'a Credentials,
    authorities: Bundle,
}

pub(crate) fn next(w: &World) -> Option<Next> {
    match movement(w)? {
        Next::Do(step) => Next::unless_failed(w, step),
        wait @ Next::Wait(_) => Some(wait),
        // The hook has more to do.
        Next::Done(_) => None,
    }
}

/// Whom a change of the authority is waiting for, or what has failed here: other units wait for that.
pub(crate) fn rotation_blocker(w: &World) -> Option<Reason> {
    match movement(w)? {
        Next::Do(step) => {
            let why = w.attempts.failed(step.kind())?;
            Some(StepReason::GivenUp { step: step.to_string(), why: why.to_owned() }.into())
        }
        Next::Wait(_) => None,
        Next::Done(reason) => Some(reason),
    }
}

/// What this unit publishes. A server that has not been restarted yet trusts what it did before.
pub(crate) fn own(w: &World) -> UnitTrust {
    let Some(certificates) = &w.host.tls.certificates else { return UnitTrust::default() };
    let is_loaded = w.host.server.restart_due.is_none();
    UnitTrust { trusted: is_loaded.then(|| certificates.trusted.clone()), needed: Some(own_needs(w)) }
}

/// Every CA that some unit needs.
pub(crate) fn needed(w: &World) -> Bundle {
    rotation::needed(w, own_needs(w))
}

fn own_needs(w: &World) -> Bundle {
    let used = w.host.tls.certificates.as_ref().map(|own| own.issuers.clone()).unwrap_or_default();
    used.union(&offered(w).map(|offer| offer.authorities).unwrap_or_default()).sorted()
}

fn offered(w: &World) -> Option<Offer<'_>> {
    let AuthorityReply::Usable(new) = &w.authority.answer else { return None };
    Some(Offer { new, authorities: Bundle::parse(&new.ca).ok()? })
}

/// The units that change before this one.
fn earlier(w: &World) -> impl Iterator<Item = (&UnitName, &Peer)> {
    w.peers.existing().filter(|(unit, peer)| unit.number() < w.unit.number() && may_have_certificates(peer))
}

/// What this unit has to do for a change of the authority.
fn movement(w: &World) -> Option<Next> {
    let (old, certificates) = (w.host.tls.credentials.as_ref()?, w.host.tls.certificates.as_ref()?);
    let offer = offered(w);
    let needed = needed(w);
    let all = certificates.trusted.union(&needed).sorted();
    let differs = offer.as_ref().filter(|offer| !same_leaves(old, offer.new));
    if let Some(offer @ Offer { new, authorities }) = differs {
        let may_follow = is_renewed(certificates, new, authorities) || is_half_written(old);
        if certificates.trusted.contains_all(authorities) && may_follow {
            return write(new, &certificates.trusted);
        }
        // This server has never run.
        if w.host.disk.data == Data::Empty && w.host.server.service.is_stopped() {
            return write(new, &needed);
        }
        // If the files cannot be written, stopping the server does not help.
        if certificates.are_useless(w.now_s) && w.attempts.failed(StepKind::WriteCredentials).is_none() {
            return replace_useless(w, offer, &all);
        }
    }
    if !certificates.trusted.contains_all(&needed) {
        return trust(w, &all);
    }
    if w.host.server.restart_due.is_some() {
        return None;
    }
    match (differs, &offer) {
        (Some(offer), _) => take(w, certificates, offer),
        (None, Some(Offer { authorities, .. })) if certificates.trusted != authorities.clone().sorted() => {
            drop_the_rest(w, &Round { load: Load::Certificate, authorities, certificates }, &needed)
        }
        (None, _) => None,
    }
}

/// Nobody accepts its certificates any more, so there is nothing to protect. But if only the client
/// certificate has expired, which all units share, the members still accept each other: they keep their
/// server certificates for now, and stop one after the other.
fn replace_useless(w: &World, Offer { new, authorities }: &Offer<'_>, all: &Bundle) -> Option<Next> {
    let old = w.host.tls.credentials.as_ref()?;
    let serves =
        tls::why_not_usable(&old.server_certificate, &old.server_key, &old.ca, &[], w.now_s).is_none();
    if let Some((unit, _)) = earlier(w).find(|(_, peer)| serves && !trusts(peer, authorities)) {
        return Some(Next::done(CertificateReason::AwaitsTrust { name: unit.member_name() }));
    }
    let server = if serves { old } else { *new };
    let new = Credentials {
        server_certificate: server.server_certificate.clone(),
        server_key: server.server_key.clone(),
        ..(*new).clone()
    };
    if w.host.server.service.is_stopped() { write(&new, all) } else { Some(Next::Do(Step::StopService)) }
}

/// Whether it is certain that no unit trusts or needs any of these CAs any more.
pub(crate) fn is_dropped(w: &World, authorities: &Bundle) -> bool {
    let Some(certificates) = &w.host.tls.certificates else { return false };
    let is_free = |all: &Bundle| !authorities.certificates().iter().any(|one| all.contains(one));
    let own = w.host.server.restart_due.is_none() && is_free(&certificates.trusted) && is_free(&needed(w));
    own && who_does_not(w, |peer| peer.trust.trusted.as_ref().is_some_and(is_free)).is_none()
}

/// Rule 2.
fn take(
    w: &World,
    certificates: &InstalledCertificates,
    Offer { new, authorities }: &Offer<'_>,
) -> Option<Next> {
    if let Some(name) = who_does_not_trust(w, authorities) {
        return Some(Next::done(CertificateReason::AwaitsTrust { name }));
    }
    let before = earlier(w).find(|(_, peer)| !needs_only(peer, authorities));
    let turn = before.map(|(unit, _)| Next::done(CertificateReason::AwaitsUse { name: unit.member_name() }));
    let round = Round { load: Load::Authority, authorities, certificates };
    round.holds(w, turn.is_none()).or(turn).or_else(|| write(new, &certificates.trusted))
}

/// Rule 3.
fn drop_the_rest(w: &World, round: &Round<'_>, needed: &Bundle) -> Option<Next> {
    if let Some(name) = who_needs_more(w, round.authorities) {
        return Some(Next::done(CertificateReason::AwaitsUse { name }));
    }
    round.holds(w, true).or_else(|| trust(w, needed))
}

/// The round that comes next on this unit, if the authority changes, and whether all other units are ready for
/// it. A unit tells its clients in the same hook as its peers.
fn round<'a>(w: &'a World, Offer { new, authorities }: &'a Offer<'_>) -> Option<(Round<'a>, bool)> {
    let (old, certificates) = (w.host.tls.credentials.as_ref()?, w.host.tls.certificates.as_ref()?);
    if !certificates.trusted.contains_all(authorities) {
        return None;
    }
    let (load, late) = if !same_leaves(old, new) {
        (Load::Authority, who_does_not_trust(w, authorities))
    } else if !authorities.contains_all(&certificates.trusted) {
        (Load::Certificate, who_needs_more(w, authorities))
    } else {
        return None;
    };
    Some((Round { load, authorities, certificates }, late.is_none()))
}

/// What this unit records about its clients' time; `tells`: this hook writes to a client. Without a usable answer
/// of the authority the record stays as it is.
pub(crate) fn clients_told(w: &World, tells: bool) -> Option<(String, Option<String>)> {
    let offer = offered(w)?;
    Some(ClientsTold::write(round(w, &offer).and_then(|(round, is_ripe)| round.record(w, is_ripe, tells))))
}

/// When the clients' time ends (Unix time, in seconds).
pub(crate) fn continues_s(w: &World) -> Option<u64> {
    let offer = offered(w)?;
    round(w, &offer)
        .filter(|(round, is_ripe)| *is_ripe && round.concerns_clients(w))
        .map(|(round, _)| round.until_s(w))
}

fn same_leaves(old: &Credentials, new: &Credentials) -> bool {
    Credentials { ca: new.ca.clone(), ..old.clone() } == *new
}

/// Whether the CA that signed the current certificates signed the new ones too: an authority may hand out its
/// old and its new CA together. Nobody accepts current ones without a known CA, so any others replace them.
fn is_renewed(certificates: &InstalledCertificates, new: &Credentials, authorities: &Bundle) -> bool {
    let issuers = new.leaves().into_iter().map(|leaf| tls::issuers(leaf, authorities));
    let next = issuers.fold(Bundle::default(), |all, more| all.union(&more));
    let current = &certificates.issuers;
    authorities.contains_all(current) && (*current == Bundle::default() || current.contains_all(&next))
}

/// A run was killed after it had written a key and before it wrote the certificate. It had already waited for
/// the others, and with such files this unit can neither serve nor ask for a quorum.
fn is_half_written(files: &Credentials) -> bool {
    let is_split =
        |certificate: &str, key: &str| tls::key_matches(certificate, key) == Err(PemError::WrongKey);
    is_split(&files.server_certificate, &files.server_key)
        || files.shared.as_ref().is_some_and(|pair| is_split(&pair.certificate, &pair.key))
}

fn write(new: &Credentials, authorities: &Bundle) -> Option<Next> {
    Some(Next::Do(Step::WriteCredentials(Credentials { ca: authorities.to_pem(), ..new.clone() })))
}

fn trust(w: &World, authorities: &Bundle) -> Option<Next> {
    // Once both ports have left the server CA, only clients read this file.
    let is_read = Anchor::SERVER_CA.iter().any(|it| w.host.tls.port_trust.admits(it));
    // A client that has missed the change lives on its open connections. Ending them shows that now, while the
    // operator watches, and not at some unrelated restart months later.
    let ends_change = !authorities.contains_all(&w.host.tls.certificates.as_ref()?.trusted);
    let restart = !w.host.server.service.is_stopped() && (is_read || ends_change);
    Some(Next::Do(Step::WriteTrusted { authorities: authorities.to_pem(), restart }))
}

#[cfg(test)]
mod tests;
#[cfg(test)]
mod with_clients;
