//! How backups reach this unit's server. Its files are read for each connection, since hooks replace them.

use std::path::Path;

use anyhow::{Context as _, Result};

use crate::etcd::{self, Client, ClusterId, Credentials, Error};
use crate::host::record;

/// A client for the server whose files are in `common`, if that serves this cluster.
pub(crate) async fn connect(common: &Path, cluster: ClusterId) -> Result<Client> {
    let file = |name| record::text(common.join(name))?.context("this unit does not run etcd yet");
    let credentials = Credentials {
        ca_pem: file("ca.crt")?.into(),
        cert_pem: file("client.crt")?.into(),
        key_pem: file("client.key")?.into(),
    };
    let config = etcd::read_config(&file("etcd.conf.yml")?)?;
    let listeners = config.listen_client_urls.iter().filter_map(|url| etcd::tls_listener(url));
    let near = listeners.filter(|at| at.ip().is_unspecified() || at.ip().is_loopback());
    let mut causes = Vec::new();
    for endpoint in near.map(|at| etcd::loopback(at.port())).chain(config.advertise_client_urls.clone()) {
        let connected = async {
            let client = Client::connect(&endpoint, &credentials)?.of_cluster(Some(cluster));
            client.members().await.map(|_| client)
        };
        match connected.await {
            Ok(client) => return Ok(client),
            Err(error) => causes.push(error.to_string()),
        }
    }
    causes.truncate(1);
    Err(Error::NobodyServes(causes).into())
}
