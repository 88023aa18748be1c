//! Refuses a `target` with which the operator probably meant to choose the data. The parameter only names the directory
//! in which `skip-backup=false` saves the current data.

use std::path::Path;

use crate::actions::report::HOME;

const SNAPSHOT_EXTENSIONS: [&str; 8] = ["gz", "tgz", "tar", "zip", "db", "snap", "zst", "age"];

/// Whether `target` is a file, or is named like a snapshot that may be on another machine.
pub(super) fn names_file(target: &Path) -> bool {
    let extension = target.extension().unwrap_or_default();
    let is_named_like_snapshot =
        SNAPSHOT_EXTENSIONS.iter().any(|known| extension.eq_ignore_ascii_case(known));
    !target.is_dir() && (target.exists() || is_named_like_snapshot)
}

/// Whether a `target` that has no effect looks like a backup, a revision or a time. Any other absolute path is accepted,
/// because the Python charm documented one.
pub(super) fn may_name_backup(target: &Path, backup_directory: Option<&str>) -> bool {
    if target == Path::new(HOME) {
        return false;
    }
    let is_missing_file = !target.exists() && target.extension().is_some();
    let is_in_store =
        backup_directory.is_some_and(|store| target.starts_with(store) && target != Path::new(store));
    target.is_relative() || is_missing_file || is_in_store
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_that_looks_like_a_choice_of_data_is_recognized() {
        let store = Some("/srv/b");
        for target in
            ["latest", "129", "2026-03-14 09:30", "./backups", "/tmp/absent.bak", "/srv/b/etcd-1/full"]
        {
            assert!(may_name_backup(Path::new(target), store), "{target}");
        }
        for target in ["/mnt/etcd-backups", "/srv/b", "/srv/b/", "/srv/backups", HOME] {
            assert!(!may_name_backup(Path::new(target), store), "{target}");
        }
        assert!(!may_name_backup(Path::new(HOME), Some("/home")));
        let directory = tempfile::Builder::new().suffix(".d").tempdir().unwrap();
        assert!(!may_name_backup(directory.path(), store));
    }
}
