//! What all actions on the backup store share, and `verify-backup`, which runs the backup service's drill on request.

mod create;
pub(super) mod elsewhere;
pub(super) mod list;

use std::path::Path;

use anyhow::{Context as _, Error, Result, anyhow, bail, ensure};
use etcd_charm_backups::backup::drill;
use etcd_charm_backups::backup::full::{Shortcuts, Taker};
use etcd_charm_backups::format::codec::Keys;
use etcd_charm_backups::front::Front;
use etcd_charm_backups::member;
use etcd_charm_backups::progress::Progress;
use etcd_charm_backups::restore::rebuild::Rebuild;
use etcd_charm_backups::restore::target::backup_id;
use etcd_charm_backups::store::{Retries, Store};
use etcd_charm_ports::etcd::Client;
use etcd_charm_ports::host;
use etcd_charm_ports::host::directory::ScratchDir;
use etcd_charm_ports::juju::{Tools, UnitName};
use etcd_charm_ports::paths::{COMMON, backups};
use etcd_charm_rules::decide::backups::built_in::enabling_command;
use etcd_charm_rules::decide::backups::secret_keys;
use etcd_charm_rules::options::KeyPlace;
use etcd_charm_rules::world::backups::{PrivateKeys, Settings};
use etcd_charm_rules::world::{Host, SecretContent, World};
use serde::{Deserialize, Serialize};

pub(crate) use self::create::Create;
pub(super) use self::create::create;
use super::call::Observed;
use super::report::{Report, expanded, grouped};
use super::snapshot::target::telling;
use crate::act::{is_store_paused, tell_service};

/// The error for a unit that has no store, with its remedy.
#[derive(Debug, thiserror::Error)]
#[error(
    "this unit has no backup store; unless its status says why, relate s3-credentials or azure-storage-credentials, \
     or turn on the built-in store: {}",
    enabling_command(_0)
)]
pub(super) struct NoStore(pub UnitName);

pub(super) fn settings(host: &Host) -> Option<&Settings> {
    host.daemons.backups.as_ref()?.settings.as_ref()
}

/// The store that this unit's backups go to.
pub(super) struct Opened<'a> {
    pub settings: &'a Settings,
    pub store: Store,
}

impl Opened<'_> {
    /// Whether the cluster's last writes are on their way to the store, so that waiting for them can succeed.
    pub fn is_recording(&self) -> bool {
        self.settings.has_log() && !is_store_paused()
    }

    pub fn of<'a>(host: &'a Host, unit: &UnitName) -> Result<Opened<'a>> {
        let retries = Retries::for_command(Front::Charm, |notice| {
            tokio::spawn(async move { Tools::default().progress(&notice).await });
        });
        Opened::with_retries(host, unit, retries)
    }

    /// Opens the store for an action that must report an unreachable store before `juju run` stops waiting.
    pub fn for_report<'a>(host: &'a Host, unit: &UnitName) -> Result<Opened<'a>> {
        Opened::with_retries(host, unit, Retries::Report)
    }

    fn with_retries<'a>(host: &'a Host, unit: &UnitName, retries: Retries) -> Result<Opened<'a>> {
        let settings = settings(host).ok_or_else(|| NoStore(unit.clone()))?;
        Ok(Opened { settings, store: Store::with_retries(&settings.location, &settings.proxies, retries)? })
    }

    /// Connects to this unit's member.
    pub async fn client(&self) -> Result<Client> {
        let connected = member::connect(Path::new(COMMON), self.settings.cluster).await;
        connected.map_err(|error| anyhow!("{error:#}; run the health action here, or use another unit"))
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
            shortcuts: Shortcuts::default(),
        }
    }

    /// The private keys that the parameter `identity` names, or else those of the option `backup_identity`. Without a
    /// `world`, those are the keys that the last hook saved.
    pub async fn keys(
        &self,
        identity: &str,
        unit: &UnitName,
        world: Option<&World>,
        tools: &Tools,
    ) -> Result<Keys> {
        let given = match KeyPlace::parse(&expanded(identity)).map_err(Error::msg).context("identity")? {
            None => {
                let of_option = world.and_then(secret_keys).or_else(|| self.settings.keys_for_action());
                let keys = Keys::load(of_option.as_ref());
                // Unreadable keys are no error here: backups that are not encrypted open without them.
                if let Err(error) = &keys {
                    tools.progress(&format!("backup_identity: {error:#}")).await;
                }
                return Ok(keys.unwrap_or_default());
            }
            Some(KeyPlace::File(path)) => PrivateKeys::File(path),
            Some(KeyPlace::Secret(id)) => match SecretContent::of(tools.secret_get(&id).await).0 {
                Ok(content) => PrivateKeys::of_secret(&content),
                Err(why) => {
                    bail!("identity: cannot read {id} ({why}): {}", why.remedy(&id, unit.application()))
                }
            },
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
pub(crate) struct Verify {
    backup_id: String,
    identity: String,
}

pub(super) async fn verify(
    observed: &Observed,
    unit: &UnitName,
    parameters: &Verify,
    tools: &Tools,
) -> Result<Report> {
    let host = observed.host()?;
    check_era(host)?;
    let opened = Opened::of(host, unit)?;
    let scratch_dir = scratch_dir()?;
    let progress = Progress::default();
    let chosen = backup_id(&parameters.backup_id)?;
    let keys = opened.keys(&parameters.identity, unit, observed.world().ok(), tools).await?;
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
