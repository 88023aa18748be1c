//! Finds a working member among several endpoints.

use std::future::pending;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt as _};

use super::Result;
use super::client::{Client, Credentials};
use super::error::Error;
use super::member::ClusterId;
use super::probe::PortAnswer;
use crate::lists::distinct;

/// A member that needs longer than this for one read is not the one to use.
const PATIENCE: Duration = Duration::from_secs(2);

/// A client for the first endpoint that confirms a quorum. All are asked at once, each for 2 s. Only voters
/// can confirm: a learner refuses the read. If the cluster is known, answers from others do not count. The
/// client's permissions are not checked. [`Error::NobodyServes`] has the causes in the given order.
pub async fn reach(
    endpoints: &[String],
    credentials: &Credentials,
    cluster: Option<ClusterId>,
) -> Result<Client> {
    reach_unless_lost(endpoints, credentials, cluster, |_| pending()).await
}

/// Like [`reach`], but stops waiting for an endpoint once the future that `until_lost` returns for it has ended.
pub async fn reach_unless_lost<Lost: Future<Output = ()>>(
    endpoints: &[String],
    credentials: &Credentials,
    cluster: Option<ClusterId>,
    until_lost: impl Fn(String) -> Lost,
) -> Result<Client> {
    let endpoints = distinct(endpoints, PartialEq::eq);
    let mut probes = FuturesUnordered::new();
    for (place, endpoint) in endpoints.iter().enumerate() {
        let lost = until_lost(endpoint.to_string());
        probes.push(async move {
            tokio::select! {
                biased;
                probed = probe(endpoint, credentials, cluster) => (place, probed.map_err(|error| error.to_string())),
                () = lost => (place, Err(PortAnswer::Silent.to_string())),
            }
        });
    }
    let mut causes = vec![String::new(); endpoints.len()];
    while let Some((place, probe)) = probes.next().await {
        match probe {
            Ok(client) => return Ok(client),
            Err(error) => causes[place] = format!("{}: {error}", endpoints[place]),
        }
    }
    Err(Error::NobodyServes(causes))
}

async fn probe(endpoint: &str, credentials: &Credentials, cluster: Option<ClusterId>) -> Result<Client> {
    let client = Client::connect(endpoint, credentials)?.of_cluster(cluster);
    client.clone().with_timeout(PATIENCE).prove_quorum().await?;
    Ok(client)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_empty_list_of_endpoints_is_reported_as_such() {
        let credentials = Credentials { ca_pem: vec![], cert_pem: vec![], key_pem: vec![] };
        let error = reach(&[], &credentials, None).await.unwrap_err();
        assert_eq!(error.to_string(), "cannot reach a working member: none is known");
        assert!(error.is_retryable());
    }
}
