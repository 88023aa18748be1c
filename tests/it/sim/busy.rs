//! Keeps a unit's agent from running hooks and actions for as long as a test wants.

use std::process::Child;

use super::driver::Model;
use super::wait::wait_until;

/// An agent that is running a command.
pub struct BusyAgent<'a> {
    model: &'a Model,
    unit: String,
    command: Child,
}

impl Model {
    /// Returns once the agent is busy.
    pub fn keep_busy(&self, unit: &str) -> BusyAgent<'_> {
        let script = "touch /tmp/busy; while [ -e /tmp/busy ]; do sleep 0.1; done";
        let command = self.start(&["exec", "--unit", unit, "--wait=20m", "--", script]);
        wait_until("a busy agent", || !self.shell(unit, "ls /tmp/busy 2>/dev/null || true").is_empty());
        BusyAgent { model: self, unit: unit.to_owned(), command }
    }
}

impl BusyAgent<'_> {
    pub fn release(mut self) {
        self.model.shell(&self.unit, "rm /tmp/busy");
        assert!(self.command.wait().unwrap().success());
    }
}
