//! `list-clients` and `revoke-client`: show who has credentials, and end a client's access.

use anyhow::{Context as _, Error, Result};
use serde::{Deserialize, Serialize};

use super::report::{Report, Results};
use crate::decide::access::people;
use crate::decide::ca_schedule;
use crate::juju::Tools;
use crate::relations::access::{AccessList, Grant, Holder};
use crate::relations::port_trust::Anchor;
use crate::world::World;
use crate::{sealing, times, tls};

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Revoke {
    name: String,
}

pub(super) fn list(world: &World) -> Report {
    let grants = world.peers.access.grants.iter().filter(|(_, grant)| grant.holder != Holder::Unit);
    let mut lines: Vec<String> = grants.map(|(key, grant)| line(world, &grant.handle(key), grant)).collect();
    lines.sort();
    let mut results = Results::from([("count".to_owned(), lines.len().to_string())]);
    if world.host.tls.port_trust.admits(&Anchor::ServerCaForClients) {
        lines.push("and anybody with a certificate from the server CA".to_owned());
    }
    results.insert("output".to_owned(), lines.join("\n"));
    Report::of(results)
}

/// One line of `list-clients`: the client's name, its kind, its rights, and when its certificate ends.
fn line(world: &World, handle: &str, grant: &Grant) -> String {
    let rights = match &grant.confined {
        None => "not confined".to_owned(),
        Some((_, prefixes)) if prefixes.is_empty() => "no keys".to_owned(),
        Some((_, prefixes)) => format!("only {}", Vec::from_iter(prefixes.iter().cloned()).join(" ")),
    };
    let end = grant.leaf().map(|leaf| {
        let word = if leaf.not_after_s < tls::seconds(world.now_s) { "expired" } else { "until" };
        format!(", {word} {}", times::day(ca_schedule::admitted_until(world, &leaf, grant.holder).at_s))
    });
    let user = if handle == grant.name { String::new() } else { format!(", as the user {}", grant.name) };
    format!("{handle}: {}, {rights}{}{user}", grant.holder, end.unwrap_or_default())
}

pub(super) async fn revoke(world: &World, given: &Revoke, tools: &Tools) -> Result<Report> {
    record(world, &people::revoke(world, &given.name).map_err(Error::msg)?, tools).await?;
    let next = "the members now refuse it, and restart one at a time to end its open connections";
    Ok(Report::of(Results::from([
        ("revoked".to_owned(), given.name.clone()),
        ("output".to_owned(), next.to_owned()),
    ])))
}

/// Writes the access list to the peer databag. Juju applies that when the action ends.
pub(super) async fn record(world: &World, access: &AccessList, tools: &Tools) -> Result<()> {
    let written = sealing::write(world, &access.write(), tools).await;
    written.context("cannot record it in Juju; run the action again on the leader")
}
