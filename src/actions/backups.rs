//! `create-backup` and `verify-backup`, which do on this unit what the backup service does by itself, and what all
//! actions on the store share.

pub(super) mod list;

use std::path::Path;

use anyhow::{Context as _, Error, Result, ensure};
use etcd_charm_backups::backup::full::Taker;
use etcd_charm_backups::backup::{drill, prune};
use etcd_charm_backups::catalog::listing::{self, Depth};
use etcd_charm_backups::catalog::{flaws, history};
use etcd_charm_backups::coordinator::lineage;
use etcd_charm_backups::format::codec::Keys;
use etcd_charm_backups::format::names::{ACCEPTED, LOST};
use etcd_charm_backups::front::Front;
use etcd_charm_backups::member;
use etcd_charm_backups::progress::Progress;
use etcd_charm_backups::restore::rebuild::Rebuild;
use etcd_charm_backups::restore::target::backup_id;
use etcd_charm_backups::service::state_file;
use etcd_charm_backups::store::{Retries, Store};
use etcd_charm_backups::time::Timestamp;
use etcd_charm_ports::etcd::Client;
use etcd_charm_ports::host;
use etcd_charm_ports::host::directory::ScratchDir;
use etcd_charm_ports::juju::Tools;
use etcd_charm_ports::paths::{COMMON, backups};
use etcd_charm_rules::options::KeyPlace;
use etcd_charm_rules::world::Host;
use etcd_charm_rules::world::backups::{PrivateKeys, Settings};
use serde::{Deserialize, Serialize};

use super::call::Call;
use super::report::{Report, expanded, grouped};
use super::snapshot::target::telling;
use crate::act::{await_backup_report, tell_service};

/// The remedy for a unit that has no store.
pub(super) const NO_STORE: &str =
    "relate s3-credentials or azure-storage-credentials, or set backup_directory";

pub(super) fn settings(host: &Host) -> Option<&Settings> {
    host.daemons.backups.as_ref()?.settings.as_ref()
}

/// The store that this unit's backups go to.
pub(super) struct Opened<'a> {
    pub settings: &'a Settings,
    pub store: Store,
}

impl Opened<'_> {
    pub fn of(host: &Host) -> Result<Opened<'_>> {
        let retries = Retries::for_command(Front::Charm, |notice| {
            tokio::spawn(async move { Tools::default().progress(&notice).await });
        });
        Opened::with_retries(host, retries)
    }

    /// Opens the store for an action that must report an unreachable store before `juju run` stops waiting.
    pub fn for_report(host: &Host) -> Result<Opened<'_>> {
        Opened::with_retries(host, Retries::Report)
    }

    fn with_retries(host: &Host, retries: Retries) -> Result<Opened<'_>> {
        let settings = settings(host).with_context(|| {
            format!("this unit has no backup store; {NO_STORE}, and check the unit's status")
        })?;
        Ok(Opened { settings, store: Store::with_retries(&settings.location, &settings.proxies, retries)? })
    }

    /// Connects to this unit's member.
    pub async fn client(&self) -> Result<Client> {
        member::connect(Path::new(COMMON), self.settings.cluster).await
    }

    fn taker<'a>(
        &'a self,
        client: &'a Client,
        scratch_dir: &'a ScratchDir,
        progress: &'a Progress,
    ) -> Taker<'a> {
        let work = Path::new(backups::WORK);
        let scratch_dir = scratch_dir.path();
        let Opened { settings, store } = self;
        Taker {
            settings,
            store,
            client,
            work,
            scratch_dir,
            progress,
            accepts_loss: false,
            applies_retention: false,
            compaction: None,
        }
    }

    /// Frees the space that a full store needs for a new backup. A failure must not prevent that backup.
    async fn apply_retention(&self, client: &Client, tools: &Tools) {
        tools.progress("applying the retention options").await;
        let pruning = prune::without_delay(&self.store, self.settings, Path::new(backups::WORK), client);
        if let Err(error) = telling(Box::pin(pruning), self.store.progress(), tools).await {
            tools.progress(&format!("cannot delete old backups yet: {error:#}")).await;
        }
    }

    /// Marks in the store that the operator accepts all holes and failed drills, and the loss of all backups, so that
    /// they are no longer reported. Returns the flaws that are newly accepted, in words.
    async fn accept_loss(&self) -> Result<Vec<String>> {
        let source = listing::source(&self.store, &self.settings.source, Depth::All).await?;
        let histories = history::all(&source);
        let first = state_file::read(Path::new(backups::WORK)).first_landmark();
        for after in flaws::accepted(&histories).into_iter().filter(|after| !source.accepted.contains(after))
        {
            self.store
                .writer(self.settings)
                .put(&source.path(&format!("{ACCEPTED}{after}")), Vec::new())
                .await?;
        }
        let new = flaws::since(&histories, first, Timestamp::ZERO)
            .into_iter()
            .filter(|flaw| !source.accepted.contains(&flaw.after));
        let accepted = new.map(|flaw| flaw.to_string()).collect();
        if source.is_lost {
            self.store.writer(self.settings).delete(&source.path(LOST)).await?;
        }
        Ok(accepted)
    }

    /// The private keys that the parameter `identity` names, or else those of the option `backup_identity`.
    pub async fn keys(&self, identity: &str, tools: &Tools) -> Result<Keys> {
        let given = match KeyPlace::parse(&expanded(identity)).map_err(Error::msg).context("identity")? {
            None => {
                let keys = Keys::load(self.settings.keys_for_action().as_ref());
                // Unreadable keys are no error here: backups that are not encrypted open without them.
                if let Err(error) = &keys {
                    tools.progress(&format!("backup_identity: {error:#}")).await;
                }
                return Ok(keys.unwrap_or_default());
            }
            Some(KeyPlace::File(path)) => PrivateKeys::File(path),
            Some(KeyPlace::Secret(id)) => {
                let content = tools.secret_get(&id).await.map_err(Error::new);
                let content = content.and_then(|content| content.context("there is no such secret"));
                PrivateKeys::of_secret(&content.with_context(|| {
                    format!(
                        "identity: cannot read {id}; give this application access to the secret with juju \
                         grant-secret"
                    )
                })?)
            }
        };
        Keys::load(Some(&given)).context("identity")
    }
}

