//! Whole directories: measured, copied, removed. A copy gets its final name only when all of it is on the
//! disk.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{Error, ErrorKind, Result};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use super::files;

/// Bytes of all files in it.
pub fn size(directory: impl AsRef<Path>) -> Result<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let meta = entry.metadata()?;
        bytes += if meta.is_dir() { size(entry.path())? } else { meta.len() };
    }
    Ok(bytes)
}

/// Copies a directory tree of plain files to `to`, which must not exist, through `partial` on the same file
/// system. Owners, modes and file times are kept. The `partial` of an earlier attempt is removed first, and a
/// failed copy leaves none. Fails if anything in it is neither file nor directory.
pub fn copy(from: impl AsRef<Path>, partial: impl AsRef<Path>, to: impl AsRef<Path>) -> Result<()> {
    copy_with_log(from, None, partial, to)
}

/// Copies like [`copy`]. If a member keeps its `log` outside `from`, that directory becomes `wal` in the copy.
pub fn copy_with_log(
    from: impl AsRef<Path>,
    log: Option<&Path>,
    partial: impl AsRef<Path>,
    to: impl AsRef<Path>,
) -> Result<()> {
    let partial = partial.as_ref();
    remove_if_exists(partial)?;
    let put = |log: &Path| {
        remove_if_exists(partial.join("wal"))?;
        copy_all(log, &partial.join("wal"))?;
        File::open(partial)?.sync_all()
    };
    let copied = copy_all(from.as_ref(), partial)
        .and_then(|()| log.map_or(Ok(()), put))
        .and_then(|()| files::publish(partial, to));
    if copied.is_err() {
        // The first error says more than one about the leftover.
        let _ = remove_if_exists(partial);
    }
    copied
}

/// Removes a directory with everything in it, if it exists.
pub fn remove_if_exists(path: impl AsRef<Path>) -> Result<()> {
    #[expect(clippy::disallowed_methods, reason = "the only place that removes directories")]
    let removed = fs::remove_dir_all(path);
    files::absent_is_none(removed).map(drop)
}

/// A private directory for unfinished work, deleted with its contents when dropped. Its name is always the same,
/// so that the next run removes what a killed one left.
#[derive(Debug)]
pub struct ScratchDir(PathBuf);

impl ScratchDir {
    /// Creates it, empty.
    pub fn open(path: impl Into<PathBuf>) -> Result<ScratchDir> {
        let scratch_dir = ScratchDir(path.into());
        remove_if_exists(&scratch_dir.0)?;
        files::make_dir(&scratch_dir.0, 0o700)?;
        Ok(scratch_dir)
    }

    /// Where it is.
    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for ScratchDir {
    fn drop(&mut self) {
        if let Err(error) = remove_if_exists(&self.0) {
            tracing::warn!(%error, path = %self.0.display(), "could not remove a directory of unfinished work");
        }
    }
}

/// This path, or the path with `-2` and so on appended if it is taken.
pub fn free_name(path: impl AsRef<Path>) -> Result<PathBuf> {
    files::first_free(path.as_ref(), files::must_be_free)
}

/// Syncs the names of everything in it, and its own, to disk.
pub fn sync(directory: impl AsRef<Path>) -> Result<()> {
    for entry in fs::read_dir(&directory)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            sync(entry.path())?;
        }
    }
    File::open(directory)?.sync_all()
}

fn copy_all(from: &Path, to: &Path) -> Result<()> {
    let meta = fs::metadata(from)?;
    DirBuilder::new().mode(0o700).create(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (kind, target) = (entry.file_type()?, to.join(entry.file_name()));
        if kind.is_dir() {
            copy_all(&entry.path(), &target)?;
        } else if kind.is_file() {
            copy_file(&entry.path(), &target)?;
        } else {
            let what = format!("{} is neither a file nor a directory", entry.path().display());
            return Err(Error::new(ErrorKind::InvalidInput, what));
        }
    }
    std::os::unix::fs::chown(to, Some(meta.uid()), Some(meta.gid()))?;
    fs::set_permissions(to, meta.permissions())?;
    File::open(to)?.sync_all()
}

