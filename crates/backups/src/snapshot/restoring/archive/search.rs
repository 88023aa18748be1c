//! Looks through an attached file and the archives inside it, in one pass, with limits on depth, entries, bytes and
//! time.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek as _};
use std::time::Instant;

use anyhow::{Result, ensure};
use tar::EntryType;
use zip::CompressionMethod::{Deflated, Stored};
use zip::result::ZipError;
// The usual reader loads the whole list of entries, however long it is.
use zip::unstable::read::ZipIterable;

use super::found::{Damaged, Found, Place, Wrapping, dangerous, unreadable};
use super::gzip::Members;
use super::kind::{HEAD, Kind, Unread};
use crate::snapshot::restoring::bounded::{Bounded, Budget};

/// More entries than any snapshot or backup has.
pub(super) const ENTRIES_MAX: usize = 10_000;
/// Maximum size between two entries: headers, and the long names and other extensions before some of them.
pub(super) const HEADERS_BYTES: u64 = 1 << 20;
/// Maximum size of other files in an archive, for example if somebody packed a whole directory.
pub(super) const BESIDE_BYTES_MAX: u64 = 256 << 20;
/// Enough for a `.tar.gz` in another one in a zip archive.
const WRAPPINGS_MAX: usize = 5;
/// Linux has no longer path.
const NAME_BYTES_MAX: usize = 4096;
const BUFFER: usize = 128 << 10;

const TOO_DEEP: Unread =
    Unread::Mistaken("nested in too many archives; unpack it, and attach the snapshot alone");
const UNUSUAL_ZIP: Unread = Unread::Packed("encrypted, or compressed in an unusual way", "unzip FILE");
const SPARSE: Unread = Unread::Packed("a sparse file in pax format", "tar -xf FILE");

/// Adds everything of interest in `file` to `found`.
pub(super) fn search(mut file: File, until: Instant, found: &mut Found) -> Result<()> {
    let mut search = Search { found, until, entries: 0, beside: 0 };
    let kind = Kind::of(&head(&mut file)?);
    let size = file.metadata().and_then(|about| file.rewind().map(|()| about.len())).map_err(unreadable)?;
    match kind {
        Kind::Zip => search.zip(file, &Place::default()),
        _ => search.file(&mut BufReader::with_capacity(BUFFER, file), &Place::default(), Some(size)),
    }
}

fn head(from: &mut dyn Read) -> Result<Vec<u8>> {
    let mut head = Vec::new();
    from.take(HEAD as u64).read_to_end(&mut head).map_err(unreadable)?;
    Ok(head)
}

struct Search<'a> {
    found: &'a mut Found,
    until: Instant,
    entries: usize,
    /// Bytes that were unpacked only to get past them.
    beside: u64,
}

