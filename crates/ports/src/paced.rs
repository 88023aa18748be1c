//! Large scratch files that share a disk with etcd.
//!
//! The kernel collects written data in the page cache, and later sends it to the disk all at once. Each of etcd's syncs
//! then waits behind that data. I/O priorities do not apply to such writes, so the files here are synced in small steps.

use std::fs::File;
use std::io::{Read, Result, Write};
use std::num::NonZeroU64;
use std::path::Path;

use rustix::fs::{Advice, IFlags, fadvise, ioctl_getflags, ioctl_setflags};

/// A basic cloud disk writes this much in about 30 ms.
const STEP_BYTES: u64 = 4 << 20;

/// What happens to a file's data in the page cache.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cache {
    /// The data stays, because the file will be read in random order.
    Keep,
    /// The data is dropped after each step, so that it does not displace etcd's database.
    Evict,
}

/// A file that is written or read once, from its start.
#[derive(Debug)]
pub struct PacedFile {
    file: File,
    cache: Cache,
    position: u64,
}

impl PacedFile {
    /// The file must be positioned at its start.
    pub fn new(file: File, cache: Cache) -> PacedFile {
        PacedFile { file, cache, position: 0 }
    }

    /// Returns the file. Its last step is not synced.
    pub fn into_inner(self) -> File {
        self.file
    }

    /// Returns whether these bytes have completed a step.
    fn advance(&mut self, bytes: usize) -> bool {
        let steps_before = self.position / STEP_BYTES;
        self.position += bytes as u64;
        self.position / STEP_BYTES > steps_before
    }

    fn release_cache(&self) {
        if self.cache == Cache::Evict {
            // This is only advice, and a file system may reject it.
            let _ = fadvise(&self.file, 0, NonZeroU64::new(self.position), Advice::DontNeed);
        }
    }
}

impl Write for PacedFile {
    fn write(&mut self, bytes: &[u8]) -> Result<usize> {
        let count = self.file.write(bytes)?;
        if self.advance(count) {
            self.file.sync_data()?;
            self.release_cache();
        }
        Ok(count)
    }

    fn flush(&mut self) -> Result<()> {
        self.file.flush()
    }
}

impl Read for PacedFile {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize> {
        let count = self.file.read(buffer)?;
        if self.advance(count) {
            self.release_cache();
        }
        Ok(count)
    }
}

/// Paces other programs, like `chattr +S`: every write to a new file below this directory waits for the disk. Does
/// nothing on a file system without that attribute.
pub fn sync_writes_below(directory: &Path) -> Result<()> {
    let directory = File::open(directory)?;
    let changed =
        ioctl_getflags(&directory).and_then(|flags| ioctl_setflags(&directory, flags | IFlags::SYNC));
    if let Err(error) = changed {
        tracing::debug!(%error, "this file system does not support synchronous directories");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::Seek as _;

    use super::*;

    #[test]
    fn evicted_data_is_read_back_unchanged() {
        let data = b"0123456".repeat(STEP_BYTES as usize / 3);
        let mut writer = PacedFile::new(tempfile::tempfile().unwrap(), Cache::Evict);
        data.chunks(1_000_000).for_each(|chunk| writer.write_all(chunk).unwrap());
        let mut file = writer.into_inner();
        file.rewind().unwrap();
        let mut read = Vec::new();
        PacedFile::new(file, Cache::Evict).read_to_end(&mut read).unwrap();
        assert!(read == data);
    }

    /// `/dev/null` accepts writes but rejects syncs.
    #[test]
    fn a_file_is_synced_only_after_a_whole_step() {
        let mut file = PacedFile::new(File::options().write(true).open("/dev/null").unwrap(), Cache::Keep);
        file.write_all(&vec![0; STEP_BYTES as usize - 1]).unwrap();
        assert_eq!(file.write_all(&[0]).unwrap_err().kind(), std::io::ErrorKind::InvalidInput);
    }
}
