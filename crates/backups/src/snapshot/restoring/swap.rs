//! The swap itself: two renames while the server is stopped, and the rollback.
//!
//! [`go_back`] works from any state that a killed run left, and can be repeated.
//!
//! The name for the earlier data is free before the journal is written, and no earlier data is deleted.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use etcd_charm_ports::etcd::{self, Client, ClusterId, Error, MemberStatus};
use etcd_charm_ports::host::{self, files};
use etcd_charm_rules::state::restore::Journal;

use crate::shutdown;

/// Name of the directory in which a restore works: beside the member's data, so that a rename is enough. The
/// run removes it. If it is killed, the next restore does, or an operator.
pub const SCRATCH_DIR: &str = "restore.new";

/// The member's directory, beside what is kept.
fn member(kept: &Path) -> PathBuf {
    kept.with_file_name("member")
}

/// Moves the restored data into the member's place; the server must be stopped. If that fails, [`go_back`]
/// puts the old data back.
pub fn exchange(kept: &Path, restored: &Path) -> Result<()> {
    let member = member(kept);
    // If all data was lost, there is nothing to keep.
    if host::record::exists(&member)? {
        files::publish(&member, kept)
            .with_context(|| format!("cannot rename the data to {}", kept.display()))?;
    }
    files::publish(restored, &member).with_context(|| format!("cannot move data to {}", member.display()))
}

/// Returns the restored cluster if the member's server runs on its data.
pub async fn restored(client: &Client, journal: &Journal) -> Result<ClusterId> {
    let cluster = cluster_of(client.status().await, &member(&journal.kept))?;
    ensure!(journal.is_restored(cluster), "the old server is still running");
    Ok(cluster)
}

/// If users and roles came with the snapshot, some versions report their cluster only to users with all
/// permissions (3.5.28 to 3.5.31, and 3.6.9 to 3.6.11). The member's log names it too.
fn cluster_of(told: Result<MemberStatus, Error>, member: &Path) -> Result<ClusterId> {
    match told {
        Err(Error::Denied) => {
            let identity = etcd::identity(&member.join("wal"));
            Ok(identity.context("cannot determine which cluster this data belongs to")?.cluster)
        }
        told => Ok(told?.cluster),
    }
}

/// Puts the previous data back and starts the server on it; if there was none or it was set back, nothing runs.
/// After a failure, running it again continues.
pub async fn go_back(journal: &Journal) -> Result<()> {
    if !journal.restarts_on_rollback() {
        shutdown::stop_and_disable().await.context("cannot stop etcd")?;
    } else {
        stop().await?;
    }
    if let Some(restored) = undo(&journal.kept, journal.from_nothing)? {
        tracing::info!(kept = %restored.display(), "kept the restored data");
    }
    Journal::remove()?;
    if journal.restarts_on_rollback() { start().await } else { Ok(()) }
}

/// Moves the previous data back after a restore, and returns where the restored data is kept, if it was in place.
fn undo(kept: &Path, from_nothing: bool) -> Result<Option<PathBuf>> {
    put_back(kept, &member(kept), "restored", from_nothing)
}

/// Moves the previous data from `kept` back to `member`, and can be repeated after any crash. Newer data is set aside
/// under a name with this `label`, which is returned, since somebody may have written to it. If neither exists, their
/// disk is missing, unless there was no previous data: `from_nothing`.
pub fn put_back(kept: &Path, member: &Path, label: &str, from_nothing: bool) -> Result<Option<PathBuf>> {
    let is_kept = is_there(kept)?;
    let is_there = is_there(member)?;
    if !is_kept && !from_nothing {
        ensure!(is_there, "neither {} nor {} exists", kept.display(), member.display());
        return Ok(None);
    }
    let newer = is_there.then(|| files::move_aside(member, label)).transpose();
    let newer = newer.context("cannot move the newer data aside")?;
    if is_kept {
        files::publish(kept, member).with_context(|| format!("cannot move {} back", kept.display()))?;
    }
    Ok(newer)
}

/// Does not follow links, since the target of a link is not what gets renamed.
fn is_there(path: &Path) -> Result<bool> {
    let found = files::absent_is_none(std::fs::symlink_metadata(path));
    Ok(found.with_context(|| format!("cannot inspect {}", path.display()))?.is_some())
}

/// Stops the server for a swap. It stays enabled, so after a reboot it serves whatever data is in place.
pub async fn stop() -> Result<()> {
    shutdown::stop().await.context("cannot stop etcd")
}

/// Starts the server on the data that is in place.
pub async fn start() -> Result<()> {
    host::etcd_service().bring_up().await.context("cannot start etcd")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rollback_never_mistakes_a_missing_disk_for_the_earlier_data() {
        let home = tempfile::tempdir().unwrap();
        let kept = home.path().join("member.before-restore-1");
        let member = home.path().join("member");
        let error = undo(&kept, false).unwrap_err().to_string();
        assert!(error.starts_with("neither "), "{error}");
        let made = |path: &Path, text: &str| {
            std::fs::create_dir(path).unwrap();
            std::fs::write(path.join("data"), text).unwrap();
        };
        made(&member, "before");
        assert_eq!(undo(&kept, false).unwrap(), None, "nothing was swapped");
        files::publish(&member, &kept).unwrap();
        assert_eq!(undo(&kept, false).unwrap(), None, "interrupted between the two renames");
        files::publish(&member, &kept).unwrap();
        made(&member, "restored");
        let restored = undo(&kept, false).unwrap().expect("the restored data was in place");
        assert_eq!(std::fs::read_to_string(restored.join("data")).unwrap(), "restored");
        assert_eq!(std::fs::read_to_string(member.join("data")).unwrap(), "before");
        // All data was lost: the restored data is the only data, and is set aside.
        let aside = undo(&home.path().join("member.before-restore-2"), true).unwrap().unwrap();
        assert_eq!(std::fs::read_to_string(aside.join("data")).unwrap(), "before");
        assert!(!member.exists() && undo(&kept, true).unwrap().is_none());
    }

    #[cfg(feature = "against-etcd")]
    mod against_etcd {
        use etcd_charm_ports::etcd::test_server::{Pki, Server, binaries};

        use super::*;

        #[tokio::test]
        async fn a_server_that_locks_the_charm_out_still_shows_its_cluster() {
            let pki = Pki::new();
            for binaries in binaries() {
                let server = Server::alone(&binaries, &pki).await;
                let member = Path::new(&server.settings.data_dir).join("member");
                let told = cluster_of(server.client.status().await, &member).unwrap();
                assert_eq!(cluster_of(Err(Error::Denied), &member).unwrap(), told, "{}", binaries.version);
            }
        }
    }
}
