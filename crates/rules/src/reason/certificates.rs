//! Reasons about certificates.

use super::phrases::AGAIN;
use super::table::reasons;
use crate::world::Unread;

reasons! {
    /// Why this unit, or a client, lacks the certificates that it should have.
    pub enum CertificateReason;

    NoAuthority
        Blocked: "Missing relation to certificate authority.",
        meaning: "etcd does not start without certificates; a running etcd keeps running",
        remedy: "`juju config etcd certificate_authority=internal`, or [relate an \
            authority](../how-to/certificates.md#a-related-authority)";
    RelationUnread { unread: Unread = "relation certificates:1 cannot be read: …" }
        Blocked: "No TLS certificates: {unread}",
        meaning: "Juju returns no data for the relation to the authority, and this unit has no certificates \
            yet",
        remedy: "the command in the status, then relate an authority again";
    Requested { authority: String = "easyrsa" }
        Waiting: "Requesting TLS certificates from {authority}",
        meaning: "the authority has not answered yet. With `certificate_authority=internal` it is `the \
            application's leader`, which has not signed yet",
        remedy: "if it lasts, check the authority's status and log, or the leader's status. Vault needs [two \
            options](../how-to/certificates.md#vault)";
    Incomplete { authority: String = "easyrsa", what: String = "the client certificate" }
        Waiting: "Requesting TLS certificates from {authority}: waiting for {what}",
        meaning: "the authority has sent only part of its answer",
        remedy: "if it lasts, check the authority's unit";
    RequestFailed { authority: String = "easyrsa", error: String }
        Waiting: "Requesting TLS certificates from {authority}: {error}",
        meaning: "this unit could not create its key or its request",
        remedy: "fix the cause; every hook retries";
    NewAddress { authority: String = "easyrsa", address: String = "10.0.0.9" }
        Waiting: "Requesting TLS certificates from {authority} for the address {address}",
        meaning: "the machine has a new address, which other members can use once the certificate covers \
            it",
        remedy: "nothing; if it lasts, check the authority's unit";
    NotRenewed {
        within: String = "7 days",
        authority: String = "vault",
        remedy: String = "have it issue new ones, or run juju config etcd certificate_authority=internal"
    }
        Blocked: "Certificates expire within {within} and {authority} has not renewed them: {remedy}",
        meaning: "etcd still serves, but will stop doing so: the authority has not answered the request for \
            a renewal, or its own CA is about to expire",
        remedy: "[get them renewed](../how-to/certificates.md#renewal)";
    Expired { what: &'static str = "have expired", why: String }
        Blocked: "This unit's certificates {what}, so nobody accepts them (check its clock too): {why}",
        meaning: "members and clients reject the unit, and its data is unharmed. The same holds for \
            certificates that `are not valid yet`. What prevents new certificates follows",
        remedy: "get the authority working again, or [change \
            it](../how-to/certificates.md#change-the-authority); etcd then continues by itself";
    NotSigned { error: String }
        Blocked: "The internal CA: {error}",
        meaning: "the leader cannot sign, so no unit can join and no certificate is renewed; etcd keeps \
            running",
        remedy: "follow the status. If the authority's key is lost, [change to another \
            one](../how-to/certificates.md#change-the-authority), and back if you like";
    NotShared { error: String }
        Blocked: "Clients' certificates: {error}",
        meaning: "the leader cannot share them, or cannot delete its internal authority after a change to \
            another one; the reason follows",
        remedy: "follow the status; every hook retries";
    Unusable { authority: String = "easyrsa", why: String }
        Blocked: "Certificate from {authority} cannot be used: {why}; {AGAIN}",
        meaning: "the authority's answer is unusable",
        remedy: "fix the authority";
    Rejected {
        authority: String = "vault",
        what: String = "the certificate request of etcd/0: DOMAIN_NOT_ALLOWED (102): …"
    }
        Blocked: "{authority} rejected {what}; correct the authority's settings, or extra_sans",
        meaning: "the authority's own code and message follow. If the status names `the client \"…\"`, that \
            client keeps another certificate. If it says `rejected IP addresses in certificates`, the \
            authority signs no IP addresses, and etcd's members need them",
        remedy: "allow the name or address at the authority; a name in `extra_sans` can also be removed there";
    Withdrawn { authority: String = "vault", whose: String = "the server" }
        Blocked: "{authority} withdrew the certificate of {whose}, which stays in use until replaced: remove \
            the relation to {authority}, and relate it again",
        meaning: "the authority has withdrawn or revoked a certificate in use here, or a client's if the \
            status names one. It stays in use until it is replaced",
        remedy: "[certificates](../how-to/certificates.md#when-the-authority-revokes-a-certificate)";
    AwaitsTrust { name: String = "etcd1" }
        Waiting: "Changing the CA: waiting until {name} trusts the new CA",
        meaning: "another authority takes over in three rounds: all members trust it, all use it, the old \
            one is dropped",
        remedy: "nothing; if that unit is down, start it or remove it";
    AwaitsUse { name: String = "etcd1" }
        Waiting: "Changing the CA: waiting until {name} uses the new CA",
        meaning: "all members trust the new CA, and that one has yet to switch to its certificate",
        remedy: "nothing; if that unit is down, start it or remove it";
    ClientsLoading { until: String = "2026-03-14 09:30:00 UTC", what: String = "the new CA" }
        Waiting: "Changing the CA: clients have until {until} to load {what}; the next check after that \
            continues",
        meaning: "related applications get the time in `ca_change_delay` twice: for `the new CA`, and then \
            for `their new certificates`. etcd serves as usual",
        remedy: "restart clients that read their files only once, such as [Kubernetes' API \
            servers](../how-to/kubernetes.md#when-to-restart-api-servers). Change `ca_change_delay` to give \
            them more time, or less";
}
