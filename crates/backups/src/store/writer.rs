//! All that changes a store. It takes an application's settings, so a program without them can only read.
//!
//! Invariant: a write can be repeated after its answer was lost, even in a store that overwrites nothing.

use std::fs::File;
use std::io::{Read, Seek as _};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use etcd_charm_ports::host::{IfRefused, files};
use etcd_charm_rules::world::backups::Settings;
use futures_util::stream::FuturesUnordered;
use futures_util::{TryFutureExt as _, TryStreamExt as _};
use object_store::{MultipartUpload, ObjectStoreExt as _};

use super::tail::Stamp;
use super::{Missing, PAGE, PART, Store, directory, entries, is_refusal};
use crate::room;

/// With one part at a time, this process and the store would wait for each other's checksums.
const PARALLEL_PARTS: usize = 3;
/// Slower parts are sent one at a time, because they could time out if they shared the bandwidth.
const FAST_PART: Duration = Duration::from_secs(5);
/// An unfinished file on a share may belong to another machine, whose clock can differ.
const LEFT_OVER_AFTER: Duration = Duration::from_hours(24);
/// In the built-in store such a file takes the place of history, and only this machine writes there.
const BUILT_IN_LEFT_OVER_AFTER: Duration = Duration::from_mins(10);

/// Writes and deletes the objects of one application.
#[derive(Clone, Copy)]
pub struct Writer<'a> {
    pub(super) store: &'a Store,
    pub(super) settings: &'a Settings,
}

/// The outcome of a write, which has also succeeded if the store has refused it but already has the same bytes.
pub(crate) async fn unless_stored(written: Result<()>, is_stored: impl Future<Output = bool>) -> Result<()> {
    match written {
        Err(error) if is_refusal(&error) && is_stored.await => Ok(()),
        written => written,
    }
}

