//! Whether a stranger's certificate may stand in etcd's trust file by itself. etcd must read it as this charm does,
//! and must never take it for a CA; and it does not start if it cannot parse one entry of that file.

use x509_parser::prelude::{FromDer as _, X509Certificate, X509Version};

use super::certificate::{Certificate, RSA};

const ED25519: &str = "1.3.101.112";
const ECDSA: &str = "1.2.840.10045.2.1";
/// P-256, P-384 and P-521.
const CURVES: [&str; 3] = ["1.2.840.10045.3.1.7", "1.3.132.0.34", "1.3.132.0.35"];

/// What it would have to be; the text continues "its certificate must ".
pub fn why_not_single(certificate: &Certificate) -> Option<&'static str> {
    let Ok((_, x509)) = X509Certificate::from_der(&certificate.der) else { return Some("be X.509") };
    let says_no_ca = matches!(x509.basic_constraints(), Ok(Some(constraints)) if !constraints.value.ca);
    let may_sign = x509
        .key_usage()
        .map_or(true, |usage| usage.is_some_and(|it| it.value.key_cert_sign() || it.value.crl_sign()));
    let key = &x509.public_key().algorithm;
    let curve = key.parameters.as_ref().and_then(|parameters| parameters.as_oid().ok());
    let is_usual = match key.algorithm.to_id_string().as_str() {
        ECDSA => curve.is_some_and(|curve| CURVES.contains(&curve.to_id_string().as_str())),
        other => [RSA, ED25519].contains(&other),
    };
    let all = [
        // Go ignores the extensions of earlier versions.
        (
            x509.version() == X509Version::V3 && says_no_ca && !may_sign,
            "be of version 3, say CA:FALSE and sign nothing",
        ),
        // Go takes the last of several.
        (x509.subject().iter_common_name().count() == 1, "have exactly one common name"),
        (certificate.for_clients, "be for clients"),
        (is_usual, "have a key of RSA, Ed25519, P-256, P-384 or P-521"),
        (x509.raw_serial().first().is_some_and(|byte| *byte < 0x80), "have a positive serial number"),
        (x509.extensions_map().is_ok(), "have no extension twice"),
    ];
    all.into_iter().find_map(|(holds, what)| (!holds).then_some(what))
}

#[test]
fn only_what_etcd_reads_as_one_client_is_accepted() {
    let made = |change: &str| {
        let usual = "req -x509 -config /dev/null -newkey ec -nodes -keyout /dev/null -subj /CN=shop -pkeyopt";
        let (curve, more) = if change.starts_with('-') { ("P-256", change) } else { (change, "") };
        let words = format!("{usual} ec_paramgen_curve:{curve} -addext basicConstraints=CA:false {more}");
        let output = std::process::Command::new("openssl").args(words.split_whitespace()).output().unwrap();
        Certificate::leaf(&String::from_utf8(output.stdout).unwrap()).unwrap()
    };
    assert_eq!(why_not_single(&made("P-384")), None);
    let all = [
        ("-subj /CN=shop/CN=root", "one common name"),
        ("secp256k1", "a key of"),
        ("-set_serial -5", "positive"),
        ("-addext keyUsage=keyCertSign", "sign nothing"),
        ("-addext extendedKeyUsage=serverAuth", "for clients"),
    ];
    for (change, why) in all {
        assert!(why_not_single(&made(change)).is_some_and(|told| told.contains(why)), "{change}");
    }
    let mut first = made("P-256");
    let version = first.der.windows(5).position(|bytes| bytes == [0xa0, 3, 2, 1, 2]).unwrap();
    first.der[version + 4] = 0;
    assert!(why_not_single(&first).is_some());
}
