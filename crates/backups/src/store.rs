//! The store: a bucket, a container or a directory. Every call has a time limit, and every error names its object.

#[cfg(test)]
mod against_a_relay;
mod azure;
mod directory;
mod download;
mod lists;
mod problem;
mod retries;
pub(crate) mod route;
mod s3;
mod tail;
mod transport;
pub(crate) mod writer;

use std::io::ErrorKind;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Error, Result, anyhow, ensure};
use etcd_charm_ports::juju::Proxies;
use etcd_charm_rules::world::backups::{Location, Settings};
use object_store::client::HttpError;
use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::local::LocalFileSystem;
use object_store::path::{Path, PathPart};
use object_store::{ListResult, ObjectStore};
use tokio::time::Instant;

pub(crate) use self::problem::{denies_access, is_lasting_refusal, problem_of};
pub use self::retries::Retries;
use self::route::Route;
use self::tail::KnownTail;
use self::transport::{Misconfiguration, Permanent};
pub use self::writer::Writer;
use crate::front::Front;
use crate::progress::Progress;

/// The time limit for one attempt at a call, one part of an object, or one page of a listing.
const PATIENCE: Duration = Duration::from_secs(60);
/// Bytes that are uploaded at a time: the least that S3 accepts.
const PART: u64 = 5 << 20;
/// How many objects one page of an S3 listing has.
pub(crate) const PAGE: usize = 1000;
/// The most objects in a folder; a week of change log has at most 152,000.
const OBJECTS_MAX: usize = 2_000_000;
/// The most pages of one listing, empty ones included.
const PAGES_MAX: usize = 10_000;
/// The most entries that are read from one directory.
const CHILDREN_MAX: usize = 1_000_000;

/// The codes with which a server says that the whole store is missing, and not just one object.
const NO_STORE: [&str; 2] = ["NoSuchBucket", "ContainerNotFound"];

/// The remedy for a full store that deletes backups.
const LOWER_RETENTION: &str =
    "lower backup_keep, backup_log_window and backup_retention, then run create-backup apply-retention=true";

/// The error for an object that is not there.
#[derive(Debug, thiserror::Error)]
#[error("there is no such object")]
pub(super) struct Missing;

/// The error for a directory that lacks space for an object. A lack of scratch space is a different error.
#[derive(Debug, thiserror::Error)]
#[error("{cause:#}; or {LOWER_RETENTION}")]
pub struct StoreFull {
    pub(crate) cause: Error,
    /// How much more free space the object needs.
    pub missing_bytes: u64,
}

#[derive(Debug, thiserror::Error)]
#[error("no response within {} s", _0.as_secs())]
struct TimedOut(Duration);

#[derive(Debug, thiserror::Error)]
#[error("the directory {} does not exist: create or mount it", _0.display())]
struct NoDirectory(PathBuf);

/// A call that has failed for another reason than a [`Missing`] object. Its text fits into a status.
#[derive(Debug, Default, thiserror::Error)]
#[error("{}", self.in_words(Front::Charm))]
pub(crate) struct CallFailed {
    pub cause: String,
    /// The store has answered, so other calls may well succeed.
    pub is_refusal: bool,
    pub misconfiguration: Option<Misconfiguration>,
    pub route: Option<Route>,
}

impl CallFailed {
    pub fn in_words(&self, front: Front) -> String {
        let words = match &self.route {
            Some(route) => route.explain(self, front),
            None => self.cause.clone(),
        };
        fit_for_status(&words)
    }
}

/// A store's response can have any length and content.
fn fit_for_status(words: &str) -> String {
    words.chars().filter(|c| !c.is_control()).take(300).collect()
}

/// Whether the store has answered a call with an error, as it does for a locked object.
pub fn is_refusal(error: &Error) -> bool {
    error.downcast_ref::<CallFailed>().is_some_and(|failed| failed.is_refusal)
}

/// For a backup that has failed right after a lower retention was applied. If the store is still full, returns only that
/// cause, without the advice to lower the retention. Any other error stays as it is.
pub fn without_retention_advice(error: Error) -> Error {
    if let Some(full) = error.downcast_ref::<StoreFull>() {
        return anyhow!("{:#}", full.cause);
    }
    let failed = error.downcast_ref::<CallFailed>();
    let reworded = failed.and_then(|failed| failed.route.as_ref()?.explain_still_full(failed));
    reworded.map_or(error, |words| Error::msg(fit_for_status(&words)))
}

/// A client that reads the bucket, the container or the directory with the backups.
pub struct Store {
    objects: Box<dyn ObjectStore>,
    root: Path,
    place: Place,
    retries: Arc<Retries>,
    tail: KnownTail,
    progress: Progress,
}

