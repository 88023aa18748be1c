//! Sets of trusted CAs. No certificate is in a bundle twice, and the same operations give the same text:
//! existing certificates come first.

use super::certificate::{Certificate, PemError};
use crate::lists::distinct;

/// Trusted CAs in a stable order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Bundle {
    certificates: Vec<Certificate>,
}

impl Bundle {
    /// From PEM text, ignoring everything between the certificates.
    pub fn parse(pem: &str) -> Result<Bundle, PemError> {
        Certificate::parse_chain(pem).map(Bundle::from_iter)
    }

    /// This bundle, followed by what only `other` has.
    #[must_use]
    pub fn union(&self, other: &Bundle) -> Bundle {
        self.certificates.iter().chain(&other.certificates).cloned().collect()
    }

    /// The same, sorted by fingerprint, which gives everyone the same order.
    #[must_use]
    pub fn sorted(mut self) -> Bundle {
        self.certificates.sort_by(|one, other| one.fingerprint.cmp(&other.fingerprint));
        self
    }

    /// What `other` does not have.
    #[must_use]
    pub fn without(&self, other: &Bundle) -> Bundle {
        let kept = self.certificates.iter().filter(|certificate| !other.contains(certificate));
        Bundle { certificates: kept.cloned().collect() }
    }

    /// Compares the certificate itself, not its name.
    pub fn contains(&self, certificate: &Certificate) -> bool {
        self.certificates.iter().any(|own| own.fingerprint == certificate.fingerprint)
    }

    /// Whether every certificate of `other` is in this one.
    pub fn contains_all(&self, other: &Bundle) -> bool {
        other.certificates.iter().all(|certificate| self.contains(certificate))
    }

    /// The authorities.
    pub fn certificates(&self) -> &[Certificate] {
        &self.certificates
    }

    /// As PEM, ending with a newline; empty text for an empty bundle.
    pub fn to_pem(&self) -> String {
        self.certificates.iter().map(Certificate::to_pem).collect()
    }
}

impl FromIterator<Certificate> for Bundle {
    fn from_iter<I: IntoIterator<Item = Certificate>>(certificates: I) -> Bundle {
        Bundle { certificates: distinct(certificates, |one, other| one.fingerprint == other.fingerprint) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: &str = include_str!("fixtures/rsa.crt");
    const TWO: &str = include_str!("fixtures/ecdsa.crt");
    const THREE: &str = include_str!("fixtures/ed25519.crt");

    fn bundle(parts: &[&str]) -> Bundle {
        Bundle::parse(&parts.concat()).unwrap()
    }

    #[test]
    fn a_union_keeps_the_first_order_without_duplicates() {
        let both = bundle(&[TWO, ONE]).union(&bundle(&[ONE, THREE]));
        assert_eq!(both, bundle(&[TWO, ONE, THREE]));
        assert_eq!(both.union(&both), both);
        assert_eq!(bundle(&[ONE, ONE]).certificates().len(), 1);
    }

    #[test]
    fn removed_certificates_are_gone() {
        let rest = bundle(&[ONE, TWO, THREE]).without(&bundle(&[TWO]));
        assert_eq!(rest, bundle(&[ONE, THREE]));
        assert!(!rest.contains(&bundle(&[TWO]).certificates()[0]));
        assert!(rest.contains_all(&bundle(&[THREE])) && !rest.contains_all(&bundle(&[TWO, THREE])));
        assert_eq!(rest.without(&rest).to_pem(), "");
    }

    #[test]
    fn the_text_is_canonical() {
        let untidy = format!("# a comment\n{}\n\n{}", ONE.replace('\n', "\r\n"), TWO.trim_end());
        let pem = Bundle::parse(&untidy).unwrap().to_pem();
        assert_eq!(pem, [ONE, TWO].concat());
        assert!(pem.ends_with("-----\n"));
        assert!(Bundle::parse("").is_err());
    }
}
