//! Where members and clients reach this unit, and what its certificate has to cover.
//!
//! An address by which others know this unit is kept as long as the machine has it. Whatever else appears on
//! the interface, such as a load balancer's virtual address or another address family, moves no member.
//!
//! Only once it is gone is another chosen: the first that Juju lists, with virtual addresses (in a subnet of
//! their own) and link-local ones last. A relation across models may reach a unit at another address: each
//! unit publishes it in its peer databag (`client-address-TAG`) once its certificate covers it, and all units
//! pass it on.
//!
//! This unit's own addresses never depend on the hook, although `network-get` answers for a hook's relation
//! unless it is given another.

use std::collections::BTreeSet;
use std::net::IpAddr;

use anyhow::{Context as _, Result};
use etcd_charm_ports::etcd::host_of;
use etcd_charm_ports::host::files;
use etcd_charm_ports::juju::{Host as JujuHost, Network, RelationId, ToolError, Tools, UnitName};
use etcd_charm_ports::network::is_local;
use etcd_charm_rules::options::Options;
use etcd_charm_rules::relations::certificates::Request;
use etcd_charm_rules::relations::cluster::UnitRecord;
use etcd_charm_rules::world::{Addresses, Reading, Related};

/// What Juju reports for the bindings of `cluster` and `db`.
pub(super) struct Bindings {
    cluster: Reading<Network>,
    db: Reading<Network>,
    /// Juju would only answer for a consumer's relation, which may lead to another model.
    is_db_of_consumer: bool,
    hostname: String,
}

/// A unit without an address yet is a fact, not an error. `own`: the hook's relation.
pub(super) async fn read(
    own: Option<&RelationId>,
    peers: Option<&RelationId>,
    tools: &Tools,
) -> Result<Bindings> {
    // A departing unit may have left its peer relation, and the first versions of Juju 4 answer only for a
    // relation's own endpoint.
    let ask = async |endpoint: &str| {
        if let Some(peers) = peers.filter(|peers| own.is_some_and(|own| own != *peers))
            && let Ok(network) = tools.binding(endpoint, peers).await
        {
            return (Ok(network), false);
        }
        (tools.network(endpoint, None).await, own.is_some_and(|own| own.endpoint() == endpoint))
    };
    let ((cluster, _), (db, is_db_of_consumer)) = tokio::join!(ask("cluster"), ask("db"));
    let hostname = files::text("/proc/sys/kernel/hostname").context("cannot read the host name")?;
    let hostname = hostname.unwrap_or_default().trim().to_owned();
    Ok(Bindings {
        cluster: readable(cluster, "cluster"),
        db: readable(db, "db"),
        is_db_of_consumer,
        hostname,
    })
}

fn readable<T>(read: Result<T, ToolError>, what: &str) -> Reading<T> {
    let read = read.inspect_err(|error| tracing::warn!(what, error = %error, "Juju reports no address"));
    read.map_err(|error| format!("{what}: {error}")).into()
}

/// Where the other side of one relation reaches this unit: across models that may differ from the binding's
/// address.
pub(super) async fn ingress(tools: &Tools, relation: &RelationId) -> Reading<Option<String>> {
    let network = tools.network(relation.endpoint(), Some(relation)).await;
    readable(network.map(|network| network.reached_at(None)), &relation.to_string())
}

/// The machine's public address, which no binding has.
pub(super) async fn public(tools: &Tools) -> Reading<Option<String>> {
    readable(tools.public_address().await, "public-address")
}

