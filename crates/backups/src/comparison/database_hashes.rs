//! Compares the hashes of the voters' whole databases, which blocks no requests. That can prove the data equal, but never
//! different.

use anyhow::{Result, ensure};
use etcd_charm_rules::world::comparison::RECORD_KEY;
use futures_util::future::try_join_all;

use super::{Cluster, Connection};

/// A write between two members' calls spoils an attempt. On etcd 3.7, sound members may differ in every attempt.
const ATTEMPTS_MAX: usize = 2;

/// The outcome after every voter has read its whole database.
pub(super) enum Hashes {
    Equal,
    Different,
}

/// Fails if a voter returns no hash, or if the cluster has a finding or an alarm that a scan must follow up.
pub(super) async fn compare(cluster: &Cluster) -> Result<Hashes> {
    ensure!(!cluster.client.has_key(RECORD_KEY).await?, "an earlier comparison has found a divergence");
    let voters =
        try_join_all(cluster.voters.iter().map(|member| Connection::open(&cluster.client, member))).await?;
    let is_alarmed = voters.iter().any(|voter| voter.status.reports_corruption());
    ensure!(!is_alarmed, "etcd has raised a CORRUPT alarm");
    for _ in 0..ATTEMPTS_MAX {
        // After these reads, a member that lacks an earlier write cannot be mistaken for one that has yet to apply it.
        try_join_all(voters.iter().map(|voter| voter.client.confirm_quorum())).await?;
        let hashes =
            try_join_all(voters.iter().map(async |voter| voter.for_hashing().database_hash().await)).await?;
        if hashes.windows(2).all(|pair| pair[0] == pair[1]) {
            return Ok(Hashes::Equal);
        }
    }
    Ok(Hashes::Different)
}
