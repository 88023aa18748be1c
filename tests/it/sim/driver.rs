//! Starts juju-sim for one model, with a time limit for each command, and reads what it prints.

use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use serde_json::Value;

use super::failure::{self, excerpt};
use super::ledger::Ledger;
use super::refusals::{FailedHooks, is_failure};
use super::{Kind, given};

/// No command of a test takes longer.
const COMMAND_MAX: Duration = Duration::from_secs(20 * 60);

/// A separate model, destroyed with everything in it when the test ends.
pub struct Model {
    home: tempfile::TempDir,
    pub(super) kind: Kind,
    /// The snap store.
    snaps: PathBuf,
    /// The `PATH` of juju-sim, if it differs from the test's.
    search_path: Option<String>,
    /// For the table of a long run.
    pub(super) ledger: Ledger,
}

impl Model {
    pub fn new(kind: Kind) -> Model {
        Model::with_store(kind, given("JUJU_SIM_SNAPS"))
    }

    /// With its own snap store, in the layout that juju-sim expects.
    pub fn with_store(kind: Kind, snaps: PathBuf) -> Model {
        Model::create(kind, snaps, None)
    }

    /// juju-sim looks for the host's programs in this directory first.
    pub fn with_host_programs(kind: Kind, directory: &str) -> Model {
        let search_path = format!("{directory}:{}", std::env::var("PATH").unwrap());
        Model::create(kind, given("JUJU_SIM_SNAPS"), Some(search_path))
    }

    fn create(kind: Kind, snaps: PathBuf, search_path: Option<String>) -> Model {
        let home = tempfile::Builder::new().prefix("juju-sim-").tempdir().unwrap();
        let model = Model { home, kind, snaps, search_path, ledger: Ledger::default() };
        model.run(&["add-model", "default"]);
        // The regular check would come at a moment that the load decides, and could hide a unit that is stuck.
        model.run(&["model-config", "update-status-hook-interval=60m"]);
        model
    }

    /// An empty model in which a failed hook is retried almost at once.
    pub fn with_quick_retries(kind: Kind) -> Model {
        let model = Model::new(kind);
        model.run(&["model-config", "hook-retry-initial=200ms", "hook-retry-max=1s"]);
        model
    }

    fn command(&self, arguments: &[&str]) -> Command {
        super::prerequisites::require_channels(arguments);
        super::prerequisites::require_signer(arguments);
        let mut command = Command::new(given("JUJU_SIM"));
        command.env("JUJU_SIM_HOME", self.home.path()).env("JUJU_SIM_SNAPS", &self.snaps);
        command.args(["--juju-version", self.kind.juju]).args(arguments).stdin(Stdio::null());
        self.ledger.note_command(arguments);
        if let Some(search_path) = &self.search_path {
            command.env("PATH", search_path);
        }
        if !self.kind.wakes {
            command.env("JUJU_SIM_LOCAL_EXEC", "off");
        }
        if let Some(machines) = self.kind.machines {
            command.env("JUJU_SIM_MACHINES", machines);
        }
        command
    }

    /// A shell line on this host, where juju-sim finds this model. Both streams are combined, as on a
    /// terminal.
    pub fn host_shell(&self, line: &str) -> Command {
        let mut command = Command::new("bash");
        command.args(["-c", &format!("exec 2>&1\n{line}")]);
        command.env("JUJU_SIM_HOME", self.home.path()).env("JUJU_SIM_SNAPS", &self.snaps);
        command
    }

