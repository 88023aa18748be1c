//! The store: a bucket or a directory. Every call has a time limit, and every error names its object.

mod s3;

use std::fs::File;
use std::io::Read as _;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use futures_util::TryStreamExt as _;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{MultipartUpload, ObjectStore, ObjectStoreExt as _};
use tokio::time::Instant;

use super::room;
use crate::host::files;
use crate::world::backups::{Location, Settings};

/// For one call, one part of an object, or one page of a list.
const PATIENCE: Duration = Duration::from_secs(60);
/// Bytes that are uploaded at a time: the least that S3 accepts.
const PART: u64 = 5 << 20;
/// The objects in one answer of S3.
const PAGE: usize = 1000;
/// The most objects in a folder; a week of log has at most 121,000.
const OBJECTS_MAX: usize = 2_000_000;
/// The most entries at the top of the store or of an application.
const CHILDREN_MAX: usize = 10_000;

pub(crate) struct Store {
    objects: Box<dyn ObjectStore>,
    root: Path,
    /// The directory and this application's folder in it, if it is one.
    directory: Option<(PathBuf, String)>,
    quota_bytes: u64,
}

impl Store {
    /// Does not connect yet.
    pub fn open(settings: &Settings) -> Result<Store> {
        Ok(match &settings.location {
            Location::Directory(path) => Store {
                objects: Box::new(LocalFileSystem::new().with_fsync(true)),
                root: Path::from_absolute_path(path)?,
                directory: Some((path.into(), settings.source.clone())),
                quota_bytes: settings.quota_bytes,
            },
            Location::Bucket(bucket) => Store {
                objects: Box::new(s3::client(bucket, &settings.proxies)?),
                root: Path::parse(&bucket.path)?,
                directory: None,
                quota_bytes: settings.quota_bytes,
            },
        })
    }

    fn path(&self, name: &str) -> Path {
        name.split('/').filter(|part| !part.is_empty()).fold(self.root.clone(), Path::join)
    }

    /// A directory must exist, since a share may not be mounted, and have room for what is about to be written.
    /// Only root may open the application's folder.
    async fn prepare(&self, writing: Option<u64>) -> Result<()> {
        let Some((directory, own)) = self.directory.clone() else { return Ok(()) };
        let quota_bytes = self.quota_bytes;
        // A share that has gone away blocks the thread.
        let prepared = tokio::task::spawn_blocking(move || {
            ensure!(directory.is_dir(), "there is no directory {}: create or mount it", directory.display());
            let Some(bytes) = writing else { return Ok(()) };
            room::check_for_good(&directory, bytes, quota_bytes)?;
            let made = files::make_missing_dir(directory.join(own), 0o700);
            made.map(drop).with_context(|| format!("cannot write to {}", directory.display()))
        });
        tokio::time::timeout(PATIENCE, prepared).await.context("the directory does not answer")??
    }

    pub async fn put(&self, name: &str, bytes: Vec<u8>) -> Result<()> {
        self.prepare(Some(bytes.len() as u64)).await?;
        let put = ask(self.objects.put(&self.path(name), bytes.into())).await;
        put.map(drop).with_context(|| format!("cannot write {name}"))
    }

    /// Uploads a file with constant memory, and returns its CRC-32C. `progress` gets the bytes so far.
    pub async fn upload(&self, name: &str, mut file: File, progress: impl Fn(u64)) -> Result<u32> {
        let bytes = file.metadata()?.len();
        if bytes <= PART {
            let whole = part(&mut file)?;
            let sum = crc32c::crc32c(&whole);
            return self.put(name, whole).await.map(|()| sum);
        }
        self.prepare(Some(bytes)).await?;
        let sent = async {
            let mut upload = ask(self.objects.put_multipart(&self.path(name))).await?;
            let sent = send(upload.as_mut(), file, progress).await;
            if sent.is_err() {
                // The first error says more than one about the leftover.
                let _ = ask(upload.abort()).await;
            }
            sent
        };
        sent.await.with_context(|| format!("cannot write {name}"))
    }

    /// Passes an object's parts to `take` until that returns false.
    async fn read(&self, name: &str, mut take: impl FnMut(&[u8]) -> Result<bool>) -> Result<()> {
        let read = async {
            let mut parts = ask(self.objects.get(&self.path(name))).await?.into_stream();
            let (mut begun, mut bytes) = (Instant::now(), 0);
            while let Some(part) = ask_since(begun, parts.try_next()).await?
                && take(&part)?
            {
                bytes += part.len() as u64;
                if bytes >= PART {
                    (begun, bytes) = (Instant::now(), 0);
                }
            }
            anyhow::Ok(())
        };
        read.await.with_context(|| format!("cannot read {name}"))
    }

