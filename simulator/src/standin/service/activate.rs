//! One activation of a service, from its first command to its last. Invariant: when [`Life::activate`]
//! returns, no process of the activation is left.

use std::collections::BTreeMap;
use std::io::PipeReader;
use std::os::fd::OwnedFd;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context, Result};
use nix::sys::signal::Signal;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::unix::pipe;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::life::{Event, Life};
use super::limits::{Exit, Outcome, outcome};
use super::notify::NotifySocket;
use super::processes;
use super::protocol::ProblemKind;
use super::spawn::{Launch, Started};
use super::state::Activity;
use super::unit::{Host, JobResult};
use crate::standin::units::spec::{Command, Kind};
use crate::standin::units::words;

/// A test names settings here, such as `ProtectProc`, whose mounts the machine refuses, as some containers do.
const REFUSED_MOUNTS: &str = "/etc/juju-sim/refused-mounts";

/// The result of one part of an activation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Done,
    /// The state's outcome gives the reason.
    Failed,
    /// It must stop, as requested.
    Stopped,
}

impl Life {
    /// Runs the service once.
    pub async fn activate(&mut self) {
        let service = self.service.clone();
        self.unit.invocation.replace(uuid::Uuid::new_v4().simple().to_string());
        {
            let mut state = self.unit.state.borrow_mut();
            state.status_text.clear();
            state.exec_main_exit = None;
            state.set(Activity::Activating, "start-pre");
        }
        let (mut up, mut main) = (false, None);
        if self.commands(&service.start_pre, Activity::Activating, "start-pre").await == Step::Done {
            (up, main) = match service.kind {
                Kind::Oneshot => (self.oneshot().await, None),
                _ => self.main_process().await,
            };
        }
        self.notify = None;
        self.shut_down(up, main).await;
        self.unit.state.borrow_mut().main_pid = 0;
    }

    /// Runs commands one after the other; those of `start` are the main process.
    pub async fn commands(&mut self, list: &[Command], active: Activity, sub: &'static str) -> Step {
        let is_stopping = active == Activity::Deactivating;
        let limit = if is_stopping { self.service.stop_timeout } else { self.service.start_timeout };
        for command in list {
            self.unit.state.borrow_mut().set(active, sub);
            let (pid, mut exit) = self.launch(command);
            if sub == "start" {
                self.note_main(pid);
            }
            // Once the service is being stopped, a further stop request changes nothing.
            let event = loop {
                match self.wait(&mut exit, limit).await {
                    Event::StopWanted if is_stopping => {}
                    event => break event,
                }
            };
            let step = match event {
                Event::Exited(exit) if sub == "start" => self.note_main_end(exit, command.may_fail),
                Event::Exited(exit) => self.note_end("Control", exit, command.may_fail),
                Event::TimedOut => self.note_timeout(sub),
                Event::StopWanted | Event::Ready => {
                    self.end_command(pid, exit).await;
                    Step::Stopped
                }
            };
            if step != Step::Done {
                return step;
            }
        }
        Step::Done
    }

    /// A service stopped before it was up has failed, unless its command treats the signal as a clean exit.
    async fn end_command(&self, pid: i32, exit: oneshot::Receiver<Exit>) {
        self.unit.state.borrow_mut().set(Activity::Deactivating, "stop-sigterm");
        processes::signal(&[pid], Signal::SIGTERM);
        // Whatever does not end is killed with everything else.
        if let Ok(Ok(exit)) = timeout(self.service.stop_timeout, exit).await {
            self.set_outcome(outcome(Kind::Oneshot, exit));
        }
    }

    /// Runs the commands of a oneshot service; returns whether it came up.
    async fn oneshot(&mut self) -> bool {
        let service = self.service.clone();
        if self.commands(&service.start, Activity::Activating, "start").await != Step::Done {
            return false;
        }
        if service.remain_after_exit {
            self.got_up("exited");
            self.wait_for_stop().await;
        } else {
            self.unit.state.borrow_mut().got_up = true;
            self.host.log(&self.unit.name, format!("Finished {}.", self.unit.label()));
        }
        true
    }

    /// Starts the main process of any other service; returns whether it came up, and the process if it still
    /// runs.
    async fn main_process(&mut self) -> (bool, Option<oneshot::Receiver<Exit>>) {
        let service = self.service.clone();
        let Some(command) = service.start.first() else { return (false, None) };
        if service.kind == Kind::Notify {
            self.notify = NotifySocket::new(&self.host.notify, &self.unit.name).ok();
        }
        let (pid, mut exit) = self.launch(command);
        self.note_main(pid);
        if service.kind == Kind::Notify {
            self.unit.state.borrow_mut().set(Activity::Activating, "start");
            match self.wait(&mut exit, service.start_timeout).await {
                Event::Ready => {}
                Event::Exited(exit) => {
                    self.note_main_end(exit, false);
                    self.set_outcome(Outcome::Protocol);
                    return (false, None);
                }
                Event::TimedOut => {
                    self.note_timeout("start");
                    return (false, Some(exit));
                }
                Event::StopWanted => return (false, Some(exit)),
            }
        }
        if self.commands(&service.start_post, Activity::Activating, "start-post").await != Step::Done {
            return (true, Some(exit));
        }
        self.got_up("running");
        match self.wait(&mut exit, Duration::MAX).await {
            Event::Exited(exit) => {
                self.note_main_end(exit, command.may_fail);
                (true, None)
            }
            Event::TimedOut | Event::StopWanted | Event::Ready => (true, Some(exit)),
        }
    }

