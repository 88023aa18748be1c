//! The protocol between the command line and a model's controller: one JSON document per line over the
//! model's unix socket. One [`Request`] opens a connection; [`Reply`] lines answer it until `Done` or
//! `Failed`.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::PathBuf;

use clap::{Args, Subcommand, value_parser};
use serde::{Deserialize, Serialize};

use crate::duration::in_ms;
use crate::machine::MachineKind;

/// A request from the command line to a model's controller.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Request {
    /// Adds an application; `Done` carries `{"application": NAME, "units": [..], "messages": [..]}`.
    Deploy(Deploy),
    /// Relates two endpoints, each `application` or `application:endpoint`.
    Integrate { left: String, right: String },
    /// Removes a relation, named as in `Integrate`. `force`: without waiting for units that cannot run hooks.
    RemoveRelation {
        left: String,
        right: String,
        #[serde(default)]
        force: bool,
    },
    /// Adds `units` units; `storage` has `name=spec` directives, `attach` existing storage ids, and `to`
    /// existing machines for the first units.
    AddUnit {
        application: String,
        units: u32,
        storage: BTreeMap<String, String>,
        attach: Vec<String>,
        #[serde(default)]
        to: Vec<String>,
    },
    /// Removes units. `force`: without their cooperation, deleting their machines at once.
    RemoveUnit { units: Vec<String>, force: bool, destroy_storage: bool },
    /// Removes a whole application.
    RemoveApplication { application: String, force: bool, destroy_storage: bool },
    /// Reads all options (`Done` carries Juju's `config` structure), or one of them.
    ConfigGet { application: String, option: Option<String> },
    /// Sets options from text (parsed by the option's declared type) and resets others to their defaults.
    ConfigSet { application: String, set: BTreeMap<String, String>, reset: Vec<String> },
    /// Queues an action on each unit (`application/leader` is allowed); `Done` carries `{"operation": ID,
    /// "tasks": {unit: id}, "unscheduled": [error, ..]}`, with the units' real names and an error for each unknown one.
    Run { units: Vec<String>, action: String, parameters: serde_json::Map<String, serde_json::Value> },
    /// Follows a task until it has ended: `Log` lines (from action-log), then `Done` with the [`Task`].
    /// `Failed` if it takes longer than `timeout_ms`.
    WaitTask { id: String, timeout_ms: u64 },
    /// The current state of a [`Task`].
    ShowTask { id: String },
    /// Operations, oldest first, or the one with this id; `Done` carries
    /// `[{"id": ID, "action": NAME, "tasks": [Task, ..]}, ..]`.
    Operations { id: Option<String> },
    /// Cancels a task.
    CancelTask { id: String },
    /// The declared actions of an application, with their parameter schemas.
    Actions { application: String },
    /// Everything that `status` shows; `Done` carries a [`crate::status::Status`].
    Status,
    /// Juju's `show-unit --format json`: databags, addresses, ports, leadership.
    ShowUnit { unit: String },
    /// Runs a program (the first word, with the others as its arguments) in a hook context of the unit (`juju
    /// exec`); `Done` carries `{"stdout","stderr","return-code"}`.
    Exec { unit: String, command: Vec<String>, timeout_ms: u64 },
    /// Keeps the outcome of a command on a unit or machine as a finished task; `Done` carries the [`Task`].
    RecordExec { target: String, results: serde_json::Value },
    /// Where to find a machine, given by its number or by a unit: `Done` carries `{"machine": ID, "init-pid": PID}`. The command line
    /// then enters it directly, so that terminals work.
    Machine { unit: String },
    /// Uploads a resource from a file on this host.
    AttachResource { application: String, resource: String, file: PathBuf },
    /// The resources of an application: `Done` carries `[{"name", "type", "filename", "description",
    /// "revision" (absent without an upload), "size", "fingerprint"}, ..]`.
    Resources { application: String },
    /// `juju expose` and `juju unexpose`.
    Expose { application: String, exposed: bool },
    /// `juju trust` (or its removal, if `trusted` is false).
    Trust { application: String, trusted: bool },
    /// Replaces the charm of an application, and uploads resources and sets options with it.
    Refresh(Refresh),
    /// Adds storage to a running unit: `name=spec`.
    AddStorage { unit: String, name: String, spec: String },
    /// Attaches an existing instance, by its id.
    AttachStorage { unit: String, storage: String },
    /// Detaches an instance, whose content stays.
    DetachStorage { storage: String },
    /// Retries the failed hook of a unit, or with `no_retry` marks it as done.
    Resolved { unit: String, no_retry: bool },
    /// Sets model options (`update-status-hook-interval`, `automatically-retry-hooks`, `juju-http-proxy`…)
    /// and resets others; `Done` carries all of them as `{name: value}`, even if nothing is set.
    ModelConfig { set: BTreeMap<String, String>, reset: Vec<String> },
    /// Juju's `show-model --format json`.
    ShowModel,
    /// The operator's commands for secrets.
    Secret(SecretRequest),
    /// Log lines as `Log` replies: with `follow` until the connection closes, otherwise the existing ones.
    DebugLog { follow: bool, include: Vec<String>, lines: Option<usize>, level: Option<String> },
    /// Waits until a condition on the model holds (`idle`, or `status` words); `Failed` says what was
    /// missing.
    Wait(Wait),
    /// Faults and shortcuts that only tests and demonstrations use.
    Lab(Lab),
    /// Destroys the model without asking the units: stops the machines and removes every trace.
    Destroy,
}

