//! Removes the snap from a machine whose etcd runs from a release. snapd deletes a snap's directories with
//! it: etcd's data and keys are there, and users may have saved snapshots in theirs. Invariant: they are
//! moved elsewhere before snapd is asked, and etcd does not run until they are back; a later run continues
//! from wherever this one was killed.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use etcd_charm_backups::shutdown;
use etcd_charm_ports::host::{self, Snap, files};
use etcd_charm_ports::juju::Tools;
use etcd_charm_ports::paths::{RESTART_RULES, REVISIONS, STORAGE_RULES};
use etcd_charm_rules::state::installation::{Installation, InstallationName};
use etcd_charm_rules::state::upgrade::{Change, PendingUpgrade, RefusedUpgrade};
use etcd_charm_rules::world::{OwnServer, World};

use super::{StepError, replace_etcd, restart, rollback, snap};

/// On the same file system as [`REVISIONS`], so that one rename is enough.
const SHELTER: &str = "/var/snap/.etcd-without-snap";

pub(super) async fn remove(world: &World, tools: &Tools) -> Result<(), StepError> {
    // While snapd is busy or silent, etcd keeps running.
    replace_etcd::await_change(&Snap::new("etcd")).await?;
    restart::under_restart_lock("Removing the etcd snap", world, tools, async || {
        // Left by an earlier unit on this machine. This unit's data is not there yet.
        if Path::new(SHELTER).exists() {
            files::move_aside(SHELTER, "left").with_context(|| format!("cannot rename {SHELTER}"))?;
        }
        let pending = PendingUpgrade::new(&Installation::WithoutSnap, rollback::installed()?, None);
        PendingUpgrade { change: Change::RemoveSnap, ..pending }.write()?;
        let removed = remove_sheltered().await?;
        let serves = replace_etcd::start(world).await;
        PendingUpgrade::remove()?;
        note(removed, world)?;
        serves
    })
    .await
}

/// Removes a snap that never served anybody, and its data, but keeps the files in its users' own directories.
pub async fn discard() -> Result<(), StepError> {
    discard_below(Path::new("/"), &Snap::new("etcd")).await
}

async fn discard_below(root: &Path, snap: &Snap) -> Result<(), StepError> {
    let removed = purge(root, snap).await;
    replace_etcd::await_change(snap).await?;
    return_to_users(root);
    Ok(removed?)
}

/// Continues after a killed run. `world` may have been observed while etcd's files were elsewhere, so only
/// the next observation shows whether etcd serves.
pub(super) async fn resume(world: &World) -> Result<(), StepError> {
    if is_over(world, Path::new(SHELTER)) {
        return Ok(PendingUpgrade::remove()?);
    }
    let removed = remove_sheltered().await?;
    snap::start().await?;
    PendingUpgrade::remove()?;
    Ok(note(removed, world)?)
}

/// The killed run had already started etcd again, or had not stopped it yet. If the snap is still there, its removal
/// starts again, under the restart lock.
fn is_over(world: &World, shelter: &Path) -> bool {
    !shelter.exists() && !matches!(world.etcd.own_server, OwnServer::Down)
}

/// Each attempt costs a restart, so a failure is remembered.
fn note(removed: Result<()>, world: &World) -> Result<()> {
    if let Err(error) = &removed {
        RefusedUpgrade::record(&InstallationName::snap_removal(world.now_s), &format!("{error:#}"))?;
    }
    removed
}

/// The outer result says whether etcd's files are back in their place, the inner one whether the snap is
/// gone.
async fn remove_sheltered() -> Result<Result<()>, StepError> {
    shutdown::stop().await.context("cannot stop etcd's service")?;
    let removed =
        exchange(Path::new(REVISIONS), Path::new(SHELTER), Path::new("/"), &Snap::new("etcd")).await?;
    Ok(removed.and_then(|()| remove_rules()))
}

/// The snap's directories in the homes of its users: root's, and those in `/home`. Links are left out: they
/// lead to somebody else's files.
fn of_users(root: &Path) -> Result<Vec<PathBuf>> {
    let names = files::list(root.join("home")).context("cannot list the users' directories")?;
    let homes = names.iter().map(|name| root.join("home").join(name)).chain([root.join("root")]);
    let is_directory = |path: &PathBuf| std::fs::symlink_metadata(path).is_ok_and(|meta| meta.is_dir());
    let snaps = homes.map(|home| home.join("snap")).filter(is_directory);
    Ok(snaps.map(|snaps| snaps.join("etcd")).collect())
}

/// Where a user's directory is kept meanwhile.
fn beside(user: &Path) -> PathBuf {
    user.with_file_name(Path::new(SHELTER).file_name().unwrap_or_default())
}

