//! One snap on this machine. What is installed is read from snapd's own files, which is cheap and does not
//! need its daemon; changes go through the `snap` command, whose errors are distinguished by their messages.

mod channels;
mod revisions;
mod settings;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::files;
use crate::process::{Output, ProcessError, Run};

pub use channels::Offer;
pub use revisions::{InactiveRevision, inactive_revisions};

/// A change includes downloads and copying the snap's data; slow networks and large databases need time.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(20 * 60);
/// How long a change waits for another one to finish, or for snapd to return from its own refresh.
const BUSY_PATIENCE: Duration = Duration::from_secs(120);
/// First pause between two attempts; doubled each time, up to 10 s.
const BUSY_PAUSE: Duration = Duration::from_millis(500);

/// Why a snap could not be read or changed, most often in snapd's own words.
#[derive(Debug, thiserror::Error)]
pub enum SnapError {
    /// The snap store does not answer: there is no network, a proxy is missing, or no connection is intended.
    #[error("cannot reach the snap store: {0}")]
    StoreUnreachable(String),
    /// The store has no such snap in that channel for this machine. The message may name existing channels.
    #[error("cannot find that snap or channel in the snap store: {0}")]
    ChannelNotFound(String),
    /// Another snap has to be installed first, and snapd could not fetch it.
    #[error(
        "snapd needs the {name} snap, which is not installed on this machine, and cannot download it \
         ({cause})"
    )]
    Lacks {
        /// A base, or `snapd`.
        name: String,
        /// Why the store did not provide it.
        cause: String,
    },
    /// The snap with this name is not on this machine.
    #[error("cannot use snap {0}: it is not installed")]
    NotInstalled(String),
    /// It is installed but cannot be read yet: right after a boot it may not be mounted.
    #[error("the {name} snap (revision {revision}) is not mounted")]
    NotMounted {
        /// The snap.
        name: String,
        /// The revision in use.
        revision: String,
    },
    /// Revisions of the snap with this name exist but none is in use: snapd is changing it, or somebody has
    /// disabled it.
    #[error("no revision of the {0} snap is in use")]
    NotInUse(String),
    /// Another change was still running after two minutes, or snapd did not return.
    #[error("cannot change the snap while snapd is busy: {0}")]
    Busy(String),
    /// This snapd is too old for the request.
    #[error("this version of snapd does not support the operation: {0}")]
    Unsupported(String),
    /// snapd's files exist but cannot be parsed: the snap, which file, and why.
    #[error("cannot read the installed snap {0}")]
    Unreadable(String),
    /// The snap was to be disabled, and is disabled already.
    #[error("the snap is already disabled")]
    AlreadyDisabled,
    /// There are no changes, or no options.
    #[error("snapd has nothing to list")]
    NothingToList,
    /// Anything else.
    #[error("cannot change the snap: {0}")]
    Other(String),
    /// The `snap` command did not finish.
    #[error("the snap command did not finish")]
    Process(#[source] ProcessError),
}

impl SnapError {
    /// Whether it may resolve itself in a moment.
    pub fn passes(&self) -> bool {
        matches!(self, SnapError::Busy { .. } | SnapError::NotMounted { .. } | SnapError::NotInUse { .. })
    }
}

/// An installed snap.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Installed {
    /// The store's revision number, or `x1`, `x2`, … for one installed from a file.
    pub revision: String,
    /// The version in the snap's own metadata.
    pub version: String,
}

impl Installed {
    /// Whether it was installed from a file, not from the store.
    pub fn is_from_file(&self) -> bool {
        self.revision.starts_with('x')
    }
}

/// A snap, by name.
#[derive(Debug, Clone)]
pub struct Snap {
    name: String,
    mounts: PathBuf,
    program: OsString,
    patience: Duration,
}

impl Snap {
    /// The snap with that name, installed or not.
    pub fn new(name: &str) -> Snap {
        Snap {
            name: name.to_owned(),
            mounts: PathBuf::from("/snap"),
            program: "snap".into(),
            patience: BUSY_PATIENCE,
        }
    }

