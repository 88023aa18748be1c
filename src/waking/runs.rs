//! Keeps a unit's [`RunRecord`], and stops a woken run to which a guard applies.
//!
//! Every run holds a shared lock until its process ends. Whoever gets that lock exclusively knows that no run is in
//! progress, and so that a run which has not recorded its end was killed.

use std::fs::{File, TryLockError};
use std::os::unix::fs::OpenOptionsExt as _;

use anyhow::{Context as _, Result};
use etcd_charm_ports::host::record;
use etcd_charm_ports::juju::{Context, Tools, UnitName};
use etcd_charm_rules::event::Event;
use etcd_charm_rules::reason::Reason;
use etcd_charm_rules::waking::{Caller, EtcdProcess, FullRun, Guard, RunRecord};
use etcd_charm_rules::world::World;

use super::{machine_guard, now};
use crate::{actions, observe};

/// The file with one unit's record. It is in memory, so a full disk does not affect it.
#[derive(Debug)]
pub(super) struct RecordFile {
    path: String,
}

impl RecordFile {
    /// Units of other applications may run this charm on the same machine.
    pub fn of(unit: &UnitName) -> RecordFile {
        RecordFile { path: format!("/run/etcd-charm.runs.{}-{}", unit.application(), unit.number()) }
    }

    /// A record that cannot be read counts as the default one, which allows no woken run.
    pub fn read(&self) -> RunRecord {
        record::read(&self.path).ok().flatten().unwrap_or_default()
    }

    /// Changes the record and returns it, unless a run is in progress.
    pub fn update_between_runs(&self, change: impl FnOnce(&mut RunRecord)) -> Result<Option<RunRecord>> {
        let lock = self.lock_file()?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Ok(None),
            Err(TryLockError::Error(error)) => return Err(error).context("cannot lock the record of runs"),
        }
        Ok(Some(self.update(|record| {
            record.notice_kill();
            change(record);
        })))
    }

    /// If the change cannot be saved, the record is removed, because an outdated one may lack a guard.
    fn update(&self, change: impl FnOnce(&mut RunRecord)) -> RunRecord {
        let mut changed = self.read();
        change(&mut changed);
        if let Err(error) = record::write(&self.path, &changed) {
            let removed = record::remove(&self.path);
            tracing::warn!(?removed, "the unit will not be woken until its next hook: {error:#}");
            return RunRecord::default();
        }
        changed
    }

    fn lock_file(&self) -> Result<File> {
        let path = format!("{}.lock", self.path);
        let opened = File::options().create(true).append(true).mode(0o600).open(&path);
        opened.with_context(|| format!("cannot open {path}"))
    }

    /// The service holds the lock only while it updates the record.
    fn lock_for_run(&self) -> Result<File> {
        let lock = self.lock_file()?;
        lock.lock_shared().context("cannot lock the record of runs")?;
        Ok(lock)
    }
}

/// A run of the charm that has recorded its beginning.
#[derive(Debug)]
pub struct Run {
    file: RecordFile,
    /// Hooks and actions also work without the lock, which the service then cannot get either.
    _lock: Option<File>,
}

impl Run {
    /// Records that a run begins; `None` if it is a woken run that must end at once.
    ///
    /// # Errors
    /// Only for a woken run, if it cannot tell whether a guard applies.
    pub async fn begin(context: &Context, event: &Event, tools: &Tools) -> Result<Option<Run>> {
        let file = RecordFile::of(&context.unit);
        let lock = file.lock_for_run().inspect_err(|error| tracing::debug!("{error:#}")).ok();
        let caller = match event {
            Event::Woken(_) => Caller::Waker,
            Event::Action(name) if actions::may_change_unit(name) => Caller::Operator,
            Event::Action(_) => Caller::Bystander,
            _ if context.is_exec => Caller::Operator,
            _ => Caller::Hook,
        };
        if caller == Caller::Waker
            && let Some(guard) = guard(&file, &context.unit, tools).await?
        {
            tracing::info!("Skipped a woken run, because {guard}");
            return Ok(None);
        }
        file.update(|record| {
            record.notice_kill();
            record.begin(caller, event, now().uptime_s);
            context.juju.exec_program().clone_into(&mut record.exec_program);
        });
        Ok(Some(Run { file, _lock: lock }))
    }

    /// Records that the run ends.
    pub fn end(self, has_succeeded: bool) {
        self.file.update(|record| record.end(has_succeeded));
    }
}

/// Juju runs a woken run before the hooks that it has queued, so none of them may have said yet that the unit is leaving.
async fn guard(file: &RecordFile, unit: &UnitName, tools: &Tools) -> Result<Option<Guard>> {
    if let Some(guard) = machine_guard().await? {
        return Ok(Some(guard));
    }
    let is_dying = observe::is_dying(unit, tools).await;
    let host = observe::machine().await?;
    let record = file.update(|record| {
        record.notice_kill();
        record.notice_etcd(EtcdProcess::of(&host));
        if is_dying {
            record.notice_removal();
        }
    });
    let has_service = host.daemons.waker.is_some_and(|service| service.is_set_up);
    Ok(record.guard().or((!has_service).then_some(Guard::ServiceStopped)))
}

/// Records that an action has failed, if it has left work that only a hook finishes.
pub(crate) async fn record_failed_action(unit: &UnitName) {
    if observe::machine().await.is_ok_and(|host| host.half_done().is_some()) {
        RecordFile::of(unit).update(|record| record.notice_interruption(Caller::Operator));
    }
}

/// Records what a run has seen at the end of the runbook, whatever its status.
pub(crate) fn record_full_run(world: &World, reason: &Reason) {
    let run = FullRun::of(world, reason);
    RecordFile::of(&world.unit).update(|record| record.add_full_run(run, now().uptime_s));
}