    /// Runs commands that the charm has printed, as an operator who pastes them into a shell.
    #[track_caller]
    pub fn paste(&self, commands: &str) {
        let directory = tempfile::tempdir().unwrap();
        let script = format!("set -e\nPATH={}/scripts/manual:$PATH\n{commands}", crate::PROJECT);
        let output = self.host_shell(&script).current_dir(directory.path()).output().unwrap();
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success() && !printed.contains("Action id "), "{commands}\n{printed}");
    }

    /// Starts a command that runs beside the test.
    pub fn start(&self, arguments: &[&str]) -> Child {
        self.command(arguments).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    }

    /// Runs a command that may fail.
    pub fn attempt(&self, arguments: &[&str]) -> Output {
        let child = self.start(arguments);
        let (sender, receiver) = mpsc::channel();
        // Also returns if a program that the command left behind still has its output open.
        std::thread::spawn(move || sender.send(child.wait_with_output()));
        let output = receiver.recv_timeout(COMMAND_MAX);
        let Ok(output) = output else { panic!("juju-sim {arguments:?} did not end in {COMMAND_MAX:?}") };
        let output = output.unwrap();
        failure::note_answer(arguments, &output);
        output
    }

    /// Runs a command that must succeed; returns its standard output.
    #[track_caller]
    pub fn run(&self, arguments: &[&str]) -> String {
        let output = self.attempt(arguments);
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let (status, said) = (output.status, text(&output.stdout) + &text(&output.stderr));
        assert!(status.success(), "juju-sim {arguments:?}: {status}\n{}", excerpt(&said));
        text(&output.stdout)
    }

    /// What a reader of a failed test needs: the status, the last steps, and where all the rest is.
    fn story(&self) -> String {
        let ask = |arguments: &[&str]| String::from_utf8_lossy(&self.attempt(arguments).stdout).into_owned();
        let status = ask(&["status"]);
        let steps = excerpt(&ask(&["debug-log", "--replay", "--level", "INFO"]));
        let name = self.home.path().file_name().unwrap_or_default().to_string_lossy();
        let mut log = ask(&["debug-log", "--replay"]);
        // Only etcd's own log shows its elections, and what a slow shutdown has waited for.
        let model: Value = serde_json::from_str(&ask(&["status", "--format", "json"])).unwrap_or_default();
        for machine in model["machines"].as_object().into_iter().flat_map(|machines| machines.keys()) {
            let journal = ask(&["ssh", machine, "timeout 10 journalctl -u snap.etcd.etcd -o cat -n 3000"]);
            log.extend(["\netcd's log on machine ", machine, ":\n", &journal]);
        }
        let place = failure::save_log(&name, &format!("{status}\n{log}"));
        format!("the model's status:\n{status}\nits last steps:\n{steps}\n{place}")
    }

    pub fn status(&self) -> Value {
        serde_json::from_str(&self.run(&["status", "--format", "json"])).unwrap()
    }

    /// The model's whole log so far.
    pub fn log(&self) -> String {
        self.run(&["debug-log", "--replay"])
    }

    /// Runs a shell line on a unit's machine; returns its standard output.
    #[track_caller]
    pub fn shell(&self, unit: &str, line: &str) -> String {
        self.run(&["ssh", unit, line])
    }

    /// Damages a unit with a shell line on its machine.
    pub fn harm(&self, unit: &str, line: &str) -> String {
        self.ledger.note_change();
        self.shell(unit, line)
    }

    /// Runs a shell line with a unit's hook tools; returns its standard output.
    #[track_caller]
    pub fn exec(&self, unit: &str, line: &str) -> String {
        self.run(&["exec", "--unit", unit, "--", line])
    }

    /// Runs an action that may fail; returns its results, and the failure message if it failed.
    pub fn action(&self, unit: &str, words: &[&str]) -> (Value, Option<String>) {
        let arguments = [&["run", "--wait=5m", unit], words, &["--format", "json"]].concat();
        let output = self.attempt(&arguments);
        let answer: Value = serde_json::from_slice(&output.stdout)
            .unwrap_or_else(|error| panic!("{error}: {}", String::from_utf8_lossy(&output.stderr)));
        let task = answer[unit].clone();
        let failed = task["status"] == "failed";
        let message = failed.then(|| task["message"].as_str().unwrap_or_default().to_owned());
        (task["results"].clone(), message)
    }

    /// Runs an action that must succeed; returns its results.
    #[track_caller]
    pub fn run_action(&self, unit: &str, words: &[&str]) -> Value {
        let (results, failure) = self.action(unit, words);
        assert_eq!(failure, None, "{words:?} on {unit}: {results}");
        results
    }

    /// Runs an action that must fail; returns the failure message.
    #[track_caller]
    pub fn failing_action(&self, unit: &str, words: &[&str]) -> String {
        let (results, failure) = self.action(unit, words);
        let Some(message) = failure else { panic!("{words:?} on {unit} succeeded: {results}") };
        message
    }

    /// The log's lines about failed hooks, and panics of the charm.
    pub(super) fn failed_hooks(&self) -> Vec<String> {
        self.log().lines().filter(|line| is_failure(line)).map(str::to_owned).collect()
    }

    /// Those that the test has not killed, directly or with their machine.
    pub(super) fn unwanted_failures(&self) -> FailedHooks {
        FailedHooks::of(&self.log())
    }
}

impl Drop for Model {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.story());
        }
        self.ledger.write_row(|| self.unwanted_failures());
        let output = self.attempt(&["destroy-model", "--no-prompt"]);
        if !output.status.success() && !std::thread::panicking() {
            panic!("destroy-model: {}", String::from_utf8_lossy(&output.stderr));
        }
    }
}
