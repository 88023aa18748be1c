//! Looks up host names, and connects to them. Invariant: this program never loads a module of glibc's resolver. The
//! modules that `/etc/nsswitch.conf` names are built for another glibc, and a static binary would crash in them. The
//! machine's own `getent` is asked instead, so a name means the same as to every other program there. A machine without
//! `getent`, such as a minimal container, gets the look-ups that are built into glibc: `/etc/hosts` and DNS.
//!
//! A resolver in Rust would support only DNS and `/etc/hosts`, and would slow down every clean build.

use std::io::{Error, ErrorKind, Result};
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::Duration;

use futures_util::future::select_ok;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::process::{ProcessError, Run};

/// glibc asks up to three servers twice, and waits 5 s for each answer.
const LOOK_UP: Duration = Duration::from_secs(35);
/// A machine that is up accepts or refuses a connection long before this.
const CONNECTING: Duration = Duration::from_secs(10);
/// No more of a name's addresses than this are used.
const ADDRESSES_MAX: usize = 16;
const NSSWITCH: &str = "/etc/nsswitch.conf";

/// The time limit and the size limit of a plain HTTP request.
const HTTP_TIMEOUT: Duration = Duration::from_secs(5);
const HTTP_BYTES_MAX: u64 = 8 << 20;

/// The response of a plain HTTP server on this machine, including its headers.
pub async fn http_get(url: &str, path: &str) -> Result<String> {
    let address = url.strip_prefix("http://").ok_or_else(|| Error::other(format!("cannot query {url:?}")))?;
    let request = async {
        let mut stream = connect(address).await?;
        stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).await?;
        let mut response = String::new();
        stream.take(HTTP_BYTES_MAX).read_to_string(&mut response).await?;
        Ok(response)
    };
    tokio::time::timeout(HTTP_TIMEOUT, request).await?
}

/// Whether this machine has the address. No packet is sent.
pub fn is_local(address: IpAddr) -> bool {
    let Ok(socket) = UdpSocket::bind(SocketAddr::new(address, 0)) else { return false };
    // With `ip_nonlocal_bind` any address can be bound, but only a local one is a valid source for a route.
    socket.local_addr().and_then(|own| socket.connect(own)).is_ok()
}

/// The addresses of a host, in the order in which the machine prefers them; never none. An address stands for itself,
/// with or without brackets.
pub async fn addresses(host: &str) -> Result<Vec<IpAddr>> {
    if let Ok(address) = host.trim_matches(['[', ']']).parse() {
        return Ok(vec![address]);
    }
    // glibc's getent would take such a name for an option, and Alpine's does not accept `--`.
    if host.starts_with('-') {
        return Err(Error::new(ErrorKind::InvalidInput, format!("{host} is not a host name")));
    }
    let found = match Run::new("getent").args(["ahosts", host]).timeout(LOOK_UP).status().await {
        Ok(output) => listed(&output.text()),
        Err(ProcessError::Missing(_)) => resolve_without_getent(host).await?,
        Err(error) => return Err(Error::other(error)),
    };
    if found.is_empty() {
        return Err(Error::new(ErrorKind::NotFound, format!("cannot find the address of {host}")));
    }
    Ok(found)
}

/// Resolves a name with the glibc that is linked into this program, unless that would load a module.
async fn resolve_without_getent(host: &str) -> Result<Vec<IpAddr>> {
    let nsswitch = match tokio::fs::read_to_string(NSSWITCH).await {
        Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
        read => read?,
    };
    if let Some(module) = first_hosts_module(&nsswitch) {
        let message = format!("cannot resolve {host}: install getent, because {NSSWITCH} uses {module}");
        return Err(Error::new(ErrorKind::Unsupported, message));
    }
    #[expect(clippy::disallowed_methods, reason = "files and dns need no module since glibc 2.34")]
    let resolved = tokio::time::timeout(LOOK_UP, tokio::net::lookup_host((host, 0))).await?;
    Ok(resolved.into_iter().flatten().map(|place| place.ip()).take(ADDRESSES_MAX).collect())
}