impl Bindings {
    /// `known`: the address by which others know this unit. Also returns why some addresses could not be
    /// read.
    pub(super) fn choose(self, known: &UnitRecord, related: &[Related]) -> (Addresses, Option<String>) {
        let told = related.iter().filter_map(|one| one.ingress.why_unknown());
        let unknown = self.cluster.why_unknown().or(self.db.why_unknown()).or_else(|| told.min());
        let unknown = unknown.or(self
            .is_db_of_consumer
            .then_some("db: in this hook, Juju reports only the address for one client's relation"));
        let unknown = unknown.map(ToOwned::to_owned);
        let [cluster, mut db] = [self.cluster, self.db].map(|one| one.known().cloned().unwrap_or_default());
        let known_client = known.client_url.as_deref().map(host_of).or(known.address.as_deref());
        if self.is_db_of_consumer {
            // Only the machine's own addresses are the same for every relation.
            let own = db.bind.iter().map(|one| JujuHost::Address(one.address));
            let ingress = own.chain(known_client.map(|host| JujuHost::Name(host.to_owned()))).collect();
            db = Network { ingress, egress: Vec::new(), ..db };
        }
        let told = related.iter().filter_map(|one| one.ingress.known()?.clone());
        let all = BTreeSet::from_iter([&cluster, &db].into_iter().flat_map(every_address).chain(told));
        let known_peer = known.peer_url.as_deref().map(host_of);
        let is_unlisted = |host: &&str| !all.contains(*host) && host.parse().is_ok_and(is_local);
        let unlisted_peer = known_peer.filter(is_unlisted).map(str::to_owned);
        let peer = cluster.reached_at(known_peer);
        let client = db.reached_at(known_client);
        let peer_bind = cluster.listens_at(peer.as_deref());
        let client_bind = db.listens_at(client.as_deref());
        let addresses = Addresses {
            on_interface: on_interface([&peer, &client, &peer_bind, &client_bind]),
            peer_bind,
            client_bind,
            peer,
            client,
            all,
            unlisted_peer,
            hostname: self.hostname,
        };
        (addresses, unknown)
    }
}

/// Those of the member's addresses that distinguish this machine from a copy. The bindings' other addresses do not
/// count, because a container bridge has the same one on every machine.
fn on_interface(hosts: [&Option<String>; 4]) -> BTreeSet<IpAddr> {
    let is_link_local = |address: &IpAddr| match address {
        IpAddr::V4(address) => address.is_link_local(),
        IpAddr::V6(address) => address.is_unicast_link_local(),
    };
    let addresses = hosts.into_iter().flatten().filter_map(|host| host.parse::<IpAddr>().ok());
    addresses
        .filter(|address| !address.is_loopback() && !is_link_local(address) && is_local(*address))
        .collect()
}

/// Members check the source address of a connection, so egress addresses count too, if they are single
/// addresses.
fn every_address(network: &Network) -> BTreeSet<String> {
    let single = |subnet: &String| {
        let address = subnet.strip_suffix("/32").or_else(|| subnet.strip_suffix("/128"))?;
        address.parse::<IpAddr>().ok().map(|address| address.to_string())
    };
    let bind = network.bind.iter().map(|one| one.address.to_string());
    let ingress = network.ingress.iter().map(JujuHost::to_string);
    bind.chain(ingress).chain(network.egress.iter().filter_map(single)).collect()
}

