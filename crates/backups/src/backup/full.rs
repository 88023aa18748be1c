//! Takes a full backup. The snapshot goes to a local file first: a slow store must not keep the server's stream
//! open.
//!
//! Invariants: a backup has a manifest only if etcd's digest matched and its object was read back unchanged; it joins a
//! change log only if its member has proved to have that log's history.

use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use etcd_charm_ports::etcd::{self, Client};
use etcd_charm_ports::host::files;
use etcd_charm_rules::world::backups::Settings;
use tempfile::NamedTempFile;

use super::agreement;
pub use super::agreement::Shortcuts;
use crate::built_in::limit::{BackupSize, Shortage, Usage};
use crate::built_in::measure;
use crate::catalog::listing::{self, Depth};
use crate::catalog::{FORMAT, Manifest};
use crate::coordinator::lineage::{self, Lineage};
use crate::format::codec;
use crate::format::names::{Full, Point, TimelineId};
use crate::progress::Progress;
use crate::service::state_file;
use crate::snapshot::{receive, while_locked};
use crate::store::Store;
use crate::time::Timestamp;
use crate::{member, room};

/// How long a backup waits for the change log to reach its revision. That is enough for another unit to take the log
/// over.
const PATIENCE: Duration = Duration::from_secs(45);

/// What this unit needs to take a full backup.
#[derive(Clone, Copy)]
pub struct Taker<'a> {
    pub settings: &'a Settings,
    pub store: &'a Store,
    pub client: &'a Client,
    /// The directory with the service's saved state.
    pub work: &'a Path,
    /// An empty private directory.
    pub scratch_dir: &'a Path,
    pub progress: &'a Progress,
    /// The operator wants the backup in the store, whatever has happened to the earlier ones.
    pub accepts_loss: bool,
    /// The backup tells the services to stop delaying a lower retention.
    pub applies_retention: bool,
    pub shortcuts: Shortcuts,
}

/// The error for a backup that the built-in store has no space for.
#[derive(Debug, thiserror::Error)]
#[error("{shortage}; {}", shortage.remedy())]
pub(crate) struct DoesNotFit {
    pub size: BackupSize,
    shortage: Shortage,
}

