//! Spares the writer of a long change log in a directory from reading all its names to find the last ones.
//!
//! The last names stay known for as long as only this client changes the folder. They are no proof that the files still
//! exist: every listing asks the file system for each of them. A name that somebody else adds in the very moment of an
//! upload shows only when the folder is read again, at the latest in the next complete audit.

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

/// All names that sort after `after`, for as long as their folder has this stamp.
struct Tail {
    after: String,
    names: BTreeSet<String>,
    stamp: Stamp,
}

/// The folder that this client has last put a file into. The stamp of any other proves nothing, since two changes may
/// share one tick.
#[derive(Default)]
struct OwnFolder {
    path: PathBuf,
    /// How many files this client has put, into any folder.
    puts: u64,
    tail: Option<Tail>,
}

/// What a client knows of the folder that it writes. Its methods block, but never hold the lock meanwhile.
#[derive(Clone, Default)]
pub(super) struct KnownTail(Arc<Mutex<OwnFolder>>);

impl KnownTail {
    fn lock(&self) -> MutexGuard<'_, OwnFolder> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The first batch of the names that sort after `after`, in order.
    pub fn names_after(&self, folder: &Path, after: &str) -> io::Result<Vec<String>> {
        let stamp = Stamp::of(folder);
        let mut own = self.lock();
        let is_own = own.path == folder;
        if is_own {
            own.tail.take_if(|tail| Some(tail.stamp) != stamp || after < tail.after.as_str());
            if let Some(tail) = &own.tail {
                return Ok(tail.names.iter().filter(|name| name.as_str() > after).cloned().collect());
            }
        }
        let puts_before = own.puts;
        drop(own);

        let mut skipped = 0;
        let is_wanted = |name: &str| {
            skipped += usize::from(name <= after);
            name > after
        };
        let found = directory::first_names(folder, BATCH, is_wanted)?;
        let is_worth_keeping = is_own && skipped > PAGE && found.len() < NAMES_MAX;
        let mut own = self.lock();
        // The names may lack a file that was put meanwhile.
        if let Some(stamp) = stamp
            && is_worth_keeping
            && own.puts == puts_before
        {
            own.tail = Some(Tail { after: after.to_owned(), names: found.iter().cloned().collect(), stamp });
        }
        Ok(found)
    }

    /// Notes that this client has put a file into a folder that had the stamp `before`.
    pub fn note_put(&self, folder: &Path, name: &str, before: Option<Stamp>) {
        let stamp = Stamp::of(folder);
        let mut own = self.lock();
        if let Some((mut tail, stamp)) = own.tail.take().zip(stamp)
            && own.path == folder
            && before == Some(tail.stamp)
            && tail.names.len() < NAMES_MAX
        {
            tail.names.insert(name.to_owned());
            own.tail = Some(Tail { stamp, ..tail });
        }
        own.path = folder.to_owned();
        own.puts += 1;
    }
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;

    /// A long folder that ends with the name `c`, and its writer, which has read that end.
    fn long_folder() -> (TempDir, KnownTail) {
        let home = tempfile::tempdir().unwrap();
        for name in (0..=PAGE).map(|number| format!("a{number:04}")).chain(["c".to_owned()]) {
            File::create(home.path().join(name)).unwrap();
        }
        let known = KnownTail::default();
        known.note_put(home.path(), "c", None);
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
