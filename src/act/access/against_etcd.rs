//! Whatever is accepted of a consumer's certificate, real servers start with it in their trust file.

use etcd_charm_ports::etcd::test_server::{Pki, Server, binaries, settings};
use etcd_charm_ports::tls::{Certificate, why_not_single};

const P_256: &str = "-newkey ec -pkeyopt ec_paramgen_curve:P-256";
/// What the usual authorities put into a client's certificate.
const EXTENSIONS: [&str; 7] = [
    "keyUsage=critical,digitalSignature,keyEncipherment",
    "extendedKeyUsage=clientAuth,serverAuth",
    "subjectAltName=DNS:*.shop.example,DNS:shop/0,IP:10.0.0.5,IP:fd00::5,email:a@shop.example,RID:1.2.3.4,\
     URI:spiffe://shop.example:8443/a,URI:urn:shop:0",
    "crlDistributionPoints=URI:http://ca.example/crl",
    "authorityInfoAccess=caIssuers;URI:http://ca.example/ca",
    "certificatePolicies=1.2.3.4,1.2.3.5",
    "nsComment=comment",
];

/// In DER.
fn made(words: &str) -> Vec<u8> {
    let usual = "req -x509 -config /dev/null -nodes -keyout /dev/null -subj /C=DE/DC=example/CN=shop";
    let words = format!("{usual} -addext basicConstraints=CA:false {words}");
    let output = std::process::Command::new("openssl").args(words.split_whitespace()).output().unwrap();
    pem::parse(output.stdout).unwrap().into_contents()
}

/// The certificate as it would stand in the trust file, or why it is refused.
fn judged(der: &[u8]) -> Result<String, &'static str> {
    let leaf = Certificate::leaf(&pem::encode(&pem::Pem::new("CERTIFICATE", der))).ok_or("be X.509")?;
    why_not_single(&leaf).map_or(Ok(leaf.to_pem()), Err)
}

#[test]
fn only_what_etcd_reads_as_one_client_is_accepted() {
    let all = [
        ("-subj /CN=shop/CN=root", "one common name"),
        ("-pkeyopt ec_paramgen_curve:secp256k1", "have an RSA, Ed25519, or"),
        ("-set_serial -5", "positive"),
        ("-addext keyUsage=keyCertSign", "not allow signing"),
        ("-addext extendedKeyUsage=serverAuth", "allow client authentication"),
        ("-addext subjectAltName=URI:10.0.0.5:8080", "URIs with a scheme"),
        ("-addext nameConstraints=permitted;DNS:example", "usual extensions"),
        ("-addext 2.5.29.35=DER:300a8088ffffffffffffffff", "usual extensions"),
        (&format!("-subj /CN=shop{}", "/OU=department".repeat(20)), "400 bytes"),
        (&format!("-addext nsComment={}", "a".repeat(9000)), "8 KiB"),
    ];
    for (change, why) in all {
        let told = judged(&made(&format!("{P_256} {change}"))).err();
        assert!(told.is_some_and(|told| told.contains(why)), "{change:.60}: {told:?}");
    }
    let mut first = made(P_256);
    // The same length with a leading zero.
    assert_eq!(judged(&[&[0x30, 0x83, 0], &first[2..]].concat()), Err("be strict DER"));
    let version = first.windows(5).position(|bytes| bytes == [0xa0, 3, 2, 1, 2]).unwrap();
    first[version + 4] = 0;
    assert!(judged(&first).is_err());
}

mod slow {
    use super::*;

    /// Each byte of the usual certificates is changed in several ways. The signature does not count in a trust file.
    #[tokio::test]
    async fn etcd_starts_with_every_certificate_that_is_accepted() {
        let rich = format!("-newkey ed25519 -days 20000 -addext {}", EXTENSIONS.join(" -addext "));
        let keys =
            [P_256, &P_256.replace("256", "384"), &P_256.replace("256", "521"), "-newkey rsa:2048", &rich];
        let (pki, mut trusted, mut random) = (Pki::new(), String::new(), fastrand::Rng::with_seed(1));
        for usual in keys.map(made) {
            trusted += &judged(&usual).unwrap();
            for (at, byte) in usual.iter().enumerate() {
                let flips = (0..8).map(|bit| byte ^ 1 << bit);
                for other in flips.chain([0, 0xff, b'.', b'%', b':', random.u8(..)]) {
                    let mut changed = usual.clone();
                    changed[at] = other;
                    trusted.extend(judged(&changed));
                }
            }
        }
        assert!(trusted.matches("BEGIN").count() > 5000);
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, [&pki.credentials.ca_pem, trusted.as_bytes()].concat()).unwrap();
        for binaries in binaries() {
            let mut settings = settings("first", &pki);
            // Both ports read their file alike. A handshake names all that a port trusts, and has no room for so many.
            (settings.peer_tls.ca, settings.election_timeout_ms) = (file.path().display().to_string(), 1000);
            Server::start(&binaries, settings, &pki).serving().await;
        }
    }
}
