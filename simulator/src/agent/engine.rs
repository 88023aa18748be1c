//! What all agents and the controller share: the model, its log, the machines, and the current runs.

use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context as _, Result};
use serde::Serialize;
use serde_json::Value;
use tokio::sync::{Mutex as AsyncMutex, Notify, OnceCell, mpsc, oneshot};

use crate::machine::{Machine, MachineKind, MachineSpec, Machines};
use crate::model::log::Log;
use crate::model::{MachineState, Store};
use crate::tools::protocol::{ExecReply, ExecRequest};

use super::context::Context;
use super::kill_plan::KillPlan;

type Locked<K, V> = Mutex<BTreeMap<K, V>>;
type MachineCell = Arc<OnceCell<Arc<Machine>>>;

pub struct Engine {
    pub store: Store,
    pub log: Log,
    /// The model's directory on the host.
    pub directory: PathBuf,
    /// The program that hook tools are links to.
    pub tool_program: PathBuf,
    machines: Machines,
    cells: Locked<String, MachineCell>,
    locks: Locked<String, Arc<AsyncMutex<()>>>,
    runtimes: Locked<String, Arc<UnitRuntime>>,
}

/// A request to an agent, which handles them one at a time, between hooks.
#[derive(Debug)]
pub enum AgentRequest {
    /// Runs a program in a hook context, and kills it after `timeout`. If the first word contains no slash, it
    /// is looked up in the `PATH` of hooks. The answer has `stdout`, `stderr` and `return-code`, which is
    /// negative if a signal ended the program.
    Exec { command: Vec<String>, timeout: Duration, reply: oneshot::Sender<Result<Value, String>> },
    /// Runs the shell command of a `juju-exec` on the unit's machine.
    LocalExec { request: ExecRequest, reply: oneshot::Sender<Result<ExecReply, String>> },
    /// Runs update-status next, and reports when it is done or why it did not run.
    UpdateStatus(oneshot::Sender<Result<(), String>>),
}

/// The parts of a running agent that others can access.
#[derive(Debug)]
pub struct UnitRuntime {
    pub unit: String,
    /// The current run. Locked while one of its tools works, so that tools run one at a time.
    pub context: AsyncMutex<Option<Context>>,
    kill_plan: Mutex<Option<KillPlan>>,
    /// Finished runs, each with the tools that it called, oldest first.
    pub runs: Mutex<VecDeque<RunCalls>>,
    pub requests: mpsc::UnboundedSender<AgentRequest>,
    /// Ends the agent at once, whatever it is doing. The controller then starts another.
    pub restart: Notify,
}

/// A run and the hook tools that it called, in order.
#[derive(Debug, Clone, Serialize)]
pub struct RunCalls {
    /// The hook's name, `actions/NAME`, `exec`, or `juju-exec` for a command from the unit's own machine.
    pub run: String,
    pub calls: Vec<String>,
}

/// How many runs of a unit are kept.
const RUNS_MAX: usize = 1_000;

impl UnitRuntime {
    pub fn kill_plan(&self) -> MutexGuard<'_, Option<KillPlan>> {
        self.kill_plan.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Kills the current run if that is planned for this line of its output.
    pub async fn heed(&self, line: &str) {
        if self.kill_plan().as_ref().is_none_or(|plan| plan.each.is_none()) {
            return;
        }
        let mut current = self.context.lock().await;
        let Some(context) = current.as_mut() else { return };
        let run = context.run_name();
        if self.kill_plan().as_mut().is_some_and(|plan| plan.dies_at_line(&run, line)) {
            context.kill_now();
        }
    }

    pub fn note_run(&self, run: RunCalls) {
        let mut runs = self.runs.lock().unwrap_or_else(PoisonError::into_inner);
        if runs.len() >= RUNS_MAX {
            runs.pop_front();
        }
        runs.push_back(run);
    }
}

fn locked<K, V, R>(map: &Locked<K, V>, work: impl FnOnce(&mut BTreeMap<K, V>) -> R) -> R {
    work(&mut map.lock().unwrap_or_else(PoisonError::into_inner))
}

impl Engine {
    pub fn new(
        store: Store,
        log: Log,
        directory: PathBuf,
        tool_program: PathBuf,
        machines: Machines,
    ) -> Self {
        Self {
            store,
            log,
            directory,
            tool_program,
            machines,
            cells: Mutex::default(),
            locks: Mutex::default(),
            runtimes: Mutex::default(),
        }
    }

    /// The machine of a unit: created if it does not exist yet, or found again if an earlier controller
    /// created it. `None` if the unit is gone.
    pub async fn machine_of(&self, unit: &str) -> Result<Option<Arc<Machine>>> {
        let id = self.store.read(|model| model.units.get(unit).map(|unit| unit.machine.clone()));
        match id {
            Some(id) => self.machine(&id).await,
            None => Ok(None),
        }
    }