/// Fails while the service's settings may have the era from before a recovery of this unit's member.
fn check_era(host: &Host) -> Result<()> {
    let Some(recovery) = &host.member.recovery else { return Ok(()) };
    let is_restarted = host.daemons.backups.as_ref().is_none_or(|service| service.state.is_set_up);
    ensure!(
        !recovery.is_half_done() && is_restarted,
        "a quorum recovery has not finished on this unit: check the unit's status, and retry after its next \
         hook"
    );
    Ok(())
}

pub(super) fn scratch_dir() -> Result<ScratchDir> {
    let path = Path::new(backups::WORK).join("action");
    ScratchDir::open(&path).with_context(|| format!("cannot create {}", path.display()))
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Create {
    accept_loss: bool,
}

pub(super) async fn create(call: Call<'_>, host: &Host, parameters: &Create) -> Result<Report> {
    let tools = call.tools;
    check_era(host)?;
    let opened = Opened::of(host)?;
    let scratch_dir = scratch_dir()?;
    let progress = Progress::default();
    let source = listing::source(&opened.store, &opened.settings.source, Depth::LATEST).await?;
    let is_missing = state_file::read(Path::new(backups::WORK)).misses_backups(opened.settings, &source);
    ensure!(parameters.accept_loss || !is_missing, "{}", lineage::MISSING);
    let client = opened.client().await?;
    let applies_retention = prune::is_delayed(opened.settings, Path::new(backups::WORK), &source);
    if applies_retention {
        opened.apply_retention(&client, tools).await;
    }
    let taker = Taker {
        accepts_loss: parameters.accept_loss,
        applies_retention,
        ..opened.taker(&client, &scratch_dir, &progress)
    };
    let full = telling(Box::pin(taker.take()), &progress, tools).await?;
    let mut accepted = if parameters.accept_loss { opened.accept_loss().await? } else { Vec::new() };
    if parameters.accept_loss && (is_missing || source.is_lost) {
        accepted.push("the loss of all earlier backups".to_owned());
    }
    tell_service();
    let report = host.daemons.backups.as_ref().and_then(|service| service.report.as_ref());
    if report.is_some_and(|report| report.pending_retention.is_some()) {
        await_backup_report(|report| report.pending_retention.is_none()).await;
        call.tell_what_stands_now().await;
    }
    let all = [
        ("id", full.id.to_string()),
        ("revision", full.id.revision.to_string()),
        ("object", source.path(&full.object())),
        ("size-bytes", full.bytes.unwrap_or(0).to_string()),
        ("encrypted", full.is_encrypted.to_string()),
    ];
    let accepted = Some(("accepted", accepted.join("; "))).filter(|(_, words)| !words.is_empty());
    Ok(Report::of(grouped("backup", all.into_iter().chain(accepted))))
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Verify {
    backup_id: String,
    identity: String,
}

pub(super) async fn verify(host: &Host, parameters: &Verify, tools: &Tools) -> Result<Report> {
    check_era(host)?;
    let opened = Opened::of(host)?;
    let scratch_dir = scratch_dir()?;
    let progress = Progress::default();
    let chosen = backup_id(&parameters.backup_id)?;
    let keys = opened.keys(&parameters.identity, tools).await?;
    let client = opened.client().await?;
    let rebuild = Rebuild {
        store: &opened.store,
        keys: &keys,
        programs: &host::etcd_programs(),
        version: &client.status().await?.version,
        scratch_dir: scratch_dir.path(),
        progress: &progress,
    };
    let taker = opened.taker(&client, &scratch_dir, &progress);
    let drilling = Box::pin(async {
        match chosen {
            Some(id) => drill::of_backup(&rebuild, taker, id).await,
            None => drill::run(&rebuild, taker).await,
        }
    });
    let drilled = telling(drilling, &progress, tools).await.context("the restore drill could not run")?;
    tell_service();
    let all = [
        ("outcome", drilled.drill.outcome().to_owned()),
        ("backup-id", drilled.drill.backup.to_string()),
        ("revision", drilled.revision.to_string()),
        ("hash-compared", drilled.is_compared.to_string()),
        ("replayed-revisions", (drilled.revision - drilled.drill.backup.revision).to_string()),
    ];
    let next = if drilled.is_compared {
        "a new full backup will be taken"
    } else {
        "the list-backups action shows the other backups"
    };
    let failed = format!("the restore drill failed, so do not rely on this backup or its change log; {next}");
    let outcome = drilled.failure.map_or(Ok(()), Err).context(failed);
    Ok(Report::ended(grouped("drill", all), outcome))
}
