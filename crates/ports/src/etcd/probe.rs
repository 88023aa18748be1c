//! Finds out how far a connection to one of etcd's ports gets. The API cannot tell: to a client, a firewall, a lost
//! machine and a server without a quorum are all the same timeout, and the peer port has no API.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{CertificateError, ClientConfig, RootCertStore};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};
use tokio_rustls::TlsConnector;

use super::client::Credentials;
use super::member::Member;
use super::url::host_of;
use crate::network;

/// A machine that is up accepts or refuses a connection at once. This leaves time to repeat a lost packet.
pub const PORT_TIMEOUT: Duration = Duration::from_secs(3);
/// A healthy member responds well within this time, so its ports need to be tried only afterwards.
pub const PROMPT_RESPONSE: Duration = Duration::from_millis(250);

/// How far a connection got.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub enum PortAnswer {
    /// The machine is down or has no route, or a firewall drops the packets.
    #[display("no response")]
    Silent,
    /// Nothing listens there, or a firewall rejects the packets.
    #[display("refused")]
    Refused,
    /// The server hangs, or has not yet seen its quorum.
    #[display("connects but does not respond")]
    Mute,
    /// So etcd treats a revoked certificate, and a member's that lacks the address from which it connects.
    #[display("closes the connection")]
    HangsUp,
    /// The server's TLS has ended the handshake.
    #[display("rejects this unit's certificate")]
    Rejects,
    /// This side's TLS has ended it, for this fault of the server's certificate.
    #[display("its certificate {_0}")]
    Untrusted(&'static str),
    /// Nothing was found wrong.
    #[display("open")]
    Open,
}

/// What a member's ports do with a new connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Presence {
    /// At least one port accepts it.
    Accepting,
    /// No port accepts it, but the machine refuses it.
    Refusing,
    /// No port responds.
    Lost,
}

/// Connects to all of a member's ports at the same time.
pub async fn presence(member: &Member) -> Presence {
    let urls = member.client_urls.iter().chain(&member.peer_urls);
    let answers = join_all(urls.map(|url| probe(url, None, PORT_TIMEOUT))).await;
    if answers.contains(&PortAnswer::Open) {
        Presence::Accepting
    } else if answers.contains(&PortAnswer::Refused) {
        Presence::Refusing
    } else {
        Presence::Lost
    }
}

/// Tries the port of this URL for at most `limit`. Without usable credentials it only connects.
pub async fn probe(url: &str, credentials: Option<&Credentials>, limit: Duration) -> PortAnswer {
    let deadline = Instant::now() + limit;
    let place = url.split_once("://").map_or(url, |(_, place)| place).trim_end_matches('/');
    let stream = match timeout_at(deadline, network::connect(place)).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => return PortAnswer::Refused,
        Ok(Err(_)) | Err(_) => return PortAnswer::Silent,
    };
    let Some(connector) = credentials.filter(|_| url.starts_with("https://")).and_then(connector) else {
        return PortAnswer::Open;
    };
    match timeout_at(deadline, ask_version(stream, host_of(url), &connector)).await {
        Ok(Ok(())) => PortAnswer::Open,
        Ok(Err(error)) => classify(&error),
        Err(_) => PortAnswer::Mute,
    }
}

fn connector(credentials: &Credentials) -> Option<TlsConnector> {
    let mut roots = RootCertStore::empty();
    roots
        .add_parsable_certificates(CertificateDer::pem_slice_iter(&credentials.ca_pem).map_while(Result::ok));
    let chain = CertificateDer::pem_slice_iter(&credentials.cert_pem).map_while(Result::ok).collect();
    let key = PrivateKeyDer::from_pem_slice(&credentials.key_pem).ok()?;
    #[expect(
        deprecated,
        reason = "ring lacks post-quantum key exchange, but etcd's client uses it anyway, and aws-lc would slow every build"
    )]
    let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    let builder = builder.with_safe_default_protocol_versions().ok()?.with_root_certificates(roots);
    Some(Arc::new(builder.with_client_auth_cert(chain, key).ok()?).into())
}

/// With TLS 1.3 a server rejects a certificate after the client's handshake has ended, so only a reply proves anything.
async fn ask_version(stream: TcpStream, host: &str, connector: &TlsConnector) -> io::Result<()> {
    let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    let mut stream = connector.connect(name, stream).await?;
    let written = stream.write_all(b"GET /version HTTP/1.0\r\n\r\n").await;
    // The server's alert says more than the failed write that it causes.
    stream.read_u8().await.and(written)
}

fn classify(error: &io::Error) -> PortAnswer {
    match error.get_ref().and_then(|cause| cause.downcast_ref()) {
        Some(rustls::Error::AlertReceived(_)) => PortAnswer::Rejects,
        Some(rustls::Error::InvalidCertificate(fault)) => PortAnswer::Untrusted(match fault {
            CertificateError::ExpiredContext { .. } => "has expired",
            CertificateError::NotValidYetContext { .. } => "is not valid yet",
            CertificateError::NotValidForNameContext { .. } => "is for another address",
            _ => "is not trusted here",
        }),
        _ => PortAnswer::HangsUp,
    }
}

#[cfg(feature = "against-etcd")]
#[cfg(test)]
mod against_etcd {
    use super::*;
    use crate::etcd::test_server::{PATIENCE, Pki, Server, binaries};

    #[tokio::test]
    async fn both_ports_tell_which_side_rejects_the_other() {
        let (pki, stranger) = (Pki::new(), Pki::new().credentials);
        let unknown = Credentials { ca_pem: pki.credentials.ca_pem.clone(), ..stranger.clone() };
        for binaries in binaries() {
            let mut server = Server::alone(&binaries, &pki).await;
            for url in [server.client_url.as_str(), server.peer_url()] {
                assert_eq!(probe(url, Some(&pki.credentials), PATIENCE).await, PortAnswer::Open);
                assert_eq!(probe(url, Some(&unknown), PATIENCE).await, PortAnswer::Rejects);
                let untrusted = PortAnswer::Untrusted("is not trusted here");
                assert_eq!(probe(url, Some(&stranger), PATIENCE).await, untrusted);
            }
            server.kill().await;
            assert_eq!(probe(server.peer_url(), None, PATIENCE).await, PortAnswer::Refused);
        }
    }
}
