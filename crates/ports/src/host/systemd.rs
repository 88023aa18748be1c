//! One systemd service on this machine. Its state comes from the `key=value` properties of `systemctl show`;
//! text meant for people is never parsed.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};

use super::files::{self, Written};
use super::journal_tail::JournalTail;
use super::record;
use crate::process::{ProcessError, Run};

/// Stopping may take `TimeoutStopSec` (30 s for snaps, 90 s by default) before systemd kills the service, and
/// starting just as long.
const TIMEOUT: Duration = Duration::from_secs(200);
/// The directory for an administrator's units and drop-ins.
const UNITS: &str = "/etc/systemd/system";
const PROPERTIES: &str =
    "LoadState,ActiveState,ActiveEnterTimestampMonotonic,MainPID,NRestarts,Result,UnitFileState,Job";

/// Whether systemd has loaded the unit's file.
#[derive(Debug, Clone, PartialEq, Eq, strum::EnumString)]
#[strum(serialize_all = "kebab-case")]
pub enum Load {
    /// Yes.
    Loaded,
    /// There is no such file.
    NotFound,
    /// An administrator has masked it.
    Masked,
    /// Another state, such as `bad-setting` or `error`.
    #[strum(default)]
    Other(String),
}

/// What the service is doing.
#[derive(Debug, Clone, PartialEq, Eq, strum::EnumString)]
#[strum(serialize_all = "kebab-case")]
pub enum Active {
    /// Running.
    Active,
    /// Running and reloading its configuration.
    Reloading,
    /// Starting, or waiting between two automatic restarts.
    Activating,
    /// Stopping.
    Deactivating,
    /// Not running.
    Inactive,
    /// Not running: it failed and systemd has given up.
    Failed,
    /// Another word.
    #[strum(default)]
    Other(String),
}

/// A service as systemd sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceState {
    /// Whether there is a unit file.
    pub load: Load,
    /// What it does.
    pub active: Active,
    /// When it last came up, in µs of systemd's monotonic clock; 0 if never, as far as systemd remembers.
    pub active_since_us: u64,
    /// The main process, while it runs.
    pub main_pid: Option<u32>,
    /// Automatic restarts since it was last started explicitly.
    pub restarts: u32,
    /// Why it ended: `success`, `exit-code`, `start-limit-hit`, `timeout`, …
    pub result: String,
    /// Whether it starts at boot.
    pub enabled: bool,
    /// The number of a pending job, such as a start that waits for a mount.
    pub job: Option<u32>,
}

impl ServiceState {
    /// Nothing of it is running or about to start.
    fn is_at_rest(&self) -> bool {
        matches!(self.active, Active::Inactive | Active::Failed) && self.job.is_none()
    }
}

/// A service by its unit's name.
#[derive(Debug, Clone)]
pub struct Service {
    unit: String,
    units: PathBuf,
    program: OsString,
}

impl Service {
    /// `name` is a service's, with or without `.service`, or that of a `.mount` or `.path` unit.
    pub fn new(name: &str) -> Service {
        let is_whole = [".service", ".mount", ".path"].iter().any(|kind| name.ends_with(kind));
        let unit = if is_whole { name.to_owned() } else { format!("{name}.service") };
        Service { unit, units: PathBuf::from(UNITS), program: "systemctl".into() }
    }

    /// The unit's full name.
    pub fn unit(&self) -> &str {
        &self.unit
    }

    /// Its current state; a unit that does not exist has one too.
    pub async fn state(&self) -> Result<ServiceState> {
        let property = format!("--property={PROPERTIES}");
        let run = self.systemctl().args(["show", &property, "--", &self.unit]);
        let output = run.output().await.with_context(|| self.cannot("inspect"))?;
        parse_state(&self.unit, &output.text())
    }

    /// Starts it and waits until it runs or, if the unit reports readiness, until it is ready.
    pub async fn start(&self) -> Result<()> {
        self.tell("start", &[]).await
    }

    /// Enables and starts it, whatever state it is in. Does not wait for the start: a member without quorum
    /// may take very long to report readiness. A running service is left alone.
    pub async fn bring_up(&self) -> Result<()> {
        self.reset_failed().await?;
        self.enable().await?;
        self.tell("start", &["--no-block"]).await
    }

