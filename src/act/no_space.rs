//! The steps with which hooks end a NOSPACE alarm. Each lists the alarms again just before its change, because another
//! unit or an operator may have been faster, or a restore may have begun.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::Context as _;
use etcd_charm_ports::etcd::{Alarm, AlarmKind, Client, MemberId};
use etcd_charm_rules::state::StateFile;
use etcd_charm_rules::state::no_space::NoSpaceRecord;
use etcd_charm_rules::step::StepKind;
use etcd_charm_rules::world::{World, room};

use super::maintenance::{self, USAGE_TIMEOUT, await_recording, prove_writes, space_is_freed_inside};
use super::membership::{move_leadership, own};
use super::{StepError, defragment, why_no_room_to_defragment};
use crate::observe::usage;

/// An alarm of a member that does not exist. If a killed hook leaves it behind, it is disarmed with the real ones.
const EXTRA_ALARM: Alarm = Alarm { member: Some(MemberId(0x5ace)), kind: AlarmKind::NoSpace };
/// etcd ends its previous read transaction in the background, so freed pages count as in use for up to three commits. One
/// more allows for a client's read.
const COMMITS_TO_FREE_PAGES: u32 = 4;

pub(super) async fn compact(world: &World) -> Result<(), StepError> {
    let client = own(world).await?;
    let revision = client.confirm_quorum().await?;
    if !await_recording(revision, async || ()).await {
        return Err(StepError::Failed(format!("the change log has not reached revision {revision}")));
    }
    // The compaction discards the revisions that show which keys have filled the database.
    log_usage(world).await;
    confirm_alarms(&client).await?;
    let compacted = maintenance::compact(&client, revision, true).await;
    save(&NoSpaceRecord { compacted_s: Some(world.now_s), ..world.host.member.no_space.clone() })?;
    Ok(compacted.map(drop)?)
}

pub(super) async fn measure(world: &World) -> Result<(), StepError> {
    let client = own(world).await?;
    space_is_freed_inside(&client).await?;
    count_freed_pages(&client).await
}

/// etcd counts the pages that a compaction has freed only after later commits. A change of the alarms causes a commit
/// on every member even in a full database, and touches no key. Returns [`StepError::Retry`] unless the database is full.
pub(crate) async fn count_freed_pages(client: &Client) -> Result<(), StepError> {
    for _ in 0..COMMITS_TO_FREE_PAGES {
        confirm_alarms(client).await?;
        client.raise(&EXTRA_ALARM).await?;
        client.disarm(&EXTRA_ALARM).await?;
        space_is_freed_inside(client).await?;
    }
    Ok(())
}

pub(super) async fn defragment_own_member(world: &World) -> Result<(), StepError> {
    let status = world.own_voter().context("this unit's member is not responding")?;
    let data = Path::new(&world.host.disk.place.data);
    if let Some(why) = why_no_room_to_defragment(room::DEFRAGMENTATION_SPARE_BYTES, data, status) {
        return Err(StepError::Failed(why));
    }
    let client = own(world).await?;
    move_leadership(world, &world.leadership_successors()).await?;
    confirm_alarms(&client).await?;
    let defragmented = defragment(&world.unit.to_string(), &client, status.db_size_bytes).await;
    save(&NoSpaceRecord {
        defragmented_s: Some(world.now_s),
        in_use_before_defrag_bytes: Some(status.db_in_use_bytes.unsigned_abs()),
        ..world.host.member.no_space.clone()
    })?;
    let after_bytes = defragmented?;
    tracing::info!(before_bytes = status.db_size_bytes, after_bytes, "defragmented");
    Ok(())
}

pub(super) async fn disarm(world: &World) -> Result<(), StepError> {
    let client = own(world).await?;
    client.disarm_all(&confirm_alarms(&client).await?).await?;
    save(&NoSpaceRecord { disarmed_s: Some(world.now_s), ..world.host.member.no_space.clone() })?;
    prove_writes(&client, &world.unit).await.context("the database still rejects writes")?;
    if !world.attempts.done(StepKind::CompactFullDatabase) {
        log_usage(world).await;
    }
    Ok(())
}

pub(super) fn note_unhealthy(since_s: &BTreeMap<String, u64>, world: &World) -> anyhow::Result<()> {
    save(&NoSpaceRecord { unhealthy_since_s: since_s.clone(), ..world.host.member.no_space.clone() })
}

/// The raised alarms, if there are any and all of them are NOSPACE. Otherwise the rules have to decide again.
async fn confirm_alarms(client: &Client) -> Result<Vec<Alarm>, StepError> {
    let alarms = client.alarms().await?;
    if alarms.is_empty() || alarms.iter().any(|alarm| alarm.kind != AlarmKind::NoSpace) {
        return Err(StepError::Retry("the alarms have changed".to_owned()));
    }
    Ok(alarms)
}

async fn log_usage(world: &World) {
    let lists = usage::with_history(&world.host, USAGE_TIMEOUT).await;
    tracing::warn!("the database was full; largest prefixes: {}", lists.largest_prefixes.join("; "));
    tracing::warn!("the database was full; most revised keys: {}", lists.most_revised_keys.join("; "));
}

fn save(record: &NoSpaceRecord) -> anyhow::Result<()> {
    StateFile::NoSpace.write_record(record)
}