    /// An object, or about `limit` bytes of a longer one.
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
        (to, limit): (&mut dyn std::io::Write, u64),
        progress: impl Fn(u64),
    ) -> Result<u32> {
        let (mut bytes, mut sum) = (0, 0);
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

    /// Tells `found` the name and size of each object in a folder whose name sorts after `after`, in any order.
    pub async fn list(&self, folder: &str, after: &str, mut found: impl FnMut(&str, u64)) -> Result<()> {
        let path = self.path(folder);
        let listed = async {
            // SeaweedFS lists nothing after the name of the folder itself.
            let mut objects = match after {
                "" => self.objects.list(Some(&path)),
                _ => self.objects.list_with_offset(Some(&path), &path.clone().join(after)),
            };
            let mut begun = Instant::now();
            for count in 1..=OBJECTS_MAX {
                let Some(object) = ask_since(begun, objects.try_next()).await? else { return Ok(()) };
                if count % PAGE == 0 {
                    begun = Instant::now();
                }
                if object.location.parent().as_ref() == Some(&path) {
                    found(object.location.filename().unwrap_or_default(), object.size);
                }
            }
            Err(anyhow!("it has more than {OBJECTS_MAX} objects"))
        };
        listed.await.with_context(|| format!("cannot list {folder}"))
    }

    /// The names of the folders and of the objects directly in a folder, sorted.
    pub async fn children(&self, folder: &str) -> Result<(Vec<String>, Vec<String>)> {
        self.prepare(None).await?;
        let listed = ask(self.objects.list_with_delimiter(Some(&self.path(folder)))).await;
        let listed = listed.context("cannot list the store")?;
        let objects = listed.objects.into_iter().map(|object| object.location).collect();
        let names = |mut paths: Vec<Path>| {
            ensure!(
                paths.len() <= CHILDREN_MAX,
                "the store has over {CHILDREN_MAX} entries: give etcd its own path"
            );
            paths.sort();
            Ok(paths.iter().filter_map(|path| path.filename().map(str::to_owned)).collect())
        };
        Ok((names(listed.common_prefixes)?, names(objects)?))
    }

    /// An object that is gone already is no error.
    pub async fn delete(&self, name: &str) -> Result<()> {
        let deleted = async {
            match self.objects.delete(&self.path(name)).await {
                Err(object_store::Error::NotFound { .. }) => Ok(()),
                outcome => outcome,
            }
        };
        ask(deleted).await.with_context(|| format!("cannot delete {name}"))
    }

    /// Removes what writers that were killed over a day ago have left in a folder of a directory. The library
    /// writes to `NAME#1` first, and never lists such files.
    pub async fn sweep(&self, folder: &str) -> Result<()> {
        let Some((directory, _)) = &self.directory else { return Ok(()) };
        let folder = directory.join(folder);
        let swept = tokio::task::spawn_blocking(move || {
            for name in files::list(&folder)?.iter().filter(|name| name.contains('#')) {
                let age = folder.join(name).metadata()?.modified()?.elapsed().unwrap_or_default();
                if age > Duration::from_secs(86_400) {
                    files::remove_if_exists(folder.join(name))?;
                }
            }
            anyhow::Ok(())
        });
        tokio::time::timeout(PATIENCE, swept).await.context("the directory does not answer")??
    }
}

fn part(file: &mut File) -> Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(file.metadata()?.len().min(PART) as usize);
    file.take(PART).read_to_end(&mut bytes)?;
    Ok(bytes)
}

async fn send(upload: &mut dyn MultipartUpload, mut file: File, progress: impl Fn(u64)) -> Result<u32> {
    let (mut bytes, mut sum) = (0, 0);
    loop {
        let part = part(&mut file)?;
        if part.is_empty() {
            return ask(upload.complete()).await.map(|_| sum);
        }
        bytes += part.len() as u64;
        sum = crc32c::crc32c_append(sum, &part);
        ask(upload.put_part(part.into())).await?;
        progress(bytes);
    }
}

/// One call, with a time limit and an error that fits into a status.
async fn ask<T>(call: impl Future<Output = object_store::Result<T>>) -> Result<T> {
    ask_since(Instant::now(), call).await
}

/// The same for one of several calls that share a time limit: a store may answer drop by drop.
async fn ask_since<T>(begun: Instant, call: impl Future<Output = object_store::Result<T>>) -> Result<T> {
    let answer = tokio::time::timeout_at(begun + PATIENCE, call).await;
    let answer = answer.map_err(|_| anyhow!("the store does not answer within {} s", PATIENCE.as_secs()))?;
    answer.map_err(|error| {
        let cause = anyhow::Error::new(error).root_cause().to_string();
        let field = |name| cause.split_once(&format!("<{name}>"))?.1.split('<').next();
        let words = match (field("Code"), field("Message")) {
            (Some(code), Some(message)) => format!("{message} ({code})"),
            _ => cause.clone(),
        };
        anyhow::Error::msg(words.chars().filter(|c| !c.is_control()).take(200).collect::<String>())
    })
}
