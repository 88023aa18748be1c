//! Answers every request with metrics: etcd's at one path, and the charm's at all others. It interprets only the path
//! of a request and passes nothing of it on to etcd, so it needs no library for HTTP.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use etcd_charm_ports::host::record;
use etcd_charm_ports::paths::{COMMON, port_trust};
use etcd_charm_ports::{network, tls};
use etcd_charm_rules::relations::prometheus::ETCD_METRICS_PATH;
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
/// whose CA etcd's client port trusts. It ignores the revocation list, which has Prometheus' certificate. A port that is taken is tried again without an error, so that the service's other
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
    let response = if read_path(&mut stream).await? == ETCD_METRICS_PATH {
        etcd_metrics(&settings).await
    } else {
        response("200 OK", &metrics::now(settings))
    };
    stream.write_all(response.as_bytes()).await?;
    Ok(stream.shutdown().await?)
}

/// Reads the head of a request, and returns its path.
async fn read_path(stream: impl AsyncRead + Unpin) -> Result<String> {
    let mut request = BufReader::new(stream.take(REQUEST_BYTES_MAX));
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        ensure!(request.read_until(b'\n', &mut head).await? > 0, "the request is incomplete or too long");
    }
    Ok(String::from_utf8_lossy(&head).split(' ').nth(1).unwrap_or_default().to_owned())
}

/// etcd's own response. Without one the request fails, so that Prometheus reports the target as down.
async fn etcd_metrics(settings: &Settings) -> String {
    let relayed = async {
        let url = settings.etcd_url.as_deref().context("its address is unknown")?;
        anyhow::Ok(network::http_get(url, "/metrics").await?)
    };
    relayed.await.unwrap_or_else(|error| {
        response("503 Service Unavailable", &format!("cannot query etcd: {error:#}\n"))
    })
}

fn response(status: &str, text: &str) -> String {
    let headers = "Content-Type: text/plain; version=0.0.4\r\nConnection: close";
    format!("HTTP/1.1 {status}\r\n{headers}\r\nContent-Length: {}\r\n\r\n{text}", text.len())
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

    #[tokio::test]
    async fn a_request_for_the_metrics_of_etcd_fails_without_etcd() {
        let (_, text) = ask(b"GET /metrics/etcd HTTP/1.1\r\nHost: here\r\n\r\n").await;
        assert!(text.starts_with("HTTP/1.1 503 "), "{text}");
    }
}
