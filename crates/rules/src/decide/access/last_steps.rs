//! What the leader signs, and which secrets it writes, before it writes the ledger.

use super::requests;
use crate::decide::reports::publication::client_urls;
use crate::relations::access::{AccessList, Answer, Holder, successor};
use crate::relations::{Endpoint, etcd_client};
use crate::step::LastStep;
use crate::world::{Related, World};

/// The steps for the ledger as it is to be written.
pub fn all(w: &World, access: &AccessList) -> Vec<LastStep> {
    let askers = w.related.iter().filter(|one| one.endpoint == Endpoint::EtcdClient);
    let ended = w.peers.access.grants.iter().filter(|(key, _)| !access.grants.contains_key(*key));
    let secrets = ended.filter_map(|(_, grant)| grant.answer.clone()).flat_map(|answer| answer.secrets);
    let mut all = signatures(access);
    all.extend(askers.filter_map(|one| answers(w, access, one)).flatten());
    all.extend(secrets.map(LastStep::RemoveSecret));
    #[cfg(any(test, feature = "testing"))]
    crate::decide::rig::check::enforce_last(w, access, &all);
    all
}

/// Each grant needs a pair of the current generation, and its key may have been lost with the Juju secret. A proxy also asks the peer port.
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

fn answers(w: &World, access: &AccessList, one: &Related) -> Option<Vec<LastStep>> {
    let (urls, ca) = (client_urls(w, one)?, &w.host.credentials.as_ref()?.ca);
    let step = |key: String| {
        let grant = access.grants.get(&key)?;
        let contents = etcd_client::secrets(&grant.name, &urls, ca);
        let is_told = grant.answer.as_ref().is_some_and(|answer| answer.digest == Answer::digest(&contents));
        (!is_told).then(|| LastStep::Answer { grant: key, relation: one.relation.clone(), contents })
    };
    Some(requests::answerable(w, access, one)?.into_iter().filter_map(|(_, key)| step(key)).collect())
}
