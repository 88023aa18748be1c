//! The files that a service's processes have open: what a server really uses, whatever its configuration says
//! by now.

use std::collections::BTreeSet;
use std::fs;
use std::io::Result;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use super::files::absent_is_none;

/// A service's main program may be a script that waits for the real one.
const GENERATIONS: usize = 4;

/// Paths of the regular files that the process and its children have open, if they are the same files on this
/// host.
pub fn open_files(pid: u32) -> Result<BTreeSet<PathBuf>> {
    of_family(pid, |link, path| is_the_same(link, &path).then_some(path))
}

/// The former paths of the files that they have open, and that were deleted or replaced since.
pub fn deleted_open_files(pid: u32) -> Result<BTreeSet<PathBuf>> {
    of_family(pid, |_, path| Some(path.to_str()?.strip_suffix(" (deleted)")?.into()))
}

/// The inode numbers of the sockets that they have open.
pub(super) fn socket_inodes(pid: u32) -> Result<BTreeSet<u64>> {
    of_family(pid, |_, path| path.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok())
}

/// What to list for a file descriptor's link and its target, if anything.
type Pick<T> = fn(&Path, PathBuf) -> Option<T>;

fn of_family<T: Ord>(pid: u32, pick: Pick<T>) -> Result<BTreeSet<T>> {
    let mut found = open_in(pid, pick)?;
    let mut generation = children(pid);
    for _ in 0..GENERATIONS {
        // A child that has just ended has no open files.
        generation.iter().for_each(|child| found.extend(open_in(*child, pick).unwrap_or_default()));
        generation = generation.into_iter().flat_map(children).collect();
    }
    Ok(found)
}

fn open_in<T: Ord>(pid: u32, pick: Pick<T>) -> Result<BTreeSet<T>> {
    let mut found = BTreeSet::new();
    for entry in fs::read_dir(format!("/proc/{pid}/fd"))? {
        let link = entry?.path();
        let path = absent_is_none(fs::read_link(&link))?;
        found.extend(path.and_then(|path| pick(&link, path)));
    }
    Ok(found)
}

/// Excludes sockets, deleted files, and files that have this name only in another mount namespace.
fn is_the_same(link: &Path, path: &Path) -> bool {
    let (Ok(open), Ok(here)) = (fs::metadata(link), fs::symlink_metadata(path)) else { return false };
    here.is_file() && (open.dev(), open.ino()) == (here.dev(), here.ino())
}

fn children(pid: u32) -> Vec<u32> {
    let list = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap_or_default();
    list.split_whitespace().filter_map(|pid| pid.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_found_where_they_are_now() {
        let home = tempfile::tempdir().unwrap();
        let at = |name: &str| home.path().canonicalize().unwrap().join(name);
        let _open = fs::File::create(at("open")).unwrap();
        let _deleted = fs::File::create(at("deleted")).unwrap();
        fs::remove_file(at("deleted")).unwrap();
        fs::write(at("closed"), "").unwrap();
        let found = open_files(std::process::id()).unwrap();
        let here: Vec<&PathBuf> = found.iter().filter(|path| path.starts_with(home.path())).collect();
        assert_eq!(here, [&at("open")]);
        let deleted = deleted_open_files(std::process::id()).unwrap();
        assert!(deleted.contains(&at("deleted")) && !deleted.contains(&at("open")));
        assert!(open_files(u32::MAX).is_err());
    }
}
