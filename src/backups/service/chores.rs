//! The service's long work, one piece at a time: full backups, retention and drills.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};

use super::shared::{Shared, Task};
use crate::backups::catalog::{self, Timeline};
use crate::backups::progress::Progress;
use crate::backups::rebuild::Rebuild;
use crate::backups::seal::Keys;
use crate::backups::{drill, full, listing};
use crate::clock;
use crate::decide::backups::retention::{self, Policy};
use crate::host::directory::Workshop;

/// The pause after a failure doubles from this…
const PAUSE_MIN: Duration = Duration::from_secs(10);
/// …to this.
const PAUSE_MAX: Duration = Duration::from_secs(15 * 60);

/// When a chore that has failed may be tried again.
#[derive(Default)]
struct Pause(Option<(Instant, Duration)>);

impl Pause {
    fn is_over(&self) -> bool {
        self.0.is_none_or(|(since, pause)| since.elapsed() >= pause)
    }

    fn after(&mut self, outcome: Option<()>) {
        let pause = self.0.map_or(PAUSE_MIN, |(_, pause)| (2 * pause).min(PAUSE_MAX));
        self.0 = outcome.is_none().then(|| (Instant::now(), pause));
    }
}

pub(super) async fn run(shared: &Shared) {
    let (mut full_pause, mut drill_pause) = (Pause::default(), Pause::default());
    loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        if why_full(shared).is_none() {
            full_pause.after(shared.note(Task::Full, Ok(())));
        } else if full_pause.is_over() {
            full_pause
                .after(shared.note(Task::Full, take(shared).await.context("cannot take a full backup")));
            // After a failure too: a store that is full would otherwise stay so.
            shared.note(Task::Prune, prune(shared).await.context("cannot delete old backups"));
        }
        if !drills(shared) {
            drill_pause.after(shared.note(Task::Drill, Ok(())));
        } else if drill_pause.is_over() {
            drill_pause.after(shared.note(Task::Drill, drill(shared).await.context("cannot begin a drill")));
        }
        if !shared.known.borrow().works() {
            shared.note(Task::Prune, Ok(()));
        }
    }
}

fn why_full(shared: &Shared) -> Option<&'static str> {
    let has_spooled = !shared.spool.waiting().is_ok_and(|all| all.is_empty());
    shared.known.borrow().why_full(&shared.settings, has_spooled, clock::now_s())
}

fn drills(shared: &Shared) -> bool {
    shared.known.borrow().drills(&shared.settings, clock::now_s())
}

/// Another unit or an action may have done the work since the last look.
async fn fresh_timeline(shared: &Shared) -> Result<Timeline> {
    shared.look(true).await?;
    let known = shared.known.borrow();
    Ok(known.view.as_ref().context("the store has not answered")?.timeline.clone())
}

fn workshop(shared: &Shared) -> Result<Workshop> {
    let path = shared.places.work.join("service");
    Workshop::open(&path).with_context(|| format!("cannot create {}", path.display()))
}

async fn take(shared: &Shared) -> Result<()> {
    let timeline = fresh_timeline(shared).await?;
    let Some(why) = why_full(shared) else { return Ok(()) };
    let (client, workshop) = (shared.client().await?, workshop(shared)?);
    let (place, recipients) = ((shared.store()?, &timeline), &shared.settings.recipients);
    let full = full::take(place, &client, recipients, workshop.path(), &Progress::default()).await?;
    tracing::info!("took the full backup {}: {why}", full.id);
    // Otherwise the next one would be due at once.
    let is_listed = fresh_timeline(shared).await?.fulls.contains(&full);
    ensure!(is_listed, "the store does not list {}", timeline.path(&full.manifest()));
    Ok(())
}

/// Only ever in this application's folder.
async fn prune(shared: &Shared) -> Result<()> {
    let current = fresh_timeline(shared).await?;
    let (store, settings) = (shared.store()?, &shared.settings);
    let source = listing::source(store, &settings.source).await?;
    let policy = Policy {
        keep: settings.keep,
        log_window_ms: settings.log_window_s * 1000,
        now_ms: clock::now_ms(),
        current: current.id,
    };
    for name in retention::expired(&source, policy) {
        store.delete(&name).await?;
    }
    let members = shared.client().await?.members().await?;
    for gone in source.members.iter().filter(|id| !members.iter().any(|member| member.id == **id)) {
        store.delete(&format!("{}/{}", source.name, catalog::mark(*gone))).await?;
    }
    for timeline in &source.timelines {
        store.sweep(&timeline.path("full")).await?;
        store.sweep(&timeline.path("log")).await?;
    }
    Ok(())
}

async fn drill(shared: &Shared) -> Result<()> {
    let timeline = fresh_timeline(shared).await?;
    if !drills(shared) {
        return Ok(());
    }
    let (client, workshop) = (shared.client().await?, workshop(shared)?);
    let rebuild = Rebuild {
        store: shared.store()?,
        keys: &Keys::load(shared.settings.keys.as_ref())?,
        etcd: (&(shared.places.programs)(), &client.status().await?.version),
        workshop: workshop.path(),
        progress: &Progress::default(),
    };
    let drilled = drill::run(&rebuild, timeline, &client, &shared.settings).await?;
    match drilled.failure {
        Some(error) => tracing::error!("the drill has failed: {error:#}"),
        None => tracing::info!("the drill has passed at revision {}", drilled.revision),
    }
    shared.look(true).await
}
