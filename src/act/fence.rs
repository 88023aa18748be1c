//! Sets and lifts the fence that keeps a cluster from accepting writes while a restore replaces it.

use super::error::StepError;
use super::membership::cluster;
use crate::etcd::Alarm;
use crate::world::World;

/// Sets this unit's fence in the cluster that this world has confirmed.
pub async fn set(world: &World) -> Result<(), StepError> {
    Ok(cluster(world).await?.raise(&Alarm::fence(world.unit.number())).await?)
}

pub(super) async fn lift(world: &World, number: u32) -> Result<(), StepError> {
    Ok(cluster(world).await?.disarm(&Alarm::fence(number)).await?)
}