/// The first source of host names in `nsswitch.conf` that is not built into glibc.
fn first_hosts_module(nsswitch: &str) -> Option<&str> {
    let entries = nsswitch.lines().filter_map(|line| line.split('#').next()?.split_once(':'));
    let hosts = entries.filter(|(database, _)| database.trim() == "hosts");
    // Brackets enclose actions, such as `[NOTFOUND=return]`.
    let outside_brackets = hosts.flat_map(|(_, sources)| sources.split(['[', ']']).step_by(2));
    outside_brackets.flat_map(str::split_whitespace).find(|source| !matches!(*source, "files" | "dns"))
}

/// getent prints each address once for each kind of socket: `10.0.0.1 STREAM name`.
fn listed(output: &str) -> Vec<IpAddr> {
    let streams = output.lines().filter_map(|line| line.split_once(" STREAM"));
    streams.filter_map(|(address, _)| address.trim().parse().ok()).take(ADDRESSES_MAX).collect()
}

/// A connection to `HOST:PORT`. All addresses of a name are tried at once, and the first that accepts is taken.
pub async fn connect(place: &str) -> Result<TcpStream> {
    let invalid = || Error::new(ErrorKind::InvalidInput, format!("{place:?} is not HOST:PORT"));
    let (host, port) = place.rsplit_once(':').ok_or_else(invalid)?;
    let port = port.parse().map_err(|_| invalid())?;
    first_to_accept(&addresses(host).await?, port).await
}

/// The address at which to reach a host, for a library that would otherwise look up its name. Only a name with several
/// addresses costs a connection.
pub async fn address(host: &str, port: u16) -> Result<IpAddr> {
    match addresses(host).await?.as_slice() {
        [only] => Ok(*only),
        several => Ok(first_to_accept(several, port).await?.peer_addr()?.ip()),
    }
}

async fn first_to_accept(addresses: &[IpAddr], port: u16) -> Result<TcpStream> {
    #[expect(clippy::disallowed_methods, reason = "an address needs no look-up")]
    let attempt = |address: &IpAddr| Box::pin(TcpStream::connect(SocketAddr::new(*address, port)));
    let (stream, _) = tokio::time::timeout(CONNECTING, select_ok(addresses.iter().map(attempt))).await??;
    Ok(stream)
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, Ipv6Addr};

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    #[test]
    fn each_address_of_getents_answer_counts_once_and_keeps_its_place() {
        let output = "fd00::1         STREAM store.example\nfd00::1         DGRAM  \nfd00::1         RAW    \n\
                      10.0.0.1        STREAM \n10.0.0.1        DGRAM  \n\
                      fd00:1111:2222:3333:4444:5555:6666:7777 STREAM \n";
        let found: Vec<String> = listed(output).iter().map(ToString::to_string).collect();
        assert_eq!(found, ["fd00::1", "10.0.0.1", "fd00:1111:2222:3333:4444:5555:6666:7777"]);
    }

    #[test]
    fn only_an_address_of_this_machine_is_local() {
        assert!(is_local(Ipv4Addr::LOCALHOST.into()));
        assert!(!is_local(Ipv4Addr::new(203, 0, 113, 77).into()));
    }

    #[test]
    fn only_files_and_dns_need_no_module() {
        assert_eq!(first_hosts_module(""), None);
        assert_eq!(first_hosts_module("passwd: sss\nhosts:\tfiles [ !UNAVAIL=return ] dns # mdns"), None);
        assert_eq!(first_hosts_module("hosts: files [NOTFOUND=continue]resolve dns"), Some("resolve"));
    }

    #[tokio::test]
    async fn a_name_is_never_passed_to_getent_as_an_option() {
        assert_eq!(addresses("--help").await.unwrap_err().kind(), ErrorKind::InvalidInput);
    }

    #[tokio::test]
    async fn a_host_is_reached_by_its_name_or_its_address() {
        assert_eq!(addresses("[::1]").await.unwrap(), [Ipv6Addr::LOCALHOST]);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let place = listener.local_addr().unwrap();
        let stream = connect(&format!("localhost:{}", place.port())).await.unwrap();
        assert_eq!(stream.peer_addr().unwrap(), place);
        assert_eq!(connect("localhost").await.unwrap_err().kind(), ErrorKind::InvalidInput);
    }

    #[tokio::test]
    async fn an_address_at_which_nothing_listens_is_passed_over() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let place = listener.local_addr().unwrap();
        let both = [Ipv4Addr::new(127, 0, 0, 2).into(), place.ip()];
        assert_eq!(first_to_accept(&both, place.port()).await.unwrap().peer_addr().unwrap(), place);
    }
}
