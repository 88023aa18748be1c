//! etcd as a consumer knows it: from the files in the current directory, read again whenever they change.

use std::fs;
use std::time::{Duration, SystemTime};

use anyhow::Result;
use etcd_client::{Certificate, Client, ConnectOptions, Error, Identity, TlsOptions};

const FILES: [&str; 4] = ["endpoints", "ca.crt", "client.crt", "client.key"];
/// The first request also opens the connection, which takes several round trips.
const HANDSHAKES_MAX: Duration = Duration::from_millis(400);

#[derive(Default)]
pub struct Cluster {
    /// The connection that answered last, and when the files behind it were written.
    open: Option<(Client, Vec<SystemTime>)>,
    failures: usize,
}

impl Cluster {
    /// Sends one request. If it fails, the next one goes to the next endpoint.
    pub async fn ask<T>(
        &mut self,
        patience: Duration,
        request: impl AsyncFnOnce(&mut Client) -> Result<T, Error>,
    ) -> Result<T> {
        let asked = async {
            let written =
                FILES.iter().map(|file| fs::metadata(file)?.modified()).collect::<Result<_, _>>()?;
            let (mut client, patience) = match self.open.take() {
                Some((client, known)) if known == written => (client, patience),
                _ => (self.connect().await?, patience + HANDSHAKES_MAX),
            };
            let answer = tokio::time::timeout(patience, request(&mut client)).await??;
            self.open = Some((client, written));
            anyhow::Ok(answer)
        };
        let answer = asked.await;
        self.failures += usize::from(answer.is_err());
        answer
    }

    async fn connect(&self) -> Result<Client> {
        let [endpoints, ca, certificate, key] = FILES.map(fs::read_to_string);
        let endpoints = endpoints?;
        let endpoints: Vec<&str> = endpoints.trim().split(',').collect();
        let tls = TlsOptions::new()
            .ca_certificate(Certificate::from_pem(ca?))
            .identity(Identity::from_pem(certificate?, key?));
        let endpoint = endpoints[self.failures % endpoints.len()];
        Ok(Client::connect([endpoint], Some(ConnectOptions::new().with_tls(tls))).await?)
    }
}
