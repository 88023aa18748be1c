//! When the charm will replace its own CAs, and what that means for credentials that it has handed out. The clock
//! begins these changes, years after the deployment, so they are announced. All times are Unix time, in seconds.

use etcd_charm_ports::times;
use etcd_charm_ports::tls::{self, Bundle, Certificate};

use super::access::migration;
use crate::reason::Warning;
use crate::relations::access::Holder;
use crate::relations::port_trust::generation;
use crate::world::limits::CA_NOTICE_DAYS;
use crate::world::{ServerCaReply, World};

const NOTICE_S: u64 = CA_NOTICE_DAYS * 86_400;

/// Why credentials stop working.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
pub enum Cause {
    /// Their own lifetime is over.
    #[display("the certificate expires")]
    Lifetime,
    /// The members no longer admit them.
    #[display("the client CA will be rotated")]
    ClientCaChange,
    /// Their holder no longer recognizes the members.
    #[display("the server CA will be rotated")]
    ServerCaChange,
    /// A related authority's CA ends, unless that authority replaces it earlier.
    #[display("the server CA expires")]
    ServerCaLifetime,
    /// `client_authority=auto` ends the access of the server CA's clients.
    #[display("etcd will stop accepting certificates from the server CA")]
    ServerCaDrop,
}

/// The time from which credentials cannot be relied on. The earlier of two is the smaller.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct End {
    /// When.
    pub at_s: u64,
    /// Why.
    pub cause: Cause,
}

impl End {
    fn new(at_s: i64, cause: Cause) -> End {
        End { at_s: u64::try_from(at_s).unwrap_or(0), cause }
    }
}

fn internal_ca(w: &World) -> Option<Certificate> {
    Certificate::leaf(w.peers.server_ca_record.certificate.as_ref().filter(|_| w.server_ca.is_internal())?)
}

/// The member CA is replaced together with the client CA.
fn client_ca_change(w: &World) -> Option<End> {
    let ca = Certificate::leaf(&w.peers.access.authorities.as_ref()?.members.certificate)?;
    Some(End::new(ca.due_s(), Cause::ClientCaChange))
}

/// The changes that are still to begin, the earliest first.
pub(crate) fn coming(w: &World) -> Vec<End> {
    let server = internal_ca(w).map(|ca| End::new(ca.due_s(), Cause::ServerCaChange));
    let mut all: Vec<End> = server.into_iter().chain(client_ca_change(w)).collect();
    all.retain(|change| change.at_s > w.now_s);
    all.sort();
    all
}

pub(crate) fn note(w: &World) -> Option<Warning> {
    let words = |change: &End| format!("{} on {}", change.cause, times::day(change.at_s));
    let is_near = |change: &&End| change.at_s - w.now_s <= NOTICE_S;
    let changes: Vec<String> = coming(w).iter().filter(is_near).map(words).collect();
    (!changes.is_empty()).then(|| Warning::CaChanges { changes: changes.join(", and ") })
}

/// When the next announcement begins or ends.
pub(crate) fn note_changes_s(w: &World) -> Option<u64> {
    let all = coming(w).into_iter().flat_map(|change| [change.at_s.saturating_sub(NOTICE_S), change.at_s]);
    all.filter(|at_s| *at_s > w.now_s).min()
}

/// Until when the members admit this certificate. They keep an earlier client CA only for the sake of people.
pub fn admitted_until(w: &World, leaf: &Certificate, holder: Holder) -> End {
    let own = End::new(leaf.not_after_s, Cause::Lifetime);
    if w.peers.access.retired.has_issued(leaf) {
        return own.min(End { at_s: w.now_s, cause: Cause::ClientCaChange });
    }
    if matches!(holder, Holder::Person | Holder::EtcdClient) {
        return own;
    }
    if generation(leaf).is_none() {
        let drop = migration::drop_s(w).map(|at_s| End { at_s, cause: Cause::ServerCaDrop });
        return drop.into_iter().chain(end_of_server_ca(w, leaf)).fold(own, End::min);
    }
    let Some(change) = client_ca_change(w) else { return own };
    let is_current = w.peers.access.authorities.as_ref().is_some_and(|cas| cas.anchor().has_issued(leaf));
    own.min(if is_current { change } else { End { at_s: w.now_s, ..change } })
}

/// When the server CA that has issued this certificate expires, or an intermediate CA if that is earlier.
fn end_of_server_ca(w: &World, leaf: &Certificate) -> Option<End> {
    let trusted = &w.host.tls.certificates.as_ref()?.trusted;
    let pairs = w.peers.server_ca_record.consumers.values().chain(w.host.shared_pair());
    let mut chains = pairs.map(|pair| pair.certificate.clone());
    let chain =
        chains.find(|pem| Certificate::leaf(pem).as_ref() == Some(leaf)).unwrap_or_else(|| leaf.to_pem());
    let intermediates = Certificate::parse_chain(&chain).ok()?.into_iter().skip(1).map(|ca| ca.not_after_s);
    // A renewed CA can have the key of its predecessor, and then the later one counts.
    let root_s = tls::issuers(&chain, trusted).certificates().iter().map(|ca| ca.not_after_s).max();
    Some(End::new(intermediates.chain(root_s).min()?, Cause::ServerCaLifetime))
}

/// Until when this certificate (PEM) works together with a copy of this unit's `ca.crt`; `None` if one of them cannot
/// be read.
pub fn packed_until(w: &World, certificate: &str, holder: Holder) -> Option<End> {
    let leaf = Certificate::leaf(certificate)?;
    let goal = server_cas(w)?;
    let lacks_ca = !w.host.tls.certificates.as_ref()?.trusted.contains_all(&goal);
    let is_of_old_ca = generation(&leaf).is_none() && is_superseded(w, certificate);
    if lacks_ca || is_of_old_ca {
        return Some(End { at_s: w.now_s, cause: Cause::ServerCaChange });
    }
    let end = |ca: &Certificate| match w.server_ca.is_internal() {
        true => End::new(ca.due_s(), Cause::ServerCaChange),
        false => End::new(ca.not_after_s, Cause::ServerCaLifetime),
    };
    goal.certificates().iter().map(end).chain([admitted_until(w, &leaf, holder)]).min()
}

/// The CAs by which clients recognize the members once any change that is under way is over.
pub(crate) fn server_cas(w: &World) -> Option<Bundle> {
    if let Some(ca) = internal_ca(w) {
        return Bundle::parse(&ca.to_pem()).ok();
    }
    match &w.server_ca.answer {
        ServerCaReply::Usable(new) => {
            Some(tls::issuers(&new.server_certificate, &Bundle::parse(&new.ca).ok()?))
        }
        _ => Some(w.host.tls.certificates.as_ref()?.issuers.clone()),
    }
}

/// Whether the authority no longer hands out the CA that has signed this certificate.
fn is_superseded(w: &World, certificate: &str) -> bool {
    let ServerCaReply::Usable(new) = &w.server_ca.answer else { return false };
    Bundle::parse(&new.ca).is_ok_and(|cas| tls::issuers(certificate, &cas) == Bundle::default())
}
