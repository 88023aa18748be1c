//! Where the key of the internal CA is kept.
//!
//! The key is in a secret owned by the application, which is read only to sign something. Juju 2.9 has no secrets:
//! there the key is in the application's peer databag. Until Juju has stored the key, it is in the leader's draft.
//!
//! A new CA is a new revision of that secret. Juju runs `secret-remove` for the revision with the retired key only when
//! no unit tracks it, and every unit that has read the secret tracks a revision.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, bail};
use etcd_charm_ports::juju::{Context, Tools};
use etcd_charm_ports::tls;
use etcd_charm_rules::event::Event;
use etcd_charm_rules::relations::authority::KEY;
use etcd_charm_rules::relations::certificates::Pair;
use etcd_charm_rules::world::World;

/// The label of the secret, which has the CA's certificate and its key.
const LABEL: &str = "certificate-authority";
const SECRET_CERTIFICATE: &str = "certificate";
const SECRET_KEY: &str = "key";
/// What an operator can do if the authority's key is lost.
const REPLACE: &str = "to replace the internal CA, relate a certificate provider and set \
    certificate_authority=relation; setting the option back to internal will then create a new CA";

/// The internal CA with its key, for a unit that has something to sign.
pub(crate) async fn at_hand(world: &World, tools: &Tools) -> Result<Pair> {
    let record = &world.peers.server_ca_record;
    if let Some(draft) = &world.host.tls.draft
        && record.is_replaced_by(draft, world.now_s)
    {
        return Ok(Pair { certificate: draft.certificate.clone(), key: draft.key.clone() });
    }
    let certificate =
        record.certificate.as_ref().context("cannot sign a certificate without an internal CA")?;
    let key = match world.peers.application.get(KEY) {
        Some(key) => key.clone(),
        None if world.juju.version.has_secrets() => {
            let secret = tools.secret_get(LABEL).await.context("cannot read the internal CA's secret")?;
            let key = secret.and_then(|mut content| content.remove(SECRET_KEY));
            key.with_context(|| {
                format!("cannot find the secret {LABEL:?} with the internal CA's key ({REPLACE})")
            })?
        }
        None => bail!("cannot find the internal CA's key in the application's databag ({REPLACE})"),
    };
    tls::key_matches(certificate, &key)
        .with_context(|| format!("cannot sign with the stored key ({REPLACE})"))?;
    Ok(Pair { certificate: certificate.clone(), key })
}

/// Stores the CA's key in a Juju secret. If Juju has no secrets, returns the key instead, for the caller to write to
/// the databag.
pub(crate) async fn keep(ca: &Pair, world: &World, tools: &Tools) -> Result<Option<String>> {
    if !world.juju.version.has_secrets() {
        return Ok(Some(ca.key.clone()));
    }
    let content = BTreeMap::from([
        (SECRET_CERTIFICATE.to_owned(), ca.certificate.clone()),
        (SECRET_KEY.to_owned(), ca.key.clone()),
    ]);
    tools.secret_put(LABEL, &content).await.context("cannot write the internal CA's secret")?;
    Ok(None)
}

/// Makes this unit track the secret's latest revision, so that the retired keys can be removed. Juju announces a new
/// revision with `secret-changed`, and `upgrade-charm` covers the rotations under earlier releases.
pub(crate) async fn release_retired(context: &Context, event: &Event, tools: &Tools) {
    let may_have_changed = *event == Event::Upgraded || event.is_secret_changed();
    if !may_have_changed || !context.juju.tracks_own_secrets() {
        return;
    }
    if let Err(error) = tools.secret_refresh(LABEL).await {
        tracing::warn!(%error, "Juju may keep the keys of retired CAs until the next rotation or refresh");
    }
}

/// Removes the secret with the CA's key. This is for when nobody trusts the internal CA any more.
pub(crate) async fn forget(world: &World, tools: &Tools) -> Result<()> {
    if world.juju.version.has_secrets()
        && let Some(id) = tools.secret_id(LABEL).await.context("cannot look up the internal CA's secret")?
    {
        tools.secret_remove(&id, None).await.context("cannot remove the internal CA's secret")?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::juju::FakeTools;
    use etcd_charm_rules::rig::worlds::{settled, three};

    use super::*;

    #[tokio::test]
    async fn a_lost_key_comes_with_its_remedy() {
        let mut w = settled(0, &three());
        w.peers.server_ca_record.certificate =
            Some(etcd_charm_rules::issuing::server_ca("etcd", 2_000_000_000).unwrap().certificate);
        let juju = FakeTools::new().tool("secret-get", "echo 'ERROR secret not found' >&2; exit 1");
        let why = format!("{:#}", at_hand(&w, &juju.tools()).await.unwrap_err());
        assert!(
            why.contains("relate a certificate provider and set certificate_authority=relation"),
            "{why}"
        );
        // Juju 2.9 has no secrets.
        w.juju.version = "2.9.0".parse().unwrap();
        let why = format!("{:#}", at_hand(&w, &juju.tools()).await.unwrap_err());
        assert!(
            why.contains("relate a certificate provider and set certificate_authority=relation"),
            "{why}"
        );
    }
}
