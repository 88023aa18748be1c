//! Reasons about certificates.

use super::phrases::AGAIN;
use super::table::reasons;
use crate::world::Unread;

reasons! {
    /// Why this unit, or a client, lacks the certificates that it should have.
    pub enum CertificateReason;

    NoAuthority { application: String = "etcd" }
        Blocked: "Missing relation to certificate authority. Relate one, or run juju config {application} \
            certificate_authority=internal",
        short: "Missing relation to certificate authority",
        next: "run juju config {application} certificate_authority=internal",
        help: "etcd cannot start without certificates. If etcd is already running, it keeps running. The command \
            selects the charm's own CA. Alternatively, [relate a certificate \
            provider](../how-to/certificates.md#use-a-certificate-provider).";
    RelationsUnknown
        Waiting: "Waiting for Juju to show this unit's relations",
        help: "Juju shows a new unit its relations only after the `install` hook, so the unit cannot tell yet whether a \
            certificate provider is related.";
    RelationUnread { unread: Unread = "relation certificates:1 cannot be read: …" }
        Blocked: "No TLS certificates: {unread}",
        short: "No TLS certificates: the relation to the certificate provider cannot be read",
        help: "After the command in the status, relate a certificate provider again.";
    Requested { authority: String = "easyrsa" }
        Waiting: "Requesting TLS certificates from {authority}",
        help: "The certificate provider has not responded yet. With `certificate_authority=internal`, the status \
            names `the application's leader`, which has not signed the certificate yet. If the status persists, \
            check the provider's status and log, or the leader's status. Vault needs [two \
            options](../how-to/certificates.md#vault) to be set.";
    Incomplete { authority: String = "easyrsa", what: String = "the client certificate" }
        Waiting: "Requesting TLS certificates from {authority}: waiting for {what}",
        short: "Requesting TLS certificates from {authority}, which has sent only some"
            | "Requesting TLS certificates, some of which are still missing",
        help: "";
    RequestFailed { authority: String = "easyrsa", error: String }
        Waiting: "Requesting TLS certificates from {authority}: {error}",
        short: "Requesting TLS certificates from {authority} has failed",
        help: "This unit could not create its private key or its certificate signing request.";
    NewAddress { authority: String = "easyrsa", address: String = "10.0.0.9" }
        Waiting: "Requesting TLS certificates from {authority} for the address {address}",
        short: "Requesting TLS certificates for a new address",
        help: "The machine has a new address. Other members can use that address once the certificate includes it.";
    NotRenewed {
        when: String = "expire within 7 days",
        authority: String = "vault",
        remedy: String = "make it issue new certificates, or run juju config etcd certificate_authority=internal"
    }
        Blocked: "Certificates {when} and {authority} has not renewed them: {remedy}",
        short: "Certificates {when} and {authority} has not renewed them"
            | "Certificates {when} and were not renewed",
        help: "etcd is still serving, but clients and other members will reject this unit once its certificates \
            expire. Either the certificate provider has not responded to the renewal request, or its own CA \
            certificate is about to expire. [Renew the certificates](../how-to/certificates.md#renewal).";
    Expired { what: &'static str = "have expired", why: String }
        Blocked: "This unit's certificates {what}, so nobody accepts them (check its clock too): {why}",
        short: "This unit's certificates {what}, so nobody accepts them",
        next: "check its clock, and run the health action",
        help: "Other members and clients reject this unit, but its data is intact. The same applies to certificates \
            that `are not valid yet`, or whose CA has expired. The rest of the status says why the unit has no new certificates. Repair the \
            certificate provider, or [switch to another CA](../how-to/certificates.md#switch-to-another-ca). etcd \
            will then recover automatically.";
    ClockBehind
        Blocked: "This unit's clock seems far behind, because a CA appears to be from the future: check the clock",
        help: "The other members have not reported the same, so the charm keeps its CAs. Correct the clock. If it is \
            right, the CA was created with a wrong clock, and the leader will replace it once a majority of the \
            members has run a hook.";
    NotSigned { error: String }
        Blocked: "The internal CA: {error}",
        short: "The internal CA cannot issue certificates",
        help: "The leader cannot sign certificates, so no unit can join and no certificate can be renewed. etcd \
            keeps running. If the CA's private key is lost, [switch to another \
            CA](../how-to/certificates.md#switch-to-another-ca). You can switch back afterwards.";
    NotShared { error: String }
        Blocked: "Clients' certificates: {error}",
        short: "Clients' certificates cannot be issued or shared",
        help: "The leader cannot share the client certificates, or cannot delete the internal CA after a switch to \
            another CA.";
    Unusable { authority: String = "easyrsa", why: String }
        Blocked: "Certificate from {authority} cannot be used: {why}; {AGAIN}",
        short: "Certificate from {authority} cannot be used: {why}"
            | "Certificate from {authority} cannot be used",
        help: "Fix the certificate provider. If the certificate `does not cover` a name, the provider may not have \
            responded within ten minutes of a new request.";
    Rejected {
        authority: String = "vault",
        what: String = "the certificate request of etcd/0: DOMAIN_NOT_ALLOWED (102): …"
    }
        Blocked: "{authority} rejected {what}; correct the certificate provider's settings, or extra_sans",
        short: "{authority} rejected a certificate request",
        help: "If the status names `the client \"…\"`, only the request for that client was rejected, and the client \
            keeps using another certificate. If the status says `rejected IP addresses in certificates`, the \
            provider does not sign IP addresses, which etcd's members need. Allow the name or address in the \
            certificate provider. If the name comes from `extra_sans`, you can remove it from that option instead.";
    Withdrawn { authority: String = "vault", whose: String = "the server" }
        Blocked: "{authority} withdrew the certificate of {whose}, which stays in use until replaced: remove \
            the relation to {authority}, and relate it again",
        short: "{authority} withdrew the certificate of {whose}" | "{authority} withdrew a certificate",
        help: "The certificate provider has withdrawn or revoked a certificate. It is one of this unit's own \
            certificates, unless the status names a client. See [what to do about a revoked \
            certificate](../how-to/certificates.md#when-the-provider-revokes-a-certificate).";
}
