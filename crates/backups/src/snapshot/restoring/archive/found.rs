//! What was found in an attached file, and its copies on the disk. They have names of our own, so no path or link
//! in an archive leads anywhere. They are not synced: etcd's tool copies them again.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, Read, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Error, Result, anyhow, ensure};
use etcd_charm_ports::etcd;

use crate::snapshot::restoring::bounded::Excess;

pub(super) const CANNOT_UNPACK: &str = "cannot unpack the snapshot";
/// More databases and data directories than anybody chooses from by name.
const CANDIDATES_MAX: usize = 100;

/// Where something is in the attached file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Place {
    /// The names of the entries that lead to it, joined by `/`.
    pub name: String,
    /// What it is wrapped in, from the outside inwards.
    pub wrappings: Vec<Wrapping>,
    /// When it was last modified, if a tar archive says so (Unix time, in seconds).
    pub modified_s: Option<u64>,
}

/// A format that contains other files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wrapping {
    Gzip,
    Tar,
    Zip,
}

impl Place {
    /// What is inside the file at this place; in gzip that has no name.
    pub fn inside(&self, wrapping: Wrapping, entry: &str) -> Place {
        let slash = if self.name.is_empty() || entry.is_empty() { "" } else { "/" };
        let wrappings = [&self.wrappings[..], &[wrapping]].concat();
        Place { name: format!("{}{slash}{entry}", self.name), wrappings, modified_s: self.modified_s }
    }

    /// `database in a tar.gz in a zip archive`
    pub fn format(&self, what: &str) -> String {
        let mut words = what.to_owned();
        let mut rest = &self.wrappings[..];
        loop {
            let (outer, word) = match rest {
                [] => return words,
                [outer @ .., Wrapping::Gzip, Wrapping::Tar] => (outer, " in a tar.gz"),
                [outer @ .., Wrapping::Gzip] => (outer, " in a gzip file"),
                [outer @ .., Wrapping::Tar] => (outer, " in a tar archive"),
                [outer @ .., Wrapping::Zip] => (outer, " in a zip archive"),
            };
            words.push_str(word);
            rest = outer;
        }
    }

    /// The name for a message: short, and on one line.
    pub fn shown(&self) -> String {
        let cut = self.name.char_indices().rev().nth(100).map_or(0, |(at, _)| at);
        format!("{}{}", if cut > 0 { "…" } else { "" }, self.name[cut..].replace(char::is_control, "?"))
    }
}

/// What a database's digest says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Digest {
    Matches,
    Differs,
    Missing,
}

/// A file of bbolt.
#[derive(Debug)]
pub(super) struct Candidate {
    pub place: Place,
    pub path: PathBuf,
    pub bytes: u64,
    pub digest: Digest,
}

/// A member's log and raft snapshots.
#[derive(Debug)]
pub(super) struct Directory {
    /// Its name is what comes before `wal/` and `snap/`.
    pub place: Place,
    /// Has `member/wal` and `member/snap`.
    pub path: PathBuf,
    pub bytes: u64,
    pub has_log: bool,
}

/// Everything of interest so far.
#[derive(Debug, Default)]
pub(super) struct Found {
    pub databases: Vec<Candidate>,
    pub directories: Vec<Directory>,
    /// Why the first file in a format that is not read was left out.
    pub unread: Option<String>,
    /// The names of all other files. The search limits their number.
    pub others: Vec<String>,
    /// How many files of a backup were met, even if they could not be read to their end.
    pub begun: usize,
    folder: PathBuf,
    /// Bytes that one database may have. All copies together may have twice as many, since only one is kept.
    limit: u64,
    written: u64,
    files: usize,
}

impl Found {
    pub fn new(folder: &Path, limit: u64) -> Found {
        Found { folder: folder.to_owned(), limit, ..Found::default() }
    }

    /// Copies a database, and checks its digest on the way. `size`: what its archive announces.
    pub fn add_database(&mut self, from: &mut dyn Read, place: &Place, size: Option<u64>) -> Result<()> {
        self.begun += 1;
        self.check_count()?;
        check_size(size.unwrap_or(0), self.limit)?;
        let path = self.new_path();
        let (bytes, matches) = self.copy(from, &path, size.is_none_or(etcd::has_digest))?;
        let digest = match matches {
            true => Digest::Matches,
            false if etcd::has_digest(bytes) => Digest::Differs,
            false => Digest::Missing,
        };
        self.databases.push(Candidate { place: place.clone(), path, bytes, digest });
        Ok(())
    }