/// What a certificate has to cover. A request with fewer names than the last one would remove them from the
/// certificate, so there is no request while options or addresses cannot be read. `unknown`: why an address
/// could not be read.
pub(super) fn request(
    unit: &UnitName,
    addresses: &Addresses,
    unknown: Option<&str>,
    options: Option<&Options>,
) -> Option<Request> {
    let is_known = addresses.peer.is_some() && unknown.is_none();
    let names = options.filter(|_| is_known)?.extra_sans.iter().chain([&addresses.hostname]);
    Some(Request::new(unit, &addresses.all, &names.cloned().collect::<Vec<_>>()))
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::juju::{Bound, FakeTools};

    use super::*;

    fn network(bind: &str, ingress: &str, egress: &str) -> Network {
        Network {
            bind: vec![Bound { address: bind.parse().unwrap(), is_single: false }],
            ingress: vec![JujuHost::Address(ingress.parse().unwrap())],
            egress: vec![egress.to_owned()],
        }
    }

    fn cluster() -> Reading<Network> {
        Reading::Known(network("10.1.0.1", "10.1.0.2", "10.1.0.3/32"))
    }

    fn db() -> Reading<Network> {
        Reading::Known(network("10.2.0.1", "10.2.0.2", "10.2.0.0/16"))
    }

    fn chosen(cluster: Reading<Network>, db: Reading<Network>) -> (Addresses, Option<String>) {
        Bindings { cluster, db, is_db_of_consumer: false, hostname: "machine".to_owned() }
            .choose(&UnitRecord::default(), &[])
    }

    #[test]
    fn members_and_clients_are_reached_in_their_own_spaces() {
        let (addresses, unread) = chosen(cluster(), db());
        assert_eq!(unread, None);
        let all = ["10.1.0.1", "10.1.0.2", "10.1.0.3", "10.2.0.1", "10.2.0.2"];
        assert_eq!(
            addresses,
            Addresses {
                peer: Some("10.1.0.2".to_owned()),
                client: Some("10.2.0.2".to_owned()),
                peer_bind: Some("10.1.0.1".to_owned()),
                client_bind: Some("10.2.0.1".to_owned()),
                all: all.map(str::to_owned).into(),
                unlisted_peer: None,
                on_interface: BTreeSet::new(),
                hostname: "machine".to_owned(),
            }
        );
    }

    #[test]
    fn unreadable_data_removes_no_name_from_a_certificate() {
        let unit: UnitName = "etcd/0".parse().unwrap();
        let set = |name: &str, value: &str| {
            Options::parse(&serde_json::Map::from_iter([(name.to_owned(), value.into())])).ok()
        };
        let options = set("extra_sans", "etcd.example.com");
        let (addresses, _) = chosen(cluster(), db());
        let sans = request(&unit, &addresses, None, options.as_ref()).unwrap().sans;
        for name in ["10.1.0.3", "10.2.0.1", "machine", "etcd.example.com"] {
            assert!(sans.contains(name), "{name}: {sans:?}");
        }
        assert_eq!(request(&unit, &addresses, None, set("enable_v2", "maybe").as_ref()), None);
        let unread = || Reading::Unknown("no network config found".to_owned());
        for (addresses, unread) in [chosen(cluster(), unread()), chosen(unread(), db())] {
            assert!(unread.is_some());
            assert_eq!(request(&unit, &addresses, unread.as_deref(), options.as_ref()), None);
        }
    }

    #[test]
    fn the_certificate_covers_the_address_for_another_model() {
        let seen_at = |ingress: Reading<Option<String>>| {
            let bindings =
                Bindings { cluster: cluster(), db: db(), is_db_of_consumer: false, hostname: String::new() };
            let elsewhere = Related { ingress, ..etcd_charm_rules::rig::worlds::consumer("db:7") };
            bindings.choose(&UnitRecord::default(), &[elsewhere])
        };
        let (addresses, unknown) = seen_at(Reading::Known(Some("192.0.2.7".to_owned())));
        assert!(addresses.all.contains("192.0.2.7"), "{:?}", addresses.all);
        assert_eq!((addresses.client.as_deref(), unknown), (Some("10.2.0.2"), None), "for this model");
        let (_, unknown) = seen_at(Reading::Unknown("no address yet".to_owned()));
        assert_eq!(unknown.as_deref(), Some("no address yet"), "nothing is requested meanwhile");
    }

    /// `for_peers`: what `network-get` does first if it is asked about `db` for the peer relation.
    async fn in_a_hook_across_models(peers: Option<&str>, for_peers: &str) -> (Addresses, Option<String>) {
        let script = format!(
            r#"at=203.0.113.5; case "$*" in *cluster) at=10.0.0.5;; *cluster:0*) {for_peers} at=10.0.0.5;; esac
            echo '{{"bind-addresses":[{{"addresses":[{{"value":"10.0.0.5"}}]}}],"ingress-addresses":["'$at'"]}}'"#
        );
        let fake = FakeTools::new().tool("network-get", &script);
        let (own, peers) = ("db:7".parse().ok(), peers.map(|id| id.parse().unwrap()));
        read(own.as_ref(), peers.as_ref(), &fake.tools()).await.unwrap().choose(&UnitRecord::default(), &[])
    }

    #[tokio::test]
    async fn a_units_own_address_does_not_depend_on_the_hooks_relation() {
        let (usual, unknown) = in_a_hook_across_models(Some("cluster:0"), "").await;
        assert_eq!((usual.client.as_deref(), unknown), (Some("10.0.0.5"), None));
        for (peers, for_peers) in [(None, ""), (Some("cluster:0"), "exit 1;")] {
            let (addresses, unknown) = in_a_hook_across_models(peers, for_peers).await;
            assert_eq!(addresses, usual);
            assert!(unknown.is_some(), "no certificate is requested for fewer names");
        }
    }

    /// Several addresses in one space, in Juju's order, all on the machine.
    fn several(all: &[(&str, bool)]) -> Reading<Network> {
        let bind = all
            .iter()
            .map(|(address, is_single)| Bound { address: address.parse().unwrap(), is_single: *is_single });
        let bind: Vec<Bound> = bind.collect();
        let ingress = bind.iter().map(|one| JujuHost::Address(one.address)).collect();
        Reading::Known(Network { bind, ingress, egress: vec![] })
    }

    fn at(all: &[(&str, bool)], known: &UnitRecord) -> Addresses {
        let bindings = Bindings {
            cluster: several(all),
            db: several(all),
            is_db_of_consumer: false,
            hostname: String::new(),
        };
        bindings.choose(known, &[]).0
    }

    #[test]
    fn a_virtual_or_a_link_local_address_comes_last() {
        let nobody = UnitRecord::default();
        let vip = ("10.0.0.100", true);
        for first in [vip, ("fd00::100", true), ("169.254.7.7", false)] {
            let addresses = at(&[first, ("10.0.0.5", false)], &nobody);
            assert_eq!(addresses.peer.as_deref(), Some("10.0.0.5"), "{first:?}");
            assert_eq!(addresses.client_bind.as_deref(), Some("10.0.0.5"), "{first:?}");
            assert_eq!(addresses.all.len(), 2, "the certificate names both");
        }
        assert_eq!(at(&[vip], &nobody).peer.as_deref(), Some("10.0.0.100"), "some clouds know no other");
        assert_eq!(at(&[("fd00::5", false), ("10.0.0.5", false)], &nobody).peer.as_deref(), Some("fd00::5"));
    }

    #[test]
    fn a_published_address_is_kept_as_long_as_it_exists() {
        let known = UnitRecord {
            peer_url: Some("https://10.0.0.5:2380".to_owned()),
            client_url: Some("https://[fd00::5]:2379".to_owned()),
            ..UnitRecord::default()
        };
        let all = [("10.0.0.4", false), ("10.0.0.5", false), ("fd00::5", true)];
        let addresses = at(&all, &known);
        assert_eq!(addresses.peer.as_deref(), Some("10.0.0.5"));
        assert_eq!(addresses.peer_bind.as_deref(), Some("10.0.0.5"));
        assert_eq!(addresses.client.as_deref(), Some("fd00::5"));
        assert_eq!(at(&all[..1], &known).peer.as_deref(), Some("10.0.0.4"), "it is gone");
    }

    #[test]
    fn an_address_that_juju_no_longer_lists_may_still_be_on_the_machine() {
        let unlisted = |published: &str, listed: &str| {
            let known =
                UnitRecord { peer_url: Some(format!("https://{published}:2380")), ..UnitRecord::default() };
            at(&[(listed, false)], &known).unlisted_peer
        };
        assert_eq!(unlisted("127.0.0.1", "10.0.0.4").as_deref(), Some("127.0.0.1"));
        assert_eq!(unlisted("127.0.0.1", "127.0.0.1"), None, "Juju lists it");
        assert_eq!(unlisted("203.0.113.77", "10.0.0.4"), None, "the machine has lost it");
    }
}
