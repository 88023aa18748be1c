//! Unit agents: one task per unit that does what [`resolver::next`] says, one step at a time. Invariant:
//! everything that must outlive the task is in the model, so a new task for the same unit continues where the
//! last one ended.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use crate::machine::Machine;
use crate::model::agent::{Hook, HookKind};
use crate::model::{Life, MachineState, StatusEntry, Unit};

mod action;
pub mod commit;
pub mod context;
mod engine;
mod environment;
mod exec;
mod files;
mod hook;
pub mod kill_plan;
mod process;
pub mod relations;
pub mod resolver;
mod run;
mod server;

pub use engine::{AgentRequest, Engine, RunCalls, UnitRuntime};
pub use server::bind;

use context::Bags;
use resolver::{Due, Operation};

/// Default of the model option `update-status-hook-interval`, ms.
const UPDATE_STATUS_MS: u64 = 300_000;

/// The agent of one unit.
struct Agent {
    engine: Arc<Engine>,
    unit: String,
    runtime: Arc<UnitRuntime>,
    machine: Arc<Machine>,
    requests: mpsc::UnboundedReceiver<AgentRequest>,
    changes: watch::Receiver<u64>,
    /// When to retry a failed hook.
    retry_at: Option<Instant>,
    update_status_at: Instant,
    member_bags: Bags,
}

/// Runs the agent of a unit until the unit is gone. If it cannot continue it ends after `pause`, and may be
/// started again.
pub async fn run(
    engine: Arc<Engine>,
    runtime: Arc<UnitRuntime>,
    requests: mpsc::UnboundedReceiver<AgentRequest>,
    pause: Duration,
) {
    let unit = runtime.unit.clone();
    if let Err(error) = run_to_end(Arc::clone(&engine), runtime, requests).await {
        log(&engine, &unit, "ERROR", "juju.worker.uniter", &format!("{error:#}"));
        // A unit without a working machine has no hooks to run when it is removed.
        let is_over = engine.store.read(|model| {
            model.units.get(&unit).is_some_and(|unit| unit.life == Life::Dying && !unit.agent.installed)
        });
        if is_over && let Some(machine) = engine.store.update(|model| model.drop_unit(&unit)) {
            // Leftovers of a machine that could not be created are removed with the model.
            let _ = engine.destroy_machine(&machine).await;
        }
        tokio::time::sleep(pause).await;
    }
    engine.forget_runtime(&unit);
    engine.store.wake();
}

async fn run_to_end(
    engine: Arc<Engine>,
    runtime: Arc<UnitRuntime>,
    requests: mpsc::UnboundedReceiver<AgentRequest>,
) -> Result<()> {
    let unit = runtime.unit.clone();
    let changes = engine.store.watch();
    let Some(machine) = engine.machine_of(&unit).await? else { return Ok(()) };
    let now = Instant::now();
    let mut agent = Agent {
        engine,
        unit,
        runtime,
        machine,
        requests,
        changes,
        retry_at: None,
        update_status_at: now,
        member_bags: Bags::new(),
    };
    agent.plan_update_status();
    agent.prepare().await?;
    let _server = server::listen(&agent.engine, &agent.runtime, &agent.directory())?;
    agent.recover();
    let runtime = Arc::clone(&agent.runtime);
    tokio::select! {
        result = agent.turn_until_gone() => result,
        // The next agent kills what this one was running.
        () = runtime.restart.notified() => Ok(()),
    }
}

impl Agent {
    async fn turn_until_gone(&mut self) -> Result<()> {
        loop {
            self.changes.borrow_and_update();
            if !self.engine.store.read(|model| model.units.contains_key(&self.unit)) {
                return Ok(());
            }
            if !self.machine_is(&MachineState::Started) {
                self.show("lost", "agent is not communicating with the server");
                self.wait(None).await;
                continue;
            }
            let unit = self.unit.clone();
            // Juju's agent keeps them in memory, so a reboot loses them.
            if self.engine.store.read(|model| model.units.get(&unit).is_some_and(|unit| unit.agent.rebooted))
            {
                self.member_bags.clear();
            }
            self.engine.store.settle(|model| commit::settle(model, &unit));
            if let Ok(request) = self.requests.try_recv() {
                self.answer(request).await;
                continue;
            }
            let due = self.due();
            let next = self
                .engine
                .store
                .read(|model| model.units.get(&self.unit).and_then(|unit| resolver::next(model, unit, due)));
            match next {
                Some(Operation::Finish) => return self.finish().await,
                Some(operation) => self.perform(operation).await,
                None => {
                    self.show("idle", "");
                    self.wait(self.next_due(due)).await;
                }
            }
        }
    }

    fn due(&self) -> Due {
        let now = Instant::now();
        let retries = self.engine.store.read(|model| model.is_enabled("automatically-retry-hooks"));
        Due {
            retry: retries && self.retry_at.is_some_and(|at| at <= now),
            update_status: self.update_status_at <= now,
        }
    }

