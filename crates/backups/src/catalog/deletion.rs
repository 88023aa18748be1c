//! Carries out a round of pruning. The simulation runs the same code on its model of a store.
//!
//! Invariants: an object that the store refuses to delete does not end the round; an origin outlasts its timeline.

use std::collections::BTreeSet;

use anyhow::{Error, Result};
use etcd_charm_rules::options::Tiers;
use futures_util::future::join_all;

use super::folders::Folders;
use super::retention::{self, Drilled, Expired, Policy, Window};
use super::{Manifests, Source, batches, history};
use crate::format::names::{Expiry, TimelineId};
use crate::store::is_refusal;
use crate::time::Timestamp;

/// How many segments are deleted at a time.
const AT_ONCE: usize = 8;

/// What the coordinator has decided for one round.
#[derive(Debug)]
pub(crate) struct Pruning {
    /// The mark that tells these deletions from a loss, unless the store has it.
    pub expiry: Option<Expiry>,
    /// What to delete, in order. Segments may be merged.
    pub expired: Vec<Expired>,
}

impl Pruning {
    /// The round that deletes everything in `source` that the policy does not keep.
    pub fn of(source: &Source, manifests: &Manifests, policy: Policy) -> Pruning {
        let expired: Vec<Expired> = retention::expired(source, manifests, policy).collect();
        let ends_restores = expired.iter().any(|expired| expired.timeline().is_some());
        let expiry = if ends_restores { retention::expiry(source, policy) } else { None };
        Pruning { expiry, expired }
    }

    /// The round that deletes only the oldest history: whatever precedes one of the full backups. `None` if only the
    /// newest full backup and its change log are left.
    pub fn of_oldest(source: &Source) -> Option<Pruning> {
        // Retention deletes no full backup while the newest history has none, but that one may need the space.
        let mut source = source.clone();
        while history::newest(&source).is_some_and(|newest| newest.whole_fulls().next().is_none()) {
            source.timelines.pop();
        }
        let source = &source;
        source.fulls().find_map(|first_kept| {
            let policy = Policy {
                keep: 1,
                window: Window::Since(first_kept.timeline, first_kept.id),
                start: Timestamp::MAX,
                tiers: Tiers::NONE,
                now: Timestamp::MAX,
                drilled: Drilled::None,
                fills_holes: false,
            };
            let expired: Vec<Expired> = retention::expired(source, &Manifests::new(), policy).collect();
            if expired.iter().all(|expired| expired.timeline().is_none()) {
                return None;
            }
            let expiry = retention::expiry(source, Policy { start: first_kept.id.at, ..policy });
            Some(Pruning { expiry, expired })
        })
    }
}

/// The changes that pruning makes to an application's folder.
pub(crate) trait Deleter {
    async fn mark(&self, expiry: Expiry) -> Result<()>;
    async fn delete(&self, expired: Expired) -> Result<()>;
}

/// Deletes all that the store lets go, and then fails with its first refusal. Any other error ends the round at once.
pub(crate) async fn carry_out(
    store: &impl Folders,
    source: &str,
    pruning: &Pruning,
    deleter: &impl Deleter,
) -> Result<()> {
    let mut unwritten = pruning.expiry;
    if let Some(expiry) = unwritten {
        match deleter.mark(expiry).await {
            Ok(()) => unwritten = None,
            // A store that is full takes the mark only after the deletions.
            Err(error) => tracing::debug!("{error:#}"),
        }
    }
    let mut round = Round { deleter, refusal: None, locked: BTreeSet::new() };
    for &expired in &pruning.expired {
        if !matches!(expired, Expired::Origin(origin) if round.locked.contains(&origin.timeline)) {
            batches::unfold(store, source, expired, async |batch| round.delete_batch(&batch).await).await?;
        }
    }
    if let Some(expiry) = unwritten {
        deleter.mark(expiry).await?;
    }
    round.refusal.map_or(Ok(()), Err)
}

struct Round<'a, D> {
    deleter: &'a D,
    refusal: Option<Error>,
    /// The timelines of which an expired object is left.
    locked: BTreeSet<TimelineId>,
}

impl<D: Deleter> Round<'_, D> {
    /// Works inwards from both ends, each time until a whole group is refused. A policy locks the newest segments and a
    /// hold the oldest, and to ask for each of them could take half a million requests.
    async fn delete_batch(&mut self, batch: &[Expired]) -> Result<()> {
        let mut groups = batch.chunks(AT_ONCE);
        let oldest = self.delete_until_locked(groups.by_ref()).await?;
        let newest = self.delete_until_locked(groups.rev()).await?;
        match (batch, oldest + newest) {
            (_, 0) => {}
            ([Expired::Segment(first), .., Expired::Segment(last)], count) => tracing::info!(
                "deleted {count} of the {} objects in {}/log with revisions {} to {}",
                batch.len(),
                first.timeline,
                first.first.revision,
                last.last.revision
            ),
            _ => tracing::info!("deleted {}", batch[0].objects().join(" and ")),
        }
        Ok(())
    }

    /// Returns how many it has deleted.
    async fn delete_until_locked(&mut self, groups: impl Iterator<Item = &[Expired]>) -> Result<usize> {
        let mut count = 0;
        for group in groups {
            let before = count;
            let outcomes = join_all(group.iter().map(|expired| self.deleter.delete(*expired))).await;
            for (expired, outcome) in group.iter().zip(outcomes) {
                match outcome {
                    Ok(()) => count += 1,
                    Err(error) if is_refusal(&error) => {
                        self.locked.extend(expired.timeline());
                        self.refusal.get_or_insert(error);
                    }
                    Err(error) => return Err(error),
                }
            }
            if count == before {
                break;
            }
        }
        Ok(count)
    }
}
