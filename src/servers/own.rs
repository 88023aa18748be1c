//! Where this unit's own server answers.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};

use crate::etcd;
use crate::world::Host;

/// Where this unit's server answers, according to its configuration and, while a restart is due, to how it
/// was started. That is loopback, or an address of this machine if the earlier charm let it listen only there
/// or its certificate does not cover loopback.
pub fn own_endpoints(host: &Host) -> Vec<String> {
    let urls = host.valid_config().into_iter().flat_map(|config| &config.listen_client_urls);
    let named: Vec<IpAddr> =
        host.certificates.iter().flat_map(|certificates| certificates.addresses.iter().copied()).collect();
    let listeners: Vec<SocketAddr> = urls.filter_map(|url| etcd::tls_listener(url)).collect();
    let all = answers_at(&listeners, &named);
    let before = host.restart_due.and_then(|due| due.answers_at);
    let here = all.into_iter().chain(before).filter(|at| is_here(at.ip()));
    let mut endpoints: Vec<String> = here.map(|at| format!("https://{at}")).collect();
    endpoints.dedup();
    endpoints
}

/// The URLs to use: loopback if the server's certificate covers it, otherwise where it listens. `named`: the
/// addresses in the certificate; none if it cannot be read.
fn answers_at(listeners: &[SocketAddr], named: &[IpAddr]) -> Vec<SocketAddr> {
    let loopback = IpAddr::from(Ipv4Addr::LOCALHOST);
    let by_loopback = named.is_empty() || named.contains(&loopback);
    let of = |listener: &SocketAddr| -> Vec<SocketAddr> {
        let at = |address: &IpAddr| SocketAddr::new(*address, listener.port());
        match listener.ip().is_unspecified() {
            true if by_loopback => vec![at(&loopback)],
            true => named.iter().map(at).collect(),
            false => vec![*listener],
        }
    };
    let (near, far): (Vec<SocketAddr>, Vec<SocketAddr>) =
        listeners.iter().flat_map(of).partition(|at| at.ip().is_loopback());
    let is_near = far.is_empty() || (by_loopback && !near.is_empty());
    if is_near { near } else { far }
}

/// Another machine may now have an address that this one once had.
fn is_here(address: IpAddr) -> bool {
    address.is_loopback() || UdpSocket::bind((address, 0)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::RestartDue;

    /// The URLs used for a server that listens there, with a certificate that covers these addresses.
    fn asked(listeners: &[&str], named: &[&str]) -> Vec<String> {
        let named: Vec<IpAddr> = named.iter().map(|address| address.parse().unwrap()).collect();
        let listeners: Vec<SocketAddr> = listeners.iter().filter_map(|url| etcd::tls_listener(url)).collect();
        answers_at(&listeners, &named).iter().map(ToString::to_string).collect()
    }

    /// Another member may have the address by now, and would be taken for this unit's own server.
    #[test]
    fn a_server_that_waits_for_its_restart_is_asked_only_on_this_machine() {
        use crate::decide::rig::worlds::{settled, three};
        let mut host = settled(0, &three()).host;
        (host.config, host.restart_due) = (None, Some(RestartDue::parse("https://192.0.2.1:2379")));
        assert!(own_endpoints(&host).is_empty());
        host.restart_due = Some(RestartDue::parse("https://127.0.0.1:3379"));
        assert_eq!(own_endpoints(&host), ["https://127.0.0.1:3379"]);
    }

    #[test]
    fn a_server_is_contacted_at_an_address_that_its_certificate_covers() {
        let everywhere = ["http://127.0.0.1:4001", "https://0.0.0.0:2379"];
        assert_eq!(asked(&everywhere, &["10.0.0.1", "127.0.0.1"]), ["127.0.0.1:2379"]);
        assert_eq!(asked(&everywhere, &[]), ["127.0.0.1:2379"]);
        // The earlier charm's certificates do not cover loopback, and it may have let etcd listen on only one
        // address.
        assert_eq!(asked(&everywhere, &["10.0.0.1", "fd00::1"]), ["10.0.0.1:2379", "[fd00::1]:2379"]);
        assert_eq!(asked(&["https://10.0.0.1:2379/"], &["10.0.0.1"]), ["10.0.0.1:2379"]);
        // After its first restart it also listens on loopback, but may still have the old certificate.
        let both = ["https://10.0.0.1:2379", "https://127.0.0.1:2379"];
        assert_eq!(asked(&both, &["10.0.0.1"]), ["10.0.0.1:2379"]);
        assert_eq!(asked(&both, &["10.0.0.1", "127.0.0.1"]), ["127.0.0.1:2379"]);
        assert_eq!(asked(&both[1..], &["10.0.0.1"]), ["127.0.0.1:2379"]);
    }
}