    /// What is installed; `None` only if nothing is. Runs no program.
    pub fn installed(&self) -> Result<Option<Installed>, SnapError> {
        #[derive(Deserialize)]
        struct Meta {
            version: serde_json::Value,
        }
        let unreadable = |path: &Path, error: &dyn std::fmt::Display| {
            SnapError::Unreadable(format!("{}: {}: {error}", self.name, path.display()))
        };
        let home = self.mounts.join(&self.name);
        let link = home.join("current");
        let target = files::absent_is_none(std::fs::read_link(&link));
        let Some(target) = target.map_err(|error| unreadable(&link, &error))? else {
            // Each revision is mounted in its own directory.
            let is_revision = |name: &String| home.join(name).join("meta/snap.yaml").exists();
            let names = files::list(&home).map_err(|error| unreadable(&home, &error))?;
            let has_any = names.iter().any(is_revision);
            return if has_any { Err(SnapError::NotInUse(self.name.clone())) } else { Ok(None) };
        };
        let revision = target.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let path = link.join("meta/snap.yaml");
        let text = files::text(&path).map_err(|error| unreadable(&path, &error))?;
        let Some(text) = text else {
            return Err(SnapError::NotMounted { name: self.name.clone(), revision });
        };
        let meta: Meta = crate::yaml::from_str(&text).map_err(|error| unreadable(&path, &error))?;
        let version = match meta.version {
            serde_json::Value::String(text) => text,
            // A YAML reader takes unquoted versions such as 3.4 for numbers.
            number => number.to_string(),
        };
        Ok(Some(Installed { revision, version }))
    }

    /// Installs it from the store. Does nothing if it is installed, whatever its channel.
    pub async fn install(&self, channel: &str) -> Result<(), SnapError> {
        self.change(["install", &self.name, &format!("--channel={channel}")]).await
    }

    /// Installs it from an unsigned file. If it is installed already, this refreshes it and keeps its data.
    pub async fn install_file(&self, file: impl AsRef<Path>) -> Result<(), SnapError> {
        // With a bare file name, snapd would look for a snap of that name in the store.
        let file = std::path::absolute(file).map_err(|error| SnapError::Other(error.to_string()))?;
        self.change([OsString::from("install"), "--dangerous".into(), file.into()]).await
    }

    /// Switches it to a channel and installs its newest revision.
    pub async fn refresh(&self, channel: &str) -> Result<(), SnapError> {
        // In this case `snap` itself prints "not installed" but exits with 0.
        if self.installed()?.is_none() {
            return Err(SnapError::NotInstalled(self.name.clone()));
        }
        self.change(["refresh", &self.name, &format!("--channel={channel}")]).await
    }

    /// Reverts to the previous revision, with its data as it was then.
    pub async fn revert(&self) -> Result<(), SnapError> {
        self.change(["revert", &self.name]).await
    }

    /// Puts its revision back into use after a failed change has left none in use. snapd may still consider
    /// the snap enabled, and then refuses to enable it.
    pub async fn enable_again(&self) -> Result<(), SnapError> {
        match self.change(["disable", &self.name]).await {
            Err(SnapError::AlreadyDisabled) => {}
            disabled => disabled?,
        }
        self.change(["enable", &self.name]).await
    }

    /// Connects a plug to the system's slot with the same name.
    pub async fn connect(&self, plug: &str) -> Result<(), SnapError> {
        self.change(["connect", &format!("{}:{plug}", self.name)]).await
    }

    /// Removes it; `purge` also deletes the copy of its data that snapd otherwise keeps for a while. Does
    /// nothing if it is not installed.
    pub async fn remove(&self, purge: bool) -> Result<(), SnapError> {
        if self.installed()?.is_none() {
            return Ok(());
        }
        let flag = purge.then_some("--purge");
        self.change(["remove"].into_iter().chain(flag).chain([self.name.as_str()])).await
    }

    /// Removes a revision with its data. snapd refuses that for the revision in use.
    pub async fn remove_revision(&self, number: &str) -> Result<(), SnapError> {
        self.change(["remove", &self.name, &format!("--revision={number}")]).await
    }

    /// Gives snapd a file with signed assertions.
    pub async fn acknowledge(file: &Path) -> Result<(), SnapError> {
        Snap::new("system").change([OsString::from("ack"), file.into()]).await
    }

    /// Whether snapd is changing it right now, whoever asked for it, even if they are gone.
    pub async fn is_changing(&self) -> Result<bool, SnapError> {
        match self.output(self.command(["changes", &self.name])).await {
            // snapd forgets a change a day after its end, and old versions fail if there is nothing to list.
            Err(SnapError::NothingToList) => Ok(false),
            table => Ok(is_changing(&table?)),
        }
    }

