//! Reads the links between the members from their metrics.

use std::time::{Duration, Instant};

use etcd_charm_ports::etcd::{self, Member, MemberId};
use etcd_charm_rules::world::World;
use etcd_charm_rules::world::links::Links;
use futures_util::future::join_all;

use super::etcd::client;

/// With etcd's default timing, a running member sends a raft message within this time, even if it has no leader.
const SILENCE_MAX: Duration = Duration::from_millis(2500);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);

/// The links that these members report. A member whose metrics cannot be read is left out.
async fn links_of(members: &[&Member], credentials: &etcd::Credentials) -> Links {
    let asked = members.iter().map(async |member| {
        let client = client(member.client_urls.first()?, credentials).ok()?;
        Some((member.id, client.active_peers(member.id).await.ok()??))
    });
    Links(join_all(asked).await.into_iter().flatten().collect())
}

/// The current links of this world's members that have responded.
pub async fn links_now(world: &World) -> Links {
    let Some(credentials) = world.host.client_credentials().filter(|_| world.last_known().len() > 1) else {
        return Links::default();
    };
    let responds =
        |member: &&Member| world.etcd.versions.contains_key(&member.id) || world.is_healthy(member.id);
    links_of(&Vec::from_iter(world.last_known().iter().filter(responds)), &credentials).await
}

/// Drops the links to machines that answer neither this unit nor any member. Some versions of etcd count a peer as
/// active for minutes after its machine has died. The world must have its contacts.
pub(super) async fn drop_stale(world: &mut World) {
    let is_doubtful = |member: &&Member| {
        world.etcd.links.is_connected(member.id)
            && world.contact(&member.name).is_some_and(|contact| !contact.is_there())
    };
    let doubtful = world.last_known().iter().filter(is_doubtful);
    let checks =
        doubtful.map(async |member| (is_sending(world, member.id).await == Some(false)).then_some(member.id));
    let silent = Vec::from_iter(join_all(checks).await.into_iter().flatten());
    for peers in world.etcd.links.0.values_mut() {
        peers.retain(|peer| !silent.contains(peer));
    }
}

/// Whether any member receives messages from this one; `None` if that cannot be read.
async fn is_sending(world: &World, sender: MemberId) -> Option<bool> {
    let before = received_bytes(world, sender).await?;
    let deadline = Instant::now() + SILENCE_MAX;
    while Instant::now() < deadline {
        tokio::time::sleep(SAMPLE_INTERVAL).await;
        if received_bytes(world, sender).await? > before {
            return Some(true);
        }
    }
    Some(false)
}

async fn received_bytes(world: &World, sender: MemberId) -> Option<u64> {
    let credentials = world.host.client_credentials()?;
    let receivers = world.last_known().iter().filter(|member| world.etcd.links.0.contains_key(&member.id));
    let counts = receivers.map(async |member| {
        client(member.client_urls.first()?, &credentials).ok()?.bytes_received_from(sender).await.ok()
    });
    join_all(counts).await.into_iter().sum()
}
