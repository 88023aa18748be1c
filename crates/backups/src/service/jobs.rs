//! The service's long work, one job at a time: full backups, drills and reading back.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use etcd_charm_ports::host::directory::ScratchDir;

use super::lister::Lister;
use super::shared::{Shared, Task};
use crate::backup::drill;
use crate::backup::full::{DoesNotFit, Shortcuts, Taker};
use crate::backup::read_back::{self, Unread};
use crate::built_in::lock;
use crate::catalog::listing::Depth;
use crate::coordinator::{FullReason, Job};
use crate::progress::Progress;
use crate::restore::rebuild::Rebuild;

/// The pause after a job's first failure. It doubles with each further one.
const PAUSE_MIN: Duration = Duration::from_secs(10);
/// The longest pause after a failure.
const PAUSE_MAX: Duration = Duration::from_secs(15 * 60);
/// How long objects are read back before other jobs get their turn.
const READING: Duration = Duration::from_secs(5);

/// Spaces the attempts at a job that keeps failing.
#[derive(Default)]
struct Backoff {
    failed_at: Option<Instant>,
    pause: Duration,
}

impl Backoff {
    fn is_over(&self) -> bool {
        self.failed_at.is_none_or(|at| at.elapsed() >= self.pause)
    }

    fn fail(&mut self) {
        self.failed_at = Some(Instant::now());
        self.pause = (2 * self.pause).clamp(PAUSE_MIN, PAUSE_MAX);
    }
}

pub(super) async fn run(shared: &Shared, lister: &Lister<'_>) {
    let mut backoffs = [Task::Full, Task::Drill, Task::ReadBack].map(|task| (task, Backoff::default()));
    let mut unread = Unread::default();
    loop {
        tokio::time::sleep(Duration::from_millis(500)).await;
        for (task, backoff) in &mut backoffs {
            let outcome = match due(shared, *task) {
                None => Ok(()),
                Some(_) if !backoff.is_over() => continue,
                Some(Job::ReadBack) => {
                    read(shared, lister, &mut unread).await.context("cannot read the backups back")
                }
                Some(Job::Drill) => work(shared, lister, *task).await.context("cannot do a drill"),
                Some(Job::Full(_)) => {
                    let taken = work(shared, lister, *task).await.context("cannot take a full backup");
                    taken.inspect_err(|_| shared.coordinator().full_backup_fails())
                }
            };
            match shared.note(*task, outcome) {
                Some(()) => *backoff = Backoff::default(),
                None => backoff.fail(),
            }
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
        Task::Drill => coordinator.due_drill(can_drill),
        _ => coordinator.due_read_back(),
    }
}

/// Takes a full backup or does a drill, if that is still due after an audit of the recent log.
async fn work(shared: &Shared, lister: &Lister<'_>, task: Task) -> Result<()> {
    // Another unit or an action may have done the job since the last listing.
    lister.audit(Depth::LATEST).await?;
    if task == Task::Drill {
        shared.sample_memory().await?;
    }
    let Some(job) = due(shared, task) else { return Ok(()) };
    let store = &*shared.store()?;
    let client = &shared.client().await?;
    let progress = &Progress::default();
    let settings = &shared.settings;
    let work = &shared.places.work;
    let path = work.join("service");
    let scratch_dir = ScratchDir::open(&path).with_context(|| format!("cannot create {}", path.display()))?;
    let scratch_dir = scratch_dir.path();
    let shortcuts = shortcuts(shared, job).await;
    let taker = Taker {
        settings,
        store,
        client,
        work,
        scratch_dir,
        progress,
        accepts_loss: false,
        applies_retention: false,
        shortcuts,
    };
    shared.save()?;
    if let Job::Full(why) = job {
        let taken = shared.note_upload(taker.take().await);
        if let Some(DoesNotFit { size, .. }) = taken.as_ref().err().and_then(|error| error.downcast_ref()) {
            shared.coordinator().backup_was_too_large(*size);
        }
        let full = taken?;
        tracing::info!("took the full backup {}: {why}", full.id);
        shared.coordinator().took_full();
    } else {
        let _reading = lock::for_reading(settings).await;
        let programs = &*(shared.places.programs)();
        let version = &client.status().await?.version;
        let rebuild = Rebuild { store, keys: &shared.keys()?, programs, version, scratch_dir, progress };
        let drilled = drill::run(&rebuild, taker).await?;
        match drilled.failure {
            Some(error) => tracing::error!("the drill has failed: {error:#}"),
            None => tracing::info!("the drill has passed at revision {}", drilled.revision),
        }
    }
    shared.coordinator().list_again();
    lister.list_new().await
}

/// Only a scheduled backup relies on stored hashes. If the member's metrics cannot be read, the members scan their keys.
async fn shortcuts(shared: &Shared, job: Job) -> Shortcuts {
    let sampled = shared.sample_compactions().await.unwrap_or_default();
    match job {
        Job::Full(FullReason::Scheduled) => sampled,
        Job::Full(_) => Shortcuts { compaction: None, ..sampled },
        Job::Drill | Job::ReadBack => Shortcuts::default(),
    }
}

/// Reads objects back for a few seconds. If `unread` is empty, the store is listed to fill it.
async fn read(shared: &Shared, lister: &Lister<'_>, unread: &mut Unread) -> Result<()> {
    let store = shared.store()?;
    let since = Instant::now();
    if unread.objects.is_empty() {
        let after = shared.coordinator().saved.store.read_until;
        *unread = read_back::unread(&*store, &lister.source().await, after).await?;
    }
    while since.elapsed() < READING
        && let Some(object) = unread.objects.pop()
    {
        // An object that cannot be read is reported, but must not hold up the round.
        shared.coordinator().read_back(Some(object.place()));
        if read_back::check(&store, &shared.settings, object).await? {
            shared.coordinator().audit_again();
        }
    }
    if unread.objects.is_empty() && !unread.has_more {
        *unread = Unread::default();
        shared.coordinator().read_back(None);
    }
    Ok(())
}