enum Place {
    Directory(PathBuf),
    Remote { route: Route, pages: Box<dyn PaginatedListStore> },
}

impl Store {
    /// Creates a client with [`Retries::Few`], without connecting yet.
    pub fn open(location: &Location, proxies: &Proxies) -> Result<Store> {
        Store::with_retries(location, proxies, Retries::Few)
    }

    /// Creates a client with this retry policy, without connecting yet.
    pub fn with_retries(location: &Location, proxies: &Proxies, retries: Retries) -> Result<Store> {
        let retries = Arc::new(retries);
        match location {
            Location::Directory(path) => {
                let files = LocalFileSystem::new().with_fsync(true);
                Ok(Store::new(files, Path::from_absolute_path(path)?, Place::Directory(path.into()), retries))
            }
            Location::Bucket(bucket) => s3::open(bucket, proxies, retries),
            Location::Container(container) => azure::open(container, proxies, retries),
        }
    }

    fn new(client: impl ObjectStore, root: Path, place: Place, retries: Arc<Retries>) -> Store {
        Store {
            objects: Box::new(client),
            root,
            place,
            retries,
            tail: KnownTail::default(),
            progress: Progress::default(),
        }
    }

    /// A folder of an object store.
    fn remote(
        client: impl ObjectStore + PaginatedListStore + Clone,
        folder: &str,
        route: Route,
        retries: Arc<Retries>,
    ) -> Result<Store> {
        let pages = Box::new(client.clone());
        Ok(Store::new(client, Path::parse(folder)?, Place::Remote { route, pages }, retries))
    }

    /// Where listings say how far they have come. Other work on this store may report there too.
    pub fn progress(&self) -> &Progress {
        &self.progress
    }

    /// The means to change the folder of the application with these settings.
    pub fn writer<'a>(&'a self, settings: &'a Settings) -> Writer<'a> {
        Writer { store: self, settings }
    }

    fn path(&self, name: &str) -> Path {
        let parts = name.split('/').filter(|part| !matches!(*part, "" | "."));
        // Without parsing, the library would percent-encode a folder's name, and look for another folder.
        parts
            .map(|part| PathPart::parse(part).unwrap_or_else(|_| part.into()))
            .fold(self.root.clone(), Path::join)
    }

