//! etcd never runs without TLS, so credentials come before membership.
//!
//! This module covers the first start; [`ca_rotation`] covers changes under a running server.

pub(crate) mod ca_rotation;
pub mod client_certificates;
mod client_time;
pub(crate) mod created_pairs;
pub(crate) mod deadlines;
pub(crate) mod extra_names;
pub mod internal_authority;
pub mod notice;
pub(crate) mod own_request;
pub(crate) mod related_authority;
pub(crate) mod server_ca_progress;

use crate::decide::Next;
use crate::decide::advice::wording;
use crate::reason::{CertificateReason, Reason};
use crate::relations::changes;
use crate::relations::csr::CsrReplies;
use crate::step::{Step, StepKind};
use crate::world::limits::CERTIFICATE_LAST_DAYS;
use crate::world::{Credentials, InstalledCertificates, ServerCaReply, Unread, World, clock};

/// Gets this unit its certificates from the server CA, and follows their renewal and a change of that CA.
pub(crate) fn obtain_or_renew(w: &World) -> Option<Next> {
    // Without a certificate nothing can continue; with one, nothing else has to wait for its replacement.
    let is_due = |step: &Step| w.host.tls.credentials.is_none() || w.attempts.failed(step.kind()).is_none();
    let own = internal_authority::prepare_and_sign(w).filter(is_due).map(Next::Do);
    own.or_else(|| related_authority::make_requests(w)).or_else(|| take(w))
}

fn take(w: &World) -> Option<Next> {
    match (&w.host.tls.credentials, &w.server_ca.answer) {
        // Files that contain no certificates are useless.
        (files, ServerCaReply::Usable(new)) if files.is_none() || w.host.tls.certificates.is_none() => {
            // The others may be changing their authority right now.
            let ca = ca_rotation::needed(w).to_pem();
            Some(Next::Do(Step::WriteCredentials(Credentials { ca, ..new.clone() })))
        }
        (Some(_), _) => ca_rotation::rotate(w),
        (None, _) => Some(Next::Done(trouble(w).unwrap_or_else(|| asking(w)))),
    }
}

/// Problems with the authority, whether or not etcd is running already.
pub(crate) fn trouble(w: &World) -> Option<Reason> {
    if clock::is_behind_others(w) {
        return Some(CertificateReason::ClockBehind.into());
    }
    let authority = match &w.server_ca.relation {
        _ if w.server_ca.is_internal() => "the internal CA",
        Some((_, authority)) => authority,
        None if w.is_new_unit() => return Some(CertificateReason::RelationsUnknown.into()),
        None => {
            return Some(
                CertificateReason::NoAuthority { application: w.unit.application().to_owned() }.into(),
            );
        }
    };
    match &w.server_ca.answer {
        // Reported in addition to the healthy status: etcd keeps running with what it has.
        ServerCaReply::Refused(_) if unread(w).is_some() => None,
        // The authority has had no time to answer the current request.
        ServerCaReply::Refused(_) if is_news(w) || created_pairs::answer_due_s(w).is_some() => None,
        ServerCaReply::Refused(why) => {
            Some(CertificateReason::Unusable { authority: authority.to_owned(), why: why.to_string() }.into())
        }
        ServerCaReply::Usable(_) => rejected(w, authority).or_else(|| {
            let failure = ca_rotation::failure(w)?;
            not_renewed(w).or(Some(failure))
        }),
        ServerCaReply::Nothing | ServerCaReply::Incomplete(_) => rejected(w, authority),
    }
}

/// What a related authority has withdrawn, or does not sign. Certificates in use stay: etcd does not ask the
/// authority whether they have been revoked.
fn rejected(w: &World, authority: &str) -> Option<Reason> {
    if w.server_ca.is_internal() {
        return None;
    }
    if let Some(whose) = related_authority::withdrawn(w) {
        return Some(CertificateReason::Withdrawn { authority: authority.to_owned(), whose }.into());
    }
    let what = related_authority::refused(w)?;
    Some(CertificateReason::Rejected { authority: authority.to_owned(), what }.into())
}

/// With expired certificates members reach neither each other nor this charm, which looks like a lost quorum:
/// only new certificates help.
pub(crate) fn expired(w: &World) -> Option<Reason> {
    let certificates = w.host.tls.certificates.as_ref()?;
    if !certificates.are_useless(w.now_s) && !certificates.is_either_without_valid_ca(w.now_s) {
        return None;
    }
    let has_expired = certificates.days_left(w.now_s, |_| true).is_some_and(|days| days < 0);
    let what = if has_expired { "have expired" } else { "are not valid yet" };
    let awaited = || format!("waiting for new ones from {}", w.server_ca.signer());
    let cause = trouble(w).or_else(|| ca_rotation::awaited(w).map(Reason::from));
    let why = cause.map_or_else(awaited, |cause| cause.to_string());
    Some(CertificateReason::Expired { what, why }.into())
}

/// The last days of a certificate or CA in use whose renewal has not happened.
pub(crate) fn not_renewed(w: &World) -> Option<Reason> {
    // An outdated member takes no new certificates.
    let successors =
        if w.is_outdated() { None } else { ca_rotation::pending(w).and_then(InstalledCertificates::of) };
    let own = successors.as_ref().or(w.host.tls.certificates.as_ref())?;
    let days = own.days_left(w.now_s, |one| one.is_overdue(w.now_s))?;
    let when = match days {
        ..0 => "have expired".to_owned(),
        0 => "expire within a day".to_owned(),
        _ => format!("expire within {} days", days + 1),
    };
    let (authority, application) = (w.server_ca.signer().to_owned(), w.unit.application());
    let remedy = if w.is_outdated() {
        "upgrade etcd to 3.4 now (set channel to each minor version in turn); the charm can request new \
         certificates only after that"
            .to_owned()
    } else if w.server_ca.is_internal() {
        "check the leader's status".to_owned()
    } else {
        format!(
            "make it issue new certificates, or run juju config {application} certificate_authority=internal"
        )
    };
    (days < CERTIFICATE_LAST_DAYS).then(|| CertificateReason::NotRenewed { when, authority, remedy }.into())
}

