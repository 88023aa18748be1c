//! Files on this machine. A file appears as a whole or not at all, with its final mode from the start; data
//! is set aside in its directory, never overwritten.
//!
//! Invariant: private keys are never readable by other users, even while they are being written.

use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io::{Error, ErrorKind, Read, Result, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, OFlags, RenameFlags};
use rustix::io::Errno;

use crate::clock;

/// Whether a write changed anything.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Written {
    /// The file is new or has changed.
    Changed,
    /// The file already had this content and was not touched.
    Same,
}

/// What to do if a file system does not let root change an owner or a mode, as many network shares do not.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IfRefused {
    /// The operation fails. That is right for private keys and for the charm's own files.
    Fail,
    /// The file keeps the owner and the mode that the file system has given it.
    Continue,
}

impl IfRefused {
    /// The outcome of a change of owner or mode under this policy.
    pub fn judge(self, change: Result<()>) -> Result<()> {
        // NFS 4 and containers report a user that they cannot map as an invalid argument.
        const REFUSALS: [Errno; 5] = [Errno::PERM, Errno::ACCESS, Errno::NOTSUP, Errno::NOSYS, Errno::INVAL];
        let errno = change.as_ref().err().and_then(Errno::from_io_error);
        let is_refused = errno.is_some_and(|errno| REFUSALS.contains(&errno));
        if is_refused && self == IfRefused::Continue { Ok(()) } else { change }
    }
}

/// Maximum size of a file that is read into memory, in bytes. The charm's files are far smaller.
const READ_BYTES_MAX: u64 = 16 << 20;

/// The content of a regular file; `None` only if there is no such file. Links are not followed: others can
/// write to some of the directories, and this process can read everything.
///
/// # Errors
/// Anything else that prevents reading it, including that it is not a regular file or is larger than 16 MiB.
pub fn read(path: impl AsRef<Path>) -> Result<Option<Vec<u8>>> {
    absent_is_none(read_regular(path.as_ref(), OFlags::NOFOLLOW))
}

