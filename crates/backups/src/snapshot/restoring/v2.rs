//! Turns a backup of the v2 store into a member's data directory: a private server runs on it once. That
//! proves the backup, and gives the member this unit's address.
//!
//! Source: etcd's documentation of v2 disaster recovery; only versions before 3.6 support it.

use std::path::Path;

use anyhow::{Context as _, Result};

pub use super::v3::{Built, Member};
use etcd_charm_ports::etcd::{Client, ClusterId};

use crate::snapshot::{etcdctl_backup, private};

/// Turns the data directory `backup` into a new one in `data`, as [`build`](super::v3::build) does with a
/// database. Also returns the cluster that it belongs to: up to 3.4 etcd's tool creates a new identity, from
/// 3.5 on it keeps the backup's.
pub async fn rebuild(member: &Member<'_>, backup: &Path, data: &Path) -> Result<(ClusterId, Built)> {
    let has_v3 = etcd_charm_ports::host::record::exists(backup.join("member/snap/db"))?;
    let copy = etcdctl_backup(&member.programs.join("etcdctl"), backup, data);
    let copy = copy.args(has_v3.then_some("--with-v3")).timeout(member.patience);
    copy.output().await.context("etcd's own tool rejected the backup of v2 keys; nothing was changed")?;
    let settle = async |client: &Client| {
        let status = client.status().await?;
        client.update_peer_urls(status.member, &[member.peer_url.to_owned()]).await?;
        // First, since it also makes etcd write to its database which users the log has added.
        private::compact_once(client).await?;
        Ok((status.cluster, member.prepare(client, data).await?))
    };
    let settled = member.privately(data, settle).await;
    let settled = settled.context("cannot use the backup of v2 keys; nothing was changed")?;
    private::raise_revision(data, member.revision)?;
    Ok(settled)
}
