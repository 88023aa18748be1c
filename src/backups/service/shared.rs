//! What the service's loops share. Nothing here stays borrowed while a loop waits.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::Result;
use tokio::sync::Mutex;

use crate::backups::catalog::{self, TimelineId};
use crate::backups::spool::Spool;
use crate::backups::store::Store;
use crate::backups::{listing, member};
use crate::clock;
use crate::decide::backups::duty::{Known, View};
use crate::etcd::Client;
use crate::host::record;
use crate::world::backups::{Settings, Standing};

/// Where the service finds and keeps its files.
pub(super) struct Places {
    /// etcd's configuration and certificates.
    pub common: PathBuf,
    /// Its own, on disk.
    pub work: PathBuf,
    /// Its own, until the next boot; everybody may read them.
    pub reports: PathBuf,
    /// Finds etcd's programs, which may be replaced.
    pub programs: Box<dyn Fn() -> PathBuf>,
}

/// What can fail, the likeliest cause of the others first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Task {
    Member,
    Look,
    Upload,
    Record,
    Full,
    Drill,
    Prune,
}

pub(super) struct Shared {
    pub settings: Settings,
    pub places: Places,
    pub spool: Spool,
    pub known: RefCell<Known>,
    pub is_stopping: Cell<bool>,
    /// Or why it cannot be opened, which only other settings change.
    store: Result<Store, String>,
    client: RefCell<Option<Client>>,
    /// The last revision that need not be recorded again. It outlasts a restart, so that recording goes on while the
    /// store is away.
    position: Cell<Option<(TimelineId, i64)>>,
    /// Since when each task has been failing, and why.
    failures: RefCell<BTreeMap<Task, (u64, String)>>,
    /// An earlier look must not replace what a later one has found.
    looking: Mutex<()>,
}

impl Shared {
    pub fn new(settings: Settings, places: Places) -> Result<Shared> {
        crate::host::files::make_dir(&places.work, 0o700)?;
        let position: Option<(TimelineId, i64)> =
            record::read(&position_file(&places)).ok().flatten().flatten();
        Ok(Shared {
            store: Store::open(&settings).map_err(|error| format!("{error:#}")),
            spool: Spool(places.work.join("spool")),
            known: RefCell::new(Known { started_s: clock::now_s(), ..Known::default() }),
            is_stopping: Cell::new(false),
            client: RefCell::default(),
            position: Cell::new(position.filter(|(timeline, _)| timeline.cluster == settings.cluster)),
            failures: RefCell::default(),
            looking: Mutex::default(),
            settings,
            places,
        })
    }

    pub fn store(&self) -> Result<&Store> {
        self.store.as_ref().map_err(|why| anyhow::anyhow!("{why}"))
    }

    pub async fn client(&self) -> Result<Client> {
        if let Some(client) = self.client.borrow().clone() {
            return Ok(client);
        }
        let client = member::connect(&self.places.common, self.settings.cluster).await?;
        self.client.replace(Some(client.clone()));
        Ok(client)
    }

    /// The next connection reads the certificates again.
    pub fn disconnect(&self) {
        self.client.take();
    }

    /// Remembers how a task has ended, and logs when that changes.
    pub fn note<T>(&self, task: Task, outcome: Result<T>) -> Option<T> {
        let mut failures = self.failures.borrow_mut();
        let before = failures.remove(&task);
        match &outcome {
            Ok(_) if before.is_some() => tracing::info!("{task:?} no longer fails"),
            Ok(_) => {}
            Err(error) => {
                let why = format!("{error:#}").replace(char::is_control, " ");
                if before.is_none() {
                    tracing::warn!("{why}");
                }
                failures.insert(task, (before.map_or(clock::now_s(), |(since_s, _)| since_s), why));
            }
        }
        outcome.ok()
    }

    pub fn standing(&self) -> Standing {
        let failures = self.failures.borrow();
        let oldest = failures.values().min_by_key(|(since_s, _)| *since_s);
        let failure = oldest.map(|(since_s, why)| (*since_s, why.as_str()));
        self.known.borrow().standing(&self.settings, failure, clock::now_s())
    }

    pub fn position(&self) -> Option<(TimelineId, i64)> {
        self.position.get()
    }

    /// Does nothing if the service has gone on to another timeline.
    pub fn advance(&self, timeline: TimelineId, revision: i64) {
        self.position
            .update(|now| now.map(|(id, at)| (id, if id == timeline { at.max(revision) } else { at })));
    }

    pub fn save_position(&self) -> Result<()> {
        record::write(&position_file(&self.places), &self.position.get())
    }

    pub async fn upload(&self) -> Result<()> {
        self.spool.upload(self.store()?, &self.settings.source).await
    }

    /// Looks at this application's part of the store. Only a thorough look notices that a segment is gone.
    pub async fn look(&self, is_thorough: bool) -> Result<()> {
        let _turn = self.looking.lock().await;
        let viewed = self.view(is_thorough).await;
        let mut known = self.known.borrow_mut();
        let revision = known.member.as_ref().map(|member| member.revision);
        let outcome = viewed.map(|(view, revision)| {
            let timeline = &view.timeline;
            let stored = timeline.log_end().or(timeline.restorable()).unwrap_or(revision);
            if self.position().is_none_or(|(id, _)| id != timeline.id) {
                self.position.set(Some((timeline.id, stored)));
            } else if let Some(end) = timeline.log_end() {
                self.advance(timeline.id, end);
            }
            known.view = Some(view);
            revision
        });
        known.note_lag(outcome.as_ref().ok().copied().or(revision), clock::now_s());
        outcome.map(drop)
    }

    /// Also returns the cluster's revision.
    async fn view(&self, is_thorough: bool) -> Result<(View, i64)> {
        let (store, before) = (self.store()?, self.known.borrow().view.clone());
        let mut source = listing::outline(store, &self.settings.source).await?;
        let client = self.client().await?;
        let own = client.status().await?.member;
        if !source.members.contains(&own) {
            store.put(&format!("{}/{}", source.name, catalog::mark(own)), Vec::new()).await?;
            source.members.push(own);
        }
        let known = before.as_ref().map(|view| view.timeline.clone());
        let last = known.as_ref().and_then(|timeline| timeline.fulls.last()).filter(|_| is_thorough);
        let trusted = last.map_or(i64::MAX, |full| full.id.revision);
        let (timeline, revision) = listing::current(store, &source, &client, (known, trusted)).await?;
        let voters = client.members().await?.into_iter().filter(|member| !member.learner);
        let sharers = voters.map(|member| member.id).filter(|id| source.members.contains(id)).collect();
        let mut view = View { timeline, manifest: None, drill: source.drills.pop(), sharers };

        let now_s = clock::now_s();
        if let Some(full) = view.full(now_s).copied() {
            view.manifest = match before.filter(|before| before.full(now_s) == Some(&full)) {
                Some(before) => before.manifest,
                None => listing::manifest(store, &view.timeline, &full).await?.ok(),
            };
            // Only what follows the last backup matters here, and where the log ends.
            let from = view.timeline.log_end().unwrap_or(0).min(full.id.revision);
            view.timeline.segments.retain(|segment| segment.last.revision >= from);
        }
        Ok((view, revision))
    }
}

fn position_file(places: &Places) -> String {
    places.reports.join("position.json").display().to_string()
}
