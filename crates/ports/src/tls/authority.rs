//! The charm's own certificate authority: a key and certificate in memory that sign what they are given.
//!
//! It takes only the public key from a request, neither names nor usages.

use anyhow::{Context as _, Result};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateSigningRequestParams, DnType, ExtendedKeyUsagePurpose,
    IsCa, Issuer, KeyPair, KeyUsagePurpose, PublicKeyData as _,
};
use time::OffsetDateTime;

use super::certificate::key_matches;
use super::request::{new_key, params, usages};
use super::revocation::{number, serial_for};
use super::shows_only;

const CANNOT_SIGN: &str = "cannot sign the certificate";

/// Start and end, as Unix time in seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Validity {
    /// First second. Set it slightly in the past, since clocks differ.
    pub not_before_s: i64,
    /// Last second.
    pub not_after_s: i64,
}

impl Validity {
    /// When the last third of the lifetime begins (Unix time, in seconds).
    pub fn due_s(&self) -> i64 {
        let life = self.not_after_s.saturating_sub(self.not_before_s);
        self.not_before_s.saturating_add(life / 3 * 2)
    }

    /// When half of that last third is over (Unix time, in seconds).
    pub fn overdue_s(&self) -> i64 {
        self.due_s().midpoint(self.not_after_s)
    }
}

/// A certificate authority. Whoever has its key can create members and clients.
#[derive(Clone, PartialEq, Eq)]
pub struct Authority {
    /// Its certificate, PEM.
    pub certificate_pem: String,
    /// Its key, PKCS#8 PEM.
    pub key_pem: String,
}

shows_only!(Authority, certificate_pem);

impl Authority {
    /// A new authority, ECDSA P-256, that may only sign leaf certificates.
    pub fn create(common_name: &str, validity: Validity) -> Result<Authority> {
        let key = new_key().context(CANNOT_SIGN)?;
        let mut params = draft(common_name, &[], Vec::new(), validity, key.der_bytes())?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let certificate = params.self_signed(&key).context(CANNOT_SIGN)?;
        Ok(Authority { certificate_pem: certificate.pem(), key_pem: key.serialize_pem() })
    }

    /// An existing authority.
    pub fn from_pem(certificate_pem: &str, key_pem: &str) -> Result<Authority> {
        key_matches(certificate_pem, key_pem).context("cannot use the CA's certificate and key")?;
        Ok(Authority { certificate_pem: certificate_pem.to_owned(), key_pem: key_pem.to_owned() })
    }

    /// A certificate for a member, which serves under `sans` and connects to other members.
    pub fn sign_member(
        &self,
        csr_pem: &str,
        common_name: &str,
        sans: &[String],
        validity: Validity,
    ) -> Result<String> {
        self.sign(csr_pem, common_name, sans, validity, None)
    }

    /// A certificate for a client.
    #[cfg(any(test, feature = "testing"))]
    pub fn sign_client(&self, csr_pem: &str, common_name: &str, validity: Validity) -> Result<String> {
        self.sign(csr_pem, common_name, &[], validity, None)
    }

    /// A certificate for a member if there are `sans`, otherwise for a client; with this serial number, if one is
    /// given.
    pub fn sign(
        &self,
        csr_pem: &str,
        common_name: &str,
        sans: &[String],
        validity: Validity,
        serial: Option<&str>,
    ) -> Result<String> {
        let request = parse(csr_pem)?;
        let mut params = draft(common_name, sans, usages(sans), validity, request.public_key.der_bytes())?;
        params.serial_number = serial.map(number).transpose()?.or(params.serial_number);
        self.issue(params, &request)
    }

    /// A client certificate without a common name. Its organizational unit is `label`, so that people can identify it.
    pub fn sign_without_common_name(&self, csr_pem: &str, label: &str, validity: Validity) -> Result<String> {
        let request = parse(csr_pem)?;
        let mut params = draft(label, &[], usages(&[]), validity, request.public_key.der_bytes())?;
        params.distinguished_name.remove(DnType::CommonName);
        params.distinguished_name.push(DnType::OrganizationalUnitName, label);
        self.issue(params, &request)
    }

    fn issue(
        &self,
        mut params: CertificateParams,
        request: &CertificateSigningRequestParams,
    ) -> Result<String> {
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::from_pem(&self.key_pem).context(CANNOT_SIGN)?;
        let issuer = Issuer::from_ca_cert_pem(&self.certificate_pem, key).context(CANNOT_SIGN)?;
        let certificate = params.signed_by(&request.public_key, &issuer).context(CANNOT_SIGN)?;
        Ok(certificate.pem())
    }
}

