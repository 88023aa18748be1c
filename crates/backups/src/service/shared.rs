//! What the service's loops share. Nothing here stays borrowed while a loop waits.

use std::cell::{Cell, RefCell, RefMut};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Instant;

use anyhow::{Error, Result, ensure};
use etcd_charm_ports::etcd::Client;
use etcd_charm_ports::host::{files, memory};
use etcd_charm_ports::paths::backups::SPOOL;
use etcd_charm_rules::reason::BackupProblem;
use etcd_charm_rules::world::backups::{BackupReport, LastingTrouble, Settings};

use super::recorder::MemberState;
use super::spool::Spool;
use super::state_file;
use crate::backup::agreement::Shortcuts;
use crate::backup::compactions::Compactions;
use crate::coordinator::trouble::Failure;
use crate::coordinator::{Coordinator, Disposition, Memory};
use crate::format::codec::Keys;
use crate::member;
use crate::store::{self, Store};

/// Where the service finds and keeps its files.
pub(super) struct Places {
    /// The directory with etcd's configuration and certificates.
    pub common: PathBuf,
    /// The service's directory on disk, for its saved state, its spool and its scratch directory.
    pub work: PathBuf,
    /// The directory for the reports, which lasts until the next boot. Everybody may read it.
    pub reports: PathBuf,
    /// Finds the directory with etcd's programs, which an upgrade may replace.
    pub programs: Box<dyn Fn() -> PathBuf>,
}

/// The activities of the service that can fail, the likeliest cause of the others' failures first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Task {
    Address,
    Member,
    ListNew,
    Measure,
    Upload,
    Record,
    Full,
    Save,
    Audit,
    Drill,
    ReadBack,
    Prune,
    Trim,
    MarkSuspects,
}

/// Since when a task has been failing, and its last error.
struct Failing {
    since: Instant,
    why: String,
    problem: Option<BackupProblem>,
}

/// The state and the connections that all loops of the service use.
pub(super) struct Shared {
    pub settings: Settings,
    pub places: Places,
    pub spool: Spool,
    pub is_stopping: Cell<bool>,
    pub member_state: Cell<MemberState>,
    coordinator: RefCell<Coordinator>,
    store: RefCell<Option<Rc<Store>>>,
    client: RefCell<Option<Client>>,
    failures: RefCell<BTreeMap<Task, Failing>>,
    started: Instant,
    compactions: RefCell<Compactions>,
}

impl Shared {
    pub fn new(settings: Settings, places: Places) -> Result<Shared> {
        files::make_dir(&places.work, 0o700)?;
        let saved = state_file::read(&places.work);
        let coordinator = Coordinator::new(settings.clone(), saved, &state_file::boot(), state_file::now());
        Ok(Shared {
            spool: Spool::open(places.work.join(SPOOL))?,
            is_stopping: Cell::new(false),
            member_state: Cell::new(MemberState::Present),
            coordinator: RefCell::new(coordinator),
            store: RefCell::default(),
            client: RefCell::default(),
            failures: RefCell::default(),
            started: Instant::now(),
            compactions: RefCell::default(),
            settings,
            places,
        })
    }

