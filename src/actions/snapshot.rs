//! `snapshot`: saves the whole database in one private archive on this unit, and checks it before reporting
//! success. With `keys-version=v2` it saves the old store of this unit's member instead, if that has keys.

pub(super) mod target;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use etcd_charm_backups::progress::Progress;
use etcd_charm_backups::snapshot::{self, Saved, V2Source};
use etcd_charm_ports::clock;
use etcd_charm_ports::etcd::{self, Client, Minor, OnDisk};
use etcd_charm_ports::host::{self, Releases};
use etcd_charm_ports::juju::{Tools, UnitName};
use etcd_charm_ports::paths::{COMMON, DATA};
use etcd_charm_ports::retry::insist;
use etcd_charm_rules::decide::disasters::manual_restore;
use etcd_charm_rules::world::{Host, OwnServer};
use serde::{Deserialize, Serialize};

use self::target::{Target, archive_results, copy_command, telling};
use super::call::{Call, Observed};
use super::cluster::{Cluster, own_client, why_silent};
use super::report::{HOME, Report, Results};
use crate::observe::{self, Local};
use crate::servers::{Servers, own_endpoints};

/// What is saved without a quorum, when a snapshot may be needed most.
const OWN_DATA: &str =
    "this snapshot contains the data of this unit's member; other members may have newer data";

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Parameters {
    target: String,
    keys_version: String,
}

impl Default for Parameters {
    fn default() -> Parameters {
        Parameters { target: format!("{HOME}/etcd-snapshots"), keys_version: "v3".to_owned() }
    }
}

pub(super) async fn run(call: Call<'_>, observed: &Observed, parameters: &Parameters) -> Result<Report> {
    let Parameters { target, keys_version } = parameters;
    let unit = &call.context.unit;
    let look = observed.local().await?;
    let mut results = match keys_version.as_str() {
        "v3" => database(unit, &look, target, call.tools).await?,
        "v2" => v2_store(unit, &look, target, call.tools).await?,
        other => bail!("keys-version: {other} is neither v3 nor v2"),
    };
    if observed.world().is_ok_and(|world| manual_restore::status(world).is_some()) {
        let commands = restore_commands(unit, Path::new(&results["snapshot.path"]));
        results.insert("next".to_owned(), commands.context("the snapshot has no file name")?);
    }
    Ok(Report::of(results))
}

/// The commands that restore a snapshot on this unit in its application; `None` if the path names no file.
pub(super) fn restore_commands(unit: &UnitName, path: &Path) -> Option<String> {
    let application = unit.application();
    let commands = [
        copy_command(unit, path),
        format!("juju attach-resource {application} snapshot={}", path.file_name()?.display()),
        format!("juju run {application}/leader restore --wait=30m"),
    ];
    // If the copy fails, the restore must not run with a snapshot that was attached earlier.
    Some(commands.join(" &&\n"))
}

async fn database(unit: &UnitName, look: &Local, target: &str, tools: &Tools) -> Result<Results> {
    let (client, warning) = source(look).await?;
    let target = Target::prepare(target)?;
    let progress = Progress::default();
    let saving = snapshot::save(&client, &target.path, clock::now_s(), &progress);
    let saved = target.keep_if(telling(saving, &progress, tools).await)?;
    let Saved { path, bytes, sha256, snapshot } = saved;
    let mut results = archive_results(unit, &path, bytes, sha256);
    let oldest = oldest_to_restore(look, snapshot.version.minor_version()).await;
    results.extend([
        ("snapshot.db-size-bytes".to_owned(), snapshot.bytes.to_string()),
        ("snapshot.version".to_owned(), snapshot.version.to_string()),
        ("snapshot.can-be-restored-by".to_owned(), format!("etcd {oldest} and later")),
        ("snapshot.revision".to_owned(), snapshot.revision.to_string()),
    ]);
    // Counted at exactly that revision, which the snapshot is sure to contain. If its history has been
    // compacted meanwhile, the count is unknown.
    let keys = client.count_keys(snapshot.revision).await.ok();
    results.extend(keys.map(|keys| ("snapshot.keys".to_owned(), keys.to_string())));
    let warnings = Vec::from_iter(warning.into_iter().chain(v2_warning(unit, &look.host).await));
    results.extend((!warnings.is_empty()).then(|| ("snapshot.warning".to_owned(), warnings.join("; "))));
    Ok(results)
}

