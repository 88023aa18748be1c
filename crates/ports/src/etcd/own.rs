//! Where the server on this machine answers.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};

use super::tls_listener;

/// The client URLs of the server that listens on `urls`, or on `before` until it restarts. They name loopback, or an
/// address of this machine if the server listens only there or its certificate does not cover loopback. `named`: the
/// addresses in that certificate; none if it cannot be read.
pub fn own_urls(urls: &[String], named: &[IpAddr], before: Option<SocketAddr>) -> Vec<String> {
    let listeners: Vec<SocketAddr> = urls.iter().filter_map(|url| tls_listener(url)).collect();
    let here = answers_at(&listeners, named).into_iter().chain(before).filter(|at| is_here(at.ip()));
    let mut urls: Vec<String> = here.map(|at| format!("https://{at}")).collect();
    urls.dedup();
    urls
}

/// Loopback if the certificate covers it, otherwise where the server listens.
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

/// Whether this machine has the address. Another machine may now have one that this machine once had.
pub fn is_here(address: IpAddr) -> bool {
    address.is_loopback() || UdpSocket::bind((address, 0)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The URLs used for a server that listens there, with a certificate that covers these addresses.
    fn asked(listeners: &[&str], named: &[&str]) -> Vec<String> {
        let named: Vec<IpAddr> = named.iter().map(|address| address.parse().unwrap()).collect();
        let listeners: Vec<SocketAddr> = listeners.iter().filter_map(|url| tls_listener(url)).collect();
        answers_at(&listeners, &named).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_server_is_contacted_at_an_address_that_its_certificate_covers() {
        let everywhere = ["http://127.0.0.1:4001", "https://0.0.0.0:2379"];
        assert_eq!(asked(&everywhere, &["10.0.0.1", "127.0.0.1"]), ["127.0.0.1:2379"]);
        assert_eq!(asked(&everywhere, &[]), ["127.0.0.1:2379"]);
        // The Python charm's certificates do not cover loopback, and it may have let etcd listen on only one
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
