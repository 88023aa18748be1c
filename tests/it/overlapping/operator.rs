//! Issues the commands of a round, and ends its fault.

use std::collections::BTreeSet;
use std::process::Child;
use std::time::Duration;

use super::command::Command;
use crate::UPGRADE_PATH;
use crate::sim::{Model, given};

/// The operator keeps three or four units, and removes at most one in a round.
pub struct Operator<'a> {
    model: &'a Model,
    rng: fastrand::Rng,
    /// The configured channel, as an index in [`UPGRADE_PATH`].
    pub channel: usize,
    /// The number of units once all commands have taken effect.
    pub units: usize,
    /// The options that do not have their defaults.
    changed: BTreeSet<&'static str>,
    /// The last byte of the address that a machine was given last.
    address: u8,
    round: Round,
}

/// What is unfinished in the current round.
#[derive(Default)]
struct Round {
    leaving: Option<String>,
    /// The command that ends the fault.
    repair: Option<String>,
    actions: Vec<Child>,
}

impl<'a> Operator<'a> {
    pub fn new(model: &'a Model, rng: fastrand::Rng, channel: usize) -> Operator<'a> {
        Operator {
            model,
            rng,
            channel,
            units: 3,
            changed: BTreeSet::new(),
            address: 150,
            round: Round::default(),
        }
    }

    pub fn play(&mut self, commands: &[Command]) {
        // A unit that is added in this round may have no machine yet.
        let mut units = self.model.units("etcd");
        for command in commands {
            units.retain(|unit| Some(unit) != self.round.leaving.as_ref());
            let unit = self.rng.choice(&units).unwrap();
            self.issue(*command, unit);
            self.let_time_pass(&[0, 0, 2, 6]);
        }
        if let Some(repair) = self.round.repair.take() {
            self.let_time_pass(&[5, 25]);
            self.start(&repair);
        }
        for action in std::mem::take(&mut self.round).actions {
            await_outcome(action);
        }
    }

    /// These pauses vary how the commands overlap. They wait for nothing.
    fn let_time_pass(&mut self, seconds: &[u64]) {
        std::thread::sleep(Duration::from_secs(*self.rng.choice(seconds).unwrap()));
    }

    fn issue(&mut self, command: Command, unit: &str) {
        match command {
            Command::Heartbeat => self.toggle("heartbeat_interval", "150"),
            Command::Port => self.toggle("port", "3379"),
            Command::PeerPort => self.toggle("management_port", "7001"),
            Command::Names => self.toggle("extra_sans", "etcd.example"),
            Command::Ca => self.toggle("certificate_authority", "internal"),
            Command::Access => self.toggle("client_access", "by_role"),
            Command::Bind => self.toggle("bind_to_all_interfaces", "false"),
            Command::AddUnit if self.units < 4 => self.add_unit(),
            Command::AddUnit | Command::RemoveUnit | Command::Lose if self.round.leaving.is_some() => {}
            Command::AddUnit | Command::RemoveUnit => self.remove_unit(unit, ""),
            Command::Upgrade => {
                self.channel = (self.channel + 1).min(UPGRADE_PATH.len() - 1);
                self.run(&format!("config etcd channel={}", UPGRADE_PATH[self.channel]));
            }
            Command::Refresh => self.run(&format!("refresh etcd --path '{}'", given("ETCD_CHARM").display())),
            Command::Leader => self.start(&format!("lab leader {unit}")),
            Command::Restart => self.start(&format!("run {unit} restart --wait=5m")),
            Command::Defrag => self.start(&format!("run {unit} defrag --wait=5m")),
            Command::Backup => self.start(&format!("run {unit} create-backup --wait=5m")),
            Command::Revoke => {
                self.finish("run etcd/leader package-client-credentials name=guest --wait=30s");
                self.start("run etcd/leader revoke-client name=guest --wait=5m");
            }
            Command::PowerOff => self.fault(unit, "kill-machine", "start-machine"),
            Command::Cut => self.fault(unit, "cut", "heal"),
            Command::Reboot => self.run(&format!("lab reboot {unit}")),
            Command::KillHook => {
                let call = self.rng.u8(1..12);
                self.fault(unit, &format!("kill-hook --call {call}"), "spare-hooks");
            }
            Command::Pause => {
                self.finish(&format!("run {unit} pause --wait=3m"));
                self.round.repair = Some(format!("run {unit} resume --wait=5m"));
            }
            Command::Lose => {
                self.run(&format!("lab kill-machine {unit}"));
                self.remove_unit(unit, "--force");
            }
            Command::NewAddress => {
                self.address += 1;
                self.run(&format!("lab set-address {unit} 10.213.0.{}", self.address));
            }
        }
    }

    fn toggle(&mut self, option: &'static str, value: &str) {
        if self.changed.remove(option) {
            self.run(&format!("config etcd --reset {option}"));
        } else {
            self.changed.insert(option);
            self.run(&format!("config etcd {option}={value}"));
        }
    }

    fn add_unit(&mut self) {
        self.run("add-unit etcd");
        self.units += 1;
    }

    fn remove_unit(&mut self, unit: &str, flag: &str) {
        self.run(&format!("remove-unit {unit} {flag} --no-prompt"));
        self.round.leaving = Some(unit.to_owned());
        self.units -= 1;
        if self.units < 3 {
            self.add_unit();
        }
    }

    fn fault(&mut self, unit: &str, begin: &str, end: &str) {
        self.run(&format!("lab {begin} {unit}"));
        self.round.repair = Some(format!("lab {end} {unit}"));
    }

    fn spawn(&self, line: &str) -> Child {
        eprintln!("  juju-sim {line}");
        let words = shlex::split(line).unwrap();
        self.model.start(&Vec::from_iter(words.iter().map(String::as_str)))
    }

    /// Runs a command that must be accepted.
    fn run(&self, line: &str) {
        let output = self.spawn(line).wait_with_output().unwrap();
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    }

    /// Runs a command that may be refused, since the cluster is busy or its unit is down.
    fn finish(&self, line: &str) {
        await_outcome(self.spawn(line));
    }

    /// Starts a command that may be refused, and waits for it only at the end of the round.
    fn start(&mut self, line: &str) {
        let child = self.spawn(line);
        self.round.actions.push(child);
    }
}

/// Prints why a command was refused. A refusal is allowed, but a panic is not.
fn await_outcome(command: Child) {
    let output = command.wait_with_output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(!text.contains("panicked at"), "{text}");
    if !output.status.success() {
        eprintln!("  refused: {}", text.trim().lines().last().unwrap_or_default());
    }
}