    /// Stops it and waits until it has ended. If systemd does not know the unit, nothing is running.
    pub async fn stop(&self) -> Result<()> {
        self.bring_about("stop", &[], ServiceState::is_at_rest).await
    }

    /// Stops it if it is running, then starts it.
    pub async fn restart(&self) -> Result<()> {
        self.tell("restart", &[]).await
    }

    /// Enables it at boot.
    pub async fn enable(&self) -> Result<()> {
        self.tell("enable", &[]).await
    }

    /// Keeps it from starting at boot. A running service is left alone.
    pub async fn disable(&self) -> Result<()> {
        self.bring_about("disable", &[], |state| !state.enabled).await
    }

    /// Stops and disables it. Does nothing if there is no unit file.
    pub async fn disable_now(&self) -> Result<()> {
        self.bring_about("disable", &["--now"], |state| !state.enabled && state.is_at_rest()).await
    }

    /// Clears failures and the count of recent starts: otherwise a service that has hit its start limit
    /// cannot be started again. systemd unloads a unit that is stopped and not referenced, and then refuses
    /// this, but there is nothing left to clear.
    pub async fn reset_failed(&self) -> Result<()> {
        self.bring_about("reset-failed", &[], |state| state.active != Active::Failed).await
    }

    /// Makes systemd reload all unit files and drop-ins, without restarting anything.
    pub async fn daemon_reload(&self) -> Result<()> {
        self.systemctl().arg("daemon-reload").output().await.map(drop).context("cannot reload systemd")
    }

    /// The path of its unit file, if the charm installs that.
    pub fn path(&self) -> PathBuf {
        self.units.join(&self.unit)
    }

    /// Writes its unit file, which takes effect after [`Service::daemon_reload`].
    pub fn install(&self, text: &str) -> Result<()> {
        record::write_file(self.path(), text, 0o644)
    }

    /// The path of a drop-in with this name.
    pub fn dropin_path(&self, name: &str) -> PathBuf {
        self.units.join(format!("{}.d", self.unit)).join(format!("{name}.conf"))
    }

    /// Writes a drop-in, which takes effect after [`Service::daemon_reload`].
    pub fn write_dropin(&self, name: &str, text: &str) -> std::io::Result<Written> {
        let path = self.dropin_path(name);
        if let Some(directory) = path.parent() {
            files::make_dir(directory, 0o755)?;
        }
        files::write_atomic(path, text.as_bytes(), 0o644)
    }

    /// Removes a drop-in if it exists, which takes effect after [`Service::daemon_reload`].
    pub fn remove_dropin(&self, name: &str) -> std::io::Result<()> {
        files::remove_if_exists(self.dropin_path(name))
    }

    /// Gives it the same drop-in as `other` has, or none if that has none.
    pub fn copy_dropin(&self, name: &str, other: &Service) -> std::io::Result<()> {
        match files::text(other.dropin_path(name))? {
            Some(text) => self.write_dropin(name, &text).map(drop),
            None => self.remove_dropin(name),
        }
    }

    /// The last lines of its log that `filter` keeps, at most 800 bytes each on average. The filter removes what must
    /// not leave the unit. It gets the lines before they are counted or cut, so that noise displaces nothing.
    pub async fn journal_tail(&self, lines: usize, filter: fn(&str) -> String) -> Result<String> {
        let mut tail = JournalTail::new(lines, filter);
        let args = ["-u", &self.unit, "--reverse", "--no-pager", "-o", "cat"];
        let ended = Run::new("journalctl").args(args).stream(&mut tail).await;
        // A complete tail closes the pipe, which makes journalctl fail.
        if !tail.is_complete() {
            let output = ended.with_context(|| self.cannot("read the log of"))?;
            ensure!(output.code == Some(0), "{}: {}", self.cannot("read the log of"), output.stderr.trim());
        }
        Ok(tail.into_text())
    }

    /// Up to 5000 lines of its log that follow the place in the file `cursor`, which is then updated. Without that
    /// file they are the last ones.
    pub async fn journal_since(&self, cursor: &Path) -> Result<Vec<u8>> {
        let flag = format!("--cursor-file={}", cursor.display());
        let args = ["-u", &self.unit, "-n", "5000", "--no-pager", "-o", "cat", &flag];
        let output = Run::new("journalctl").args(args).output().await;
        // journalctl never gets past a damaged cursor, so the next call starts without one.
        if matches!(&output, Err(ProcessError::Failed { stderr, .. }) if stderr.contains("seek to cursor")) {
            files::remove_if_exists(cursor)?;
        }
        Ok(output.with_context(|| self.cannot("read the log of"))?.stdout)
    }

