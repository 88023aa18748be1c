//! Tells random bytes from somebody's data. A new encrypted cloud volume has never been written to, so what
//! it returns is the decryption of nothing: random bytes. Source: the user guide of Amazon EBS, on the data of
//! new volumes.

use std::fs::File;
use std::io::{Result, Seek as _, SeekFrom};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

/// How much is read at either end, where all formats have their headers.
const END_BYTES: u64 = 1024 * 1024;
const SECTOR_BYTES: usize = 512;
/// A random sector has 221 different values on average, with a standard deviation of less than 5. Text and the
/// tables of file systems have far fewer.
const VALUES_MIN: usize = 170;
/// How much is read at each place between the ends.
const SAMPLE_BYTES: u64 = 64 * 1024;
/// Samples at equal distances.
const SAMPLES: u64 = 16;
/// How formats begin that look random and that `blkid` does not know: gzip, zstd, xz, bzip2, lz4, zip, 7z, and what
/// OpenSSL and age have encrypted.
const ARCHIVES: [&[u8]; 9] = [
    b"\x1f\x8b\x08",
    b"\x28\xb5\x2f\xfd",
    b"\xfd7zXZ",
    b"BZh",
    b"\x04\x22\x4d\x18",
    b"PK\x03\x04",
    b"7z\xbc\xaf",
    b"Salted__",
    b"age-encryption",
];

/// Whether every sector that is looked at is random. Those are both ends, and the places where file systems
/// keep spare superblocks, which outlive a damaged start: powers of two, and fractions of the size.
pub(super) fn has_no_structure(path: &Path) -> Result<bool> {
    let mut device = File::open(path)?;
    let size = device.seek(SeekFrom::End(0))?;
    let ends = [0, size.saturating_sub(END_BYTES)].map(|start| (start, END_BYTES));
    let powers = (END_BYTES.ilog2()..u64::BITS).map(|power| 1 << power).take_while(|start| *start < size);
    let fractions = (1..SAMPLES).map(|part| size / SAMPLES * part / SAMPLE_BYTES * SAMPLE_BYTES);
    for (start, length) in ends.into_iter().chain(powers.chain(fractions).map(|start| (start, SAMPLE_BYTES)))
    {
        let mut bytes = vec![0; usize::try_from(length.min(size - start)).map_err(std::io::Error::other)?];
        device.read_exact_at(&mut bytes, start)?;
        let is_archive = start == 0 && ARCHIVES.iter().any(|header| bytes.starts_with(header));
        if is_archive || !bytes.chunks(SECTOR_BYTES).all(is_random) {
            return Ok(false);
        }
    }
    Ok(true)
}

fn is_random(sector: &[u8]) -> bool {
    let mut is_seen = [false; 256];
    for byte in sector {
        is_seen[usize::from(*byte)] = true;
    }
    is_seen.iter().filter(|is_seen| **is_seen).count() >= VALUES_MIN
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;
    use crate::process::Run;

    fn scramble(file: &File, start: u64, length: u64) {
        let mut bytes = Vec::new();
        File::open("/dev/urandom").unwrap().take(length).read_to_end(&mut bytes).unwrap();
        file.write_all_at(&bytes, start).unwrap();
    }

    #[test]
    fn one_written_sector_among_random_ones_is_somebodys_data() {
        let (file, size) = (tempfile::NamedTempFile::new().unwrap(), 6 * END_BYTES);
        scramble(file.as_file(), 0, size);
        assert!(has_no_structure(file.path()).unwrap());
        for start in [0, END_BYTES - 512, 2 * END_BYTES, size / 2, size - 512] {
            file.as_file().write_all_at("somebody's data.".repeat(32).as_bytes(), start).unwrap();
            assert!(!has_no_structure(file.path()).unwrap(), "{start}");
            scramble(file.as_file(), start, 512);
        }
    }

    #[test]
    fn an_archive_is_somebodys_data_whether_zeros_or_random_bytes_follow_it() {
        let (file, size) = (tempfile::NamedTempFile::new().unwrap(), 6 * END_BYTES);
        file.as_file().set_len(size).unwrap();
        scramble(file.as_file(), 0, 3 * END_BYTES);
        assert!(!has_no_structure(file.path()).unwrap());
        scramble(file.as_file(), 0, size);
        file.as_file().write_all_at(b"\x1f\x8b\x08", 0).unwrap();
        assert!(!has_no_structure(file.path()).unwrap());
    }

    #[tokio::test]
    async fn a_file_system_with_both_ends_overwritten_is_somebodys_data() {
        let (file, size) = (tempfile::NamedTempFile::new().unwrap(), 64 * END_BYTES);
        let scramble_ends = || {
            scramble(file.as_file(), 0, END_BYTES);
            scramble(file.as_file(), size - END_BYTES, END_BYTES);
        };
        scramble(file.as_file(), 0, size);
        assert!(has_no_structure(file.path()).unwrap());
        let make =
            Run::new("/sbin/mkfs.ext4").args(["-q", "-E", "lazy_journal_init=1,nodiscard"]).arg(file.path());
        make.output().await.unwrap();
        scramble_ends();
        assert!(!has_no_structure(file.path()).unwrap());
    }
}