/// The warning for a snapshot or a backup that leaves out the keys of the v2 store.
pub(super) async fn v2_warning(unit: &UnitName, host: &Host) -> Option<String> {
    let keys = observe::own_v2_store(host).await.unprotected_keys()?;
    Some(format!("{keys}; to save them: juju run {unit} snapshot keys-version=v2"))
}

/// A database keeps the version mark of a restored snapshot, so the `running` version alone does not decide this.
async fn oldest_to_restore(look: &Local, running: Minor) -> Minor {
    let database = look.host.disk.place.database();
    // A read can fail while etcd writes.
    match insist(Duration::from_secs(1), async || etcd::storage_version(&database)).await {
        Ok(marked) => marked.unwrap_or(running).max(running).oldest_to_restore(),
        Err(_) => running,
    }
}

/// A voter that has proved to be up to date; without a quorum, this unit's own member and a warning.
async fn source(look: &Local) -> Result<(Client, Option<String>)> {
    let without_quorum = match Cluster::reach(look).await {
        Ok(cluster) => {
            let doubt = "the members' data has diverged, and this snapshot contains the data of only one \
                member; see juju status";
            return Ok((cluster.client, look.etcd.divergence.is_some().then(|| doubt.to_owned())));
        }
        Err(error) => error,
    };
    // A learner may be far behind, and one of etcd 3.4 never answers.
    let votes = look.etcd.own_server.status().is_some_and(|status| !status.learner);
    let Some(credentials) = look.host.client_credentials().filter(|_| votes) else {
        return Err(without_quorum);
    };
    let own = Servers::local(&look.host, None).own_server(&credentials).await?;
    Ok((own.ok_or(without_quorum)?, Some(format!("the cluster has no quorum: {OWN_DATA}"))))
}

async fn v2_store(unit: &UnitName, look: &Local, target: &str, tools: &Tools) -> Result<Results> {
    let config = look.host.server.config.as_ref().context(
        "keys-version: v2 cannot be saved: this unit has no etcd configuration yet; wait until the unit is \
         active",
    )?;
    let config = config.parsed()?;
    if let Some(why) = why_no_v2(look, config) {
        bail!("keys-version: v2 cannot be saved: {why}");
    }
    // The store is read on this unit only, so the result says what it may lack.
    let without_quorum = own_client(&look.host, None).await.err();
    let warning = without_quorum.map(|error| format!("the cluster has no quorum ({error}): {OWN_DATA}"));
    let endpoint = own_endpoints(&look.host).into_iter().next();
    let endpoint = endpoint.context("cannot tell where etcd listens on this unit")?;
    let keys = host::v2_keys(&endpoint, COMMON)
        .await
        .context("keys-version: v2 cannot be saved: the v2 store is not responding")?;
    if keys == 0 {
        bail!("keys-version: there are no v2 keys; use keys-version=v3 to save the v3 keys");
    }
    let source = V2Source {
        etcdctl: match look.host.software.releases.current {
            Some(_) => Releases::system().current_path().join("etcdctl"),
            None => PathBuf::from("/snap/bin/etcd.etcdctl"),
        },
        data: PathBuf::from(config.data_dir.as_deref().unwrap_or(DATA)),
        log: config.wal_dir.as_ref().map(PathBuf::from),
        scratch: Path::new(COMMON).join(".v2-backup.partial"),
    };
    let target = Target::prepare(target)?;
    let saving = snapshot::save_v2(&source, &target.path, clock::now_s());
    let saved = target.keep_if(telling(saving, "saving the v2 store", tools).await)?;
    let mut results = archive_results(unit, &saved.path, saved.bytes, saved.sha256);
    results.insert("snapshot.keys".to_owned(), keys.to_string());
    let version = look.etcd.own_server.status().map(|status| status.version.to_string());
    results.extend(version.map(|version| ("snapshot.version".to_owned(), version)));
    results.extend(warning.map(|warning| ("snapshot.warning".to_owned(), warning)));
    Ok(results)
}

/// Why there is no v2 store to save here.
fn why_no_v2(look: &Local, config: &OnDisk) -> Option<String> {
    match &look.etcd.own_server {
        OwnServer::Answering(status) if !status.version.has_v2_store() => {
            Some(format!("etcd {} has no v2 store; accepted: v3", status.version))
        }
        OwnServer::Answering(status) if !status.learner => (!config.enable_v2).then(|| {
            "the v2 store is disabled; set enable_v2=true if it holds keys, or use keys-version=v3".to_owned()
        }),
        silent_or_joining => why_silent(silent_or_joining),
    }
}
