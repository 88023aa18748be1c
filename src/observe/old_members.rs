//! Asks the members for which a restored cluster holds its writes whether they still respond.

use std::collections::BTreeSet;

use etcd_charm_ports::etcd::{PORT_TIMEOUT, PortAnswer, probe};
use etcd_charm_ports::juju::UnitName;
use etcd_charm_rules::world::World;
use etcd_charm_rules::world::contact::targets;
use futures_util::future::join_all;

use super::etcd::status_at;

/// The units whose old members are silent. A unit without a known address is not among them.
pub(super) async fn silent(world: &World) -> BTreeSet<UnitName> {
    let Some(units) = world.units_with_old_quorum() else { return BTreeSet::new() };
    let targets = targets(world);
    let asked = units.into_iter().map(async |unit| {
        let url = &targets.get(&unit.member_name())?.client;
        (!responds(url, world).await).then_some(unit)
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// A server that accepts a connection may serve its clients, even if it is slow or does not admit this unit.
async fn responds(url: &str, world: &World) -> bool {
    let (status, port) = tokio::join!(status_at(url, &world.host), probe(url, None, PORT_TIMEOUT));
    match status {
        Ok(status) => Some(status.cluster) != world.cluster(),
        Err(_) => port == PortAnswer::Open,
    }
}
