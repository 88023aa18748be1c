//! The hook tools: which ones exist in which Juju version, and how a call is answered. The work is done here,
//! on the agent's side; the process that the charm starts only relays ([`client`]).

use crate::agent::context::Context;
use crate::model::Store;
use crate::model::log::Log;

mod action;
mod call;
pub mod client;
mod configuration;
mod error;
mod flags;
pub(crate) mod format;
mod keyvalue;
pub mod local_exec;
mod machine;
mod network;
mod ports;
pub(crate) mod protocol;
mod relation;
mod relation_set;
mod secret;
mod secret_arguments;
mod secret_read;
mod state;
mod status;
mod storage;
mod table;

pub(crate) use error::ToolError;
pub(crate) use secret_arguments::{parse_id as parse_secret_id, read_content as read_secret_content};
pub use table::NAMES;
pub(crate) use table::names_for;

use call::{Answer, Call};
use flags::Parsed;
use format::Format;
use protocol::{ToolReply, ToolRequest};

/// Executes a call. The parameters after the request are what the tool works on.
pub(crate) fn run(
    request: &ToolRequest,
    context: &mut Context,
    store: &Store,
    log: &Log,
    unit_directory: &std::path::Path,
) -> Result<ToolReply, ToolError> {
    let version = store.read(|model| model.version);
    let unknown = || ToolError::failed(format!("bad request: unknown command: {}", request.tool));
    let tool = table::find(&request.tool, version).ok_or_else(unknown)?;
    let parsed = flags::parse(&tool.all_flags(), &request.arguments)?;
    if parsed.help {
        return Ok(ToolReply { stdout: tool.help(), ..ToolReply::default() });
    }
    let format = wanted_format(tool, &parsed)?;
    let output_file = parsed.value("o").map(str::to_owned);
    let mut call = Call { context, store, log, unit_directory, parsed, inputs: &request.inputs };
    Ok(match (tool.run)(&mut call)? {
        Answer::Nothing => ToolReply::default(),
        Answer::Text(stdout) => ToolReply { stdout, ..ToolReply::default() },
        Answer::Note(stderr) => ToolReply { stderr, ..ToolReply::default() },
        Answer::Value(value) => {
            ToolReply { stdout: format.print(&value), output_file, ..ToolReply::default() }
        }
    })
}

fn wanted_format(tool: &table::Tool, parsed: &Parsed) -> Result<Format, ToolError> {
    let Some(forms) = tool.format else { return Ok(Format::Smart) };
    let has_smart = forms == table::Forms::WithSmart;
    let Some(name) = parsed.value("format") else {
        return Ok(if has_smart { Format::Smart } else { Format::Yaml });
    };
    Format::from_name(name, has_smart)
        .ok_or_else(|| parsed.invalid("format", &format!("unknown format {name:?}")))
}

/// The reply to a call that failed or needs further inputs.
pub(crate) fn refuse(error: ToolError) -> ToolReply {
    if error.needs.is_empty() {
        ToolReply { stderr: format!("ERROR {}\n", error.message), code: error.code, ..ToolReply::default() }
    } else {
        ToolReply { needs: error.needs, ..ToolReply::default() }
    }
}