/// The arguments of `deploy`. `charm` is a directory or a `.charm` file, absolute.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Deploy {
    pub charm: PathBuf,
    /// Application name; the charm's own if `None`.
    pub application: Option<String>,
    pub units: u32,
    /// Options as text, as on Juju's command line.
    pub config: BTreeMap<String, String>,
    /// Resource name to file.
    pub resources: BTreeMap<String, PathBuf>,
    /// Storage name to directive (`1G`, `loop,1G`, `loop,1,2G`).
    pub storage: BTreeMap<String, String>,
    /// Existing storage ids to attach to the (single) unit.
    pub attach_storage: Vec<String>,
    /// Endpoint to space.
    pub bind: BTreeMap<String, String>,
    pub trust: bool,
    /// What its units run on; the model's default if `None`.
    #[serde(default)]
    pub machines: Option<MachineKind>,
    /// The existing machine for its (single) unit.
    #[serde(default)]
    pub to: Option<String>,
}

/// The arguments of `refresh`, like those of [`Deploy`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Refresh {
    pub application: String,
    pub charm: PathBuf,
    pub resources: BTreeMap<String, PathBuf>,
    pub force_units: bool,
    #[serde(default)]
    pub config: BTreeMap<String, String>,
    /// `false` leaves the trust as it is.
    #[serde(default)]
    pub trust: bool,
}

/// A request about secrets. `secret` is an id, a URI or a user secret's name; values are in base64.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SecretRequest {
    /// Adds a user secret; `Done` carries its URI.
    Add { name: String, info: Option<String>, content: BTreeMap<String, String> },
    /// Changes what is given; empty content adds no revision.
    Update {
        secret: String,
        name: Option<String>,
        info: Option<String>,
        content: BTreeMap<String, String>,
        auto_prune: Option<bool>,
    },
    /// Grants applications access, or revokes it.
    Grant { secret: String, applications: Vec<String>, granted: bool },
    /// Removes one revision, or the whole secret.
    Remove { secret: String, revision: Option<u64> },
    /// Juju's `secrets --format json`; `owner` is a tag.
    List { owner: Option<String> },
    /// Juju's `show-secret --format json`.
    Show { secret: String, reveal: bool, revision: Option<u64>, revisions: bool },
}

/// A condition on the model, with a time limit. The comments are the help of `lab wait`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, Args)]
#[serde(rename_all = "kebab-case")]
pub struct Wait {
    /// Units or applications (default: all)
    pub subjects: Vec<String>,
    /// Required workload status of every unit
    #[arg(long, value_name = "WORD")]
    pub status: Option<String>,
    /// Required status of the application itself; only `wait-for application` sets this
    #[arg(skip)]
    #[serde(default)]
    pub application_status: Option<String>,
    /// Text that every unit's message must contain
    #[arg(long, value_name = "TEXT")]
    pub message: Option<String>,
    /// Require that nothing is running or pending (update-status does not count)
    #[arg(long)]
    pub idle: bool,
    /// Required number of units of the application
    #[arg(long, value_name = "COUNT")]
    pub units: Option<usize>,
    /// How long to wait
    #[arg(long = "timeout", value_name = "DURATION", value_parser = in_ms, default_value = "5m")]
    pub timeout_ms: u64,
}

