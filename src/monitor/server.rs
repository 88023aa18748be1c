//! Answers every request with the metrics. It interprets nothing of a request, so it needs no library for HTTP.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use etcd_charm_ports::host::record;
use etcd_charm_ports::paths::{COMMON, port_trust};
use etcd_charm_ports::tls;
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader,
};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

use super::metrics::{self, Settings};

const CONNECTIONS_MAX: usize = 32;
const REQUEST_BYTES_MAX: u64 = 16 << 10;
/// The time limit for one connection.
const PATIENCE: Duration = Duration::from_secs(5);

/// Serves the metrics at this address, for ever. With TLS the server presents etcd's own certificate, and admits those
/// whom etcd's client port trusts. A port that is taken is tried again without an error, so that the service's other
/// port is still served.
pub(super) async fn serve(address: SocketAddr, has_tls: bool, settings: Settings) -> Result<()> {
    let listener = loop {
        match TcpListener::bind(address).await {
            Ok(listener) => break listener,
            Err(error) => tracing::warn!("cannot listen on {address}: {error}"),
        }
        sleep(2 * PATIENCE).await;
    };
    let places = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    loop {
        let place = places.clone().acquire_owned().await?;
        let Ok((stream, _)) = listener.accept().await else {
            sleep(PATIENCE / 50).await;
            continue;
        };
        let settings = settings.clone();
        tokio::spawn(async move {
            if let Ok(Err(error)) = timeout(PATIENCE, converse(stream, has_tls, settings)).await {
                tracing::debug!("cannot respond to a metrics request: {error:#}");
            }
            drop(place);
        });
    }
}

/// Answers one connection, after a TLS handshake if `has_tls`. The certificates are read for each connection, since
/// hooks replace them.
async fn converse(stream: TcpStream, has_tls: bool, settings: Settings) -> Result<()> {
    if !has_tls {
        return answer(stream, settings).await;
    }
    let file = |name| record::text(format!("{COMMON}/{name}"))?.context("this unit has no certificates yet");
    let trusted = record::text(port_trust::CLIENTS)?.map_or_else(|| file("ca.crt"), Ok)?;
    let tls = tls::server_settings(&file("server.crt")?, &file("server.key")?, &trusted)?;
    answer(TlsAcceptor::from(Arc::new(tls)).accept(stream).await?, settings).await
}

async fn answer(mut stream: impl AsyncRead + AsyncWrite + Unpin, settings: Settings) -> Result<()> {
    let (mut request, mut line) = (BufReader::new((&mut stream).take(REQUEST_BYTES_MAX)), Vec::new());
    while line != b"\r\n" {
        line.clear();
        ensure!(request.read_until(b'\n', &mut line).await? > 0, "the request is incomplete or too long");
    }
    let text = metrics::now(settings);
    let head = "HTTP/1.1 200 OK\r\nContent-Type: text/plain; version=0.0.4\r\nConnection: close";
    stream.write_all(format!("{head}\r\nContent-Length: {}\r\n\r\n{text}", text.len()).as_bytes()).await?;
    Ok(stream.shutdown().await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn ask(request: &[u8]) -> (Result<()>, String) {
        let (mut near, far) = tokio::io::duplex(1 << 20);
        near.write_all(request).await.unwrap();
        let (outcome, mut text) = (
            answer(far, Settings { has_store: true, ca_change_s: Some(7), ..Settings::default() }).await,
            String::new(),
        );
        near.read_to_string(&mut text).await.unwrap();
        (outcome, text)
    }

    #[tokio::test]
    async fn a_whole_request_is_answered_and_an_endless_one_is_not() {
        let (_, text) = ask(b"GET /metrics HTTP/1.1\r\nHost: here\r\n\r\n").await;
        assert!(
            text.starts_with("HTTP/1.1 200 OK") && text.contains("\netcd_charm_backups_configured 1\n"),
            "{text}"
        );
        assert!(text.contains("\netcd_charm_ca_change_days_left 0\n"), "{text}");
        let (outcome, text) = ask(&vec![b'x'; 20 << 10]).await;
        assert!(outcome.is_err() && text.is_empty());
    }
}