/// The same as text.
pub fn text(path: impl AsRef<Path>) -> Result<Option<String>> {
    Ok(read(path)?.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
}

/// The same as [`read`] for a file named by an operator, which may be a link.
pub fn read_named(path: impl AsRef<Path>) -> Result<Option<Vec<u8>>> {
    absent_is_none(read_regular(path.as_ref(), OFlags::empty()))
}

/// Does not wait for a pipe.
fn read_regular(path: &Path, how: OFlags) -> Result<Vec<u8>> {
    let flags = (how | OFlags::NONBLOCK).bits().cast_signed();
    let file = OpenOptions::new().read(true).custom_flags(flags).open(path).map_err(|error| {
        let is_link = error.raw_os_error() == Some(Errno::LOOP.raw_os_error());
        if is_link { Error::new(ErrorKind::InvalidInput, "it is a link") } else { error }
    })?;
    if !file.metadata()?.is_file() {
        return Err(Error::new(ErrorKind::InvalidInput, "it is not a regular file"));
    }
    let mut bytes = Vec::new();
    file.take(READ_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > READ_BYTES_MAX {
        return Err(Error::new(ErrorKind::FileTooLarge, "it is larger than 16 MiB"));
    }
    Ok(bytes)
}

/// The names in a directory, sorted; none if there is no such directory.
pub fn list(path: impl AsRef<Path>) -> Result<Vec<String>> {
    let Some(entries) = absent_is_none(fs::read_dir(path))? else { return Ok(Vec::new()) };
    let names: Result<Vec<String>> =
        entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect();
    let mut names = names?;
    names.sort();
    Ok(names)
}

/// Replaces a file atomically, or leaves it alone if it already has this content and mode. A crash leaves
/// either the old file or the new one; a link is replaced, not followed.
pub fn write_atomic(path: impl AsRef<Path>, bytes: &[u8], mode: u32) -> Result<Written> {
    write_atomic_with(path.as_ref(), bytes, mode, IfRefused::Fail)
}

/// Like [`write_atomic`], for a file that may be on a network share.
pub fn write_atomic_with(path: &Path, bytes: &[u8], mode: u32, if_refused: IfRefused) -> Result<Written> {
    if is_like_that(path, bytes, mode)? {
        return Ok(Written::Same);
    }
    let (directory, name) = parts(path)?;
    // Always the same name, so that the next attempt replaces what a crash left behind.
    let temporary = directory.join(format!(".{name}.new"));
    remove_if_exists(&temporary)?;
    let written = fill(&temporary, bytes, mode, if_refused).and_then(|()| fs::rename(&temporary, path));
    if let Err(error) = written {
        // The first error says more than one about the leftover.
        let _ = remove_if_exists(&temporary);
        return Err(error);
    }
    sync_directory(directory)?;
    Ok(Written::Changed)
}

fn is_like_that(path: &Path, bytes: &[u8], mode: u32) -> Result<bool> {
    let Some(meta) = absent_is_none(fs::symlink_metadata(path))? else { return Ok(false) };
    let plain = meta.is_file() && meta.permissions().mode() & 0o7777 == mode;
    Ok(plain && meta.len() == bytes.len() as u64 && read(path)?.as_deref() == Some(bytes))
}

/// The bits of a mode that let the group or everybody read.
const READABLE_BY_OTHERS: u32 = 0o044;

/// Whether the mode of this file or directory lets users other than its owner read it.
pub fn others_can_read(path: &Path) -> bool {
    path.metadata().is_ok_and(|found| found.permissions().mode() & READABLE_BY_OTHERS != 0)
}

fn fill(path: &Path, bytes: &[u8], mode: u32, if_refused: IfRefused) -> Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path)?;
    // The umask can only have removed permissions, so the file was never more accessible than requested.
    if_refused.judge(file.set_permissions(Permissions::from_mode(mode)))?;
    // Some shares accept every mode and keep their own.
    if if_refused == IfRefused::Fail && mode & READABLE_BY_OTHERS == 0 && others_can_read(path) {
        return Err(Error::other("its file system ignores modes, so other users could read it"));
    }
    file.write_all(bytes)?;
    file.sync_all()
}

/// Creates a directory with this mode, and its parents with the usual one; corrects the mode of an existing
/// one.
pub fn make_dir(path: impl AsRef<Path>, mode: u32) -> Result<Written> {
    let path = path.as_ref();
    let made = make_missing_dir(path, mode)?;
    if fs::metadata(path)?.permissions().mode() & 0o7777 == mode {
        return Ok(made);
    }
    fs::set_permissions(path, Permissions::from_mode(mode))?;
    Ok(Written::Changed)
}

/// The same, but leaves an existing directory unchanged, since it is somebody else's.
pub fn make_missing_dir(path: impl AsRef<Path>, mode: u32) -> Result<Written> {
    make_missing_dir_with(path.as_ref(), mode, IfRefused::Fail)
}

/// Like [`make_missing_dir`], for a directory that may be on a network share.
pub fn make_missing_dir_with(path: &Path, mode: u32, if_refused: IfRefused) -> Result<Written> {
    if let Some(parent) = path.parent().filter(|parent| !parent.as_os_str().is_empty() && !parent.exists()) {
        make_missing_dir_with(parent, 0o755, if_refused)?;
    }
    match DirBuilder::new().mode(mode).create(path) {
        // The umask may have removed permissions. A link that has taken its place is not followed.
        Ok(()) => {
            let flags = (OFlags::DIRECTORY | OFlags::NOFOLLOW).bits().cast_signed();
            let made = OpenOptions::new().read(true).custom_flags(flags).open(path)?;
            if_refused.judge(made.set_permissions(Permissions::from_mode(mode))).map(|()| Written::Changed)
        }
        Err(error) if error.kind() == ErrorKind::AlreadyExists && path.is_dir() => Ok(Written::Same),
        Err(error) => Err(error),
    }
}

