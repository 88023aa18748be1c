//! Whether the old store is in use. Asked only if the answer matters, since each question starts a process.

use etcd_charm_ports::host;
use etcd_charm_ports::paths::COMMON;
use etcd_charm_rules::options::EnableV2;
use etcd_charm_rules::world::{Host, OwnServer, V2Store};

use super::Facts;
use crate::servers::own_endpoints;

pub(super) async fn look(facts: &Facts, host: &Host, own_server: &OwnServer) -> V2Store {
    let is_served = host.server.config.as_ref().is_some_and(|config| config.legible().enable_v2);
    let is_auto = facts.juju.options.as_ref().is_ok_and(|options| options.enable_v2 == EnableV2::Auto);
    match (is_served, own_server, own_endpoints(host).first()) {
        (false, _, _) => V2Store::Off,
        (true, OwnServer::Answering(_), Some(endpoint)) if is_auto => {
            match host::v2_keys(endpoint, COMMON).await {
                Ok(0) => V2Store::Empty,
                Ok(_) => V2Store::Used,
                Err(error) => V2Store::Unknown(error.to_string()),
            }
        }
        _ => V2Store::not_asked(),
    }
}
