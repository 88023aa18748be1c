//! Counts the keys of the old store, if it is served. Each question starts a process.

use etcd_charm_ports::host;
use etcd_charm_ports::paths::COMMON;
use etcd_charm_rules::world::{Host, OwnServer, V2Store, World};

use crate::servers::own_endpoints;

fn is_served(host: &Host) -> bool {
    host.server.config.as_ref().is_some_and(|config| config.legible().enable_v2)
}

/// A server that has just given no status is not asked again.
pub(super) async fn look(host: &Host, own_server: &OwnServer) -> V2Store {
    if is_served(host) && own_server.status().is_none() {
        return V2Store::not_asked();
    }
    own_v2_store(host).await
}

/// The old store according to this unit's server.
pub async fn own_v2_store(host: &Host) -> V2Store {
    if !is_served(host) {
        return V2Store::Off;
    }
    match own_endpoints(host).first() {
        Some(endpoint) => count(endpoint).await,
        None => V2Store::not_asked(),
    }
}

/// The old store according to the first healthy member that can tell, if this unit's server could not.
pub async fn clusters_v2_store(world: &World) -> V2Store {
    let mut store = world.etcd.v2_store.clone();
    let healthy = world.last_known().iter().filter(|member| world.is_healthy(member.id));
    for endpoint in healthy.filter_map(|member| member.client_urls.first()) {
        if !matches!(store, V2Store::Unknown(_)) {
            break;
        }
        store = count(endpoint).await;
    }
    store
}

async fn count(endpoint: &str) -> V2Store {
    match host::v2_keys(endpoint, COMMON).await {
        Ok(0) => V2Store::Empty,
        Ok(keys) => V2Store::Used(keys),
        Err(error) => V2Store::Unknown(error.to_string()),
    }
}
