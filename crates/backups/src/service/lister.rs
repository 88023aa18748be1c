//! The service's listings of the store.

use anyhow::{Error, Result};
use etcd_charm_rules::reason::BackupProblem;
use etcd_charm_rules::world::backups::Location;
use tokio::sync::Mutex;

use super::shared::{Shared, Task, in_one_line, random_writer};
use crate::catalog::listing::{self, Depth};
use crate::catalog::{Manifest, Source, audit, history};
use crate::coordinator::{Audit, Found, ListingStart, view};
use crate::format::names::{Full, LOST, MEMBER};
use crate::member;
use crate::store::{self, Store};

/// Lists the store, and keeps what the listings have found so far. The lock keeps a listing from replacing what a
/// later one has found.
pub(super) struct Lister<'a> {
    shared: &'a Shared,
    known: Mutex<Known>,
}

struct Known {
    /// This application's objects, with merged segments.
    source: Source,
    /// The full backup whose manifest was read last.
    manifest_of: Option<Full>,
    /// That manifest, unless it is damaged.
    manifest: Option<Manifest>,
}

impl<'a> Lister<'a> {
    pub fn new(shared: &'a Shared) -> Lister<'a> {
        let source = Source::folded(&shared.settings.source);
        Lister { shared, known: Mutex::new(Known { source, manifest_of: None, manifest: None }) }
    }

    /// What the listings have found so far.
    pub async fn source(&self) -> Source {
        self.known.lock().await.source.clone()
    }

    /// Lists this application's folder from scratch, and returns what that has found. It may take minutes, during which
    /// the regular listings go on.
    pub async fn audit(&self, depth: Depth) -> Result<Source> {
        let shared = self.shared;
        let begun_at = shared.coordinator().now();
        let found = listing::folded(&*shared.store()?, &shared.settings.source, depth).await?;
        let mut known = self.known.lock().await;
        let outcome = audit::correct(&mut known.source, found.clone());
        known.manifest_of = None;
        shared.coordinator().audited(depth, Audit { begun_at, pages: found.pages::<Store>(), outcome });
        drop(known);
        shared.note(Task::ListNew, self.list_new().await);
        Ok(found)
    }

    /// Lists what is new, passes the result to `Coordinator`, and writes a mark that the store lacks.
    pub async fn list_new(&self) -> Result<()> {
        let shared = self.shared;
        let mut known = self.known.lock().await;
        let start = shared.coordinator().begin_listing(&shared.spool.waiting());
        if let Err(error) = self.look(&mut known, start).await {
            shared.coordinator().listing_fails();
            shared.close_store();
            return Err(error);
        }
        let marked = self.mark(&known.source).await;
        // Every listing tries a missing marker again, so even a brief failure can be reported.
        if let Err(error) = &marked {
            shared.note_refused_upload(error);
        }
        shared.coordinator().end_marking();
        marked
    }

    /// Tries new settings with a single list request, because a hook waits for the result and a complete listing can
    /// take minutes. A directory must also be writable; if it is not, the listings still go on.
    async fn check_store(&self) -> Result<()> {
        let shared = self.shared;
        let fail = |error: &Error| {
            let why = in_one_line(error);
            let problem = store::problem_of(error).unwrap_or(match shared.settings.location {
                Location::Directory(_) => BackupProblem::DirectoryUnusable,
                Location::Bucket(_) | Location::Container(_) => BackupProblem::default(),
            });
            shared.coordinator().store_check_fails(why, problem, store::denies_access(error));
        };
        let store = shared.store().inspect_err(fail)?;
        store.children(&shared.settings.source).await.inspect_err(fail)?;
        match store.writer(&shared.settings).check_directory().await {
            Ok(()) => shared.coordinator().store_check_passes(),
            Err(error) => fail(&error),
        }
        Ok(())
    }

    async fn look(&self, known: &mut Known, start: ListingStart) -> Result<()> {
        let shared = self.shared;
        if shared.coordinator().needs_store_check() {
            self.check_store().await?;
        }
        let store = &*shared.store()?;
        listing::poll(store, &mut known.source, start.scope).await?;
        let source = &known.source;
        let now = shared.coordinator().time().latest;
        let full = history::newest(source).and_then(|newest| view::last_full(&newest, now));
        known.manifest = match full {
            None => None,
            Some(_) if full == known.manifest_of => known.manifest.take(),
            Some(full) => listing::manifest(store, &source.name, &full).await?.ok(),
        };
        known.manifest_of = full;
        // The member is asked after the store, so it can be behind the store only if its data was set back.
        let tip = shared.coordinator().tip_to_prove(source);
        let answer = match shared.client().await {
            Ok(client) => member::answer(&client, tip, &shared.settings).await.ok(),
            Err(_) => None,
        };
        let found = Found { source, manifest: known.manifest.clone(), answer };
        shared.coordinator().end_listing(start, found, &shared.spool.waiting(), random_writer());
        Ok(())
    }

    /// Writes the mark that this member uses the store, or that the store has lost all backups. After such a loss a
    /// directory on which nothing is mounted gets neither, and so stays without backups.
    async fn mark(&self, source: &Source) -> Result<()> {
        let shared = self.shared;
        if !shared.coordinator().is_on_own_machine() {
            return Ok(());
        }
        let store = shared.store()?;
        let writer = store.writer(&shared.settings);
        let is_missing = shared.coordinator().misses_backups();
        let own = shared.coordinator().member_id();
        let name = match own.filter(|own| !source.members.contains(own)) {
            _ if is_missing && writer.may_be_unmounted().await? => return Ok(()),
            _ if is_missing => LOST.to_owned(),
            Some(own) => format!("{MEMBER}{own}"),
            None => return Ok(()),
        };
        writer.create_folder().await?;
        writer.put(&source.path(&name), Vec::new()).await?;
        shared.coordinator().upload_succeeds();
        shared.coordinator().list_again();
        Ok(())
    }
}
