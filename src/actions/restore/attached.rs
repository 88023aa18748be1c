//! What is restored, unpacked beside the member's data and checked, and what `restore` reports about it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Error, Result, bail, ensure};
use etcd_charm_backups::restore::users;
use etcd_charm_backups::snapshot::restoring::archive::{self, Content, Database};
use etcd_charm_backups::snapshot::restoring::{swap, versions};
use etcd_charm_ports::etcd::{self, ByteOrder, Contents, UsersVersion};
use etcd_charm_ports::host::directory::ScratchDir;
use etcd_charm_ports::host::disk;
use etcd_charm_ports::juju::Tools;
use etcd_charm_ports::retry::insist;
use etcd_charm_rules::decide::disasters::restore_plan::{self, Plan, Snapshot};
use etcd_charm_rules::world::room::SPARE_BYTES;
use etcd_charm_rules::world::{Data, V2Store, World};

use super::super::alarms::in_words;
use super::super::report::{Results, grouped};
use super::stored::{Rebuilt, StoredState};
use super::subject::{Subject, backups_in_store};
use crate::actions::backups;
use crate::actions::snapshot::target::telling;
use crate::observe;

/// Where it comes from.
pub(super) enum Origin<'a> {
    /// The `snapshot` resource.
    File {
        path: PathBuf,
        may_lack_digest: bool,
    },
    Store(&'a StoredState),
}

impl<'a> Origin<'a> {
    pub async fn of(
        stored_state: &'a StoredState,
        may_lack_digest: bool,
        world: &World,
        tools: &Tools,
    ) -> Result<Origin<'a>> {
        if stored_state.is_given()? {
            return Ok(Origin::Store(stored_state));
        }
        Ok(Origin::File { path: resource(world, tools).await?, may_lack_digest })
    }
}

/// etcd opens only a database in the byte order of its own machine, which the unit's `own` one shows. If that cannot
/// be read, etcd's tool refuses the snapshot later, still before anything is changed.
fn check_byte_order(snapshot: &Path, own: &Path) -> Result<()> {
    let Ok(own) = etcd::byte_order(own) else { return Ok(()) };
    match (etcd::byte_order(snapshot)?, own) {
        (ByteOrder::Big, ByteOrder::Little) => {
            bail!("the snapshot comes from s390x; restore it on that architecture")
        }
        (ByteOrder::Little, ByteOrder::Big) => {
            bail!(
                "this machine is s390x, but the snapshot comes from another architecture; restore it on \
                a machine that is not s390x"
            )
        }
        (ByteOrder::Big, ByteOrder::Big) | (ByteOrder::Little, ByteOrder::Little) => Ok(()),
    }
}

/// Its files are removed when it is dropped.
pub(super) struct Attached {
    pub scratch_dir: ScratchDir,
    pub content: Content,
    /// What its database says; nothing for a backup of the v2 store.
    pub contents: Contents,
    rebuilt: Option<Rebuilt>,
    /// How its users and roles differ from those that the operator may expect.
    users_warning: Option<String>,
}

impl Attached {
    pub async fn unpack(
        origin: Origin<'_>,
        world: &World,
        is_check: bool,
        tools: &Tools,
    ) -> Result<Attached> {
        let home = Path::new(&world.host.disk.place.data).join(swap::SCRATCH_DIR);
        // The bytes that are needed show only while the database arrives, but a lack of inodes shows now.
        disk::check(&home, 0, "delete files on that disk")?;
        let scratch_dir =
            ScratchDir::open(&home).with_context(|| format!("cannot create {}", home.display()))?;
        let (content, rebuilt) = match origin {
            Origin::File { path, may_lack_digest } => {
                // The disk must hold the database twice: as received and as restored.
                let free = disk::free(&home).context("cannot read the free disk space")?;
                let limit = free.bytes.saturating_sub(SPARE_BYTES) / 2;
                let extracting = move || archive::extract(&path, &home, limit, may_lack_digest);
                let extracting = tokio::task::spawn_blocking(extracting);
                (telling(extracting, "unpacking the attached snapshot", tools).await??, None)
            }
            Origin::Store(stored_state) => {
                let rebuilt = Box::pin(stored_state.rebuild(world, &home, is_check, tools))
                    .await
                    .context("nothing was changed")?;
                let (bytes, format) =
                    (home.join(archive::DATABASE).metadata()?.len(), "backup in the store".to_owned());
                let warning = rebuilt.warning.clone();
                let database = Database {
                    bytes,
                    is_proved: true,
                    format,
                    warning,
                    ignored: Vec::new(),
                    saved_s: rebuilt.subject.at_s,
                };
                (Content::Database(database), Some(rebuilt))
            }
        };
        let mut attached =
            Attached { scratch_dir, content, rebuilt, contents: Contents::default(), users_warning: None };
        if attached.v2_store().is_none() {
            let described = etcd::describe(&attached.database());
            attached.contents =
                described.context("the file is damaged or is not an etcd snapshot; attach another one")?;
            // An earlier restore's hold is left out, and is none of the operator's concern.
            attached.contents.alarms.retain(|alarm| !alarm.is_hold());
            attached.users_warning = attached.compare_users(world).await?;
        }
        if attached.rebuilt.is_none() {
            tools.progress(&attached.subject().announcement(is_check)).await;
        }
        Ok(attached)
    }

