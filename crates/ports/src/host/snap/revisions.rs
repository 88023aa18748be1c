//! The revisions of a snap that are installed but not in use, and how their data relates to the data in use.
//!
//! snapd creates a revision's data directory as a copy of the previous one's, and keeps the files' modification times.
//! A revert copies nothing. So a directory's creation time shows which writes it has inherited, whereas revision numbers
//! have no order across channels.

use std::fs;
use std::io::Result;
use std::path::Path;
use std::time::SystemTime;

use crate::host::files;

/// A revision that `snap revert` could return to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InactiveRevision {
    /// snapd's number for it.
    pub number: String,
    /// Whether its data may have writes that the revision in use lacks.
    pub may_be_newer: bool,
}

/// Lists the inactive revisions that have their data in `data`, such as `/var/snap/etcd`, and are mounted in `mounts`.
pub fn inactive_revisions(data: &Path, mounts: &Path) -> Result<Vec<InactiveRevision>> {
    let Some(current) = files::absent_is_none(fs::canonicalize(data.join("current")))? else {
        return Ok(Vec::new());
    };
    let mut inactive = Vec::new();
    for number in files::list(data)? {
        let directory = data.join(&number);
        let is_revision = !directory.is_symlink() && mounts.join(&number).exists();
        if is_revision && !current.ends_with(&number) {
            let may_be_newer = is_written_after_copy(&directory, &current).unwrap_or(true);
            inactive.push(InactiveRevision { number, may_be_newer });
        }
    }
    Ok(inactive)
}

/// Whether a file in `directory` was written after both directories were created.
fn is_written_after_copy(directory: &Path, current: &Path) -> Result<bool> {
    let copied = directory.metadata()?.created()?.max(current.metadata()?.created()?);
    has_file_newer_than(directory, copied)
}

fn has_file_newer_than(directory: &Path, time: SystemTime) -> Result<bool> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let meta = entry.metadata()?;
        let is_newer =
            if meta.is_dir() { has_file_newer_than(&entry.path(), time)? } else { meta.modified()? > time };
        if is_newer {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn data_that_was_written_after_the_copy_may_be_newer_however_recent_the_data_in_use_is() {
        let home = tempfile::tempdir().unwrap();
        let (data, mounts) = (home.path().join("data"), home.path().join("mounts"));
        let hour = Duration::from_secs(3600);
        let now = home.path().metadata().unwrap().modified().unwrap();
        for (number, written) in
            [("9", now - hour), ("5", now + 2 * hour), ("1", now + hour), ("common", now)]
        {
            fs::create_dir_all(data.join(number).join("member")).unwrap();
            fs::File::create(data.join(number).join("member/db")).unwrap().set_modified(written).unwrap();
        }
        for number in ["1", "5", "9", "current"] {
            fs::create_dir_all(mounts.join(number)).unwrap();
        }
        std::os::unix::fs::symlink("5", data.join("current")).unwrap();
        let lacks_creation_times = data.metadata().unwrap().created().is_err();
        let revision = |number: &str, may_be_newer| InactiveRevision { number: number.into(), may_be_newer };
        let expected = [revision("1", true), revision("9", lacks_creation_times)];
        assert_eq!(inactive_revisions(&data, &mounts).unwrap(), expected);
    }
}
