//! `create-backup`: takes a full backup now. On request, or if the store is full, it first applies a lower retention.

use std::path::Path;

use anyhow::{Context as _, Error, Result, anyhow, ensure};
use etcd_charm_backups::backup::full::Taker;
use etcd_charm_backups::backup::prune::{self, Deleted, EarlyCut};
use etcd_charm_backups::catalog::listing::{self, Depth};
use etcd_charm_backups::catalog::{Source, flaws, history};
use etcd_charm_backups::coordinator::early_cut::Attempt;
use etcd_charm_backups::coordinator::lineage;
use etcd_charm_backups::format::names::{ACCEPTED, Full, LOST};
use etcd_charm_backups::progress::Progress;
use etcd_charm_backups::service::state_file;
use etcd_charm_backups::store::{StoreFull, is_refusal, without_retention_advice};
use etcd_charm_backups::time::Timestamp;
use etcd_charm_ports::host::files;
use etcd_charm_ports::juju::Tools;
use etcd_charm_ports::paths::backups::WORK;
use etcd_charm_ports::plural::counted;
use etcd_charm_rules::decide::backups::other_units;
use etcd_charm_rules::world::consistency::DATA_DIFFERS;
use etcd_charm_rules::world::{Host, World};
use serde::{Deserialize, Serialize};

use super::{Opened, check_era, scratch_dir};
use crate::act::{await_backup_report, tell_service};
use crate::actions::call::{Call, Observed};
use crate::actions::comparing;
use crate::actions::report::{Report, grouped};
use crate::actions::snapshot;
use crate::actions::snapshot::target::telling;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Create {
    accept_loss: bool,
    apply_retention: bool,
}

/// How an attempt at a backup has ended.
struct Outcome {
    full: Result<Full>,
    /// What the attempt has deleted early and why, for the result.
    cut: Option<String>,
}

pub(in crate::actions) async fn create(
    call: Call<'_>,
    observed: &Observed,
    parameters: &Create,
) -> Result<Report> {
    let host = observed.host()?;
    let report = back_up(call, observed, parameters).await;
    let mut warnings = Vec::new();
    if let Ok(world) = observed.world()
        && comparing::report_new_finding(call, world).await
    {
        warnings.push(format!("{DATA_DIFFERS}: see juju status"));
    }
    let mut report = report?;
    warnings.extend(exposure(host));
    warnings.extend(snapshot::v2_warning(&call.context.unit, host).await);
    report.results.extend((!warnings.is_empty()).then(|| ("backup.warning".to_owned(), warnings.join("; "))));
    Ok(report)
}

/// The warning for unencrypted backups in a directory whose file system has not let the charm close their folder.
fn exposure(host: &Host) -> Option<String> {
    let settings = super::settings(host).filter(|settings| settings.recipients.is_empty())?;
    let folder = Path::new(settings.location.directory()?).join(&settings.source);
    files::others_can_read(&folder).then(|| {
        format!(
            "other users can read the backups in {}; restrict the mount, or set backup_recipients",
            folder.display()
        )
    })
}

async fn back_up(call: Call<'_>, observed: &Observed, parameters: &Create) -> Result<Report> {
    let host = observed.host()?;
    check_era(host)?;
    let opened = Opened::of(host, &call.context.unit)?;
    let scratch_dir = scratch_dir()?;
    let progress = Progress::default();
    let source = listing::source(&opened.store, &opened.settings.source, Depth::LATEST).await?;
    let is_missing = state_file::read(Path::new(WORK)).misses_backups(opened.settings, &source);
    ensure!(parameters.accept_loss || !is_missing, "{}", lineage::MISSING);
    let client = opened.client().await?;
    let taker =
        Taker { accepts_loss: parameters.accept_loss, ..opened.taker(&client, &scratch_dir, &progress) };
    let Outcome { full, cut } = take(taker, &source, parameters, call.tools).await;
    let has_cut = cut.is_some();
    let mut results = grouped("backup", cut.map(|cut| ("retention-applied", cut)));
    let full = match full {
        Ok(full) => full,
        Err(error) => return Ok(Report::ended(results, Err(error))),
    };
    results.extend(grouped(
        "backup",
        [
            ("id", full.id.to_string()),
            ("revision", full.id.revision.to_string()),
            ("object", source.path(&full.object())),
            ("size-bytes", full.bytes.unwrap_or(0).to_string()),
            ("encrypted", full.is_encrypted.to_string()),
        ],
    ));
    if let Ok(world) = observed.world()
        && let Err(error) = announce(world, &source, &full, call.tools).await
    {
        return Ok(Report::ended(results, Err(error)));
    }
    if parameters.accept_loss {
        let mut accepted = match accept_loss(&opened).await {
            Ok(accepted) => accepted,
            Err(error) => return Ok(Report::ended(results, Err(error))),
        };
        if is_missing || source.is_lost {
            accepted.push("the loss of all earlier backups".to_owned());
        }
        if !accepted.is_empty() {
            results.insert("backup.accepted".to_owned(), accepted.join("; "));
        }
    }
    tell_service();
    let report = host.daemons.backups.as_ref().and_then(|service| service.report.as_ref());
    if has_cut && report.is_some_and(|report| report.pending_retention.is_some()) {
        await_backup_report(|report| report.pending_retention.is_none()).await;
        call.tell_what_stands_now().await;
    }
    Ok(Report::of(results))
}

