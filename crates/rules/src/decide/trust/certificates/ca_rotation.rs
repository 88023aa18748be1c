//! A change of the server CA, by the three rules of [`rotation`].
//!
//! Clients get the same bundle as the members, and time before rules 2 and 3: see `client_time`. People with packed
//! credentials get more: see `notice`. No waiting outlasts a certificate: see `deadlines`.

use etcd_charm_ports::juju::UnitName;
use etcd_charm_ports::tls::{self, Bundle, PemError};

use super::client_time::{ClientsMustLoad, Round};
use super::{deadlines, notice};
use crate::decide::Next;
use crate::decide::trust::ca_waits::waiting;
use crate::decide::trust::rotation::{self, may_have_certificates, trusts, who_does_not, who_needs_more};
use crate::reason::{CaProgress, CaStep, CaWait, Reason, StepReason};
use crate::relations::ca_trust::{ClientsTold, UnitTrust};
use crate::relations::port_trust::Anchor;
use crate::step::{Step, StepKind};
use crate::world::{Credentials, Data, InstalledCertificates, Peer, ServerCaReply, World};

/// How long a unit with an expired client certificate waits for each earlier one, in seconds: two regular checks.
const TURN_S: u64 = 600;

/// The available certificates, and the CAs that came with them.
struct Offer<'a> {
    new: &'a Credentials,
    cas: Bundle,
}

/// Takes this unit's next step in a change of the server CA.
pub(crate) fn rotate(w: &World) -> Option<Next> {
    match next_rotation_step(w)? {
        Next::Do(step) => Next::unless_failed(w, step),
        wait @ Next::Wait(_) => Some(wait),
        // The hook has more to do.
        Next::Done(_) => None,
    }
}

/// The step of a change that has failed here. Other units wait for it.
pub(super) fn failure(w: &World) -> Option<Reason> {
    let Next::Do(step) = next_rotation_step(w)? else { return None };
    let why = w.attempts.failed(step.kind())?;
    Some(StepReason::GivenUp { step: step.to_string(), why: why.to_owned() }.into())
}

/// Whom this unit's next step of a change is waiting for.
pub(super) fn awaited(w: &World) -> Option<CaProgress> {
    let reason = match next_rotation_step(w)? {
        Next::Do(_) => return None,
        Next::Wait(waiting) => waiting.reason(),
        Next::Done(reason) => reason,
    };
    let Reason::CaChange { progress, .. } = reason else { return None };
    Some(progress)
}

fn awaits_trust(w: &World, name: String) -> Option<Next> {
    Some(Next::done(waiting(w, CaStep::Trust, CaWait::Trust { name })))
}

/// What this unit publishes. A server that has not been restarted yet trusts what it did before.
pub(crate) fn own(w: &World) -> UnitTrust {
    let Some(certificates) = &w.host.tls.certificates else { return UnitTrust::default() };
    let is_loaded = w.host.server.restart_due.is_none();
    UnitTrust {
        trusted: is_loaded.then(|| certificates.trusted.clone()),
        needed: Some(own_needs(w)),
        packed_until_s: notice::packed_until_s(w),
    }
}

/// Every CA that some unit needs.
pub(crate) fn needed(w: &World) -> Bundle {
    rotation::needed(w, own_needs(w))
}

fn own_needs(w: &World) -> Bundle {
    let used = w.host.tls.certificates.as_ref().map(|own| own.issuers.clone()).unwrap_or_default();
    used.union(&offered(w).map(|offer| offer.cas).unwrap_or_default()).sorted()
}

fn offered(w: &World) -> Option<Offer<'_>> {
    let ServerCaReply::Usable(new) = &w.server_ca.answer else { return None };
    Some(Offer { new, cas: Bundle::parse(&new.ca).ok()? })
}

/// The units that change before this one.
fn earlier(w: &World) -> impl Iterator<Item = (&UnitName, &Peer)> {
    w.peers.existing().filter(|(unit, peer)| unit.number() < w.unit.number() && may_have_certificates(peer))
}

