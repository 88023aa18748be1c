//! Snapshots: streamed to a file, hashed on the way, and compared with the digest that the server appends.
//!
//! The file consists of the database and its SHA-256; the database is whole pages, multiples of 512 bytes.
//! etcdctl does not compare the digest when it saves, and its status command accepts a damaged file; both are
//! errors here.

use std::io::{Read, Write};
use std::time::Duration;

use super::Result;
use super::client::Client;
use super::error::Error;
use super::member::MemberStatus;
use super::version::Version;
use crate::digest::{Context, SHA256, hex};

/// Length of the SHA-256 after the database, in bytes.
const DIGEST: usize = 32;
/// The pages of the database are multiples of this many bytes.
const PAGE: u64 = 512;
/// A server that sends nothing for this long has stopped sending.
const SILENCE: Duration = Duration::from_secs(30);

/// A complete snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotSummary {
    /// Size of the file in bytes, including the digest.
    pub bytes: u64,
    /// SHA-256 of the whole file, lower-case hexadecimal, as `sha256sum` prints it.
    pub sha256: String,
    /// The member's key-value revision when the snapshot was requested: the file contains this revision or a
    /// later one.
    pub revision: i64,
    /// The server's version.
    pub version: Version,
}

/// A snapshot that a server has started to send. Its size is known before the first byte is read.
#[derive(derive_more::Debug)]
#[debug("SnapshotStream({bytes} bytes)")]
pub struct SnapshotStream {
    client: Client,
    stream: etcd_client::SnapshotStreaming,
    first: etcd_client::SnapshotResponse,
    bytes: u64,
    revision: i64,
    version: Version,
}

impl Client {
    /// Asks this member for its database. It is the member's own state, even without a quorum: call
    /// [`confirm_quorum`](Client::confirm_quorum) first for the cluster's. The server keeps the current state
    /// for as long as the stream exists.
    pub async fn open_snapshot(&self) -> Result<SnapshotStream> {
        let status = self.status().await?;
        let mut stream = self.call("snapshot", async |mut client| client.snapshot().await).await?;
        let client = self.clone().with_timeout(SILENCE);
        let first = client.call("snapshot", async |_| stream.message().await).await?;
        let first = first.ok_or(Error::BrokenSnapshot("the server sent nothing"))?;
        // Every part says how much of the database remains; the digest is not counted.
        let bytes = first.blob().len() as u64 + first.remaining_bytes() + DIGEST as u64;
        let MemberStatus { revision, version, .. } = status;
        Ok(SnapshotStream { client, stream, first, bytes, revision, version })
    }
}

impl SnapshotStream {
    /// Size of the whole file in bytes, including the digest.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Streams the snapshot into `sink`, which never gets more than [`bytes`](SnapshotStream::bytes); after
    /// each part `progress` gets the number of bytes so far. The caller has to sync the file. Memory use is
    /// constant. Fails if stream, digest and size disagree, or if the server is silent for 30 s.
    pub async fn save(
        mut self,
        sink: &mut impl Write,
        mut progress: impl FnMut(u64),
    ) -> Result<SnapshotSummary> {
        let mut reader = Digester::default();
        let mut part = Some(self.first);
        // Read to the end of the stream: the part before the digest may also say that nothing remains.
        while let Some(now) = part {
            if reader.bytes + now.blob().len() as u64 > self.bytes {
                return Err(Error::BrokenSnapshot("it is longer than the server announced"));
            }
            sink.write_all(now.blob()).map_err(Error::SnapshotFile)?;
            reader.add(now.blob());
            progress(reader.bytes);
            let next = async |_| self.stream.message().await;
            part = self.client.call("snapshot", next).await?;
        }
        sink.flush().map_err(Error::SnapshotFile)?;
        let (bytes, sha256) = reader.finish()?;
        if bytes != self.bytes {
            return Err(Error::BrokenSnapshot("it is shorter than the server announced"));
        }
        Ok(SnapshotSummary { bytes, sha256, revision: self.revision, version: self.version })
    }
}