/// Tells the units with stores of their own, so that `restore backup-id=latest` on one of them takes no older backup.
async fn announce(world: &World, source: &Source, full: &Full, tools: &Tools) -> Result<()> {
    let news = other_units::announce(world, &source.members, full.id.published(full.timeline));
    let Some(relation) = world.peers.relation.as_ref().filter(|_| !news.is_empty()) else { return Ok(()) };
    let told = tools.relation_set(relation, &news).await;
    told.context("the backup was taken, but the other units were not notified; restore it by its ID")
}

/// Takes the backup. If the store is full and a lower retention may free enough space, applies that and retries once.
async fn take(taker: Taker<'_>, source: &Source, parameters: &Create, tools: &Tools) -> Outcome {
    let cuts_early = |attempt| prune::cuts_early(attempt, taker.settings, taker.work, source);
    let first = if parameters.apply_retention { Attempt::RetentionRequested } else { Attempt::Routine };
    if cuts_early(first) {
        return take_after_cut(taker, plan_cut(taker, tools).await, "as requested", tools).await;
    }
    let error = match telling(Box::pin(taker.take()), taker.progress, tools).await {
        Ok(full) => return Outcome { full: Ok(full), cut: None },
        Err(error) => error,
    };
    if let Some(StoreFull { missing_bytes, .. }) = error.downcast_ref()
        && cuts_early(Attempt::AfterFullStore)
        && let Ok(cut) = plan_cut(taker, tools).await
        && cut.freed_bytes_max() >= *missing_bytes
    {
        return take_after_cut(taker, Ok(cut), "because the store was full", tools).await;
    }
    // A bucket's error codes do not say reliably that it is full, so the operator decides.
    let may_need_cut = is_refusal(&error) && cuts_early(Attempt::RetentionRequested);
    Outcome { full: Err(if may_need_cut { advise_cut(&error) } else { error }), cut: None }
}

async fn plan_cut(taker: Taker<'_>, tools: &Tools) -> Result<EarlyCut> {
    let Taker { store, settings, work, client, .. } = taker;
    telling(Box::pin(EarlyCut::plan(store, settings, work, client)), store.progress(), tools).await
}

fn advise_cut(error: &Error) -> Error {
    anyhow!(
        "{error:#}; no backup was deleted: if the store is full, create-backup apply-retention=true applies the \
         retention options now"
    )
}

/// A failure to delete must not prevent the backup. The services then finish the cut, because the manifest names it.
async fn take_after_cut(taker: Taker<'_>, cut: Result<EarlyCut>, cause: &str, tools: &Tools) -> Outcome {
    let Taker { store, settings, progress, .. } = taker;
    let options = settings.retention().as_options();
    tools.progress(&format!("applying {options} now, {cause}")).await;
    let pruning = Box::pin(async { cut?.carry_out(store, settings).await });
    let effect = match telling(pruning, store.progress(), tools).await {
        Ok(deleted) => describe(deleted),
        Err(error) => format!("some expired backups may remain: {error:#}"),
    };
    let taker = Taker { applies_retention: true, ..taker };
    let full = telling(Box::pin(taker.take()), progress, tools).await.map_err(without_retention_advice);
    let full = full.with_context(|| format!("the backup failed although {options} was applied early"));
    Outcome { full, cut: Some(format!("{options}, {cause}; {effect}")) }
}

fn describe(deleted: Deleted) -> String {
    let backups = counted(deleted.full_backups, "full backup", "full backups");
    match deleted.log_until {
        Some(revision) => format!("deleted {backups}, and the change log up to revision {revision}"),
        None => format!("deleted {backups}"),
    }
}

/// Marks in the store that the operator accepts all holes and failed drills, and the loss of all backups, so that
/// they are no longer reported. Returns the flaws that are newly accepted, in words.
async fn accept_loss(opened: &Opened<'_>) -> Result<Vec<String>> {
    let Opened { settings, store } = opened;
    let source = listing::source(store, &settings.source, Depth::All).await?;
    let histories = history::all(&source);
    let first = state_file::read(Path::new(WORK)).first_landmark();
    for after in flaws::accepted(&histories).into_iter().filter(|after| !source.accepted.contains(after)) {
        store.writer(settings).put(&source.path(&format!("{ACCEPTED}{after}")), Vec::new()).await?;
    }
    let new = flaws::since(&histories, first, Timestamp::ZERO)
        .into_iter()
        .filter(|flaw| !source.accepted.contains(&flaw.after));
    let accepted = new.map(|flaw| flaw.to_string()).collect();
    if source.is_lost {
        store.writer(settings).delete(&source.path(LOST)).await?;
    }
    Ok(accepted)
}
