//! Where others find this unit. A new address takes effect once the server's certificate covers it: before
//! that, others would reject the connection, and a restart would only cost the cluster a member.
//!
//! The request is sent by the same hook that sees the address, without any wait before it. If all members
//! changed address at once, they would lose contact and with it their quorum.

use std::net::IpAddr;

use etcd_charm_ports::etcd::{OnDisk, host_of, read_config};

use crate::reason::{CertificateReason, Reason};
use crate::world::{Data, OwnServer, World};

/// Some of the URLs in etcd's configuration.
type Urls = fn(&OnDisk) -> &[String];

/// The address at which other members reach this one.
pub(crate) fn peer(w: &World) -> Option<String> {
    let wanted = w.addresses.peer.clone();
    let registered = || Some(host_of(&w.registered_peer_url()?).to_owned());
    if awaits_certificate(w, &wanted) { registered().or(wanted) } else { wanted }
}

/// The address at which clients reach it.
pub(crate) fn client(w: &World) -> Option<String> {
    kept(w, &w.addresses.client, &w.addresses.client, |file| &file.advertise_client_urls)
}

/// Where the server listens for members, unless it listens on all addresses.
pub(crate) fn peer_bind(w: &World) -> Option<String> {
    bind(w, &w.addresses.peer, &w.addresses.peer_bind, |file| &file.listen_peer_urls)
}

/// The same for clients.
pub(crate) fn client_bind(w: &World) -> Option<String> {
    bind(w, &w.addresses.client, &w.addresses.client_bind, |file| &file.listen_client_urls)
}

/// What the member is waiting for before others can reach it at its new address.
pub(crate) fn awaited_certificate(w: &World) -> Option<Reason> {
    let all = [&w.addresses.peer, &w.addresses.client];
    let address = all.into_iter().find(|address| awaits_certificate(w, address))?.as_ref()?;
    let authority = w.server_ca.signer();
    Some(CertificateReason::NewAddress { authority: authority.to_owned(), address: address.clone() }.into())
}

/// Whether this member is cut off from the others until it has a new certificate, because its machine has lost the
/// registered address.
pub(crate) fn is_cut_off_until_certificate(w: &World) -> bool {
    if w.last_known().len() < 2 {
        return false;
    }
    // No quorum confirms the members if several of them have moved.
    let Some(url) = w.last_known_peer_url() else { return false };
    let registered = host_of(&url);
    let is_kept =
        w.addresses.all.contains(registered) || w.addresses.unlisted_peer.as_deref() == Some(registered);
    !is_kept && awaits_certificate(w, &w.addresses.peer)
}

/// Whether this configuration file listens for peers on an address that is no longer this unit's.
pub(super) fn binds_lost_address(w: &World, file: &str) -> bool {
    let is_lost = |host: &str| {
        let is_specific = host.parse::<IpAddr>().is_ok_and(|ip| !ip.is_unspecified() && !ip.is_loopback());
        is_specific && !w.addresses.all.contains(host) && w.addresses.peer_bind.as_deref() != Some(host)
    };
    read_config(file).is_ok_and(|file| file.listen_peer_urls.iter().any(|url| is_lost(host_of(url))))
}

/// A running server can only listen on addresses that the machine still has.
fn bind(w: &World, address: &Option<String>, wanted: &Option<String>, listened: Urls) -> Option<String> {
    match w.etcd.own_server {
        OwnServer::Down => wanted.clone(),
        OwnServer::Silent(_) | OwnServer::Answering(_) => kept(w, address, wanted, listened),
    }
}

/// What stays in etcd's configuration while the certificate for `address` is pending.
fn kept(w: &World, address: &Option<String>, wanted: &Option<String>, urls: Urls) -> Option<String> {
    let file = w.host.valid_config().filter(|_| awaits_certificate(w, address));
    let host = file.and_then(|file| Some(host_of(urls(file).first()?).to_owned()));
    host.filter(|host| host != "0.0.0.0").or_else(|| wanted.clone())
}

