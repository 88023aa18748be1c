//! The service `etcd-backup`: this same program, started by systemd with the argument [`ARGUMENT`].
//!
//! It runs a few loops side by side on one thread. They ask the same [`coordinator`](crate::coordinator) what to do, and
//! none waits for another, so a store that hangs stops neither the recording nor the reports. A hook restarts the
//! service to change its settings.

#[cfg(target_arch = "x86_64")]
#[cfg(feature = "against-etcd")]
#[cfg(test)]
mod against_etcd;
pub mod diverged;
mod jobs;
mod lister;
mod pruner;
mod recorder;
mod shared;
mod space;
mod spool;
pub mod state_file;

use std::future::pending;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use etcd_charm_ports::etcd::{self, Client};
use etcd_charm_ports::host::{self, record};
use etcd_charm_ports::network::is_local;
use etcd_charm_ports::paths::{self, backups};
use etcd_charm_ports::retry::insist;
use etcd_charm_rules::world::backups::Location;
use futures_util::future::join_all;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};

use self::lister::Lister;
use self::recorder::MemberState;
use self::shared::{Places, Shared, Task};
use crate::backup::agreement::{self, Disputed};
use crate::backup::compactions::SAMPLE_INTERVAL;
use crate::comparison::{self, OddMember};
use crate::coordinator::Member;
use crate::coordinator::clocks::ClockReading;
use crate::time::Timestamp;

/// The argument with which the program `dispatch` runs as the backup service.
pub const ARGUMENT: &str = "backups";

const SECOND: Duration = Duration::from_secs(1);
/// How often the other voters are asked for their time and their latest revision.
const COMPARE_EVERY: Duration = Duration::from_secs(30);
/// How long a voter may take to tell its time.
const COMPARING: Duration = Duration::from_secs(2);
/// How long the last segment may take after the signal to stop; systemd waits a little longer.
const LAST_UPLOAD: Duration = Duration::from_secs(3);

/// Runs the service until systemd stops it, or until the store's directory appears, which needs a restart.
pub async fn run() -> Result<()> {
    let settings = record::read(backups::SETTINGS)?.context("the backup service has no settings")?;
    let places = Places {
        common: paths::COMMON.into(),
        work: backups::WORK.into(),
        reports: backups::REPORTS.into(),
        programs: Box::new(host::etcd_programs),
    };
    let mut signal = signal(SignalKind::terminate())?;
    let shared = Shared::new(settings, places)?;
    let stop = async {
        tokio::select! {
            _ = signal.recv() => {}
            () = directory_appears(&shared.settings.location) => tracing::info!("the backup directory has appeared; restarting"),
        }
    };
    serve(&shared, stop).await;
    Ok(())
}

/// Returns once the store's directory, missing at first, has appeared; otherwise never. The service must then start
/// again, since its sandbox allows writing only to a directory that was there at the start.
async fn directory_appears(location: &Location) {
    let Location::Directory(path) = location else { return pending().await };
    if may_exist(path).await {
        return pending().await;
    }
    while !may_exist(path).await {
        sleep(SECOND).await;
    }
}

async fn may_exist(path: &str) -> bool {
    tokio::fs::try_exists(path).await.unwrap_or(true)
}

/// Runs all loops until `stop` completes, then uploads what is left and saves the state.
async fn serve(shared: &Shared, stop: impl Future<Output = ()>) {
    let lister = &Lister::new(shared);
    let others = async {
        tokio::join!(
            watch_addresses(shared),
            poll_member(shared),
            diverged::run(shared, lister),
            sample_metrics(shared),
            space::watch_disk(shared),
            list_new_objects(shared, lister),
            audit(shared, lister),
            pruner::run(shared, lister),
            upload(shared),
            report(shared)
        )
    };
    let jobs = async {
        tokio::select! {
            biased;
            () = stop => shared.is_stopping.set(true),
            () = Box::pin(jobs::run(shared, lister)) => {}
        }
    };
    // The recorder ends by itself after the signal, with its last segment.
    tokio::select! {
        _ = Box::pin(others) => {}
        _ = async { tokio::join!(jobs, Box::pin(recorder::run(shared))) } => {}
    }
    let _ = timeout(LAST_UPLOAD, shared.upload()).await;
    shared.note(Task::Save, shared.save());
}

/// Checks every second whether this machine is the unit's, because at a boot its addresses come late.
async fn watch_addresses(shared: &Shared) {
    loop {
        let outcome = shared.coordinator().check_addresses(is_local);
        shared.note(Task::Address, outcome.map_err(Into::into));
        sleep(SECOND).await;
    }
}

/// When the other voters were last asked for their time, and who the voters were.
struct Comparison {
    at: Instant,
    voters: Vec<etcd::Member>,
}

/// Asks this unit's member for the cluster's revision every second, and now and then the other voters for their time.
async fn poll_member(shared: &Shared) {
    let mut compared = None;
    loop {
        let outcome = ask_member(shared, &mut compared).await;
        let before = shared.member_state.replace(MemberState::of(&outcome));
        if let Some(OddMember(member)) = outcome.as_ref().err().and_then(|error| error.downcast_ref()) {
            shared.coordinator().member_has_diverged();
            if before != MemberState::Odd {
                shared.note(Task::MarkSuspects, diverged::request_marks(&shared.places.work, *member));
            }
        }
        if shared.note(Task::Member, outcome).is_none() {
            compared = None;
            shared.disconnect();
            shared.coordinator().member_fails();
        }
        sleep(SECOND).await;
    }
}

