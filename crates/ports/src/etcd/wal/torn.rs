//! The end of a log that a power cut has left incomplete. It was never on the disk as a whole, so nothing in
//! it was acknowledged. etcd drops it at its next start, but a start alone would also drop the entries before
//! it that are not recorded as committed.
//!
//! Source: `isTornEntry` in etcd's `wal/decoder.go`.

use std::fs::OpenOptions;
use std::io::{BufReader, ErrorKind, Result};
use std::path::Path;

use super::log::{Log, RECORD_MAX, last_file, next_record, nothing_but_zeros};

/// A disk writes this many bytes at once, or not at all.
const SECTOR: usize = 512;
/// The length before each record.
const LENGTH: usize = 8;

/// Drops such an end from the log in `directory`, by etcd's own rule; its server must not be running. Returns
/// whether there was one. Any other damage is an error, and nothing is changed then.
pub fn cut_torn_end(directory: &Path) -> Result<bool> {
    let (path, first) = last_file(directory)?;
    let file = OpenOptions::new().read(true).write(true).open(path)?;
    let (mut log, mut reader) = (Log::new(first), BufReader::new(&file));
    loop {
        match next_record(&mut reader, RECORD_MAX) {
            Ok(Some((record, frame_bytes))) => match log.take(&record) {
                Ok(()) => log.end += frame_bytes,
                Err(_) if lacks_a_sector(&record, log.end) => break,
                Err(error) => return Err(error),
            },
            Ok(None) => match nothing_but_zeros(&mut reader) {
                Ok(()) => return Ok(false),
                Err(error) if error.kind() == ErrorKind::InvalidData => break,
                Err(error) => return Err(error),
            },
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => break,
            Err(error) => return Err(error),
        }
    }
    let bytes = file.metadata()?.len();
    file.set_len(log.end)?;
    file.set_len(bytes)?;
    file.sync_all()?;
    Ok(true)
}

/// Whether the record's part in some sector is all zeros. `frame`: where its frame starts in the file.
fn lacks_a_sector(record: &[u8], frame: u64) -> bool {
    let in_first = SECTOR - ((frame % SECTOR as u64) as usize + LENGTH) % SECTOR;
    let (first, rest) = record.split_at(in_first.min(record.len()));
    std::iter::once(first).chain(rest.chunks(SECTOR)).any(|part| part.iter().all(|byte| *byte == 0))
}

#[cfg(test)]
mod tests {
    use super::super::log::tests::{frame, message};
    use super::super::log::{ENTRY, STATE, SUM};
    use super::*;

    const BYTES: usize = 4096;

    /// The intact start of a log, and all of it with a last entry over several sectors.
    fn logs() -> (Vec<u8>, Vec<u8>) {
        let mut sum = 0;
        let mut start = frame(&mut sum, SUM, &[]);
        start.extend(frame(&mut sum, STATE, &message([3, 5, 7])));
        let mut entry = [message([0, 3, 8]), vec![4 << 3 | 2]].concat();
        prost::encode_length_delimiter(2000, &mut entry).unwrap();
        entry.extend([7; 2000]);
        let mut whole = [start.clone(), frame(&mut sum, ENTRY, &entry)].concat();
        whole.resize(BYTES, 0);
        (start, whole)
    }

    /// The outcome, and the file afterwards.
    fn cut(file: &[u8]) -> (Option<bool>, Vec<u8>) {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("0000000000000000-0000000000000008.wal");
        std::fs::write(&path, file).unwrap();
        (cut_torn_end(home.path()).ok(), std::fs::read(&path).unwrap())
    }

    #[test]
    fn a_record_that_lacks_any_of_its_sectors_is_dropped() {
        let (start, whole) = logs();
        let padded = |bytes: usize| [start.clone(), vec![0; bytes - start.len()]].concat();
        for lost in [start.len()..SECTOR, SECTOR..2 * SECTOR, 3 * SECTOR..BYTES] {
            let mut torn = whole.clone();
            torn[lost.clone()].fill(0);
            assert_eq!(cut(&torn), (Some(true), padded(BYTES)), "{lost:?}");
        }
        assert_eq!(cut(&whole[..SECTOR]), (Some(true), padded(SECTOR)));
    }

    #[test]
    fn a_log_that_is_whole_or_damaged_in_another_way_is_left_unchanged() {
        let (_, mut file) = logs();
        assert_eq!(cut(&file), (Some(false), file.clone()));
        file[700..900].fill(0);
        assert_eq!(cut(&file), (None, file.clone()));
    }
}
