//! Snapshot archives on this machine: streamed from a member into a `.tar.gz`, then read back and compared
//! before they get their final name. Memory use is constant, and a file under its final name is complete.
//!
//! The modules below also work on one file or directory, without a store: they restore data ([`restoring`]), make a
//! survivor's the only copy ([`recovering`]), and pack files for an operator ([`archive`]).

pub mod archive;
pub(crate) mod compressor;
mod private;
pub mod recovering;
pub mod restoring;
mod v2;

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{self, BufReader, Read, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use etcd_charm_ports::digest::{self, SHA256};
use etcd_charm_ports::etcd::{Client, SnapshotSummary};
use etcd_charm_ports::host::{IfRefused, directory, disk, files};
use etcd_charm_ports::paced::{Cache, PacedFile};
use etcd_charm_ports::retry::time_to_copy;
use etcd_charm_ports::times;
use etcd_charm_rules::world::room::SPARE_BYTES;
use flate2::Compression;
use flate2::bufread::MultiGzDecoder;
use flate2::write::GzEncoder;

use self::compressor::Compressor;
use crate::progress::Progress;

pub use v2::{V2Source, etcdctl_backup, save_v2};

/// The snapshot's name in the archive. The leading `./` is how the Python charm's restore distinguishes an
/// archive of v3 keys from one of v2 keys.
const ENTRY: &str = "./db";
/// Name of the unfinished file. It is always the same, so that the next run removes what a killed one left
/// behind.
const PARTIAL: &str = ".etcd-snapshot.tar.gz.partial";
/// How many seconds to try for an unused name.
const NAMES: u64 = 5;
/// Size of tar's blocks.
const BLOCK: u64 = 512;
/// Bytes to read or write at a time.
const BUFFER: usize = 256 << 10;

/// An archive that was read back and found complete.
#[derive(Debug)]
pub struct Saved<T = SnapshotSummary> {
    /// The archive.
    pub path: PathBuf,
    /// Its size in bytes.
    pub bytes: u64,
    /// SHA-256 of the archive, lower-case hexadecimal.
    pub sha256: String,
    /// What is in it.
    pub snapshot: T,
}

/// Size and SHA-256 of files by their names in an archive.
type Content = BTreeMap<String, (u64, String)>;

/// An unfinished file or directory, deleted when dropped; once it has its final name there is nothing to
/// delete.
struct Partial(PathBuf);

impl Partial {
    fn remove(&self) -> io::Result<()> {
        if self.0.is_dir() { directory::remove_if_exists(&self.0) } else { files::remove_if_exists(&self.0) }
    }
}

impl Drop for Partial {
    fn drop(&mut self) {
        if let Err(error) = self.remove() {
            tracing::warn!(%error, path = %self.0.display(), "could not remove the unfinished snapshot");
        }
    }
}

/// Saves the member's database as `etcd-snapshot-YYYY-MM-DD-HH.MM.SS.tar.gz` (UTC) in `directory`, which must
/// exist. As far as the file system allows, only the user `ubuntu` can read it. A failure leaves nothing behind.
/// `now_s`: Unix time.
pub async fn save(client: &Client, directory: &Path, now_s: u64, progress: &Progress) -> Result<Saved> {
    while_locked(client, save_now(client, directory, now_s, progress)).await
}

/// Keeps the member from being defragmented while a snapshot is saved, if the cluster grants the lock for that.
pub async fn while_locked<T>(client: &Client, saving: impl Future<Output = Result<T>>) -> Result<T> {
    let status = client.status().await.context("cannot start the snapshot")?;
    // A snapshot is needed most when there is no quorum or the database is full, so no error here prevents it.
    let lock = match status.raft_leader {
        Some(_) => client.lock_database(&status).await.ok().flatten(),
        None => None,
    };
    let saved = saving.await;
    if let Some(lock) = lock {
        lock.release().await;
    }
    saved
}

async fn save_now(client: &Client, directory: &Path, now_s: u64, progress: &Progress) -> Result<Saved> {
    let partial = Partial(directory.join(PARTIAL));
    partial.remove().with_context(|| cannot_write(directory))?;
    let open = |bytes| {
        check_space(bytes, directory)?;
        // The tar format is written by hand: its library wants to pull from a reader, but the stream pushes.
        let mut gzip = create(&partial.0).with_context(|| cannot_write(directory))?;
        gzip.write_all(header(bytes, now_s).as_bytes())?;
        Ok(gzip)
    };
    let (snapshot, gzip) = receive(client, progress, time_to_copy, open).await?;
    end(gzip, snapshot.bytes).await.with_context(|| cannot_write(directory))?;
    let (bytes, sha256) = read_again(&partial.0, &snapshot, progress).await?;
    let path = name(&partial.0, directory, now_s).await?;
    Ok(Saved { path, bytes, sha256, snapshot })
}

/// Gives an archive its final name. If another one has this second's name, waits for the next second's.
async fn name(partial: &Path, directory: &Path, now_s: u64) -> Result<PathBuf> {
    let named = |second| directory.join(format!("etcd-snapshot-{}.tar.gz", times::in_file_name(second)));
    for second in now_s..now_s + NAMES {
        match files::publish(partial, named(second)) {
            Ok(()) => return Ok(named(second)),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            Err(error) => return Err(error).with_context(|| cannot_write(directory)),
        }
    }
    bail!("cannot name the archive: {} already exists; run the action again", named(now_s).display())
}

/// The program that works on etcd's files: `etcdutl`, or `etcdctl` before 3.5.
fn file_tool(programs: &Path) -> PathBuf {
    let utility = programs.join("etcdutl");
    if utility.exists() { utility } else { programs.join("etcdctl") }
}

fn cannot_write(directory: &Path) -> String {
    format!("cannot save a snapshot in {}", directory.display())
}

/// A snapshot may be incompressible, and the archive then slightly larger than it.
fn check_space(bytes: u64, directory: &Path) -> Result<()> {
    let remedy = "free some space or choose another directory";
    disk::check(directory, bytes + bytes / 1000 + SPARE_BYTES, remedy).context("cannot save a snapshot")
}

/// An unused name for a copy of a member's data, `member.before-restore-2024-02-29-12.34.56`. If the clock was
/// set back, an older copy may have this second's name already, and would be taken for the latest one.
pub fn name_before(what: &str, data_dir: &Path, now_s: u64) -> Result<PathBuf> {
    let name = format!("member.before-{what}-{}", times::in_file_name(now_s));
    directory::free_name(data_dir.join(name)).context("cannot choose a name for the previous data")
}

/// Streams the member's snapshot into the sink that `open` makes. `open` and `limit` get the snapshot's size in bytes;
/// `open` is called as soon as the snapshot's content is settled.
pub(crate) async fn receive<W: Write>(
    client: &Client,
    progress: &Progress,
    limit: fn(u64) -> Duration,
    open: impl FnOnce(u64) -> Result<W>,
) -> Result<(SnapshotSummary, W)> {
    progress.say("saving the snapshot");
    let stream = client.open_snapshot().await.context("cannot start the snapshot")?;
    let bytes = stream.bytes();
    let limit = limit(stream.bytes());
    let mut sink = open(bytes)?;
    let saving = stream.save(&mut sink, |done| progress.bytes("saving the snapshot", done, bytes));
    let saved = tokio::time::timeout(limit, saving).await;
    let saved = saved.with_context(|| format!("cannot save the snapshot within {} s", limit.as_secs()))?;
    Ok((saved.context("cannot save the snapshot")?, sink))
}

/// Completes an archive whose one entry has this many bytes.
async fn end(mut gzip: Compressor<PacedFile>, bytes: u64) -> Result<()> {
    let zeros = bytes.next_multiple_of(BLOCK) - bytes + 2 * BLOCK;
    io::copy(&mut io::repeat(0).take(zeros), &mut gzip)?;
    Ok(tokio::task::spawn_blocking(move || gzip.finish()?.into_inner().sync_all()).await??)
}

fn create(path: &Path) -> Result<Compressor<PacedFile>> {
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    IfRefused::Continue.judge(files::give_open_file_to("ubuntu", &file))?;
    // The server keeps old pages for as long as it streams, so speed matters more than size. Level 1 would
    // make encrypted values 5% larger, which `check_space` does not allow for.
    Ok(Compressor::new(PacedFile::new(file, Cache::Evict), |block| {
        let mut gzip = GzEncoder::new(Vec::with_capacity(block.len() / 2), Compression::new(2));
        gzip.write_all(block).and_then(|()| gzip.finish())
    }))
}

fn header(bytes: u64, now_s: u64) -> tar::Header {
    let mut header = tar::Header::new_gnu();
    // Written directly, since the library would drop the leading `./`.
    header.as_old_mut().name[..ENTRY.len()].copy_from_slice(ENTRY.as_bytes());
    header.set_entry_type(tar::EntryType::Regular);
    header.set_size(bytes);
    header.set_mode(0o600);
    header.set_mtime(now_s);
    header.set_cksum();
    header
}

/// Success depends on what is on the disk, not on what was sent there.
async fn read_again(path: &Path, snapshot: &SnapshotSummary, progress: &Progress) -> Result<(u64, String)> {
    let path = path.to_owned();
    let progress = progress.clone();
    let checked = tokio::task::spawn_blocking(move || check(&path, &progress)).await?;
    let (found, archive) = checked.context("cannot read the archive back")?;
    let sent = (ENTRY.to_owned(), (snapshot.bytes, snapshot.sha256.clone()));
    ensure!(
        found == Content::from([sent]),
        "the archive differs from what etcd sent; check this machine's disk"
    );
    Ok(archive)
}

/// What an archive contains, and its own size and SHA-256.
fn check(path: &Path, progress: &Progress) -> Result<(Content, (u64, String))> {
    let open = || File::open(path).map(|file| PacedFile::new(file, Cache::Evict));
    let file = BufReader::with_capacity(BUFFER, open()?);
    let mut archive = tar::Archive::new(MultiGzDecoder::new(file));
    let mut found = Content::new();
    for entry in archive.entries()? {
        let entry = entry?;
        let name = entry.path()?.display().to_string();
        let total = entry.size();
        let tell = |done| progress.bytes("checking the snapshot", done, total);
        found.insert(name, digest::of_all(&SHA256, entry, tell)?);
    }
    // The end of the gzip stream, with its checksum, comes after what tar reads.
    io::copy(&mut archive.into_inner(), &mut io::sink())?;
    Ok((found, digest::of_all(&SHA256, open()?, drop)?))
}

#[cfg(feature = "against-etcd")]
#[cfg(test)]
mod against_etcd;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_never_gets_the_name_of_an_older_one() {
        let home = tempfile::tempdir().unwrap();
        let name = || name_before("restore", home.path(), 1_709_210_096).unwrap();
        let first = home.path().join("member.before-restore-2024-02-29-12.34.56");
        assert_eq!(name(), first);
        std::fs::create_dir(first).unwrap();
        assert_eq!(name(), home.path().join("member.before-restore-2024-02-29-12.34.56-2"));
    }
}
