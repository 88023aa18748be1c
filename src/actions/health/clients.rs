//! The clients' side of this unit's member: rejected connections, open files and leases. None of these changes the
//! status or fails the action, because anybody who can reach the port can cause a rejection.

use anyhow::{Context as _, Result};
use etcd_charm_ports::etcd::{self, OpenFiles, RejectedClient};
use etcd_charm_ports::{clock, host, times};
use etcd_charm_rules::decide::server::metrics;
use etcd_charm_rules::world::World;

use super::section::{Concern, Section};
use crate::actions::cluster;
use crate::actions::report::grouped;

/// How much of the end of etcd's log is read.
const LOG_LINES: usize = 2000;
/// Older rejections are not reported.
const RECENT_S: u64 = 600;
const CLIENTS_LISTED_MAX: usize = 10;
/// The threshold of the alert `EtcdManyOpenFiles`.
const OPEN_FILES_PERCENT: u64 = 80;

/// What this unit's member shows of its clients.
#[derive(Debug, Default)]
pub(super) struct Clients {
    pub section: Section,
    /// The warning about open files, which explains a server that does not respond.
    pub exhaustion: Option<String>,
}

pub(super) async fn look(world: &World) -> Clients {
    if world.host.server.lifetime.started_us == 0 {
        return Clients::default();
    }
    let (rejected, files, leases) = tokio::join!(rejected(), open_files(world), leases(world));
    let unknown = |error: anyhow::Error| format!("unknown: {error:#}");
    let exhaustion = files.as_ref().ok().and_then(|files| exhaustion(world, files));
    let all = [
        ("open-files", files.map_or_else(unknown, |files| format!("{} of {}", files.count, files.limit))),
        ("leases", leases.map_or_else(unknown, |count| count.to_string())),
    ];
    let rejected = match rejected {
        Ok(clients) => rejections(&clients),
        Err(error) => Section::of(grouped("clients", [("rejected", unknown(error))])),
    };
    Clients { section: Section::of(grouped("clients", all)).join(rejected), exhaustion }
}

async fn rejected() -> Result<Vec<RejectedClient>> {
    let journal = host::etcd_service().journal_tail(LOG_LINES, etcd::without_values).await?;
    Ok(etcd::rejected_clients(&journal, clock::now_s().saturating_sub(RECENT_S)))
}

async fn open_files(world: &World) -> Result<OpenFiles> {
    OpenFiles::read(&metrics::url(world).context("etcd has no listener for metrics")?).await
}

async fn leases(world: &World) -> Result<usize> {
    let serving = world.own_voter().filter(|own| world.members().is_some() && world.is_healthy(own.member));
    serving.context("this unit's member is not serving requests")?;
    cluster::own_client(&world.host, world.cluster()).await?.lease_count().await
}

fn exhaustion(world: &World, files: &OpenFiles) -> Option<String> {
    let OpenFiles { count, limit } = *files;
    if count.saturating_mul(100) <= limit.saturating_mul(OPEN_FILES_PERCENT) {
        return None;
    }
    Some(format!(
        "etcd has {count} open files, and accepts no connections near its limit of {limit}; restart the client that \
         leaks connections, which this lists: juju exec --unit {} -- ss -tn",
        world.unit
    ))
}

fn rejections(clients: &[RejectedClient]) -> Section {
    let Some(first) = clients.first() else { return Section::default() };
    let describe = |client: &RejectedClient| {
        let age = times::lasting(clock::now_s().saturating_sub(client.last_s));
        format!("{}: {} (count: {}, last: {age} ago)", client.address, client.cause, client.count)
    };
    let mut lines = Vec::from_iter(clients.iter().take(CLIENTS_LISTED_MAX).map(describe));
    if clients.len() > CLIENTS_LISTED_MAX {
        lines.push(format!("and {} more", clients.len() - CLIENTS_LISTED_MAX));
    }
    let others = if clients.len() > 1 {
        format!(" (+{} more in clients.rejected)", clients.len() - 1)
    } else {
        String::new()
    };
    let remedy = if first.lacks_protocol() {
        "upgrade it, or change tls_min_version or tls_cipher_suites"
    } else {
        "give it current credentials and restart it"
    };
    let warning = format!(
        "the client at {} could not connect, because {}{others}; if it should have access, {remedy}",
        first.address, first.cause
    );
    Section::of(grouped("clients", [("rejected", lines.join("\n"))]))
        .warn("clients", Some(Concern::Measured(warning)))
}
