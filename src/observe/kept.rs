//! Copies of data that were set aside: in both data directories, and where they are kept out of snapd's
//! reach. The snapshots saved before upgrades count too.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use etcd_charm_backups::snapshot::restoring::swap::SCRATCH_DIR;
use etcd_charm_ports::host::{self, InactiveRevision, directory, disk, files};
use etcd_charm_ports::paths;
use etcd_charm_rules::state;
use etcd_charm_rules::world::{DataPlace, Kept, KeptCopy, Place, SetAside};

/// The directories that a killed restore or move leaves in the data directory, or a defragmentation by version 0.7.0.
const UNFINISHED: [&str; 3] = [SCRATCH_DIR, paths::PARTIAL_COPY, "defrag.new"];

/// Anything unreadable is not reported: nothing depends on it. `place`: the data in use, which is not a copy
/// even if the Python charm has named it like one.
pub(super) fn kept(place: &Place) -> Kept {
    let near = device(Path::new(state::HOME));
    let kept = state::kept();
    let mut all =
        [listed(paths::DATA, is_copy), listed(paths::STORAGE_DATA, is_copy), listed(&kept, |_| true)]
            .concat();
    if place.directory() == DataPlace::Elsewhere {
        all.extend(listed(&place.data, is_set_aside));
    }
    let snapshots = state::before_upgrade();
    all.push(snapshots.clone());
    let mut disks: BTreeMap<u64, (u64, u64)> = BTreeMap::new();
    let mut copies = Vec::new();
    for path in all.into_iter().filter(|path| !is_in_use(path, place)) {
        let (Some(disk), Ok(bytes)) = (device(&path), directory::size(&path)) else { continue };
        let total = disk::free(&path).map_or(u64::MAX, |free| free.total_bytes);
        disks.entry(disk).or_insert((0, total)).0 += bytes;
        // The next attempt looks for what a killed one has left, and operators look for the snapshots, so
        // these stay in their places.
        let stays = UNFINISHED.iter().any(|name| path.ends_with(name)) || path == snapshots;
        let is_near = near == Some(disk) && !stays;
        copies.push(KeptCopy { path: path.display().to_string(), bytes, is_near });
    }
    let percent = |(bytes, total): &(u64, u64)| bytes.saturating_mul(100) / (*total).max(1);
    Kept { copies, percent: disks.values().map(percent).max().unwrap_or(0) }
}

/// Where a copy that was just set aside will be once the unit's hooks have run. A hook may have moved it already.
pub(crate) fn settled_path(copy: &Path) -> String {
    // The snap's data directory is a link, which `device` does not follow.
    let disk = copy.parent().and_then(|directory| device(&directory.canonicalize().ok()?));
    let is_near = disk == device(Path::new(state::HOME));
    let kept = KeptCopy { path: copy.display().to_string(), bytes: 0, is_near };
    match copy.file_name() {
        Some(name) if kept.will_be_moved() => format!("{}/{}", state::kept(), name.display()),
        _ => kept.path,
    }
}

/// The snap's inactive revisions. An operator's `data-dir` may lie in the directory of one, which is then left out.
pub(super) fn inactive_revisions(place: &Place) -> anyhow::Result<Vec<InactiveRevision>> {
    let data = Path::new(paths::REVISIONS);
    let mut all = host::inactive_revisions(data, Path::new("/snap/etcd"))?;
    all.retain(|revision| !is_in_use(&data.join(&revision.number), place));
    Ok(all)
}

fn listed(home: &str, is_wanted: fn(&str) -> bool) -> Vec<PathBuf> {
    let names = files::list(home).unwrap_or_default();
    names.iter().filter(|name| is_wanted(name)).map(|name| Path::new(home).join(name)).collect()
}

/// In an operator's directory, only what the charm has set aside to make way for a new member counts.
fn is_set_aside(name: &str) -> bool {
    let has = |why: &SetAside| name.starts_with(&format!("member.{}-", why.label()));
    [SetAside::MemberRemoved, SetAside::Damaged, SetAside::SetBack, SetAside::ClusterRestored].iter().any(has)
}

/// By the names that this charm and earlier ones use beside the member's data.
fn is_copy(name: &str) -> bool {
    let is_beside = name.starts_with("member.") || name.starts_with("wal.moved-");
    let is_unfinished = UNFINISHED.contains(&name);
    is_beside || is_unfinished || name.ends_with(".etcd") || name.contains(".etcd.moved-")
}

/// The member's data or its log is in this directory. A running server shows its files' real paths, and
/// `/var/snap/etcd/current` is a link.
fn is_in_use(directory: &Path, place: &Place) -> bool {
    let Ok(directory) = fs::canonicalize(directory) else { return false };
    let used = [Some(&place.data), place.log.as_ref()].into_iter().flatten();
    used.filter_map(|path| fs::canonicalize(path).ok()).any(|path| path.starts_with(&directory))
}

fn device(path: &Path) -> Option<u64> {
    fs::symlink_metadata(path).ok().filter(fs::Metadata::is_dir).map(|meta| meta.dev())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_charms_own_copies_are_recognized() {
        for name in [
            "member.removed-20240229T123456Z",
            "member.before-restore-1",
            "wal.moved-1",
            "etcd0.etcd",
            "restore.new",
            ".member.partial",
        ] {
            assert!(is_copy(name), "{name}");
        }
        for name in ["member", "wal", "snapshot"] {
            assert!(!is_copy(name), "{name}");
        }
        assert!(is_set_aside("member.damaged-1") && !is_set_aside("member.backup"));
    }

    /// Otherwise `remove-old-data` would delete it.
    #[test]
    fn data_in_use_is_not_a_copy_whatever_its_name() {
        let home = tempfile::tempdir().unwrap();
        let at = |name: &str| home.path().join(name).display().to_string();
        fs::create_dir_all(at("x1/etcd0.etcd/member/wal")).unwrap();
        std::os::unix::fs::symlink("x1", at("current")).unwrap();
        let directory = home.path().join("current/etcd0.etcd");
        for place in ["current/etcd0.etcd", "x1/etcd0.etcd"] {
            assert!(is_in_use(&directory, &Place::whole(&at(place))), "{place}");
        }
        let usual = Place::whole(&at("current"));
        assert!(!is_in_use(&directory, &usual));
        assert!(is_in_use(&directory, &Place { log: Some(at("x1/etcd0.etcd/member/wal")), ..usual }));
    }
}
