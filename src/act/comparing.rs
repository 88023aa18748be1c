//! Compares the members' data for a step. [`etcd_charm_rules::world::consistency`] says when.

use etcd_charm_backups::comparison;
use etcd_charm_ports::etcd::MemberId;
use etcd_charm_rules::state::StateFile;
use etcd_charm_rules::world::World;
use etcd_charm_rules::world::comparison::{Comparison, Verdict};
use etcd_charm_rules::world::consistency::{Planned, StartupCheck};

use super::StepError;
use super::restart_lock::voter;

async fn compare(world: &World) -> anyhow::Result<Comparison> {
    Box::pin(comparison::run(&voter(world).await?)).await
}

/// Returns `None` if the members' databases are identical, so that no scan was needed.
async fn compare_for(change: Planned, world: &World) -> anyhow::Result<Option<Comparison>> {
    if change.needs_scan(world) {
        return compare(world).await.map(Some);
    }
    Box::pin(comparison::run_unless_identical(&voter(world).await?)).await
}

/// Follows up a sign of a difference. Fails if the result is unknown.
pub(super) async fn on_sign(world: &World) -> Result<(), StepError> {
    let comparison = compare(world).await?;
    if let Some(cleared) = StartupCheck::after(&comparison, &world.host) {
        StateFile::StartupCheck.write_record(&cleared)?;
    }
    match comparison.verdict() {
        Verdict::Unknown(why) => Err(StepError::Failed(why)),
        Verdict::Same | Verdict::Diverged(_) => Ok(()),
    }
}

/// Fails unless a fresh comparison lets a hook replace this member.
pub(super) async fn confirm_outvoted(member: MemberId, world: &World) -> Result<(), StepError> {
    match compare(world).await?.why_not_outvoted(member) {
        Some(why) => Err(StepError::Failed(why)),
        None => Ok(()),
    }
}

/// Compares the members before a planned change.
///
/// # Errors
/// The finding prevents the change. An unknown result is no error.
pub async fn compare_before(change: Planned, world: &World) -> Result<(), StepError> {
    if !change.needs_comparison(world) {
        return Ok(());
    }
    let finding = match compare_for(change, world).await {
        Ok(Some(comparison)) => comparison.finding(world.etcd.divergence.as_ref()),
        Ok(None) => {
            tracing::debug!("the members' databases are identical, so no scan is needed");
            None
        }
        Err(error) => {
            tracing::info!(error = %format!("{error:#}"), "could not compare the members' data; continuing");
            None
        }
    };
    match finding {
        Some(finding) if change.is_prevented_by(&finding, world) => Err(StepError::Diverged(finding)),
        _ => Ok(()),
    }
}
