//! The files themselves.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use etcd_charm_ports::host::{files, record};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The directory.
pub const HOME: &str = "/var/lib/etcd-charm";

/// Name of the directory for snapshots taken before upgrades, here and where earlier revisions kept it.
pub const BEFORE_UPGRADE: &str = "before-upgrade";

/// Where copies of earlier data are kept: snapd does not copy them, and etcd cannot reach them.
pub fn kept() -> String {
    format!("{HOME}/kept")
}

/// Where the snapshots taken before upgrades are.
pub fn before_upgrade() -> PathBuf {
    Path::new(HOME).join(BEFORE_UPGRADE)
}

/// Sets aside what an earlier unit on this machine has recorded about its own member and its etcd.
#[expect(clippy::disallowed_methods, reason = "does I/O")]
pub fn set_aside_earlier() -> Result<()> {
    set_aside_in(Path::new(HOME))
}

#[expect(clippy::disallowed_methods, reason = "does I/O")]
fn set_aside_in(home: &Path) -> Result<()> {
    let all = [
        StateFile::Recovery,
        StateFile::Restore,
        StateFile::Upgrade,
        StateFile::UpgradeRefused,
        StateFile::Dispensable,
        StateFile::ConfigChange,
        StateFile::Paused,
        StateFile::UbuntuUpgrade,
        StateFile::NoSpace,
        StateFile::BackupsStopped,
        StateFile::BuiltInStore,
        StateFile::Defragmentation,
    ];
    all.into_iter().try_for_each(|file| record::set_aside(&home.join(file.name()).display().to_string()))
}

/// A short-lived file.
#[expect(clippy::disallowed_methods, reason = "does I/O")]
pub fn scratch(name: &str) -> Result<PathBuf> {
    make_home()?;
    Ok(Path::new(HOME).join(name))
}

/// A remembered file. `docs/internals/stored-state.md` says why each is needed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum StateFile {
    /// Whose etcd this machine runs.
    Owner,
    /// When this unit's member was replaced because its data was damaged, and which member it was.
    #[strum(serialize = "healed.json")]
    Healed,
    /// What this unit's hooks have done about a NOSPACE alarm.
    #[strum(serialize = "nospace.json")]
    NoSpace,
    /// The last attempt to defragment this unit's member.
    #[strum(serialize = "defragmentation.json")]
    Defragmentation,
    /// This unit's member, once it has been removed while the unit is leaving.
    #[strum(serialize = "dispensable.json")]
    Dispensable,
    /// This unit's member has failed etcd's startup check, or a comparison has cleared that failure.
    #[strum(serialize = "startup-check.json")]
    StartupCheck,
    /// A quorum is being rebuilt from this unit's member.
    #[strum(serialize = "recovery.json")]
    Recovery,
    /// UUIDs of file systems that were mounted for etcd before this charm took over, one per line.
    AdoptedVolumes,
    /// Storage that was ever mounted here, one per line.
    UsedVolumes,
    /// The running server has not read its configuration yet: where it still answers.
    RestartDue,
    /// A change of etcd's configuration that the server has not accepted yet, and the file that last worked.
    #[strum(serialize = "config-change.json")]
    ConfigChange,
    /// The ports for metrics that other programs had when etcd was set up here, one per line.
    TakenPorts,
    /// A run of this unit has taken the restart lock and not released it yet.
    RestartLock,
    /// This unit's member is paused: empty, or the machine's id during an upgrade of Ubuntu.
    /// `templates/restart.conf` names this file too.
    Paused,
    /// Juju has run `pre-series-upgrade`, and not yet `post-series-upgrade`. It is empty.
    UbuntuUpgrade,
    /// A channel or release that was tried and rolled back: its name on the first line, then why.
    UpgradeRefused,
    /// When backups stopped because their store was removed (Unix time, in seconds).
    BackupsStopped,
    /// Whether the built-in backup store was replaced or turned off, and when.
    #[strum(serialize = "built-in-store.json")]
    BuiltInStore,
    /// The fingerprints of the `bin-source` and `source-sum` values that have matched each other, one per line.
    VerifiedSources,
    /// What the snap store had at the last daily check.
    #[strum(serialize = "store-check.json")]
    StoreCheck,
    /// etcd is being replaced by another version.
    #[strum(serialize = "upgrade.json")]
    Upgrade,
    /// The data is being replaced by a snapshot's.
    #[strum(serialize = "restore.json")]
    Restore,
    /// This unit's own key and its signing request.
    #[strum(serialize = "request.json")]
    OwnRequest,
    /// An authority that this unit has created and Juju has not stored yet.
    #[strum(serialize = "authority.json")]
    Draft,
    /// What the files for etcd's two ports were made from.
    #[strum(serialize = "gates.json")]
    PortTrust,
    /// A copy of the key that opens the sealed values of the application's databag.
    SealingKey,
    /// The last requests about secrets that Juju may refuse after their hook has ended.
    #[strum(serialize = "secret-requests.json")]
    SecretRequests,
    /// The storage that was found empty and is being formatted.
    #[strum(serialize = "storage-formatting")]
    Formatting,
    /// What this charm has set in snapd, one `key=value` per line, so that it reverts only that.
    SnapdOptions,
}

