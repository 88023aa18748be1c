//! Spares the writer of a long change log in a directory from reading all its names to find the last ones.
//!
//! The last names stay known for as long as only this client changes the folder. They are no proof that the files still
//! exist: every listing asks the file system for each of them.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::PAGE;
use super::directory::{self, BATCH};

/// The most names that stay known. Steady writes make 5,400 between two full backups.
const NAMES_MAX: usize = 10 * PAGE;

/// A value that changes whenever a name in a folder comes or goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Stamp {
    inode: u64,
    changed_s: i64,
    changed_ns: i64,
}

impl Stamp {
    /// Without a stamp the folder is read, which also reports any error.
    pub fn of(folder: &Path) -> Option<Stamp> {
        // Opening the folder makes NFS ask its server.
        let found = File::open(folder).and_then(|open| open.metadata()).ok()?;
        Some(Stamp { inode: found.ino(), changed_s: found.ctime(), changed_ns: found.ctime_nsec() })
    }
}

/// All names in a folder that sort after `after`.
struct Tail {
    folder: PathBuf,
    after: String,
    names: BTreeSet<String>,
    stamp: Stamp,
    /// This client writes the folder. Any other cannot rely on the stamp, since two changes may share one tick.
    is_own: bool,
}

/// The tail of the long folder that was read last. Its methods block.
#[derive(Clone, Default)]
pub(super) struct KnownTail(Arc<Mutex<Option<Tail>>>);

impl KnownTail {
    fn lock(&self) -> MutexGuard<'_, Option<Tail>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The first batch of the names that sort after `after`, in order.
    pub fn names_after(&self, folder: &Path, after: &str) -> io::Result<Vec<String>> {
        // The lock is held while the folder is read, so that a name that is put meanwhile is noted afterwards.
        let mut known = self.lock();
        let stamp = Stamp::of(folder);
        if let Some(tail) = known.as_ref().filter(|tail| tail.folder == folder && tail.is_own)
            && Some(tail.stamp) == stamp
            && tail.after.as_str() <= after
        {
            return Ok(tail.names.iter().filter(|name| name.as_str() > after).cloned().collect());
        }

        let is_own = known.take_if(|tail| tail.folder == folder).is_some_and(|tail| tail.is_own);
        let mut skipped = 0;
        let is_wanted = |name: &str| {
            skipped += usize::from(name <= after);
            name > after
        };
        let found = directory::first_names(folder, BATCH, is_wanted)?;
        if let Some(stamp) = stamp
            && skipped > PAGE
            && found.len() < NAMES_MAX
        {
            let names = found.iter().cloned().collect();
            *known = Some(Tail { folder: folder.to_owned(), after: after.to_owned(), names, stamp, is_own });
        }
        Ok(found)
    }

    /// Notes that this client has put a file into a folder that had the stamp `before`.
    pub fn note_put(&self, folder: &Path, name: &str, before: Option<Stamp>) {
        let mut known = self.lock();
        known.take_if(|tail| tail.names.len() >= NAMES_MAX);
        let Some(tail) = known.as_mut().filter(|tail| tail.folder == folder) else { return };
        tail.names.insert(name.to_owned());
        tail.is_own = true;
        if before == Some(tail.stamp)
            && let Some(now) = Stamp::of(folder)
        {
            tail.stamp = now;
        }
    }
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;

    /// A long folder that ends with the name `c`, and a client that has read that end.
    fn long_folder() -> (TempDir, KnownTail) {
        let home = tempfile::tempdir().unwrap();
        for name in (0..=PAGE).map(|number| format!("a{number:04}")).chain(["c".to_owned()]) {
            File::create(home.path().join(name)).unwrap();
        }
        let known = KnownTail::default();
        assert_eq!(known.names_after(home.path(), "b").unwrap(), ["c"]);
        (home, known)
    }

    /// Notes a file that is not there afterwards, so that its name shows that the folder was not read.
    fn put_phantom(known: &KnownTail, folder: &Path) {
        let before = Stamp::of(folder);
        create_in_a_later_tick(folder, "phantom");
        std::fs::remove_file(folder.join("phantom")).unwrap();
        known.note_put(folder, "phantom", before);
    }

    fn create_in_a_later_tick(folder: &Path, name: &str) {
        let before = Stamp::of(folder);
        for _ in 0..1_000_000 {
            File::create(folder.join(name)).unwrap();
            if Stamp::of(folder) != before {
                return;
            }
            std::fs::remove_file(folder.join(name)).unwrap();
        }
        panic!("the folder's stamp never changes");
    }

    #[test]
    fn a_writer_reads_its_folder_again_only_for_earlier_names() {
        let (home, known) = long_folder();
        put_phantom(&known, home.path());
        assert_eq!(known.names_after(home.path(), "b").unwrap(), ["c", "phantom"]);
        assert_eq!(known.names_after(home.path(), "c").unwrap(), ["phantom"]);
        assert_eq!(known.names_after(home.path(), "a0999").unwrap(), ["a1000", "c"]);
    }

    #[test]
    fn what_others_add_before_or_after_a_put_is_listed() {
        let (home, known) = long_folder();
        create_in_a_later_tick(home.path(), "d");
        put_phantom(&known, home.path());
        assert_eq!(known.names_after(home.path(), "b").unwrap(), ["c", "d"]);
        put_phantom(&known, home.path());
        create_in_a_later_tick(home.path(), "e");
        assert_eq!(known.names_after(home.path(), "b").unwrap(), ["c", "d", "e"]);
    }

    #[test]
    fn an_emptied_store_has_no_names() {
        let (home, known) = long_folder();
        put_phantom(&known, home.path());
        std::fs::remove_dir_all(home.path()).unwrap();
        assert!(known.names_after(home.path(), "b").unwrap().is_empty());
    }
}
