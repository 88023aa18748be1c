//! etcd's service: its state in systemd, where its server has its data open, and its last log message if that
//! matters.

use std::time::Duration;

use anyhow::{Context as _, Result};
use etcd_charm_ports::host::{self, Active, Installed, Load, ServiceState};
use etcd_charm_ports::paths::COMMON;
use etcd_charm_ports::{clock, etcd};
use etcd_charm_rules::world::{
    ConfigFile, Deleted, Etcd, Host, Lifetime, OwnServer, Place, Reading, Releases, Service,
};

use super::place;

/// A panicking program prints all of its threads.
const LINES: usize = 400;
/// If a server has been silent for this many seconds, its log is read.
const SILENT_S: u64 = 5;
/// etcd itself deletes old files a moment before it closes them.
const CLOSING: Duration = Duration::from_secs(1);
/// How long after an automatic restart hooks look for its cause, in seconds. Juju runs `update-status` at least hourly.
const RECENT_RESTART_S: u64 = 2 * 3600;
/// etcd repeats its errors about unreachable members every few seconds.
const RECENT_PEER_ERROR_S: u64 = 120;
const NO_REASON: &str = "no reason in its log";

/// etcd's service.
pub(super) struct Found {
    pub(super) service: Service,
    pub(super) lifetime: Lifetime,
    /// Where the server has its data open.
    pub(super) runs_in: Option<Place>,
    /// What it has open although it was deleted.
    pub(super) deleted: Option<Deleted>,
    /// What the server has found damaged.
    pub(super) damage: Option<&'static str>,
    /// It says that its cluster has removed it.
    pub(super) is_removed: bool,
}

pub(super) async fn look(snap: &Reading<Option<Installed>>, releases: &Releases) -> Result<Found> {
    let mut lifetime = Lifetime::default();
    if matches!(snap, Reading::Known(None)) && releases.current.is_none() {
        let service = Service::Missing;
        return Ok(Found {
            service,
            lifetime,
            runs_in: None,
            deleted: None,
            damage: None,
            is_removed: false,
        });
    }
    let service = host::etcd_service();
    let state = service.state().await.context("cannot read the state of etcd's service")?;
    let runs_in = state.main_pid.and_then(runs_in);
    let mut deleted = state.main_pid.and_then(deleted_files);
    if deleted.is_some() {
        tokio::time::sleep(CLOSING).await;
        deleted = state.main_pid.and_then(deleted_files);
    }
    let is_up = matches!(state.active, Active::Active | Active::Reloading);
    lifetime.restarts = state.restarts;
    lifetime.is_retried = is_up || state.active == Active::Activating;
    if is_up {
        lifetime.started_us = state.active_since_us;
        lifetime.up_s = clock::monotonic_us().saturating_sub(state.active_since_us) / 1_000_000;
    }
    let log = if is_given_up(&state) || lifetime.is_short() { Some(log().await) } else { None };
    lifetime.words = log.as_deref().map(words);
    lifetime.is_sandbox_refused = log.as_deref().is_some_and(host::sandbox::was_refused);
    let service = condition(&state, service.unit(), lifetime.words.as_deref().unwrap_or_default());
    let damage = log.as_deref().and_then(etcd::damage);
    let is_removed = log.as_deref().is_some_and(etcd::was_removed);
    // A compaction makes etcd skip its startup check, so a server may have failed it and started between two hooks.
    let has_restarted = lifetime.is_retried && lifetime.restarts > 0 && lifetime.up_s < RECENT_RESTART_S;
    lifetime.failed_startup_check = match &log {
        Some(log) => etcd::failed_startup_check(log),
        None => has_restarted && etcd::failed_startup_check(&self::log().await),
    };
    Ok(Found { service, lifetime, runs_in, deleted, damage, is_removed })
}

/// `words`: the last log message of its server.
fn condition(state: &ServiceState, unit: &str, words: &str) -> Service {
    match (&state.load, &state.active) {
        (Load::NotFound, Active::Inactive | Active::Failed) => Service::Missing,
        // A server that is stopping still writes to its data.
        (_, Active::Active | Active::Reloading | Active::Activating | Active::Deactivating) => {
            Service::Running
        }
        // A start that waits for a mount, or was only just requested.
        _ if state.job.is_some() => Service::Running,
        (Load::Masked, _) => Service::Failing(format!("its service is masked: systemctl unmask {unit}")),
        (Load::Other(word), _) => {
            Service::Failing(format!("systemd rejects its unit file ({word}): systemctl status {unit}"))
        }
        _ if is_given_up(state) => Service::Failing(words.to_owned()),
        (_, Active::Inactive | Active::Failed | Active::Other(_)) => Service::Stopped,
    }
}

