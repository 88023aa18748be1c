//! All that a restore does before it changes anything, and the report of it. `restore check=true` stops after this.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Error, Result, ensure};
use etcd_charm_backups::restore::clients::Clients;
use etcd_charm_backups::snapshot::restoring::{large_values, v2, v3};
use etcd_charm_ports::etcd::{self, quota_bytes};
use etcd_charm_ports::host;
use etcd_charm_ports::juju::Tools;
use etcd_charm_ports::lists::abridged;
use etcd_charm_ports::plural::counted;
use etcd_charm_ports::retry::time_to_copy;
use etcd_charm_rules::decide::disasters::restore_impact::affected_clients;
use etcd_charm_rules::decide::disasters::restore_plan::{Fence, Plan, unfenced};
use etcd_charm_rules::decide::trust::access::users;
use etcd_charm_rules::world::{V2Store, World};
use tokio::sync::oneshot;

use super::attached::Attached;
use crate::actions::alarms::in_words;
use crate::actions::report::{Results, grouped};
use crate::servers::ClusterLock;

/// The report, and the data that is ready to serve.
pub(super) struct Preflight {
    /// The results `snapshot.*` and `affected-clients`. The snapshot is described even if it is refused.
    pub results: Results,
    pub warnings: Vec<String>,
    pub prepared: Result<Prepared>,
    pub clients: Clients,
    /// What is restored, in words: the number of keys, their source, revision and age.
    pub summary: String,
}

/// A data directory beside the running server's.
pub(super) struct Prepared {
    pub plan: Plan,
    pub data: PathBuf,
    /// The new cluster's token.
    pub token: String,
    /// The user that was given the role `root` for the charm.
    pub admitted: Option<String>,
    affected_clients: Vec<String>,
}

pub(super) async fn run(world: &World, attached: &Attached, v2_store: &V2Store, tools: &Tools) -> Preflight {
    let (found_lock, has_lock) = oneshot::channel();
    let may_have_lock = async { has_lock.await.unwrap_or(true) };
    let (prepared, inventory, too_large) = tokio::join!(
        Box::pin(prepare(world, attached, may_have_lock, tools)),
        inspect_keys(attached, found_lock),
        check_value_sizes(world, attached)
    );
    let configured = quota_bytes(world.host.valid_config().map_or(0, |file| file.quota_backend_bytes));
    let mut results = describe(attached, prepared.as_ref().map_or(configured, |it| it.plan.quota));
    let mut warnings = attached.warnings(world);
    warnings.extend(too_large);
    if let Some(inventory) = &inventory {
        if matches!(inventory, Ok(Inventory { keys: 0, .. })) {
            warnings.push("the snapshot has no keys, so the cluster will be empty (a snapshot never contains keys of the v2 API)".to_owned());
        }
        let keys =
            inventory.as_ref().map_or_else(|error| format!("unknown: {error}"), |it| it.keys.to_string());
        results.insert("snapshot.keys".to_owned(), keys);
    }
    if !attached.content.ignored().is_empty() {
        warnings.push(format!(
            "these files in the archive will not be restored: {}",
            abridged(attached.content.ignored())
        ));
    }
    if let Ok(Prepared { plan, affected_clients, .. }) = &prepared {
        if let Some(keys) = attached.lost_v2_keys(v2_store) {
            warnings.push(format!(
                "{keys}, so the restore deletes them; only snapshot keys-version=v2 saves them"
            ));
        } else if plan.serves_v2 && attached.v2_store().is_none() {
            // Keys whose names begin with an underscore cannot be listed, so a store that looks empty may have some.
            warnings.push("the v2 store will be empty, because only v3 keys are restored".to_owned());
        }
        if !affected_clients.is_empty() {
            warnings.push("some clients will need changes: see affected-clients".to_owned());
            results.insert("affected-clients".to_owned(), affected_clients.join("\n"));
        }
    }
    let inventory = inventory.and_then(Result::ok);
    let keys = inventory.as_ref().map_or("the keys".to_owned(), |it| counted(it.keys, "key", "keys"));
    let summary = format!("{keys} from {}", attached.subject());
    let clients = inventory.map(|inventory| inventory.clients).unwrap_or_default();
    warnings.extend(clients.encryption_warning());
    Preflight { results, warnings, prepared, clients, summary }
}

/// What the keys of a database show.
struct Inventory {
    keys: u64,
    clients: Clients,
}

