//! How backups reach this unit's server. Its files are read for each connection, since hooks replace them.

use std::net::IpAddr;
use std::path::Path;

use anyhow::{Context as _, Result};
use etcd_charm_ports::etcd::{self, Client, ClusterId, Credentials, Error, History};
use etcd_charm_ports::host::record;
use etcd_charm_ports::tls::Certificate;
use etcd_charm_rules::world::Place;
use etcd_charm_rules::world::backups::Settings;

use crate::catalog::Source;
use crate::coordinator::lineage::{self, Answer, Lineage};
use crate::format::names::Tip;

/// The most revisions that a watch starts back from the present. etcd reads all later revisions again for each thousand
/// that it sends, so beyond this a full backup costs it less.
const BACK_MAX: i64 = 200_000;

/// A client for the server whose files are in `common`, if that serves this cluster.
pub async fn connect(common: &Path, cluster: ClusterId) -> Result<Client> {
    let file = |name| read_file(common, name);
    let credentials = Credentials {
        ca_pem: file("ca.crt")?.into(),
        cert_pem: file("client.crt")?.into(),
        key_pem: file("client.key")?.into(),
    };
    let mut causes = Vec::new();
    for endpoint in endpoints(common)? {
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

/// The client URLs of the server whose files are in `common`, in the order in which [`connect`] tries them.
pub(crate) fn endpoints(common: &Path) -> Result<Vec<String>> {
    let config = etcd::read_config(&read_file(common, "etcd.conf.yml")?)?;
    Ok(etcd::own_urls(&config.listen_client_urls, &certified_addresses(common), None))
}

/// The addresses that the server's certificate covers; none if it cannot be read.
pub(crate) fn certified_addresses(common: &Path) -> Vec<IpAddr> {
    let server = read_file(common, "server.crt").ok().and_then(|pem| Certificate::leaf(&pem));
    server.map(|server| server.addresses).unwrap_or_default()
}

fn read_file(common: &Path, name: &str) -> Result<String> {
    record::text(common.join(name))?.context("this unit does not run etcd yet")
}

/// The state of the member's users and roles, which no watch shows; `None` if its database cannot be read just now.
pub(super) fn users(common: &Path) -> Option<etcd::UsersVersion> {
    let config = record::text(common.join("etcd.conf.yml")).ok()??;
    let data_dir = etcd::read_config(&config).ok()?.data_dir?;
    etcd::UsersVersion::read(&Place::whole(&data_dir).database()).ok()
}

/// Opens a watch at the revision `from`, or at the present one. Returns the watch with the tip at its start, and the
/// cluster's present revision. There is no watch if the member does not have that revision, or it is too far back.
pub(super) async fn watch(
    client: &Client,
    from: Option<i64>,
    settings: &Settings,
) -> Result<(Option<(History, Tip)>, i64)> {
    let present = client.confirm_quorum().await?;
    let revision = from.unwrap_or(present);
    if !(0..=BACK_MAX).contains(&(present - revision)) {
        return Ok((None, present));
    }
    let opened = client.history(revision, &settings.salt.0).await?;
    Ok((opened.map(|(history, fingerprint)| (history, Tip { revision, fingerprint })), present))
}

/// Asks the member for the cluster's revision and, if a tip is given, for its fingerprint of that tip's revision.
pub(super) async fn answer(client: &Client, tip: Option<Tip>, settings: &Settings) -> Result<Answer> {
    let (opened, revision) = match tip {
        Some(tip) => watch(client, Some(tip.revision), settings).await?,
        None => (None, client.confirm_quorum().await?),
    };
    Ok(Answer { revision, fingerprint: opened.map(|(_, tip)| tip.fingerprint) })
}

/// How the newest timeline is related to this member. `era` is the latest that its unit knows to be its own.
pub async fn lineage(client: &Client, source: &Source, settings: &Settings, era: u32) -> Result<Lineage> {
    let Some(newest) = source.timelines.last() else { return Ok(Lineage::Foreign) };
    Ok(lineage::of(newest, settings, era, answer(client, newest.tip(), settings).await?))
}
