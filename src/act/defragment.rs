//! Defragments one member, which serves nothing meanwhile but keeps voting and receiving writes.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use etcd_charm_ports::clock;
use etcd_charm_ports::etcd::{Client, Error, MemberStatus, patience};
use etcd_charm_ports::host::{PortFilter, disk, files, record};
use etcd_charm_ports::juju::Tools;
use etcd_charm_ports::retry::insist;
use etcd_charm_rules::reason::Reason;
use etcd_charm_rules::step::Step;
use etcd_charm_rules::world::restart_safety::why_not_restart;
use etcd_charm_rules::world::{World, room};

use super::drain::Clients;
use super::locks::{Locks, Wanted};
use super::membership::{another, own};
use super::restart::while_running;
use super::{StepError, drain};
use crate::observe;

/// Time for a member to catch up with the writes that it missed.
const CATCH_UP: Duration = Duration::from_secs(60);
pub(crate) const LOOK_FIRST: &str = "run the health action, and retry once all members are healthy";
/// Has the time until which the Nagios checks in `templates/` expect no response from the server (Unix time, in seconds).
const PLANNED_STOP_FILE: &str = "/run/etcd-charm.planned-stop";
const INTERRUPTED: &str = "the attempt was interrupted";
const STILL_FRAGMENTED: &str = "the file is fragmented again; choose a quieter time";

/// Defragments this unit's member, and records the outcome.
pub(crate) async fn own_member(world: &World, tools: &Tools) -> Result<Clients, StepError> {
    let mut attempt = world.host.member.defragmentation.clone();
    let outcome = under_locks(world, async |status| {
        confirm_members(world).await?;
        let progress = Reason::in_progress(Step::Defragment.to_string());
        tools.status_set(&progress.status()).await.context("cannot set the status")?;
        attempt.started_s = Some(clock::now_s());
        attempt.save_with(Some(INTERRUPTED.to_owned()))?;
        let drained = Box::pin(drain::without_clients(world, shrink(world)));
        let (shrunk, clients) = in_planned_stop(status, drained).await?;
        shrunk.map(|()| clients)
    })
    .await;
    if !matches!(outcome, Err(StepError::Retry(_)))
        && let Err(error) = attempt.save_with(outcome.as_ref().err().map(ToString::to_string))
    {
        tracing::warn!(error = %format!("{error:#}"), "could not record the outcome of the defragmentation");
    }
    outcome
}

/// All three locks are held through another member, which keeps serving.
async fn under_locks<T>(
    world: &World,
    work: impl AsyncFnOnce(&MemberStatus) -> Result<T, StepError>,
) -> Result<T, StepError> {
    let status = world.own_voter().context("this unit's member is not responding")?;
    if let Some(why) = why_no_room_while_serving(world, status) {
        return Err(StepError::Failed(why));
    }
    let client = another(world).await?;
    let locks = Locks::Step { client: &client, world };
    let database = Wanted::Database { member: &world.unit.to_string(), status };
    let with_restart_lock = async |_| while_running(world, async || Box::pin(work(status)).await).await;
    locks.hold(Wanted::Maintenance, async |_| locks.hold(database, with_restart_lock).await).await
}

/// A defragmentation copies the open database into a new file at its usual path. It waits for the restart lock only
/// while all members are healthy: a pause of writes costs less than what may be the last copy.
pub(super) async fn rewrite_database(world: &World) -> Result<(), StepError> {
    let status = world.own_voter().context("this unit's member is not responding")?;
    let place = &world.host.disk.place;
    if let Some(why) =
        why_no_room_to_defragment(room::DEFRAGMENTATION_SPARE_BYTES, Path::new(&place.data), status)
    {
        return Err(StepError::Failed(why));
    }
    // Many versions of etcd crash if they cannot create the new file.
    super::files::make_data_directories(place)?;
    let rewrite = async || {
        // Somebody may have put another database there, which etcd would overwrite.
        if record::exists(place.database())? {
            let kept = format!("{}/member.replaced-{}", place.data, world.now_s);
            files::make_dir(&kept, 0o700).with_context(|| format!("cannot create {kept}"))?;
            std::fs::hard_link(place.database(), format!("{kept}/db")).context(
                "etcd's database file was replaced by another file, and a copy of that file \
                    cannot be kept",
            )?;
        }
        defragment(&world.unit.to_string(), &own(world).await?, status.db_size_bytes).await?;
        Ok(())
    };
    if !world.etcd.is_all_well() || why_not_restart(&observe::with_contacts(world.clone()).await).is_some() {
        return rewrite().await;
    }
    while_running(world, rewrite).await
}

