//! The journal of a data swap: written before the first change, removed after the last.

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use etcd_charm_ports::etcd::ClusterId;
use etcd_charm_ports::paths;
use serde::{Deserialize, Serialize};

use super::StateFile;

/// The progress of a swap.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// The old or the restored data may be in place; if the latter serves, it is accepted.
    Swapping,
    /// The restored data has served; the other units have to be told.
    Restored,
}

/// A swap of this unit's data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Journal {
    /// How far it has got.
    pub phase: Phase,
    /// Path in the data directory where the previous data is kept.
    pub kept: PathBuf,
    /// The cluster to which the previous data belongs, in hexadecimal; missing if neither the server nor its
    /// log says.
    pub old_cluster: Option<String>,
    /// `initial-cluster-token` of the restored cluster.
    pub token: String,
    /// The restored cluster, in hexadecimal, once its data has served.
    #[serde(default)]
    pub restored: Option<String>,
    /// The previous data was set back to an earlier state, so a rollback must not start it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub was_set_back: bool,
    /// There was no previous data: all data of the cluster was lost.
    #[serde(default)]
    pub from_nothing: bool,
    /// The previous data had been restored by hand.
    #[serde(default)]
    pub follows_manual_restore: bool,
    /// The public keys to which the restored data was encrypted, if the application's backups are to inherit them.
    #[serde(default)]
    pub recipients: Vec<String>,
}

impl Journal {
    /// Whether data in this data directory can be swapped: elsewhere it has not been moved to the usual place
    /// yet.
    pub fn can_be_in(data_dir: &Path) -> bool {
        [paths::DATA, paths::STORAGE_DATA].map(Path::new).contains(&data_dir)
    }

    /// Whether a rollback starts the server on the previous data.
    pub fn restarts_on_rollback(&self) -> bool {
        !self.from_nothing && !self.was_set_back
    }

    /// Whether a server of `cluster` runs on the restored data.
    pub fn is_restored(&self, cluster: ClusterId) -> bool {
        self.old_cluster.as_ref() != Some(&cluster.to_string())
    }

    /// The restored cluster, once its data has served: until then nobody is told about it.
    pub fn cluster(&self) -> Option<ClusterId> {
        let restored = self.restored.as_ref().filter(|_| self.phase == Phase::Restored);
        restored.and_then(|id| id.parse().ok())
    }

    /// Whether the application has agreed on the restored cluster, according to Juju. If an earlier revision
    /// of this charm did the restore, any cluster other than the old one counts.
    pub fn is_told(&self, agreed: Option<ClusterId>) -> bool {
        let is_it = |agreed| match &self.restored {
            Some(_) => self.cluster() == Some(agreed),
            None => self.old_cluster.is_some() && self.is_restored(agreed),
        };
        self.phase == Phase::Restored && agreed.is_some_and(is_it)
    }

    /// The journal on this machine; `None` if no swap is in progress.
    #[expect(clippy::disallowed_methods, reason = "does I/O")]
    pub fn read() -> Result<Option<Journal>> {
        let journal: Option<Journal> = StateFile::Restore.record()?;
        journal.as_ref().map_or(Ok(()), Journal::check)?;
        Ok(journal)
    }

    /// Checks that it names data beside the member's, since that data will be renamed.
    pub fn check(&self) -> Result<()> {
        let is_home = Journal::can_be_in(self.kept.parent().unwrap_or(Path::new("")));
        let name = self.kept.file_name().unwrap_or_default();
        let is_kept = name.to_str().is_some_and(|name| name.starts_with("member."));
        ensure!(is_home && is_kept, "invalid path for the previous data: {}", self.kept.display());
        Ok(())
    }

    /// Saves it durably.
    #[expect(clippy::disallowed_methods, reason = "does I/O")]
    pub fn write(&self) -> Result<()> {
        StateFile::Restore.write_record(self)
    }

    /// The restored data has served as a member of `cluster`, and is accepted.
    #[expect(clippy::disallowed_methods, reason = "does I/O")]
    pub fn accept(&self, cluster: ClusterId) -> Result<()> {
        Journal { phase: Phase::Restored, restored: Some(cluster.to_string()), ..self.clone() }.write()
    }

    /// The swap is complete.
    #[expect(clippy::disallowed_methods, reason = "does I/O")]
    pub fn remove() -> Result<()> {
        StateFile::Restore.remove()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_journal_can_only_name_data_beside_the_members() {
        let check = |kept: &str| {
            let journal = Journal {
                recipients: Vec::new(),
                phase: Phase::Swapping,
                kept: kept.into(),
                old_cluster: None,
                token: String::new(),
                restored: None,
                was_set_back: false,
                from_nothing: false,
                follows_manual_restore: false,
            };
            journal.check().is_ok()
        };
        assert!(check("/var/snap/etcd/current/member.before-restore-1"));
        assert!(check("/media/etcd/data/member.before-restore-1"));
        for foreign in [
            "",
            "member.before-restore-1",
            "/etc/member.before-restore-1",
            "/var/snap/etcd/current/wal",
            "/var/snap/etcd/current/member.1/..",
            "/var/snap/etcd/current/../../../../etc/member.1",
            "/var/snap/etcd/current/member.1/member.2",
        ] {
            assert!(!check(foreign), "{foreign}");
        }
    }
}