    /// Runs `work` on another thread with the store's directory. For a bucket it returns `None` instead.
    async fn in_directory<T: Send + 'static>(
        &self,
        work: impl FnOnce(PathBuf) -> Result<T> + Send + 'static,
    ) -> Result<Option<T>> {
        let Place::Directory(directory) = &self.place else { return Ok(None) };
        let directory = directory.clone();
        // A share that has gone away blocks the thread.
        let done = tokio::task::spawn_blocking(move || {
            ensure!(directory.is_dir(), NoDirectory(directory));
            work(directory)
        });
        tokio::time::timeout(self.retries.timeout(), done)
            .await
            .context("the directory does not respond")??
            .map(Some)
    }

    /// Tells `found` the name and size of each object in a folder whose name sorts after `after`, in that order.
    pub async fn list(
        &self,
        folder: &str,
        after: &str,
        found: impl FnMut(&str, u64) -> ControlFlow<()>,
    ) -> Result<()> {
        let listed = match &self.place {
            Place::Directory(root) => self.list_files(&root.join(folder), after, found).await,
            Place::Remote { pages, .. } => {
                self.list_objects(&**pages, &self.path(folder), after, found).await
            }
        };
        listed.with_context(|| format!("cannot list {folder}"))
    }

    async fn list_objects(
        &self,
        pages: &dyn PaginatedListStore,
        folder: &Path,
        after: &str,
        mut found: impl FnMut(&str, u64) -> ControlFlow<()>,
    ) -> Result<()> {
        // SeaweedFS lists nothing after the name of the folder itself.
        let offset = (!after.is_empty()).then(|| folder.clone().join(after).to_string());
        let options = PaginatedListOptions { offset, ..PaginatedListOptions::default() };
        let listed = self.each_page(pages, folder, options, |page| {
            for object in page.objects {
                let name = object.location.filename().unwrap_or_default();
                // Azurite ignores the offset.
                if name > after && object.location.parent().as_ref() == Some(folder) {
                    found(name, object.size)?;
                }
            }
            ControlFlow::Continue(())
        });
        listed.await
    }

    /// Each page has its own time limit, since a store answers with empty ones while it skips deleted objects.
    async fn each_page(
        &self,
        pages: &dyn PaginatedListStore,
        folder: &Path,
        mut options: PaginatedListOptions,
        mut take: impl FnMut(ListResult) -> ControlFlow<()>,
    ) -> Result<()> {
        let prefix = (!folder.as_ref().is_empty()).then(|| format!("{folder}/"));
        let mut count = 0;
        for number in 1..=PAGES_MAX {
            let page = self.ask(pages.list_paginated(prefix.as_deref(), options.clone())).await?;
            count += page.result.objects.len() + page.result.common_prefixes.len();
            ensure!(count <= OBJECTS_MAX, "it has more than {OBJECTS_MAX} objects");
            if take(page.result).is_break() || page.page_token.as_ref().is_none_or(String::is_empty) {
                return Ok(());
            }
            ensure!(page.page_token != options.page_token, "the backup store returned the same page twice");
            options.page_token = page.page_token;
            self.progress.say(format!("listing the backup store: {count} objects up to page {number}"));
        }
        Err(anyhow!("it has more than {PAGES_MAX} pages"))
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
            let read = move |_| Ok(tail.names_after(&path, &after)?);
            let names = self.in_directory(read).await?.unwrap_or_default();
            // On a share each size is a request, so each page has its own time limit.
            for page in names.chunks(PAGE).map(<[String]>::to_vec) {
                let path = folder.to_owned();
                let files = self.in_directory(move |_| Ok(directory::files(&path, page)?)).await?;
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
        let in_directory = self.in_directory(move |root| entries(&root.join(path))).await?;
        let (mut folders, mut objects) = in_directory.unwrap_or_default();
        if let Place::Remote { pages, .. } = &self.place {
            let options =
                PaginatedListOptions { delimiter: Some("/".into()), ..PaginatedListOptions::default() };
            let folder = self.path(folder);
            let listed = self.each_page(&**pages, &folder, options, |page| {
                folders.extend(page.common_prefixes.iter().filter_map(Path::filename).map(str::to_owned));
                let names = page.objects.iter().filter_map(|object| object.location.filename());
                objects.extend(names.map(str::to_owned));
                ControlFlow::Continue(())
            });
            listed.await.context("cannot list the backup store")?;
        }
        folders.sort();
        folders.dedup();
        objects.sort();
        Ok((folders, objects))
    }

    /// Awaits one call to the store, with a time limit and an error that fits into a status.
    async fn ask<T>(&self, call: impl Future<Output = object_store::Result<T>>) -> Result<T> {
        let begun = Instant::now();
        let outcome = self.ask_since(begun, self.retries.timeout(), call).await;
        self.retries.note_outcome(begun, &outcome);
        outcome
    }

    /// Awaits one of several calls that share a time limit from `begun` on, since a store may answer drop by drop. The
    /// error fits into a status.
    async fn ask_since<T>(
        &self,
        begun: Instant,
        timeout: Duration,
        call: impl Future<Output = object_store::Result<T>>,
    ) -> Result<T> {
        let error = match tokio::time::timeout_at(begun + timeout, call).await {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(object_store::Error::NotFound { source, .. }))
                if !NO_STORE.iter().any(|code| source.to_string().contains(code)) =>
            {
                return Err(Missing.into());
            }
            Ok(Err(error)) => Error::new(error),
            Err(_) => TimedOut(timeout).into(),
        };
        let cause = error.root_cause().to_string();
        Err(Error::new(match &self.place {
            Place::Directory(_) => {
                CallFailed { cause, is_refusal: is_forbidden(&error), ..CallFailed::default() }
            }
            Place::Remote { route, .. } => {
                let misconfiguration = error.root_cause().downcast_ref::<Permanent>().map(|it| it.kind);
                CallFailed {
                    cause,
                    is_refusal: is_answer(&error),
                    misconfiguration,
                    route: Some(route.clone()),
                }
            }
        }))
    }
}

/// Whether the error is a server's answer, and not a failure to get one.
fn is_answer(error: &Error) -> bool {
    error.is::<object_store::Error>() && !error.chain().any(|cause| cause.is::<HttpError>())
}

/// Whether a file system has refused a change. After any other error a file that reads well may not be on the disk.
fn is_forbidden(error: &Error) -> bool {
    let kind = error.root_cause().downcast_ref().map(std::io::Error::kind);
    matches!(kind, Some(ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem))
}

/// The folders and the files in a directory. Other programs' entries may be anything, such as a loop of links.
fn entries(directory: &std::path::Path) -> Result<(Vec<String>, Vec<String>)> {
    let mut folders = Vec::new();
    let mut objects = Vec::new();
    let listed = match std::fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok((folders, objects)),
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
