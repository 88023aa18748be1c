//! Whether a certificate and key can serve etcd, checked before anything relies on them. A pair that passes
//! is accepted by etcd at start, by its members and by its clients.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Error, Result, anyhow, bail, ensure};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, RootCertStore};

use super::bundle::Bundle;
use super::certificate::{Certificate, PemError, key_matches, provider, seconds};
use super::memo::{Memo, recall};
use super::{DAY_S, unusual};

const NOT_SIGNED: &str = "it was not signed by the CA that came with it";

/// Why this certificate (chain, leaf first) and key cannot be used at `now_s` (Unix time) with others who
/// trust `ca_pem`, or `None` if they can. With `wanted_sans` it must serve under all of them; without,
/// it is for a client. The text continues "certificate: ".
pub fn why_not_usable(
    certificate_pem: &str,
    key_pem: &str,
    ca_pem: &str,
    wanted_sans: &[String],
    now_s: u64,
) -> Option<String> {
    let judged = judge(certificate_pem, key_pem, ca_pem, wanted_sans, seconds(now_s));
    judged.err().map(|reason| reason.to_string())
}

/// The CAs among `cas` to which a certificate (chain, leaf first) leads by signatures, whether or not
/// it has expired.
pub fn issuers(certificate_pem: &str, cas: &Bundle) -> Bundle {
    let chain = Certificate::parse_chain(certificate_pem).unwrap_or_default();
    let Some((leaf, intermediates)) = chain.split_first() else { return Bundle::default() };
    let middle_s = leaf.not_before_s.midpoint(leaf.not_after_s);
    // An intermediate may cover only a part of the leaf's lifetime.
    let nearest_s = |ca: &Certificate| middle_s.max(ca.not_before_s).min(ca.not_after_s);
    let times_s: BTreeSet<i64> = intermediates.iter().map(nearest_s).chain([middle_s]).collect();
    let leads_to = |authority: &&Certificate| {
        times_s.iter().any(|then_s| signed(leaf, intermediates, &[authority], *then_s).is_ok())
    };
    cas.certificates().iter().filter(leads_to).cloned().collect()
}

fn judge(certificate: &str, key: &str, ca: &str, wanted_sans: &[String], now_s: i64) -> Result<()> {
    let unreadable = |what: &'static str| {
        move |cause: PemError| match cause {
            PemError::WrongKey => anyhow!("its key belongs to another certificate"),
            cause => anyhow!("its {what} is not usable PEM: {cause}"),
        }
    };
    let chain = Certificate::parse_chain(certificate).map_err(unreadable("certificate"))?;
    let authorities = Certificate::parse_chain(ca).map_err(unreadable("CA"))?;
    let (leaf, intermediates) = chain.split_first().context(NOT_SIGNED)?;
    if let Some(why) = unusual::in_leaf(leaf) {
        bail!(why);
    }
    key_matches(certificate, key).map_err(unreadable("key"))?;
    ensure!(now_s <= leaf.not_after_s, "it expired {} days ago", (now_s - leaf.not_after_s) / DAY_S);
    if now_s < leaf.not_before_s {
        return Err(not_valid_yet(leaf, now_s));
    }
    ensure!(
        !wanted_sans.is_empty() || leaf.for_clients,
        "its extended key usage does not allow client authentication"
    );
    ensure!(
        wanted_sans.is_empty() || leaf.for_servers,
        "its extended key usage does not allow server authentication"
    );
    let missing: Vec<String> = wanted_sans.iter().filter(|name| !leaf.covers(name)).cloned().collect();
    ensure!(missing.is_empty(), "it does not cover {}", missing.join(", "));
    trusted(leaf, intermediates, &authorities, now_s)
        .map_err(|error| unusual::in_chain(&chain, &authorities).map_or(error, Error::msg))
}

fn not_valid_yet(certificate: &Certificate, now_s: i64) -> Error {
    let in_s = certificate.not_before_s - now_s;
    anyhow!("it will not be valid for another {in_s} s; check the machines' clocks")
}

/// rustls ignores when a CA is valid; Go, and therefore etcd, does not.
fn trusted(
    leaf: &Certificate,
    intermediates: &[Certificate],
    authorities: &[Certificate],
    now_s: i64,
) -> Result<()> {
    let (valid, others): (Vec<&Certificate>, Vec<_>) =
        authorities.iter().partition(|authority| authority.is_valid(now_s));
    let Err(reason) = signed(leaf, intermediates, &valid, now_s) else { return Ok(()) };
    let signer = others.into_iter().find(|other| signed(leaf, intermediates, &[other], now_s).is_ok());
    match signer {
        Some(ca) if now_s > ca.not_after_s => {
            bail!("the CA that signed it expired {} days ago", (now_s - ca.not_after_s) / DAY_S)
        }
        Some(ca) => Err(not_valid_yet(ca, now_s)),
        None => Err(reason),
    }
}

