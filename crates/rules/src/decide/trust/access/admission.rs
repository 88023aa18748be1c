//! Keeps new restricted clients out while a member runs an etcd that lets them watch all keys.
//!
//! Invariant: a client that has ever had credentials here is not refused, because that would be an outage.

use etcd_charm_ports::etcd::{Version, leaks_prefixes, successor};

use super::{grants, handed, people, requests, users};
use crate::reason::Warning;
use crate::relations::Endpoint;
use crate::relations::access::AccessList;
use crate::world::{Related, World, versions};

/// Why a new client gets no credentials. It displays as the cause and the ways out.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
#[display(
    "etcd {version} cannot restrict a client to key prefixes; upgrade all members to {} or later{restriction}",
    successor(version).map_or("a supported version".to_owned(), Version::to_string)
)]
pub(super) struct Refusal {
    version: Version,
    restriction: Restriction,
}

/// What restricts a client. It displays as the way to lift that.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
enum Restriction {
    /// `client_prefixes` does, and an entry for this name would decide.
    #[display(", or lift the restriction by adding {_0}=* to client_prefixes")]
    Entry(String),
    /// The client has requested a prefix on `etcd-client`, which has no unrestricted clients.
    #[display("")]
    Request,
    /// An invalid option hides whether the client is restricted.
    #[display(", or correct the invalid option, which hides whether this client is restricted")]
    Unknown,
}

/// The oldest version that a member runs, of those that let a restricted client watch all keys.
pub(super) fn leaking_version(w: &World) -> Option<Version> {
    let own = w.own_status().map(|status| status.version.clone()).or_else(|| w.installed_version());
    let others = versions::others(w).filter_map(|(_, version)| version);
    others.chain(own).filter(leaks_prefixes).min()
}

/// How the options restrict a client with these names, the most specific first. The last is its application's or its own.
fn restriction(w: &World, names: &[&String]) -> Option<Restriction> {
    let Ok(options) = &w.options else {
        let has_charms_users = w.etcd.users.known().is_some_and(users::are_managed);
        return has_charms_users.then_some(Restriction::Unknown);
    };
    options.access.prefixes_of(names.iter().copied())?;
    let with_entry = names.iter().find(|name| options.access.prefixes.contains_key(**name));
    Some(Restriction::Entry(with_entry.or(names.last())?.to_string()))
}

/// Why this name gets no certificate that identifies a user.
pub(super) fn why_not_person(w: &World, name: &str) -> Option<Refusal> {
    if w.peers.access.knows(&people::key(name)) {
        return None;
    }
    Some(Refusal { restriction: restriction(w, &[&name.to_owned()])?, version: leaking_version(w)? })
}

/// Why this relation gets no grant.
pub(super) fn why_not_relation(w: &World, access: &AccessList, one: &Related) -> Option<Refusal> {
    let tag = one.relation.tag();
    if access.knows(&tag) {
        return None;
    }
    let restriction = match one.endpoint {
        Endpoint::EtcdClient => Restriction::Request,
        Endpoint::Db | Endpoint::Proxy => restriction(w, &[&one.common_name(), &one.application])?,
        _ => return None,
    };
    // A relation can be older than the access list.
    if handed::published(w, one).is_some() || w.inherited_relations().contains(&tag) {
        return None;
    }
    Some(Refusal { restriction, version: leaking_version(w)? })
}

/// Forgets the relations that are gone. Juju never uses a relation's number again, but a person's name can return.
pub(super) fn forget_ended_relations(w: &World, access: &mut AccessList) {
    if !handed::knows_its_relations(w) {
        return;
    }
    let relations = w.related.iter().map(|one| &one.relation).chain(w.unread.iter().map(|one| &one.relation));
    let tags = Vec::from_iter(relations.map(|relation| relation.tag()));
    access.former_clients.retain(|client| people::is_key(client) || tags.contains(client));
}

/// On the leader: the warning about the first application that is refused.
pub(crate) fn refused(w: &World) -> Option<Warning> {
    if !w.leads() {
        return None;
    }
    let access = grants::current(w);
    w.related.iter().find_map(|one| {
        let refusal = match one.endpoint {
            Endpoint::EtcdClient => requests::why_not_admitted(w, &access, one),
            _ => why_not_relation(w, &access, one),
        };
        Some(Warning::NotAdmitted { application: one.application.clone(), why: refusal?.to_string() })
    })
}

/// The warning about restricted clients that etcd does not keep to their prefixes.
pub(crate) fn leak(w: &World) -> Option<Warning> {
    let version = leaking_version(w)?;
    if grants::current(w).grants.values().all(|grant| grant.confined.is_none()) {
        return None;
    }
    Some(Warning::PrefixesLeak { fixed: successor(&version)?.clone(), version })
}
