//! A certificate with the chain to its CA, in the order that TLS requires: leaf first, each certificate
//! followed by its issuer.

use super::bundle::Bundle;
use super::certificate::{Certificate, PemError};

/// The leaf in `certificate_pem`, followed by its chain from everything else there and in `others_pem`, in
/// order. Self-signed CAs are left out: whoever trusts them has them.
pub fn in_order(certificate_pem: &str, others_pem: &[String]) -> Result<String, PemError> {
    let mut rest = Certificate::parse_chain(certificate_pem)?;
    let mut ordered = vec![rest.remove(0)];
    for pem in others_pem {
        rest.extend(Certificate::parse_chain(pem)?);
    }
    rest.retain(|certificate| certificate.subject != certificate.issuer);
    while let Some(next) = ordered.last().and_then(|last| {
        let signed = |one: &Certificate| one.subject == last.issuer && !ordered.contains(one);
        rest.iter().find(|one| signed(one)).cloned()
    }) {
        ordered.push(next);
    }
    Ok(ordered.iter().map(Certificate::to_pem).collect())
}

/// The CAs in a chain (leaf first) on which a client depends if it trusts `trusted`. A client ignores whatever follows a
/// trusted CA, such as a cross-signed copy of it, and prefers a renewed intermediate to its expired predecessor.
pub fn intermediates(chain_pem: &str, trusted: &Bundle) -> Vec<Certificate> {
    let chain = Certificate::parse_chain(chain_pem).unwrap_or_default();
    let Some((mut last, rest)) = chain.split_first() else { return Vec::new() };
    let mut path = Vec::new();
    while !trusted.certificates().iter().any(|ca| ca.subject == last.issuer) {
        let candidates = rest.iter().filter(|one| one.subject == last.issuer && !path.contains(*one));
        let Some(issuer) = candidates.max_by_key(|one| one.not_after_s) else { break };
        path.push(issuer.clone());
        last = issuer;
    }
    path
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

    use super::*;

    /// A certificate with this name, signed by `issuer` or self-signed.
    fn made(name: &str, issuer: Option<&Issuer<'static, KeyPair>>) -> (String, Issuer<'static, KeyPair>) {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(vec![]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name = rcgen::DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, name);
        let certificate = match issuer {
            Some(issuer) => params.signed_by(&key, issuer),
            None => params.self_signed(&key),
        };
        (certificate.unwrap().pem().replace("\r\n", "\n"), Issuer::new(params, key))
    }

    #[test]
    fn only_the_intermediates_below_a_trusted_ca_count() {
        let (root_pem, root) = made("root", None);
        let (upper_pem, upper) = made("upper", Some(&root));
        let (lower_pem, lower) = made("lower", Some(&upper));
        let chain =
            [made("leaf", Some(&lower)).0, made("unrelated", Some(&root)).0, upper_pem.clone(), lower_pem];
        let names = |trusted: &str| {
            let path = intermediates(&chain.concat(), &Bundle::parse(trusted).unwrap());
            Vec::from_iter(path.into_iter().filter_map(|ca| ca.common_name))
        };
        assert_eq!(names(&root_pem), ["lower", "upper"]);
        assert_eq!(names(&upper_pem), ["lower"]);
    }

    #[test]
    fn the_chain_starts_with_the_leaf_and_omits_the_root() {
        let (root_pem, root) = made("root", None);
        let (upper_pem, upper) = made("upper", Some(&root));
        let (lower_pem, lower) = made("lower", Some(&upper));
        let (leaf_pem, _) = made("leaf", Some(&lower));
        let wanted = [leaf_pem.clone(), lower_pem.clone(), upper_pem.clone()].concat();
        let others = [root_pem.clone(), upper_pem.clone(), lower_pem.clone(), leaf_pem.clone()];
        assert_eq!(in_order(&leaf_pem, &others).unwrap(), wanted, "in reverse order");
        let bundle = [leaf_pem.clone(), upper_pem, root_pem, lower_pem].concat();
        assert_eq!(in_order(&bundle, &[]).unwrap(), wanted, "all in one text");
        let (foreign, _) = made("foreign", Some(&root));
        assert_eq!(in_order(&leaf_pem, &[foreign]).unwrap(), leaf_pem, "it does not belong to the chain");
        assert!(in_order(&leaf_pem, &["nonsense".to_owned()]).is_err());
        assert!(in_order("", &[]).is_err());
    }
}