/// The files come back only after snapd has finished: it continues even if this program is killed or gives
/// up, and deletes what it finds in their place. Those of the service come last, since their shelter shows a
/// later run that something is left to do. `root`: where the users' directories are.
async fn exchange(home: &Path, shelter: &Path, root: &Path, snap: &Snap) -> Result<Result<()>, StepError> {
    let removed = remove_snap(home, shelter, root, snap).await;
    replace_etcd::await_change(snap).await?;
    return_to_users(root);
    if removed.is_ok() {
        let data = if shelter.exists() { shelter } else { home };
        unlink_revisions(data).context("cannot turn snapd's link into a directory")?;
    }
    rename(shelter, home)
        .with_context(|| format!("etcd's files are in {SHELTER} and cannot be moved to {REVISIONS}"))?;
    Ok(removed)
}

async fn remove_snap(home: &Path, shelter: &Path, root: &Path, snap: &Snap) -> Result<()> {
    if snap.installed().context("cannot tell whether the etcd snap is installed")?.is_none() {
        return Ok(());
    }
    if !shelter.exists() {
        files::publish(home, shelter).with_context(|| format!("cannot move {REVISIONS} out of the way"))?;
    }
    purge(root, snap).await
}

/// snapd deletes the users' directories too, unless they are somewhere else.
async fn purge(root: &Path, snap: &Snap) -> Result<()> {
    for user in of_users(root)? {
        let moved = rename(&user, &beside(&user));
        moved.with_context(|| format!("cannot move {} out of the way", user.display()))?;
    }
    snap.remove(true).await.context("cannot remove the etcd snap")
}

fn return_to_users(root: &Path) {
    // If they cannot be listed, they were not moved either.
    for user in of_users(root).unwrap_or_default() {
        let away = beside(&user);
        if let Err(error) = rename(&away, &user) {
            tracing::warn!(%error, kept = %away.display(), "could not move a user's snap files back");
        }
    }
}

fn remove_rules() -> Result<()> {
    let service = host::snap_service();
    for rules in [RESTART_RULES, STORAGE_RULES] {
        service.remove_dropin(rules).context("cannot remove the systemd drop-ins of the snap's service")?;
    }
    Ok(())
}

/// Does nothing if `from` does not exist. What an earlier removal has left at `to`, or what somebody has
/// created there in the meantime, is kept beside it.
fn rename(from: &Path, to: &Path) -> std::io::Result<()> {
    if !from.exists() {
        return Ok(());
    }
    if to.exists() {
        files::move_aside(to, "left")?;
    }
    files::publish(from, to)
}

