//! What the runs of the charm record for the waking service.
//!
//! Invariant: the default record allows no woken run. The record is lost at every boot, so each guard lasts through a
//! reboot until Juju has run a hook successfully.

use std::collections::BTreeMap;

use etcd_charm_ports::juju::StatusKind;
use serde::{Deserialize, Serialize};

use super::WakeReason;
use super::check::{EtcdProcess, UnitState};
use crate::decide;
use crate::event::Event;
use crate::reason::{Flag, Reason};
use crate::world::World;

/// How often a unit is woken for one kind of problem.
const RETRIES_MAX: u32 = 4;
/// The wait before the first of those runs, in seconds. It doubles for each further one.
const FIRST_RETRY_S: u64 = 30;
/// After a stop by hand, etcd must run for this many seconds before the unit is woken again.
const RUNNING_AGAIN_S: u64 = 300;
/// The kind of problem that a run has if it leaves work unfinished.
const UNFINISHED: &str = "unfinished work";

/// Who has started a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Caller {
    /// Juju, for a hook.
    Hook,
    /// An operator, with `juju exec` or with an action that may start or stop etcd.
    Operator,
    /// An operator or a nightly job, with an action that leaves etcd's process alone, such as `snapshot`.
    Bystander,
    /// The waking service.
    Waker,
}

/// Why a unit must not be woken, whatever the reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub enum Guard {
    /// A hook has failed or was killed, or Juju has run none since the boot.
    #[display("Juju's last hook has not succeeded")]
    FailedHook,
    /// The unit has begun to leave.
    #[display("the unit is being removed")]
    Leaving,
    /// A person may be working on etcd's data.
    #[display("etcd was stopped by hand")]
    StoppedByHand,
    /// Juju has run `pre-series-upgrade`, and not yet `post-series-upgrade`.
    #[display("Ubuntu is being upgraded")]
    UbuntuUpgrade,
    /// systemd is stopping all services.
    #[display("the machine is shutting down")]
    Shutdown,
    /// Juju keeps a queued run even if the service that asked for it has ended.
    #[display("the waking service was stopped")]
    ServiceStopped,
}

/// Who last started or stopped etcd, as far as that can be known.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
enum EtcdHistory {
    /// The charm has left etcd stopped, or an interrupted run may have stopped it.
    #[default]
    LeftStopped,
    Running,
    StoppedByHand,
}

/// The result of a run that has gone through the runbook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FullRun {
    pub(super) state: UnitState,
    /// The earliest future deadline (Unix time, in seconds).
    pub(super) deadline_s: Option<u64>,
    /// The kind of problem that another run may find to have passed.
    problem: Option<String>,
    is_etcd_stopped: bool,
    is_leaving: bool,
}

impl FullRun {
    /// A run that has ended in this world, with this status.
    pub fn of(w: &World, reason: &Reason) -> FullRun {
        FullRun {
            state: UnitState::of(&w.host, &w.etcd, w.now_s),
            deadline_s: decide::next_deadline_s(w),
            problem: problem(w, reason),
            is_etcd_stopped: EtcdProcess::of(&w.host) == EtcdProcess::Stopped,
            is_leaving: w.event.is_leaving(),
        }
    }
}

fn problem(w: &World, reason: &Reason) -> Option<String> {
    if w.host.half_done().is_some() && matches!(w.event, Event::Action(_) | Event::Woken(_)) {
        return Some(UNFINISHED.to_owned());
    }
    let has_due_work =
        w.has_work_to_retry() || w.host.half_done().is_some() || w.host.server.restart_due.is_some();
    if has_due_work || matches!(reason.kind(), StatusKind::Blocked | StatusKind::Waiting) {
        return Some(reason.parts().first()?.identity());
    }
    reason.warnings().iter().find(|warning| !warning.has(Flag::EndsByHook)).map(|warning| warning.identity())
}

/// What one unit's runs have recorded since the boot. Its times are seconds of uptime.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunRecord {
    /// How many runs have begun.
    pub runs: u64,
    /// The number of runs when the last woken run had begun.
    last_woken_run: u64,
    /// The `juju-exec` program of the Juju version that started the last run.
    pub exec_program: String,
    /// The run that has begun and not ended.
    running: Option<Caller>,
    has_last_hook_succeeded: bool,
    is_leaving: bool,
    /// The last action or woken run that was killed or has failed since the last full run.
    interrupted: Option<Caller>,
    etcd: EtcdHistory,
    pub(super) last_full_run: Option<FullRun>,
    /// How often the unit was woken for each kind of problem that may still exist.
    retries: BTreeMap<String, u32>,
    /// The kind of problem for which the last woken run was a retry, if it was one.
    last_retried: Option<String>,
    /// When the last full run ended or the last woken run began, whichever is later.
    last_attempt_s: u64,
}

impl RunRecord {
    /// Concludes that a run which has not ended was killed. Call this only while no run is in progress.
    pub fn notice_kill(&mut self) {
        if self.running.is_some() {
            self.end(false);
        }
    }