/// What this unit has to do for a change of the authority.
fn next_rotation_step(w: &World) -> Option<Next> {
    let (old, certificates) = (w.host.tls.credentials.as_ref()?, w.host.tls.certificates.as_ref()?);
    let offer = offered(w);
    let needed = needed(w);
    let all = certificates.trusted.union(&needed).sorted();
    let differs = offer.as_ref().filter(|offer| !same_leaves(old, offer.new));
    if let Some(offer @ Offer { new, cas }) = differs {
        let may_follow =
            (is_renewed(certificates, new, cas) && !is_client_ca_unloaded(w, offer)) || is_half_written(old);
        if certificates.trusted.contains_all(cas) && may_follow {
            return write(new, &certificates.trusted);
        }
        // This server has never run.
        if w.host.disk.data == Data::Empty && w.host.server.service.is_stopped() {
            return write(new, &needed);
        }
        let renewed = with_plain_renewals(old, new, &certificates.trusted);
        if renewed != *old {
            return write(&renewed, &certificates.trusted);
        }
        // If the files cannot be written, stopping the server does not help.
        let is_cut_off = certificates.are_useless(w.now_s) && deadlines::members_use_server_ca(w);
        if is_cut_off && w.attempts.failed(StepKind::WriteCredentials).is_none() {
            return replace_useless(w, offer, &all);
        }
    }
    if !certificates.trusted.contains_all(&needed) {
        return trust(w, &all);
    }
    if let Some(Offer { new, cas }) = differs.filter(|offer| offer.new.server() != old.server())
        && deadlines::server_switches_now(w, &Round { load: ClientsMustLoad::Ca, cas, certificates })
    {
        return write(&old.with_server(new.server()), &certificates.trusted);
    }
    if w.host.server.restart_due.is_some() {
        // A restart can wait indefinitely for a member that is down. If the server has loaded the CAs already, the
        // client certificate is replaced without that restart before it expires.
        let has_loaded_cas = UnitTrust::read(&w.peers.own).trusted.as_ref() == Some(&certificates.trusted);
        if has_loaded_cas && w.host.is_clients_last_chance(w.now_s) {
            return switch_certificates(w, certificates, differs?);
        }
        return None;
    }
    match (differs, &offer) {
        (Some(offer), _) => switch_certificates(w, certificates, offer),
        (None, Some(offer)) => {
            let cas = &remaining(w, offer);
            let round = Round { load: ClientsMustLoad::Certificate, cas, certificates };
            if certificates.trusted == *cas { None } else { drop_the_rest(w, &round, &needed) }
        }
        (None, None) => None,
    }
}

/// The CAs that rule 3 leaves. While the authority's answers have several, or people get their notice, other units may
/// need another CA for weeks, and this one does not wait for them.
fn remaining(w: &World, offer: &Offer<'_>) -> Bundle {
    let has_others = !offer.cas.contains_all(&w.server_ca.signed.cas());
    let is_gradual = !w.server_ca.is_internal() && (has_others || notice::is_owed(w));
    if is_gradual { needed(w) } else { offer.cas.clone().sorted() }
}

/// The CAs that this unit will trust once any change is over; `None` without a usable answer.
pub(super) fn final_cas(w: &World) -> Option<Bundle> {
    Some(remaining(w, &offered(w)?))
}

/// Rule 2 for a new unit: it joins once the members that serve trust its CA. A member that they already count does not
/// wait, since none of them restarts while it is down.
pub(crate) fn before_joining(w: &World) -> Option<Next> {
    let is_new = w.host.disk.data == Data::Empty && w.host.server.service.is_stopped();
    if !is_new || w.own_entry(w.members()?).is_some() {
        return None;
    }
    let issuers = &w.host.tls.certificates.as_ref()?.issuers;
    let mut staying = w.peers.existing().filter(|(unit, _)| !w.peers.leaving.contains(*unit));
    let (unit, _) = staying.find(|(_, peer)| {
        deadlines::serves(w, peer) && peer.trust.trusted.is_some() && !trusts(peer, issuers)
    })?;
    awaits_trust(w, unit.to_string())
}

