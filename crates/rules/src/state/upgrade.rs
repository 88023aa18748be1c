//! The mark of an etcd that is being replaced: written before anything is changed, removed when the
//! replacement is complete. Invariant: if a run is killed in between, the next one has what it needs to
//! continue or roll back.

use anyhow::{Result, ensure};
use etcd_charm_ports::host::Installed;
use etcd_charm_ports::juju::one_line;
use serde::{Deserialize, Serialize};

use super::StateFile;
use super::installation::{Installation, InstallationName};

/// What is being replaced.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Change {
    /// One etcd by another from the same kind of source.
    #[default]
    Etcd,
    /// The snap by a release. The snap stays installed until the release serves.
    SnapByRelease,
    /// Nothing: the snap is removed, since a release has replaced it.
    RemoveSnap,
}

/// An unfinished replacement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingUpgrade {
    /// What is being replaced.
    #[serde(default)]
    pub change: Change,
    /// What is being installed.
    #[serde(rename = "channel")]
    pub target: InstallationName,
    /// What was installed before; for a release its checksum takes the place of the revision.
    pub old: Installed,
    /// The channel that the snap followed before, if snapd reported it.
    pub followed: Option<String>,
    /// Why it is being rolled back, if it is. From then on the new etcd is not started again.
    #[serde(default)]
    pub back: Option<String>,
}

impl PendingUpgrade {
    /// A replacement that is about to start.
    pub fn new(target: &Installation, old: Installed, followed: Option<String>) -> PendingUpgrade {
        PendingUpgrade { change: Change::Etcd, target: target.name(), old, followed, back: None }
    }

    /// The mark on this machine; `None` if no replacement is in progress.
    #[expect(clippy::disallowed_methods, reason = "does I/O")]
    pub fn read() -> Result<Option<PendingUpgrade>> {
        let pending: Option<PendingUpgrade> = StateFile::Upgrade.record()?;
        pending.as_ref().map_or(Ok(()), PendingUpgrade::check)?;
        Ok(pending)
    }

    /// Checks that the previous installation has a revision and a version, since both are used in paths.
    pub fn check(&self) -> Result<()> {
        let Installed { revision, version } = &self.old;
        let is_revision = revision.bytes().all(|byte| byte.is_ascii_alphanumeric());
        let is_version =
            version.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".+~-:_".contains(&byte));
        let is_name = |text: &str| !text.is_empty() && !text.starts_with('.');
        ensure!(
            is_revision && is_version && is_name(revision) && is_name(version),
            "there is no etcd {version:?} with revision {revision:?}"
        );
        Ok(())
    }

    /// Saves it durably.
    #[expect(clippy::disallowed_methods, reason = "does I/O")]
    pub fn write(&self) -> Result<()> {
        StateFile::Upgrade.write_record(self)
    }

    /// The replacement is complete, or was rolled back.
    #[expect(clippy::disallowed_methods, reason = "does I/O")]
    pub fn remove() -> Result<()> {
        StateFile::Upgrade.remove()
    }
}

/// Bytes kept of a server's last log message.
const REASON_BYTES: usize = 1000;

/// A replacement that has failed, and that the charm does not try again on its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefusedUpgrade {
    /// What was to be installed.
    pub target: InstallationName,
    /// Why it failed.
    pub why: String,
}

impl RefusedUpgrade {
    /// From the file's text: the target on the first line, then why. An incomplete file matches no target.
    pub fn parse(text: &str) -> RefusedUpgrade {
        let (target, why) = text.split_once('\n').unwrap_or_default();
        RefusedUpgrade { target: InstallationName(target.to_owned()), why: why.trim_end().to_owned() }
    }

    /// The mark on this machine, if there is one.
    #[expect(clippy::disallowed_methods, reason = "does I/O")]
    pub fn read() -> Result<Option<RefusedUpgrade>> {
        Ok(StateFile::UpgradeRefused.text()?.as_deref().map(RefusedUpgrade::parse))
    }

    /// Remembers a failure in place of any earlier one.
    #[expect(clippy::disallowed_methods, reason = "does I/O")]
    pub fn record(target: &InstallationName, why: &str) -> Result<()> {
        StateFile::UpgradeRefused.write_text(&format!("{target}\n{}\n", one_line(why, REASON_BYTES)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_installation_record_cannot_contain_a_path() {
        let check = |revision: &str, version: &str| {
            let old = Installed { revision: revision.into(), version: version.into() };
            PendingUpgrade::new(&Installation::Channel("3.5/stable".parse().unwrap()), old, None)
                .check()
                .is_ok()
        };
        assert!(check("230", "3.4.23") && check("x1", "3.5.16+git1") && check("0123456789ab", "3.5.16-rc.0"));
        assert!(!check("", "3.4.23") && !check("../etc", "3.4.23") && !check("230", "../3.4"));
        assert!(!check("230", "") && !check("230", "..") && !check("230", "a/b"));
    }
}
