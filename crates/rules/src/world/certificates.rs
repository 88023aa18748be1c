//! Facts about the certificates on this machine, and when they expire.

use std::collections::BTreeSet;
use std::net::IpAddr;

use etcd_charm_ports::tls::{self, Bundle, Certificate, seconds};

use super::Credentials;
use super::lifetimes::{self, CertificateLifetime, Role};

/// Facts about the certificates on this machine, as far as they can be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InstalledCertificates {
    /// The CAs that etcd trusts, sorted by fingerprint.
    pub trusted: Bundle,
    /// Those that signed the server's and the client's certificate.
    pub issuers: Bundle,
    /// The same for each of the two. They differ during a change of CA.
    pub issuers_of_each: Vec<Bundle>,
    /// The addresses that the server's certificate covers.
    pub addresses: BTreeSet<IpAddr>,
    /// When the first of the two certificates expires (Unix time, in seconds).
    pub not_after_s: u64,
    /// When the first of the two is due (Unix time, in seconds).
    pub due_s: u64,
    /// The lifetimes of the two certificates and of their CAs, for reports.
    pub lifetimes: Vec<CertificateLifetime>,
}

impl InstalledCertificates {
    /// The facts about these files; `None` if they contain no certificates.
    pub fn of(files: &Credentials) -> Option<InstalledCertificates> {
        InstalledCertificates::read(&files.ca, &files.leaves())
    }

    /// From PEM: the trusted CAs, and the leaf certificates with their chains, the server's first; `None` if
    /// something is not a certificate.
    pub fn read(cas: &str, leaves: &[&str]) -> Option<InstalledCertificates> {
        let trusted = Bundle::parse(cas).ok()?.sorted();
        let own = leaves.iter().map(|pem| Certificate::leaf(pem)).collect::<Option<Vec<_>>>()?;
        let issuers = Vec::from_iter(leaves.iter().map(|leaf| tls::issuers(leaf, &trusted)));
        let earliest = |time: fn(&Certificate) -> i64| {
            own.iter().map(time).min().and_then(|time_s| u64::try_from(time_s).ok()).unwrap_or(0)
        };
        let chains = Vec::from_iter([Role::Server, Role::Shared].into_iter().zip(leaves.iter().copied()));
        Some(InstalledCertificates {
            issuers: issuers.iter().fold(Bundle::default(), |all, more| all.union(more)).sorted(),
            issuers_of_each: issuers,
            addresses: own
                .first()
                .map(|server| server.addresses.iter().copied().collect())
                .unwrap_or_default(),
            not_after_s: earliest(|certificate| certificate.not_after_s),
            due_s: earliest(Certificate::due_s),
            lifetimes: lifetimes::in_use(&trusted, &chains),
            trusted,
        })
    }

    /// Whether nobody accepts them at this time: one of the two or an intermediate CA has expired, or no CA that signed
    /// them is valid.
    pub fn are_useless(&self, now_s: u64) -> bool {
        let is_signed = !are_all_invalid(&self.issuers, now_s);
        let is_chain_broken =
            self.days_left(now_s, |one| one.role == Role::Intermediate).is_some_and(|days| days < 0);
        self.not_after_s < now_s || !is_signed || is_chain_broken
    }

    /// Whether one of the two has no valid CA at this time, even if the other has.
    pub fn is_either_without_valid_ca(&self, now_s: u64) -> bool {
        self.issuers_of_each.iter().any(|issuers| are_all_invalid(issuers, now_s))
    }

    /// Whole days until the first of the certificates that `counts` selects expires; negative if one has.
    pub fn days_left(&self, now_s: u64, counts: impl Fn(&CertificateLifetime) -> bool) -> Option<i64> {
        self.lifetimes.iter().filter(|one| counts(one)).map(|one| one.days_left(now_s)).min()
    }
}

/// Whether there are CAs, and none of them is valid at this time.
fn are_all_invalid(issuers: &Bundle, now_s: u64) -> bool {
    let cas = issuers.certificates();
    !cas.is_empty() && !cas.iter().any(|one| one.is_valid(seconds(now_s)))
}