    /// Borrows the `Coordinator`, with its clocks advanced to now. The borrow must end before the next `await`.
    pub fn coordinator(&self) -> RefMut<'_, Coordinator> {
        let mut coordinator = self.coordinator.borrow_mut();
        coordinator.tick(state_file::now());
        coordinator
    }

    /// Writes the service's saved state to its file.
    pub fn save(&self) -> Result<()> {
        state_file::write(&self.places.work, &self.coordinator().saved)
    }

    pub fn store(&self) -> Result<Rc<Store>> {
        if let Some(store) = self.store.borrow().clone() {
            return Ok(store);
        }
        let store = Rc::new(Store::open(&self.settings.location, &self.settings.proxies)?);
        self.store.replace(Some(store.clone()));
        Ok(store)
    }

    /// Drops the store's client, so that the next use reads the machine's certificate authorities again.
    pub fn close_store(&self) {
        self.store.take();
    }

    pub async fn client(&self) -> Result<Client> {
        if let Some(client) = self.client.borrow().clone() {
            return Ok(client);
        }
        let client = member::connect(&self.places.common, self.settings.cluster).await?;
        self.client.replace(Some(client.clone()));
        Ok(client)
    }

    /// Drops the member's client, so that the next connection reads the certificates again.
    pub fn disconnect(&self) {
        self.client.take();
    }

    /// Notes the member's latest compaction, and returns how a scheduled backup could do without a scan now.
    pub async fn sample_compactions(&self) -> Result<Shortcuts> {
        let metrics = self.client().await?.keyspace_metrics().await?;
        let mut compactions = self.compactions.borrow_mut();
        compactions.record(self.started.elapsed(), metrics);
        Ok(Shortcuts {
            compaction: compactions.revision_to_compare(),
            // Every unit takes these backups, and nobody has asked for them.
            scans_only_on_suspicion: self.settings.location.is_built_in() && compactions.is_scan_slow(),
        })
    }

    /// Measures the memory, if drills have to wait for it.
    pub async fn sample_memory(&self) -> Result<()> {
        if !self.settings.location.is_built_in() {
            return Ok(());
        }
        let member_bytes = self.client().await?.private_memory_bytes().await?;
        let available_bytes = memory::available_bytes()?;
        self.coordinator().note_memory(Memory { available_bytes, member_bytes });
        Ok(())
    }

    /// Loads the private keys. Fails if new backups are encrypted and none of the keys opens them.
    pub fn keys(&self) -> Result<Keys> {
        let Settings { recipients, keys, key_file, .. } = &self.settings;
        let loaded = match key_file.as_ref().and_then(|file| file.error.clone()) {
            Some(error) => Err(Error::msg(error)),
            None => Keys::load(keys.as_ref()),
        };
        let keys = match loaded {
            Ok(keys) => keys,
            Err(_) if recipients.is_empty() => Keys::default(),
            Err(error) => return Err(error),
        };
        ensure!(
            keys.fit(recipients),
            "{} has no key for backup_recipients, so it cannot decrypt new backups: add a matching private \
             key",
            self.settings.key_file_path().unwrap_or("it")
        );
        Ok(keys)
    }

    /// Remembers how a task has ended, and logs when it begins or ceases to fail, or fails for another cause. Returns
    /// the task's value, or `None` after a failure.
    pub fn note<T>(&self, task: Task, outcome: Result<T>) -> Option<T> {
        let mut failures = self.failures.borrow_mut();
        let before = failures.remove(&task);
        match &outcome {
            Ok(_) if before.is_some() => tracing::info!("{task:?} no longer fails"),
            Ok(_) => {}
            Err(error) => {
                let why = in_one_line(error);
                let problem = match task {
                    Task::Address => Some(BackupProblem::OtherAddress),
                    Task::Member => Some(BackupProblem::MemberSilent),
                    _ => store::problem_of(error),
                };
                if before.as_ref().is_none_or(|failing| failing.problem != problem) {
                    tracing::warn!("{why}");
                }
                let since = before.map_or_else(Instant::now, |failing| failing.since);
                failures.insert(task, Failing { since, why, problem });
            }
        }
        outcome.ok()
    }

    /// Tells the `Coordinator` whether the store has accepted or refused an upload. Other failures say neither.
    pub fn note_upload<T>(&self, outcome: Result<T>) -> Result<T> {
        match &outcome {
            Ok(_) => self.coordinator().upload_succeeds(),
            Err(error) if store::is_lasting_refusal(error) => self.note_refused_upload(error),
            Err(_) => {}
        }
        outcome
    }

    pub fn note_refused_upload(&self, error: &Error) {
        let problem = store::problem_of(error).unwrap_or_default();
        self.coordinator().upload_is_refused(LastingTrouble { why: in_one_line(error), problem });
    }

    pub fn report(&self) -> BackupReport {
        let failures = self.failures.borrow();
        let no_key = self.keys().err().map(|error| format!("{error:#}"));
        let all: Vec<_> = failures
            .values()
            .map(|failing| Failure {
                duration: failing.since.elapsed(),
                why: &failing.why,
                problem: failing.problem,
            })
            .collect();
        self.coordinator().report(&all, no_key.as_deref())
    }

    /// Fails if the spool has no room for this many bytes.
    pub fn check_spool(&self, bytes: u64) -> Result<()> {
        let limit_bytes = self.coordinator().spool_limit_bytes();
        self.spool.check_room(bytes, limit_bytes)
    }

    /// Deletes the waiting segments that nobody needs.
    pub fn tidy_spool(&self) -> Result<()> {
        let coordinator = self.coordinator();
        for segment in self.spool.waiting() {
            if coordinator.disposition(&segment) == Disposition::Delete {
                self.spool.remove(&segment)?;
            }
        }
        Ok(())
    }

    /// Uploads the origins and then the segments that wait for the store.
    pub async fn upload(&self) -> Result<()> {
        let source = &self.settings.source;
        self.tidy_spool()?;
        while let Some(origin) = { self.coordinator().unsent_origin() } {
            // The timeline must outlast a kill once the store knows it.
            self.save()?;
            let name = format!("{source}/{origin}");
            self.note_upload(self.store()?.writer(&self.settings).put(&name, Vec::new()).await)?;
            self.coordinator().note_sent(origin);
        }
        for segment in self.spool.waiting() {
            if self.coordinator().disposition(&segment) != Disposition::Upload {
                continue;
            }
            let bytes = self.spool.size(&segment);
            let admission = self.coordinator().admission(&segment, bytes);
            match admission {
                Disposition::Keep => break,
                Disposition::Delete => self.spool.remove(&segment)?,
                Disposition::Upload => {
                    let store = self.store()?;
                    self.note_upload(
                        self.spool.upload(&segment, store.writer(&self.settings), source).await,
                    )?;
                    self.coordinator().note_uploaded(&segment, bytes);
                }
            }
        }
        Ok(())
    }
}

pub(super) fn in_one_line(error: &Error) -> String {
    format!("{error:#}").replace(char::is_control, " ")
}

/// A number that tells this unit's next timeline from those that others found at the same time.
pub(super) fn random_writer() -> u32 {
    uuid::Uuid::new_v4().as_fields().0
}