impl StateFile {
    /// The name of its file.
    pub fn name(self) -> &'static str {
        self.into()
    }

    fn path(self) -> String {
        format!("{HOME}/{}", self.name())
    }

    /// Its text; `None` only if the file does not exist.
    #[expect(clippy::disallowed_methods, reason = "does I/O")]
    pub fn text(self) -> Result<Option<String>> {
        record::text(self.path())
    }

    /// Its lines; none if the file does not exist.
    #[expect(clippy::disallowed_methods, reason = "does I/O")]
    pub fn lines(self) -> Result<BTreeSet<String>> {
        Ok(self.text()?.unwrap_or_default().lines().map(str::to_owned).collect())
    }

    /// Adds a line durably, unless it has that line.
    #[expect(clippy::disallowed_methods, reason = "does I/O")]
    pub fn add_line(self, line: &str) -> Result<()> {
        let text = self.text()?.unwrap_or_default();
        if text.lines().any(|known| known == line) {
            Ok(())
        } else {
            self.write_text(&format!("{text}{line}\n"))
        }
    }

    /// Writes its text durably.
    #[expect(clippy::disallowed_methods, reason = "does I/O")]
    pub fn write_text(self, text: &str) -> Result<()> {
        make_home()?;
        record::write_file(self.path(), text, 0o600)
    }

    /// Its record; `None` only if there is none.
    #[expect(clippy::disallowed_methods, reason = "does I/O")]
    pub fn record<T: DeserializeOwned>(self) -> Result<Option<T>> {
        record::read(&self.path())
    }

    /// Writes its record durably.
    #[expect(clippy::disallowed_methods, reason = "does I/O")]
    pub fn write_record(self, record: &impl Serialize) -> Result<()> {
        make_home()?;
        record::write(&self.path(), record)
    }

    /// Deletes it.
    #[expect(clippy::disallowed_methods, reason = "does I/O")]
    pub fn remove(self) -> Result<()> {
        record::remove(&self.path())
    }
}

#[expect(clippy::disallowed_methods, reason = "does I/O")]
fn make_home() -> Result<()> {
    files::make_dir(HOME, 0o700).map(drop).with_context(|| format!("cannot create {HOME}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machines_next_unit_inherits_only_what_concerns_the_machine() {
        let home = tempfile::tempdir().unwrap();
        let of_unit = [
            "recovery.json",
            "restore.json",
            "upgrade.json",
            "upgrade-refused",
            "dispensable.json",
            "config-change.json",
        ];
        let of_machine = ["healed.json", "owner", "snapd-options"];
        for name in of_unit.iter().chain(&of_machine) {
            std::fs::write(home.path().join(name), "text").unwrap();
        }
        set_aside_in(home.path()).unwrap();
        set_aside_in(home.path()).unwrap();
        let left = files::list(home.path()).unwrap();
        assert_eq!(left.len(), of_unit.len() + of_machine.len(), "nothing is deleted");
        let left: Vec<String> = left.into_iter().filter(|name| !name.contains(".of-before-")).collect();
        assert_eq!(left, of_machine);
    }
}