impl Writer<'_> {
    /// Like [`Store::in_directory`], and also gives `work` this application's folder.
    async fn in_directory<T: Send + 'static>(
        &self,
        work: impl FnOnce(PathBuf, PathBuf) -> Result<T> + Send + 'static,
    ) -> Result<Option<T>> {
        let own = self.settings.source.clone();
        self.store.in_directory(move |root| work(root.clone(), root.join(own))).await
    }

    /// Creates this application's folder, which only root may open, if the store is a directory. Nothing else creates
    /// the folder, so nothing is written where a share has been unmounted.
    pub async fn create_folder(&self) -> Result<()> {
        let create = |directory: PathBuf, own: PathBuf| {
            files::make_missing_dir_with(&own, 0o700, IfRefused::Continue)
                .with_context(|| format!("cannot write to {}", directory.display()))
        };
        self.in_directory(create).await.map(drop)
    }

    /// Whether the store is a directory on which nothing is mounted, so that a share may be missing there.
    pub async fn may_be_unmounted(&self) -> Result<bool> {
        if self.settings.location.is_built_in() {
            return Ok(false);
        }
        Ok(self.in_directory(|directory, _| Ok(room::is_mounted(&directory))).await? == Some(false))
    }

    /// Fails if the store is a directory that is read-only or full. Nothing stays in it.
    pub(crate) async fn check_directory(&self) -> Result<()> {
        let check = move |directory: PathBuf, own: PathBuf| {
            let folder = if own.is_dir() { &own } else { &directory };
            tempfile::tempfile_in(folder).with_context(|| format!("cannot write to {}", directory.display()))
        };
        self.in_directory(check).await?;
        self.check_room(0).await
    }

    /// Fails if the store is a directory that lacks room for this many bytes. The built-in store's limit keeps its
    /// reserve, and does not count the temporary files on the same disk against it.
    async fn check_room(&self, bytes: u64) -> Result<()> {
        if self.settings.location.is_built_in() {
            return Ok(());
        }
        let quota_bytes = self.settings.quota_bytes;
        let check = move |directory: PathBuf, _| room::check_for_good(&directory, bytes, quota_bytes);
        self.in_directory(check).await.map(drop)
    }

    /// Fails if the store is a directory that lacks this application's folder.
    async fn check_folder(&self) -> Result<()> {
        let check = |_, own: PathBuf| {
            ensure!(own.is_dir(), "{} no longer exists: mount its directory", own.display());
            Ok(())
        };
        self.in_directory(check).await.map(drop)
    }

    /// Fails if the store is a directory that lacks this application's folder, or room for this many bytes.
    async fn prepare(&self, bytes: u64) -> Result<()> {
        self.check_folder().await?;
        self.check_room(bytes).await
    }

    pub async fn put(&self, name: &str, bytes: Vec<u8>) -> Result<()> {
        self.prepare(bytes.len() as u64).await?;
        self.write(name, bytes).await
    }

    /// Writes an empty object that explains a deletion, or marks a backup as suspect. It may use the reserve of a full
    /// disk, because the store would otherwise be misread.
    pub(crate) async fn put_mark(&self, name: &str) -> Result<()> {
        self.check_folder().await?;
        self.write(name, Vec::new()).await
    }

    async fn write(&self, name: &str, bytes: Vec<u8>) -> Result<()> {
        let put = self.store.ask(self.store.objects.put(&self.store.path(name), bytes.clone().into())).await;
        let put = unless_stored(put.map(drop), self.has(name, &bytes[..])).await;
        put.with_context(|| format!("cannot write {name}"))
    }

    /// Whether the object can be read, and has exactly this content.
    async fn has(&self, name: &str, mut content: impl Read) -> bool {
        let compared = self.store.read(name, |part| {
            let mut wanted = vec![0; part.len()];
            content.read_exact(&mut wanted)?;
            ensure!(wanted == part, "its content differs");
            Ok(true)
        });
        compared.await.is_ok() && content.read(&mut [0]).is_ok_and(|count| count == 0)
    }

    /// Uploads a segment to a change log, of which this client is the only writer.
    pub(crate) async fn append(&self, name: &str, file: File) -> Result<()> {
        let (folder, file_name) = name.rsplit_once('/').unwrap_or(("", name));
        let path = PathBuf::from(folder);
        let before = self.in_directory(move |root, _| Ok(Stamp::of(&root.join(path)))).await?.flatten();
        self.upload(name, file, drop).await?;

        let tail = self.store.tail.clone();
        let path = PathBuf::from(folder);
        let file_name = file_name.to_owned();
        let note = move |root: PathBuf, _| {
            tail.note_put(&root.join(path), &file_name, before);
            Ok(())
        };
        self.in_directory(note).await.map(drop)
    }

    /// Uploads a file with constant memory, and returns its CRC-32C. `progress` gets the bytes so far.
    pub async fn upload(&self, name: &str, file: File, progress: impl Fn(u64)) -> Result<u32> {
        let bytes = file.metadata()?.len();
        if bytes <= PART {
            let whole = part(&file, bytes)?;
            let sum = crc32c::crc32c(&whole);
            return self.put(name, whole).await.map(|()| sum);
        }
        self.prepare(bytes).await?;
        let mut summed = crc32c::Crc32cReader::new(&file);
        let sent = self.put_in_parts(name, &mut summed, progress).await;
        let is_stored = async {
            summed = crc32c::Crc32cReader::new(&file);
            (&file).rewind().is_ok() && self.has(name, &mut summed).await
        };
        unless_stored(sent, is_stored).await.with_context(|| format!("cannot write {name}"))?;
        Ok(summed.crc32c())
    }

    async fn put_in_parts(&self, name: &str, content: impl Read, progress: impl Fn(u64)) -> Result<()> {
        let store = self.store;
        let mut upload = store.ask(store.objects.put_multipart(&store.path(name))).await?;
        let sent = self.send(upload.as_mut(), content, progress).await;
        if sent.is_err() {
            // The first error says more than one about the leftover.
            let _ = store.ask(upload.abort()).await;
        }
        sent
    }

    /// Deletes an object. One that is gone already is no error.
    pub async fn delete(&self, name: &str) -> Result<()> {
        match self.store.ask(self.store.objects.delete(&self.store.path(name))).await {
            Err(error) if error.is::<Missing>() => Ok(()),
            deleted => deleted.with_context(|| format!("cannot delete {name}")),
        }
    }

    /// Tidies this application's folder in a directory. Empty folders go, and so does what writers that were killed
    /// have left: the library writes to `NAME#1` first.
    pub async fn sweep(&self) -> Result<()> {
        let age =
            if self.settings.location.is_built_in() { BUILT_IN_LEFT_OVER_AFTER } else { LEFT_OVER_AFTER };
        let is_left_over = move |path: &PathBuf| is_older(path, age);
        let sweep = move |_, own: PathBuf| {
            for timeline in entries(&own)?.0.iter().map(|name| own.join(name)) {
                for folder in ["full", "log"].map(|name| timeline.join(name)) {
                    let names = directory::first_names(&folder, PAGE, |name| name.contains('#'))?;
                    for file in names.iter().map(|name| folder.join(name)) {
                        if is_left_over(&file) {
                            files::remove_if_exists(file)?;
                        }
                    }
                    // A writer that has just made it is about to use it. Only an empty one can be removed.
                    if is_left_over(&folder) {
                        let _ = std::fs::remove_dir(folder);
                    }
                }
                if files::list(&timeline)?.is_empty() {
                    let _ = std::fs::remove_dir(timeline);
                }
            }
            Ok(())
        };
        self.in_directory(sweep).await.map(drop)
    }

    async fn send(
        &self,
        upload: &mut dyn MultipartUpload,
        mut content: impl Read,
        progress: impl Fn(u64),
    ) -> Result<()> {
        let mut in_flight = FuturesUnordered::new();
        let mut in_flight_max = 1;
        let mut bytes = 0;
        loop {
            while in_flight.len() < in_flight_max {
                let part = part(&mut content, PART)?;
                if part.is_empty() {
                    break;
                }
                let sent = SentPart { bytes: part.len() as u64, begun: Instant::now() };
                in_flight.push(self.store.ask(upload.put_part(part.into())).map_ok(move |()| sent));
            }
            let Some(sent) = in_flight.try_next().await? else {
                return self.store.ask(upload.complete()).await.map(drop);
            };
            in_flight_max = if sent.begun.elapsed() < FAST_PART { PARALLEL_PARTS } else { 1 };
            bytes += sent.bytes;
            progress(bytes);
        }
    }
}

struct SentPart {
    bytes: u64,
    begun: Instant,
}

fn is_older(path: &std::path::Path, age: Duration) -> bool {
    let changed = path.metadata().and_then(|found| found.modified());
    changed.is_ok_and(|changed| changed.elapsed().is_ok_and(|elapsed| elapsed > age))
}

fn part(content: impl Read, length: u64) -> Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(length as usize);
    content.take(length).read_to_end(&mut bytes)?;
    Ok(bytes)
}
