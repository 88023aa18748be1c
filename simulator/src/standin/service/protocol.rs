//! The protocol between `systemctl` and the service manager: one JSON line each way over a unix socket.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use super::limits::Outcome;

/// The manager's socket inside a machine.
pub const SOCKET: &str = "/run/juju-sim/init.sock";
/// This file exists while the machine shuts down, when the socket no longer answers.
pub const SHUTDOWN_MARK: &str = "/run/juju-sim/shutting-down";

/// A request to the manager. Unit names are full names.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Request {
    /// `wait`: answer only once the jobs have ended.
    Jobs {
        verb: Verb,
        units: Vec<String>,
        wait: bool,
    },
    /// Properties of units.
    Show {
        units: Vec<String>,
    },
    /// Read all unit files again.
    DaemonReload,
    ResetFailed {
        units: Vec<String>,
    },
    Kill {
        units: Vec<String>,
        signal: i32,
    },
}

/// What to do with a unit, in systemctl's words.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verb {
    Start,
    Stop,
    Restart,
    /// Only if it runs.
    TryRestart,
    Reload,
    /// Restart what cannot be reloaded.
    ReloadOrRestart,
}

/// The answer.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Reply {
    /// Problems, in the order of the units.
    pub problems: Vec<Problem>,
    /// Properties, one map per unit.
    pub units: Vec<BTreeMap<String, String>>,
    /// Units whose files changed without a daemon-reload.
    pub stale: Vec<String>,
}

/// Why a unit did not do what was requested.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Problem {
    pub unit: String,
    pub kind: ProblemKind,
}

/// The reasons that systemctl distinguishes.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, PartialEq, Eq)]
pub enum ProblemKind {
    NotFound,
    NotLoaded,
    Masked,
    /// The unit file is unusable.
    BadSetting,
    /// The job failed.
    Job(Outcome),
    /// A unit that it requires could not be started.
    Dependency,
    /// An assertion in its file failed.
    Assertion,
    /// Replaced by another request.
    Canceled,
    /// It has no reload command.
    NotReloadable,
    /// It has no process to signal.
    NoProcess,
}

/// Sends a request to the manager and waits for the answer.
pub fn ask(request: &Request) -> Result<Reply> {
    let stream = UnixStream::connect(SOCKET).context("cannot reach the service manager")?;
    let mut line = serde_json::to_string(request)?;
    line.push('\n');
    (&stream).write_all(line.as_bytes()).context("cannot ask the service manager")?;
    let mut answer = String::new();
    BufReader::new(&stream).read_line(&mut answer).context("cannot read from the service manager")?;
    anyhow::ensure!(!answer.is_empty(), "Access denied");
    serde_json::from_str(&answer).context("cannot parse the service manager's answer")
}