/// A member may have been added while this unit waited for the locks.
async fn confirm_members(world: &World) -> Result<(), StepError> {
    let client = own(world).await?;
    client.confirm_quorum().await?;
    if Some(client.members().await?.len()) != world.members().map(<[_]>::len) {
        return Err(StepError::Retry("the members have changed".to_owned()));
    }
    Ok(())
}

/// Keeps Nagios quiet for as long as the member may take to defragment and catch up.
async fn in_planned_stop<T>(status: &MemberStatus, work: impl Future<Output = T>) -> Result<T> {
    let deadline_s = clock::now_s() + (patience(status.db_size_bytes) + CATCH_UP).as_secs();
    record::write_file(PLANNED_STOP_FILE, deadline_s.to_string(), 0o644)?;
    let outcome = work.await;
    record::remove(PLANNED_STOP_FILE)?;
    Ok(outcome)
}

/// Removes the port filter's table and the marker for Nagios, if a killed hook or action has left them behind.
pub(crate) async fn clean_up_killed_defragmentation() {
    if !Path::new(PLANNED_STOP_FILE).exists() {
        return;
    }
    if PortFilter::is_installed() {
        PortFilter::remove().await;
    }
    if let Err(error) = record::remove(PLANNED_STOP_FILE) {
        tracing::warn!("the Nagios checks will report OK until their deadline: {error:#}");
    }
}

/// The reserve is larger than for a full database, because the write-ahead log keeps growing.
fn why_no_room_while_serving(world: &World, status: &MemberStatus) -> Option<String> {
    why_no_room_to_defragment(room::SPARE_BYTES, Path::new(&world.host.disk.place.data), status)
}

async fn shrink(world: &World) -> Result<(), StepError> {
    let client = own(world).await?;
    let before = client.status().await?;
    let after_bytes = defragment(&world.unit.to_string(), &client, before.db_size_bytes).await?;
    tracing::info!(before_bytes = before.db_size_bytes, after_bytes, "defragmented");
    if client.status().await?.is_fragmented() {
        return Err(StepError::Failed(STILL_FRAGMENTED.to_owned()));
    }
    Ok(())
}

/// etcd writes a second database with the data in use, and it stops if the disk is full.
pub(crate) fn why_no_room_to_defragment(
    spare_bytes: u64,
    data: &Path,
    status: &MemberStatus,
) -> Option<String> {
    let needed = status.db_in_use_bytes.unsigned_abs() + spare_bytes;
    let exists = data.metadata().with_context(|| format!("cannot read {}; check the disk", data.display()));
    let checked =
        exists.and_then(|_| disk::check(data, needed, "free some disk space on this unit and retry"));
    checked.err().map(|why| format!("{why:#}"))
}

/// Returns the new size. Never retried automatically: after a timeout the server is still defragmenting, and a
/// second request would queue behind the first.
pub(crate) async fn defragment(name: &str, client: &Client, before: i64) -> Result<i64> {
    let limit = patience(before);
    match client.defragment(limit).await {
        Ok(()) => {}
        Err(Error::TimedOut { .. }) => bail!(
            "{name} did not finish within {} s and is still defragmenting; wait until the health action \
             shows it as healthy, then retry",
            limit.as_secs()
        ),
        Err(error) => bail!("cannot defragment {name}: {error}; check its disk and its log"),
    }
    // A linearizable read is answered only once everything before it has been applied.
    let caught_up = insist(CATCH_UP, async || client.confirm_quorum().await).await;
    caught_up.with_context(|| {
        format!("{name} was defragmented but did not catch up within {} s; {LOOK_FIRST}", CATCH_UP.as_secs())
    })?;
    let after = client.status().await.with_context(|| format!("cannot read the database size of {name}"))?;
    Ok(after.db_size_bytes)
}