/// Checks a snapshot file against its own digest. Returns its size in bytes and the SHA-256 of the whole
/// file. Memory use is constant. A plain copy of a database file has no digest and is rejected.
pub fn check_snapshot(mut file: impl Read) -> Result<(u64, String)> {
    let mut reader = Digester::default();
    let mut buffer = vec![0; 64 * 1024];
    loop {
        match file.read(&mut buffer) {
            Ok(0) => return reader.finish(),
            Ok(count) => reader.add(&buffer[..count]),
            Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {}
            Err(error) => return Err(Error::SnapshotFile(error)),
        }
    }
}

/// Whether a snapshot file of this size ends with a digest: a database alone consists of whole pages. Source:
/// etcd's own restore distinguishes them the same way.
pub fn has_digest(bytes: u64) -> bool {
    bytes % PAGE == DIGEST as u64
}

/// Hashes everything seen so far except the last 32 bytes, since those may be the digest.
struct Digester {
    hash: Context,
    tail: Vec<u8>,
    bytes: u64,
}

impl Default for Digester {
    fn default() -> Digester {
        Digester { hash: Context::new(&SHA256), tail: Vec::new(), bytes: 0 }
    }
}

impl Digester {
    fn add(&mut self, part: &[u8]) {
        self.bytes += part.len() as u64;
        let (body, end) = part.split_at(part.len().saturating_sub(DIGEST));
        self.tail.extend_from_slice(end);
        let surplus = self.tail.len().saturating_sub(DIGEST);
        self.hash.update(&self.tail[..surplus]);
        self.hash.update(body);
        self.tail.drain(..surplus);
    }

    fn finish(mut self) -> Result<(u64, String)> {
        let broken = |why| Err(Error::BrokenSnapshot(why));
        if self.bytes <= DIGEST as u64 {
            return broken("it is empty");
        }
        if !has_digest(self.bytes) {
            return broken("it does not end with a digest: it is truncated, or a plain copy of a database");
        }
        if self.hash.clone().finish().as_ref() != self.tail {
            return broken("its digest does not match its content");
        }
        self.hash.update(&self.tail);
        Ok((self.bytes, hex(self.hash.finish())))
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::digest::sha256;

    /// Structured like etcd's: pages, then their digest.
    fn snapshot(pages: usize) -> Vec<u8> {
        let mut file: Vec<u8> = (0..pages * 512).map(|place| (place % 251) as u8).collect();
        let digest = sha256(&file);
        file.extend_from_slice(&digest);
        file
    }

    #[test]
    fn a_complete_file_passes_in_parts_of_any_size() {
        let file = snapshot(9);
        let whole = check_snapshot(file.as_slice()).unwrap();
        assert_eq!(whole, (file.len() as u64, hex(sha256(&file))));
        for size in [1, 7, 31, 32, 33, 512, 1000] {
            let mut reader = Digester::default();
            file.chunks(size).for_each(|part| reader.add(part));
            assert_eq!(reader.finish().unwrap(), whole, "{size}");
        }
    }

    #[test]
    fn one_flipped_bit_is_found_wherever_it_is() {
        let file = snapshot(2);
        for place in [0, 700, 1023, 1024, file.len() - 1] {
            let mut damaged = file.clone();
            damaged[place] ^= 1;
            assert!(
                matches!(check_snapshot(damaged.as_slice()), Err(Error::BrokenSnapshot { .. })),
                "{place}"
            );
        }
    }

    #[test]
    fn a_truncated_file_is_rejected() {
        let file = snapshot(4);
        for size in [0, 1, 31, 32, 512, 1024, 1056, file.len() - 32, file.len() - 1] {
            assert!(matches!(check_snapshot(&file[..size]), Err(Error::BrokenSnapshot { .. })), "{size}");
        }
    }
}