    /// When the next timer expires, leaving out those that were already due. A time in the past means that
    /// one has expired since.
    fn next_due(&self, due: Due) -> Option<Instant> {
        let retries = self.engine.store.read(|model| {
            let is_failed =
                model.units.get(&self.unit).is_some_and(|unit| unit.agent.failed_hook().is_some());
            is_failed && model.is_enabled("automatically-retry-hooks")
        });
        let retry_at = self.retry_at.filter(|_| retries && !due.retry);
        let update_status_at = (!due.update_status).then_some(self.update_status_at);
        retry_at.into_iter().chain(update_status_at).min()
    }

    /// Waits for a change to the model, a request, or `deadline`.
    async fn wait(&mut self, deadline: Option<Instant>) {
        tokio::select! {
            // The sender is in the engine, which this agent keeps alive.
            _ = self.changes.changed() => {}
            Some(request) = self.requests.recv() => self.answer(request).await,
            () = sleep_until(deadline) => {}
        }
    }

    async fn answer(&mut self, request: AgentRequest) {
        match request {
            AgentRequest::Exec { command, timeout, reply } => {
                let outcome = self.exec(&command, timeout).await;
                // Whoever asked may be gone.
                let _ = reply.send(outcome);
            }
            AgentRequest::LocalExec { request, reply } => {
                let outcome = self.local_exec(&request).await;
                let _ = reply.send(outcome);
            }
            AgentRequest::UpdateStatus(reply) => {
                let is_free = |unit: &Unit| {
                    unit.agent.started && unit.agent.pending.is_none() && unit.life == Life::Alive
                };
                let can_run = self.machine_is(&MachineState::Started)
                    && self.engine.store.read(|model| model.units.get(&self.unit).is_some_and(is_free));
                let outcome = if can_run {
                    self.run_hook(Hook::plain(HookKind::UpdateStatus)).await
                } else {
                    Err("cannot run update-status: the unit is not started, is leaving, or has a pending hook"
                        .to_owned())
                };
                let _ = reply.send(outcome);
            }
        }
    }

    async fn perform(&mut self, operation: Operation) {
        match operation {
            Operation::Hook(hook) => {
                // A failure is shown in the unit's status.
                let _ = self.run_hook(hook).await;
            }
            Operation::Skip(hook) => {
                self.engine.store.update(|model| commit::finish(model, &self.unit, &hook));
            }
            Operation::Upgrade => self.upgrade().await,
            Operation::ReplaceFiles => self.replace_files_under_hook(),
            Operation::Action(task) => self.run_action(task).await,
            Operation::Provision(storage) => self.provision(&storage).await,
            Operation::Release(storage) => {
                self.detach(&storage).await;
                self.engine.store.update(|model| model.release_storage(&storage));
            }
            Operation::Finish => {}
        }
    }

    /// Logs under the name of the worker that does this in Juju's agent.
    fn log(&self, level: &str, worker: &str, message: &str) {
        log(&self.engine, &self.unit, level, &format!("juju.worker.{worker}"), message);
    }

    /// Shows what the agent is doing.
    fn show(&self, current: &str, message: &str) {
        self.engine.store.settle(|model| {
            let now = model.now_ms();
            let Some(unit) = model.units.get_mut(&self.unit) else { return false };
            let is_same = unit.agent_status.current == current && unit.agent_status.message == message;
            if !is_same {
                unit.agent_status = StatusEntry::new(current, message, now);
            }
            !is_same
        });
    }

    /// Schedules the next update-status: the model's interval, up to a fifth longer or shorter.
    fn plan_update_status(&mut self) {
        let interval = self
            .engine
            .store
            .read(|model| model.duration_setting("update-status-hook-interval"))
            .unwrap_or(UPDATE_STATUS_MS);
        self.update_status_at = Instant::now() + Duration::from_millis(with_jitter(interval));
    }

    /// The last step: the unit leaves the model, and its machine is deleted if nobody else uses it.
    async fn finish(&mut self) -> Result<()> {
        self.detach_all().await;
        let machine = self.engine.store.update(|model| {
            let machine = model.drop_unit(&self.unit);
            model.resign(&self.unit);
            machine
        });
        if let Some(machine) = machine {
            self.engine.destroy_machine(&machine).await?;
        }
        Ok(())
    }
}

/// Sleeps forever if there is no deadline.
pub async fn sleep_until(deadline: Option<Instant>) {
    match deadline {
        Some(at) => tokio::time::sleep_until(at).await,
        None => std::future::pending().await,
    }
}

/// A duration, up to a fifth longer or shorter.
fn with_jitter(ms: u64) -> u64 {
    let random = u64::from(uuid::Uuid::new_v4().as_bytes()[0]);
    ms * 4 / 5 + ms * 2 / 5 * random / 255
}

/// Logs on behalf of a unit's agent.
fn log(engine: &Engine, unit: &str, level: &str, module: &str, message: &str) {
    engine.log.write(&crate::model::unit_tag(unit), level, module, message);
}
