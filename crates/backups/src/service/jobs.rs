//! The service's long work, one job at a time: full backups, retention, drills and reading back.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use etcd_charm_ports::host::directory::ScratchDir;

use super::lister::Lister;
use super::shared::{Shared, Task};
use crate::backup::drill;
use crate::backup::full::Taker;
use crate::backup::read_back::{self, Object};
use crate::catalog::listing::{self, Depth};
use crate::catalog::retention;
use crate::coordinator::Job;
use crate::format::names::MEMBER;
use crate::progress::Progress;
use crate::restore::rebuild::Rebuild;

/// The pause after a job's first failure. It doubles with each further one.
const PAUSE_MIN: Duration = Duration::from_secs(10);
/// The longest pause after a failure.
const PAUSE_MAX: Duration = Duration::from_secs(15 * 60);
/// How long objects are read back before other jobs get their turn.
const READING: Duration = Duration::from_secs(5);

/// When a job last failed, and how long it pauses before it is tried again.
#[derive(Default)]
struct Pause(Option<(Instant, Duration)>);

impl Pause {
    fn is_over(&self) -> bool {
        self.0.is_none_or(|(since, pause)| since.elapsed() >= pause)
    }

    /// Begins a longer pause after a failure, which is `None`, and ends the pauses after a success.
    fn after(&mut self, outcome: Option<()>) {
        let pause = self.0.map_or(PAUSE_MIN, |(_, pause)| (2 * pause).min(PAUSE_MAX));
        self.0 = outcome.is_none().then(|| (Instant::now(), pause));
    }
}

pub(super) async fn run(shared: &Shared, looks: &Lister<'_>) {
    let mut pauses = [Task::Full, Task::Drill, Task::ReadBack].map(|task| (task, Pause::default()));
    let mut unread = Vec::new();
    loop {
        tokio::time::sleep(Duration::from_millis(500)).await;
        for (task, pause) in &mut pauses {
            let outcome = match due(shared, *task) {
                None => Ok(()),
                Some(_) if !pause.is_over() => continue,
                Some(Job::ReadBack) => {
                    read(shared, looks, &mut unread).await.context("cannot read the backups back")
                }
                Some(Job::Drill) => work(shared, looks, *task).await.context("cannot do a drill"),
                Some(Job::Full(_)) => {
                    let taken = work(shared, looks, *task).await.context("cannot take a full backup");
                    // Old backups are deleted after a failure too: a store that is full would otherwise stay so.
                    shared.note(Task::Prune, prune(shared, looks).await.context("cannot delete old backups"));
                    taken
                }
            };
            pause.after(shared.note(*task, outcome));
        }
        if !shared.coordinator().is_in_charge() {
            shared.note(Task::Prune, Ok(()));
        }
    }
}

/// The job of this task, if it is due.
fn due(shared: &Shared, task: Task) -> Option<Job> {
    let can_drill = task == Task::Drill && shared.keys().is_ok();
    let mut coordinator = shared.coordinator();
    match task {
        Task::Full => coordinator.due_full_backup(),
        Task::Drill => coordinator.drill(can_drill),
        _ => coordinator.reading_back(),
    }
}

/// Takes a full backup or does a drill, if that is still due after all of the store has been listed.
async fn work(shared: &Shared, looks: &Lister<'_>, task: Task) -> Result<()> {
    // Another unit or an action may have done the job since the last listing.
    looks.thoroughly().await?;
    let Some(job) = due(shared, task) else { return Ok(()) };
    let (store, client, progress) = (&*shared.store()?, &shared.client().await?, &Progress::default());
    let (settings, work) = (&shared.settings, &shared.places.work);
    let path = work.join("service");
    let scratch_dir = ScratchDir::open(&path).with_context(|| format!("cannot create {}", path.display()))?;
    let scratch_dir = scratch_dir.path();
    let taker = Taker { settings, store, client, work, scratch_dir, progress, accepts_loss: false };
    shared.save()?;
    if let Job::Full(why) = job {
        tracing::info!("took the full backup {}: {why}", taker.take().await?.id);
        shared.coordinator().took_full();
    } else {
        let (programs, version) = (&*(shared.places.programs)(), &client.status().await?.version);
        let rebuild = Rebuild { store, keys: &shared.keys()?, programs, version, scratch_dir, progress };
        let drilled = drill::run(&rebuild, taker).await?;
        match drilled.failure {
            Some(error) => tracing::error!("the drill has failed: {error:#}"),
            None => tracing::info!("the drill has passed at revision {}", drilled.revision),
        }
    }
    looks.quickly().await
}

/// Deletes expired objects and the marks of former members, and only ever in this application's folder.
async fn prune(shared: &Shared, looks: &Lister<'_>) -> Result<()> {
    let store = shared.store()?;
    let source = listing::source(&store, &shared.settings.source, Depth::All).await?;
    let Some(policy) = shared.coordinator().policy(&source) else { return Ok(()) };
    let mut has_deleted = false;
    for object in retention::expired(&source, policy).flat_map(|expired| expired.objects()) {
        store.delete(&source.path(&object)).await?;
        has_deleted = true;
    }
    let members = shared.client().await?.members().await?;
    for gone in source.members.iter().filter(|id| !members.iter().any(|member| member.id == **id)) {
        store.delete(&source.path(&format!("{MEMBER}{gone}"))).await?;
    }
    store.sweep().await?;
    drop(source);
    if has_deleted { looks.thoroughly().await } else { Ok(()) }
}

/// Reads objects back for a few seconds. `unread` is what is left of the round; if it is empty, the store is listed to
/// fill it.
async fn read(shared: &Shared, looks: &Lister<'_>, unread: &mut Vec<Object>) -> Result<()> {
    let (store, name, since) = (shared.store()?, &shared.settings.source, Instant::now());
    if unread.is_empty() {
        let source = listing::source(&store, name, Depth::All).await?;
        *unread = read_back::left(&source, shared.coordinator().saved.store.read_until);
    }
    while let Some(object) = unread.pop_if(|_| since.elapsed() < READING) {
        // An object that cannot be read is reported, but must not hold up the round.
        shared.coordinator().read_back(Some(object.place()));
        if read_back::check(&store, name, object).await? {
            looks.thoroughly().await?;
        }
    }
    if unread.is_empty() {
        unread.shrink_to_fit();
        shared.coordinator().read_back(None);
    }
    Ok(())
}
