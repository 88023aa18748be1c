//! The leader performs its last steps, and writes the access list.

use anyhow::{Context as _, Result};
use etcd_charm_ports::juju::{Tools, one_line};
use etcd_charm_rules::decide::trust::access::{grants, last_steps};
use etcd_charm_rules::issuing;
use etcd_charm_rules::reason::AccessTrouble;
use etcd_charm_rules::relations::changes;
use etcd_charm_rules::step::LastStep;
use etcd_charm_rules::world::World;

use super::secrets;
use crate::sealing;

/// Signs and answers what the grants need, and writes the access list. Afterwards `world` has the list that the databag
/// will have, since the leader gets no hook for its own writes. Private keys that an earlier revision has left in the
/// open are sealed on the way.
///
/// Returns which consumer could not be answered, and why. That is no error, since it must not hold up a revocation.
pub(super) async fn record(world: &mut World, tools: &Tools) -> Result<Option<AccessTrouble>> {
    let mut access = grants::current(world);
    if access.authorities.is_none() || !world.writes_for_application() {
        return Ok(None);
    }
    let (mut trouble, mut secrets_to_keep) = (None, None);
    for step in last_steps::all(world, &access) {
        match step {
            LastStep::Sign { grant: key, name, ca } => {
                let Some(grant) = access.grants.get_mut(&key) else { continue };
                let pair = issuing::for_holder(grant.holder, &ca, &name)?;
                grant.renew(pair.certificate, Some(pair.key));
            }
            LastStep::Answer { grant: key, relation, contents } => {
                let Some(grant) = access.grants.get_mut(&key) else { continue };
                let model = world.version.shares_secrets_across_models().then_some(world.model.as_str());
                let request =
                    secrets::Request { key: &key, grant, relation: &relation, epoch: access.epoch, model };
                match secrets::answer(&request, &contents, tools).await {
                    Ok(answer) => grant.answer = Some(answer),
                    Err(error) => {
                        let why = one_line(&format!("{error:#}"), 160);
                        tracing::error!(error = %why, "could not respond to the request from \
                            {}", grant.owner);
                        trouble.get_or_insert(AccessTrouble::NotServed {
                            application: grant.owner.clone(),
                            why,
                        });
                    }
                }
            }
            LastStep::RemoveSecretsExcept(in_use) => secrets_to_keep = Some(in_use),
        }
    }
    let before = std::mem::replace(&mut world.juju.peers.access, access);
    let peers = &world.peers;
    let mut news = changes(&peers.application, &peers.access.write());
    let exposed = peers.exposed.iter().filter(|_| peers.access.is_in_use && world.version.has_secrets());
    for key in exposed {
        news.entry(key.clone()).or_insert_with(|| peers.application.get(key).cloned());
    }
    if let Err(error) = sealing::write(world, &news, tools).await {
        world.juju.peers.access = before;
        return Err(error).context("cannot write the access list to the application's databag");
    }
    if !before.retired.is_empty() && !world.is_rotating() {
        tracing::info!("The CA rotation has finished: no member trusts the old CAs");
    }
    if let Some(in_use) = secrets_to_keep
        && let Err(error) = secrets::remove_left_over(&in_use, tools).await
    {
        tracing::warn!(%error, "could not look for secrets that are no longer used");
    }
    Ok(trouble)
}
