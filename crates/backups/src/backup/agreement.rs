//! Checks that this unit's member has the same data as the others, before it supplies backups.
//!
//! Invariant: a member that may have diverged takes no full backup. Above 100,000 keys, the built-in store's automatic
//! backups look only for signs that need no scan of the keys.

#[cfg(feature = "against-etcd")]
#[cfg(test)]
mod against_etcd;

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use etcd_charm_ports::etcd::{Client, Hash, Member};
use etcd_charm_rules::world::comparison::{Divergence, Verdict};
use futures_util::future::try_join_all;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use tokio::time::timeout;

use crate::catalog::Supplier;
use crate::comparison;
use crate::coordinator::Votes;

/// How long another voter may take to respond.
const VOTE_TIMEOUT: Duration = Duration::from_secs(5);

/// Another voter has different data, and no majority confirms this member's.
#[derive(Debug, thiserror::Error)]
#[error(
    "this member's data differs from another member's, so it is not used for backups; run the checkup action"
)]
pub(crate) struct Disputed;

/// Asks the other voters whether they have this member's latest revision, until a majority does. This finds missed
/// writes without hashing, and does not wait for a voter that is down.
pub(crate) async fn collect_votes(client: &Client) -> Result<Votes> {
    let status = client.status().await?;
    let mut voters = client.members().await?;
    let finding = comparison::recorded(client, status.cluster, &voters).await?;
    voters.retain(|member| !member.learner);
    let mut votes = Votes::new(voters.len());
    voters
        .retain(|voter| voter.id != status.member && !finding.as_ref().is_some_and(|it| it.names(voter.id)));

    let before = client.confirm_quorum().await?;
    // Each vote is a task of its own, which finishes even if the majority is reached without it. etcd counts a cancelled
    // read as a failed request, and on a quiet cluster that would raise an alert.
    let ask = |voter: Member| {
        let client = client.clone();
        tokio::spawn(async move { timeout(VOTE_TIMEOUT, agrees(&client, before, &voter)).await? })
    };
    let mut pending: FuturesUnordered<_> = voters.into_iter().map(ask).collect();
    while !votes.has_majority()
        && let Some(vote) = pending.next().await
    {
        if let Ok(Ok(agrees)) = vote {
            votes.add(agrees);
        }
    }
    Ok(votes)
}

/// All reads are linearizable, so the voter's revision must lie between those that this member has before and after.
async fn agrees(own: &Client, before: i64, voter: &Member) -> Result<bool> {
    let other = own.of_endpoint(voter.client_urls.first().context("it has not started")?);
    let revision = other.confirm_quorum().await?;
    let after = own.confirm_quorum().await?;
    let is_between = (before..=after).contains(&revision);
    if !is_between || before == after {
        return Ok(is_between);
    }
    // Concurrent writes can hide a small offset, which gives the same revision different changes.
    let (ours, theirs) = tokio::try_join!(fingerprint(own, revision), fingerprint(&other, revision))?;
    Ok(ours == theirs)
}

/// The fingerprint is never stored, so it needs no salt.
async fn fingerprint(client: &Client, revision: i64) -> Result<u64> {
    let found = client.history(revision, "").await?.map(|(_, fingerprint)| fingerprint);
    found.filter(|fingerprint| *fingerprint != 0).context("the revision has been compacted")
}

/// Fails if this member's latest revision is disputed.
pub(crate) async fn ensure_undisputed(client: &Client) -> Result<()> {
    ensure!(!Box::pin(collect_votes(client)).await?.is_disputed(), Disputed);
    Ok(())
}