fn signed(
    leaf: &Certificate,
    intermediates: &[Certificate],
    authorities: &[&Certificate],
    now_s: i64,
) -> Result<()> {
    thread_local!(static VERIFIED: Memo<()> = Memo::default());
    let mut inputs = Vec::new();
    for one in [leaf].into_iter().chain(intermediates) {
        inputs.extend([one.fingerprint.as_str(), if one.is_valid(now_s) { "valid" } else { "not valid" }]);
    }
    inputs.extend(authorities.iter().map(|ca| ca.fingerprint.as_str()));
    recall(&VERIFIED, &inputs, || verify(leaf, intermediates, authorities, now_s))
}

fn verify(
    leaf: &Certificate,
    intermediates: &[Certificate],
    authorities: &[&Certificate],
    now_s: i64,
) -> Result<()> {
    let der = |certificate: &Certificate| CertificateDer::from(certificate.der.clone());
    let mut roots = RootCertStore::empty();
    // Go does not accept a certificate that may not sign as a CA either.
    let may_sign = authorities.iter().filter(|ca| ca.is_ca || unusual::is_version_1(ca));
    roots.add_parsable_certificates(may_sign.map(|ca| der(ca)));

    let between: Vec<_> = intermediates.iter().map(der).collect();
    let now = UnixTime::since_unix_epoch(Duration::from_secs(now_s.unsigned_abs()));
    let verified = if leaf.for_clients {
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), Arc::new(provider()));
        verifier.build().context(NOT_SIGNED)?.verify_client_cert(&der(leaf), &between, now).map(drop)
    } else {
        let algorithms = provider().signature_verification_algorithms.all;
        ParsedCertificate::try_from(&der(leaf)).and_then(|leaf| {
            verify_server_cert_signed_by_trust_anchor(&leaf, &roots, &between, now, algorithms)
        })
    };
    match verified {
        Ok(()) => Ok(()),
        Err(rustls::Error::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::BadSignature,
        )) => bail!(NOT_SIGNED),
        // Their own texts list every supported algorithm, byte by byte.
        Err(rustls::Error::InvalidCertificate(
            CertificateError::UnsupportedSignatureAlgorithmContext { .. }
            | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. },
        )) => bail!(
            "the charm cannot verify its signature algorithm; accepted: RSA or ECDSA with SHA-256 or SHA-384"
        ),
        Err(error) => bail!("TLS rejects it: {error}"),
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair};
    use time::OffsetDateTime;

    use super::super::{Authority, Request, Validity};
    use super::*;

    const NOW_S: i64 = 2_000_000_000;
    const BOTH: [ExtendedKeyUsagePurpose; 2] =
        [ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];

    struct Ca {
        pem: String,
        issuer: Issuer<'static, KeyPair>,
    }

    struct Made {
        certificate: String,
        key: String,
    }

    fn window(params: &mut CertificateParams, from_s: i64, to_s: i64) {
        params.not_before = OffsetDateTime::from_unix_timestamp(from_s).unwrap();
        params.not_after = OffsetDateTime::from_unix_timestamp(to_s).unwrap();
    }

    fn ca(is_ca: IsCa, to_s: i64) -> Ca {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(vec![]).unwrap();
        params.is_ca = is_ca;
        window(&mut params, NOW_S - 1000 * DAY_S, to_s);
        Ca { pem: params.self_signed(&key).unwrap().pem(), issuer: Issuer::new(params, key) }
    }

    fn authority() -> Ca {
        ca(IsCa::Ca(BasicConstraints::Unconstrained), NOW_S + 1000 * DAY_S)
    }

    fn leaf(ca: &Ca, usages: &[ExtendedKeyUsagePurpose], from_s: i64, to_s: i64) -> Made {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(vec!["10.0.0.1".to_owned(), "etcd-0".to_owned()]).unwrap();
        params.extended_key_usages = usages.to_vec();
        window(&mut params, from_s, to_s);
        Made { certificate: params.signed_by(&key, &ca.issuer).unwrap().pem(), key: key.serialize_pem() }
    }

    fn good(ca: &Ca) -> Made {
        leaf(ca, &BOTH, NOW_S - DAY_S, NOW_S + DAY_S)
    }

    fn judged(made: &Made, ca_pem: &str, sans: &[&str]) -> Option<String> {
        let sans: Vec<String> = sans.iter().map(|&name| name.to_owned()).collect();
        why_not_usable(&made.certificate, &made.key, ca_pem, &sans, NOW_S.unsigned_abs())
    }

    fn why(text: &str) -> Option<String> {
        Some(text.to_owned())
    }

    const EARLY: &str = "it will not be valid for another 60 s; check the machines' clocks";

    #[test]
    fn a_good_pair_is_usable() {
        let ca = authority();
        assert_eq!(judged(&good(&ca), &ca.pem, &["10.0.0.1", "etcd-0"]), None);
        let bundle = format!("{}{}", authority().pem, ca.pem);
        assert_eq!(judged(&good(&ca), &bundle, &["10.0.0.1"]), None, "one of several authorities is enough");
    }

    #[test]
    fn times_are_compared_with_the_given_clock() {
        let ca = authority();
        let old = leaf(&ca, &BOTH, NOW_S - 9 * DAY_S, NOW_S - 3 * DAY_S);
        assert_eq!(judged(&old, &ca.pem, &[]), why("it expired 3 days ago"));
        let early = leaf(&ca, &BOTH, NOW_S + 60, NOW_S + DAY_S);
        assert_eq!(judged(&early, &ca.pem, &[]), why(EARLY));
    }

    #[test]
    fn usages_and_names_are_checked() {
        let ca = authority();
        let server = leaf(&ca, &BOTH[..1], NOW_S - DAY_S, NOW_S + DAY_S);
        assert_eq!(judged(&server, &ca.pem, &["etcd-0"]), None);
        assert_eq!(judged(&server, &authority().pem, &["etcd-0"]), why(NOT_SIGNED));
        assert_eq!(
            judged(&server, &ca.pem, &[]),
            why("its extended key usage does not allow client authentication")
        );
        let client = leaf(&ca, &BOTH[1..], NOW_S - DAY_S, NOW_S + DAY_S);
        assert_eq!(
            judged(&client, &ca.pem, &["etcd-0"]),
            why("its extended key usage does not allow server authentication")
        );
        assert_eq!(judged(&client, &ca.pem, &[]), None, "it is a client's");
        let missing = why("it does not cover 10.0.0.2, etcd-1");
        let wanted = ["10.0.0.2", "etcd-0", "etcd-1"];
        assert_eq!(judged(&good(&ca), &ca.pem, &wanted), missing);
        assert_eq!(
            judged(&leaf(&ca, &[], NOW_S - 1, NOW_S + 1), &ca.pem, &["etcd-0"]),
            None,
            "without the extension, both are allowed"
        );
    }

    #[test]
    fn signatures_must_lead_to_a_valid_authority() {
        let (ca, stranger) = (authority(), authority());
        assert_eq!(judged(&good(&stranger), &ca.pem, &[]), why(NOT_SIGNED));
        let expired = self::ca(IsCa::Ca(BasicConstraints::Unconstrained), NOW_S - 5 * DAY_S);
        let bundle = format!("{}{}", ca.pem, expired.pem);
        assert_eq!(judged(&good(&expired), &bundle, &[]), why("the CA that signed it expired 5 days ago"));
        let early =
            Authority::create("early", Validity { not_before_s: NOW_S + 60, not_after_s: NOW_S + DAY_S });
        let (early, asked) = (early.unwrap(), Request::new("etcd-0", &[]).unwrap());
        let life = Validity { not_before_s: NOW_S, not_after_s: NOW_S + DAY_S };
        let certificate = early.sign_client(&asked.csr_pem, "etcd-0", life).unwrap();
        let made = Made { certificate, key: asked.key_pem };
        assert_eq!(judged(&made, &early.certificate_pem, &[]), why(EARLY));
        let no_authority = self::ca(IsCa::ExplicitNoCa, NOW_S + DAY_S);
        assert_eq!(judged(&good(&no_authority), &no_authority.pem, &[]), why(NOT_SIGNED));
    }

    #[test]
    fn intermediate_certificates_must_be_included() {
        let root = authority();
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(vec![]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.distinguished_name.push(rcgen::DnType::CommonName, "between");
        window(&mut params, NOW_S - DAY_S, NOW_S + DAY_S);
        let pem = params.signed_by(&key, &root.issuer).unwrap().pem();
        let between = Ca { pem, issuer: Issuer::new(params, key) };
        let mut made = good(&between);
        assert_eq!(judged(&made, &root.pem, &[]), why(NOT_SIGNED));
        made.certificate.push_str(&between.pem);
        assert_eq!(judged(&made, &root.pem, &[]), None);
        let outlasting = leaf(&between, &BOTH, NOW_S - DAY_S, NOW_S + 365 * DAY_S).certificate + &between.pem;
        let roots = Bundle::parse(&root.pem).unwrap();
        assert_eq!(issuers(&outlasting, &roots), roots, "the intermediate ends before the leaf's middle");
    }

    #[test]
    fn a_key_that_does_not_match_is_reported() {
        let ca = authority();
        let (one, other) = (good(&ca), good(&ca));
        let mixed = Made { certificate: one.certificate.clone(), key: other.key };
        assert_eq!(judged(&mixed, &ca.pem, &[]), why("its key belongs to another certificate"));
        let text = judged(&one, "nonsense", &[]).unwrap();
        assert_eq!(text, "its CA is not usable PEM: cannot find a PEM certificate in it");
        let text = judged(&Made { certificate: String::new(), key: one.key }, &ca.pem, &[]).unwrap();
        assert!(text.starts_with("its certificate is not usable PEM"), "{text}");
    }
}