/// Replaces snapd's link `current` with the directory that it points to. Data of earlier revisions goes where
/// the charm looks for old copies.
fn unlink_revisions(home: &Path) -> std::io::Result<()> {
    let (current, next) = (home.join("current"), home.join(".current"));
    if let Ok(target) = std::fs::read_link(&current) {
        if !next.exists() {
            files::publish(home.join(target.file_name().unwrap_or_default()), &next)?;
        }
        files::remove_if_exists(&current)?;
    }
    if next.exists() {
        files::publish(&next, &current)?;
    }
    for name in files::list(home)? {
        let is_revision = name.strip_prefix('x').unwrap_or(&name).bytes().all(|byte| byte.is_ascii_digit());
        let revision = home.join(&name);
        // A link would point nowhere from its new place.
        if is_revision && !revision.is_symlink() && revision.join("member").exists() {
            files::publish_beside(&revision, &current, &format!("member.revision-{name}"))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::host::FakeSnapd;
    use etcd_charm_rules::rig::worlds::{settled, three};

    use super::*;

    /// As snapd leaves it: revision 2 in use, revision 1 before it, and what both share.
    fn home() -> tempfile::TempDir {
        let home = tempfile::tempdir().unwrap();
        for (folder, text) in [("etcd/1/member", "old"), ("etcd/2/member", "data"), ("etcd/common", "keys")] {
            let folder = home.path().join(folder);
            std::fs::create_dir_all(&folder).unwrap();
            std::fs::write(folder.join("file"), text).unwrap();
        }
        std::os::unix::fs::symlink("2", home.path().join("etcd/current")).unwrap();
        home
    }

    fn read(home: &Path, path: &str) -> String {
        std::fs::read_to_string(home.join(path)).unwrap_or_default()
    }

    #[test]
    fn the_data_keeps_its_place_wherever_a_run_is_killed() {
        for killed_after in 0..3 {
            let home = home();
            let etcd = home.path().join("etcd");
            if killed_after > 0 {
                std::fs::rename(etcd.join("2"), etcd.join(".current")).unwrap();
            }
            if killed_after > 1 {
                std::fs::remove_file(etcd.join("current")).unwrap();
            }
            unlink_revisions(&etcd).unwrap();
            unlink_revisions(&etcd).unwrap();
            assert!(!etcd.join("current").is_symlink());
            assert_eq!(read(&etcd, "current/member/file"), "data", "{killed_after}");
            assert_eq!(read(&etcd, "current/member.revision-1/member/file"), "old");
            assert_eq!(files::list(&etcd).unwrap(), ["common", "current"]);
        }
    }

    #[test]
    fn a_link_is_not_taken_for_data_of_an_earlier_revision() {
        let home = home();
        let etcd = home.path().join("etcd");
        std::os::unix::fs::symlink("1", etcd.join("230")).unwrap();
        unlink_revisions(&etcd).unwrap();
        assert_eq!(files::list(etcd.join("current")).unwrap(), ["member", "member.revision-1"]);
    }

    /// The `snap` command ends without an answer while snapd is still removing the snap.
    #[tokio::test]
    async fn the_data_stays_away_until_snapd_reports_a_final_state() {
        let (home, snapd) = (home(), FakeSnapd::new());
        let (place, shelter) = (home.path().join("etcd"), home.path().join(".etcd"));
        snapd.install("2", "version: 3.5.16\n");
        let reports = |state: &str| {
            let table = format!("ID Status\\n7 {state}\\n");
            snapd.program(&format!("[ \"$1\" = changes ] && printf '{table}'"));
        };
        reports("Doing");
        let exchanged = async || exchange(&place, &shelter, home.path(), &snapd.snap()).await;
        assert!(matches!(exchanged().await, Err(StepError::Retry(_))));
        assert_eq!((read(&shelter, "2/member/file").as_str(), place.exists()), ("data", false));
        reports("Error");
        assert!(exchanged().await.unwrap().is_err(), "the snap is still there");
        assert_eq!((read(&place, "current/member/file").as_str(), shelter.exists()), ("data", false));
    }

    /// snapd deletes these directories for all users.
    #[tokio::test]
    async fn snapshots_in_users_directories_of_the_snap_are_kept() {
        let (home, snapd) = (home(), FakeSnapd::new());
        let at = |path: &str| home.path().join(path);
        for user in ["root", "home/ubuntu"] {
            std::fs::create_dir_all(at(user).join("snap/etcd/common")).unwrap();
            std::fs::write(at(user).join("snap/etcd/common/backup.db"), user).unwrap();
        }
        std::fs::create_dir(at("home/other")).unwrap();
        std::os::unix::fs::symlink(at("root/snap"), at("home/other/snap")).unwrap();
        assert_eq!(of_users(home.path()).unwrap(), [at("home/ubuntu/snap/etcd"), at("root/snap/etcd")]);
        snapd.install("2", "version: 3.5.16\n");
        let root = home.path().display();
        snapd.program(&format!(
            "case $1 in changes) printf 'ID Status\\n7 Done\\n';; *) rm -r '{root}'/*/snap/etcd '{root}'/home/*/snap/etcd;; esac || true"
        ));
        let places = (at("etcd"), at(".etcd"));
        exchange(&places.0, &places.1, home.path(), &snapd.snap()).await.unwrap().unwrap();
        discard_below(home.path(), &snapd.snap()).await.unwrap();
        for user in ["root", "home/ubuntu"] {
            assert_eq!(read(&at(user), "snap/etcd/common/backup.db"), user);
        }
    }

    #[test]
    fn a_server_is_not_stopped_again_whatever_state_the_killed_run_has_noted() {
        let home = home();
        let (mut w, shelter) = (settled(0, &three()), home.path().join(".etcd"));
        assert!(is_over(&w, &shelter));
        w.etcd.own_server = OwnServer::Down;
        assert!(!is_over(&w, &shelter));
        std::fs::create_dir(&shelter).unwrap();
        w.etcd.own_server = OwnServer::Silent("it has no files".into());
        assert!(!is_over(&w, &shelter));
    }

    #[test]
    fn sheltered_files_come_back_and_nothing_is_deleted() {
        let home = home();
        let (place, shelter) = (home.path().join("etcd"), home.path().join(".etcd"));
        rename(&shelter, &place).unwrap();
        std::fs::rename(&place, &shelter).unwrap();
        std::fs::create_dir_all(place.join("common")).unwrap();
        rename(&shelter, &place).unwrap();
        assert_eq!((read(&place, "common/file").as_str(), shelter.exists()), ("keys", false));
        assert_eq!(files::list(home.path()).unwrap().len(), 2);
    }
}
