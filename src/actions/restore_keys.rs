//! `restore-keys`: rebuilds some keys of an earlier revision into a database of their own, and gives [`apply`] the
//! backup store and the running cluster to work with.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use etcd_charm_backups::catalog::history::{self, History};
use etcd_charm_backups::catalog::listing;
use etcd_charm_backups::progress::Progress;
use etcd_charm_backups::restore::log_reader::Reader;
use etcd_charm_backups::snapshot::restoring::archive::DATABASE;
use etcd_charm_backups::undo::command::{Commands, Target, Through};
use etcd_charm_backups::undo::detect::log_range;
use etcd_charm_backups::undo::keys::selection::Selection;
use etcd_charm_backups::undo::restore_keys::apply::{self, Request};
use etcd_charm_backups::undo::restore_keys::backend::{Backend, Sizes};
use etcd_charm_ports::etcd::{self, BatchLimits, Client, Receipt, Revision, Stored, Swap, quota_bytes};
use etcd_charm_ports::host::directory::ScratchDir;
use etcd_charm_ports::juju::Tools;
use etcd_charm_rules::world::World;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::backups::{Opened, elsewhere, scratch_dir};
use super::report::{Report, Results};
use super::restore::stored::{Provenance, StoredState};
use super::snapshot::target::telling;
use super::{compact, list_changes};

const NAME: &str = "restore-keys";
/// The time limit for one request to etcd, which has a batch of keys.
const PATIENCE: Duration = Duration::from_secs(30);

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Parameters {
    prefix: String,
    namespace: String,
    key: String,
    through: Value,
    edits: bool,
    except: String,
    overwrite: bool,
    confirm: bool,
    undo: bool,
    #[serde(flatten)]
    stored_state: StoredState,
}

impl Default for Parameters {
    fn default() -> Parameters {
        let (prefix, namespace, key, except, overwrite, confirm, undo, stored_state) = Default::default();
        Parameters {
            prefix,
            namespace,
            key,
            through: "".into(),
            edits: false,
            except,
            overwrite,
            confirm,
            undo,
            stored_state,
        }
    }
}

impl Parameters {
    fn through(&self) -> Result<Option<Through>> {
        if self.through.as_str().is_some_and(|text| text.eq_ignore_ascii_case("latest")) {
            return Ok(Some(Through::Latest));
        }
        let revision = compact::revision(&self.through).ok();
        let revision = revision
            .with_context(|| format!("through: {}; accepted: a revision, or latest", self.through))?;
        Ok(revision.map(Through::Revision))
    }
}

/// This unit's backup store and member.
struct Unit<'a> {
    world: &'a World,
    opened: &'a Opened<'a>,
    stored_state: &'a StoredState,
    selection: &'a Selection,
    provenance: &'a Provenance,
    client: &'a Client,
    limits: BatchLimits,
    scratch_dir: &'a Path,
    progress: &'a Progress,
    tools: &'a Tools,
}

pub(super) async fn run(world: &World, given: &Parameters, tools: &Tools) -> Result<Report> {
    let selection = list_changes::selection(&given.prefix, &given.namespace, &given.key)?;
    let through = given.through()?;
    let stored_state = &given.stored_state;
    ensure!(
        selection != Selection::All || through.is_some(),
        "specify prefix=, namespace=, key= or through=; use the list-changes action to find the values"
    );
    ensure!(
        stored_state.names_a_state()?,
        "specify revision= or time=; use the list-changes action to find the value"
    );
    ensure!(
        !given.edits || through.is_some(),
        "edits=true needs through=, the last revision of the mistake; use the list-changes action to find \
         that revision"
    );
    let asked =
        elsewhere::Request { world, source: &stored_state.source, words: elsewhere::Words::of(given) };
    let opened = match Opened::of(&world.host, &world.unit) {
        Ok(opened) => opened,
        Err(error) => return Err(asked.advise_undo(NAME, error, "").await),
    };
    let client = opened.client().await?.with_timeout(PATIENCE);
    let begun = client.confirm_quorum().await.context("nothing was changed")?;
    let scratch = scratch_dir()?;
    let progress = Progress::default();
    let mut results = Results::new();
    let work = async {
        progress.say("listing the change log");
        let rebuilt = stored_state.rebuild_keys(world, &selection, scratch.path(), &progress, tools).await;
        let mut provenance = match rebuilt {
            Ok(provenance) => provenance,
            Err(error) => {
                return Err(asked.advise_undo(NAME, error, "").await.context("nothing was changed"));
            }
        };
        let revision = provenance.plan.revision;
        let is_own_log = provenance.living.is_some();
        results.insert("source-revision".to_owned(), revision.to_string());
        if let Some(Through::Revision(last)) = through {
            ensure!(last > revision, "through: {last} is not after revision {revision}; nothing was changed");
        }
        let depth = log_range::depth_around(provenance.plan.full.id);
        listing::update(&opened.store, &mut provenance.source, depth).await.context("nothing was changed")?;
        if is_own_log && opened.is_recording() {
            listing::await_revision(
                &opened.store,
                &mut provenance.source,
                begun,
                depth,
                listing::CATCHING_UP,
            )
            .await?;
        }
        let except = Target::prefixes(&given.except);
        let request = Request {
            target: Target { selection: selection.clone(), revision, through, edits: given.edits, except },
            overwrite: given.overwrite,
            confirm: given.confirm,
            undo: given.undo,
            commands: Commands { unit: world.unit.to_string(), store: stored_state.as_arguments() },
            begun,
            is_own_log,
        };
        let unit = Unit {
            world,
            opened: &opened,
            stored_state,
            selection: &selection,
            provenance: &provenance,
            client: &client,
            limits: world.host.valid_config().map(BatchLimits::of).unwrap_or_default(),
            scratch_dir: scratch.path(),
            progress: &progress,
            tools,
        };
        let outcome = apply::run(&unit, &scratch, &request, &mut results).await;
        let warnings = Vec::from_iter(provenance.warning.into_iter().chain(results.remove("warning")));
        results.extend((!warnings.is_empty()).then(|| ("warning".to_owned(), warnings.join("; "))));
        outcome
    };
    let outcome = telling(Box::pin(work), &progress, tools).await;
    Ok(Report::ended(results, outcome))
}

