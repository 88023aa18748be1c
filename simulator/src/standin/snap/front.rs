//! The snap store in front of a real snapd: the `snap` command of a full machine. It passes files from the
//! store to snapd and shows them under the store's numbers; everything else is snapd's own. Invariant: it may
//! be killed at any point; the next call continues from the state of snapd and the record.

mod behind;
mod change;
mod links;
mod query;
mod real;
mod record;
#[cfg(test)]
mod tests;

use std::ffi::OsString;
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::process::ExitCode;

pub use self::behind::SETTLE;

use self::behind::{Front, REAL};
use super::{Done, arguments};

/// Whether this machine has its own snapd: on light machines this program takes its place.
pub fn is_needed() -> bool {
    let id = |meta: Metadata| (meta.dev(), meta.ino());
    match (fs::metadata(REAL), fs::metadata("/proc/self/exe")) {
        (Ok(real), Ok(own)) => id(real) != id(own),
        _ => false,
    }
}

/// `snap`, with its arguments.
pub fn main(given: &[String]) -> ExitCode {
    finish(run(&Front::of_this_machine(), given))
}

/// Lets the machine's own `snap` take this process's place.
pub fn pass_on(given: &[OsString]) -> ExitCode {
    finish(Err(Front::of_this_machine().real.become_it(given)))
}

/// The helper: waits for the `snap` process that started it and for snapd, then updates the links.
pub fn settle() -> ExitCode {
    finish(change::settle_in_time(&Front::of_this_machine()).map(|()| 0))
}

fn finish(done: Done<u8>) -> ExitCode {
    match done {
        Ok(code) => ExitCode::from(code),
        Err(failure) => ExitCode::from(super::finish(Err(failure))),
    }
}

/// Passes everything that does not concern the store to snapd unchanged.
fn run(front: &Front, given: &[String]) -> Done<u8> {
    let ours =
        ["switch", "connect", "install", "refresh", "remove", "revert", "enable", "disable", "list", "info"];
    // Arguments that cannot be parsed are left for snapd to reject.
    let arguments = match arguments::parse(given) {
        Ok(arguments) if ours.contains(&arguments.verb.as_str()) => arguments,
        _ => return Err(front.real.become_it(given)),
    };
    match arguments.verb.as_str() {
        _ if arguments.hold || arguments.unhold => Err(front.real.become_it(given)),
        "list" => query::list(front, given),
        "info" => query::info(front, &arguments),
        "switch" | "connect" => change::pass_on_unless_busy(front, &arguments),
        _ => change::run(front, &arguments),
    }
}
