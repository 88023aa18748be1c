//! What the leader signs, and which secrets it writes, before it writes the access list.

use super::requests;
use crate::decide::reports::publication::client_urls;
use crate::relations::access::{AccessList, Answer, Holder, successor};
use crate::relations::etcd_client;
use crate::step::LastStep;
use crate::world::{Related, World};

/// The signatures, the answers on `etcd-client` and the removals of secrets that `access` calls for. `access` is the
/// access list as the leader is about to write it.
pub fn all(w: &World, access: &AccessList) -> Vec<LastStep> {
    let ended = w.peers.access.grants.iter().filter(|(key, _)| !access.grants.contains_key(*key));
    let secrets = ended.filter_map(|(_, grant)| grant.answer.clone()).flat_map(|answer| answer.secrets);
    let mut all = signatures(access);
    all.extend(requests::relations(w).filter_map(|one| answers(w, access, one)).flatten());
    all.extend(secrets.map(LastStep::RemoveSecret));
    #[cfg(any(test, feature = "testing"))]
    crate::decide::rig::check::enforce_last(w, access, &all);
    all
}

/// A step for each grant that lacks a pair of the current generation, or whose key was lost with the Juju secret. The
/// member CA signs for a proxy, since that also connects to the peer port.
fn signatures(access: &AccessList) -> Vec<LastStep> {
    let Some(own) = &access.authorities else { return Vec::new() };
    let anchor = own.anchor();
    let issued = access
        .grants
        .iter()
        .filter(|(key, grant)| access.issues_for(grant.holder) && successor(key).is_none());
    issued
        .filter(|(_, grant)| {
            grant.key.is_none() || !grant.leaf().is_some_and(|leaf| anchor.has_issued(&leaf))
        })
        .map(|(key, grant)| LastStep::Sign {
            grant: key.clone(),
            name: grant.name.clone(),
            ca: if grant.holder == Holder::Proxy { &own.members } else { &own.clients }.clone(),
        })
        .collect()
}

/// A step for each answerable request of this relation whose secrets are missing or outdated.
fn answers(w: &World, access: &AccessList, one: &Related) -> Option<Vec<LastStep>> {
    let (urls, ca) = (client_urls(w, one)?, &w.host.tls.credentials.as_ref()?.ca);
    let step = |key: String| {
        let grant = access.grants.get(&key)?;
        let contents = etcd_client::secrets(&grant.name, &urls, ca);
        let is_told = grant.answer.as_ref().is_some_and(|answer| answer.digest == Answer::digest(&contents));
        (!is_told).then(|| LastStep::Answer { grant: key, relation: one.relation.clone(), contents })
    };
    Some(requests::answerable(w, access, one)?.into_iter().filter_map(|(_, key)| step(key)).collect())
}
