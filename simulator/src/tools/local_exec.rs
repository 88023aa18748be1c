//! `juju-exec UNIT COMMAND` on a machine, which is `juju-run` in Juju 2.9: asks the unit's agent to run a shell command
//! with the hook tools, and relays its output and its exit status.

use std::io::Write as _;
use std::process::ExitCode;

use super::client::call;
use super::protocol::{EXEC_SOCKET_NAME, ExecReply, ExecRequest};
use crate::model::unit_tag;

/// The program's names in all versions of Juju. The agent refuses the name that its version does not have.
pub const NAMES: [&str; 2] = ["juju-exec", "juju-run"];

/// Runs the program under one of its names.
pub fn main(program: &str, arguments: &[String]) -> ExitCode {
    let (stdout, stderr, code) = match ask_agent(program, arguments) {
        Ok(reply) => (reply.stdout, reply.stderr, reply.code),
        Err(message) => (String::new(), format!("ERROR {message}\n"), 1),
    };
    // A reader that has gone away is not a failure of the command.
    let _ = std::io::stdout().lock().write_all(stdout.as_bytes());
    let _ = std::io::stderr().lock().write_all(stderr.as_bytes());
    ExitCode::from(code)
}

fn ask_agent(program: &str, arguments: &[String]) -> Result<ExecReply, String> {
    if let Some(context) = std::env::var_os("JUJU_CONTEXT_ID").filter(|id| !id.is_empty()) {
        return Err(format!("{program} cannot be called from within a hook, have context {context:?}"));
    }
    let [unit, command] = arguments else {
        return Err(format!("juju-sim supports only this form: {program} UNIT 'COMMAND'"));
    };
    let address = format!("/var/lib/juju/agents/{}/{EXEC_SOCKET_NAME}", unit_tag(unit));
    let request = ExecRequest { program: program.to_owned(), command: command.clone() };
    call(&address, &request).map_err(|error| match error.kind() {
        std::io::ErrorKind::UnexpectedEof => "unexpected EOF".to_owned(),
        _ => format!("dial unix {address}: {error}"),
    })?
}