    /// Succeeds if the unit is already in the wanted state: systemd refuses some verbs for units that it has
    /// not loaded, and its exit codes do not distinguish this from other errors.
    async fn bring_about(
        &self,
        verb: &str,
        flags: &[&str],
        is_so: impl Fn(&ServiceState) -> bool,
    ) -> Result<()> {
        let Err(refused) = self.tell(verb, flags).await else { return Ok(()) };
        match self.state().await {
            Ok(state) if is_so(&state) => {
                tracing::debug!(
                    unit = self.unit,
                    verb,
                    "systemd refused the request, but the service is already in the requested state"
                );
                Ok(())
            }
            _ => Err(refused),
        }
    }

    async fn tell(&self, verb: &str, flags: &[&str]) -> Result<()> {
        let run = self.systemctl().arg(verb).args(flags).args(["--", &self.unit]);
        run.output().await.map(drop).with_context(|| self.cannot(verb))
    }

    fn systemctl(&self) -> Run {
        Run::new(&self.program).env("LC_ALL", "C.UTF-8").timeout(TIMEOUT)
    }

    fn cannot(&self, verb: &str) -> String {
        format!("cannot {verb} service {}", self.unit)
    }
}

/// Whether the machine is shutting down.
pub async fn is_shutting_down() -> Result<bool> {
    // Every state except `running` has an exit code other than 0.
    let state = Run::new("systemctl").arg("is-system-running").status().await;
    Ok(state.context("cannot ask systemd for the machine's state")?.text().trim() == "stopping")
}

