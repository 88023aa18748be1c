//! Kills `dispatch` at its hook tool calls and at the start of its steps, one after the other, in every hook
//! and action of a unit.

use super::driver::Model;
use super::wait::wait_until;

/// What a hook logs before each step.
const NEXT_STEP: &str = "next step: ";

/// The first call at which hooks are killed, counted from 1, and the distance to the next one. `TEST_ROTATION` is a
/// number that selects one call in `step`, or `all`.
fn selection(step: u32) -> (u32, u32) {
    let asked =
        std::env::var("TEST_ROTATION").expect("TEST_ROTATION is not set: run the tests with `make test-all`");
    if asked == "all" {
        return (1, 1);
    }
    (asked.parse::<u32>().expect("TEST_ROTATION is a number or `all`") % step + 1, step)
}

impl Model {
    /// From now on every hook and action of these units is killed, and so is everything run by `juju exec`:
    /// each time after a later hook tool call has taken effect, and at the start of each step, until it
    /// succeeds. A call or step that it repeats does not kill it again. If only a subset of the calls is
    /// selected, that is one in `step`.
    pub fn kill_every_hook(&self, units: &[impl AsRef<str>], step: u32) {
        self.run(&["model-config", "hook-retry-initial=100ms", "hook-retry-max=200ms"]);
        let (first, step) = selection(step);
        let (first, step) = (first.to_string(), step.to_string());
        for unit in units {
            let calls = ["--call", &first, "--step", &step, "--each", "--after", "--line", NEXT_STEP];
            self.kill_hooks(unit.as_ref(), &calls);
        }
    }

    /// Stops killing the hooks of all etcd units.
    pub fn spare_hooks(&self) {
        for unit in self.units("etcd") {
            self.run(&["lab", "spare-hooks", &unit]);
        }
    }

    /// Repeats an action as an operator would, until it succeeds, or fails with a message that says it is
    /// already done.
    pub fn insist(&self, unit: &str, words: &[&str], is_done: impl Fn(&str) -> bool) {
        let mut tries = 0;
        wait_until(&format!("{words:?} to come through"), || {
            let Some(told) = self.action(unit, words).1 else { return true };
            eprintln!("{words:?} on {unit}: {told}");
            tries += 1;
            // Now and then a hook runs first and continues what was interrupted; it may be killed too.
            if tries % 3 == 0 {
                self.attempt(&["lab", "update-status", unit]);
            }
            is_done(&told)
        });
    }

    pub fn assert_hooks_were_killed(&self) {
        let failed = self.failed_hooks();
        let killed = failed.iter().filter(|line| line.ends_with("failed: signal: killed")).count();
        assert!(killed > 0, "no hook was killed");
        eprintln!("{killed} hooks were killed");
    }

    /// No hook has failed, except to keep the machine or the disk of a member that was still needed.
    pub fn assert_hooks_only_refused_to_leave(&self) {
        if !self.unwanted_failures().defects.is_empty() {
            self.assert_no_hook_failed();
        }
    }
}
