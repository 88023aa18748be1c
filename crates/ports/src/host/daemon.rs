//! A service that runs this very program. It runs a copy, since a refresh rewrites the charm's directory and the
//! removal of the unit deletes it.

use std::fs::{self, File};
use std::path::Path;

use anyhow::{Context as _, Result};

use super::{Active, Service, directory, files, record, sandbox};
use crate::clock;

const OWN_PROGRAM: &str = "/proc/self/exe";

/// One such service.
#[derive(Debug, Clone, Copy)]
pub struct Daemon {
    /// Its name in systemd.
    pub name: &'static str,
    /// Its directory, which has the copy. While that is there, the service counts as present.
    pub home: &'static str,
}

/// What is there of it. Whatever cannot be read counts as outdated.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DaemonState {
    /// Its program is a copy of the one that runs now. It runs, or systemd is about to start it again; and it
    /// starts at boot.
    pub is_set_up: bool,
    /// For how long it has been running without a failure, in seconds.
    pub up_s: Option<u64>,
}

impl Daemon {
    /// The service as systemd knows it.
    pub fn service(self) -> Service {
        Service::new(self.name)
    }

    /// The path of its copy.
    pub fn program(self) -> String {
        format!("{}/dispatch", self.home)
    }

    /// Whether its program is a copy of this file. One that cannot be read has no copy.
    pub fn is_copy_of(self, original: &Path) -> bool {
        let stamp = |path: &Path| fs::metadata(path).and_then(|file| Ok((file.len(), file.modified()?))).ok();
        stamp(Path::new(&self.program())).is_some_and(|copy| stamp(original) == Some(copy))
    }

    /// Without the service this costs a single system call.
    pub async fn state(self) -> Result<Option<DaemonState>> {
        if !record::exists(self.home)? {
            return Ok(None);
        }
        let is_current = self.is_copy_of(Path::new(OWN_PROGRAM));
        let state = self.service().state().await.ok();
        let up =
            state.filter(|it| matches!(it.active, Active::Active | Active::Activating) || it.job.is_some());
        Ok(Some(DaemonState {
            is_set_up: is_current && up.as_ref().is_some_and(|state| state.enabled),
            up_s: up.filter(|state| state.restarts == 0).map(|state| match state.active {
                Active::Active => clock::monotonic_us().saturating_sub(state.active_since_us) / 1_000_000,
                _ => 0,
            }),
        }))
    }

    /// Starts it with this unit file, in place of one that runs, once `prepare` has written what it needs. Its
    /// sandbox, if it has one, is tried with the unit file `trial`. It is stopped first and started last, so a run that is killed
    /// in between leaves it stopped, and the next one repeats everything.
    pub async fn start(
        self,
        unit: &str,
        trial: Option<&str>,
        prepare: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        let service = self.service();
        service.stop().await?;
        files::make_dir(self.home, 0o700).with_context(|| format!("cannot create {}", self.home))?;
        service.install(unit)?;
        self.copy_program().with_context(|| format!("cannot write {}", self.program()))?;
        prepare()?;
        match trial {
            Some(trial) => sandbox::fit(&service, trial).await?,
            None => service.daemon_reload().await?,
        }
        service.bring_up().await
    }

    /// The copy keeps the time of its original, by which it is recognized.
    fn copy_program(self) -> std::io::Result<()> {
        let new = format!("{}.new", self.program());
        fs::copy(OWN_PROGRAM, &new)?;
        let file = File::open(&new)?;
        file.set_modified(fs::metadata(OWN_PROGRAM)?.modified()?)?;
        file.sync_all()?;
        fs::rename(new, self.program())
    }

    /// Removes it, with any directory to which it has written. Once it has stopped, `keep` saves what is to stay.
    pub async fn remove(self, output: Option<&str>, keep: impl FnOnce() -> Result<()>) -> Result<()> {
        self.service().disable_now().await?;
        keep()?;
        self.delete_files(output).await
    }

    /// Removes it without stopping it. The service itself calls this before it exits.
    pub async fn remove_while_running(self) -> Result<()> {
        self.service().disable().await?;
        self.delete_files(None).await
    }

    /// Its home goes last: while that is there, the next run repeats the removal.
    async fn delete_files(self, output: Option<&str>) -> Result<()> {
        let service = self.service();
        files::remove_if_exists(service.path()).context("cannot remove the unit file")?;
        service.remove_dropin(sandbox::DROP_IN)?;
        service.daemon_reload().await?;
        for directory in output.into_iter().chain([self.home]) {
            directory::remove_if_exists(directory).with_context(|| format!("cannot remove {directory}"))?;
        }
        Ok(())
    }
}
