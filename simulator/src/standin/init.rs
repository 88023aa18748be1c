//! First process of a light machine: takes over the prepared root, reaps orphans, manages services, and shuts
//! down cleanly. Invariant: it reports readiness only once programs can run and the service manager answers.

use std::cell::{Cell, RefCell};
use std::io::Write;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::ExitCode;
use std::rc::Rc;
use std::time::Instant;

use anyhow::{Context, Result};
use tokio::net::UnixListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::LocalSet;

use super::journal::{self, Journal};
use super::service::manager::Manager;
use super::service::mount;
use super::service::protocol::{SHUTDOWN_MARK, SOCKET};
use super::service::spawn::Reaper;
use super::service::unit::Host;
use super::units::files::UnitFiles;
use crate::machine::local::{light, mounts, process};

/// How late the timers of services may be. A Go program would otherwise wake up thousands of times a second to
/// check on its own threads, which costs a tenth of its processor time.
const TIMER_SLACK_NS: u64 = 2_000_000;

/// `machine-init ROOT`: never returns while the machine is on.
pub fn main(arguments: &[String]) -> Result<ExitCode> {
    let new_root = arguments.first().context("cannot start without a root")?;
    let pid = process::id_on_host()?;
    light::mount_proc(Path::new(new_root))?;
    mounts::enter_root(Path::new(new_root))?;
    // Makes later mounts visible to services with their own mount namespace (strict snaps).
    mounts::share()?;
    nix::sys::prctl::set_timerslack(TIMER_SLACK_NS).context("cannot set the timer slack")?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    LocalSet::new().block_on(&runtime, run(pid))
}

async fn run(pid: u32) -> Result<ExitCode> {
    let mut child_ended = signal(SignalKind::child()).context("cannot watch processes")?;
    let mut end = signal(SignalKind::terminate()).context("cannot watch for the shutdown signal")?;
    let listener = UnixListener::bind(SOCKET).with_context(|| format!("cannot listen on {SOCKET}"))?;
    // Every user may query services; the manager decides who may change them.
    std::fs::set_permissions(SOCKET, std::fs::Permissions::from_mode(0o666))
        .with_context(|| format!("cannot open {SOCKET} to all users"))?;
    let host = Rc::new(Host {
        files: UnitFiles::system(),
        reaper: Reaper::default(),
        journal: RefCell::new(Journal::open(Path::new(journal::PATH))),
        units: RefCell::default(),
        started: Instant::now(),
        notify: "/run/systemd/notify".into(),
        jobs: Cell::default(),
    });
    let manager = Manager { host: host.clone() };
    tokio::task::spawn_local(async move {
        while child_ended.recv().await.is_some() {
            host.reaper.reap();
        }
    });
    if let Err(said) = mount::run(&manager.host, "local-fs.target", &["/bin/mount", "--all"]).await {
        // A real machine would stop in emergency mode here, without network: from the charm's point of view
        // it never comes back.
        say(&format!("emergency mode: {}", said.lines().next().unwrap_or_default()))?;
        return Ok(ExitCode::FAILURE);
    }
    say(&format!("ready {pid}"))?;
    manager.start_enabled();
    loop {
        tokio::select! {
            accepted = listener.accept() => if let Ok((stream, _)) = accepted {
                let manager = manager.clone();
                // A client that disconnects early loses only its own answer.
                tokio::task::spawn_local(async move { drop(manager.serve(stream).await) });
            },
            _ = end.recv() => {
                if let Err(error) = std::fs::write(SHUTDOWN_MARK, "") {
                    tracing::warn!(%error, "systemctl will not report the shutdown");
                }
                manager.stop_everything().await;
                return Ok(ExitCode::SUCCESS);
            }
        }
    }
}

/// Reports to whoever boots this machine.
fn say(text: &str) -> Result<()> {
    writeln!(std::io::stdout().lock(), "{text}").context("cannot report the boot")
}