fn copy_file(from: &Path, to: &Path) -> Result<()> {
    let mut source = File::open(from)?;
    let meta = source.metadata()?;
    let mut target = OpenOptions::new().write(true).create_new(true).mode(0o600).open(to)?;
    std::io::copy(&mut source, &mut target)?;
    std::os::unix::fs::fchown(&target, Some(meta.uid()), Some(meta.gid()))?;
    target.set_permissions(fs::Permissions::from_mode(meta.permissions().mode()))?;
    target.set_modified(meta.modified()?)?;
    target.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unused_name_is_found() {
        let home = tempfile::tempdir().unwrap();
        let wanted = home.path().join("member.before-1");
        assert_eq!(free_name(&wanted).unwrap(), wanted);
        fs::create_dir(&wanted).unwrap();
        let second = home.path().join("member.before-1-2");
        assert_eq!(free_name(&wanted).unwrap(), second);
        fs::write(&second, "").unwrap();
        assert_eq!(free_name(&wanted).unwrap(), home.path().join("member.before-1-3"));
    }

    #[test]
    fn a_copy_is_complete_and_private_or_missing() {
        let home = tempfile::tempdir().unwrap();
        let at = |name: &str| home.path().join(name);
        fs::create_dir_all(at("member/wal")).unwrap();
        fs::write(at("member/wal/0.wal"), [7; 5000]).unwrap();
        fs::write(at("member/db"), "data").unwrap();
        fs::set_permissions(at("member/db"), fs::Permissions::from_mode(0o600)).unwrap();
        fs::create_dir(at("partial")).unwrap();
        fs::write(at("partial/left"), "by a crash").unwrap();
        assert_eq!(size(at("member")).unwrap(), 5004);

        let written = |name: &str| fs::metadata(at(name)).unwrap().modified().unwrap();
        fs::File::options()
            .write(true)
            .open(at("member/db"))
            .unwrap()
            .set_modified(std::time::UNIX_EPOCH)
            .unwrap();
        copy(at("member"), at("partial"), at("kept")).unwrap();
        assert_eq!(written("kept/db"), written("member/db"));
        assert_eq!(fs::read(at("kept/wal/0.wal")).unwrap(), [7; 5000]);
        assert_eq!(fs::metadata(at("kept/db")).unwrap().permissions().mode() & 0o777, 0o600);
        assert!(!at("partial").exists() && !at("kept/left").exists());

        assert!(copy(at("member"), at("partial"), at("kept")).is_err(), "nothing is overwritten");
        std::os::unix::fs::symlink("/etc/passwd", at("member/link")).unwrap();
        assert!(copy(at("member"), at("partial"), at("other")).is_err());
        assert!(!at("partial").exists() && !at("other").exists());
    }

    #[test]
    fn a_part_from_another_place_replaces_the_old_one() {
        let home = tempfile::tempdir().unwrap();
        let at = |name: &str| home.path().join(name);
        for (directory, text) in [("member/wal", "stale"), ("apart", "newest")] {
            fs::create_dir_all(at(directory)).unwrap();
            fs::write(at(directory).join("0.wal"), text).unwrap();
        }
        copy_with_log(at("member"), Some(&at("apart")), at("partial"), at("kept")).unwrap();
        assert_eq!(fs::read_to_string(at("kept/wal/0.wal")).unwrap(), "newest");
        let missing = copy_with_log(at("member"), Some(&at("none")), at("partial"), at("other"));
        assert!(missing.is_err() && !at("partial").exists() && !at("other").exists());
    }

    #[test]
    fn unfinished_work_leaves_nothing() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join(".incoming");
        fs::create_dir(&path).unwrap();
        fs::write(path.join("half"), "by a killed run").unwrap();
        let scratch_dir = ScratchDir::open(&path).unwrap();
        assert!(files::list(scratch_dir.path()).unwrap().is_empty());
        fs::write(scratch_dir.path().join("half"), "").unwrap();
        drop(scratch_dir);
        assert!(!path.exists());
    }

    #[test]
    fn a_directory_that_is_already_gone_counts_as_removed() {
        let home = tempfile::tempdir().unwrap();
        let directory = home.path().join("one");
        fs::create_dir(&directory).unwrap();
        fs::write(directory.join("name"), "one").unwrap();
        remove_if_exists(&directory).unwrap();
        remove_if_exists(&directory).unwrap();
        assert!(!directory.exists());
    }
}
