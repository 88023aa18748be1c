//! When to warn about the certificates of named clients, which only an operator can renew. Pure.

use etcd_charm_ports::times;
use etcd_charm_ports::tls::{self, DAY_S, Validity};

use crate::relations::access::{Grant, Holder};
use crate::world::World;
use crate::world::limits::CERTIFICATE_WARNING_DAYS;

/// The longest lifetime of a person's certificate, in days: three years. A CA has more than that left when its
/// successor is created.
pub(super) const DAYS_MAX: i64 = 1095;
/// A certificate that was issued for at most this many days is meant to expire.
const TEMPORARY_DAYS: i64 = 30;
/// A certificate that nobody has renewed this many days after its expiry is no longer in use.
const ABANDONED_DAYS: i64 = 7;

/// The certificate of a named client that expires last.
#[derive(Debug)]
pub struct NamedCertificate {
    /// The client's name.
    pub name: String,
    /// The certificate's lifetime.
    pub validity: Validity,
    uses_password: bool,
}

impl NamedCertificate {
    fn of(grant: &Grant) -> Option<NamedCertificate> {
        let leaf = grant.leaf()?;
        // Earlier versions did not record the time, so their certificates all count as long-lived.
        let not_before_s = grant.issued_s.map_or(leaf.not_before_s, tls::seconds);
        let validity = Validity { not_before_s, not_after_s: leaf.not_after_s };
        Some(NamedCertificate { name: grant.name.clone(), validity, uses_password: grant.uses_password() })
    }

    fn lifetime_s(&self) -> i64 {
        self.validity.not_after_s - self.validity.not_before_s
    }

    fn due_after_s(&self) -> i64 {
        self.validity.not_after_s - (CERTIFICATE_WARNING_DAYS * DAY_S).min(self.lifetime_s() / 6)
    }

    /// Whether the certificate was issued for a short time on purpose.
    pub fn is_temporary(&self) -> bool {
        self.lifetime_s() / DAY_S <= TEMPORARY_DAYS
    }

    /// Such as `alice expires on 2027-03-31`.
    pub fn describe(&self, now_s: u64) -> String {
        let verb = if self.validity.not_after_s < tls::seconds(now_s) { "expired" } else { "expires" };
        format!("{} {verb} on {}", self.name, times::day(self.validity.not_after_s.unsigned_abs()))
    }

    /// The command that issues another certificate of the same kind and lifetime.
    pub fn renewal_command(&self, application: &str) -> String {
        let days = DAYS_MAX.min(self.lifetime_s() / DAY_S);
        let login = if self.uses_password { " password-login=true" } else { "" };
        format!(
            "juju run {application}/leader package-client-credentials name={} days={days}{login}",
            self.name
        )
    }
}

/// Whether a named client's certificate expired so long ago that it is no longer reported.
pub fn is_abandoned(validity: &Validity, now_s: u64) -> bool {
    tls::seconds(now_s) - validity.not_after_s > ABANDONED_DAYS * DAY_S
}

/// The certificates of all named clients that are not revoked, in order of expiry.
pub fn all(w: &World) -> Vec<NamedCertificate> {
    let grants = w.peers.access.grants.values().filter(|grant| grant.holder == Holder::Person);
    let mut all = Vec::from_iter(grants.filter_map(NamedCertificate::of));
    all.sort_by_key(|certificate| certificate.validity.not_after_s);
    all
}

/// The certificates that need renewal, by the same thresholds as the alert.
pub fn due(w: &World) -> Vec<NamedCertificate> {
    let is_due = |certificate: &NamedCertificate| {
        certificate.due_after_s() < tls::seconds(w.now_s)
            && !certificate.is_temporary()
            && !is_abandoned(&certificate.validity, w.now_s)
    };
    all(w).into_iter().filter(is_due).collect()
}

/// When the warning about a certificate next begins, changes or ends (Unix time, in seconds).
pub(crate) fn warning_changes_s(w: &World) -> Option<u64> {
    let lasting = all(w).into_iter().filter(|certificate| !certificate.is_temporary());
    let thresholds = lasting.flat_map(|certificate| {
        let expiry_s = certificate.validity.not_after_s;
        [certificate.due_after_s(), expiry_s, expiry_s + ABANDONED_DAYS * DAY_S]
    });
    thresholds.filter_map(|last_s| u64::try_from(last_s + 1).ok()).filter(|at_s| *at_s > w.now_s).min()
}
