//! `juju exec` and a machine's own `juju-exec`: a command line in a hook context without a hook.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};

use super::context::Context;
use super::run::Ending;
use super::{Agent, commit};
use crate::tools::protocol::{ExecReply, ExecRequest};

impl Agent {
    pub(super) async fn exec(&mut self, command: &[String], timeout: Duration) -> Result<Value, String> {
        let held = self.engine.machine_lock(&self.machine.spec().id).lock_owned().await;
        let context = self.engine.store.read(|model| Context::new(model, &self.unit, "run-commands"));
        let (program, arguments) = match command.split_first() {
            Some((program, arguments)) if program.contains('/') => (program.as_str(), arguments),
            _ => ("/usr/bin/env", command),
        };
        let runtime = Arc::clone(&self.runtime);
        let watchdog = tokio::spawn(async move {
            tokio::time::sleep(timeout).await;
            // A very short limit can expire before the command has started. This task ends with the command.
            while runtime.context.lock().await.as_mut().map(Context::kill_now).is_none() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        });
        let ended = self.execute(context, program, arguments, None).await;
        watchdog.abort();
        drop(held);
        self.forget_context();
        let (stdout, stderr) =
            (String::from_utf8_lossy(&ended.stdout), String::from_utf8_lossy(&ended.stderr));
        let output = |code: i32| json!({"stdout": stdout, "stderr": stderr, "return-code": code});
        match ended.ending {
            _ if ended.context.was_killed => Err(format!("timed out after {timeout:?}")),
            Ending::NotStarted(error) => Err(format!("cannot start the command: {error}")),
            Ending::Code(0) => {
                self.engine.store.try_update(|model| commit::flush(model, &ended.context)).map(|()| output(0))
            }
            Ending::Code(code) => Ok(output(code)),
            Ending::Signal(signal) => Ok(output(-signal)),
        }
    }

    /// This is no action, and also runs while a hook has failed. Its writes take effect whatever its exit status.
    pub(super) async fn local_exec(&mut self, request: &ExecRequest) -> Result<ExecReply, String> {
        let version = self.engine.store.read(|model| model.version);
        if request.program != version.exec_action() {
            return Err(format!("Juju {version} has no program {}", request.program));
        }
        let _held = self.engine.machine_lock(&self.machine.spec().id).lock_owned().await;
        self.show("executing", "running commands");
        let context = self.engine.store.read(|model| Context::new(model, &self.unit, "run-commands"));
        // The shell must outlive a command that is killed, as Juju's does.
        let arguments = ["-c".to_owned(), format!("{}\nexit $?", request.command)];
        let ended =
            self.execute(Context { is_local_exec: true, ..context }, "/bin/bash", &arguments, None).await;
        self.forget_context();
        let code = match ended.ending {
            Ending::Code(code) => u8::try_from(code).unwrap_or(u8::MAX),
            Ending::Signal(signal) => return Err(format!("signal: {signal}")),
            Ending::NotStarted(error) => return Err(format!("cannot start the command: {error}")),
        };
        self.engine.store.try_update(|model| commit::flush(model, &ended.context))?;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Ok(ExecReply { stdout: text(&ended.stdout), stderr: text(&ended.stderr), code })
    }

    fn forget_context(&self) {
        self.engine.store.update(|model| {
            if let Some(unit) = model.units.get_mut(&self.unit) {
                unit.agent.context = None;
            }
        });
    }
}
