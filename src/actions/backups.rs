//! `create-backup` and `verify-backup`, which do on this unit what the backup service does by itself, and what all
//! actions on the store share.

pub(super) mod list;

use std::path::Path;

use anyhow::{Context as _, Error, Result};
use serde::{Deserialize, Serialize};

use super::report::{Report, Results, expanded};
use super::snapshot::target::telling;
use crate::backups::catalog::Timeline;
use crate::backups::progress::Progress;
use crate::backups::rebuild::Rebuild;
use crate::backups::seal::Keys;
use crate::backups::store::Store;
use crate::backups::{drill, full, listing, member};
use crate::etcd::Client;
use crate::host;
use crate::host::directory::Workshop;
use crate::juju::Tools;
use crate::options::KeyPlace;
use crate::paths::{COMMON, backups};
use crate::world::Host;
use crate::world::backups::{PrivateKeys, Settings};

/// What to do about that.
pub(super) const NO_STORE: &str = "relate s3-credentials or set backup_directory";

/// The store that this unit's backups go to.
pub(super) struct Opened<'a> {
    pub settings: &'a Settings,
    pub store: Store,
}

impl Opened<'_> {
    pub fn of(host: &Host) -> Result<Opened<'_>> {
        let settings = host.backups.as_ref().and_then(|service| service.settings.as_ref());
        let settings = settings
            .with_context(|| format!("this unit has no store for backups; {NO_STORE}, and see its status"))?;
        Ok(Opened { settings, store: Store::open(settings)? })
    }

    /// This unit's member, and the timeline that it continues.
    pub async fn current(&self) -> Result<(Client, Timeline)> {
        let source = listing::outline(&self.store, &self.settings.source).await?;
        let client = member::connect(Path::new(COMMON), self.settings.cluster).await?;
        let (timeline, _) = listing::current(&self.store, &source, &client, (None, 0)).await?;
        Ok((client, timeline))
    }

    /// The keys that the parameter `identity` names, or else those of the option.
    pub async fn keys(&self, identity: &str, tools: &Tools) -> Result<Keys> {
        let given = match KeyPlace::parse(&expanded(identity)).map_err(Error::msg).context("identity")? {
            None => {
                let keys = Keys::load(self.settings.keys.as_ref());
                // Backups that are not encrypted open without them.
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
                    format!("identity: cannot read {id}; let this application do so with juju grant-secret")
                })?)
            }
        };
        Keys::load(Some(&given)).context("identity")
    }
}

fn workshop() -> Result<Workshop> {
    let path = Path::new(backups::WORK).join("action");
    Workshop::open(&path).with_context(|| format!("cannot create {}", path.display()))
}

/// Otherwise the service's report is outdated for up to half a minute, which is no failure of the action.
fn tell_service() {
    let _ = host::files::write_atomic(Path::new(backups::WORK).join(backups::LOOK_AGAIN), b"", 0o600);
}

pub(super) async fn create(host: &Host, tools: &Tools) -> Result<Report> {
    let (opened, workshop, progress) = (Opened::of(host)?, workshop()?, Progress::default());
    let (client, timeline) = opened.current().await?;
    let taking = full::take(
        (&opened.store, &timeline),
        &client,
        &opened.settings.recipients,
        workshop.path(),
        &progress,
    );
    let full = telling(taking, &progress, tools).await?;
    tell_service();
    let all = [
        ("id", full.id.to_string()),
        ("revision", full.id.revision.to_string()),
        ("object", timeline.path(&full.object())),
        ("size-bytes", full.bytes.unwrap_or(0).to_string()),
        ("encrypted", full.is_encrypted.to_string()),
    ];
    Ok(Report::of(all.into_iter().map(|(key, value)| (format!("backup.{key}"), value)).collect()))
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Verify {
    identity: String,
}

pub(super) async fn verify(host: &Host, parameters: &Verify, tools: &Tools) -> Result<Report> {
    let (opened, workshop, progress) = (Opened::of(host)?, workshop()?, Progress::default());
    let keys = opened.keys(&parameters.identity, tools).await?;
    let (client, timeline) = opened.current().await?;
    let rebuild = Rebuild {
        store: &opened.store,
        keys: &keys,
        etcd: (&host::etcd_programs(), &client.status().await?.version),
        workshop: workshop.path(),
        progress: &progress,
    };
    let drilled = telling(drill::run(&rebuild, timeline, &client, opened.settings), &progress, tools).await?;
    tell_service();
    let results = Results::from([
        ("drill.outcome".to_owned(), drilled.drill.outcome().to_owned()),
        ("drill.backup-id".to_owned(), drilled.drill.backup.to_string()),
        ("drill.revision".to_owned(), drilled.revision.to_string()),
    ]);
    let outcome = drilled.failure.map_or(Ok(()), Err);
    Ok(Report::ended(
        results,
        outcome.context("the drill has failed; run create-backup, then verify-backup again"),
    ))
}