    fn command(&self, args: impl IntoIterator<Item = impl AsRef<std::ffi::OsStr>>) -> Run {
        Run::new(&self.program).args(args).env("LC_ALL", "C.UTF-8")
    }

    /// What `snap` prints if it succeeds.
    async fn output(&self, run: Run) -> Result<String, SnapError> {
        let output = run.status().await.map_err(SnapError::Process)?;
        if output.code == Some(0) { Ok(output.text()) } else { Err(refusal(&self.name, words(&output))) }
    }

    /// Runs a change, and retries for up to two minutes while another change blocks it.
    async fn change(
        &self,
        args: impl IntoIterator<Item = impl AsRef<std::ffi::OsStr>>,
    ) -> Result<(), SnapError> {
        let run = self.command(args).timeout(CHANGE_TIMEOUT);
        let deadline = Instant::now() + self.patience;
        let mut pause = BUSY_PAUSE;
        loop {
            match self.output(run.clone()).await {
                Err(SnapError::Busy(message)) if Instant::now() + pause < deadline => {
                    tracing::info!(snap = self.name, message, "waiting for snapd");
                }
                done => return done.map(drop),
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(Duration::from_secs(10));
        }
    }
}

/// `snap changes`: a number, then the state of each change. "Wait" means that it waits for a reboot, and
/// "Hold" that it was abandoned.
fn is_changing(table: &str) -> bool {
    let at_work = |line: &str| {
        matches!(line.split_whitespace().nth(1), Some("Do" | "Doing" | "Undo" | "Undoing" | "Abort"))
    };
    table.lines().skip(1).any(at_work)
}

/// What `snap` printed, on one line: it wraps its messages to the width of a terminal.
fn words(output: &Output) -> String {
    let said = if output.stderr.trim().is_empty() { output.text() } else { output.stderr.clone() };
    let said = said.split_whitespace().collect::<Vec<_>>().join(" ");
    said.strip_prefix("error: ").unwrap_or(&said).to_owned()
}

/// snapd's errors, recognized by their messages, which have been stable for years. Only the daemon's own
/// socket offers a machine-readable form.
fn refusal(name: &str, message: String) -> SnapError {
    let says = |parts: &[&str]| parts.iter().any(|part| message.contains(part));
    if says(&[
        "change in progress",
        "changes in progress",
        "no other changes allowed",
        "too early for operation",
        "cannot communicate with server",
        "daemon is stopping",
        "daemon is restarting",
    ]) {
        SnapError::Busy(message)
    } else if let Some((name, cause)) = lacking(&message) {
        SnapError::Lacks { name: name.to_owned(), cause: cause.to_owned() }
    } else if says(&["is not installed", "not installed (see", "no matching snaps installed"]) {
        SnapError::NotInstalled(name.to_owned())
    } else if says(&["unknown flag", "unknown command"]) {
        SnapError::Unsupported(message)
    } else if says(&[
        "not available on",
        "not available as specified",
        "no snap revision available",
        "non-existing branch",
        "requested channel",
        "channel name has too many components",
    ]) || (message.starts_with("snap ") && message.ends_with("not found"))
    {
        SnapError::ChannelNotFound(message)
    } else if says(&[
        "unable to contact snap store",
        "persistent network error",
        "dial tcp",
        "no such host",
        "Temporary failure in name resolution",
        "proxyconnect",
        "Client.Timeout",
        "i/o timeout",
        "cannot query the store",
    ]) {
        SnapError::StoreUnreachable(message)
    } else if message.ends_with("already disabled") {
        SnapError::AlreadyDisabled
    } else if says(&["no changes found", "has no configuration"]) {
        SnapError::NothingToList
    } else {
        SnapError::Other(message)
    }
}

/// The snap and the cause in `… (cannot install snap base "core18": CAUSE)`. Source: `prereqError` in snapd.
fn lacking(message: &str) -> Option<(&str, &str)> {
    let beginnings = ["cannot install snap base \"", "cannot install system snap \""];
    let (_, rest) = beginnings.iter().find_map(|words| message.split_once(words))?;
    let (name, cause) = rest.split_once("\": ")?;
    Some((name, cause.strip_suffix(')').unwrap_or(cause)))
}

#[cfg(any(test, feature = "testing"))]
pub mod tests;
