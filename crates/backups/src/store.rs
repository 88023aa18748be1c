//! The store: a bucket, a container or a directory. Every call has a time limit, and every error names its object.

#[cfg(test)]
mod against_a_relay;
mod azure;
mod directory;
mod lists;
mod route;
mod s3;
mod tail;

use std::fs::File;
use std::io::Read as _;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use etcd_charm_ports::host::files;
use etcd_charm_rules::world::backups::{Location, Settings};
use futures_util::TryStreamExt as _;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{MultipartUpload, ObjectStore, ObjectStoreExt as _};
use tokio::time::Instant;

use self::route::Route;
use self::tail::{KnownTail, Stamp};
use crate::room;

/// The time limit for one call, one part of an object, or one page of a listing.
const PATIENCE: Duration = Duration::from_secs(60);
/// Bytes that are uploaded at a time: the least that S3 accepts.
const PART: u64 = 5 << 20;
/// How many objects one page of an S3 listing has.
pub(crate) const PAGE: usize = 1000;
/// The most objects in a folder; a week of change log has at most 152,000.
const OBJECTS_MAX: usize = 2_000_000;
/// The most entries that are read from one directory.
const CHILDREN_MAX: usize = 1_000_000;

/// The codes with which a server says that the whole store is missing, and not just one object.
const NO_STORE: [&str; 2] = ["NoSuchBucket", "ContainerNotFound"];

/// The error for an object that is not there.
#[derive(Debug, thiserror::Error)]
#[error("there is no such object")]
pub(super) struct Missing;

/// A client for the bucket or the directory that has the backups.
pub struct Store {
    objects: Box<dyn ObjectStore>,
    root: Path,
    /// The directory and the name of this application's folder in it, if the store is a directory.
    directory: Option<(PathBuf, String)>,
    /// etcd's quota, for which a directory on etcd's own disk must leave room.
    quota_bytes: u64,
    /// How the store is reached, unless it is a directory.
    route: Option<Route>,
    tail: KnownTail,
}

impl Store {
    /// Creates the client for the store that the settings name, without connecting yet.
    pub fn open(settings: &Settings) -> Result<Store> {
        Ok(match &settings.location {
            Location::Directory(path) => Store {
                objects: Box::new(LocalFileSystem::new().with_fsync(true)),
                root: Path::from_absolute_path(path)?,
                directory: Some((path.into(), settings.source.clone())),
                quota_bytes: settings.quota_bytes,
                route: None,
                tail: KnownTail::default(),
            },
            Location::Bucket(bucket) => s3::open(bucket, &settings.proxies)?,
            Location::Container(container) => azure::open(container, &settings.proxies)?,
        })
    }

    /// A folder of an object store.
    fn remote(client: impl ObjectStore, folder: &str, route: Route) -> Result<Store> {
        let root = Path::parse(folder)?;
        Ok(Store {
            objects: Box::new(client),
            root,
            directory: None,
            quota_bytes: 0,
            route: Some(route),
            tail: KnownTail::default(),
        })
    }

    fn path(&self, name: &str) -> Path {
        name.split('/').filter(|part| !part.is_empty()).fold(self.root.clone(), Path::join)
    }

