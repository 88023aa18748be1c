//! snapd's part in a command. A helper process makes changes, detached from the `snap` that asked for them.
//! Invariant: a change that has begun is completed even if that `snap` is killed, or the machine loses power.

use std::process::{Command, ExitCode};

use super::arguments::{self, Arguments};
use super::state::{DOING, Store};
use super::{Done, change, error, finish, query, services, settings, units};
use crate::standin::output;
use crate::standin::service::protocol::Verb;

/// The name of the helper that makes a change.
pub const CHANGE: &str = "snap-change";
/// Separates the helper's output from its exit code.
const ENDED: char = '\0';

/// Carries out a command; returns its exit code.
pub(super) fn answer(arguments: &Arguments, given: &[String]) -> Done<u8> {
    let changes = ["install", "refresh", "remove", "revert", "enable", "disable"];
    let is_change = changes.contains(&arguments.verb.as_str()) && !arguments.hold && !arguments.unhold;
    if is_change { ask(given) } else { dispatch(arguments).map(|()| 0) }
}

fn dispatch(arguments: &Arguments) -> Done {
    let store = Store::open(&arguments.given)?;
    match arguments.verb.as_str() {
        "install" => change::install(&store, arguments),
        "refresh" => change::refresh(&store, arguments),
        "remove" => change::remove(&store, arguments),
        "revert" => change::revert(&store, arguments),
        "switch" => change::switch(&store, arguments),
        "enable" | "disable" => change::set_enabled(&store, arguments),
        "list" => query::list(&store, arguments),
        "info" => query::info(&store, arguments),
        "version" => {
            query::versions();
            Ok(())
        }
        "changes" => query::changes(&store, arguments),
        "services" => services::list(&store, arguments),
        "start" | "stop" | "restart" => services::control(&store, arguments),
        "connect" => settings::connect(&store, arguments),
        "connections" => settings::connections(&store, arguments),
        "set" => settings::set(&store, arguments),
        "get" => settings::get(&store, arguments),
        "ack" => settings::acknowledge(&store, arguments),
        "wait" => Ok(()),
        other => Err(error(format!("unknown command \"{other}\", see 'snap help'."))),
    }
}

/// Starts the helper, prints its output and returns its exit code.
fn ask(given: &[String]) -> Done<u8> {
    let failed = |reason: &dyn std::fmt::Display| error(format!("cannot communicate with server: {reason}"));
    let program = std::env::current_exe().map_err(|reason| failed(&reason))?;
    // Without the hook's environment: the agent kills every process that has it when the hook ends.
    let mut command = Command::new("/usr/bin/setsid");
    command.env_clear().env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin").arg("--fork").arg(program);
    let answer = command.arg(CHANGE).args(given).output().map_err(|reason| failed(&reason))?;
    let said = String::from_utf8_lossy(&answer.stdout);
    let (said, code) = said.rsplit_once(ENDED).ok_or_else(|| failed(&"EOF"))?;
    output::text(said);
    output::error_text(&String::from_utf8_lossy(&answer.stderr));
    code.parse().map_err(|reason| failed(&reason))
}

/// `snap-change ARGUMENT…`: makes the change; without arguments, the one that a power cut has interrupted.
pub fn main(given: &[String]) -> ExitCode {
    let asked = if given.is_empty() { interrupted() } else { arguments::parse(given).map(Some) };
    let done = asked.and_then(|asked| asked.map_or(Ok(()), |arguments| dispatch(&arguments)));
    let code = finish(done);
    output::text(&format!("{ENDED}{code}"));
    ExitCode::SUCCESS
}

/// The remaining work of an interrupted change, once its snaps are mounted.
fn interrupted() -> Done<Option<Arguments>> {
    let state = Store::open(&[])?.read();
    let Some(change) = state.changes.last().filter(|change| change.status == DOING) else { return Ok(None) };
    let mut mounts = Vec::new();
    for (name, snap) in &state.snaps {
        mounts.extend(snap.revisions.iter().map(|revision| units::mount_name(name, &revision.number)));
    }
    services::run(Verb::Start, mounts)?;
    let mut arguments = arguments::parse(&change.request)?;
    // The snaps named before this one have been changed.
    let is_done = |word: &&String| !change.summary.contains(&format!("\"{word}\""));
    let done = arguments.words.iter().take_while(is_done).count();
    arguments.words.drain(..done);
    Ok(Some(arguments))
}
