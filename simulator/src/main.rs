//! juju-sim, one program with several names: inside a machine it is a hook tool or a stand-in, depending on
//! the name it is called by; a special first argument makes it one of its own helper processes; otherwise it
//! is the command line.

use std::ffi::OsStr;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

use juju_sim::machine::local::{boot, enter, full, holder};
use juju_sim::{cli, standin, tools};

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args_os().map(|word| word.to_string_lossy().into_owned()).collect();
    let called_as = words.first().map(Path::new).and_then(Path::file_name).and_then(OsStr::to_str);
    match called_as.unwrap_or_default() {
        "snap" => return standin::snap::main(),
        "systemctl" => return standin::systemctl::main(),
        "journalctl" => return standin::journalctl::main(),
        name if tools::local_exec::NAMES.contains(&name) => {
            return tools::local_exec::main(name, &words[1..]);
        }
        tool if tools::NAMES.contains(&tool) => return tools::client::main(tool),
        _ => {}
    }
    let rest = words.get(2..).unwrap_or_default();
    match words.get(1).map_or("", String::as_str) {
        "machine-init" => finish(standin::init::main(rest)),
        "machine-boot" => finish(boot::main(rest)),
        "machine-supervise" => finish(full::main(rest)),
        "machine-enter" => finish(enter::main(rest)),
        "network-holder" => finish(holder::main(rest)),
        standin::snap::front::SETTLE => standin::snap::front::settle(),
        standin::snap::daemon::CHANGE => standin::snap::daemon::main(rest),
        "controller" => finish(cli::daemon::main(rest)),
        _ => cli::main(),
    }
}

/// A helper process reports its failure on standard error, where its parent reads it.
fn finish(outcome: anyhow::Result<ExitCode>) -> ExitCode {
    outcome.unwrap_or_else(|error| {
        let _ = writeln!(std::io::stderr().lock(), "ERROR {error:#}");
        ExitCode::FAILURE
    })
}
