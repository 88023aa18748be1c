//! The protocol between a hook tool and its unit's agent over the agent's socket: one JSON document each way.

use serde::{Deserialize, Serialize};

/// Where the agent listens, relative to the unit's directory.
pub const SOCKET_NAME: &str = "agent.socket";

/// Where the agent accepts `juju-exec` commands. The socket is recreated whenever an agent starts.
pub const EXEC_SOCKET_NAME: &str = "run.socket";

/// A call of `juju-exec`. The answer is an [`ExecReply`] or an error message.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ExecRequest {
    /// The name by which the program was called.
    pub program: String,
    pub command: String,
}

/// How the command of an [`ExecRequest`] has ended.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ExecReply {
    pub stdout: String,
    pub stderr: String,
    pub code: u8,
}

/// A hook tool call.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct ToolRequest {
    /// `JUJU_CONTEXT_ID`.
    pub context_id: String,
    pub tool: String,
    pub arguments: Vec<String>,
    /// The inputs requested by an earlier reply.
    pub inputs: Vec<ProvidedInput>,
}

/// Something that a tool reads besides its command line. The tool's process reads it, because only that
/// process is inside the machine, and only on demand, so that a tool that does not need stdin leaves it
/// alone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Input {
    Stdin,
    /// A file, relative to the caller's directory.
    File(String),
    /// A file, relative to `/`, the agent's own directory: for tools whose files Juju's agent opens itself.
    AgentFile(String),
}

/// An input with its content in base64, or why it cannot be read.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct ProvidedInput {
    pub input: Input,
    pub content: Result<String, String>,
}

/// The answer to a call.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct ToolReply {
    /// If not empty, nothing was done: call again with these inputs.
    pub needs: Vec<Input>,
    /// For stdout, or for `output_file`.
    pub stdout: String,
    pub stderr: String,
    pub code: u8,
    /// `--output`: the file that receives what would go to stdout.
    pub output_file: Option<String>,
}
