//! The service's listings of the store.

use anyhow::Result;
use tokio::sync::Mutex;

use super::shared::{Shared, random_writer};
use crate::catalog::listing::{self, Depth};
use crate::catalog::{Manifest, Source, Timeline, history};
use crate::coordinator::{Found, ListingStart, view};
use crate::format::names::{Full, LOST, MEMBER};
use crate::member;

/// Lists the store, and keeps what the listings have found so far. The lock keeps a quick listing from replacing what a
/// later one has found.
pub(super) struct Lister<'a> {
    shared: &'a Shared,
    known: Mutex<Known>,
}

struct Known {
    /// This application's objects, with the segments of each timeline merged by `Timeline::fold`.
    source: Source,
    /// The full backup whose manifest was read last, and that manifest unless it is damaged.
    manifest: Option<(Full, Option<Manifest>)>,
}

impl<'a> Lister<'a> {
    pub fn new(shared: &'a Shared) -> Lister<'a> {
        let source = Source { name: shared.settings.source.clone(), ..Source::default() };
        Lister { shared, known: Mutex::new(Known { source, manifest: None }) }
    }

    /// Lists all of this application's folder, which may take minutes. The quick listings go on meanwhile.
    pub async fn thoroughly(&self) -> Result<()> {
        let mut source =
            listing::source(&*self.shared.store()?, &self.shared.settings.source, Depth::All).await?;
        self.shared.coordinator().listed_completely(&source);
        source.timelines.iter_mut().for_each(Timeline::fold);
        *self.known.lock().await = Known { source, manifest: None };
        self.quickly().await
    }

    /// Lists what is new, passes the result to `Coordinator`, and writes a mark that the store lacks.
    pub async fn quickly(&self) -> Result<()> {
        let (shared, mut known) = (self.shared, self.known.lock().await);
        let start = shared.coordinator().begin_listing(&shared.spool.waiting());
        if let Err(error) = self.look(&mut known, start).await {
            shared.coordinator().listing_fails();
            shared.close_store();
            return Err(error);
        }
        self.mark(&known.source).await
    }

    async fn look(&self, known: &mut Known, start: ListingStart) -> Result<()> {
        let (shared, store) = (self.shared, self.shared.store()?);
        listing::update(&store, &mut known.source, Depth::All).await?;
        known.source.timelines.iter_mut().for_each(Timeline::fold);
        let (source, now_ms) = (&known.source, shared.coordinator().time().latest.as_millis());
        let full = history::newest(source).and_then(|newest| view::last_full(&newest, now_ms));
        if let Some(full) = full.filter(|full| known.manifest.as_ref().is_none_or(|(read, _)| read != full)) {
            known.manifest = Some((full, listing::manifest(&store, &source.name, &full).await?.ok()));
        }
        let manifest = full.and_then(|_| known.manifest.clone()?.1);
        // The member is asked after the store, so it can be behind the store only if its data was set back.
        let tip = shared.coordinator().tip_to_prove(source);
        let answer =
            async { member::answer(&shared.client().await?, tip, &shared.settings).await }.await.ok();
        let found = Found { source, manifest, answer };
        shared.coordinator().end_listing(start, found, &shared.spool.waiting(), random_writer());
        Ok(())
    }

    /// Writes the mark that this member uses the store, or that the store has lost all backups. After such a loss a
    /// directory on which nothing is mounted gets neither, and so stays without backups.
    async fn mark(&self, source: &Source) -> Result<()> {
        let (shared, store) = (self.shared, self.shared.store()?);
        let (is_missing, own) = {
            let coordinator = shared.coordinator();
            (coordinator.misses_backups(), coordinator.member_id())
        };
        let name = match own.filter(|own| !source.members.contains(own)) {
            _ if is_missing && store.may_be_unmounted().await? => return Ok(()),
            _ if is_missing => LOST.to_owned(),
            Some(own) => format!("{MEMBER}{own}"),
            None => return Ok(()),
        };
        store.create_folder().await?;
        store.put(&source.path(&name), Vec::new()).await?;
        shared.coordinator().list_again();
        Ok(())
    }
}
