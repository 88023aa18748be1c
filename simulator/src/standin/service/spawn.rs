//! Starts processes and notices when they end. This runs in a machine's first process, which is also the
//! parent of every orphan. Invariant: processes are reaped only in [`Reaper::reap`], on the same thread that
//! starts them, so no exit is missed.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap};
use std::io::PipeReader;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::User;
use tokio::sync::oneshot;

use super::limits::Exit;

/// The search path of a service.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin";
/// Dozens of machines share the host's processors. A Go program that counts on all of them wastes much of its
/// time looking for work, and one with a small heap collects garbage all the time.
pub const GO_SETTINGS: [(&str, &str); 2] = [("GOMAXPROCS", "1"), ("GOGC", "300")];

/// How to start a process.
#[derive(Debug, Clone, Default)]
pub struct Launch {
    pub words: Vec<String>,
    pub environment: BTreeMap<String, String>,
    pub directory: Option<PathBuf>,
    pub user: Option<String>,
    pub open_files: Option<u64>,
}

#[derive(Debug)]
pub struct Started {
    pub pid: i32,
    pub exit: oneshot::Receiver<Exit>,
    /// Its output, both streams.
    pub output: PipeReader,
}

/// Maps processes to those waiting for them.
#[derive(Debug, Default)]
pub struct Reaper {
    waiting: RefCell<HashMap<i32, oneshot::Sender<Exit>>>,
}

impl Reaper {
    /// Starts a process as leader of its own group.
    pub fn start(&self, launch: &Launch) -> Result<Started> {
        let (program, arguments) = launch.words.split_first().context("cannot start an empty command")?;
        let (output, writer) = std::io::pipe().context("cannot create a pipe")?;
        let mut command = Command::new(program);
        command
            .args(arguments)
            .env_clear()
            .envs([("LANG", "C.UTF-8"), ("PATH", PATH)])
            .envs(GO_SETTINGS)
            .envs(&launch.environment)
            .current_dir(launch.directory.as_deref().unwrap_or(Path::new("/")))
            .process_group(0)
            .stdin(Stdio::null())
            .stdout(writer.try_clone().context("cannot share a pipe")?)
            .stderr(writer);
        if let Some(name) = &launch.user {
            let account = User::from_name(name).context("cannot read the users")?;
            let account = account.with_context(|| format!("cannot find the user {name}"))?;
            command.uid(account.uid.as_raw()).gid(account.gid.as_raw());
        }
        // The new process inherits the limit.
        let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE).context("cannot read the open file limit")?;
        let limit = |files: u64| setrlimit(Resource::RLIMIT_NOFILE, files.min(hard), hard);
        limit(launch.open_files.unwrap_or(soft)).context("cannot set the open file limit")?;
        let child = command.spawn();
        limit(soft).context("cannot set the open file limit")?;
        let child = child?;
        let pid = i32::try_from(child.id()).context("cannot use the process id")?;
        let (sender, exit) = oneshot::channel();
        self.waiting.borrow_mut().insert(pid, sender);
        Ok(Started { pid, exit, output })
    }

    /// Reaps every process that has ended.
    pub fn reap(&self) {
        while let Ok(status) = waitpid(None, Some(WaitPidFlag::WNOHANG)) {
            let (pid, exit) = match status {
                WaitStatus::Exited(pid, code) => (pid, Exit::Code(code)),
                WaitStatus::Signaled(pid, signal, _) => (pid, Exit::Signal(signal as i32)),
                WaitStatus::StillAlive => break,
                _ => continue,
            };
            if let Some(waiting) = self.waiting.borrow_mut().remove(&pid.as_raw()) {
                waiting.send(exit).ok();
            }
        }
    }
}