/// systemd also calls a service failed if it was told to stop it and had to kill it, or if its server exited
/// with an error then. Such a service is stopped, and stopping it again changes nothing.
fn is_given_up(state: &ServiceState) -> bool {
    let was_stopped = !state.enabled || state.result == "timeout";
    state.active == Active::Failed && state.job.is_none() && !was_stopped
}

/// A server that has just ended, or has not opened its data yet, has no place.
fn runs_in(pid: u32) -> Option<Place> {
    let open = host::open_files(pid)
        .inspect_err(|error| tracing::debug!(pid, %error, "cannot list the files that the server has open"));
    place::of_open_files(&open.ok()?)
}

fn deleted_files(pid: u32) -> Option<Deleted> {
    let deleted = host::deleted_open_files(pid).ok().filter(|all| !all.is_empty())?;
    place::deleted(&host::open_files(pid).ok()?, &deleted)
}

/// How long a server may take to read its database. A database that does not exist yet counts as small.
pub(crate) fn time_to_read(place: &Place) -> Duration {
    etcd::patience(std::fs::metadata(place.database()).map_or(0, |meta| meta.len()))
}

/// How long a server that is started now may take to call an election. Only a world from after the last write of the
/// configuration would know that, so the file is read again.
pub(crate) fn time_to_elect() -> Duration {
    let text = host::files::text(format!("{COMMON}/etcd.conf.yml")).ok().flatten();
    text.map(|text| ConfigFile::new(text).legible().time_to_elect()).unwrap_or_default()
}

/// Only now is it known whether the server answers. One that does not, and has exited repeatedly, will not.
pub(super) async fn judge(host: &mut Host, etcd: &mut Etcd) {
    if let OwnServer::Answering(status) = &etcd.own_server {
        host.disk.deleted =
            host.disk.deleted.or_else(|| place::missing_part(&host.disk.place, &status.version));
        if host.server.lifetime.has_recent_crashes() {
            host.server.lifetime.last_exit = last_exit().await;
        }
        return confirm_place(host).await;
    }
    if host.server.service != Service::Running {
        return;
    }
    let lifetime = &mut host.server.lifetime;
    if lifetime.is_short() {
        host.server.service = Service::Failing(lifetime.words.clone().unwrap_or_default());
        etcd.own_server = OwnServer::Down;
    } else if lifetime.up_s >= SILENT_S {
        lifetime.words = etcd::telling_of_last_run(&log().await);
    }
}

/// A server that has just started may have opened its data between the look at its files and its answer.
async fn confirm_place(host: &mut Host) {
    if host.disk.runs_in.is_none()
        && host.disk.place.is_elsewhere()
        && let Ok(state) = host::etcd_service().state().await
    {
        host.disk.runs_in = state.main_pid.and_then(runs_in).filter(|place| *place == host.disk.place);
    }
}

/// The log message of etcd's server that best explains why it does not serve.
pub async fn log_excerpt() -> String {
    words(&log().await)
}

/// The same for a server that was started a while ago, and has perhaps never exited since.
pub async fn log_excerpt_since_start() -> String {
    let has_exited = host::etcd_service().state().await.is_ok_and(|state| state.restarts > 0);
    let log = log().await;
    if has_exited {
        words(&log)
    } else {
        etcd::telling_of_last_run(&log).unwrap_or_else(|| NO_REASON.to_owned())
    }
}

/// The server's last error about another member, if that is recent.
pub(super) async fn last_peer_error() -> Option<String> {
    etcd::last_peer_error(&log().await, clock::now_s().saturating_sub(RECENT_PEER_ERROR_S))
}

/// How the server's previous run ended, if the end of its log still shows that.
pub async fn last_exit() -> Option<etcd::Exit> {
    etcd::last_exit(&log().await)
}

fn words(log: &str) -> String {
    etcd::telling(log).unwrap_or_else(|| NO_REASON.to_owned())
}

async fn log() -> String {
    let journal = host::etcd_service().journal_tail(LINES, etcd::without_values).await;
    journal.inspect_err(|error| tracing::warn!(%error, "cannot read etcd's log")).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_that_failed_while_it_was_being_stopped_is_stopped() {
        let failed = |result: &str, enabled, job| {
            let state = ServiceState {
                load: Load::Loaded,
                active: Active::Failed,
                active_since_us: 0,
                main_pid: None,
                restarts: 0,
                result: result.to_owned(),
                enabled,
                job,
            };
            condition(&state, "a.service", "panic")
        };
        assert_eq!(failed("timeout", true, None), Service::Stopped);
        assert_eq!(failed("exit-code", false, None), Service::Stopped);
        assert_eq!(failed("exit-code", true, None), Service::Failing("panic".into()));
        assert_eq!(failed("timeout", true, Some(7)), Service::Running, "it is about to start");
    }
}
