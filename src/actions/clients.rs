//! `list-clients` and `revoke-client`: show who has credentials, and end a client's access.

use std::collections::BTreeSet;

use anyhow::{Context as _, Error, Result};
use etcd_charm_ports::etcd::Users;
use etcd_charm_ports::juju::Tools;
use etcd_charm_ports::times;
use etcd_charm_rules::decide::trust::access::listing::{self, Listed};
use etcd_charm_rules::decide::trust::access::people;
use etcd_charm_rules::decide::trust::ca_schedule;
use etcd_charm_rules::relations::access::{AccessList, Holder};
use etcd_charm_rules::world::{Reading, World};
use serde::{Deserialize, Serialize};

use super::report::{Report, Results, grouped};
use crate::servers::Servers;
use crate::{observe, sealing};

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Revoke {
    name: String,
}

/// etcd's users and roles. The world has them only on the leader.
async fn users(world: &World) -> Reading<Users> {
    match world.members() {
        Some(_) => observe::ask_users(&Servers::voters(world), &world.host, false).await.into(),
        None => Reading::Unknown("no quorum is reachable".to_owned()),
    }
}

pub(super) async fn list(world: &World) -> Report {
    let users = users(world).await;
    let clients = listing::clients(world, &users);
    let commands =
        BTreeSet::from_iter(clients.iter().filter_map(|client| client.command_to_admit(&world.unit)));
    let expiry = earliest_expiry(world, &clients);
    let mut lines = Vec::from_iter(clients.into_iter().map(|client| line(world, client)));
    lines.sort();
    let mut results = Results::from([("count".to_owned(), lines.len().to_string())]);
    results.extend(expiry);
    if listing::admits_others(world) {
        lines.push("and anyone with a certificate from the server CA".to_owned());
    }
    results.insert("output".to_owned(), lines.join("\n"));
    if let Reading::Unknown(why) = users {
        let warning = format!("etcd's users cannot be read: {why}; run the health action");
        results.insert("warning".to_owned(), warning);
    }
    if !commands.is_empty() {
        results.insert("to-give-full-access".to_owned(), Vec::from_iter(commands).join("\n"));
    }
    Report::of(results)
}

/// The named client whose access ends first, for scripts. Nobody renews such a certificate automatically.
fn earliest_expiry(world: &World, clients: &[Listed]) -> Results {
    let named = clients.iter().filter(|client| client.holder == Holder::Person);
    let ends = named.filter_map(|client| {
        let until = ca_schedule::admitted_until(world, client.certificate.as_ref()?, client.holder);
        Some((until.at_s, &client.handle))
    });
    let Some((at_s, name)) = ends.min() else { return Results::new() };
    grouped("earliest-expiry", [("name", name.clone()), ("time", times::rfc_3339(at_s))])
}

/// One line of `list-clients`: the client's name, its kind, its rights, and when its certificate ends.
fn line(world: &World, client: Listed) -> String {
    let Listed { handle, holder, user, rights, certificate } = client;
    let end = certificate.map(|leaf| {
        let end_s = ca_schedule::admitted_until(world, &leaf, holder).at_s;
        let word = if end_s < world.now_s { "expired" } else { "until" };
        format!(", {word} {}", times::day(end_s))
    });
    let user = if handle == user { String::new() } else { format!(", as the user {user}") };
    format!("{handle}: {holder}, {rights}{}{user}", end.unwrap_or_default())
}

pub(super) async fn revoke(world: &World, given: &Revoke, tools: &Tools) -> Result<Report> {
    let access = people::revoke(world, &given.name).map_err(Error::msg)?;
    record(world, &access, tools).await?;
    let mut grants = world.peers.access.grants.iter();
    let next = if grants.any(|(key, it)| it.holder == Holder::Prometheus && it.handle(key) == given.name) {
        "Prometheus gets a new certificate; etcd rejects the old one, but it can read metrics until you run the \
         rotate-ca action"
    } else {
        "the members will now reject this client, and will restart one at a time to close its open connections; if \
         they cannot restart, they will reset the connections of all clients"
    };
    Ok(Report::of(Results::from([
        ("revoked".to_owned(), given.name.clone()),
        ("output".to_owned(), next.to_owned()),
    ])))
}

/// Writes the access list to the peer databag. Juju applies that when the action ends.
pub(super) async fn record(world: &World, access: &AccessList, tools: &Tools) -> Result<()> {
    let written = sealing::write(world, &access.write(), tools).await;
    written.context("cannot save the access list in Juju; run the action again on the leader")
}
