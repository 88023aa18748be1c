//! `maintain`: everything that a full database needs, in the only order that works: compact, defragment every
//! member, disarm. Each part is safe to repeat, and so is the whole.

use anyhow::{Context as _, Result, bail};
use etcd_charm_ports::etcd::{Alarm, AlarmKind, patience, quota_bytes};
use etcd_charm_ports::juju::{Tools, UnitName};
use etcd_charm_rules::decide::reports::checkup::Kubernetes;
use etcd_charm_rules::world::World;
use etcd_charm_rules::world::limits::FILLING_PERCENT;

use super::alarms::{in_words, of_kind};
use super::call::Seen;
use super::cluster::Cluster;
use super::defrag::rolling::{Rolling, targets};
use super::report::{Report, Results};
use super::{checkup, compact, usage};
use crate::act::locks::{Grant, Wanted};
use crate::act::maintenance::{USAGE_TIMEOUT, prove_writes, space_is_freed_inside};
use crate::act::{self, StepError};
use crate::observe::Local;

/// What a run has done, and how far it got.
#[derive(Debug)]
pub(super) struct Maintained {
    pub report: Report,
    space: Space,
}

#[derive(Debug)]
enum Space {
    /// The run has ended early, so the database's size says nothing about its live keys.
    PartlyFreed,
    /// The run has compacted and defragmented all that it can.
    Freed,
}

pub(super) async fn run(seen: &Seen, tools: &Tools) -> Result<Report> {
    let world = &seen.world;
    let look = &seen.local().await?;
    let cluster = Cluster::reach_to_defragment(look).await?;
    // The compaction discards the revisions that show which keys have filled the database.
    let usage = usage::with_history(&look.host, USAGE_TIMEOUT, tools).await;
    let maintained = Box::pin(maintain(&cluster, world, tools)).await;
    let Maintained { mut report, space } = maintained.unwrap_or_else(|error| Maintained {
        report: Report::ended(Results::new(), Err(error)),
        space: Space::PartlyFreed,
    });
    report.results.extend(usage);
    let percent = match space {
        Space::Freed => percent_used(&cluster, look).await,
        Space::PartlyFreed => None,
    };
    if let Some(percent) = percent.filter(|percent| *percent >= FILLING_PERCENT) {
        let prefixes =
            usage::live_prefixes(&look.host, patience(look.host.disk.room.database_bytes), tools).await;
        report.results.insert("largest-prefixes".to_owned(), prefixes);
        let advice = format!(
            "live keys use {percent}% of the quota: delete keys or raise quota_backend_bytes, then run the \
             action again"
        );
        if percent >= 100 {
            report.failure.get_or_insert_with(|| advice.clone());
        }
        report.results.insert("advice".to_owned(), advice);
    } else if !world.has_chosen_compaction()
        && matches!(checkup::kubernetes(world).await, Ok(Kubernetes::Absent))
    {
        let advice =
            "the database will fill up again unless a client compacts it: set auto_compaction_retention=1h";
        report.results.insert("advice".to_owned(), advice.to_owned());
    }
    Ok(report)
}

/// How much of its quota the database takes now.
async fn percent_used(cluster: &Cluster, look: &Local) -> Option<u64> {
    let bytes = cluster.client.status().await.ok()?.db_size_bytes.unsigned_abs();
    Some(bytes.saturating_mul(100) / quota_bytes(look.host.valid_config()?.quota_backend_bytes))
}

pub(super) async fn maintain(cluster: &Cluster, world: &World, tools: &Tools) -> Result<Maintained> {
    let alarms = cluster.client.alarms().await.context("cannot list the alarms")?;
    if alarms.iter().any(Alarm::is_set_by_restore) {
        bail!(
            "a restore is in progress: see juju status, and run this action again once the restore has \
             finished"
        );
    }
    if !of_kind(&alarms, AlarmKind::Corrupt).is_empty() {
        bail!(
            "the members disagree about the data (CORRUPT), which maintenance cannot fix: run the checkup \
             action to compare their data"
        );
    }
    let mut rolling = Rolling::new(cluster, world, tools);
    // Checked before anything changes: do not start what cannot be finished.
    targets(&rolling.observe_when_idle().await)?;
    let revision = Box::pin(compact::choose_revision(cluster, None)).await?;
    let work = async |grant| under_lock(cluster, rolling, revision, &world.unit, grant, tools).await;
    cluster.locks(&world.unit).hold(Wanted::Maintenance, work).await
}

async fn under_lock(
    cluster: &Cluster,
    mut rolling: Rolling<'_>,
    revision: i64,
    unit: &UnitName,
    grant: Grant,
    tools: &Tools,
) -> Result<Maintained> {
    tools.progress("compacting").await;
    let (compacted, warning) = Box::pin(compact::once_recorded(cluster, revision, true, tools)).await?;
    for member in targets(&rolling.observe_when_idle().await)?.members {
        space_is_freed_inside(&cluster.client_of(member)?).await?;
    }
    // The checks for disk space would otherwise see the size from before the compaction.
    match act::count_freed_pages(&cluster.client).await {
        Ok(()) | Err(StepError::Retry(_)) => {}
        Err(why) => bail!("cannot measure the compacted database: {why}; run the action again"),
    }
    let Report { mut results, failure } = Box::pin(rolling.run(grant)).await;
    results.insert("revision".to_owned(), compacted.revision.to_string());
    results.extend(warning.map(|warning| ("warning".to_owned(), warning)));
    if failure.is_some() {
        return Ok(Maintained { report: Report { results, failure }, space: Space::PartlyFreed });
    }
    let disarmed = Box::pin(disarm(cluster, unit, &mut results)).await;
    Ok(Maintained { report: Report::ended(results, disarmed), space: Space::Freed })
}

async fn disarm(cluster: &Cluster, unit: &UnitName, results: &mut Results) -> Result<()> {
    let raised = cluster.client.alarms().await.context("cannot list the alarms")?;
    let raised = of_kind(&raised, AlarmKind::NoSpace);
    results.insert("disarmed".to_owned(), in_words(&raised));
    if raised.is_empty() {
        return Ok(());
    }
    cluster.client.disarm_all(&raised).await.context("cannot disarm the alarms; run the action again")?;
    // If the database is still too full, the next write raises the alarm again: better this one than a
    // client's.
    if let Err(error) = prove_writes(&cluster.client, unit).await {
        let left = cluster.client.alarms().await.context("cannot list the alarms again")?;
        results.insert("alarms".to_owned(), in_words(&left));
        bail!(
            "the database still rejects writes: {error:#}; delete keys or raise quota_backend_bytes, then run the action again"
        );
    }
    Ok(())
}
