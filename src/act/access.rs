//! Writes the files for etcd's two ports, resets the clients' connections, and changes etcd's users and roles.

#[cfg(feature = "against-etcd")]
#[cfg(test)]
mod against_etcd;

use std::collections::BTreeSet;

use anyhow::Result;
use etcd_charm_backups::client_connections::ClientConnections;
use etcd_charm_ports::etcd::UserChange;
use etcd_charm_ports::host::record;
use etcd_charm_ports::paths::COMMON;
use etcd_charm_ports::paths::port_trust::{CLIENTS, MEMBER, PEERS, REVOKED};
use etcd_charm_ports::tls;
use etcd_charm_rules::issuing;
use etcd_charm_rules::relations::port_trust::Trust;
use etcd_charm_rules::state::{self, StateFile};
use etcd_charm_rules::world::{CaDraft, PortTrustChange, PortTrustRecord, World};

use super::StepError;
use super::files::mark_restart;
use super::membership::cluster;

/// Creates a generation of the member CA and the client CA, and keeps it as a draft in this unit's record.
pub(super) fn create_ca_generation(server_ca: &Trust, world: &World) -> Result<()> {
    let draft =
        Some(CaDraft { authorities: issuing::generation(world.now_s)?, server_ca: server_ca.clone() });
    StateFile::PortTrust.write_record(&PortTrustRecord { draft, ..world.host.tls.port_trust.record.clone() })
}

/// Writes the revocation list, the trust files and this unit's certificates. The mark for the restart comes first, and
/// the record last: etcd's configuration names the files only once the record says that they are there.
pub(super) fn write_port_trust(change: &PortTrustChange, world: &World) -> Result<()> {
    if change.restart {
        mark_restart(world)?;
    }
    if world.host.tls.port_trust.revoked.as_ref() != Some(&change.record.revoked) {
        write_revoked(&change.record.revoked)?;
    }
    for (path, text) in [PEERS, CLIENTS].into_iter().zip(&change.files) {
        record::write_file(path, text, 0o644)?;
    }
    if let Some(identity) = &change.identity {
        let [member, client] = issuing::identity(identity, world)?;
        record::write_file(MEMBER, format!("{}\n{}", member.certificate.trim_end(), member.key), 0o600)?;
        record::write_file(format!("{COMMON}/client.key"), &client.key, 0o600)?;
        record::write_file(format!("{COMMON}/client.crt"), &client.certificate, 0o644)?;
    }
    StateFile::PortTrust.write_record(&change.record)
}

/// Writes the revocation list and the charm's copy of it. The copy comes first, since systemd replaces a list that
/// differs from the copy.
pub(super) fn write_revoked(serials: &BTreeSet<String>) -> Result<()> {
    let list = tls::revocation_list(serials)?;
    for path in [state::scratch("revoked.crl")?, REVOKED.into()] {
        record::write_file(path, &list, 0o644)?;
    }
    Ok(())
}

/// The record comes last, so a killed hook repeats the reset. A failed reset is recorded too: another attempt would fail
/// in the same way, and could disconnect the remaining clients in every hook.
pub(super) async fn reset_connections(epoch: u64, world: &World) -> Result<()> {
    let outcome = async { ClientConnections::find().await?.reset_all().await }.await;
    let record = PortTrustRecord { reset_epoch: epoch, ..world.host.tls.port_trust.record.clone() };
    StateFile::PortTrust.write_record(&record)?;
    outcome
}

pub(super) async fn change_users(groups: &[Vec<UserChange>], world: &World) -> Result<(), StepError> {
    Ok(cluster(world).await?.change_users(groups).await?)
}