    /// Copies a file if it is `wal/*.wal` or `snap/*.snap`, and returns whether it is.
    pub fn add_to_directory(&mut self, from: &mut dyn Read, place: &Place) -> Result<bool> {
        let mut parts = place.name.rsplit('/');
        let (Some(file), Some(folder @ ("wal" | "snap"))) = (parts.next(), parts.next()) else {
            return Ok(false);
        };
        // macOS keeps the attributes of each file in another one, `._NAME`.
        if file.starts_with('.') || !file.ends_with(&format!(".{folder}")) {
            return Ok(false);
        }
        self.begun += 1;
        let name = &place.name[..place.name.len() - file.len() - folder.len() - 1];
        let known = self.directories.iter().position(|directory| directory.place.name == name);
        let index = known.unwrap_or(self.directories.len());
        if known.is_none() {
            self.check_count()?;
            let place = Place { name: name.to_owned(), ..place.clone() };
            let path = self.new_path();
            make(&path.join("member/wal"))?;
            make(&path.join("member/snap"))?;
            self.directories.push(Directory { place, path, bytes: 0, has_log: false });
        }
        let path = self.directories[index].path.join("member").join(folder).join(file);
        self.directories[index].bytes += self.copy(from, &path, false)?.0;
        self.directories[index].has_log |= folder == "wal";
        Ok(true)
    }

    /// A nameless copy, for a format that cannot be read as a stream.
    pub fn spill(&mut self, from: &mut dyn Read) -> Result<File> {
        let path = self.new_path();
        self.copy(from, &path, false)?;
        let file = File::open(&path).context(CANNOT_UNPACK)?;
        std::fs::remove_file(path).context(CANNOT_UNPACK)?;
        Ok(file)
    }

    /// Notes a file that is of no use.
    pub fn add_other(&mut self, place: &Place, remark: &str) {
        if !place.name.is_empty() {
            self.others.push(format!("{}{remark}", place.shown()));
        }
    }

    fn check_count(&self) -> Result<()> {
        if self.databases.len() + self.directories.len() < CANDIDATES_MAX {
            return Ok(());
        }
        Err(dangerous(&format!("more than {CANDIDATES_MAX} databases or WALs")))
    }

    fn new_path(&mut self) -> PathBuf {
        self.files += 1;
        self.folder.join(self.files.to_string())
    }

    /// Returns its size, and whether it ends with a matching digest, if `is_hashed`.
    fn copy(&mut self, from: &mut dyn Read, path: &Path, is_hashed: bool) -> Result<(u64, bool)> {
        let to = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path);
        let to = to.context(CANNOT_UNPACK)?;
        let room = self.limit.min(self.limit.saturating_mul(2) - self.written);
        let mut copying = Copying { from, to, bytes: 0, room, failure: None };
        let outcome = if is_hashed {
            match etcd::check_snapshot(&mut copying) {
                Err(etcd::Error::SnapshotFile(error)) => Err(error),
                checked => Ok(checked.is_ok()),
            }
        } else {
            let mut buffered = io::BufReader::with_capacity(128 << 10, &mut copying);
            io::copy(&mut buffered, &mut io::sink()).map(|_| false)
        };
        let matches = outcome.map_err(|error| copying.failure.unwrap_or_else(|| unreadable(error)))?;
        self.written += copying.bytes;
        Ok((copying.bytes, matches))
    }
}

/// Writes to a file whatever is read through it.
struct Copying<'a> {
    from: &'a mut dyn Read,
    to: File,
    bytes: u64,
    room: u64,
    /// Why a read failed, unless the source is the cause.
    failure: Option<Error>,
}

impl Read for Copying<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.from.read(buffer)?;
        self.bytes += count as u64;
        let fits = check_size(self.bytes, self.room);
        self.failure = fits.and_then(|()| self.to.write_all(&buffer[..count]).context(CANNOT_UNPACK)).err();
        if self.failure.is_some() { Err(io::ErrorKind::Other.into()) } else { Ok(count) }
    }
}

fn make(folder: &Path) -> Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(folder).context(CANNOT_UNPACK)
}

/// Anything larger would fill the disk, perhaps on purpose.
pub(super) fn check_size(bytes: u64, limit: u64) -> Result<()> {
    ensure!(
        bytes <= limit,
        "the database in the archive is larger than the {} MiB for which this unit has space; free some \
         disk space and run restore again",
        limit >> 20
    );
    Ok(())
}

/// What an error of the source means.
pub(super) fn unreadable(error: io::Error) -> Error {
    match error.downcast::<Excess>() {
        Ok(Excess(what)) => dangerous(what),
        Err(error) => Damaged(error.to_string()).into(),
    }
}

/// More of something than any snapshot has.
pub(super) fn dangerous(what: &str) -> Error {
    anyhow!("the archive contains {what}, which is not expected in a snapshot; nothing was restored")
}

/// An archive that cannot be read to its end; with the reason.
#[derive(Debug, thiserror::Error)]
#[error("the archive is damaged: {0}; copy it again and compare its SHA-256 with the original's")]
pub(super) struct Damaged(String);
