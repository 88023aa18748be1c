//! The leader signs what the other units have requested, or collects what the related authority has signed
//! for clients, and writes it to the application's peer databag.

use anyhow::{Context as _, Result};
use etcd_charm_ports::juju::Tools;
use etcd_charm_rules::decide::trust::certificates::client_certificates::{forgets_authority, to_share};
use etcd_charm_rules::decide::trust::certificates::internal_authority::to_issue;
use etcd_charm_rules::issuing;
use etcd_charm_rules::relations::authority::{KEY, ServerCaRecord};
use etcd_charm_rules::relations::changes;
use etcd_charm_rules::world::World;

use crate::{authority_key, sealing};

/// Everything either takes effect when the hook succeeds or is repeated. Returns what the databag will
/// contain, since the leader gets no hook for its own writes.
///
/// # Errors
/// The authority's key cannot be read or stored; the other units keep waiting.
pub(super) async fn issue(world: &World, tools: &Tools) -> Result<Option<ServerCaRecord>> {
    let mut key = None;
    let (record, done) = if let Some(record) = to_share(world) {
        // The internal CA is deleted with its key once nobody trusts it.
        if forgets_authority(world, &record) {
            authority_key::forget(world, tools).await?;
            key = Some((KEY.to_owned(), None));
        }
        (record, "Shared client certificates")
    } else {
        let Some(mut issue) = to_issue(world) else { return Ok(None) };
        if issue.needs_key() {
            let authority = authority_key::at_hand(world, tools).await?;
            issuing::sign_all(&mut issue, &authority, world.now_s)?;
            if issue.keep {
                key = Some((KEY.to_owned(), authority_key::keep(&authority, world, tools).await?));
            }
        }
        (issue.record, "Issued certificates")
    };
    let wanted = record.write(&world.peers.application).into_iter().chain(key).collect();
    let changes = changes(&world.peers.application, &wanted);
    if !changes.is_empty() {
        let written = sealing::write(world, &changes, tools).await;
        written.context("cannot write certificates to the application's databag")?;
        tracing::info!(units = record.issued.len(), clients = record.consumers.len(), "{done}");
    }
    Ok(Some(record))
}