    /// A run begins. A woken run must have passed the guards.
    pub fn begin(&mut self, caller: Caller, event: &Event, uptime_s: u64) {
        self.runs += 1;
        self.running = Some(caller);
        self.is_leaving |= event.is_leaving() || *event == Event::Removed;
        if self.problem().is_none() {
            self.retries.clear();
        }
        let is_retry = matches!(event, Event::Woken(WakeReason::Retry | WakeReason::UnfinishedWork));
        self.last_retried = if is_retry { self.problem().map(str::to_owned) } else { None };
        if let Some(kind) = &self.last_retried {
            *self.retries.entry(kind.clone()).or_default() += 1;
        }
        if caller == Caller::Waker {
            self.last_woken_run = self.runs;
            self.last_attempt_s = uptime_s;
        } else {
            self.retries.remove(UNFINISHED);
        }
    }

    /// The run in progress has gone through the runbook.
    pub fn add_full_run(&mut self, run: FullRun, uptime_s: u64) {
        self.interrupted = None;
        self.is_leaving |= run.is_leaving;
        self.etcd = if run.is_etcd_stopped { EtcdHistory::LeftStopped } else { EtcdHistory::Running };
        // Woken runs that alternate between two problems must not renew each other's retries.
        let keeps_others = self.running == Some(Caller::Waker) && run.problem.is_some();
        // This run can still fail, and must then have used one of its retries.
        let counted = [run.problem.as_ref(), self.last_retried.as_ref()];
        self.retries.retain(|kind, _| counted.contains(&Some(kind)) || (keeps_others && kind != UNFINISHED));
        self.last_attempt_s = uptime_s;
        self.last_full_run = Some(run);
    }

    /// The run in progress ends.
    pub fn end(&mut self, has_succeeded: bool) {
        match self.running.take() {
            Some(Caller::Hook) => self.has_last_hook_succeeded = has_succeeded,
            Some(caller) if !has_succeeded => self.notice_interruption(caller),
            Some(_) | None => {}
        }
    }

    /// An action or a woken run has not finished its work.
    pub fn notice_interruption(&mut self, caller: Caller) {
        if caller == Caller::Bystander {
            self.interrupted.get_or_insert(caller);
            return;
        }
        self.interrupted = Some(caller);
        self.etcd = EtcdHistory::LeftStopped;
    }

    /// Juju has reported a failure of the woken run that was requested after this many runs. It counts only if that run
    /// has begun, and is still the last one.
    pub fn notice_failed_waking(&mut self, runs_before: u64) {
        if self.runs > runs_before && self.last_woken_run == self.runs {
            self.notice_interruption(Caller::Waker);
        }
    }

    /// Juju has said that this unit is being removed, before any hook did.
    pub fn notice_removal(&mut self) {
        self.is_leaving = true;
    }

    /// Follows etcd's process between runs.
    pub fn notice_etcd(&mut self, process: EtcdProcess) {
        self.etcd = match (self.etcd, process) {
            (EtcdHistory::Running, EtcdProcess::Stopped) => EtcdHistory::StoppedByHand,
            (EtcdHistory::StoppedByHand, EtcdProcess::Running { up_s: ..RUNNING_AGAIN_S }) => {
                EtcdHistory::StoppedByHand
            }
            (_, EtcdProcess::Running { .. }) => EtcdHistory::Running,
            (unchanged, EtcdProcess::Stopped) => unchanged,
        };
    }

    /// The guard that follows from this record. The machine itself shows the others.
    pub fn guard(&self) -> Option<Guard> {
        if !self.has_last_hook_succeeded {
            return Some(Guard::FailedHook);
        }
        if self.is_leaving {
            return Some(Guard::Leaving);
        }
        (self.etcd == EtcdHistory::StoppedByHand).then_some(Guard::StoppedByHand)
    }

    /// The reason to repeat or finish an earlier run, if that is due.
    pub(super) fn due_repetition(&self, uptime_s: u64) -> Option<WakeReason> {
        if self.interrupted == Some(Caller::Operator) {
            return Some(WakeReason::KilledAction);
        }
        let kind = self.problem()?;
        let retries = self.retries.get(kind).copied().unwrap_or_default();
        if retries >= RETRIES_MAX {
            return None;
        }
        let is_unfinished = kind == UNFINISHED || self.is_interrupted();
        let wait_s = if is_unfinished && retries == 0 { 0 } else { FIRST_RETRY_S << retries };
        if uptime_s < self.last_attempt_s + wait_s {
            return None;
        }
        Some(if is_unfinished { WakeReason::UnfinishedWork } else { WakeReason::Retry })
    }

    /// Whether an action or a woken run was killed or has failed since the last full run.
    pub(super) fn is_interrupted(&self) -> bool {
        self.interrupted.is_some()
    }

    /// The kind of problem for which the next retry counts. An interrupted retry has used one of its problem's retries.
    fn problem(&self) -> Option<&str> {
        if self.is_interrupted() {
            return Some(self.last_retried.as_deref().unwrap_or(UNFINISHED));
        }
        self.last_full_run.as_ref()?.problem.as_deref()
    }
}
