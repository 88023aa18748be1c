//! The service's looks at the store.

use anyhow::Result;
use tokio::sync::Mutex;

use super::shared::{Shared, random_writer};
use crate::catalog::{Manifest, Source, Timeline};
use crate::duty::{Found, Ticket};
use crate::listing::{self, Depth};
use crate::names::{Full, LOST, MEMBER};
use crate::{history, member, view};

/// What the looks have found so far. An earlier look must not replace what a later one has found.
pub(super) struct Looks<'a> {
    shared: &'a Shared,
    known: Mutex<Known>,
}

struct Known {
    /// With its log folded.
    source: Source,
    /// The last manifest that was read, unless it is damaged.
    manifest: Option<(Full, Option<Manifest>)>,
}

impl<'a> Looks<'a> {
    pub fn new(shared: &'a Shared) -> Looks<'a> {
        let source = Source { name: shared.settings.source.clone(), ..Source::default() };
        Looks { shared, known: Mutex::new(Known { source, manifest: None }) }
    }

    /// Lists everything, which may take minutes, while the other looks go on.
    pub async fn thoroughly(&self) -> Result<()> {
        let mut source =
            listing::source(&*self.shared.store()?, &self.shared.settings.source, Depth::All).await?;
        self.shared.duty().listed_thoroughly(&source);
        source.timelines.iter_mut().for_each(Timeline::fold);
        *self.known.lock().await = Known { source, manifest: None };
        self.quickly().await
    }

    /// Lists what is new.
    pub async fn quickly(&self) -> Result<()> {
        let (shared, mut known) = (self.shared, self.known.lock().await);
        let ticket = shared.duty().begin_look(&shared.spool.waiting());
        if let Err(error) = self.look(&mut known, ticket).await {
            shared.duty().look_fails();
            shared.close_store();
            return Err(error);
        }
        self.mark(&known.source).await
    }

    async fn look(&self, known: &mut Known, ticket: Ticket) -> Result<()> {
        let (shared, store) = (self.shared, self.shared.store()?);
        listing::update(&store, &mut known.source, Depth::All).await?;
        known.source.timelines.iter_mut().for_each(Timeline::fold);
        let (source, now_ms) = (&known.source, shared.duty().time().latest_ms);
        let full = history::newest(source).and_then(|newest| view::last_full(&newest, now_ms));
        if let Some(full) = full.filter(|full| known.manifest.as_ref().is_none_or(|(read, _)| read != full)) {
            known.manifest = Some((full, listing::manifest(&store, &source.name, &full).await?.ok()));
        }
        let manifest = full.and_then(|_| known.manifest.clone()?.1);
        // The member is asked after the store, so it can be behind the store only if its data was set back.
        let tip = shared.duty().tip_to_prove(source);
        let answer =
            async { member::answer(&shared.client().await?, tip, &shared.settings).await }.await.ok();
        let found = Found { source, manifest, answer };
        shared.duty().end_look(ticket, found, &shared.spool.waiting(), random_writer());
        Ok(())
    }

    /// Writes this member's mark, or that of a loss. An empty mount point gets neither, and so stays without backups.
    async fn mark(&self, source: &Source) -> Result<()> {
        let (shared, store) = (self.shared, self.shared.store()?);
        let (is_missing, own) = {
            let duty = shared.duty();
            (duty.misses_backups(), duty.member_id())
        };
        let name = match own.filter(|own| !source.members.contains(own)) {
            _ if is_missing && store.may_be_unmounted().await? => return Ok(()),
            _ if is_missing => LOST.to_owned(),
            Some(own) => format!("{MEMBER}{own}"),
            None => return Ok(()),
        };
        store.create_folder().await?;
        store.put(&source.path(&name), Vec::new()).await?;
        shared.duty().look_again();
        Ok(())
    }
}
