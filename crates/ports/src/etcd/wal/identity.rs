//! Whose log it is: etcd writes its member and cluster at the beginning of each file.

use std::fs::File;
use std::io::{BufReader, Result};
use std::path::Path;

use super::log::{METADATA, files, last_file, next_record};
use crate::etcd::member::{ClusterId, MemberId};
use crate::etcd::records::{Numbers, Record, decode, odd};

/// The identity comes after the checksum of the previous file.
const FIRST_FRAMES: usize = 4;
/// No identity is larger than this.
const IDENTITY_MAX: usize = 4096;

/// A member of a cluster, according to its log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Identity {
    /// The member.
    pub member: MemberId,
    /// Its cluster.
    pub cluster: ClusterId,
}

/// Reads it from the newest file in `directory`; its server may be running.
pub fn identity(directory: &Path) -> Result<Identity> {
    let (path, _) = last_file(directory)?;
    of_file(&path)
}

/// Whether the log in `directory` has files, and none of them identifies its member. etcd writes that header before it
/// gives a file its name, so only damage causes this.
pub fn lacks_headers(directory: &Path) -> Result<bool> {
    let files = files(directory)?;
    for (_, _, path) in &files {
        match of_file(path) {
            Ok(_) => return Ok(false),
            // A file that the system cannot read may be intact.
            Err(error) if error.raw_os_error().is_some() => return Err(error),
            Err(_) => {}
        }
    }
    Ok(!files.is_empty())
}

fn of_file(path: &Path) -> Result<Identity> {
    let mut file = BufReader::new(File::open(path)?);
    for _ in 0..FIRST_FRAMES {
        let Some((record, _)) = next_record(&mut file, IDENTITY_MAX)? else { break };
        let Record { kind, data, .. } = decode(&record)?;
        if kind == METADATA && !data.is_empty() {
            let Numbers { first, second } = decode(&data)?;
            return Ok(Identity { member: MemberId(first), cluster: ClusterId(second) });
        }
    }
    Err(odd("it does not identify its member"))
}

#[cfg(test)]
mod tests {
    use super::super::log::SUM;
    use super::super::log::tests::{frame, message};
    use super::*;

    fn written(directory: &Path, name: &str, frames: &[Vec<u8>]) {
        std::fs::write(directory.join(name), frames.concat()).unwrap();
    }

    #[test]
    fn the_newest_file_identifies_the_member() {
        let home = tempfile::tempdir().unwrap();
        assert!(identity(home.path()).is_err(), "no log");
        assert!(!lacks_headers(home.path()).unwrap());
        let of = |member, cluster| {
            let mut sum = 0;
            let mut data = message([member, cluster, 0]);
            data.truncate(data.len() - 2);
            vec![frame(&mut sum, SUM, &[]), frame(&mut sum, METADATA, &data)]
        };
        written(home.path(), "0000000000000000-0000000000000000.wal", &of(1, 2));
        written(home.path(), "0000000000000001-0000000000000005.wal", &of(0x8e9e_05c5_2164_694d, 0xc1));
        let found = Identity { member: MemberId(0x8e9e_05c5_2164_694d), cluster: ClusterId(0xc1) };
        assert_eq!(identity(home.path()).unwrap(), found);
        written(home.path(), "0000000000000002-0000000000000009.wal", &[vec![0; 64]]);
        assert!(identity(home.path()).is_err(), "allocated, but still empty");
        assert!(!lacks_headers(home.path()).unwrap(), "the earlier files have theirs");
        written(home.path(), "0000000000000002-0000000000000009.wal", &[vec![0x55; 64]]);
        assert!(identity(home.path()).is_err());
    }
}
