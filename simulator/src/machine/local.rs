//! The machines of this host, each in its own namespaces. A *light* machine is an overlay over the host's
//! root that boots in milliseconds and contains only the host's own programs and the stand-ins of
//! [`crate::standin`]; a *full* machine boots an image with systemd and snapd. Both share the same code for
//! network, disk, faults and removal.
//!
//! Invariant: everything that belongs to a model lives in the namespaces of its *holder* process or below
//! them, so ending that one process ends every machine, mount and interface of the model, whatever else has
//! died before.

mod block;
pub mod boot;
mod disk;
pub mod enter;
mod ext4;
pub mod full;
mod hidden;
pub mod holder;
mod inside;
pub(crate) mod light;
mod machine;
pub(crate) mod mounts;
mod network;
pub(crate) mod process;
mod record;
mod shared;
mod spec;

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use tokio::sync::Mutex;

pub use machine::Machine;
pub use shared::LocalOptions;

use super::{MachineKind, MachineSpec};
use crate::files;
use process::ProcessId;
use record::Record;
use shared::Shared;

/// All machines of one model and the network between them.
#[derive(Debug, Clone)]
pub struct Machines {
    shared: Arc<Shared>,
}

impl Machines {
    /// The machines whose files are below `model_dir`. Starts nothing.
    ///
    /// # Errors
    /// One sentence that says which permission or program is missing on this host, and how to fix that.
    pub fn new(model_dir: &Path, options: LocalOptions) -> Result<Self> {
        if !nix::unistd::geteuid().is_root() {
            bail!(
                "cannot create machines: this needs root, for namespaces, mounts and a separate network; run it with sudo"
            );
        }
        process::run(Command::new(&options.program).args(["network-holder", "check"]), "")?;
        files::create_directory(model_dir)?;
        let dir = model_dir.canonicalize().with_context(|| format!("cannot find {}", model_dir.display()))?;
        Ok(Self { shared: Arc::new(Shared { dir, options, holder: Mutex::new(()) }) })
    }

    /// Checks whether machines of this kind can be created here.
    ///
    /// # Errors
    /// One sentence that says what is missing and how to fix that.
    pub fn check(&self, kind: MachineKind) -> Result<()> {
        match kind {
            // This was checked when these machines were set up.
            MachineKind::Light => Ok(()),
            MachineKind::Full => full::check().and_then(|()| self.shared.options.image.check()),
        }
    }

    /// Creates and boots a machine. When this returns, programs can run in it.
    pub async fn create(&self, spec: MachineSpec) -> Result<Arc<Machine>> {
        self.check(spec.kind)?;
        let machine = Machine::create(self.shared.clone(), spec)?;
        machine.start().await?;
        Ok(Arc::new(machine))
    }

    /// Takes over a machine that an earlier controller process created; its processes may or may not still
    /// run.
    pub fn adopt(&self, spec: MachineSpec) -> Result<Arc<Machine>> {
        Machine::adopt(self.shared.clone(), spec).map(Arc::new)
    }

    /// Ends every machine of the model and removes all its processes, mounts, namespaces and files. Also
    /// works if the controller that created them was killed. Bounded in time and safe to repeat.
    pub async fn destroy_all(&self) -> Result<()> {
        let dir = &self.shared.dir;
        let mut processes: Vec<ProcessId> = self.shared.running_holder().into_iter().collect();
        let mut made_inside = Vec::new();
        for directory in files::subdirectories(&dir.join("machines"))? {
            let record = files::read_json::<Record>(&directory.join("machine.json"))?;
            let Some(record) = record else { continue };
            let Some(keeper) = record.keeper.filter(ProcessId::is_alive) else { continue };
            let first = full::first_process(record.kind, &keeper);
            made_inside.extend(block::made_inside(first)?);
            processes.push(keeper);
            processes.extend(first.map(ProcessId::of).and_then(Result::ok));
        }
        for process in &processes {
            process.kill()?;
        }
        // The holder comes first in the list and stays until the machines below it have ended.
        for process in processes.iter().rev() {
            process.wait_gone(process::DEATH_LIMIT).await?;
        }
        full::remove_cgroups(&full::cgroup_of(dir))?;
        block::detach_each(made_inside)?;
        block::detach_all_under(dir).await?;
        let ours = ["machines", "blocks", "bin", holder::RECORD, "holder.log"];
        ours.iter().try_for_each(|name| files::remove(&dir.join(name)))
    }
}
