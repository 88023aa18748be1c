//! The hook `remove`. A machine may outlast its unit, and must not keep that unit's private keys. Earlier hooks cannot
//! delete them, since a member that has stopped may still be needed again.

use anyhow::Result;
use etcd_charm_ports::host::EtcdctlWrapper;
use etcd_charm_ports::juju::Context;
use etcd_charm_rules::decide::data::ownership;
use etcd_charm_rules::state::StateFile;

use super::remembered;
use crate::{act, observe, waking};

/// Never fails: Juju would keep the unit for as long as it does.
pub async fn run(context: &Context) {
    if let Err(error) = waking::setup::remove(&context.unit).await {
        tracing::warn!(error = %format!("{error:#}"), "the waking service will remove itself once the charm is gone");
    }
    if let Err(error) = delete_own_keys(context).await {
        tracing::warn!(error = %format!("{error:#}"), "the unit's private keys may still be on this machine");
    }
}

async fn delete_own_keys(context: &Context) -> Result<()> {
    // These answers include databags with keys.
    remembered::forget()?;
    if StateFile::Owner.text()?.is_none() && StateFile::OwnRequest.text()?.is_none() {
        return Ok(());
    }
    let host = observe::local(observe::Scope::OwnServer).await?.host;
    let model = context.model_uuid.as_deref().unwrap_or_default();
    match ownership::why_keys_stay(&host, &context.unit, model) {
        Some(why) => tracing::warn!("the private keys will remain on this machine: {why}"),
        None => {
            act::delete_keys()?;
            tracing::info!("Deleted this unit's private keys");
            // The record would keep any later etcd on this machine from starting.
            StateFile::Paused.remove()?;
            if let Err(error) = EtcdctlWrapper::remove() {
                tracing::warn!("the charm's etcdctl script will remain on this machine: {error:#}");
            }
        }
    }
    Ok(())
}
