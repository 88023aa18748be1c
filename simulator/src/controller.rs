//! The controller of one model: a daemon that stores the model, runs its agents and answers the command line.
//!
//! Invariant: everything that matters is in the model's directory. If the daemon is killed, the next one
//! loads the state, finds the machines (which keep running), ends what is left of running hooks, and counts
//! these as failed.

use std::fs;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use nix::fcntl::{Flock, FlockArg};
use serde_json::Value;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::agent::{self, Engine};
use crate::machine::Machines;
use crate::model::log::Log;
use crate::model::{JujuVersion, Model, Network, Store};
use replies::Answers;

mod applications;
mod configuration;
mod connection;
mod lab;
mod replies;
mod report;
mod requests;
mod resources;
mod secrets;
mod show;
mod storage;
mod tasks;
mod units;
mod wait;

/// Name of the socket in the model's directory.
pub const SOCKET_NAME: &str = "controller.sock";

/// How long an agent that cannot continue waits before it tries again.
const AGENT_PAUSE: Duration = Duration::from_secs(3);

/// What a controller needs to start.
pub struct Options {
    /// The Juju version for a new model; an existing one keeps its own.
    pub juju_version: JujuVersion,
    /// The network of a new model.
    pub network: Network,
    /// Whether the agents of a new model refuse `juju-exec` on their machines.
    pub refuses_local_exec: bool,
    pub machines: Machines,
    /// The program that hook tools are links to: juju-sim itself.
    pub tool_program: PathBuf,
}

pub fn model_directory(home: &Path, model: &str) -> PathBuf {
    home.join("models").join(model)
}

/// Creates a directory that only its owner can access, since the files in it contain the model's keys and
/// secrets.
pub fn make_private(directory: &Path) -> Result<()> {
    let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(directory);
    made.and_then(|()| fs::set_permissions(directory, fs::Permissions::from_mode(0o700)))
        .with_context(|| format!("cannot create {}", directory.display()))
}

/// A request to destroy the model, with what the controller holds until it has answered.
struct Destruction {
    requester: UnixStream,
    /// While the socket is open, no command starts another controller.
    _listener: UnixListener,
    _lock: Flock<fs::File>,
}

/// Serves a model until it is destroyed.
pub fn run(home: &Path, name: &str, options: Options) -> Result<()> {
    let directory = model_directory(home, name);
    let machines = options.machines.clone();
    let start = || {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
        runtime.context("cannot start the event loop")
    };

    let serving = start()?;
    let destruction = serving.block_on(serve(&directory, name, options))?;
    // A cancelled task continues until it next waits, and may write files meanwhile. Dropping the runtime
    // waits for every task to stop.
    drop(serving);

    start()?.block_on(async {
        let outcome = destroy(&machines, &directory).await;
        let text = outcome.as_ref().map(|()| Value::Null).map_err(|error| format!("{error:#}"));
        let (_, stream) = tokio::net::UnixStream::from_std(destruction.requester)?.into_split();
        Answers { stream }.finish(text).await;
        outcome
    })
}

/// Runs the agents and answers requests, until one of them asks to destroy the model.
async fn serve(directory: &Path, name: &str, options: Options) -> Result<Destruction> {
    make_private(directory)?;
    let lock =
        fs::File::create(directory.join("controller.lock")).context("cannot create the controller's lock")?;
    let Ok(lock) = Flock::lock(lock, FlockArg::LockExclusiveNonblock) else {
        bail!("cannot serve model {name:?}: another controller already does");
    };
    let state = directory.join("state.json");
    let model = Store::load(&state)?.unwrap_or_else(|| Model {
        refuses_local_exec: options.refuses_local_exec,
        ..Model::new(name, options.juju_version, options.network)
    });
    let store = Store::new(model, state)?;
    let log = Log::open(directory.join("log.jsonl"))?;
    let engine =
        Arc::new(Engine::new(store, log, directory.to_owned(), options.tool_program, options.machines));
    write_pid(directory)?;
    let listener = agent::bind(directory, SOCKET_NAME)?;
    engine.log.write("controller", "INFO", "juju.controller", "started");
    tokio::spawn(supervise(Arc::clone(&engine)));
    tokio::spawn(keep_time(Arc::clone(&engine)));
    let (end, mut ends) = mpsc::unbounded_channel();
    let requester = loop {
        tokio::select! {
            accepted = listener.accept() => if let Ok((stream, _)) = accepted {
                tokio::spawn(connection::serve(Arc::clone(&engine), stream, end.clone()));
            },
            Some(requester) = ends.recv() => break requester,
        }
    };
    Ok(Destruction { requester, _listener: listener.into_std()?, _lock: lock })
}

