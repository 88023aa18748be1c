//! Certificates, parsed once. A [`Certificate`] always comes from valid DER, so its fields are reliable;
//! whether to trust it is another question.

use std::collections::BTreeSet;
use std::net::IpAddr;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use super::Validity;
use super::memo::{Memo, recall};
use crate::digest::{hex, sha256};

/// The object identifier of RSA keys.
pub(super) const RSA: &str = "1.2.840.113549.1.1.1";

/// Text that is not what was expected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PemError {
    /// It contains no certificate.
    #[error("cannot find a PEM certificate in it")]
    NoCertificate,
    /// Broken PEM, or no X.509 inside.
    #[error("cannot read the certificate: {0}")]
    BadCertificate(String),
    /// It contains no usable private key; encrypted keys are not supported.
    #[error("cannot read the private key: {0}")]
    BadKey(String),
    /// Key and certificate belong to different pairs.
    #[error("cannot use the key: it does not belong to the certificate")]
    WrongKey,
}

/// One X.509 certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificate {
    /// The common name, if there is one. Nothing is ever verified with it.
    pub common_name: Option<String>,
    /// The whole subject, as text.
    pub subject: String,
    /// The whole issuer, as text.
    pub issuer: String,
    /// DNS names for which it is valid, as written; may begin with `*.`.
    pub dns_names: Vec<String>,
    /// Addresses for which it is valid.
    pub addresses: Vec<IpAddr>,
    /// First second of validity, Unix time.
    pub not_before_s: i64,
    /// Last second of validity, Unix time.
    pub not_after_s: i64,
    /// A server may use it: extended key usage `serverAuth`, or none at all.
    pub for_servers: bool,
    /// A client may use it: extended key usage `clientAuth`, or none at all.
    pub for_clients: bool,
    /// It may sign other certificates.
    pub is_ca: bool,
    /// Its serial number, lower-case hexadecimal.
    pub serial: String,
    /// SHA-256 over the DER, lower-case hexadecimal.
    pub fingerprint: String,
    /// The subject's public key information, DER.
    pub public_key: Vec<u8>,
    /// Its key is RSA, which decides the cipher suites that a server can use with it.
    pub has_rsa_key: bool,
    pub(super) der: Vec<u8>,
}

impl Certificate {
    /// All certificates in `pem`, at least one, in their order: for a chain, the leaf first.
    pub fn parse_chain(pem: &str) -> Result<Vec<Certificate>, PemError> {
        thread_local!(static CHAINS: Memo<Vec<Certificate>> = Memo::default());
        let parsed =
            CertificateDer::pem_slice_iter(pem.as_bytes()).map(|der| Certificate::parse(&der.map_err(bad)?));
        let chain = recall(&CHAINS, &[pem], || parsed.collect())?;
        if chain.is_empty() { Err(PemError::NoCertificate) } else { Ok(chain) }
    }

    /// The first certificate in `pem`, if it can be read.
    pub fn leaf(pem: &str) -> Option<Certificate> {
        Certificate::parse_chain(pem).ok()?.into_iter().next()
    }