    /// Runs `work` on another thread with the store's directory and this application's folder in it. For a bucket it
    /// returns `None` instead.
    async fn in_directory<T: Send + 'static>(
        &self,
        work: impl FnOnce(PathBuf, PathBuf) -> Result<T> + Send + 'static,
    ) -> Result<Option<T>> {
        let Some((directory, own)) = self.directory.clone() else { return Ok(None) };
        // A share that has gone away blocks the thread.
        let done = tokio::task::spawn_blocking(move || {
            ensure!(directory.is_dir(), "there is no directory {}: create or mount it", directory.display());
            work(directory.clone(), directory.join(own))
        });
        tokio::time::timeout(PATIENCE, done).await.context("the directory does not answer")??.map(Some)
    }

    /// Creates this application's folder, which only root may open, if the store is a directory. Nothing else creates
    /// the folder, so nothing is written where a share has been unmounted.
    pub async fn create_folder(&self) -> Result<()> {
        let create = |directory: PathBuf, own| {
            files::make_missing_dir(own, 0o700)
                .with_context(|| format!("cannot write to {}", directory.display()))
        };
        self.in_directory(create).await.map(drop)
    }

    /// Whether the store is a directory on which nothing is mounted, so that a share may be missing there.
    pub async fn may_be_unmounted(&self) -> Result<bool> {
        Ok(self.in_directory(|directory, _| Ok(room::is_mounted(&directory))).await? == Some(false))
    }

    /// Fails if the store is a directory that lacks this application's folder, or room for this many bytes.
    async fn prepare(&self, bytes: u64) -> Result<()> {
        let quota_bytes = self.quota_bytes;
        let check = move |directory: PathBuf, own: PathBuf| {
            ensure!(own.is_dir(), "{} has gone: mount its directory", own.display());
            room::check_for_good(&directory, bytes, quota_bytes)
        };
        self.in_directory(check).await.map(drop)
    }

    pub async fn put(&self, name: &str, bytes: Vec<u8>) -> Result<()> {
        self.prepare(bytes.len() as u64).await?;
        let put = self.ask(self.objects.put(&self.path(name), bytes.into())).await;
        put.map(drop).with_context(|| format!("cannot write {name}"))
    }

    /// Uploads a segment to a change log, of which this client is the only writer.
    pub(crate) async fn append(&self, name: &str, file: File) -> Result<()> {
        let (folder, file_name) = name.rsplit_once('/').unwrap_or(("", name));
        let path = PathBuf::from(folder);
        let before = self.in_directory(move |root, _| Ok(Stamp::of(&root.join(path)))).await?.flatten();
        self.upload(name, file, drop).await?;

        let tail = self.tail.clone();
        let path = PathBuf::from(folder);
        let file_name = file_name.to_owned();
        let note = move |root: PathBuf, _| {
            tail.note_put(&root.join(path), &file_name, before);
            Ok(())
        };
        self.in_directory(note).await.map(drop)
    }

    /// Uploads a file with constant memory, and returns its CRC-32C. `progress` gets the bytes so far.
    pub async fn upload(&self, name: &str, mut file: File, progress: impl Fn(u64)) -> Result<u32> {
        let bytes = file.metadata()?.len();
        if bytes <= PART {
            let whole = part(&mut file)?;
            let sum = crc32c::crc32c(&whole);
            return self.put(name, whole).await.map(|()| sum);
        }
        self.prepare(bytes).await?;
        let sent = async {
            let mut upload = self.ask(self.objects.put_multipart(&self.path(name))).await?;
            let sent = self.send(upload.as_mut(), file, progress).await;
            if sent.is_err() {
                // The first error says more than one about the leftover.
                let _ = self.ask(upload.abort()).await;
            }
            sent
        };
        sent.await.with_context(|| format!("cannot write {name}"))
    }

    /// Passes an object's parts to `take` until that returns false.
    async fn read(&self, name: &str, mut take: impl FnMut(&[u8]) -> Result<bool>) -> Result<()> {
        let read = async {
            let mut parts = self.ask(self.objects.get(&self.path(name))).await?.into_stream();
            let mut begun = Instant::now();
            let mut bytes = 0;
            while let Some(part) = self.ask_since(begun, parts.try_next()).await?
                && take(&part)?
            {
                bytes += part.len() as u64;
                if bytes >= PART {
                    begun = Instant::now();
                    bytes = 0;
                }
            }
            anyhow::Ok(())
        };
        read.await.with_context(|| format!("cannot read {name}"))
    }

    /// Reads a whole object, or about the first `limit` bytes of a longer one.
    pub async fn beginning(&self, name: &str, limit: u64) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        let take = |part: &[u8]| {
            bytes.extend(part);
            Ok((bytes.len() as u64) < limit)
        };
        self.read(name, take).await?;
        Ok(bytes)
    }

    /// Copies an object of at most `limit` bytes, and returns its CRC-32C. `progress` gets the bytes so far.
    pub async fn download(
        &self,
        name: &str,
        to: &mut dyn std::io::Write,
        limit: u64,
        progress: impl Fn(u64),
    ) -> Result<u32> {
        let mut bytes = 0;
        let mut sum = 0;
        let take = |part: &[u8]| {
            bytes += part.len() as u64;
            ensure!(bytes <= limit, "it is longer than {limit} bytes");
            sum = crc32c::crc32c_append(sum, part);
            progress(bytes);
            Ok(to.write_all(part).map(|()| true)?)
        };
        self.read(name, take).await?;
        Ok(sum)
    }

    /// Tells `found` the name and size of each object in a folder whose name sorts after `after`, in that order.
    pub async fn list(
        &self,
        folder: &str,
        after: &str,
        found: impl FnMut(&str, u64) -> ControlFlow<()>,
    ) -> Result<()> {
        let listed = match &self.directory {
            Some((root, _)) => self.list_files(&root.join(folder), after, found).await,
            None => self.list_objects(&self.path(folder), after, found).await,
        };
        listed.with_context(|| format!("cannot list {folder}"))
    }

    async fn list_objects(
        &self,
        folder: &Path,
        after: &str,
        mut found: impl FnMut(&str, u64) -> ControlFlow<()>,
    ) -> Result<()> {
        // SeaweedFS lists nothing after the name of the folder itself.
        let mut objects = match after {
            "" => self.objects.list(Some(folder)),
            _ => self.objects.list_with_offset(Some(folder), &folder.clone().join(after)),
        };
        let mut begun = Instant::now();
        for count in 1..=OBJECTS_MAX {
            let Some(object) = self.ask_since(begun, objects.try_next()).await? else { return Ok(()) };
            if count % PAGE == 0 {
                begun = Instant::now();
            }
            let name = object.location.filename().unwrap_or_default();
            // Azurite ignores the offset.
            let is_wanted = name > after && object.location.parent().as_ref() == Some(folder);
            if is_wanted && found(name, object.size).is_break() {
                return Ok(());
            }
        }
        Err(anyhow!("it has more than {OBJECTS_MAX} objects"))
    }

    async fn list_files(
        &self,
        folder: &std::path::Path,
        after: &str,
        mut found: impl FnMut(&str, u64) -> ControlFlow<()>,
    ) -> Result<()> {
        let mut after = after.to_owned();
        for _ in 0..OBJECTS_MAX / directory::BATCH {
            let path = folder.to_owned();
            let tail = self.tail.clone();
            let read = move |_, _| Ok(tail.names_after(&path, &after)?);
            let names = self.in_directory(read).await?.unwrap_or_default();
            // On a share each size is a request, so each page has its own time limit.
            for page in names.chunks(PAGE).map(<[String]>::to_vec) {
                let path = folder.to_owned();
                let files = self.in_directory(move |_, _| Ok(directory::files(&path, page)?)).await?;
                for file in files.unwrap_or_default() {
                    if found(&file.name, file.bytes).is_break() {
                        return Ok(());
                    }
                }
            }
            let Some(last) = names.get(directory::BATCH - 1) else { return Ok(()) };
            after = last.clone();
        }
        Err(anyhow!("it has more than {OBJECTS_MAX} objects"))
    }

    /// The names of the folders and of the objects directly in a folder, sorted.
    pub async fn children(&self, folder: &str) -> Result<(Vec<String>, Vec<String>)> {
        let path = folder.to_owned();
        let (mut folders, mut objects) =
            match self.in_directory(move |root, _| entries(&root.join(path))).await? {
                Some(entries) => entries,
                None => {
                    let listed = self.ask(self.objects.list_with_delimiter(Some(&self.path(folder)))).await;
                    let listed = listed.context("cannot list the store")?;
                    let name = |path: &Path| path.filename().map(str::to_owned);
                    let objects = listed.objects.iter().filter_map(|object| name(&object.location));
                    (listed.common_prefixes.iter().filter_map(name).collect(), objects.collect())
                }
            };
        folders.sort();
        objects.sort();
        Ok((folders, objects))
    }

    /// Deletes an object. One that is gone already is no error.
    pub async fn delete(&self, name: &str) -> Result<()> {
        let deleted = async {
            match self.objects.delete(&self.path(name)).await {
                Err(object_store::Error::NotFound { .. }) => Ok(()),
                outcome => outcome,
            }
        };
        self.ask(deleted).await.with_context(|| format!("cannot delete {name}"))
    }

    /// Tidies this application's folder in a directory. Empty folders go, and so does what writers that were killed
    /// over a day ago have left: the library writes to `NAME#1` first.
    pub async fn sweep(&self) -> Result<()> {
        let sweep = |_, own: PathBuf| {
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
        mut file: File,
        progress: impl Fn(u64),
    ) -> Result<u32> {
        let mut bytes = 0;
        let mut sum = 0;
        loop {
            let part = part(&mut file)?;
            if part.is_empty() {
                return self.ask(upload.complete()).await.map(|_| sum);
            }
            bytes += part.len() as u64;
            sum = crc32c::crc32c_append(sum, &part);
            self.ask(upload.put_part(part.into())).await?;
            progress(bytes);
        }
    }

    /// Awaits one call to the store, with a time limit and an error that fits into a status.
    async fn ask<T>(&self, call: impl Future<Output = object_store::Result<T>>) -> Result<T> {
        self.ask_since(Instant::now(), call).await
    }

    /// Awaits one of several calls that share a time limit from `begun` on, since a store may answer drop by drop. The
    /// error fits into a status.
    async fn ask_since<T>(
        &self,
        begun: Instant,
        call: impl Future<Output = object_store::Result<T>>,
    ) -> Result<T> {
        let cause = match tokio::time::timeout_at(begun + PATIENCE, call).await {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(object_store::Error::NotFound { source, .. }))
                if !NO_STORE.iter().any(|code| source.to_string().contains(code)) =>
            {
                return Err(Missing.into());
            }
            Ok(Err(error)) => anyhow::Error::new(error).root_cause().to_string(),
            Err(_) => format!("no answer within {} s", PATIENCE.as_secs()),
        };
        let words = self.route.as_ref().map(|route| route.explain(&cause)).unwrap_or(cause);
        Err(anyhow::Error::msg(words.chars().filter(|c| !c.is_control()).take(300).collect::<String>()))
    }
}

/// The folders and the files in a directory. Other programs' entries may be anything, such as a loop of links.
fn entries(directory: &std::path::Path) -> Result<(Vec<String>, Vec<String>)> {
    let mut folders = Vec::new();
    let mut objects = Vec::new();
    let listed = match std::fs::read_dir(directory) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok((folders, objects)),
        listed => listed.with_context(|| format!("cannot list {}", directory.display()))?,
    };
    for entry in listed.take(CHILDREN_MAX) {
        let entry = entry.with_context(|| format!("cannot list {}", directory.display()))?;
        let kind = entry.file_type()?;
        let is_folder = kind.is_dir() || kind.is_symlink() && entry.path().is_dir();
        if is_folder { &mut folders } else { &mut objects }.extend(entry.file_name().into_string().ok());
    }
    Ok((folders, objects))
}

fn is_left_over(path: &std::path::Path) -> bool {
    let changed = path.metadata().and_then(|found| found.modified());
    changed.is_ok_and(|changed| changed.elapsed().is_ok_and(|age| age > Duration::from_secs(86_400)))
}

fn part(file: &mut File) -> Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(file.metadata()?.len().min(PART) as usize);
    file.take(PART).read_to_end(&mut bytes)?;
    Ok(bytes)
}
