//! Packed credentials have a copy of the server CA that no relation updates. If a related authority renews that CA
//! unasked, each member keeps its old certificate for as long as it safely can, and says until when. Credentials that
//! are packed meanwhile have both CAs.
//!
//! A change that an operator has caused gets no notice: it may be the answer to a stolen key.

use etcd_charm_ports::times;
use etcd_charm_ports::tls::Certificate;

use super::ca_rotation::{has_same_ca, pending};
use super::server_ca_progress::is_switching;
use crate::decide::trust::delay::Delay;
use crate::reason::Warning;
use crate::relations::Changes;
use crate::relations::ca_trust::UnitTrust;
use crate::relations::certificates::Pair;
use crate::relations::csr::CsrReplies;
use crate::world::World;

/// When the last shared pair that was packed expires (Unix time, in seconds). Every unit repeats what the others know,
/// since the one that packed it may be removed.
pub(super) fn packed_until_s(w: &World) -> Option<u64> {
    let of_others = w.peers.all().filter_map(|peer| peer.trust.packed_until_s).max();
    of_others.max(UnitTrust::read(&w.peers.own).packed_until_s)
}

/// What a unit writes to its peer databag when it packs the shared pair. A person's pair is in the access list.
pub fn record_packed(w: &World, pair: &Pair) -> Changes {
    let ends_s = Certificate::leaf(&pair.certificate).and_then(|leaf| u64::try_from(leaf.not_after_s).ok());
    UnitTrust { packed_until_s: ends_s.max(packed_until_s(w)), ..UnitTrust::default() }.write()
}

/// Whether a quiet renewal of the CA would get a notice.
pub(super) fn is_owed(w: &World) -> bool {
    let signs_requests = !w.server_ca.is_internal() && matches!(w.server_ca.signed, CsrReplies::Said(_));
    let is_requested = is_switching(w) || (w.is_rotating() && w.rotates_server_key());
    if Delay::is_waived(w) || !signs_requests || is_requested {
        return false;
    }
    w.has_named_clients() || packed_until_s(w) > Some(w.now_s)
}

/// When the notice ends that this unit is giving (Unix time, in seconds). An authority that revokes signs the same key
/// again, and a machine with a new address cannot wait.
pub(crate) fn ends_s(w: &World) -> Option<u64> {
    let new = pending(w)?;
    let old = w.host.tls.credentials.as_ref()?;
    let (relation, _) = w.server_ca.relation.as_ref()?;
    let is_renewal =
        w.host.tls.request.as_ref()?.renews_on == Some(relation.tag()) && new.server_key != old.server_key;
    let keeps_ca = has_same_ca(
        &old.server_certificate,
        &new.server_certificate,
        &w.host.tls.certificates.as_ref()?.trusted,
    );
    let ends_s = w.host.issued_server()?.notice_ends_s();
    (is_renewal && !keeps_ca && !has_moved(w) && !is_revoked_meanwhile(w) && w.now_s < ends_s && is_owed(w))
        .then_some(ends_s)
}

/// Whether this unit has an address or a host name that its certificate lacks. Only `extra_sans` can wait.
fn has_moved(w: &World) -> bool {
    let leaf = w.host.tls.credentials.as_ref().and_then(|old| Certificate::leaf(&old.server_certificate));
    let (Some(leaf), Some(request), Ok(options)) = (leaf, &w.server_ca.request, &w.options) else {
        return false;
    };
    request.sans.iter().any(|name| !leaf.covers(name) && !options.extra_sans.contains(name))
}

/// Whether the authority has taken back the new CA for which the notice began, as it does when it revokes everything.
fn is_revoked_meanwhile(w: &World) -> bool {
    let Some(own) = &w.host.tls.certificates else { return false };
    let in_use_s = own.issuers.certificates().iter().map(|ca| ca.not_before_s).min();
    let gone = own.trusted.without(&w.server_ca.signed.cas());
    gone.certificates().iter().any(|ca| Some(ca.not_before_s) > in_use_s)
}

pub(crate) fn note(w: &World) -> Option<Warning> {
    Some(Warning::CaRenewed {
        until: times::deadline(ends_s(w)?),
        authority: w.server_ca.signer().to_owned(),
    })
}
