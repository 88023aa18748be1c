//! New keys, and signing requests for them.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, ensure};
use rcgen::{CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, KeyPair};
use x509_parser::certification_request::X509CertificationRequest;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::prelude::FromDer as _;

use super::certificate::{RSA, address, normal};
use super::shows_only;

/// The maximum length of a common name in X.520.
pub const COMMON_NAME_CHARACTERS: usize = 64;
const CANNOT_CREATE: &str = "cannot create the signing request";

/// The algorithm of a key that a unit creates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyKind {
    /// P-256, which takes no time to create.
    Ecdsa,
    /// 2048 bits, which every authority signs.
    Rsa,
}

/// A key, and the request for its certificate.
#[derive(Clone, PartialEq, Eq)]
pub struct Request {
    /// PKCS#8 PEM.
    pub key_pem: String,
    /// PKCS#10 PEM. Creating it again may give a different text.
    pub csr_pem: String,
}

shows_only!(Request, csr_pem);

impl Request {
    /// A new ECDSA key, and a request for these names and addresses.
    pub fn new(common_name: &str, sans: &[String]) -> Result<Request> {
        Request::signed(&new_key().context(CANNOT_CREATE)?, common_name, sans)
    }

    /// The same for an existing key (PKCS#8 PEM).
    pub fn for_key(key_pem: &str, common_name: &str, sans: &[String]) -> Result<Request> {
        Request::signed(&KeyPair::from_pem(key_pem).context(CANNOT_CREATE)?, common_name, sans)
    }

    fn signed(key: &KeyPair, common_name: &str, sans: &[String]) -> Result<Request> {
        let mut params = params(common_name, sans)?;
        params.extended_key_usages = usages(sans);
        let csr = params.serialize_request(key).and_then(|csr| csr.pem()).context(CANNOT_CREATE)?;
        Ok(Request { key_pem: key.serialize_pem(), csr_pem: csr })
    }
}

/// An ECDSA key on P-256. The library's default is P-384, with which every handshake and check takes many times as long.
pub(super) fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}

/// A certificate with `sans` is a server's, with which some versions of etcd also connect. Any other is a client's.
pub(super) fn usages(sans: &[String]) -> Vec<ExtendedKeyUsagePurpose> {
    let serves = (!sans.is_empty()).then_some(ExtendedKeyUsagePurpose::ServerAuth);
    serves.into_iter().chain([ExtendedKeyUsagePurpose::ClientAuth]).collect()
}

/// What requests and certificates have in common: the names.
pub(super) fn params(common_name: &str, sans: &[String]) -> Result<CertificateParams> {
    let is_usual = (1..=COMMON_NAME_CHARACTERS).contains(&common_name.chars().count());
    ensure!(is_usual, "cannot use {common_name:?} as a common name; accepted: 1 to 64 characters");
    let mut params = CertificateParams::new(sans.to_vec()).context(CANNOT_CREATE)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    Ok(params)
}

/// What a signing request asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Asked {
    /// The subject's common name.
    pub common_name: String,
    /// Names and addresses.
    pub sans: Vec<String>,
    /// The subject's public key information, DER.
    pub public_key: Vec<u8>,
    /// That key's algorithm.
    pub key: KeyKind,
}

impl Asked {
    /// Whether it has exactly these names, in any order.
    pub fn is_for(&self, common_name: &str, sans: &[String]) -> bool {
        let set = |names: &[String]| names.iter().map(|name| normal(name)).collect::<BTreeSet<_>>();
        self.common_name == common_name && set(&self.sans) == set(sans)
    }
}

/// Parses a request (PKCS#10 PEM); `None` if it is invalid.
pub fn asked(csr_pem: &str) -> Option<Asked> {
    let der = pem::parse(csr_pem).ok()?.into_contents();
    let (_, csr) = X509CertificationRequest::from_der(&der).ok()?;
    let info = &csr.certification_request_info;
    let common_name = info.subject.iter_common_name().next()?.as_str().ok()?.to_owned();
    let alternative =
        csr.requested_extensions().into_iter().flatten().find_map(|extension| match extension {
            ParsedExtension::SubjectAlternativeName(names) => Some(names),
            _ => None,
        });
    let text = |name: &GeneralName<'_>| match name {
        GeneralName::DNSName(dns) => Some(normal(dns)),
        other => address(other).map(|address| address.to_string()),
    };
    let is_rsa = info.subject_pki.algorithm.algorithm.to_id_string() == RSA;
    Some(Asked {
        key: if is_rsa { KeyKind::Rsa } else { KeyKind::Ecdsa },
        common_name,
        sans: alternative.into_iter().flat_map(|names| &names.general_names).filter_map(text).collect(),
        public_key: info.subject_pki.raw.to_vec(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sans(names: &[&str]) -> Vec<String> {
        names.iter().map(|&name| name.to_owned()).collect()
    }

    #[test]
    fn a_request_asks_for_what_was_given() {
        let names = sans(&["10.0.0.1", "fd00::1", "etcd-0"]);
        let request = Request::new("etcd/0", &names).unwrap();
        assert!(request.csr_pem.starts_with("-----BEGIN CERTIFICATE REQUEST-----\n"));
        let asked = asked(&request.csr_pem).unwrap();
        assert!(asked.is_for("etcd/0", &sans(&["ETCD-0", "fd00:0::1", "10.0.0.1", "10.0.0.1"])));
        assert!(!asked.is_for("etcd/1", &names));
        assert!(!asked.is_for("etcd/0", &names[..2]));
        let client = Request::new("client", &[]).unwrap();
        assert!(super::asked(&client.csr_pem).unwrap().is_for("client", &[]));
    }

    #[test]
    fn invalid_names_are_rejected() {
        let why = |name: &str, sans: &[String]| Request::new(name, sans).unwrap_err().to_string();
        assert!(why("", &[]).ends_with("as a common name; accepted: 1 to 64 characters"));
        assert!(why(&"x".repeat(65), &[]).ends_with("as a common name; accepted: 1 to 64 characters"));
        assert_eq!(why("a", &sans(&["ümlaut"])), CANNOT_CREATE);
    }

    #[test]
    fn a_key_is_never_shown() {
        let request = Request::new("etcd/0", &[]).unwrap();
        assert!(!format!("{request:?}").contains("PRIVATE"));
    }
}