/// Renames a file or directory to `PATH.LABEL-20240229T123456Z` beside it and returns the new name. Nothing
/// is ever overwritten: a second one in the same second gets `-2`.
///
/// # Errors
/// There is nothing at `path`, or it cannot be renamed within its directory (a mount point cannot).
pub fn move_aside(path: impl AsRef<Path>, label: &str) -> Result<PathBuf> {
    let path = path.as_ref();
    let (directory, name) = parts(path)?;
    let now = clock::now();
    let day = now.date().to_string().replace('-', "");
    let time = format!("{day}T{:02}{:02}{:02}Z", now.hour(), now.minute(), now.second());
    publish_beside(path, directory, &format!("{name}.{label}-{time}"))
}

/// Gives a finished file its final name, and syncs that to disk. A name that is taken is an error,
/// `AlreadyExists`.
pub fn publish(from: impl AsRef<Path>, to: impl AsRef<Path>) -> Result<()> {
    let (directory, _) = parts(to.as_ref())?;
    rename_to_free_name(from.as_ref(), to.as_ref())?;
    sync_directory(directory)
}

/// Moves something to `directory` on the same file system under this name, or with `-2` and so on appended if
/// that is taken. Returns its new path.
pub fn publish_beside(from: &Path, directory: &Path, name: &str) -> Result<PathBuf> {
    first_free(&directory.join(name), |to| publish(from, to))
}

/// The first of `path`, `path-2` and so on that can be taken: `AlreadyExists` means that it cannot.
pub(super) fn first_free(path: &Path, take: impl Fn(&Path) -> Result<()>) -> Result<PathBuf> {
    for number in 1..100 {
        let more = if number == 1 { String::new() } else { format!("-{number}") };
        let name = PathBuf::from(format!("{}{more}", path.display()));
        match take(&name) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            taken => return taken.map(|()| name),
        }
    }
    Err(Error::new(ErrorKind::AlreadyExists, "cannot find an unused name"))
}

pub(super) fn must_be_free(name: &Path) -> Result<()> {
    let taken = absent_is_none(fs::symlink_metadata(name))?;
    taken.map_or(Ok(()), |_| Err(ErrorKind::AlreadyExists.into()))
}

fn rename_to_free_name(from: &Path, to: &Path) -> Result<()> {
    match rustix::fs::renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE) {
        // Some file systems (NFS, older FUSE) do not support this in one call; checking first is the next
        // best.
        Err(Errno::INVAL | Errno::NOSYS) => must_be_free(to).and_then(|()| fs::rename(from, to)),
        other => Ok(other?),
    }
}

/// Removes a file if it exists.
pub fn remove_if_exists(path: impl AsRef<Path>) -> Result<()> {
    absent_is_none(fs::remove_file(path)).map(drop)
}

/// Removes a file for good if it exists: not even a power cut brings it back.
///
/// # Errors
/// It exists but cannot be removed.
pub fn remove_for_good(path: impl AsRef<Path>) -> Result<()> {
    let (directory, _) = parts(path.as_ref())?;
    absent_is_none(fs::remove_file(&path))?.map_or(Ok(()), |()| sync_directory(directory))
}

/// Changes a file's owner to the user who should fetch it; does nothing if this machine has no such user.
pub fn give_to(user: &str, path: impl AsRef<Path>) -> Result<()> {
    ids_of(user)?.map_or(Ok(()), |(user, group)| std::os::unix::fs::lchown(path, Some(user), Some(group)))
}

/// The same for an open file, so that nobody can replace it in between.
pub fn give_open_file_to(user: &str, file: &File) -> Result<()> {
    ids_of(user)?.map_or(Ok(()), |(user, group)| std::os::unix::fs::fchown(file, Some(user), Some(group)))
}

/// The ids of a user and its primary group, if this machine has that user.
pub fn ids_of(user: &str) -> Result<Option<(u32, u32)>> {
    Ok(owner(user, &fs::read_to_string("/etc/passwd")?))
}

