//! The service `etcd-backup`: this same program, started by systemd with the argument [`ARGUMENT`].
//!
//! It runs a few loops side by side on one thread. They share what is known, and none waits for another, so a store
//! that hangs stops neither the recording nor the reports. A hook restarts the service to change its settings.

#[cfg(target_arch = "x86_64")]
#[cfg(test)]
mod against_etcd;
mod chores;
mod shared;

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};

use self::shared::{Places, Shared, Task};
use super::recorder;
use crate::host::{self, record};
use crate::paths::{self, backups};
use crate::world::backups::Location;

/// What makes `dispatch` the service.
pub const ARGUMENT: &str = "backups";

const SECOND: Duration = Duration::from_secs(1);
/// Each look at the store costs three requests.
const LOOK_EVERY: Duration = Duration::from_secs(30);
/// The same until there is a backup, and while looks fail.
const LOOK_SOON: Duration = Duration::from_secs(5);
/// One look in this many lists the whole log since the last full backup.
const THOROUGH_EVERY: u32 = 20;
/// How long the last segment may take after the signal to stop; systemd waits a little longer.
const LAST_UPLOAD: Duration = Duration::from_secs(3);

/// Runs until systemd stops it.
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
            () = directory_appears(&shared.settings.location) => tracing::info!("starting again with the directory"),
        }
    };
    serve(&shared, stop).await;
    Ok(())
}

/// The sandbox allows writing only to a directory that was there when systemd started the service.
async fn directory_appears(location: &Location) {
    let is_there = async |path| tokio::fs::try_exists(path).await.unwrap_or(true);
    match location {
        Location::Directory(path) if !is_there(path).await => {
            while !is_there(path).await {
                sleep(SECOND).await;
            }
        }
        _ => std::future::pending().await,
    }
}

async fn serve(shared: &Shared, stop: impl Future<Output = ()>) {
    let others = async { tokio::join!(follow(shared), look(shared), upload(shared), report(shared)) };
    let chores = async {
        tokio::select! {
            biased;
            () = stop => shared.is_stopping.set(true),
            () = Box::pin(chores::run(shared)) => {}
        }
    };
    // The recorder ends by itself after the signal, with its last segment.
    tokio::select! {
        _ = Box::pin(others) => {}
        _ = async { tokio::join!(chores, record(shared)) } => {}
    }
    let _ = timeout(LAST_UPLOAD, shared.upload()).await;
}

/// Keeps the connection to this unit's member, and what is known of it.
async fn follow(shared: &Shared) {
    loop {
        let status = async { Ok(shared.client().await?.status().await?) }.await;
        if status.is_err() {
            shared.disconnect();
        }
        let status = shared.note(Task::Member, status);
        shared.known.borrow_mut().member = status;
        sleep(SECOND).await;
    }
}

async fn look(shared: &Shared) {
    let mut since_thorough = 0;
    loop {
        let looked = shared.note(Task::Look, shared.look(since_thorough == 0).await);
        let has_backup =
            shared.known.borrow().view.as_ref().is_some_and(|view| !view.timeline.fulls.is_empty());
        let asked = async {
            while std::fs::remove_file(shared.places.work.join(backups::LOOK_AGAIN)).is_err() {
                sleep(SECOND / 2).await;
            }
        };
        let pause = if looked.is_some() && has_backup { LOOK_EVERY } else { LOOK_SOON };
        since_thorough = timeout(pause, asked).await.map_or((since_thorough + 1) % THOROUGH_EVERY, |()| 0);
    }
}

async fn record(shared: &Shared) {
    while !shared.is_stopping.get() {
        let is_wanted = || shared.settings.log_window_s > 0 && shared.known.borrow().works();
        let recorded = async {
            let Some((timeline, after)) = shared.position().filter(|_| is_wanted()) else { return Ok(()) };
            let is_same = || shared.position().is_some_and(|(now, _)| now == timeline);
            let keep = |segment, object: Vec<u8>| {
                shared.spool.add(timeline, &segment, &object)?;
                shared.advance(timeline, segment.last.revision);
                shared.note(Task::Record, Ok(()));
                Ok(())
            };
            let goes_on = || is_wanted() && is_same() && !shared.is_stopping.get();
            let client = shared.client().await?;
            // The watch must not start beyond what this member has applied.
            client.confirm_quorum().await?;
            let recording = recorder::record((&client, after), &shared.settings.recipients, goes_on, keep);
            // An idle cluster gives no segment to show that an earlier failure is over.
            let settled = async {
                sleep(10 * SECOND).await;
                shared.note(Task::Record, Ok(()));
                std::future::pending().await
            };
            tokio::select! {
                ended = recording => ended,
                never = settled => never,
            }
        };
        shared.note(Task::Record, recorded.await.context("cannot record the log"));
        sleep(SECOND / 2).await;
    }
}

async fn upload(shared: &Shared) {
    loop {
        let uploaded = shared.note(Task::Upload, shared.upload().await);
        sleep(if uploaded.is_some() { SECOND / 4 } else { 2 * SECOND }).await;
    }
}

async fn report(shared: &Shared) {
    loop {
        if let Err(error) = write_reports(shared, &shared.places.reports) {
            tracing::warn!("cannot write the report: {error:#}");
        }
        sleep(2 * SECOND).await;
    }
}

/// One for hooks, and one line for Nagios.
fn write_reports(shared: &Shared, directory: &Path) -> Result<()> {
    let standing = shared.standing();
    let level = match &standing.trouble {
        Some(_) if standing.is_critical => "CRITICAL",
        Some(_) => "WARNING",
        None => "OK",
    };
    host::files::make_dir(directory, 0o755)?;
    host::files::write_atomic(directory.join(backups::STANDING), &serde_json::to_vec(&standing)?, 0o644)?;
    let line = format!("{} {level}: {standing}\n", standing.at_s);
    host::files::write_atomic(directory.join(backups::FOR_NAGIOS), line.as_bytes(), 0o644)?;
    shared.save_position()
}