impl Search<'_> {
    /// Reads a file to its end only if it is of interest. `size`: its bytes, if they are known beforehand.
    fn file(&mut self, from: &mut dyn Read, place: &Place, size: Option<u64>) -> Result<()> {
        let budget = Budget::new(u64::MAX, self.until);
        let mut from = Bounded { inner: from, budget: &budget };
        if self.found.add_to_directory(&mut from, place)? {
            return Ok(());
        }
        let head = head(&mut from)?;
        let mut from = head.as_slice().chain(from);
        match Kind::of(&head) {
            Kind::Database => self.found.add_database(&mut from, place, size)?,
            Kind::Unread(unread) => self.leave_out(place, unread),
            Kind::Other => self.found.add_other(place, ""),
            _ if place.wrappings.len() == WRAPPINGS_MAX => self.leave_out(place, TOO_DEEP),
            Kind::Gzip => {
                let mut inflated = Members::new(BufReader::with_capacity(BUFFER, from));
                self.file(&mut inflated, &place.inside(Wrapping::Gzip, ""), None)?;
            }
            Kind::Tar => self.tar(&mut from, place)?,
            Kind::Zip => {
                let file = self.found.spill(&mut from)?;
                self.zip(file, place)?;
            }
        }
        Ok(())
    }

    /// A file in an archive. If it is a damaged archive itself, that matters only if nothing else is found.
    fn entry(&mut self, from: &mut dyn Read, place: &Place, size: u64) -> Result<()> {
        let head = head(from)?;
        let before = self.found.begun;
        let is_archive = matches!(Kind::of(&head), Kind::Gzip | Kind::Tar | Kind::Zip);
        match self.file(&mut head.as_slice().chain(from), place, Some(size)) {
            Err(error) if is_archive && self.found.begun == before && error.is::<Damaged>() => {
                self.found.add_other(place, " (damaged)");
                self.found.unread.get_or_insert_with(|| format!("{}: {error:#}", place.shown()));
                Ok(())
            }
            outcome => outcome,
        }
    }

    fn tar(&mut self, from: &mut dyn Read, place: &Place) -> Result<()> {
        let budget = Budget::new(HEADERS_BYTES, self.until);
        let mut archive = tar::Archive::new(Bounded { inner: from, budget: &budget });
        // Another archive may follow this one's end, and gzip's checksum is only compared at the very end.
        archive.set_ignore_zeros(true);
        for entry in archive.entries().map_err(unreadable)? {
            let mut entry = entry.map_err(unreadable)?;
            let mut place = self.enter(place, Wrapping::Tar, &entry.path_bytes())?;
            place.modified_s = entry.header().mtime().ok().filter(|at_s| *at_s > 0);
            let kind = entry.header().entry_type();
            let size = entry.size();
            let stored =
                if kind.is_gnu_sparse() { entry.header().entry_size().map_err(unreadable)? } else { size };
            budget.allow(stored.saturating_add(HEADERS_BYTES));
            match kind {
                _ if place.name.contains("GNUSparseFile.") => self.leave_out(&place, SPARSE),
                EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                    self.entry(&mut entry, &place, size)?;
                }
                EntryType::Directory | EntryType::XGlobalHeader => {}
                EntryType::Symlink | EntryType::Link => self.found.add_other(&place, " (a link)"),
                _ => self.found.add_other(&place, " (a special file)"),
            }
            self.beside = self.beside.saturating_add(budget.left().saturating_sub(HEADERS_BYTES));
            ensure!(
                self.beside <= BESIDE_BYTES_MAX,
                "the archive contains more than {} MiB of data that is not a snapshot; attach the snapshot \
                 alone",
                BESIDE_BYTES_MAX >> 20
            );
        }
        Ok(())
    }

    fn zip(&mut self, file: File, place: &Place) -> Result<()> {
        let damaged = |error: ZipError| unreadable(io::Error::other(error));
        let mut archive = ZipIterable::try_new(BufReader::new(file), Default::default()).map_err(damaged)?;
        let entries = archive.files().map_err(damaged)?;
        while let Some(entry) = entries.next() {
            let entry = entry.map_err(damaged)?;
            let place = self.enter(place, Wrapping::Zip, entry.name_raw())?;
            let size = entry.size();
            if entry.is_symlink() {
                self.found.add_other(&place, " (a link)");
            } else if entry.encrypted() || !matches!(entry.compression(), Stored | Deflated) {
                self.leave_out(&place, UNUSUAL_ZIP);
            } else if !entry.is_dir() {
                let mut file =
                    entry.with_reader(entries.reader_mut(), Default::default()).map_err(damaged)?;
                self.entry(&mut file, &place, size)?;
            }
        }
        Ok(())
    }

    /// Counts an entry of the archive at `place`, and returns its own place.
    fn enter(&mut self, place: &Place, wrapping: Wrapping, name: &[u8]) -> Result<Place> {
        self.entries += 1;
        ensure!(self.entries <= ENTRIES_MAX, dangerous(&format!("more than {ENTRIES_MAX} entries")));
        ensure!(name.len() <= NAME_BYTES_MAX, dangerous("an excessively long file name"));
        // Some programs on Windows write its own separator.
        Ok(place.inside(wrapping, &String::from_utf8_lossy(name).replace('\\', "/")))
    }

    fn leave_out(&mut self, place: &Place, unread: Unread) {
        let subject = match (place.name.is_empty(), place.wrappings.is_empty()) {
            (true, true) => "the snapshot resource".to_owned(),
            (true, false) => "the content of the gzip file".to_owned(),
            (false, _) => format!("{} in the archive", place.shown()),
        };
        self.found.add_other(place, "");
        self.found.unread.get_or_insert_with(|| unread.explain(&subject));
    }
}