    fn parse(der: &[u8]) -> Result<Certificate, PemError> {
        let (_, x509) = X509Certificate::from_der(der).map_err(bad)?;
        let usage = x509.extended_key_usage().map_err(bad)?;
        let alternative = x509.subject_alternative_name().map_err(bad)?;
        let names = alternative.map(|extension| extension.value.general_names.as_slice()).unwrap_or_default();
        let dns = |name: &GeneralName<'_>| match name {
            GeneralName::DNSName(name) => Some((*name).to_owned()),
            _ => None,
        };
        let common_name = x509.subject().iter_common_name().next().and_then(|name| name.as_str().ok());
        Ok(Certificate {
            common_name: common_name.map(str::to_owned),
            subject: x509.subject().to_string(),
            issuer: x509.issuer().to_string(),
            dns_names: names.iter().filter_map(dns).collect(),
            addresses: names.iter().filter_map(address).collect(),
            not_before_s: x509.validity().not_before.timestamp(),
            not_after_s: x509.validity().not_after.timestamp(),
            for_servers: usage.as_ref().is_none_or(|usage| usage.value.server_auth),
            for_clients: usage.as_ref().is_none_or(|usage| usage.value.client_auth),
            is_ca: x509.is_ca(),
            serial: hex(x509.serial.to_bytes_be()),
            fingerprint: hex(sha256(der)),
            public_key: x509.public_key().raw.to_vec(),
            has_rsa_key: x509.public_key().algorithm.algorithm.to_id_string() == RSA,
            der: der.to_vec(),
        })
    }

    /// As PEM, with line feeds, ending with one.
    pub fn to_pem(&self) -> String {
        let config = pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF);
        pem::encode_config(&pem::Pem::new("CERTIFICATE", self.der.as_slice()), config)
    }

    /// Whether `now_s` is within its lifetime.
    pub fn is_valid(&self, now_s: i64) -> bool {
        (self.not_before_s..=self.not_after_s).contains(&now_s)
    }

    /// Whether two thirds of its lifetime are over: time to request the next one.
    pub fn is_due(&self, now_s: i64) -> bool {
        now_s >= self.due_s()
    }

    /// Its lifetime.
    pub fn validity(&self) -> Validity {
        Validity { not_before_s: self.not_before_s, not_after_s: self.not_after_s }
    }

    /// See [`Validity::due_s`].
    pub fn due_s(&self) -> i64 {
        self.validity().due_s()
    }

    /// See [`Validity::overdue_s`].
    pub fn overdue_s(&self) -> i64 {
        self.validity().overdue_s()
    }

    /// Its names and addresses as text, whichever of the two each is written as.
    pub fn names(&self) -> BTreeSet<String> {
        let addresses = self.addresses.iter().map(ToString::to_string);
        addresses.chain(self.dns_names.iter().map(|name| normal(name))).collect()
    }

    /// Whether a TLS library would accept it for this name or address.
    pub fn covers(&self, name: &str) -> bool {
        match name.parse::<IpAddr>() {
            Ok(address) => self.addresses.contains(&address),
            Err(_) => self.dns_names.iter().any(|pattern| matches(pattern, name)),
        }
    }
}

/// A canonical form for each name and address.
pub(super) fn normal(name: &str) -> String {
    name.parse::<std::net::IpAddr>().map_or_else(|_| name.to_ascii_lowercase(), |address| address.to_string())
}

fn bad(cause: impl ToString) -> PemError {
    PemError::BadCertificate(cause.to_string())
}

pub(super) fn address(name: &GeneralName<'_>) -> Option<IpAddr> {
    let GeneralName::IPAddress(bytes) = name else { return None };
    let v4 = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from)).ok()
}

/// An asterisk matches exactly one label.
fn matches(pattern: &str, name: &str) -> bool {
    let wild = pattern.strip_prefix("*.").zip(name.split_once('.'));
    pattern.eq_ignore_ascii_case(name)
        || wild.is_some_and(|(suffix, (label, rest))| !label.is_empty() && suffix.eq_ignore_ascii_case(rest))
}

/// Whether the key belongs to the first certificate of the chain: [`PemError::WrongKey`] if both can be read
/// but do not match. Supports RSA (PKCS#1, PKCS#8), ECDSA (SEC1, PKCS#8) and Ed25519 keys.
pub fn key_matches(certificate_pem: &str, key_pem: &str) -> Result<(), PemError> {
    thread_local!(static PAIRS: Memo<()> = Memo::default());
    recall(&PAIRS, &[certificate_pem, key_pem], || compare_keys(certificate_pem, key_pem))
}

fn compare_keys(certificate_pem: &str, key_pem: &str) -> Result<(), PemError> {
    if ["BEGIN ENCRYPTED PRIVATE KEY", "Proc-Type: 4,ENCRYPTED"].iter().any(|mark| key_pem.contains(mark)) {
        return Err(PemError::BadKey("it is encrypted with a passphrase".to_owned()));
    }
    let key = PrivateKeyDer::from_pem_slice(key_pem.as_bytes())
        .map_err(|error| PemError::BadKey(error.to_string()))?;
    let chain = Certificate::parse_chain(certificate_pem)?;
    let chain = chain.into_iter().map(|certificate| CertificateDer::from(certificate.der)).collect();
    match CertifiedKey::from_der(chain, key, &provider()) {
        Ok(_) => Ok(()),
        Err(rustls::Error::InconsistentKeys(_)) => Err(PemError::WrongKey),
        Err(error) => Err(PemError::BadKey(error.to_string())),
    }
}

