//! Sets and lifts the fence that keeps a cluster from accepting writes while a restore replaces it, and lifts the
//! restored cluster's hold.

use etcd_charm_ports::etcd::{Alarm, Error, Permission};
use etcd_charm_rules::world::World;

use super::StepError;
use super::membership::cluster;

/// Sets this unit's fence in the cluster that this world has confirmed. Newer patches of etcd deny that to a user
/// that may read but lacks the role `root`.
pub async fn set(world: &World) -> Result<Permission, StepError> {
    match cluster(world).await?.raise(&Alarm::fence(world.unit.number())).await {
        Ok(()) => Ok(Permission::Granted),
        Err(Error::Denied) => Ok(Permission::Denied),
        Err(error) => Err(error.into()),
    }
}

pub(super) async fn lift(world: &World, number: u32) -> Result<(), StepError> {
    Ok(cluster(world).await?.disarm_all(&[Alarm::fence(number)]).await?)
}

pub(super) async fn lift_hold(world: &World) -> Result<(), StepError> {
    let client = cluster(world).await?;
    let mut alarms = client.alarms().await?;
    alarms.retain(Alarm::is_hold);
    Ok(client.disarm_all(&alarms).await?)
}