/// Ends the machines of the model in `directory`, and removes that directory. No agent may be running.
pub async fn destroy(machines: &Machines, directory: &Path) -> Result<()> {
    machines.destroy_all().await.context("cannot end all machines")?;
    if !directory.exists() {
        return Ok(());
    }
    // The directory is moved away first, because a command that found the model without its socket would
    // start a new controller in it.
    let failed = || format!("cannot remove {}", directory.display());
    let trash = tempfile::tempdir_in(directory.parent().with_context(failed)?).with_context(failed)?;
    fs::rename(directory, trash.path().join("model")).with_context(failed)?;
    trash.close().with_context(failed)
}

/// Writes `PID START-TIME`, so that another process with the same id is not mistaken for this one.
fn write_pid(directory: &Path) -> Result<()> {
    let stat = fs::read_to_string("/proc/self/stat").context("cannot read /proc/self/stat")?;
    let fields = stat.rsplit_once(')').map_or("", |(_, rest)| rest);
    let start_time = fields.split_whitespace().nth(19).unwrap_or("0");
    let text = format!("{} {start_time}\n", std::process::id());
    fs::write(directory.join("controller.pid"), text).context("cannot write the controller's process id")
}

/// Keeps one agent running for every unit.
async fn supervise(engine: Arc<Engine>) {
    let mut changes = engine.store.watch();
    let mut agents = JoinSet::new();
    loop {
        changes.borrow_and_update();
        let units: Vec<String> = engine.store.read(|model| model.units.keys().cloned().collect());
        for unit in units {
            if let Some((runtime, requests)) = engine.add_runtime(&unit) {
                agents.spawn(agent::run(Arc::clone(&engine), runtime, requests, AGENT_PAUSE));
            }
        }
        tokio::select! {
            _ = changes.changed() => {}
            Some(_) = agents.join_next() => {}
        }
    }
}

/// Ends leases, and wakes agents when a lease or a secret is due.
async fn keep_time(engine: Arc<Engine>) {
    let mut changes = engine.store.watch();
    loop {
        engine.store.settle(Model::settle_leases);
        changes.borrow_and_update();
        let left = engine.store.read(|model| {
            let dues = model.next_lease_end_ms().into_iter().chain(model.next_secret_due_ms());
            dues.min().map(|due| Duration::from_millis(due.saturating_sub(model.now_ms()).max(1)))
        });
        tokio::select! {
            _ = changes.changed() => {}
            () = agent::sleep_until(left.map(|left| Instant::now() + left)) => engine.store.wake(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Even a directory that existed before, with other permissions.
    #[tokio::test]
    async fn a_models_directory_and_sockets_are_private() {
        let home = tempfile::tempdir().unwrap();
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        let directory = model_directory(home.path(), "m");
        make_private(&directory).unwrap();
        assert_eq!(mode(&directory), 0o700);
        fs::set_permissions(&directory, fs::Permissions::from_mode(0o755)).unwrap();
        make_private(&directory).unwrap();
        let _listener = agent::bind(&directory, SOCKET_NAME).unwrap();
        assert_eq!((mode(&directory), mode(&directory.join(SOCKET_NAME))), (0o700, 0o600));
    }
}