    /// A machine by its id, likewise.
    pub async fn machine(&self, id: &str) -> Result<Option<Arc<Machine>>> {
        let Some((spec, state)) = self.store.read(|model| {
            model.machines.get(id).map(|machine| (machine.spec.clone(), machine.state.clone()))
        }) else {
            return Ok(None);
        };
        let cell = locked(&self.cells, |cells| Arc::clone(cells.entry(id.to_owned()).or_default()));
        cell.get_or_try_init(|| self.make_or_find(spec, state)).await.cloned().map(Some)
    }

    async fn make_or_find(&self, spec: MachineSpec, state: MachineState) -> Result<Arc<Machine>> {
        let id = spec.id.clone();
        let made = if matches!(state, MachineState::Pending | MachineState::Failed(_)) {
            self.machines.create(spec).await
        } else {
            self.machines.adopt(spec)
        };
        let machine = match made {
            Ok(machine) => machine,
            Err(error) => {
                self.set_machine_state(&id, MachineState::Failed(format!("{error:#}")));
                self.log.write(
                    "controller",
                    "ERROR",
                    "juju.provisioner",
                    &format!("cannot start machine {id}: {error:#}"),
                );
                return Err(error.context(format!("cannot start machine {id}")));
            }
        };
        if state != MachineState::Down && !machine.is_running() {
            machine.start().await.with_context(|| format!("cannot start machine {id} again"))?;
            self.note_reboot(&id);
        }
        if state != MachineState::Down {
            self.set_machine_state(&id, MachineState::Started);
        }
        Ok(machine)
    }

    /// Whether machines of this kind can be created here; if not, one sentence that says what is missing.
    pub fn check_machines(&self, kind: MachineKind) -> Result<(), String> {
        self.machines.check(kind).map_err(|error| format!("{error:#}"))
    }

    pub fn set_machine_state(&self, id: &str, state: MachineState) {
        self.store.update(|model| {
            let now = model.now_ms();
            if let Some(machine) = model.machines.get_mut(id) {
                machine.state = state;
                machine.since_ms = now;
            }
            model.settle_leases();
        });
    }

    /// Makes the agents on a machine run `start` again, as after every restart of a host.
    pub fn note_reboot(&self, id: &str) {
        self.store.update(|model| {
            for unit in model.units.values_mut().filter(|unit| unit.machine == id) {
                unit.agent.rebooted = true;
                unit.agent.restart();
            }
        });
    }

    /// Shuts a machine down cleanly and starts it again. A hook that is interrupted by this runs again, as if
    /// it had never started.
    pub async fn reboot(&self, id: &str, machine: &Machine) -> Result<()> {
        self.set_machine_state(id, MachineState::Restarting);
        let outcome = machine.reboot().await;
        self.note_reboot(id);
        self.set_machine_state(id, MachineState::Started);
        outcome.with_context(|| format!("cannot reboot machine {id}"))
    }

    pub async fn destroy_machine(&self, id: &str) -> Result<()> {
        let machine = self.machine(id).await;
        if let Ok(Some(machine)) = machine {
            machine.destroy().await.with_context(|| format!("cannot destroy machine {id}"))?;
        }
        locked(&self.cells, |cells| cells.remove(id));
        locked(&self.locks, |locks| locks.remove(id));
        self.store.update(|model| model.machines.remove(id));
        Ok(())
    }

    /// The lock that makes the hooks of one machine run one at a time.
    pub fn machine_lock(&self, id: &str) -> Arc<AsyncMutex<()>> {
        locked(&self.locks, |locks| Arc::clone(locks.entry(id.to_owned()).or_default()))
    }

    /// The running agent of a unit.
    pub fn runtime(&self, unit: &str) -> Option<Arc<UnitRuntime>> {
        locked(&self.runtimes, |runtimes| runtimes.get(unit).cloned())
    }

    /// Registers the agent of a unit; `None` if it has one already.
    pub fn add_runtime(
        &self,
        unit: &str,
    ) -> Option<(Arc<UnitRuntime>, mpsc::UnboundedReceiver<AgentRequest>)> {
        locked(&self.runtimes, |runtimes| {
            if runtimes.contains_key(unit) {
                return None;
            }
            let (requests, receiver) = mpsc::unbounded_channel();
            let runtime = Arc::new(UnitRuntime {
                unit: unit.to_owned(),
                context: AsyncMutex::new(None),
                kill_plan: Mutex::new(None),
                runs: Mutex::default(),
                requests,
                restart: Notify::new(),
            });
            runtimes.insert(unit.to_owned(), Arc::clone(&runtime));
            Some((runtime, receiver))
        })
    }

    pub fn forget_runtime(&self, unit: &str) {
        locked(&self.runtimes, |runtimes| runtimes.remove(unit));
    }
}
