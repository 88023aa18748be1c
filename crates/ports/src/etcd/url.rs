//! etcd's URLs.

use std::net::SocketAddr;

/// `https://ADDRESS:PORT`, with brackets around IPv6.
pub fn url(address: &str, port: u16) -> String {
    if address.contains(':') {
        format!("https://[{address}]:{port}")
    } else {
        format!("https://{address}:{port}")
    }
}

/// The bare address in a URL.
pub fn host_of(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let host = rest.rsplit_once(':').map_or(rest, |(host, _)| host);
    host.trim_start_matches('[').trim_end_matches(']')
}

/// The port in a URL.
pub fn port_of(url: &str) -> Option<u16> {
    url.rsplit_once(':')?.1.trim_end_matches('/').parse().ok()
}

/// The address of a TLS listener; etcd listens on addresses, not names.
pub fn tls_listener(url: &str) -> Option<SocketAddr> {
    url.strip_prefix("https://")?.trim_end_matches('/').parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_survives_its_url() {
        for address in ["10.0.0.1", "fd00::1", "db.example.com"] {
            assert_eq!(host_of(&url(address, 2379)), address);
            assert_eq!(port_of(&url(address, 2379)), Some(2379));
        }
    }
}
