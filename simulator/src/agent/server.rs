//! The agent's sockets: they serve the calls of hook tools, one at a time for each unit, and those of `juju-exec`.

use std::os::fd::AsRawFd as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, Result};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use crate::tools::protocol::{EXEC_SOCKET_NAME, SOCKET_NAME, ToolReply, ToolRequest};
use crate::tools::{self, ToolError};

use super::context::{Context, Reboot};
use super::process::kill_tree;
use super::{AgentRequest, Engine, UnitRuntime};

/// Listens in the unit's directory until the tasks are dropped.
pub fn listen(engine: &Arc<Engine>, runtime: &Arc<UnitRuntime>, directory: &Path) -> Result<JoinSet<()>> {
    let mut tasks = JoinSet::new();
    let tools = bind(directory, SOCKET_NAME)?;
    let shared = (Arc::clone(engine), Arc::clone(runtime), directory.to_path_buf());
    tasks.spawn(accept(tools, move |stream| {
        let (engine, runtime, directory) = shared.clone();
        serve(stream, move |request| async move { answer(&engine, &runtime, &directory, &request).await })
    }));
    // A socket without a listener refuses connections, like that of a stopped agent.
    let commands = bind(directory, EXEC_SOCKET_NAME)?;
    if !engine.store.read(|model| model.refuses_local_exec) {
        let requests = runtime.requests.clone();
        tasks.spawn(accept(commands, move |stream| {
            let requests = requests.clone();
            serve(stream, move |request| async move {
                let (reply, answer) = oneshot::channel();
                requests.send(AgentRequest::LocalExec { request, reply }).ok()?;
                answer.await.ok()
            })
        }));
    }
    Ok(tasks)
}

async fn accept<F>(listener: UnixListener, handle: impl Fn(UnixStream) -> F)
where
    F: Future<Output = Result<()>> + Send + 'static,
{
    // A failed accept concerns only that connection.
    loop {
        let Ok((stream, _)) = listener.accept().await else { continue };
        let handling = handle(stream);
        tokio::spawn(async move {
            if let Err(error) = handling.await {
                tracing::debug!(error = format!("{error:#}"), "a caller disconnected early");
            }
        });
    }
}

/// Binds a socket that only its owner can use, in a directory whose path may be longer than a socket address
/// allows.
pub fn bind(directory: &Path, name: &str) -> Result<UnixListener> {
    let path = directory.join(name);
    // Left by an earlier process; binding needs an unused name.
    let _ = std::fs::remove_file(&path);
    let handle =
        std::fs::File::open(directory).with_context(|| format!("cannot open {}", directory.display()))?;
    let short = format!("/proc/self/fd/{}/{name}", handle.as_raw_fd());
    let listener =
        UnixListener::bind(short).with_context(|| format!("cannot listen on {}", path.display()))?;
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600))
        .with_context(|| format!("cannot restrict {} to its owner", path.display()))?;
    Ok(listener)
}

/// Reads one request. Without an answer, the connection is just closed.
async fn serve<Request: DeserializeOwned, Reply: Serialize, F: Future<Output = Option<Reply>>>(
    mut stream: UnixStream,
    answer: impl FnOnce(Request) -> F,
) -> Result<()> {
    let mut bytes = Vec::new();
    stream.read_to_end(&mut bytes).await.context("cannot read the call")?;
    let request = serde_json::from_slice(&bytes).context("cannot read the call")?;
    let Some(reply) = answer(request).await else { return Ok(()) };
    let bytes = serde_json::to_vec(&reply).context("cannot write the answer")?;
    stream.write_all(&bytes).await.context("cannot send the answer")?;
    stream.shutdown().await.context("cannot send the answer")
}

/// Moves the planned death of this run to a later call if its hook has died at this one before.
fn spare_if_known(runtime: &UnitRuntime, context: &mut Context, request: &ToolRequest) {
    let (is_due, run) = (context.is_due(), context.run_name());
    if let Some(kill) = context.kill.as_mut().filter(|_| is_due)
        && let Some(plan) = runtime.kill_plan().as_mut()
    {
        plan.note_call(&run, &format!("{} {:?}", request.tool, request.arguments), kill);
    }
}

/// The answer to a call; `None` if the run was killed on purpose at this call.
async fn answer(
    engine: &Engine,
    runtime: &UnitRuntime,
    directory: &Path,
    request: &ToolRequest,
) -> Option<ToolReply> {
    let mut current = runtime.context.lock().await;
    let Some(context) = current.as_mut().filter(|context| context.id == request.context_id) else {
        let message = format!("bad request: wrong context ID; got {:?}", request.context_id);
        return Some(tools::refuse(ToolError::failed(message)));
    };
    // A call that is repeated with its inputs counts once.
    if request.inputs.is_empty() {
        context.called.push(request.tool.clone());
        spare_if_known(runtime, context, request);
    }
    let kill = context.kill.filter(|_| context.is_due()).map(|kill| kill.after);
    if kill == Some(false) {
        context.kill_now();
        return None;
    }
    let reply = tools::run(request, context, &engine.store, &engine.log, directory);
    let reply = reply.unwrap_or_else(tools::refuse);
    if kill == Some(true) && reply.needs.is_empty() {
        context.kill_now();
        return None;
    }
    if context.reboot == Reboot::Now {
        context.pid.into_iter().for_each(kill_tree);
    }
    Some(reply)
}