    /// Runs the reload commands while the service keeps running.
    pub async fn reload(&self) -> JobResult {
        for command in &self.service.reload {
            let (_, exit) = self.launch(command);
            let ended = timeout(self.service.start_timeout, exit).await;
            if !matches!(ended, Ok(Ok(Exit::Code(0)))) && !command.may_fail {
                return Some(ProblemKind::Job(Outcome::ExitCode));
            }
        }
        None
    }

    fn got_up(&self, sub: &'static str) {
        {
            let mut state = self.unit.state.borrow_mut();
            state.set(Activity::Active, sub);
            state.got_up = true;
        }
        self.host.log(&self.unit.name, format!("Started {}.", self.unit.label()));
        self.unit.start_ended(None);
    }

    fn note_main(&self, pid: i32) {
        let mut state = self.unit.state.borrow_mut();
        (state.main_pid, state.exec_main_pid) = (pid, pid);
    }

    /// Records how the main process ended.
    pub fn note_main_end(&self, exit: Exit, may_fail: bool) -> Step {
        {
            let mut state = self.unit.state.borrow_mut();
            (state.main_pid, state.exec_main_exit) = (0, Some(exit));
        }
        self.note_end("Main", exit, may_fail)
    }

    fn note_end(&self, which: &str, exit: Exit, may_fail: bool) -> Step {
        let found = outcome(self.service.kind, exit);
        if may_fail || found == Outcome::Success {
            return Step::Done;
        }
        self.log(format!("{which} process exited, {}", describe(exit)));
        self.set_outcome(found);
        Step::Failed
    }

    fn note_timeout(&self, sub: &str) -> Step {
        self.log(format!("{sub} operation timed out. Terminating."));
        self.set_outcome(Outcome::Timeout);
        Step::Failed
    }

    /// Starts a command of the service, with its output going to the journal; returns its process id and a
    /// receiver for its exit. A program that cannot be started counts as ended, with systemd's exit code for
    /// that.
    fn launch(&self, command: &Command) -> (i32, oneshot::Receiver<Exit>) {
        let program = command.words.first().map_or("", String::as_str);
        let refused = std::fs::read_to_string(REFUSED_MOUNTS).unwrap_or_default();
        if refused.split_whitespace().any(|key| self.service.own_mounts.contains(&key)) {
            self.log("Failed to set up mount namespacing: Permission denied");
            self.log(format!("Failed at step NAMESPACE spawning {program}: Permission denied"));
            return ended_with(226);
        }
        match self.start(command) {
            Ok(Started { pid, exit, output }) => {
                let name = program.rsplit('/').next().unwrap_or_default().to_owned();
                tokio::task::spawn_local(keep_output(
                    self.host.clone(),
                    output,
                    self.unit.name.clone(),
                    name,
                    pid,
                ));
                (pid, exit)
            }
            Err(error) => {
                let reason = format!("{error:#}");
                let reason = reason.split(" (os error").next().unwrap_or_default();
                if reason.starts_with("No such file") {
                    self.log(format!("Failed to locate executable {program}: {reason}"));
                }
                self.log(format!("Failed at step EXEC spawning {program}: {reason}"));
                ended_with(203)
            }
        }
    }

    fn start(&self, command: &Command) -> Result<Started> {
        let environment = self.environment()?;
        self.host.reaper.start(&Launch {
            words: words::expand(&command.words, &environment),
            environment,
            directory: self.service.working_directory.clone(),
            user: self.service.user.clone(),
            open_files: self.service.open_files,
        })
    }

    fn environment(&self) -> Result<BTreeMap<String, String>> {
        let mut environment = self.service.environment.clone();
        for (path, may_be_missing) in &self.service.environment_files {
            match std::fs::read_to_string(path) {
                Err(error) if !may_be_missing => {
                    return Err(error).with_context(|| format!("cannot read {}", path.display()));
                }
                text => environment.extend(words::environment_file(&text.unwrap_or_default())),
            }
        }
        for name in &self.service.unset_environment {
            environment.remove(name);
        }
        environment.insert("INVOCATION_ID".to_owned(), self.unit.invocation.borrow().clone());
        let main_pid = self.unit.state.borrow().main_pid;
        if main_pid > 0 {
            environment.insert("MAINPID".to_owned(), main_pid.to_string());
        }
        if let Some(socket) = &self.notify {
            environment.insert("NOTIFY_SOCKET".to_owned(), socket.path().display().to_string());
        }
        Ok(environment)
    }
}

/// A command that has ended before its program ran.
fn ended_with(code: i32) -> (i32, oneshot::Receiver<Exit>) {
    let (sender, exit) = oneshot::channel();
    sender.send(Exit::Code(code)).ok();
    (0, exit)
}

/// Copies a process's output to the journal until every writer has closed it.
async fn keep_output(host: Rc<Host>, output: PipeReader, unit: String, program: String, pid: i32) {
    let Ok(receiver) = pipe::Receiver::from_owned_fd(OwnedFd::from(output)) else { return };
    let mut lines = BufReader::new(receiver).split(b'\n');
    while let Ok(Some(line)) = lines.next_segment().await {
        host.write(&unit, &program, pid, String::from_utf8_lossy(&line).into_owned());
    }
}

/// In systemd's words.
fn describe(exit: Exit) -> String {
    match exit {
        Exit::Code(1) => "code=exited, status=1/FAILURE".to_owned(),
        Exit::Code(203) => "code=exited, status=203/EXEC".to_owned(),
        Exit::Code(226) => "code=exited, status=226/NAMESPACE".to_owned(),
        Exit::Code(code) => format!("code=exited, status={code}/n/a"),
        Exit::Signal(number) => {
            let name = Signal::try_from(number).map_or("?", Signal::as_str);
            format!("code=killed, status={number}/{}", name.trim_start_matches("SIG"))
        }
    }
}