    pub fn subject(&self) -> Subject {
        match (&self.rebuilt, &self.content) {
            (Some(rebuilt), _) => rebuilt.subject.clone(),
            (None, Content::Database(database)) => {
                Subject { source: None, revision: Some(self.contents.revision), at_s: database.saved_s }
            }
            (None, Content::V2Store { .. }) => Subject { source: None, revision: None, at_s: None },
        }
    }

    async fn compare_users(&self, world: &World) -> Result<Option<String>> {
        let restored =
            UsersVersion::read(&self.database()).context("cannot read the etcd users in the snapshot")?;
        // A read can fail while etcd writes. It fails for good on damaged data, which must not stop a restore.
        let own = world.host.disk.place.database();
        let replaced = match world.host.disk.data {
            Data::Present => insist(Duration::from_secs(1), async || UsersVersion::read(&own)).await.ok(),
            _ => None,
        };
        let next_backup = self.rebuilt.as_ref().and_then(|rebuilt| rebuilt.next_users);
        Ok(users::warning(restored, users::Others { replaced, next_backup }))
    }

    /// Which backup and revision it is, if it comes from the store.
    pub fn facts(&self) -> impl Iterator<Item = (&'static str, String)> {
        self.rebuilt.iter().flat_map(|rebuilt| rebuilt.facts.clone())
    }

    /// The parameters that name exactly this state, if it comes from the store; each after a blank.
    pub fn parameters(&self) -> &str {
        self.rebuilt.as_ref().map_or("", |rebuilt| &rebuilt.parameters)
    }

    /// What the cluster loses by it.
    pub fn given_up(&self) -> String {
        let known = self.rebuilt.as_ref().and_then(|rebuilt| rebuilt.given_up.clone());
        known.unwrap_or_else(|| "all writes that are not in the snapshot (the number is unknown)".to_owned())
    }

    /// Which later etcd it comes from, if it does.
    fn later_etcd(&self, world: &World) -> Option<String> {
        let (own, installed) = (self.contents.version?, world.installed_minor()?);
        (own > installed).then(|| {
            format!("the data comes from etcd {own}, which is newer than the installed version, {installed}")
        })
    }

    /// The public keys that the application's backups inherit from it.
    pub fn recipients(&self) -> Vec<String> {
        self.rebuilt.as_ref().map(|rebuilt| rebuilt.recipients.clone()).unwrap_or_default()
    }

    pub fn database(&self) -> PathBuf {
        self.scratch_dir.path().join(archive::DATABASE)
    }

    /// The data directory, if it is a backup of the v2 store.
    pub fn v2_store(&self) -> Option<PathBuf> {
        matches!(self.content, Content::V2Store { .. })
            .then(|| self.scratch_dir.path().join(archive::V2_STORE))
    }

    /// The keys of the cluster's v2 store that it would delete, in words. A backup of v2 keys replaces them on purpose.
    pub fn lost_v2_keys(&self, store: &V2Store) -> Option<String> {
        store.unprotected_keys().filter(|_| self.v2_store().is_none())
    }

