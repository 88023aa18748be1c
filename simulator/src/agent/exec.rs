//! `juju exec`: a command line in a hook context without a hook.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};

use super::context::Context;
use super::run::Ending;
use super::{Agent, commit};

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
        self.engine.store.update(|model| {
            if let Some(unit) = model.units.get_mut(&self.unit) {
                unit.agent.context = None;
            }
        });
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
}
