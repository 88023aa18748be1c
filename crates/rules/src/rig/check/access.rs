//! What must hold when it changes who gets in.

use etcd_charm_ports::etcd::UserChange;
use etcd_charm_ports::tls::Bundle;

use super::verdict::{Verdict, demand};
use crate::relations::access::{AccessList, Grant, Holder};
use crate::relations::port_trust::Anchor;
use crate::step::LastStep;
use crate::world::{PortTrustChange, World};

/// No connection outlives the server CA under which it was made.
pub(super) fn check_trusted(w: &World, cas: &str, restart: bool) -> Verdict {
    let new = Bundle::parse(cas).unwrap_or_default();
    let keeps_all = w.host.tls.certificates.as_ref().is_none_or(|old| new.contains_all(&old.trusted));
    demand(
        keeps_all || restart || w.host.server.service.is_stopped(),
        "a client with the old CA would fail later",
    )
}

pub(super) fn check_port_trust(w: &World, change: &PortTrustChange) -> Verdict {
    let trust = &change.record.trust;
    demand(
        w.peers.existing().all(|(_, peer)| peer.port_trust.needed.is_subset(trust)),
        "another unit would be locked out",
    )?;
    demand(
        !change.record.revoked.contains(&w.unit_serial(w.unit.number())),
        "this unit would refuse itself",
    )?;
    let is_unread = change.files != w.host.tls.port_trust.files && !w.host.server.service.is_stopped();
    demand(change.restart || !is_unread, "the server would never read its files")
}

pub(super) fn check_reset(w: &World, epoch: u64) -> Verdict {
    let port_trust = &w.host.tls.port_trust;
    demand(epoch > port_trust.record.reset_epoch, "the clients were already reset for this revocation")?;
    demand(epoch > port_trust.record.restarted_epoch, "the server has restarted since the revocation")?;
    demand(port_trust.revoked.is_some(), "no client could connect again")
}

pub(super) fn check_users(w: &World, changes: &[UserChange]) -> Verdict {
    demand(w.leads(), "only the leader keeps the users")?;
    let users = w.etcd.users.known();
    let others = w.peers.existing().flat_map(|(_, peer)| &peer.port_trust.trusted);
    let trusted: Vec<&Anchor> = others.chain(&w.host.tls.port_trust.record.trust).collect();
    changes.iter().try_for_each(|change| match change {
        // etcd demands that the user `root` has its role.
        UserChange::Grant(name, _) if name == "root" => Ok(()),
        UserChange::DeleteUser(name) | UserChange::Grant(name, _) | UserChange::Revoke(name, _) => {
            let is_marked = users.is_some_and(|users| {
                users.users.get(name).is_none_or(|roles| roles.contains("etcd-charm/managed"))
                    || users.roles.contains_key(&format!("etcd-charm/adding-{name}"))
            });
            let roles = users.and_then(|users| users.users.get(name));
            let is_as_released =
                roles.is_some_and(|has| has.contains("etcd-charm/released") && has.contains("root"));
            demand(is_marked || is_as_released, "this user is the operator's")
        }
        UserChange::Enable => {
            let has_singles = trusted.iter().any(|it| matches!(it, Anchor::Single(_)));
            demand(
                has_singles || !trusted.contains(&&Anchor::ServerCaForClients),
                "anybody could be any user",
            )
        }
        UserChange::Disable => demand(
            !trusted.iter().any(|it| matches!(it, Anchor::Single(_))),
            "a confined client could do everything",
        ),
        _ => Ok(()),
    })
}

/// etcd 3.4 never enforces prefixes, so a restricted relation gets no first certificate there.
fn check_admission(w: &World, key: &str, grant: &Grant) -> Verdict {
    let is_old = w.own_status().is_some_and(|own| (own.version.major, own.version.minor) == (3, 4));
    let entry = w.options.as_ref().ok().and_then(|options| options.access.prefixes.get(&grant.owner));
    let is_restricted = grant.holder == Holder::Db && entry.is_some_and(|prefixes| !prefixes.contains("*"));
    let has_pair =
        w.related.iter().any(|one| one.relation.tag() == key && one.published.contains_key("client_cert"));
    let before = &w.peers.access;
    let is_known = before.grants.contains_key(key) || before.former_clients.contains(key) || has_pair;
    demand(!is_old || !is_restricted || is_known, "a new restricted client could watch all keys")
}

pub(super) fn check_last(w: &World, access: &AccessList, step: &LastStep) -> Verdict {
    demand(w.leads(), "only the leader signs and writes secrets")?;
    match step {
        LastStep::Sign { grant, name, ca } => {
            check_admission(w, grant, &access.grants[grant])?;
            let (grant, own) = (&access.grants[grant], access.authorities.as_ref());
            demand(*name == grant.name && name != "root", "this would be somebody else's user")?;
            let keeps_its_key = matches!(grant.holder, Holder::EtcdClient | Holder::Person | Holder::Unit);
            demand(!keeps_its_key, "nobody hands out a key for this holder")?;
            let is_of_clients = own.is_some_and(|own| own.clients == *ca);
            demand(is_of_clients || grant.holder == Holder::Proxy, "a client would get in at the peer port")
        }
        LastStep::Answer { grant, relation, contents } => {
            demand(grant.starts_with(&format!("{}/", relation.tag())), "another relation would read it")?;
            let grant = &access.grants[grant];
            demand(grant.answer.is_some() || grant.confined.is_some(), "its user does not exist yet")?;
            demand(!format!("{contents:?}").contains("PRIVATE KEY"), "no answer has a key")
        }
        LastStep::RemoveSecretsExcept(in_use) => {
            let answers = access.grants.values().filter_map(|grant| grant.answer.as_ref());
            let mut given = answers.flat_map(|answer| &answer.secrets);
            demand(given.all(|id| in_use.has_id(id)), "a consumer still reads it")
        }
    }
}