/// The `old` files with each of the `new` pairs that has the same CA as its predecessor.
fn with_plain_renewals(old: &Credentials, new: &Credentials, trusted: &Bundle) -> Credentials {
    let mut renewed = old.clone();
    if has_same_ca(&old.server_certificate, &new.server_certificate, trusted) {
        renewed = renewed.with_server(new.server());
    }
    let pairs = old.shared.as_ref().zip(new.shared.as_ref());
    if new.shared.is_none()
        || pairs.is_some_and(|(old, new)| has_same_ca(&old.certificate, &new.certificate, trusted))
    {
        renewed.shared.clone_from(&new.shared);
    }
    renewed
}

pub(super) fn has_same_ca(one: &str, other: &str, trusted: &Bundle) -> bool {
    let issuers = tls::issuers(one, trusted);
    issuers != Bundle::default() && issuers == tls::issuers(other, trusted)
}

/// Nobody accepts its certificates any more, so there is nothing to protect. But if only the client
/// certificate has expired, which all units share, the members still accept each other: they keep their
/// server certificates for now, and stop one after the other.
fn replace_useless(w: &World, Offer { new, cas }: &Offer<'_>, all: &Bundle) -> Option<Next> {
    let old = w.host.tls.credentials.as_ref()?;
    let serves =
        tls::why_not_usable(&old.server_certificate, &old.server_key, &old.ca, &[], w.now_s).is_none();
    let turn_s = TURN_S * earlier(w).count() as u64;
    let has_patience = w.now_s < w.host.tls.certificates.as_ref()?.not_after_s + turn_s;
    if let Some((unit, _)) = earlier(w).find(|(_, peer)| serves && has_patience && !trusts(peer, cas)) {
        return awaits_trust(w, unit.to_string());
    }
    let new = new.with_server(if serves { old.server() } else { new.server() });
    if w.host.server.service.is_stopped() { write(&new, all) } else { Some(Next::Do(Step::StopService)) }
}

/// Whether it is certain that no unit trusts or needs any of these CAs any more.
pub(crate) fn is_dropped(w: &World, cas: &Bundle) -> bool {
    let Some(certificates) = &w.host.tls.certificates else { return false };
    let is_free = |all: &Bundle| !cas.certificates().iter().any(|one| all.contains(one));
    let own = w.host.server.restart_due.is_none() && is_free(&certificates.trusted) && is_free(&needed(w));
    own && who_does_not(w, |peer| peer.trust.trusted.as_ref().is_some_and(is_free)).is_none()
}

/// Rule 2.
fn switch_certificates(
    w: &World,
    certificates: &InstalledCertificates,
    Offer { new, cas }: &Offer<'_>,
) -> Option<Next> {
    let old = w.host.tls.credentials.as_ref()?;
    let new = new.with_server(if notice::ends_s(w).is_some() { old.server() } else { new.server() });
    if same_leaves(old, &new) {
        return None;
    }
    if let Some(name) = deadlines::who_is_awaited(w, cas) {
        return awaits_trust(w, name);
    }
    let round = Round { load: ClientsMustLoad::Ca, cas, certificates };
    round.wait_for_clients(w).or_else(|| write(&new, &certificates.trusted))
}

/// Rule 3.
fn drop_the_rest(w: &World, round: &Round<'_>, needed: &Bundle) -> Option<Next> {
    if let Some(name) = who_needs_more(w, round.cas) {
        return Some(Next::done(waiting(w, CaStep::Switch, CaWait::Use { name })));
    }
    round.wait_for_clients(w).or_else(|| trust(w, needed))
}

/// The round that comes next on this unit, if the authority changes, and whether all other units are ready for
/// it. A unit tells its clients in the same hook as its peers.
fn round<'a>(w: &'a World, offer: &'a Offer<'_>, remaining: &'a Bundle) -> Option<(Round<'a>, bool)> {
    let (old, certificates) = (w.host.tls.credentials.as_ref()?, w.host.tls.certificates.as_ref()?);
    let Offer { new, cas } = offer;
    if !certificates.trusted.contains_all(cas) {
        return None;
    }
    if !same_leaves(old, new) {
        let is_ripe = deadlines::who_is_awaited(w, cas).is_none() || deadlines::is_servers_last_chance(w);
        return Some((Round { load: ClientsMustLoad::Ca, cas, certificates }, is_ripe));
    }
    let round = Round { load: ClientsMustLoad::Certificate, cas: remaining, certificates };
    (!remaining.contains_all(&certificates.trusted)).then(|| (round, who_needs_more(w, remaining).is_none()))
}