/// Read from the file, because a static binary cannot use the
/// system's other sources of users.
fn owner(name: &str, passwd: &str) -> Option<(u32, u32)> {
    passwd.lines().find_map(|line| {
        let fields: Vec<&str> = line.split(':').collect();
        let [user, _, number, group, ..] = fields[..] else { return None };
        (user == name).then_some((number.parse().ok()?, group.parse().ok()?))
    })
}

/// A missing file is an answer; anything else is an error.
pub fn absent_is_none<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

fn parts(path: &Path) -> Result<(&Path, &str)> {
    let name = path.file_name().and_then(|name| name.to_str());
    match (path.parent(), name) {
        (Some(directory), Some(name)) if directory != Path::new("") => Ok((directory, name)),
        _ => Err(Error::new(
            ErrorKind::InvalidInput,
            "cannot use a path without a directory and a readable file name",
        )),
    }
}

/// Without this a power cut right after a rename can bring the old name back.
fn sync_directory(directory: &Path) -> Result<()> {
    File::open(directory)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mode(path: &Path) -> u32 {
        fs::symlink_metadata(path).unwrap().permissions().mode() & 0o7777
    }

    #[test]
    fn a_file_is_written_once_and_then_left_alone() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("server.key");
        assert_eq!(write_atomic(&path, b"one", 0o600).unwrap(), Written::Changed);
        assert_eq!(write_atomic(&path, b"one", 0o600).unwrap(), Written::Same);
        assert_eq!(mode(&path), 0o600);
        assert_eq!(write_atomic(&path, b"one", 0o640).unwrap(), Written::Changed);
        assert_eq!(mode(&path), 0o640);
        assert_eq!(write_atomic(&path, b"two", 0o640).unwrap(), Written::Changed);
        assert_eq!(read(&path).unwrap().unwrap(), b"two");
        assert_eq!(list(home.path()).unwrap(), ["server.key"]);
    }

    #[test]
    fn a_crashs_leftover_is_removed() {
        let home = tempfile::tempdir().unwrap();
        fs::write(home.path().join(".a.new"), "half").unwrap();
        write_atomic(home.path().join("a"), b"whole", 0o644).unwrap();
        assert_eq!(list(home.path()).unwrap(), ["a"]);
    }

    #[test]
    fn a_link_is_replaced_and_its_target_is_not_touched() {
        let home = tempfile::tempdir().unwrap();
        let (target, link) = (home.path().join("target"), home.path().join("link"));
        fs::write(&target, "kept").unwrap();
        std::os::unix::fs::symlink(&target, &link).unwrap();
        write_atomic(&link, b"new", 0o644).unwrap();
        assert_eq!(
            (fs::read(&target).unwrap(), fs::read(&link).unwrap()),
            (b"kept".to_vec(), b"new".to_vec())
        );
    }

    #[test]
    fn only_a_missing_file_reads_as_absent() {
        let home = tempfile::tempdir().unwrap();
        assert_eq!(read(home.path().join("none")).unwrap(), None);
        assert!(list(home.path().join("none")).unwrap().is_empty());
        assert!(read(home.path()).is_err());
        remove_if_exists(home.path().join("none")).unwrap();
        assert!(remove_if_exists(home.path()).is_err());
        assert!(write_atomic(home.path().join("no/such/file"), b"", 0o644).is_err());
    }

    #[test]
    fn only_regular_files_are_read_and_others_are_replaced() {
        let home = tempfile::tempdir().unwrap();
        let path = |name: &str| home.path().join(name);
        fs::write(path("secret"), "key").unwrap();
        std::os::unix::fs::symlink(path("secret"), path("link")).unwrap();
        rustix::fs::mkfifoat(CWD, path("pipe"), rustix::fs::Mode::from(0o600)).unwrap();
        File::create(path("large")).unwrap().set_len(READ_BYTES_MAX + 1).unwrap();
        for (name, why) in [
            ("link", "it is a link"),
            ("pipe", "it is not a regular file"),
            ("", "it is not a regular file"),
            ("large", "it is larger than 16 MiB"),
        ] {
            assert_eq!(read(path(name)).unwrap_err().to_string(), why, "{name}");
        }
        assert_eq!(read(path("none")).unwrap(), None);
        assert_eq!(read("/proc/self/stat").unwrap().map(|bytes| bytes.is_empty()), Some(false));
        assert_eq!(read_named(path("link")).unwrap().as_deref(), Some(&b"key"[..]));
        for name in ["link", "pipe"] {
            write_atomic(path(name), b"own", 0o644).unwrap();
            assert_eq!(read(path(name)).unwrap().as_deref(), Some(&b"own"[..]));
        }
        assert_eq!(fs::read(path("secret")).unwrap(), b"key");
    }

    #[test]
    fn a_directory_gets_its_mode_whether_new_or_not() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("a/b");
        assert_eq!(make_dir(&path, 0o700).unwrap(), Written::Changed);
        assert_eq!((mode(&path), mode(path.parent().unwrap()) & 0o700), (0o700, 0o700));
        assert_eq!(make_dir(&path, 0o700).unwrap(), Written::Same);
        assert_eq!(make_missing_dir(&path, 0o755).unwrap(), Written::Same);
        assert_eq!(mode(&path), 0o700);
        assert_eq!(make_dir(&path, 0o755).unwrap(), Written::Changed);
        assert_eq!(mode(&path), 0o755);
        fs::write(home.path().join("file"), "").unwrap();
        assert!(make_dir(home.path().join("file"), 0o755).is_err());
    }

    #[test]
    fn data_set_aside_never_replaces_anything() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("member");
        let mut names = std::collections::BTreeSet::new();
        for round in 0..3 {
            fs::create_dir(&path).unwrap();
            fs::write(path.join("data"), round.to_string()).unwrap();
            let aside = move_aside(&path, "removed").unwrap();
            assert!(!path.exists());
            assert_eq!(fs::read_to_string(aside.join("data")).unwrap(), round.to_string());
            assert!(aside.to_string_lossy().contains("member.removed-2"), "{}", aside.display());
            names.insert(aside);
        }
        assert_eq!(names.len(), 3);
        assert_eq!(move_aside(&path, "removed").unwrap_err().kind(), ErrorKind::NotFound);
    }

    #[test]
    fn a_finished_file_never_replaces_another() {
        let home = tempfile::tempdir().unwrap();
        let (partial, whole) = (home.path().join(".partial"), home.path().join("whole"));
        fs::write(&partial, "one").unwrap();
        publish(&partial, &whole).unwrap();
        fs::write(&partial, "two").unwrap();
        assert_eq!(publish(&partial, &whole).unwrap_err().kind(), ErrorKind::AlreadyExists);
        let other = home.path().join(".third");
        fs::write(&other, "three").unwrap();
        assert_eq!(publish_beside(&other, home.path(), "whole").unwrap(), home.path().join("whole-2"));
        assert_eq!((fs::read(&whole).unwrap(), partial.exists()), (b"one".to_vec(), true));
    }

    #[test]
    fn owners_are_found() {
        let passwd = "root:x:0:0:root:/root:/bin/bash\nubuntu:x:1000:1001:Ubuntu:/home/ubuntu:/bin/bash\n";
        assert_eq!(owner("ubuntu", passwd), Some((1000, 1001)));
        assert_eq!(owner("nobody", passwd), None);
        assert!(give_to("root", "/no/such/file").is_err());
        give_to("no-such-user-here", "/no/such/file").unwrap();
    }

    #[test]
    fn only_a_refusal_is_tolerated_and_only_on_request() {
        for refusal in [Errno::PERM, Errno::NOTSUP, Errno::INVAL] {
            assert!(IfRefused::Continue.judge(Err(refusal.into())).is_ok(), "{refusal}");
            assert!(IfRefused::Fail.judge(Err(refusal.into())).is_err(), "{refusal}");
        }
        for fault in [Errno::IO, Errno::NOENT, Errno::ROFS] {
            assert!(IfRefused::Continue.judge(Err(fault.into())).is_err(), "{fault}");
        }
    }
}