/// Names are not checked: they stay the same when addresses change.
fn awaits_certificate(w: &World, address: &Option<String>) -> bool {
    let address = address.as_ref().and_then(|address| address.parse::<IpAddr>().ok());
    let (Some(address), Some(certificates)) = (address, &w.host.tls.certificates) else { return false };
    w.host.disk.data != Data::Empty && !certificates.addresses.contains(&address)
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::Member;
    use etcd_charm_ports::juju::Databag;
    use etcd_charm_ports::paths;

    use super::*;
    use crate::decide::reports::publication;
    use crate::decide::server::service;
    use crate::decide::{Next, next};
    use crate::relations::certificates::Request;
    use crate::rig::worlds::{consumer, done, member, ready, settled, status};
    use crate::step::{Step, StepKind};
    use crate::world::{Addresses, ConfigFile, Membership, ServerCaReply};

    const MOVED: &str = "10.0.7.7";

    /// Unit 0 of three has moved, and its certificate does not cover the new address.
    fn moved() -> World {
        let mut w = settled(0, &[0, 1, 2].map(|number| member(number, false)));
        let address = Some(MOVED.to_owned());
        w.addresses.all = [MOVED.to_owned()].into();
        (w.addresses.peer, w.addresses.client) = (address.clone(), address.clone());
        (w.addresses.peer_bind, w.addresses.client_bind) = (address.clone(), address);
        w.server_ca.request = Some(Request::new(&w.unit, &w.addresses.all, &[]));
        w.server_ca.answer = ServerCaReply::Refused(format!("server certificate: it does not cover {MOVED}"));
        // The request in the newer protocol is a separate matter.
        w.attempts.failed.insert(StepKind::MakeRequest, "not here".to_owned());
        w
    }

    #[test]
    fn the_configuration_stays_until_the_certificate_covers_the_new_address() {
        let w = moved();
        assert_eq!(
            done(next(&w)).to_string(),
            format!("waiting Requesting TLS certificates from easyrsa for the address {MOVED}")
        );
        let told = publication::publication(&w, "token").unit;
        let request = told.iter().find(|(relation, _)| relation.endpoint() == "certificates").unwrap();
        assert!(request.1["sans"].as_ref().unwrap().contains(MOVED), "{request:?}");
        let published = Databag::from_iter(request.1.clone().into_iter().filter_map(|(k, v)| Some((k, v?))));
        let asked_before =
            World { server_ca: crate::world::ServerCa { published, ..w.server_ca.clone() }, ..w };
        let refused =
            "blocked Certificate from easyrsa cannot be used: server certificate: it does not cover ";
        assert_eq!(
            done(next(&asked_before)).to_string(),
            format!("{refused}{MOVED}; {}", crate::reason::AGAIN)
        );
    }

    #[test]
    fn clients_and_members_then_learn_the_new_address() {
        let mut w = moved();
        let certificates = w.host.tls.certificates.as_mut().unwrap();
        certificates.addresses.insert(MOVED.parse().unwrap());
        w.server_ca.answer = ServerCaReply::Usable(w.host.tls.credentials.clone().unwrap());
        let Next::Do(Step::WriteConfig { settings, restart: true, .. }) = next(&w) else {
            panic!("{:?}", next(&w))
        };
        assert_eq!(settings.advertise_client_urls, [format!("https://{MOVED}:2379")]);
    }

    #[test]
    fn a_running_server_keeps_listening_on_its_old_address() {
        let mut w = moved();
        w.options.as_mut().unwrap().bind_to_all_interfaces = false;
        let mut file = service::settings_in(&w, paths::DATA).unwrap().0;
        file.listen_client_urls = vec!["https://10.0.0.1:2379".into(), "https://127.0.0.1:2379".into()];
        file.listen_peer_urls = vec!["https://10.0.0.1:2380".into()];
        w.host.server.config = Some(ConfigFile::new(file.render(&w.installed_version().unwrap())));
        assert!(matches!(next(&w), Next::Done(_)), "{:?}", next(&w));
        // After a boot only the new address is left to listen on.
        w.etcd.own_server = OwnServer::Down;
        w.etcd.membership = Membership::Unconfirmed { cause: "no".into(), last_known: vec![] };
        let Next::Do(Step::WriteConfig { settings, .. }) = next(&w) else { panic!("{:?}", next(&w)) };
        assert_eq!(settings.listen_peer_urls, [format!("https://{MOVED}:2380")]);
        assert_eq!(settings.advertise_client_urls, ["https://10.0.0.1:2379"]);
        w.etcd.own_server = OwnServer::Silent("no quorum".into());
        w.host.server.config = Some(ConfigFile::new(settings.render(&w.installed_version().unwrap())));
        assert!(done(next(&w)).to_string().ends_with(MOVED), "the hook must end to publish the request");
        w.etcd.own_server = OwnServer::Answering(Box::new(status(&member(0, false))));
        assert!(matches!(next(&w), Next::Done(_)), "{:?}", next(&w));
    }

    /// Members and clients in separate spaces, both behind an address other than the machine's.
    fn in_two_spaces(w: &mut World) {
        let some = |address: &str| Some(address.to_owned());
        w.addresses = Addresses {
            peer: some("10.1.0.2"),
            client: some("10.2.0.2"),
            peer_bind: some("10.1.0.1"),
            client_bind: some("10.2.0.1"),
            all: ["10.1.0.1", "10.1.0.2", "10.2.0.1", "10.2.0.2"].map(str::to_owned).into(),
            ..Addresses::default()
        };
        w.options.as_mut().unwrap().bind_to_all_interfaces = false;
        let addresses = w.addresses.all.iter().filter_map(|address| address.parse().ok()).collect();
        w.host.tls.certificates.as_mut().unwrap().addresses = addresses;
        w.server_ca.request = Some(Request::new(&w.unit, &w.addresses.all, &[]));
    }

    #[test]
    fn members_and_clients_use_their_own_spaces() {
        let mut w = ready(0);
        in_two_spaces(&mut w);
        w.peers.cluster.bootstrap_unit = Some(w.unit.clone());
        w.peers.cluster.token = Some("token".to_owned());
        w.attempts.failed.insert(StepKind::MakeRequest, "not here".to_owned());
        let Next::Do(Step::WriteConfig { settings, .. }) = next(&w) else { panic!("{:?}", next(&w)) };
        assert_eq!(settings.listen_peer_urls, ["https://10.1.0.1:2380"]);
        assert_eq!(settings.initial_advertise_peer_urls, ["https://10.1.0.2:2380"]);
        assert_eq!(settings.listen_client_urls, ["https://10.2.0.1:2379", "https://127.0.0.1:2379"]);
        assert_eq!(settings.advertise_client_urls, ["https://10.2.0.2:2379"]);
        assert_eq!(settings.initial_cluster, [("etcd0".to_owned(), "https://10.1.0.2:2380".to_owned())]);

        let own = Member {
            peer_urls: settings.initial_advertise_peer_urls,
            client_urls: settings.advertise_client_urls,
            ..member(0, false)
        };
        let mut w = settled(0, &[own]);
        in_two_spaces(&mut w);
        w.related = vec![consumer("db:7")];
        let told = publication::publication(&w, "token").unit;
        let said = |endpoint: &str, key: &str| {
            let (_, changes) = told.iter().find(|(relation, _)| relation.endpoint() == endpoint).unwrap();
            changes[key].clone().unwrap()
        };
        assert_eq!(said("cluster", "peer-url"), "https://10.1.0.2:2380");
        assert_eq!(said("cluster", "client-url"), "https://10.2.0.2:2379");
        assert_eq!(said("cluster", "db-ingress-address"), "10.2.0.2");
        assert_eq!(said("db", "connection_string"), "https://10.2.0.2:2379");
        for address in &w.addresses.all {
            assert!(said("certificates", "sans").contains(&format!("{address:?}")), "{address}");
        }
        // Unreadable options or addresses withdraw nothing.
        let (_, asked) = told.iter().find(|(relation, _)| relation.endpoint() == "certificates").unwrap();
        w.server_ca.published = asked.iter().filter_map(|(k, v)| Some((k.clone(), v.clone()?))).collect();
        w.server_ca.request = None;
        let told = publication::publication(&w, "token").unit;
        assert!(!told.iter().any(|(relation, _)| relation.endpoint() == "certificates"), "{told:?}");
    }
}