async fn ask_member(shared: &Shared, compared: &mut Option<Comparison>) -> Result<()> {
    let client = shared.client().await?;
    let status = client.status().await?;
    let mut voters = client.members().await?;
    comparison::ensure_not_odd(comparison::recorded(&client, status.cluster, &voters).await?, status.member)?;
    voters.retain(|member| !member.learner);
    let is_due =
        compared.as_ref().is_none_or(|last| last.at.elapsed() >= COMPARE_EVERY || last.voters != voters);
    if is_due || shared.coordinator().awaits_comparison() {
        Box::pin(check_data(shared, &client, status.member)).await?;
        let others = voters.iter().filter(|voter| voter.id != status.member);
        let times = join_all(others.map(|voter| time_of(&client, voter))).await;
        shared.coordinator().saved.clocks.compare(times.into_iter().flatten());
        *compared = Some(Comparison { at: Instant::now(), voters: voters.clone() });
    }
    let read = shared.coordinator().begin_read();
    let revision = client.confirm_quorum().await?;
    voters.sort_by_key(|voter| (Some(voter.id) != status.raft_leader, voter.id));
    let member = Member {
        id: status.member,
        minor: status.version.minor_version(),
        db_bytes: status.db_size_bytes.unsigned_abs(),
        users: crate::member::users(&shared.places.common),
        voters: voters.iter().map(|voter| voter.id).collect(),
    };
    shared.coordinator().member_answers(read, member, revision);
    Ok(())
}

/// Fails if this member's data is wrong or disputed.
async fn check_data(shared: &Shared, client: &Client, member: etcd::MemberId) -> Result<()> {
    let votes = agreement::collect_votes(client).await?;
    let due = shared.coordinator().due_comparison(votes);
    if let Some(start) = due {
        let found = agreement::scan(client).await.divergence;
        shared.coordinator().note_compared(start);
        comparison::ensure_not_odd(found, member)?;
    }
    ensure!(!votes.is_disputed(), Disputed);
    Ok(())
}

/// What another voter's clock shows.
async fn time_of(client: &Client, voter: &etcd::Member) -> Option<ClockReading> {
    let other = client.of_endpoint(voter.client_urls.first()?).with_timeout(COMPARING);
    let wall = Timestamp::from_millis(other.clock_ms().await.ok()?);
    Some(ClockReading { wall, ..state_file::now() })
}

/// A failure is not reported here, because each job takes its own sample before it starts.
async fn sample_metrics(shared: &Shared) {
    loop {
        let _ = shared.sample_compactions().await;
        let _ = shared.sample_memory().await;
        sleep(SAMPLE_INTERVAL).await;
    }
}

/// Lists what is new in the store whenever that is due, or an action has asked for it.
async fn list_new_objects(shared: &Shared, lister: &Lister<'_>) {
    loop {
        if std::fs::remove_file(shared.places.work.join(backups::LOOK_AGAIN)).is_ok() {
            shared.coordinator().list_again();
        }
        if shared.coordinator().is_listing_due() {
            shared.note(Task::ListNew, lister.list_new().await);
            shared.note(Task::Save, shared.save());
        }
        sleep(SECOND / 4).await;
    }
}

/// Lists the store from scratch whenever that is due.
async fn audit(shared: &Shared, lister: &Lister<'_>) {
    loop {
        let due = shared.coordinator().due_audit();
        let outcome = match due {
            Some(depth) => lister.audit(depth).await.map(drop),
            None => Ok(()),
        };
        shared.note(Task::Audit, outcome);
        sleep(if due.is_some() { 15 * SECOND } else { SECOND }).await;
    }
}

async fn upload(shared: &Shared) {
    loop {
        let uploaded = shared.note(Task::Upload, shared.upload().await);
        sleep(if uploaded.is_some() { SECOND / 4 } else { 2 * SECOND }).await;
    }
}

/// Writes the reports every two seconds, and at once when a hook may be waiting for the verdict. Saves the state every
/// third time.
async fn report(shared: &Shared) {
    for round in (0..3).cycle() {
        // The first save comes soon, so that a service that keeps dying still remembers what it has seen.
        if round == 1 {
            shared.note(Task::Save, shared.save());
        }
        if let Err(error) = write_reports(shared, &shared.places.reports) {
            tracing::warn!("cannot write the report: {error:#}");
        }
        if shared.coordinator().is_verdict_pending() {
            let has_verdict = async || (!shared.coordinator().is_verdict_pending()).then_some(()).ok_or(());
            let _ = insist(2 * SECOND, has_verdict).await;
        } else {
            sleep(2 * SECOND).await;
        }
    }
}

/// Writes the report twice: as JSON for hooks, and as one line for Nagios.
fn write_reports(shared: &Shared, directory: &Path) -> Result<()> {
    let report = shared.report();
    let level = match &report.trouble {
        Some(_) if report.is_critical => "CRITICAL:",
        Some(_) => "WARNING:",
        None if report.lost_writes.is_some() => "WARNING: the cluster was reverted and has lost writes;",
        None if report.well_until_s.is_none() => "WARNING: not confirmed yet;",
        None => "OK:",
    };
    host::files::make_dir(directory, 0o755)?;
    host::files::write_atomic(directory.join(backups::REPORT), &serde_json::to_vec(&report)?, 0o644)?;
    let line = format!("{}-{} {level} {report}\n", report.at_s, report.well_until_s.unwrap_or(0));
    host::files::write_atomic(directory.join(backups::FOR_NAGIOS), line.as_bytes(), 0o644)?;
    Ok(())
}