/// The related authority, if it is in use and cannot be read.
fn unread(w: &World) -> Option<&Unread> {
    w.why_unread("certificates").filter(|_| !w.server_ca.is_internal())
}

/// An authority of the older protocol has not seen this unit's current request yet.
fn is_news(w: &World) -> bool {
    let asked = created_pairs::requests(w).filter(|_| w.server_ca.signed == CsrReplies::Silent);
    asked.is_some_and(|requests| !changes(&w.server_ca.published, &requests).is_empty())
}

fn asking(w: &World) -> Reason {
    if let Err(errors) = &w.options {
        // Nothing is requested with invalid options.
        return wording::wrong_options(errors);
    }
    if let Some(unread) = unread(w) {
        return CertificateReason::RelationUnread { unread: unread.clone() }.into();
    }
    let authority = w.server_ca.signer().to_owned();
    Reason::Certificate(match (w.attempts.failed(StepKind::MakeRequest), &w.server_ca.answer) {
        (Some(error), _) => CertificateReason::RequestFailed { authority, error: error.to_owned() },
        (None, ServerCaReply::Incomplete(what)) => {
            CertificateReason::Incomplete { authority, what: what.to_string() }
        }
        (None, _) => CertificateReason::Requested { authority },
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::Options;
    use crate::rig::worlds::{done, ready, set_lifetime, settled, three};
    use crate::world::lifetimes::Role;
    use crate::world::{Membership, OwnServer};

    #[test]
    fn an_unreadable_authority_is_reported_and_removes_nothing() {
        let why = "permission denied".to_owned();
        let unread = |mut w: World| {
            w.server_ca.answer = ServerCaReply::Refused("cannot use relation-get: permission denied".into());
            w.server_ca.signed = CsrReplies::Unreadable("permission denied".into());
            w.unread = vec![Unread { relation: "certificates:1".parse().unwrap(), why: why.clone() }];
            w
        };
        let told = "relation certificates:1 cannot be read: permission denied; if its other side is gone: juju remove-relation 1 --force";
        let mut w = unread(ready(0));
        w.host.tls.credentials = None;
        assert_eq!(done(crate::decide::next(&w)).to_string(), format!("blocked No TLS certificates: {told}"));
        let w = unread(settled(0, &three()));
        assert_eq!(
            done(crate::decide::next(&w)).to_string(),
            format!("active Healthy with 3 known peers ({told})")
        );
    }

    /// The authority's application is down, or was removed.
    #[test]
    fn expired_certificates_are_not_reported_as_a_lost_quorum() {
        let mut w = settled(0, &three());
        w.etcd.own_server = OwnServer::Silent("certificate expired".into());
        w.etcd.membership = Membership::Unconfirmed { cause: "no answer".into(), last_known: vec![] };
        let told = |w: &World| done(crate::decide::next(w)).to_string();
        assert!(told(&w).contains("recover-quorum"), "{}", told(&w));
        set_lifetime(&mut w, Role::Server, -86_400..-1);
        w.server_ca.answer = ServerCaReply::Nothing;
        let expired =
            "blocked This unit's certificates have expired, so nobody accepts them (check its clock too): ";
        assert_eq!(told(&w), format!("{expired}waiting for new ones from easyrsa"));
        w.server_ca.relation = None;
        assert!(told(&w).starts_with(&format!("{expired}Missing relation to certificate authority.")));
        (w.etcd.membership, w.peers.units) = (Membership::NobodyToAsk, Default::default());
        assert!(told(&w).starts_with(expired), "a single member: {}", told(&w));
    }

    #[test]
    fn certificates_that_nobody_has_renewed_block_the_unit_in_their_last_week() {
        let mut w = settled(0, &three());
        let told = |w: &World| done(crate::decide::next(w)).to_string();
        set_lifetime(&mut w, Role::Server, -300 * 86_400..7 * 86_400);
        assert_eq!(
            told(&w),
            "active Healthy with 3 known peers (certificates expire in 7 days: check why their provider has not renewed them or its CA)"
        );
        w.now_s += 1;
        let blocked = "blocked Certificates expire within 7 days and easyrsa has not renewed them: make it \
            issue new certificates, or run juju config etcd certificate_authority=internal";
        assert_eq!(told(&w), blocked);
        let mut w = settled(0, &three());
        for (age_s, is_late) in [(1000, false), (100_000, true)] {
            set_lifetime(&mut w, Role::Ca, -age_s..1000);
            assert_eq!(not_renewed(&w).is_some_and(|why| why.to_string().contains("within a day")), is_late);
        }
    }

    #[test]
    fn with_invalid_options_no_unit_waits_for_an_authority() {
        let mut w = ready(0);
        w.host.tls.credentials = None;
        w.server_ca.answer = ServerCaReply::Nothing;
        let serde_json::Value::Object(values) = serde_json::json!({"port": 0}) else { panic!() };
        w.options = Options::parse(&values);
        let told = "blocked port: 0 is not a port; accepted: 1 to 65535";
        assert_eq!(done(crate::decide::next(&w)).to_string(), told);
    }
}