impl Taker<'_> {
    /// Takes a full backup: saves a snapshot, packs and uploads it, reads it back, and writes its manifest.
    pub async fn take(&self) -> Result<Full> {
        let Taker { settings, store, client, scratch_dir, progress, .. } = *self;
        client.confirm_quorum().await?;
        progress.say("comparing the members");
        let supplier = Box::pin(agreement::ensure_same_data(client, self.shortcuts)).await?;
        let path = scratch_dir.join("full.db");
        let mut at = Timestamp::ZERO;
        let open = |bytes| {
            at = state_file::time(self.work).latest;
            // The packed copy needs room too.
            room::check(scratch_dir, 2 * bytes)?;
            Ok(BufWriter::with_capacity(1 << 18, File::create(&path)?))
        };
        let limit = |bytes: u64| 2 * etcd::patience(bytes);
        let (snapshot, _) = while_locked(client, receive(client, progress, limit, open)).await?;
        let id = Point { revision: etcd::describe(&path).context("cannot read the snapshot")?.revision, at };
        let users = etcd::UsersVersion::read(&path).context("cannot read the snapshot's users")?;

        progress.say("compressing the snapshot");
        let (packed, timeline) = tokio::join!(self.pack(&path), self.timeline(id));
        let packed = packed.context("cannot compress the snapshot")?;
        let timeline = timeline?;
        let bytes = packed.as_file().metadata()?.len();
        self.check_fit(BackupSize { snapshot_bytes: snapshot.bytes, packed_bytes: bytes }).await?;
        let is_encrypted = !settings.recipients.is_empty();
        let full = Full::new(timeline, id, is_encrypted, Some(bytes));
        let name = format!("{}/{}", settings.source, full.object());
        let sent = store
            .writer(settings)
            .upload(&name, packed.reopen()?, |done| progress.bytes("uploading", done, bytes))
            .await?;
        drop(packed);
        let reading = |done| progress.bytes("reading the backup back", done, bytes);
        let read = store.download(&name, &mut io::sink(), bytes, reading).await?;
        ensure!(
            read == sent,
            "{name} was read back from the backup store and differs from what was uploaded"
        );
        let mut manifest = Manifest {
            format: FORMAT,
            bytes: snapshot.bytes,
            sha256: snapshot.sha256,
            crc32c: Some(sent),
            etcd_version: snapshot.version.to_string(),
            recipients: settings.recipients.clone(),
            users: Some(users),
            manifest_crc32c: None,
            applied_retention: self.applies_retention.then(|| settings.retention()),
            supplier: Some(supplier),
        };
        manifest.manifest_crc32c = Some(manifest.checksum());
        store
            .writer(settings)
            .put(&format!("{}/{}", settings.source, full.manifest()), serde_json::to_vec_pretty(&manifest)?)
            .await?;
        let listed = listing::source(store, &settings.source, Depth::LATEST).await?;
        ensure!(listed.fulls().any(|other| *other == full), "the backup store does not list {name}");
        Ok(full)
    }

    /// Fails if the store is the built-in one, and has no space for a backup of this size.
    async fn check_fit(&self, size: BackupSize) -> Result<()> {
        if !self.settings.location.is_built_in() {
            return Ok(());
        }
        let logs = measure::logs(self.settings, None).await?;
        let usage = Usage { logs, disk: measure::disk(self.settings, self.work)? };
        Ok(usage.check_backup(size).map_err(|shortage| DoesNotFit { size, shortage })?)
    }

    /// Packs the snapshot at `path` into a temporary file, and deletes the snapshot. Both files keep their names while
    /// they take space, so that the built-in store can tell them from other programs' files.
    async fn pack(&self, path: &Path) -> Result<NamedTempFile> {
        let from = File::open(path)?;
        let to = NamedTempFile::new_in(self.scratch_dir)?;
        let recipients = self.settings.recipients.clone();
        let packed = tokio::task::spawn_blocking(move || {
            let mut buffered = BufWriter::with_capacity(1 << 18, to.as_file());
            codec::pack(from, &mut buffered, &recipients)?;
            buffered.flush()?;
            drop(buffered);
            anyhow::Ok(to)
        });
        let packed = packed.await?;
        files::remove_if_exists(path)?;
        packed
    }

    /// Finds the timeline for this backup: waits for the change log to reach its revision, or else uses a timeline
    /// without a log. The member is asked all the while, so a restart on other data ends the wait.
    async fn timeline(&self, id: Point) -> Result<TimelineId> {
        let Taker { settings, store, client, .. } = *self;
        let since = Instant::now();
        let mut source = listing::source(store, &settings.source, Depth::LATEST).await?;
        loop {
            let saved = state_file::read(self.work);
            // A new backup would hide that the earlier ones are gone.
            let is_missing = saved.misses_backups(settings, &source);
            ensure!(self.accepts_loss || !is_missing, "{}", lineage::MISSING);
            let home = lineage::timeline_for_backup(&source, &saved, settings, id.revision);
            let answer = member::answer(client, home.map(|(_, tip)| tip), settings).await?;
            ensure!(
                answer.revision >= id.revision,
                "the cluster was reverted to an earlier state during the backup"
            );
            if let Some((timeline, _)) = home.filter(|(_, tip)| answer.fingerprint == Some(tip.fingerprint)) {
                return Ok(timeline);
            }
            if !settings.has_log() || is_missing || since.elapsed() >= PATIENCE {
                let lineage = member::lineage(client, &source, settings, saved.era(settings)).await?;
                ensure!(self.accepts_loss || lineage != Lineage::Superseded, "{}", lineage::SUPERSEDED);
                let origin = lineage::home_without_log(&source, &saved, settings, id);
                store.writer(settings).create_folder().await?;
                store.writer(settings).put(&source.path(&origin.to_string()), Vec::new()).await?;
                return Ok(origin.timeline);
            }
            tokio::time::sleep(Duration::from_millis(500)).await;
            if since.elapsed() > Duration::from_secs(10) {
                self.progress.say(format!("waiting until the change log has revision {}", id.revision));
            }
            listing::update(store, &mut source, Depth::LATEST).await?;
        }
    }
}
