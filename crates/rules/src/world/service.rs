//! etcd's service on this machine: its state, and its history since it was last started explicitly.

use etcd_charm_ports::etcd::Exit;

/// etcd's service, as systemd reports it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Service {
    /// There is no such service.
    Missing,
    /// Not running.
    Stopped,
    /// Running, starting or stopping.
    Running,
    /// It has failed, or exits repeatedly: its result and last log message.
    Failing(String),
}

impl Service {
    /// No server runs here, and systemd will not restart it.
    pub fn is_stopped(&self) -> bool {
        matches!(self, Service::Missing | Service::Stopped)
    }
}

/// After more exits in a row than this, the status says that the server does not start.
const EXITS_MAX: u32 = 2;
/// A server that was up for this many seconds has not exited because of how it was started.
const STEADY_S: u64 = 60;
/// Repeated exits are reported until the server has been up for this many seconds.
const RECENT_S: u64 = 3600;

/// The server's history since it was last started explicitly.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Lifetime {
    /// How often systemd has restarted it automatically.
    pub restarts: u32,
    /// How its previous run ended. The log is read for this only after recent crashes.
    pub last_exit: Option<Exit>,
    /// How long it has been up, in seconds; 0 if it is not.
    pub up_s: u64,
    /// When it was started, in microseconds since the boot; 0 if it is not up. It tells one server from the next.
    pub started_us: u64,
    /// How long it may take to read its database and to call an election, in seconds.
    pub reading_s: u64,
    /// Its last log message; only read if it exits repeatedly or has been silent for a while.
    pub words: Option<String>,
    /// Its last error about another member. The log is read for this only without a quorum.
    pub peer_error: Option<String>,
    /// systemd has not given up: it keeps restarting the server, with its current files.
    pub is_retried: bool,
    /// It keeps exiting because systemd cannot set up its sandbox.
    pub is_sandbox_refused: bool,
    /// It does not talk to other members yet, since it is still reading its data. Only asked during a trial.
    pub is_loading: bool,
    /// It is still receiving data that the other members have. Only checked when it would otherwise be overdue.
    pub is_catching_up: bool,
    /// Its last exit was a failure of etcd's startup check. The server may have started since.
    pub failed_startup_check: bool,
}

impl Lifetime {
    /// It keeps being restarted and exits again. A server that answers is not in this state, however often it
    /// has exited before.
    pub fn is_short(&self) -> bool {
        self.is_retried && self.restarts > EXITS_MAX && self.up_s < STEADY_S
    }

    /// Whether the server has exited repeatedly, and the last exit is recent. It may serve in between.
    pub fn has_recent_crashes(&self) -> bool {
        self.restarts > EXITS_MAX && self.up_s < RECENT_S
    }

    /// It should have answered long ago.
    pub fn is_overdue(&self) -> bool {
        self.up_s >= self.reading_s.max(STEADY_S) && !self.is_catching_up
    }
}
