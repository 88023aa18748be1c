//! Waits for a condition, never longer than a limit.

use std::io::Read as _;
use std::process::Child;
use std::time::{Duration, Instant};

use super::driver::Model;
use super::failure::take_last_seen;

/// Maximum time for a model to settle. It is far more than any load explains.
const SETTLE: Duration = Duration::from_secs(300);
/// The same with `TEST_ROTATION=all`: hooks are killed at every call, so they run once for each.
const SETTLE_KILLED: Duration = Duration::from_secs(900);
/// The shortest limit on an overloaded machine, where a few elections and timeouts of requests may follow each other.
const LOADED_MIN: Duration = Duration::from_secs(45);

/// How long a model may take to settle.
fn patience() -> Duration {
    let every_call = std::env::var("TEST_ROTATION").is_ok_and(|asked| asked == "all");
    if every_call { SETTLE_KILLED } else { SETTLE }
}

/// Polls a condition for as long as a model may take to settle.
#[track_caller]
pub fn wait_until(what: &str, holds: impl FnMut() -> bool) {
    wait_within(what, patience(), holds);
}

/// Polls a condition for a limited time, less often the longer it takes.
#[track_caller]
pub fn wait_within(what: &str, patience: Duration, mut holds: impl FnMut() -> bool) {
    let begun = Instant::now();
    // An answer from before the wait says nothing about its condition.
    take_last_seen();
    while !holds() {
        if begun.elapsed() >= patience {
            let seen = take_last_seen().unwrap_or_else(|| "nothing from juju-sim".to_owned());
            panic!("waited {patience:?} for {what}\nlast seen: {seen}");
        }
        std::thread::sleep((begun.elapsed() / 5).clamp(Duration::from_millis(100), Duration::from_secs(1)));
    }
}

/// Asserts a duration. The long targets set `TEST_TIMED`, run few models at once, and get the limit as it is. The other
/// targets overload the machine, and get ten times as much, or [`LOADED_MIN`].
#[track_caller]
pub fn assert_at_most(limit: Duration, took: Duration, what: &str) {
    let is_timed = std::env::var_os("TEST_TIMED").is_some();
    let limit = if is_timed { limit } else { LOADED_MIN.max(10 * limit) };
    assert!(took <= limit, "{what}: {took:?}, allowed: {limit:?}");
}

/// Bash: `within CONDITION` looks every 5 ms, for at most 200 s, and starts no process for the pauses. Its priority
/// keeps other models from making it miss a moment. `kill_hook` spares the waking service, which has the same name and
/// always runs.
const WITHIN: &str = r#"exec 9<> <(:)
chrt --fifo -p 1 $$ 2>/dev/null || renice -n -20 $$ >/dev/null 2>&1
kill_hook() { kill -9 $(pgrep -ax dispatch | awk '$NF != "wake" {print $1}') 2>/dev/null; }
within() { SECONDS=0; until eval "$1"; do [ $SECONDS -lt 200 ] || return; read -rt 0.005 -u 9; done; true; }"#;

/// A unit's workload status.
#[derive(Debug, Clone, Copy)]
pub enum Status {
    Active,
    Blocked,
}

impl Model {
    /// Starts a shell line on a unit that waits for moments too short to see from here; see [`WITHIN`].
    /// Returns once it watches.
    pub fn watch(&self, unit: &str, line: &str) -> Child {
        let mut child = self.start(&["ssh", unit, &format!("{WITHIN}\necho\n{line}")]);
        child.stdout.as_mut().unwrap().read_exact(&mut [0]).expect("the watch did not start");
        child
    }

    /// Kills the unit's hook or action once a shell condition holds. Fails if it never does, or if none runs.
    pub fn kill_when(&self, unit: &str, moment: &str) -> Child {
        self.watch(unit, &format!("within '{moment}' && kill_hook"))
    }

    /// Waits until a unit, or all units of an application, have this status, a message that contains this
    /// text, and nothing left to do.
    #[track_caller]
    pub fn wait_for(&self, who: &str, status: Status, message: &str) {
        let status = match status {
            Status::Active => "active",
            Status::Blocked => "blocked",
        };
        self.wait(&[who, "--status", status, "--message", message, "--idle"]);
    }

    /// Waits until all units of etcd are blocked, with a message that contains this text.
    #[track_caller]
    pub fn wait_all_blocked(&self, message: &str) {
        self.wait_for("etcd", Status::Blocked, message);
    }

    /// Waits until a unit, or all units of an application, are active, whatever their messages say.
    #[track_caller]
    pub fn wait_active(&self, who: &str) {
        self.wait_for(who, Status::Active, "");
    }

    /// Waits until a unit, or all units of an application, have nothing left to do.
    #[track_caller]
    pub fn wait_idle(&self, who: &str) {
        self.wait(&[who, "--idle"]);
    }

    /// Waits until nothing in the model is running or pending.
    #[track_caller]
    pub fn wait_all_idle(&self) {
        self.wait(&["--idle"]);
    }

    /// Waits for any other condition, in the words of `juju-sim lab wait`.
    #[track_caller]
    pub fn wait(&self, condition: &[&str]) {
        let timeout = format!("{}s", patience().as_secs());
        self.run(&[&["lab", "wait"], condition, &["--timeout", &timeout]].concat());
        if ["active", "--idle"].iter().all(|word| condition.contains(word)) {
            self.ledger.note_settled();
        }
    }
}
