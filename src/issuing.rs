//! The application's own certificate authority in use: creating it, finding and storing its key, signing.
//!
//! The key is in a secret owned by the application, which is read only to sign something. Juju 2.9 has no
//! secrets: there it is in the application's peer databag. Until Juju has stored it, it is in the leader's
//! draft.

pub(crate) mod access;

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, bail};

use crate::clock;
use crate::juju::Tools;
use crate::relations::authority::{Draft, KEY, SHARED_NAME};
use crate::relations::certificates::Pair;
use crate::tls::{self, Authority, Request, Validity};
use crate::world::World;

/// The secret's label. Its content: the certificate and the key.
const LABEL: &str = "certificate-authority";
const SECRET_CERTIFICATE: &str = "certificate";
const SECRET_KEY: &str = "key";
const DAY_S: i64 = 86_400;
/// Renewed after two thirds of this.
const AUTHORITY_DAYS: i64 = 3650;
/// Renewed after two thirds of this.
const LEAF_DAYS: i64 = 365;
/// What an operator can do if the authority's key is lost.
const REPLACE: &str = "to replace the authority, relate another one and set certificate_authority=relation; setting it to internal again creates a new one";
/// Certificates become valid this much before they are signed, since machines' clocks differ.
const BEFORE_S: i64 = 3600;

fn validity(days: i64) -> Validity {
    let now_s = i64::try_from(clock::now_s()).unwrap_or(i64::MAX - AUTHORITY_DAYS * DAY_S);
    Validity { not_before_s: now_s - BEFORE_S, not_after_s: now_s + days * DAY_S }
}

/// A new authority with its client pair. Its name contains `application` and a random part, so that two of
/// them in one trust store are never confused.
pub(crate) fn make(application: &str) -> Result<Draft> {
    let id = uuid::Uuid::new_v4().simple().to_string();
    let name: String = format!("{} CA {}", application.chars().take(40).collect::<String>(), &id[..8]);
    let authority = Authority::create(&name, validity(AUTHORITY_DAYS))
        .context("cannot create a certificate authority")?;
    let client = client_pair(&authority, SHARED_NAME)?;
    Ok(Draft { certificate: authority.certificate_pem, key: authority.key_pem, client })
}

pub(crate) fn client_pair(authority: &Authority, name: &str) -> Result<Pair> {
    let request = Request::new(name, &[]).context("cannot request a client certificate")?;
    let certificate = authority
        .sign_client(&request.csr_pem, name, validity(LEAF_DAYS))
        .context("cannot sign the client certificate")?;
    Ok(Pair { certificate, key: request.key_pem })
}

/// A certificate for the requesting unit, with the names that it requests: only the unit itself can write its
/// request.
pub(crate) fn member(authority: &Authority, request: &str) -> Result<String> {
    let asked = tls::asked(request).context("cannot read a unit's signing request")?;
    authority
        .sign_member(request, &asked.common_name, &asked.sans, validity(LEAF_DAYS))
        .context("cannot sign a unit's certificate")
}

/// The authority with its key, for a unit that has something to sign.
pub(crate) async fn at_hand(world: &World, tools: &Tools) -> Result<Authority> {
    let record = &world.peers.authority;
    if let Some(draft) = &world.host.draft
        && record.is_replaced_by(draft, world.now_s)
    {
        return Ok(draft.authority());
    }
    let certificate = record.certificate.as_ref().context("cannot sign without an authority")?;
    let key = match world.peers.application.get(KEY) {
        Some(key) => key.clone(),
        None if world.juju.version.has_secrets() => {
            let secret = tools.secret_get(LABEL).await.context("cannot read the authority's secret")?;
            let key = secret.and_then(|mut content| content.remove(SECRET_KEY));
            key.with_context(|| {
                format!("cannot find the secret {LABEL:?} with the authority's key ({REPLACE})")
            })?
        }
        None => bail!("cannot find the authority's key in the application's databag ({REPLACE})"),
    };
    Authority::from_pem(certificate, &key)
        .with_context(|| format!("cannot sign with the stored key ({REPLACE})"))
}

/// Stores the key in Juju. If Juju has secrets, the databag gets no key; returns what to write there.
pub(crate) async fn keep(authority: &Authority, world: &World, tools: &Tools) -> Result<Option<String>> {
    if !world.juju.version.has_secrets() {
        return Ok(Some(authority.key_pem.clone()));
    }
    let content = BTreeMap::from([
        (SECRET_CERTIFICATE.to_owned(), authority.certificate_pem.clone()),
        (SECRET_KEY.to_owned(), authority.key_pem.clone()),
    ]);
    match tools.secret_id(LABEL).await.context("cannot look up the authority's secret")? {
        Some(id) => tools.secret_set(&id, &content).await,
        None => tools.secret_add(LABEL, &content).await.map(drop),
    }
    .context("cannot write the authority's secret")?;
    Ok(None)
}

/// Deletes the key from Juju, when nobody trusts its authority any more.
pub(crate) async fn forget(world: &World, tools: &Tools) -> Result<()> {
    if world.juju.version.has_secrets()
        && let Some(id) = tools.secret_id(LABEL).await.context("cannot look up the authority's secret")?
    {
        tools.secret_remove(&id).await.context("cannot remove the authority's secret")?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::rig::worlds::{settled, three};
    use crate::juju::FakeTools;

    #[tokio::test]
    async fn a_lost_key_comes_with_its_remedy() {
        let mut w = settled(0, &three());
        w.peers.authority.certificate = Some(make("etcd").unwrap().certificate);
        let juju = FakeTools::new().tool("secret-get", "echo 'ERROR secret not found' >&2; exit 1");
        let why = format!("{:#}", at_hand(&w, &juju.tools()).await.unwrap_err());
        assert!(why.contains("relate another one and set certificate_authority=relation"), "{why}");
        // Juju 2.9 has no secrets.
        w.juju.version = "2.9.0".parse().unwrap();
        let why = format!("{:#}", at_hand(&w, &juju.tools()).await.unwrap_err());
        assert!(why.contains("relate another one and set certificate_authority=relation"), "{why}");
    }
}