    /// What is built from it on this unit, or why it cannot be restored here.
    pub async fn plan(&self, world: &World) -> Result<Plan> {
        let (installed, is_v2) = (world.installed_version(), self.v2_store().is_some());
        if !is_v2 {
            versions::check(&self.database(), installed.as_ref())?;
            check_byte_order(&self.database(), &world.host.disk.place.database())?;
        } else if let Some(why) = installed.as_ref().and_then(versions::why_no_v2) {
            bail!(why);
        }
        let in_store = self.rebuilt.as_ref().map_or(0, |rebuilt| rebuilt.highest_revision);
        let snapshot =
            Snapshot { bytes: self.content.bytes(), revision: self.contents.revision.max(in_store) };
        let plan = restore_plan::plan(world, &observe::heard(world).await, snapshot).map_err(Error::msg)?;
        ensure!(
            !is_v2 || plan.serves_v2,
            "the archive contains a backup of v2 keys, but this etcd does not serve the v2 API: set \
             enable_v2=true, wait until the unit is active, then run restore again; if the archive is a data \
             directory and you need only its v3 keys, attach just its member/snap/db file"
        );
        Ok(plan)
    }

    /// What the operator should know before relying on its data.
    pub fn warnings(&self, world: &World) -> Vec<String> {
        let v2 = "this is a backup of v2 keys: v3 keys will be restored only if the backup also contains \
            them";
        let users = "the snapshot has authentication enabled: users that you created will keep their passwords and roles, and the charm's own users will follow this application's client_access and client_prefixes";
        let keys = "the backup was encrypted, so this application's backups will be encrypted to the same \
            key: to change that, set backup_recipients to other keys, or set backup_recipients=none";
        let store = "the data comes from the attached file, not from the backup store: for the newest backup, specify revision=latest";
        let all = [
            (self.rebuilt.is_none() && backups::settings(&world.host).is_some(), store),
            (self.v2_store().is_some(), v2),
            (self.contents.has_users, users),
            (!self.recipients().is_empty(), keys),
        ];
        let own = all.into_iter().filter_map(|(holds, warning)| holds.then_some(warning));
        let mut warnings: Vec<String> = own.chain(self.content.warning()).map(str::to_owned).collect();
        warnings.extend(self.users_warning.clone());
        warnings.extend(self.later_etcd(world));
        warnings
    }

    /// The results once it is restored; `admitted`: the user that was given the role `root` for the charm.
    pub fn results(&self, plan: &Plan, admitted: Option<&str>) -> Results {
        let alarms = &self.contents.alarms;
        let all = [
            ("db-size-bytes", Some(self.content.bytes().to_string())),
            ("hash-checked", Some(self.content.is_proved().to_string())),
            ("revision-bumped", Some((plan.revision > self.contents.revision).to_string())),
            ("revision", Some(plan.revision.to_string())),
            ("disarmed", (!alarms.is_empty()).then(|| in_words(alarms))),
            ("admitted", admitted.map(str::to_owned)),
        ];
        let all = all.into_iter().filter_map(|(key, value)| Some((key, value?))).chain(self.facts());
        grouped("restore", all)
    }
}

async fn resource(world: &World, tools: &Tools) -> Result<PathBuf> {
    let fetched = tools.resource("snapshot").await;
    if let Some(path) =
        fetched.context("cannot fetch the snapshot resource; fix the cause, then run restore again")?
    {
        return Ok(path);
    }
    let instead = backups_in_store(world).await.map(|advice| format!("; {advice}"));
    bail!(
        "no snapshot is attached, or the file is empty: run juju attach-resource {} snapshot=FILE.gz, then run \
         restore again{}",
        world.unit.application(),
        instead.unwrap_or_default()
    )
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::juju::FakeTools;
    use etcd_charm_rules::rig::worlds::ready;

    use super::*;

    #[tokio::test]
    async fn the_suggested_command_names_this_application() {
        let fake = FakeTools::new().tool("resource-get", "echo 'ERROR data not uploaded yet' >&2; exit 1");
        let mut world = ready(0);
        world.unit = "backup/0".parse().unwrap();
        let error = resource(&world, &fake.tools()).await.unwrap_err().to_string();
        assert!(error.contains("juju attach-resource backup snapshot="), "{error}");
    }

    #[tokio::test]
    async fn a_failed_download_is_not_taken_for_a_missing_snapshot() {
        let fake = FakeTools::new().tool("resource-get", "echo 'ERROR unexpected EOF' >&2; exit 1");
        let error = format!("{:#}", resource(&ready(0), &fake.tools()).await.unwrap_err());
        assert!(error.contains("unexpected EOF") && !error.contains("no snapshot is attached"), "{error}");
    }
}
