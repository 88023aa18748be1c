//! What the leader signs, and which secrets it writes, before it writes the access list.

use etcd_charm_ports::juju::bare_secret_id;

use super::requests;
use crate::decide::reports::publication::client_urls;
use crate::event::Event;
use crate::relations::access::{AccessList, Answer, Holder, successor};
use crate::relations::etcd_client;
use crate::step::{LastStep, SecretsInUse};
use crate::world::{Related, World};

/// The signatures, the answers on `etcd-client` and the removals of secrets that `access` calls for. `access` is the
/// access list as the leader is about to write it.
pub fn all(w: &World, access: &AccessList) -> Vec<LastStep> {
    let mut all = signatures(access);
    all.extend(requests::relations(w).filter_map(|one| answers(w, access, one)).flatten());
    if may_have_left_over_secrets(w, access) {
        all.push(LastStep::RemoveSecretsExcept(secrets_in_use(access)));
    }
    #[cfg(any(test, feature = "testing"))]
    crate::rig::check::enforce_last(w, access, &all);
    all
}

/// Whether this hook looks for the secrets of ended requests, which costs a few hook tool calls. The access list alone
/// cannot tell: up to 3.6, Juju keeps the secrets of a hook that it has rejected, but not the grant that the hook wrote.
fn may_have_left_over_secrets(w: &World, access: &AccessList) -> bool {
    if !w.version.has_secrets() {
        return false;
    }
    let mut requests = w.peers.access.grants.iter().filter(|(_, grant)| grant.holder == Holder::EtcdClient);
    if requests.any(|(key, _)| !access.grants.contains_key(key)) {
        return true;
    }
    match &w.event {
        Event::Look(hook) => hook == "etcd-client-relation-broken",
        // A full check catches up on the removals that the retry of a failed hook has left out.
        // That hook may have been the one that has ended all requests for `client_access=full`.
        Event::UpdateStatus | Event::Woken(_) => {
            let has_had_requests = !access.withdrawn.is_empty() || requests::relations(w).next().is_some();
            has_had_requests || w.options.as_ref().is_ok_and(|options| options.access.by_role)
        }
        _ => false,
    }
}

fn secrets_in_use(access: &AccessList) -> SecretsInUse {
    let answers = access.grants.values().filter_map(|grant| grant.answer.as_ref());
    let ids = answers.flat_map(|answer| &answer.secrets).map(|id| bare_secret_id(id).to_owned());
    let requests = access.grants.iter().filter(|(_, grant)| grant.holder == Holder::EtcdClient);
    SecretsInUse { ids: ids.collect(), labels: requests.flat_map(|(key, _)| Answer::labels(key)).collect() }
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