/// Faults. Each has taken effect when `Done` is answered. The comments are the help of `lab`.
#[derive(Debug, Clone, Serialize, Deserialize, Subcommand)]
#[serde(rename_all = "kebab-case")]
pub enum Lab {
    /// Cut a unit's machine off the network
    Cut {
        unit: String,
        /// Drop only outgoing packets; the machine still receives
        #[arg(long)]
        one_way: bool,
    },
    /// Delay and drop packets that a unit's machine sends; replaces a one-way cut
    Slow {
        unit: String,
        /// Delay of each packet
        #[arg(long = "delay", value_name = "DURATION", value_parser = in_ms, default_value = "0s")]
        delay_ms: u64,
        /// Percentage of packets to drop
        #[arg(long = "loss", value_name = "PERCENT", default_value_t = 0, value_parser = value_parser!(u8).range(0..=100))]
        loss_percent: u8,
    },
    /// Reconnect a unit's machine, and stop delaying or dropping what it sends
    Heal { unit: String },
    /// Cut the power to a unit's machine and leave it off. With the model option disks=ext4, unsynced writes are lost
    KillMachine { unit: String },
    /// Power a unit's machine on again
    StartMachine { unit: String },
    /// Restart a unit's machine cleanly
    Reboot { unit: String },
    /// Give a unit's machine another address
    SetAddress { unit: String, address: Ipv4Addr },
    /// SIGKILL the next hook of a unit when it calls a hook tool; the hook then counts as failed
    KillHook {
        unit: String,
        /// Hook to wait for, or actions/NAME (default: any)
        #[arg(long, value_name = "NAME")]
        hook: Option<String>,
        /// Hook tool call at which to kill the hook, counted from 1
        #[arg(long, value_name = "NUMBER", default_value_t = 1)]
        call: u32,
        /// Kill the hook after the call has taken effect, not before
        #[arg(long)]
        after: bool,
        /// Kill later hooks too, each this many calls later than the previous one
        #[arg(long, value_name = "CALLS", default_value_t = 0)]
        step: u32,
        /// Keep a separate count for each hook: kill it --step calls later on every retry until it
        /// completes, then start again at --call. A hook is never killed twice at the same call with the same
        /// arguments
        #[arg(long, requires = "step")]
        each: bool,
        /// With --each: also kill hooks when they print a line with this text, once for each such line
        #[arg(long, value_name = "TEXT", requires = "each")]
        line: Option<String>,
    },
    /// Stop killing a unit's hooks
    SpareHooks { unit: String },
    /// SIGKILL the hook or action that a unit is running
    KillRunning { unit: String },
    /// Restart a unit's agent, which kills the hook, action or command that it is running
    RestartAgent { unit: String },
    /// Show which hook tools each hook, action and command has called so far, as JSON
    Calls {
        #[arg(value_name = "UNIT|APPLICATION")]
        subject: String,
    },
    /// Run update-status on a unit or on all units of an application, and wait until it is done
    UpdateStatus {
        #[arg(value_name = "UNIT|APPLICATION")]
        subject: String,
    },
    /// Make a unit the Juju leader of its application
    Leader { unit: String },
    /// Advance the clock that measures leases, secrets and the age of statuses
    AdvanceClock {
        #[arg(value_name = "DURATION", value_parser = in_ms)]
        ms: u64,
    },
    /// Fill the disk of a unit's machine
    FillDisk {
        unit: String,
        /// KiB to leave free
        #[arg(long = "free", value_name = "KIB", default_value_t = 0)]
        free_kib: u64,
    },
    /// Undo fill-disk
    FreeDisk { unit: String },
    /// Keep storage that is added to a unit from now on in the state "attaching". The unit need not exist yet
    StallStorage { unit: String },
    /// Undo stall-storage, so that the unit's storage arrives
    ResumeStorage { unit: String },
    /// Make Juju report that the device of attached block storage (data/0) has vanished; the machine keeps it
    HideDevice { storage: String },
    /// Undo hide-device
    RevealDevice { storage: String },
    /// Make every query about a relation (db:7) fail while units still list it, as after remove-saas --force
    HideRelation { relation: String },
    /// Undo hide-relation
    RevealRelation { relation: String },
    /// Make network-get return a public address for a relation (db:7), as for a cross-model relation
    CrossModel { relation: String },
}

/// One line of an answer.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reply {
    /// Something to show while the request is being processed.
    Log(LogLine),
    /// The request was carried out.
    Done(serde_json::Value),
    /// It failed; the text is like Juju's own, without the leading `ERROR `.
    Failed(String),
}

/// A line of the model's log, or of a running action.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct LogLine {
    /// Milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// `unit-etcd-0`, `machine-0`, `controller`.
    pub entity: String,
    /// `DEBUG`, `INFO`, `WARNING`, `ERROR`.
    pub level: String,
    /// Logger, e.g. `unit.etcd/0.juju-log`.
    pub module: String,
    pub message: String,
}

/// A requested action.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Task {
    /// A small integer as text.
    pub id: String,
    pub unit: String,
    pub action: String,
    /// `pending`, `running`, `completed`, `failed`, `cancelled`, `aborted`.
    pub status: String,
    /// Message of `action-fail`, or of the agent.
    pub message: String,
    pub results: serde_json::Value,
    /// When it was requested, started and completed, in the format of [`crate::status::format_time`]; empty
    /// before that.
    #[serde(default)]
    pub enqueued: String,
    #[serde(default)]
    pub started: String,
    #[serde(default)]
    pub completed: String,
    /// `action-log` lines.
    pub log: Vec<LogLine>,
}