fn parse(csr_pem: &str) -> Result<CertificateSigningRequestParams> {
    CertificateSigningRequestParams::from_pem(csr_pem).context("cannot read the signing request")
}

/// A certificate's names, usages and times, and a serial number that differs whenever any of them does: the
/// library's own is the same for every certificate of one key.
fn draft(
    common_name: &str,
    sans: &[String],
    usages: Vec<ExtendedKeyUsagePurpose>,
    validity: Validity,
    public_key: &[u8],
) -> Result<CertificateParams> {
    let time = |at: i64| {
        OffsetDateTime::from_unix_timestamp(at).ok().with_context(|| format!("cannot use {at} as a time"))
    };
    let mut params = params(common_name, sans).context("cannot put these names into a certificate")?;
    params.extended_key_usages = usages;
    params.not_before = time(validity.not_before_s)?;
    params.not_after = time(validity.not_after_s)?;
    let content = format!(
        "{:?}{:?}{:?}",
        params.distinguished_name, params.subject_alt_names, params.extended_key_usages
    );
    params.serial_number = Some(number(&serial_for(format!("{public_key:?}{content}{validity:?}")))?);
    Ok(params)
}

#[cfg(test)]
mod tests {
    use super::super::{Certificate, Request, why_not_usable};
    use super::*;

    const VALIDITY: Validity = Validity { not_before_s: 2_000_000_000, not_after_s: 2_000_086_400 };

    fn authority() -> Authority {
        Authority::create("etcd", VALIDITY).unwrap()
    }

    #[test]
    fn signed_certificates_are_usable() {
        let made = authority();
        let authority = Authority::from_pem(&made.certificate_pem, &made.key_pem).unwrap();
        let sans = ["10.0.0.1".to_owned(), "etcd-0".to_owned()];
        let request = Request::new("etcd/0", &sans).unwrap();
        let member = authority.sign_member(&request.csr_pem, "etcd/0", &sans, VALIDITY).unwrap();
        let now_s = VALIDITY.not_before_s.unsigned_abs() + 1;
        assert_eq!(why_not_usable(&member, &request.key_pem, &authority.certificate_pem, &sans, now_s), None);
        let client = authority.sign_client(&request.csr_pem, "client", VALIDITY).unwrap();
        assert_eq!(why_not_usable(&client, &request.key_pem, &authority.certificate_pem, &[], now_s), None);
        let certificate = &Certificate::parse_chain(&client).unwrap()[0];
        assert!(certificate.for_clients && !certificate.for_servers && !certificate.is_ca);
        assert_eq!(certificate.common_name.as_deref(), Some("client"));
    }

    #[test]
    fn names_in_a_request_are_ignored() {
        let request = Request::new("etcd/0", &["other.example".to_owned()]).unwrap();
        let signed =
            authority().sign_member(&request.csr_pem, "etcd/1", &["etcd-1".to_owned()], VALIDITY).unwrap();
        let certificate = &Certificate::parse_chain(&signed).unwrap()[0];
        assert_eq!(certificate.dns_names, ["etcd-1"]);
        assert_eq!(certificate.common_name.as_deref(), Some("etcd/1"));
    }

    #[test]
    fn an_authority_is_marked_as_a_ca() {
        let authority = authority();
        let certificate = &Certificate::parse_chain(&authority.certificate_pem).unwrap()[0];
        assert!(certificate.is_ca);
        assert_eq!((certificate.not_before_s, certificate.not_after_s), (2_000_000_000, 2_000_086_400));
        assert!(!format!("{authority:?}").contains("PRIVATE"));
    }

    #[test]
    fn invalid_keys_requests_and_times_are_rejected() {
        let (one, other) = (authority(), authority());
        let why = |refused: Result<String>| refused.unwrap_err().to_string();
        let mixed = Authority::from_pem(&one.certificate_pem, &other.key_pem);
        assert_eq!(why(mixed.map(|it| it.key_pem)), "cannot use the CA's certificate and key");
        assert_eq!(why(one.sign_client("nonsense", "client", VALIDITY)), "cannot read the signing request");
        let never = Authority::create("etcd", Validity { not_before_s: i64::MAX, ..VALIDITY });
        assert_eq!(why(never.map(|it| it.key_pem)), format!("cannot use {} as a time", i64::MAX));
    }
}