fn parse_state(unit: &str, text: &str) -> Result<ServiceState> {
    let properties: BTreeMap<&str, &str> = text.lines().filter_map(|line| line.split_once('=')).collect();
    let unreadable =
        |property: &str, value: &str| anyhow!("cannot read property {property} of service {unit}: `{value}`");
    let word = |property| properties.get(property).copied().ok_or_else(|| unreadable(property, ""));
    // On some versions numbers are empty for units that were never loaded, and for units without a job.
    let number = |property| match word(property)? {
        "" => Ok(0_u64),
        value => value.parse().map_err(|_| unreadable(property, value)),
    };
    // Older versions may omit a property without a value.
    let job = properties.get("Job").map_or(Ok(0), |_| number("Job"))?;
    let small = |property| number(property).map(|value| u32::try_from(value).unwrap_or(u32::MAX));
    Ok(ServiceState {
        load: word("LoadState")?.into(),
        active: word("ActiveState")?.into(),
        active_since_us: number("ActiveEnterTimestampMonotonic")?,
        main_pid: Some(small("MainPID")?).filter(|pid| *pid != 0),
        // Available since systemd 235, which Ubuntu 18.04 has.
        restarts: small("NRestarts")?,
        result: word("Result")?.to_owned(),
        enabled: word("UnitFileState")?.starts_with("enabled"),
        job: u32::try_from(job).ok().filter(|job| *job != 0),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The output of `systemctl show -p …` in systemd 252.
    const RUNNING: &str = "Result=success\nNRestarts=2\nMainPID=4711\nLoadState=loaded\nActiveState=active\n\
                           UnitFileState=enabled\nActiveEnterTimestampMonotonic=4500123\nJob=\n";
    const ABSENT: &str = "Result=success\nNRestarts=0\nMainPID=0\nLoadState=not-found\nActiveState=inactive\n\
                          UnitFileState=\nActiveEnterTimestampMonotonic=0\nJob=\n";
    const GIVEN_UP: &str = "Result=start-limit-hit\nNRestarts=5\nMainPID=0\nLoadState=loaded\nActiveState=failed\n\
                            UnitFileState=disabled\nActiveEnterTimestampMonotonic=4500123\nJob=\n";

    #[test]
    fn running_missing_and_failed_services_are_distinguished() {
        let running = parse_state("a.service", RUNNING).unwrap();
        assert_eq!(
            (running.active, running.active_since_us, running.restarts),
            (Active::Active, 4_500_123, 2)
        );
        assert!(running.enabled && running.main_pid == Some(4711));
        let absent = parse_state("a.service", ABSENT).unwrap();
        assert_eq!((&absent.load, &absent.active, absent.job), (&Load::NotFound, &Active::Inactive, None));
        assert!(absent.is_at_rest());
        assert_eq!(parse_state("a.service", &ABSENT.replace("Job=\n", "")).unwrap(), absent);
        let given_up = parse_state("a.service", GIVEN_UP).unwrap();
        assert_eq!((given_up.active, given_up.result.as_str()), (Active::Failed, "start-limit-hit"));
        assert!(!given_up.enabled);
        let queued = parse_state("a.service", &ABSENT.replace("Job=", "Job=812")).unwrap();
        assert_eq!((queued.job, queued.is_at_rest()), (Some(812), false));
    }

    /// A service whose systemd refuses every verb except `show`, which gives this answer.
    fn refused(home: &tempfile::TempDir, shown: &str) -> Service {
        let program = home.path().join("systemctl");
        let script = format!(
            "#!/bin/sh\n[ \"$1\" = show ] && {{ printf '%s' '{shown}'; exit; }}\necho \"Failed to $1\" >&2; exit 1\n"
        );
        // Written by another process: a file that a forking test may hold open for writing cannot be
        // executed.
        let written = std::process::Command::new("sh")
            .args(["-c", "printf %s \"$1\" > \"$0\" && chmod 755 \"$0\""])
            .args([program.as_os_str(), script.as_ref()])
            .status();
        assert!(written.unwrap().success());
        Service { program: program.into(), ..Service::new("a") }
    }

    /// systemd 252: `reset-failed` for a unit that is not loaded, `stop` and `disable` for one without a
    /// file.
    #[tokio::test]
    async fn an_already_reached_state_is_not_a_failure() {
        let home = tempfile::tempdir().unwrap();
        let stopped = RUNNING.replace("=active", "=inactive").replace("enabled", "disabled");
        for shown in [stopped.as_str(), ABSENT] {
            let service = refused(&home, shown);
            service.reset_failed().await.unwrap();
            service.stop().await.unwrap();
            service.disable_now().await.unwrap();
            assert!(service.start().await.is_err(), "a start must have an effect");
        }
        let service = refused(&home, GIVEN_UP);
        let error = service.reset_failed().await.unwrap_err();
        assert_eq!(error.to_string(), "cannot reset-failed service a.service");
        let service = refused(&home, RUNNING);
        assert!(service.stop().await.is_err() && service.disable_now().await.is_err());
        let service = refused(&home, &ABSENT.replace("Job=", "Job=7"));
        assert!(service.stop().await.is_err(), "it is about to start");
    }

    #[test]
    fn an_answer_without_a_property_is_not_a_state() {
        let error = parse_state("a.service", "LoadState=loaded\n").unwrap_err();
        assert_eq!(error.to_string(), "cannot read property ActiveState of service a.service: ``");
    }

    /// The other service has lost its storage since the first copy.
    #[test]
    fn a_copied_drop_in_follows_the_state_of_the_original() {
        let home = tempfile::tempdir().unwrap();
        let service = |name: &str| Service { units: home.path().to_owned(), ..Service::new(name) };
        let (old, new) = (service("snap.etcd.etcd"), service("etcd-release"));
        old.write_dropin("storage", "[Unit]\n").unwrap();
        new.copy_dropin("storage", &old).unwrap();
        assert_eq!(std::fs::read_to_string(new.dropin_path("storage")).unwrap(), "[Unit]\n");
        old.remove_dropin("storage").unwrap();
        new.copy_dropin("storage", &old).unwrap();
        assert!(!new.dropin_path("storage").exists());
    }

    #[test]
    fn drop_ins_are_written_once_to_the_right_place() {
        let home = tempfile::tempdir().unwrap();
        let service = Service { units: home.path().to_owned(), ..Service::new("snap.etcd.etcd") };
        assert_eq!(service.write_dropin("charm", "[Service]\n").unwrap(), Written::Changed);
        assert_eq!(service.write_dropin("charm", "[Service]\n").unwrap(), Written::Same);
        assert!(home.path().join("snap.etcd.etcd.service.d/charm.conf").is_file());
        service.remove_dropin("charm").unwrap();
        assert!(!service.dropin_path("charm").exists());
        let path = Service::new("a.service").dropin_path("b");
        assert_eq!(path, PathBuf::from("/etc/systemd/system/a.service.d/b.conf"));
    }
}
