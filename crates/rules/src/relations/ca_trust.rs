//! The CAs that each unit trusts and still needs, in its peer databag. From these alone every unit sees how
//! far a change of the authority has got, whoever is leader and whatever died on the way.

use etcd_charm_ports::juju::Databag;
use etcd_charm_ports::tls::Bundle;

use super::Changes;

const TRUSTED: &str = "trusted-ca";
const NEEDED: &str = "needed-ca";
const PACKED: &str = "packed-until";
const TOLD: &str = "clients-told";
/// The key of the unit's source of server certificates: `internal`, `none`, or the tag of the provider's relation. During
/// a switch, it names the earlier source.
pub const SOURCE: &str = "server-ca-source";

/// What one unit publishes about trust. Missing until it has certificates, and for units of the Python charm.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UnitTrust {
    /// What its running server trusts; if none is running, what it will trust once started.
    pub trusted: Option<Bundle>,
    /// The issuers of its certificates, and of those to which it wants to change: all others must trust them.
    pub needed: Option<Bundle>,
    /// When the last shared pair that was packed for a person expires (Unix time, in seconds).
    pub packed_until_s: Option<u64>,
}

impl UnitTrust {
    /// From a unit's databag. Unreadable data counts as not published: nothing is dropped or changed because
    /// of it.
    pub fn read(bag: &Databag) -> UnitTrust {
        let bundle = |key: &str| bag.get(key).and_then(|pem| Bundle::parse(pem).ok());
        let packed_until_s = bag.get(PACKED).and_then(|text| text.parse().ok());
        UnitTrust { trusted: bundle(TRUSTED), needed: bundle(NEEDED), packed_until_s }
    }

    /// To this unit's databag. Unknown values are left unchanged.
    pub fn write(&self) -> Changes {
        let pem = |bundle: &Bundle| Some(bundle.to_pem()).filter(|pem| !pem.is_empty());
        let trusted = self.trusted.as_ref().and_then(pem).map(|pem| (TRUSTED.to_owned(), Some(pem)));
        let needed = self.needed.as_ref().and_then(pem).map(|pem| (NEEDED.to_owned(), Some(pem)));
        let packed = self.packed_until_s.map(|until_s| (PACKED.to_owned(), Some(until_s.to_string())));
        trusted.into_iter().chain(needed).chain(packed).collect()
    }
}

/// When a unit saw that all units had told their clients what the next round of a change needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientsTold {
    /// Which round of which change; one word.
    pub what: String,
    /// Unix time in seconds, by that unit's clock.
    pub at_s: u64,
}

impl ClientsTold {
    /// From a unit's databag. If it is unreadable, the clients' time begins again.
    pub fn read(bag: &Databag) -> Option<ClientsTold> {
        let (what, at_s) = bag.get(TOLD)?.split_once(' ')?;
        Some(ClientsTold { what: what.to_owned(), at_s: at_s.parse().ok()? })
    }

    /// To this unit's databag; `None` removes it.
    pub fn write(told: Option<ClientsTold>) -> (String, Option<String>) {
        (TOLD.to_owned(), told.map(|told| format!("{} {}", told.what, told.at_s)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn published_trust_can_be_read_back() {
        let one = Bundle::parse(include_str!("../../../ports/src/tls/fixtures/rsa.crt")).unwrap();
        let both =
            one.union(&Bundle::parse(include_str!("../../../ports/src/tls/fixtures/ecdsa.crt")).unwrap());
        let said = UnitTrust { trusted: Some(both), needed: Some(one), packed_until_s: Some(7) };
        let bag: Databag = said.write().into_iter().filter_map(|(k, v)| Some((k, v?))).collect();
        assert_eq!(UnitTrust::read(&bag), said);
        assert_eq!(UnitTrust::default().write(), Changes::new(), "unknown values delete nothing");
        let odd = Databag::from([(TRUSTED.to_owned(), "nonsense".to_owned())]);
        assert_eq!(UnitTrust::read(&odd), UnitTrust::default());
    }
}
