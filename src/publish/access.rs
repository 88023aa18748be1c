//! The leader signs what the ledger lacks, answers the requests on `etcd-client`, and writes the ledger.

use anyhow::{Context as _, Result};

use crate::data::archive::sha256;
use crate::decide::access::{ledger, requests};
use crate::decide::reports::publication::client_urls;
use crate::issuing::access as issuing;
use crate::juju::Tools;
use crate::relations::access::{Answer, Grant, Ledger};
use crate::relations::{Endpoint, changes, etcd_client};
use crate::sealing;
use crate::world::{Related, World};

/// Afterwards the world has the ledger that the databag will have, since the leader gets no hook for its own writes.
/// Private keys that an earlier revision has left in the open are sealed on the way.
pub(super) async fn record(world: &mut World, tools: &Tools) -> Result<()> {
    let mut ledger = ledger::current(world);
    if ledger.authorities.is_none() || !world.writes_for_application() {
        return Ok(());
    }
    for (key, ca) in ledger::to_sign(&ledger) {
        let Some(grant) = ledger.grants.get_mut(&key) else { continue };
        let pair = issuing::client(&ca, &grant.name, None)
            .with_context(|| format!("cannot sign for {}", grant.name))?;
        grant.renew(pair.certificate, Some(pair.key));
    }
    for one in world.related.iter().filter(|one| one.endpoint == Endpoint::EtcdClient) {
        // One consumer's trouble must not hold up a revocation.
        if let Err(error) = answer(world, one, &mut ledger, tools).await {
            tracing::error!(error = %format!("{error:#}"), "could not answer {}", one.application);
        }
    }
    let before = std::mem::replace(&mut world.juju.peers.ledger, ledger);
    let peers = &world.peers;
    let mut news = changes(&peers.application, &peers.ledger.write());
    let exposed = peers.exposed.iter().filter(|_| peers.ledger.is_in_use && world.version.has_secrets());
    for key in exposed {
        news.entry(key.clone()).or_insert_with(|| peers.application.get(key).cloned());
    }
    if let Err(error) = sealing::write(world, &news, tools).await {
        world.juju.peers.ledger = before;
        return Err(error).context("cannot write who has access to the application's databag");
    }
    let ended = before.grants.iter().filter(|(key, _)| !peers.ledger.grants.contains_key(*key));
    for id in ended.filter_map(|(_, grant)| grant.answer.as_ref()).flat_map(|answer| &answer.secrets) {
        if let Err(error) = tools.secret_remove(id).await {
            tracing::warn!(%error, "could not remove the secret of a request that has ended");
        }
    }
    Ok(())
}

/// A request keeps its two secrets, since consumers take new ones for a new user.
async fn answer(world: &World, one: &Related, ledger: &mut Ledger, tools: &Tools) -> Result<()> {
    let Some((urls, signed)) = client_urls(world, one).zip(world.host.credentials.as_ref()) else {
        return Ok(());
    };
    for (_, key) in requests::answerable(world, ledger, one).unwrap_or_default() {
        let Some(Grant { name, answer, .. }) = ledger.grants.get_mut(&key) else { continue };
        let contents = etcd_client::secrets(name, &urls, &signed.ca);
        let digest = sha256(&serde_json::to_vec(&contents)?);
        if answer.as_ref().is_some_and(|answer| answer.digest == digest) {
            continue;
        }
        let mut secrets = answer.clone().map(|answer| answer.secrets).unwrap_or_default();
        for (id, content) in secrets.iter_mut().zip(&contents) {
            if id.is_empty() {
                *id = tools.secret_add(&format!("etcd-client.{}", uuid::Uuid::new_v4()), content).await?;
                tools.secret_grant(id, &one.relation).await?;
            } else {
                tools.secret_set(id, content).await?;
            }
        }
        *answer = Some(Answer { secrets, digest });
    }
    Ok(())
}
