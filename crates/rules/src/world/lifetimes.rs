//! The lifetimes of the certificates in use. The status, `health`, `checkup` and the metrics all report from this list.
//!
//! Renewals do not depend on it: a provider that signs past the end of its intermediate CA would be asked again and
//! again.

use etcd_charm_ports::tls::{self, Bundle, Certificate, DAY_S, Validity};

/// What a certificate is used for. `Display` is its label in the metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub enum Role {
    /// A trusted CA that has signed a certificate in use.
    Ca,
    /// A CA between such a certificate and the trusted CA.
    #[strum(serialize = "ca")]
    Intermediate,
    /// The server's certificate.
    Server,
    /// The certificate with which the charm connects.
    Client,
    /// The shared client certificate from the server CA.
    Shared,
}

impl Role {
    /// Whether the certificate signs others.
    pub fn is_ca(self) -> bool {
        matches!(self, Role::Ca | Role::Intermediate)
    }
}

/// The lifetime of one certificate in use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CertificateLifetime {
    /// What the certificate is used for.
    pub role: Role,
    /// When it is valid.
    pub validity: Validity,
}

impl CertificateLifetime {
    /// Whole days until the certificate expires; negative if it has.
    pub fn days_left(&self, now_s: u64) -> i64 {
        self.validity.not_after_s.saturating_sub(tls::seconds(now_s)).div_euclid(DAY_S)
    }

    /// Whether the certificate is in the last sixth of its lifetime, which one that is renewed on time never reaches.
    pub fn is_overdue(&self, now_s: u64) -> bool {
        tls::seconds(now_s) >= self.validity.overdue_s()
    }
}

/// The lifetimes of these certificates (PEM, each followed by its chain) and of the CAs on which they depend. Of the
/// `trusted` CAs only their issuers count, because an earlier CA stays trusted for a while.
pub fn in_use(trusted: &Bundle, chains: &[(Role, &str)]) -> Vec<CertificateLifetime> {
    let mut all = Vec::new();
    for (role, pem) in chains {
        let mut add = |role, certificates: &[Certificate]| {
            all.extend(certificates.iter().map(|one| CertificateLifetime { role, validity: one.validity() }));
        };
        let issuers = tls::issuers(pem, trusted);
        add(Role::Ca, issuers.certificates());
        add(Role::Intermediate, &tls::intermediates(pem, &issuers));
        add(*role, Certificate::leaf(pem).as_slice());
    }
    all
}