/// Compares the members, and records any divergence for the hooks. A comparison without a result stops no backup.
pub(crate) async fn scan(client: &Client) -> Scan {
    let comparison = match Box::pin(comparison::run_promptly(client)).await {
        Ok(comparison) => comparison,
        Err(error) => {
            tracing::warn!("cannot compare the members: {error:#}");
            return Scan { divergence: None, has_majority: false };
        }
    };
    let has_majority = comparison.agreed().is_some();
    let Verdict::Diverged(found) = comparison.verdict() else {
        return Scan { divergence: None, has_majority };
    };
    tracing::error!("the members' data differs: {}", comparison.lines().replace('\n', "; "));
    Scan { divergence: Some(found), has_majority }
}

/// What a comparison of the members has found.
pub(crate) struct Scan {
    pub divergence: Option<Divergence>,
    /// A majority of the voters has the same data.
    pub has_majority: bool,
}

/// When a full backup does without the members' scan of their keys, which blocks their requests.
#[derive(Debug, Clone, Copy, Default)]
pub struct Shortcuts {
    /// There is no scan if all voters have stored the same hash for the compaction at this revision.
    pub compaction: Option<i64>,
    /// There is no scan unless something suggests that the members have diverged.
    pub scans_only_on_suspicion: bool,
}

impl Shortcuts {
    async fn apply(self, client: &Client, members: &[Member]) -> bool {
        let Some(revision) = self.compaction else { return self.scans_only_on_suspicion };
        match have_same_stored_hash(client, members, revision).await {
            Ok(are_same) => are_same,
            Err(error) => {
                tracing::info!("cannot compare the stored hashes: {error:#}");
                self.scans_only_on_suspicion
            }
        }
    }
}

/// Fails if this member must not supply a full backup. That copies old values too, which only a hash can check.
///
/// Unless one of the `shortcuts` applies, the scan decides. Only the scan records or clears a divergence.
pub(crate) async fn ensure_same_data(client: &Client, shortcuts: Shortcuts) -> Result<Supplier> {
    let status = client.status().await?;
    let members = client.members().await?;
    let voters = members.iter().filter(|member| !member.learner).count();
    let member = status.member;
    if voters == 1 {
        return Ok(Supplier { member, is_confirmed: true });
    }
    comparison::ensure_sound(client).await?;
    let earlier = comparison::recorded(client, status.cluster, &members).await?;
    if earlier.is_none() && shortcuts.apply(client, &members).await {
        ensure_undisputed(client).await?;
        return Ok(Supplier { member, is_confirmed: false });
    }
    let Scan { divergence: found, has_majority } = scan(client).await;
    // The voter that is down may form a majority against this member, unless one has already named another.
    let is_undecided = matches!(&found, Some(Divergence::Split(compared)) if compared.len() < voters);
    ensure!(!is_undecided || matches!(earlier, Some(Divergence::Odd(_))), Disputed);
    comparison::ensure_not_odd(found, member)?;
    ensure_undisputed(client).await?;
    Ok(Supplier { member, is_confirmed: has_majority })
}

async fn have_same_stored_hash(client: &Client, members: &[Member], revision: i64) -> Result<bool> {
    let voters = members.iter().filter(|member| !member.learner);
    let requests = voters.map(async |voter| {
        let hash = stored_hash(client, voter, revision).await;
        hash.with_context(|| format!("{} returned no stored hash of revision {revision}", voter.name))
    });
    let hashes = try_join_all(requests).await?;
    if hashes.iter().any(|hash| *hash != hashes[0]) {
        tracing::info!("the members will scan their keys: the stored hashes of revision {revision} differ");
        return Ok(false);
    }
    tracing::info!("all voters have stored the same hash of revision {revision}");
    Ok(true)
}

async fn stored_hash(own: &Client, voter: &Member, revision: i64) -> Result<Hash> {
    let client = own.of_endpoint(voter.client_urls.first().context("it has not started")?);
    ensure!(client.status().await?.member == voter.id, "a different member responds at its address");
    // After this read the voter has applied the later compaction too, so it cannot answer with a scan.
    client.confirm_quorum().await?;
    Ok(client.hash_at(Some(revision)).await?)
}
