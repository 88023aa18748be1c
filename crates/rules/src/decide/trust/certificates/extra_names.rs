//! The warning about names in `extra_sans` that the server's certificate does not cover yet. It judges the certificate in
//! use, so it needs no request and holds for every provider.

use etcd_charm_ports::times;
use etcd_charm_ports::tls::Certificate;

use super::notice;
use crate::reason::Warning;
use crate::world::World;

pub(crate) fn note(w: &World) -> Option<Warning> {
    let wanted = &w.options.as_ref().ok()?.extra_sans;
    let certificate = Certificate::leaf(&w.host.tls.credentials.as_ref()?.server_certificate)?;
    let mut missing = wanted.iter().filter(|name| !certificate.covers(name));
    let first = missing.next()?;
    let names = match missing.count() {
        0 => first.clone(),
        others => format!("{first} and {others} more"),
    };
    Some(match notice::ends_s(w) {
        Some(until_s) => Warning::NamesDeferred { names, until: times::deadline(until_s) },
        None => Warning::NamesUnsigned { names, authority: w.server_ca.signer().to_owned() },
    })
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::tls::{Authority, Request, Validity};

    use super::*;
    use crate::decide::reports::warnings;
    use crate::rig::worlds::{settled, three};

    /// The warnings of a unit whose certificate has these names.
    fn warnings_with(signed: &[&str], extra_sans: &[&str]) -> Vec<String> {
        let owned = |names: &[&str]| Vec::from_iter(names.iter().map(|name| name.to_string()));
        let life = Validity { not_before_s: 1_900_000_000, not_after_s: 2_100_000_000 };
        let request = Request::new("etcd-0", &owned(signed)).unwrap();
        let authority = Authority::create("ca", life).unwrap();
        let certificate = authority.sign_member(&request.csr_pem, "etcd-0", &owned(signed), life).unwrap();
        let mut w = settled(0, &three());
        w.host.tls.credentials.as_mut().unwrap().server_certificate = certificate;
        w.options.as_mut().unwrap().extra_sans = owned(extra_sans);
        warnings::all(&w).iter().map(Warning::to_string).collect()
    }

    #[test]
    fn a_name_that_the_certificate_lacks_is_a_warning_at_once() {
        assert_eq!(
            warnings_with(&["a.example"], &["a.example", "b.example", "10.1.1.1"]),
            [
                "the server certificate lacks b.example and 1 more from extra_sans: easyrsa has yet to sign a new one"
            ]
        );
    }

    #[test]
    fn names_are_compared_as_tls_does() {
        let signed = ["etcd.example", "*.lb.example", "fd00::1"];
        assert!(
            warnings_with(&signed, &["ETCD.example", "a.lb.example", "*.lb.example", "FD00:0::1"]).is_empty()
        );
        for name in ["a.b.lb.example", "lb.example", "*.example", "fd00::2"] {
            assert_eq!(warnings_with(&signed, &[name]).len(), 1, "{name}");
        }
    }
}
