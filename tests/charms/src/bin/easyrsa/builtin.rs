//! Elliptic keys, and certificates with EasyRSA's lifetimes and purposes. Each takes a millisecond, where
//! EasyRSA starts a hundred processes.

use anyhow::Result;
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::KeyUsagePurpose::{CrlSign, DigitalSignature, KeyCertSign};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use time::{Duration, OffsetDateTime};

use crate::request::{Life, Pair, Request, Role};

const AUTHORITY_DAYS: i64 = 3650;

pub fn create(name: &str) -> Result<Pair> {
    let mut params = params(name, Vec::new(), Duration::days(AUTHORITY_DAYS), Duration::ZERO)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyCertSign, CrlSign];
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    Ok(Pair { cert: params.self_signed(&key)?.pem(), key: key.serialize_pem() })
}

pub fn issue(root: &Pair, request: &Request, life: Life) -> Result<Pair> {
    let [lifetime, age] = [life.lifetime_s, life.first_age_s].map(Duration::seconds);
    let mut params = params(&request.common_name, request.names.clone(), lifetime, age)?;
    params.is_ca = IsCa::ExplicitNoCa;
    params.use_authority_key_identifier_extension = true;
    params.key_usages = vec![DigitalSignature];
    params.extended_key_usages = match request.role {
        Role::Server => vec![ServerAuth, ClientAuth],
        Role::Client => vec![ClientAuth],
    };
    let issuer = Issuer::from_ca_cert_pem(&root.cert, KeyPair::from_pem(&root.key)?)?;
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    Ok(Pair { cert: params.signed_by(&key, &issuer)?.pem(), key: key.serialize_pem() })
}

fn params(
    common_name: &str,
    names: Vec<String>,
    lifetime: Duration,
    age: Duration,
) -> Result<CertificateParams> {
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name.push(DnType::CommonName, common_name);
    params.not_before = OffsetDateTime::now_utc() - age;
    params.not_after = params.not_before + lifetime;
    Ok(params)
}
