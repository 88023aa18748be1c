//! The process that a charm starts for a hook tool: it passes the call to the agent and relays the answer. It
//! decides nothing itself and takes no defaults from its environment.

use std::io::{Read as _, Write as _};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::ExitCode;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::protocol::{Input, ProvidedInput, ToolReply, ToolRequest};

/// Runs the tool under whose name this process was called.
pub fn main(tool: &str) -> ExitCode {
    let outcome = variable("JUJU_CONTEXT_ID").and_then(|context_id| {
        let address = variable("JUJU_AGENT_SOCKET_ADDRESS")?;
        variable("JUJU_AGENT_SOCKET_NETWORK")?;
        let arguments = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
        let request = ToolRequest { context_id, tool: tool.to_owned(), arguments, inputs: Vec::new() };
        relay(&address, request)
    });
    match outcome {
        Ok(code) => ExitCode::from(code),
        Err(message) => {
            let _ = writeln!(std::io::stderr().lock(), "ERROR {message}");
            ExitCode::from(1)
        }
    }
}

fn variable(name: &str) -> Result<String, String> {
    std::env::var(name).ok().filter(|value| !value.is_empty()).ok_or_else(|| format!("{name} not set"))
}

fn relay(address: &str, mut request: ToolRequest) -> Result<u8, String> {
    loop {
        let reply: ToolReply = call(address, &request)
            .map_err(|error| format!("cannot talk to the unit agent at {address}: {error}"))?;
        if !reply.needs.is_empty() {
            // Added to the earlier ones, because the agent does not keep them.
            request.inputs.extend(reply.needs.into_iter().map(provide));
            continue;
        }
        if let Some(file) = &reply.output_file {
            std::fs::write(file, &reply.stdout).map_err(|error| format!("open {file}: {error}"))?;
        } else {
            let mut stdout = std::io::stdout().lock();
            // A reader that has gone away is not a failure of the tool.
            let _ = stdout.write_all(reply.stdout.as_bytes()).and_then(|()| stdout.flush());
        }
        let _ = std::io::stderr().lock().write_all(reply.stderr.as_bytes());
        return Ok(reply.code);
    }
}

/// Sends one document to an agent's socket, and reads its answer.
pub(super) fn call<T: DeserializeOwned>(address: &str, request: &impl Serialize) -> std::io::Result<T> {
    let mut stream = UnixStream::connect(address)?;
    stream.write_all(&serde_json::to_vec(request)?)?;
    stream.shutdown(Shutdown::Write)?;
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer)?;
    Ok(serde_json::from_slice(&answer)?)
}

fn provide(input: Input) -> ProvidedInput {
    let content = match &input {
        Input::Stdin => {
            let mut bytes = Vec::new();
            std::io::stdin().lock().read_to_end(&mut bytes).map(|_| bytes)
        }
        Input::File(path) => std::fs::read(path),
        Input::AgentFile(path) => std::fs::read(Path::new("/").join(path)),
    };
    let content = content.map(|bytes| STANDARD.encode(bytes)).map_err(|error| match &input {
        Input::Stdin => format!("read stdin: {error}"),
        Input::File(path) | Input::AgentFile(path) => format!("open {path}: {}", go_text(&error)),
    });
    ProvidedInput { input, content }
}

/// `no such file or directory`, as printed by Go, instead of Rust's text with an error number.
fn go_text(error: &std::io::Error) -> String {
    let text = error.to_string().to_lowercase();
    text.split(" (os error").next().unwrap_or(&text).to_owned()
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn a_tool_that_needs_several_files_gets_them_all() {
        let place = tempfile::tempdir().unwrap();
        let address = place.path().join("agent.socket");
        let listener = UnixListener::bind(&address).unwrap();
        let agent = std::thread::spawn(move || {
            for file in [Some("a"), Some("b"), None] {
                let (mut stream, _) = listener.accept().unwrap();
                let mut bytes = Vec::new();
                stream.read_to_end(&mut bytes).unwrap();
                let request: ToolRequest = serde_json::from_slice(&bytes).unwrap();
                let needs = file.into_iter().map(|file| Input::File(file.to_owned())).collect();
                let code = u8::try_from(request.inputs.len()).unwrap();
                let reply = ToolReply { needs, code, ..ToolReply::default() };
                stream.write_all(&serde_json::to_vec(&reply).unwrap()).unwrap();
            }
        });
        let request = ToolRequest {
            context_id: String::new(),
            tool: "secret-add".to_owned(),
            arguments: Vec::new(),
            inputs: Vec::new(),
        };
        assert_eq!(relay(&address.display().to_string(), request), Ok(2));
        agent.join().unwrap();
    }
}