impl Backend for Unit<'_> {
    /// The directory that has their database.
    type Keys = ScratchDir;

    fn limits(&self) -> BatchLimits {
        self.limits
    }

    async fn rebuild_own(&self, revision: i64) -> Result<ScratchDir> {
        let directory = ScratchDir::open(self.scratch_dir.join(revision.to_string()))?;
        let own = self.stored_state.of_this_cluster(revision);
        own.rebuild_keys(self.world, self.selection, directory.path(), self.progress, self.tools).await?;
        Ok(directory)
    }

    async fn each_batch(
        &self,
        directory: &ScratchDir,
        phase: &'static str,
        mut take: impl AsyncFnMut(Vec<Stored>) -> Result<()>,
    ) -> Result<()> {
        let path = directory.path().join(DATABASE);
        let limits = self.limits;
        let (send, mut batches) = tokio::sync::mpsc::channel(1);
        let total = path.metadata()?.len();
        let mut done = 0;
        let reading = tokio::task::spawn_blocking(move || {
            etcd::each_batch(&path, limits, |batch| send.blocking_send(batch).is_ok())
        });
        while let Some(batch) = batches.recv().await {
            done += batch.iter().map(|it| (it.key.len() + it.value.len() + 48) as u64).sum::<u64>();
            take(batch).await?;
            self.progress.bytes(phase, done.min(total), total);
        }
        reading.await?.context("cannot read the rebuilt keys")
    }

    async fn read_log(&self, after: i64, last: i64, mut take: impl FnMut(&Revision)) -> Result<()> {
        let Provenance { source, plan, .. } = self.provenance;
        let goes_on_from_plan = |history: &History<'_>| history.has(plan.timeline, plan.revision);
        let history = history::all(source).into_iter().find(goes_on_from_plan);
        let segments = history.map(|history| log_range::around(&history, after, last)).unwrap_or_default();
        let keys = &self.stored_state.keys(self.opened, self.world, self.tools).await?;
        let reader = Reader {
            store: &self.opened.store,
            keys,
            scratch_dir: self.scratch_dir,
            progress: self.progress,
        };
        reader.each_revision(&source.name, &segments, |revision| take(&revision)).await
    }

    async fn look_up(&self, keys: &[&[u8]]) -> Result<Vec<Option<Stored>>> {
        Ok(self.client.look_up(keys.iter().copied(), 0).await?)
    }

    async fn swap(&self, swaps: Vec<Swap>, receipt: Option<Receipt>) -> Result<u64> {
        Ok(self.client.swap(swaps, receipt).await?)
    }

    async fn grant(&self, ttl_s: i64) -> Result<i64> {
        Ok(self.client.grant(ttl_s).await?)
    }

    async fn receipts(&self, prefix: &str) -> Result<Vec<(String, i64)>> {
        Ok(self.client.receipts(prefix).await?)
    }

    async fn drop_receipts(&self, prefix: &str) -> Result<()> {
        Ok(self.client.drop_receipts(prefix).await?)
    }

    async fn sizes(&self) -> Result<Sizes> {
        let own = self.client.status().await?;
        Ok(Sizes {
            in_use: own.db_in_use_bytes.unsigned_abs(),
            file: own.db_size_bytes.unsigned_abs().max(self.world.etcd.largest_database_bytes.unwrap_or(0)),
            quota: quota_bytes(self.world.host.valid_config().map_or(0, |file| file.quota_backend_bytes)),
        })
    }

    async fn tell(&self, line: &str) {
        self.tools.progress(line).await;
    }
}