/// What this unit records about its clients' time; `tells`: this hook writes to a client. Without a usable answer
/// of the authority the record stays as it is.
pub(crate) fn clients_told(w: &World, tells: bool) -> Option<(String, Option<String>)> {
    let offer = offered(w)?;
    let remaining = remaining(w, &offer);
    let told = round(w, &offer, &remaining).and_then(|(round, is_ripe)| round.record(w, is_ripe, tells));
    Some(ClientsTold::write(told))
}

/// When the clients' time ends (Unix time, in seconds). During a notice nothing may follow from that.
pub(crate) fn continues_s(w: &World) -> Option<u64> {
    let offer = offered(w)?;
    round(w, &offer, &remaining(w, &offer))
        .filter(|(round, is_ripe)| *is_ripe && round.concerns_clients(w))
        .map(|(round, _)| round.until_s(w))
        .filter(|until_s| *until_s > w.now_s || notice::ends_s(w).is_none())
}

/// The certificates that are signed and usable, but not in use yet.
pub(crate) fn pending(w: &World) -> Option<&Credentials> {
    let ServerCaReply::Usable(new) = &w.server_ca.answer else { return None };
    (!same_leaves(w.host.tls.credentials.as_ref()?, new)).then_some(new)
}

fn same_leaves(old: &Credentials, new: &Credentials) -> bool {
    Credentials { ca: new.ca.clone(), ..old.clone() } == *new
}

/// Whether the CA that signed the current certificates signed the new ones too: an authority may hand out its
/// old and its new CA together. Nobody accepts current ones without a known CA, so any others replace them.
fn is_renewed(certificates: &InstalledCertificates, new: &Credentials, cas: &Bundle) -> bool {
    let issuers = new.leaves().into_iter().map(|leaf| tls::issuers(leaf, cas));
    let next = issuers.fold(Bundle::default(), |all, more| all.union(&more));
    let current = &certificates.issuers;
    cas.contains_all(current) && (*current == Bundle::default() || current.contains_all(&next))
}

/// Whether a member has said that it does not trust the CA of the offered client pair. A server may have taken that CA at
/// its last chance, before any client port has loaded it.
fn is_client_ca_unloaded(w: &World, Offer { new, cas }: &Offer<'_>) -> bool {
    let Some(pair) = &new.shared else { return false };
    let issuers = tls::issuers(&pair.certificate, cas);
    let is_in_use = w.host.tls.certificates.as_ref().is_some_and(|own| own.issuers.contains_all(&issuers));
    let members = w.peers.existing().filter(|(_, peer)| peer.record.was_member());
    let mut published = members.filter_map(|(_, peer)| peer.trust.trusted.as_ref());
    is_in_use && published.any(|trusted| !trusted.contains_all(&issuers))
}

/// A run was killed after it had written a key and before it wrote the certificate. It had already waited for
/// the others, and with such files this unit can neither serve nor ask for a quorum.
fn is_half_written(files: &Credentials) -> bool {
    let is_split =
        |certificate: &str, key: &str| tls::key_matches(certificate, key) == Err(PemError::WrongKey);
    is_split(&files.server_certificate, &files.server_key)
        || files.shared.as_ref().is_some_and(|pair| is_split(&pair.certificate, &pair.key))
}

fn write(new: &Credentials, cas: &Bundle) -> Option<Next> {
    Some(Next::Do(Step::WriteCredentials(Credentials { ca: cas.to_pem(), ..new.clone() })))
}

fn trust(w: &World, cas: &Bundle) -> Option<Next> {
    // Once both ports have left the server CA, only clients read this file.
    let is_read = Anchor::SERVER_CA.iter().any(|it| w.host.tls.port_trust.admits(it));
    // A client that has missed the change lives on its open connections. Ending them shows that now, while the
    // operator watches, and not at some unrelated restart months later.
    let ends_change = !cas.contains_all(&w.host.tls.certificates.as_ref()?.trusted);
    let restart = !w.host.server.service.is_stopped() && (is_read || ends_change);
    Some(Next::Do(Step::WriteTrusted { cas: cas.to_pem(), restart }))
}

#[cfg(test)]
mod tests;
#[cfg(test)]
mod with_clients;
