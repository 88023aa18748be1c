//! What `network-get` reports for an endpoint: where to listen, and where others reach this unit. Addresses
//! keep Juju's order without duplicates; link-local IPv6 addresses are left out, since nobody else can use
//! them.

use std::net::IpAddr;

use serde::Deserialize;

use crate::lists::distinct;

/// How something can be reached according to Juju: an IP address, or a name if a cross-model relation or a
/// cloud has nothing else.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display)]
pub enum Host {
    /// An IP address.
    Address(IpAddr),
    /// A DNS name.
    Name(String),
}

/// One of this machine's own addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bound {
    /// The address.
    pub address: IpAddr,
    /// Its subnet contains only this address, as for virtual addresses that move between machines.
    pub is_single: bool,
}

/// The addresses of one endpoint's binding.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Network {
    /// This machine's own addresses in that space.
    pub bind: Vec<Bound>,
    /// Where others reach this unit; may differ from `bind` across models.
    pub ingress: Vec<Host>,
    /// Networks from which this unit's own connections come, as CIDR.
    pub egress: Vec<String>,
}

/// The tool's JSON: empty lists are omitted, and names are hyphenated (the same from 2.9 to 4.0).
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub(super) struct NetworkReply {
    bind_addresses: Vec<Interface>,
    ingress_addresses: Vec<String>,
    egress_subnets: Vec<String>,
}

#[derive(Debug, Deserialize)]
struct Interface {
    #[serde(default)]
    addresses: Option<Vec<InterfaceAddress>>,
}

#[derive(Debug, Deserialize)]
struct InterfaceAddress {
    #[serde(default)]
    value: String,
    #[serde(default)]
    cidr: String,
}

impl InterfaceAddress {
    fn bound(&self) -> Option<Bound> {
        let address: IpAddr = self.value.parse().ok().filter(is_usable)?;
        let single = if address.is_ipv4() { "/32" } else { "/128" };
        Some(Bound { address, is_single: self.cidr.ends_with(single) })
    }
}

impl Network {
    /// Where others reach this unit: the address that they already know, if the machine still has it;
    /// otherwise the first in Juju's order, where addresses that may move or work only on their own link come
    /// last.
    pub fn reached_at(&self, known: Option<&str>) -> Option<String> {
        let mut texts = self.ingress.iter().map(ToString::to_string);
        if let Some(kept) = texts.find(|text| Some(text.as_str()) == known) {
            return Some(kept);
        }
        let flaws = |host: &&Host| match host {
            Host::Address(address) => self.flaws(address),
            Host::Name(_) => (false, false),
        };
        self.ingress.iter().min_by_key(flaws).map(ToString::to_string)
    }

    /// The address to listen on to be reachable at this one: the same, if it is one of the machine's.
    pub fn listens_at(&self, reached_at: Option<&str>) -> Option<String> {
        let reached_at = reached_at.and_then(|text| text.parse::<IpAddr>().ok());
        let own = self.bind.iter().find(|one| Some(one.address) == reached_at);
        let best = || self.bind.iter().min_by_key(|one| self.flaws(&one.address));
        own.or_else(best).map(|one| one.address.to_string())
    }

    /// Whether an address only works on its own link, and whether it may move to another machine.
    fn flaws(&self, address: &IpAddr) -> (bool, bool) {
        let is_link_local = matches!(address, IpAddr::V4(address) if address.is_link_local());
        let is_single = self.bind.iter().any(|one| one.address == *address && one.is_single);
        (is_link_local, is_single && !is_link_local)
    }
}

impl From<NetworkReply> for Network {
    fn from(answer: NetworkReply) -> Network {
        let bound =
            answer.bind_addresses.into_iter().flat_map(|interface| interface.addresses.unwrap_or_default());
        let bound = bound.filter_map(|address| address.bound());
        let ingress = answer.ingress_addresses.into_iter().filter(|text| !text.is_empty()).map(host);
        let ingress = ingress.filter(|host| !matches!(host, Host::Address(address) if !is_usable(address)));
        Network {
            bind: distinct(bound, |one, other| one.address == other.address),
            ingress: distinct(ingress, PartialEq::eq),
            egress: distinct(answer.egress_subnets, PartialEq::eq),
        }
    }
}

fn host(text: String) -> Host {
    text.parse().map_or(Host::Name(text), Host::Address)
}

/// An IPv6 link-local address needs a zone that only this machine knows.
fn is_usable(address: &IpAddr) -> bool {
    !matches!(address, IpAddr::V6(address) if address.is_unicast_link_local())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn network(json: &str) -> Network {
        serde_json::from_str::<NetworkReply>(json).unwrap().into()
    }

    #[test]
    fn addresses_keep_their_order_without_duplicates_and_link_local_ones() {
        // Structured like a 3.6 agent's JSON, with two interfaces and an IPv6 address.
        let network = network(
            r#"{"bind-addresses":[
                 {"mac-address":"00:16:3e:11:22:33","interface-name":"eth0","addresses":[
                   {"hostname":"","value":"10.20.1.42","cidr":"10.20.1.0/24"},
                   {"hostname":"","value":"fe80::216:3eff:fe11:2233","cidr":"fe80::/64"},
                   {"hostname":"","value":"fd42::42","cidr":"fd42::/64"}]},
                 {"mac-address":"","interface-name":"","addresses":[
                   {"hostname":"","value":"10.20.1.42","cidr":""}]},
                 {"mac-address":"","interface-name":"fan","addresses":[]}],
                "egress-subnets":["10.20.1.42/32"],
                "ingress-addresses":["10.20.1.42","db.example.com","10.20.1.42"]}"#,
        );
        let bound = |address: &str, is_single| Bound { address: address.parse().unwrap(), is_single };
        assert_eq!(network.bind, [bound("10.20.1.42", false), bound("fd42::42", false)]);
        let ingress: Vec<String> = network.ingress.iter().map(ToString::to_string).collect();
        assert_eq!(ingress, ["10.20.1.42", "db.example.com"]);
        assert_eq!(network.egress, ["10.20.1.42/32"]);
    }

    #[test]
    fn a_subnet_of_one_address_is_recognized() {
        let network = network(
            r#"{"bind-addresses":[{"addresses":[
                 {"value":"10.0.0.100","cidr":"10.0.0.100/32"},{"value":"10.0.0.5","cidr":"10.0.0.0/24"},
                 {"value":"fd00::1","cidr":"fd00::1/128"},{"value":"fd00::32","cidr":"fd00::/32"}]}]}"#,
        );
        assert_eq!(
            network.bind.iter().map(|one| one.is_single).collect::<Vec<_>>(),
            [true, false, true, false]
        );
    }

    #[test]
    fn missing_lists_are_empty() {
        assert_eq!(network("{}"), Network::default());
        assert_eq!(network(r#"{"bind-addresses":[{"addresses":null}]}"#), Network::default());
    }
}