/// `None` for a backup of the v2 store. Otherwise `found_lock` learns whether the keys include the restart lock: a snapshot
/// that was saved during an upgrade has it, with a lease of up to an hour.
async fn inspect_keys(attached: &Attached, found_lock: oneshot::Sender<bool>) -> Option<Result<Inventory>> {
    if attached.v2_store().is_some() {
        return None;
    }
    let database = attached.database();
    let counting = tokio::task::spawn_blocking(move || {
        let mut clients = Clients::default();
        let mut has_restart_lock = false;
        let keys = etcd::inspect_keys(&database, &mut |key, value| {
            if key == ClusterLock::Restart.name().as_bytes() {
                has_restart_lock = value.is_some();
            }
            if let Some(value) = value {
                clients.add(key, value);
            }
        })?;
        // Nobody listens if the build has failed.
        found_lock.send(has_restart_lock).ok();
        Ok(Inventory { keys, clients })
    });
    Some(async { counting.await? }.await)
}

async fn check_value_sizes(world: &World, attached: &Attached) -> Option<String> {
    if attached.v2_store().is_some() {
        return None;
    }
    let limit = world.host.valid_config().map_or(0, |file| file.max_request_bytes);
    let warning = large_values::warning(attached.database(), limit).await;
    warning.unwrap_or_else(|error| Some(format!("the sizes of the values could not be checked: {error:#}")))
}

fn describe(attached: &Attached, quota: u64) -> Results {
    let Attached { content, contents, .. } = attached;
    let mut facts = vec![
        ("format", content.format().to_owned()),
        ("hash-checked", content.is_proved().to_string()),
        ("db-size-bytes", content.bytes().to_string()),
        ("quota-bytes", quota.to_string()),
        ("quota-used-percent", (content.bytes().saturating_mul(100) / quota).to_string()),
    ];
    facts.extend(attached.facts());
    if attached.v2_store().is_none() {
        facts.extend([
            ("etcd-version", contents.version.map_or("unknown".to_owned(), |version| version.to_string())),
            ("revision", contents.revision.to_string()),
            ("users", if contents.has_users { "on" } else { "off" }.to_owned()),
            ("alarms", in_words(&contents.alarms)),
        ]);
    }
    grouped("snapshot", facts)
}

async fn prepare(
    world: &World,
    attached: &Attached,
    may_have_lock: impl Future<Output = bool>,
    tools: &Tools,
) -> Result<Prepared> {
    let plan = attached.plan(world).await?;
    if let Fence::Impossible(why) = plan.fence {
        tools.progress(&unfenced(why)).await;
    }
    let mib = attached.content.bytes() >> 20;
    tools.progress(&format!("building a data directory from the snapshot ({mib} MiB)")).await;
    let token = uuid::Uuid::new_v4().simple().to_string();
    let (data, v3::Built { admitted }) = build(world, attached, &plan, &token, may_have_lock).await?;
    let accounts = etcd::accounts(&data.join("member/snap/db"))
        .context("cannot read the restored users; nothing was changed")?;
    let affected_clients = affected_clients(world, &plan, &accounts);
    Ok(Prepared { plan, data, token, admitted, affected_clients })
}

/// Builds the new data directory beside the attached file, and returns where.
async fn build(
    world: &World,
    attached: &Attached,
    plan: &Plan,
    token: &str,
    may_have_lock: impl Future<Output = bool>,
) -> Result<(PathBuf, v3::Built)> {
    let user = world.host.user();
    // A backup of v2 keys has no database, and building reports one that cannot be read.
    let has_users = etcd::has_users(&attached.database()).unwrap_or(false);
    let mend = users::changes_for_restored(world, has_users).map_err(Error::msg)?;
    let member = v3::Member {
        programs: &host::etcd_programs(),
        name: &plan.name,
        peer_url: &plan.peer_url,
        token,
        user: user.as_deref(),
        users: mend.as_ref().map(|mend| mend as v3::Mend<'_>),
        revision: plan.revision,
        patience: time_to_copy(attached.content.bytes()),
    };
    let data = attached.scratch_dir.path().join("data");
    let built = match attached.v2_store() {
        None => v3::build(&member, &attached.database(), &data).await?,
        Some(backup) => build_v2(world, &member, &backup, &data).await?,
    };
    if may_have_lock.await {
        v3::release_lock(&member, &data, ClusterLock::Restart.name()).await?;
    }
    Ok((data, built))
}

async fn build_v2(world: &World, member: &v3::Member<'_>, backup: &Path, data: &Path) -> Result<v3::Built> {
    let (cluster, built) = v2::rebuild(member, backup, data).await?;
    // Its members would be indistinguishable from those of the cluster that it replaces.
    ensure!(
        world.own_cluster() != Some(cluster) && !world.peers.cluster.replaced.contains(&cluster),
        "the backup of v2 keys was taken from this cluster, and etcd 3.5 cannot restore it with a new \
         cluster ID: deploy a new application with enable_v2=true and restore it there"
    );
    Ok(built)
}
