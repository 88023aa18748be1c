//! `restore check=true`: what the attached file or the backup is, and what a restore would do. It changes nothing, and
//! fails if the restore would: it builds the same data directory, and discards it.

use anyhow::{Context as _, Result, bail, ensure};
use etcd_charm_backups::restore::clients::Clients;
use etcd_charm_backups::snapshot::restoring::v3;
use etcd_charm_ports::host;
use etcd_charm_ports::juju::Tools;
use etcd_charm_ports::retry::time_to_copy;
use etcd_charm_rules::decide::disasters::restore_plan::{self, Fence, Plan, unfenced};
use etcd_charm_rules::world::{Data, World};

use super::super::report::Report;
use super::attached::{Attached, Origin};
use super::preflight::{self, Preflight, Prepared};
use super::{Parameters, place_for_old_data};
use crate::observe;

pub(super) async fn run(
    world: &World,
    origin: Origin<'_>,
    parameters: &Parameters,
    tools: &Tools,
) -> Result<Report> {
    // Unpacking would create the directory where snapd puts its link.
    ensure!(world.installed_version().is_some(), "etcd is not installed on this unit yet: see its status");
    // Rebuilding takes long, and the answer is known.
    if let (Origin::Store(_), Some(why)) = (&origin, restore_plan::why_not_here(world)) {
        bail!(why);
    }
    let attached = parameters.unpack(origin, world, tools).await?;
    let v2_store = observe::clusters_v2_store(world).await;
    let Preflight { mut results, mut warnings, prepared, clients, summary } =
        preflight::run(world, &attached, &v2_store, tools).await;
    let plan = Box::pin(async { rehearse(world, &attached, prepared?, parameters).await }).await;
    if let Ok(plan) = &plan {
        warnings.extend(parameters.ignored()?);
        results.insert("summary".to_owned(), format!("Would restore {summary}"));
        results.insert("plan".to_owned(), steps(world, &attached, plan, &clients).join("\n"));
        let accept_loss = parameters.accept_loss || attached.lost_v2_keys(&v2_store).is_some();
        let next = command(world, &attached, &Parameters { accept_loss, ..parameters.clone() })?;
        results.insert("next".to_owned(), next);
        results.extend(
            (world.host.disk.data == Data::Present).then(|| ("gives-up".to_owned(), attached.given_up())),
        );
        results.extend((!warnings.is_empty()).then(|| ("warning".to_owned(), warnings.join("; "))));
    }
    Ok(Report::ended(results, plan.map(drop)))
}

/// The command that does what was checked. Words such as `latest` or `30m ago` would mean another state by then.
fn command(world: &World, attached: &Attached, parameters: &Parameters) -> Result<String> {
    let mut words = attached.parameters().to_owned();
    if parameters.skip_hash_check {
        words += " skip-hash-check=true";
    }
    if parameters.accept_loss {
        words += " accept-loss=true";
    }
    if !parameters.skip_backup {
        words += &format!(" skip-backup=false target={}", shlex::try_quote(&parameters.target)?);
    }
    Ok(format!("juju run {} restore{words} --wait=30m", world.unit))
}

/// Tries what a restore does with the prepared data, and returns its plan. A file may have damage that only a server
/// notices, so a private one starts on it. Backups in the store have their drills for that.
async fn rehearse(
    world: &World,
    attached: &Attached,
    prepared: Prepared,
    parameters: &Parameters,
) -> Result<Plan> {
    let Prepared { plan, data, .. } = prepared;
    place_for_old_data(world, parameters).await?;
    if !parameters.stored_state.is_given()? {
        let tried = v3::try_out(&host::etcd_programs(), time_to_copy(attached.content.bytes()), &data).await;
        tried.context("the snapshot cannot be restored; attach another one")?;
    }
    Ok(plan)
}

/// What would happen, in order.
fn steps(world: &World, attached: &Attached, plan: &Plan, clients: &Clients) -> Vec<String> {
    let (unit, contents) = (&world.unit, &attached.contents);
    let others: Vec<String> = world.peers.existing().map(|(other, _)| other.to_string()).collect();
    let all = [
        Some(format!("first {}", clients.before_restore())),
        (!contents.alarms.is_empty()).then(|| "the alarms in the snapshot will be disarmed".to_owned()),
        contents
            .has_users
            .then(|| "the charm's etcd user will be given the root role if it does not have it".to_owned()),
        match plan.fence {
            Fence::Needless => None,
            Fence::Alarm => {
                Some("the old cluster will be fenced, so that it accepts no more writes".to_owned())
            }
            Fence::Impossible(why) => Some(unfenced(why)),
        },
        (world.host.disk.data == Data::Present).then(|| {
            format!("{unit} will move its data aside: all writes since the snapshot will be discarded")
        }),
        Some(format!(
            "{unit} will serve the snapshot as a new cluster, starting at revision {} or higher",
            plan.revision
        )),
        plan.hold.as_ref().map(|hold| {
            let until = if hold.awaits_old_members() {
                "too few old members are running to serve reads"
            } else {
                "the first hook after the action"
            };
            format!("the new cluster will reject writes until {until}")
        }),
        (!others.is_empty()).then(|| {
            format!(
                "the other units will move their data aside and join the new cluster: {}",
                others.join(", ")
            )
        }),
        Some(format!("finally, {}", clients.after_restore())),
    ];
    all.into_iter().flatten().collect()
}