/// A time in the form that certificates use.
pub fn seconds(time_s: u64) -> i64 {
    i64::try_from(time_s).unwrap_or(i64::MAX)
}

/// The cryptography behind every check here, and behind the charm's own connections.
#[expect(
    deprecated,
    reason = "ring lacks post-quantum key exchange, but etcd's client uses it anyway, and aws-lc would slow every build"
)]
pub fn provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Created with openssl only for these tests; valid for a hundred years.
    const PAIRS: [(&str, &str, &str); 5] = [
        ("RSA PKCS#1", include_str!("fixtures/rsa.crt"), include_str!("fixtures/rsa.pkcs1.key")),
        ("RSA PKCS#8", include_str!("fixtures/rsa.crt"), include_str!("fixtures/rsa.pkcs8.key")),
        ("ECDSA SEC1", include_str!("fixtures/ecdsa.crt"), include_str!("fixtures/ecdsa.sec1.key")),
        ("ECDSA PKCS#8", include_str!("fixtures/ecdsa.crt"), include_str!("fixtures/ecdsa.pkcs8.key")),
        ("Ed25519", include_str!("fixtures/ed25519.crt"), include_str!("fixtures/ed25519.key")),
    ];

    #[test]
    fn every_kind_of_key_is_matched_with_its_certificate() {
        for (kind, certificate, key) in PAIRS {
            assert_eq!(key_matches(certificate, key), Ok(()), "{kind}");
            for (other, other_certificate, _) in PAIRS.iter().filter(|(_, other, _)| *other != certificate) {
                assert_eq!(key_matches(other_certificate, key), Err(PemError::WrongKey), "{kind} {other}");
            }
        }
    }

    #[test]
    fn a_certificates_fields_are_parsed() {
        let [certificate] = &Certificate::parse_chain(PAIRS[0].1).unwrap()[..] else {
            panic!("there must be one certificate")
        };
        assert_eq!(certificate.common_name.as_deref(), Some("etcd/0"));
        assert_eq!(certificate.dns_names, ["etcd-0", "*.example.com"]);
        let addresses: [IpAddr; 2] = ["10.0.0.1".parse().unwrap(), "fd00::1".parse().unwrap()];
        assert_eq!(certificate.addresses, addresses);
        assert!(certificate.for_servers && certificate.for_clients && !certificate.is_ca);
        assert!(certificate.not_after_s - certificate.not_before_s >= 36_500 * 86_400);
        assert_eq!(certificate.fingerprint.len(), 64);
        assert_eq!(certificate.to_pem(), PAIRS[0].1);
    }

    #[test]
    fn usages_are_distinguished_and_none_means_both() {
        let usages = |pem: &str| {
            let certificate = &Certificate::parse_chain(pem).unwrap()[0];
            (certificate.for_servers, certificate.for_clients)
        };
        assert_eq!(usages(include_str!("fixtures/ecdsa.crt")), (false, true));
        assert_eq!(usages(include_str!("fixtures/ed25519.crt")), (true, true));
    }

    #[test]
    fn names_are_matched_by_the_rules_of_tls() {
        let certificate = &Certificate::parse_chain(PAIRS[0].1).unwrap()[0];
        for name in ["10.0.0.1", "fd00::1", "fd00:0:0:0:0:0:0:1", "etcd-0", "ETCD-0", "a.example.com"] {
            assert!(certificate.covers(name), "{name}");
        }
        for name in ["10.0.0.2", "etcd-1", "example.com", "a.b.example.com", ".example.com", "etcd/0", ""] {
            assert!(!certificate.covers(name), "{name}");
        }
    }

    #[test]
    fn text_that_is_not_a_certificate_or_key_is_reported() {
        assert_eq!(Certificate::parse_chain(""), Err(PemError::NoCertificate));
        assert_eq!(Certificate::parse_chain(PAIRS[0].2), Err(PemError::NoCertificate));
        let cut = &PAIRS[0].1[..200];
        assert!(matches!(Certificate::parse_chain(cut), Err(PemError::BadCertificate(_))));
        let nonsense = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        assert!(matches!(Certificate::parse_chain(nonsense), Err(PemError::BadCertificate(_))));
        for key in ["", "nonsense", include_str!("fixtures/encrypted.key")] {
            assert!(matches!(key_matches(PAIRS[0].1, key), Err(PemError::BadKey(_))), "{key}");
        }
    }
}
