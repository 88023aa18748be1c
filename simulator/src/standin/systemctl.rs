//! The `systemctl` of a light machine. Invariant: output, messages and exit codes match the real one, and
//! whatever is not supported is rejected, not ignored.

mod arguments;
mod problems;
mod report;

use std::process::ExitCode;

use anyhow::Result;

use self::arguments::Arguments;
use super::output;
use super::service::protocol::{self, Request, Verb};
use super::units::files::UnitFiles;
use crate::yaml::variant;

/// `systemctl`, with its arguments.
pub fn main() -> ExitCode {
    let given = super::arguments::given();
    let failed = |error: anyhow::Error| format!("Failed to connect to bus: {error:#}");
    let code = arguments::parse(&given).and_then(|arguments| run(&arguments).map_err(failed));
    ExitCode::from(code.unwrap_or_else(|message| {
        output::error_line(&message);
        1
    }))
}

fn run(arguments: &Arguments) -> Result<u8> {
    let units = arguments.units.clone();
    let request = match arguments.verb.as_str() {
        "enable" | "disable" | "mask" | "unmask" | "preset" => return change_files(arguments),
        "is-active" => return report::states(arguments, "active", 3),
        "is-failed" => return report::states(arguments, "failed", 1),
        "is-enabled" => return Ok(report::is_enabled(arguments)),
        // `service` and `invoke-rc.d` wait for a reload only if this succeeds.
        "is-system-running" => {
            let is_stopping = std::path::Path::new(protocol::SHUTDOWN_MARK).exists();
            if !arguments.quiet {
                output::line(if is_stopping { "stopping" } else { "running" });
            }
            return Ok(u8::from(is_stopping));
        }
        "show" => return report::show(arguments),
        "status" => return report::status(arguments),
        "daemon-reload" => Request::DaemonReload,
        "reset-failed" => Request::ResetFailed { units },
        "kill" => Request::Kill { units, signal: arguments.signal },
        verb => {
            let Some(verb) = variant::<Verb>(verb) else {
                output::error_line(&format!("Unknown command verb {verb}."));
                return Ok(1);
            };
            Request::Jobs { verb, units, wait: !arguments.no_block }
        }
    };
    Ok(problems::tell(&arguments.verb, &protocol::ask(&request)?))
}

/// The verbs that create and remove links; afterwards the manager reads its units again.
fn change_files(arguments: &Arguments) -> Result<u8> {
    let (files, verb) = (UnitFiles::system(), arguments.verb.as_str());
    let mut code = 0;
    for unit in &arguments.units {
        let done = match verb {
            "disable" => files.disable(unit),
            "mask" => files.mask(unit, arguments.runtime),
            "unmask" => files.unmask(unit),
            _ => files.enable(unit),
        };
        match done {
            Ok(lines) => lines.iter().filter(|_| !arguments.quiet).for_each(|line| output::error_line(line)),
            Err(reason) => {
                output::error_line(&format!("Failed to {verb} unit: {reason}"));
                code = 1;
            }
        }
    }
    protocol::ask(&Request::DaemonReload)?;
    // Units that could not be enabled or disabled are neither started nor stopped.
    if code != 0 || !arguments.now {
        return Ok(code);
    }
    let mut then = arguments.clone();
    then.verb = if verb == "enable" { "start" } else { "stop" }.to_owned();
    run(&then)
}
