//! `restore`: replaces the cluster's data with the `snapshot` resource, or with a revision from the store.
//!
//! Everything is first checked and built beside the running server. Then the old cluster is fenced and the data
//! is swapped, with a journal that lets any later run finish or undo it. Once the restored member serves, the
//! other units are told and rejoin on their own. [`restore_plan`] decides, and [`hold`] says when writes resume.

mod attached;
mod check;
mod preflight;
pub(super) mod stored;
mod subject;
mod target_check;
mod undo;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Error, Result, bail, ensure};
use etcd_charm_backups::progress::Progress;
use etcd_charm_backups::restore::clients::Clients;
use etcd_charm_backups::snapshot;
use etcd_charm_backups::snapshot::restoring::{swap, v3};
use etcd_charm_ports::clock;
use etcd_charm_ports::etcd::{Client, ClusterId, Hold, Permission};
use etcd_charm_ports::juju::Tools;
use etcd_charm_ports::retry::{insist, time_to_copy};
use etcd_charm_rules::decide::disasters::hold;
use etcd_charm_rules::decide::disasters::restore_plan::{self, Fence, Swap, unfenced};
use etcd_charm_rules::decide::trust::access::users;
use etcd_charm_rules::state::restore::{Journal, Phase};
use etcd_charm_rules::world::{Data, World};
use serde::{Deserialize, Serialize};

use self::attached::{Attached, Origin};
use self::preflight::{Preflight, Prepared};
use self::stored::StoredState;
use self::undo::Undo;
use super::backups::elsewhere::{Request, Words};
use super::call::{Call, Seen};
use super::cluster::own_client;
use super::report::{HOME, Report, Results, copy_warning, expanded, grouped, target};
use crate::{act, observe, reconcile};

/// A cluster that has just confirmed its quorum accepts the fence within this time, even through an election.
const FENCING: Duration = Duration::from_secs(15);

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Parameters {
    check: bool,
    target: String,
    skip_backup: bool,
    skip_hash_check: bool,
    accept_loss: bool,
    #[serde(flatten)]
    stored_state: StoredState,
}

impl Default for Parameters {
    fn default() -> Parameters {
        Parameters {
            check: false,
            target: HOME.to_owned(),
            skip_backup: true,
            skip_hash_check: false,
            accept_loss: false,
            stored_state: StoredState::default(),
        }
    }
}

impl Parameters {
    /// An operator who gives a file or a backup as `target` expects that to be restored.
    async fn check_target(&self, world: &World) -> Result<()> {
        let path = PathBuf::from(expanded(&self.target));
        let directory =
            super::backups::settings(&world.host).and_then(|settings| settings.location.directory());
        let restores_attached_file = !self.stored_state.is_given()?;
        let mistake = if target_check::names_file(&path) {
            "names a file, but it is"
        } else if restores_attached_file
            && self.skip_backup
            && target_check::may_name_backup(&path, directory)
        {
            "does not choose the data to restore; it is"
        } else {
            return Ok(());
        };
        let instead = subject::backups_in_store(world).await.map(|advice| format!("; {advice}"));
        bail!(
            "nothing was changed: target {mistake} the directory in which skip-backup=false saves the \
             current data; to restore a file, run juju attach-resource {} snapshot=FILE.gz, then run restore without \
             target{}",
            world.unit.application(),
            instead.unwrap_or_default()
        )
    }

    /// Unpacks or rebuilds the data. If this unit's backup store lacks it, the error says which units may have it.
    async fn unpack(&self, origin: Origin<'_>, world: &World, tools: &Tools) -> Result<Attached> {
        let unpacking = Attached::unpack(origin, world, self.check, tools);
        if !self.stored_state.names_a_state()? {
            return unpacking.await;
        }
        let request = Request { world, source: &self.stored_state.source, words: Words::of(self) };
        let target = self.stored_state.target()?;
        request.refuse_outdated_latest(target).await?;
        match unpacking.await {
            Ok(attached) => Ok(attached),
            Err(error) => Err(request.advise_restore(error, target).await),
        }
    }

    /// The warnings about parameters that have no effect.
    fn ignored(&self) -> Result<Vec<String>> {
        let mut warnings = Vec::new();
        if self.skip_backup && self.target != HOME {
            warnings.push("target has no effect without skip-backup=false".to_owned());
        }
        if self.skip_hash_check && self.stored_state.is_given()? {
            warnings.push("skip-hash-check has no effect on a backup from the store".to_owned());
        }
        Ok(warnings)
    }
}

pub(super) async fn run(call: Call<'_>, world: World, parameters: &Parameters) -> Result<Report> {
    let tools = call.tools;
    parameters.check_target(&world).await?;
    if parameters.check {
        let origin = Origin::of(&parameters.stored_state, parameters.skip_hash_check, &world, tools).await?;
        return check::run(&world, origin, parameters, tools).await;
    }
    let world = finish_interrupted(call, world).await?;
    if let Some(why) = restore_plan::why_not_here(&world) {
        bail!(why);
    }
    let origin = Origin::of(&parameters.stored_state, parameters.skip_hash_check, &world, tools).await?;
    let world = observe::with_contacts(world).await;
    if let Some(why) =
        restore_plan::why_not(&world).or_else(|| users::changes_for_restored(&world, false).err())
    {
        bail!(why);
    }
    let target = place_for_old_data(&world, parameters).await?;
    let attached = parameters.unpack(origin, &world, tools).await?;
    let v2_store = observe::clusters_v2_store(&world).await;
    if let Some(keys) = attached.lost_v2_keys(&v2_store).filter(|_| !parameters.accept_loss) {
        bail!(
            "nothing was changed: {keys}, so the restore would delete them; save them with juju run {} snapshot \
             keys-version=v2, then run restore again with accept-loss=true",
            world.unit
        );
    }
    let Preflight { mut results, mut warnings, prepared, clients, summary } =
        preflight::run(&world, &attached, &v2_store, tools).await;
    let Prepared { plan, data, token, admitted, .. } = match prepared {
        Ok(prepared) => prepared,
        Err(refusal) => return Ok(Report::ended(results, Err(refusal))),
    };
    warnings.extend(parameters.ignored()?);
    let bytes = attached.content.bytes();
    let saved = match target {
        Some(target) => Some(save_old_data(&world, &target, tools).await?),
        None => None,
    };
    results.extend(saved.as_deref().and_then(|path| copy_warning(&world.unit, path)));

    let world = call.look_again().await?.world;
    let kept = snapshot::name_before("restore", Path::new(&world.host.disk.place.data), clock::now_s())?;
    let Swap { status, journal, fence, hold } =
        restore_plan::swap(&world, &observe::heard(&world).await, &plan, kept, token)
            .map_err(|why| Error::msg(why).context("nothing was changed"))?;
    let journal = Journal { recipients: attached.recipients(), ..journal };
    reconcile::tell(status, tools).await;
    journal.write()?;
    let exchanged = async {
        let exposed = set_fence(&world, fence, tools).await?;
        let restored = Restored { config: &plan.config, data: &data, bytes, hold: hold.as_ref() };
        exchange(&world, &journal, restored, tools).await.map(|()| exposed)
    };
    let exchanged = exchanged.await;
    results.extend(attached.results(&plan, admitted.as_deref()));
    let undo = Undo::of(&world, &journal, saved.as_deref());
    results.extend(afterwards(&world, &attached, &clients, &undo, parameters));
    // Otherwise the unit's status would count it as old data.
    drop(attached);
    if exchanged.is_err() {
        // That lifts the fence.
        call.tell_what_stands_now().await;
    }
    let exposed = exchanged?;
    tell_others(call).await?;
    if hold.is_some() {
        results.extend(remaining_hold(call).await.map(|hold| ("restore.writes".to_owned(), hold)));
    }
    warnings.extend(exposed);
    results.insert("summary".to_owned(), format!("Restored {summary}"));
    let optional = [
        ("restore.old-data", (!journal.from_nothing).then(|| observe::settled_path(&journal.kept))),
        ("restore.backup", saved.map(|saved| saved.display().to_string())),
        ("restore.warning", (!warnings.is_empty()).then(|| warnings.join("; "))),
    ];
    results.extend(optional.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))));
    Ok(Report::of(results))
}

/// What the operator has lost, has still to do, and can do about it.
fn afterwards(
    world: &World,
    attached: &Attached,
    clients: &Clients,
    undo: &Undo<'_>,
    parameters: &Parameters,
) -> Results {
    let others: Vec<String> = world.peers.existing().map(|(unit, _)| unit.to_string()).collect();
    let rejoin =
        (!others.is_empty()).then(|| format!("wait for {} to rejoin the cluster; ", others.join(", ")));
    let next = format!("{}{}", rejoin.unwrap_or_default(), clients.after_restore());
    let mut results = vec![("next", next)];
    if world.host.disk.data == Data::Present {
        results.extend([("gave-up", attached.given_up()), ("undo", undo.instructions())]);
        let command = undo.command(&world.unit, &parameters.stored_state.identity_for_own_backups());
        results.extend(command.map(|command| ("undo-command", command)));
    }
    grouped("restore", results)
}

/// Finishes or undoes an earlier restore or recovery. If that has put other data into service, Juju only
/// learns of it when this action ends; until then its mark must stay, since it alone identifies the data.
async fn finish_interrupted(call: Call<'_>, world: World) -> Result<World> {
    let is_open = |world: &World| world.host.member.restore.is_some() || world.host.member.recovery.is_some();
    if !is_open(&world) {
        return Ok(world);
    }
    call.tools.progress("finishing or rolling back an interrupted operation").await;
    call.reconcile().await?;
    let world = call.look_again().await?.world;
    ensure!(
        !is_open(&world),
        "an interrupted restore or recovery had to be finished first: check this unit's status and data, then run restore again if you still need it"
    );
    Ok(world)
}

/// The restored data is in effect, unless this unit has stopped being the leader or is being removed: then it
/// cannot tell the others, so this run has put the previous data back, or the next hook will.
async fn tell_others(call: Call<'_>) -> Result<()> {
    call.reconcile().await.context(
        "the data was restored, but the other units could not be notified: they will rejoin after this \
         unit's next hook",
    )?;
    let leads = call.tools.is_leader().await.context("cannot ask Juju which unit is the leader")?;
    check_in_effect(Journal::read()?.as_ref(), leads)
}

/// What the restored cluster waits for before it accepts writes; `None` if its hold has been lifted already.
async fn remaining_hold(call: Call<'_>) -> Option<String> {
    match call.look_again().await {
        Ok(Seen { world, .. }) if world.etcd.alarms.known().is_some() => {
            Some(hold::status(&world)?.to_string())
        }
        _ => Some("the restored cluster may still reject writes; see juju status".to_owned()),
    }
}

fn check_in_effect(journal: Option<&Journal>, leads: bool) -> Result<()> {
    ensure!(
        leads && journal.is_some_and(|journal| journal.phase == Phase::Restored),
        "this unit is no longer the leader or is being removed, so the restore is being rolled back to the \
         previous data: restart any clients that cache keys, because they may have seen the restored data, \
         and run restore on the leader (marked with * in juju status)"
    );
    Ok(())
}

/// The directory in which the present data is saved first; `None` if that is not wanted, or there is no data. Fails if
/// the data cannot be saved there.
async fn place_for_old_data(world: &World, parameters: &Parameters) -> Result<Option<PathBuf>> {
    if parameters.skip_backup {
        return Ok(None);
    }
    let target = target(&parameters.target)?;
    if world.host.disk.data != Data::Present {
        return Ok(None);
    }
    old_member(world).await?;
    Ok(Some(target))
}

async fn old_member(world: &World) -> Result<Client> {
    own_client(&world.host, None).await.context(
        "cannot save the old data: etcd is not responding; use skip-backup=true to restore without saving \
         a snapshot first (the old data will still be kept next to the new data)",
    )
}

async fn save_old_data(world: &World, target: &Path, tools: &Tools) -> Result<PathBuf> {
    let client = old_member(world).await?;
    tools.progress(&format!("saving the current data in {}", target.display())).await;
    Ok(snapshot::save(&client, target, clock::now_s(), &Progress::default()).await?.path)
}

/// Returns a warning if the old cluster stays open. That does not stop the restore, which is the way out of
/// a cluster that no longer works. After an error there is no journal any more.
async fn set_fence(world: &World, fence: Fence, tools: &Tools) -> Result<Option<String>> {
    let why = match fence {
        Fence::Needless => return Ok(None),
        Fence::Impossible(why) => why,
        Fence::Alarm => {
            tools.progress("fencing the old cluster so that it accepts no more writes").await;
            match insist(FENCING, async || act::set_fence(world).await).await {
                Ok(Permission::Granted) => return Ok(None),
                Ok(Permission::Denied) => "the charm's etcd user does not have the root role",
                Err(error) => {
                    Journal::remove()?;
                    bail!(
                        "nothing was changed: cannot fence the old cluster to block writes: {error}; run \
                         restore again, and if the error persists, stop etcd on all units first"
                    );
                }
            }
        }
    };
    let warning = unfenced(why);
    tools.progress(&warning).await;
    Ok(Some(warning))
}

/// The member that a restore starts.
struct Restored<'a> {
    config: &'a str,
    /// Its data directory.
    data: &'a Path,
    /// The size of its database.
    bytes: u64,
    hold: Option<&'a Hold>,
}

/// Puts the restored member into service, or else the old data back.
async fn exchange(world: &World, journal: &Journal, restored: Restored<'_>, tools: &Tools) -> Result<()> {
    tools.progress("swapping in the restored data and starting etcd").await;
    let error = match put_into_service(world, journal, restored).await {
        Ok(cluster) => return journal.accept(cluster),
        Err(error) => error,
    };
    let outcome = match swap::go_back(journal).await {
        Ok(()) if journal.from_nothing => "this unit has no data, as before".to_owned(),
        Ok(()) if journal.was_set_back => "rolled back to the old data, and etcd remains stopped".to_owned(),
        Ok(()) => "rolled back to the old data, and etcd is running again".to_owned(),
        Err(trouble) => format!(
            "rolling back to the old data also failed ({trouble:#}): the old data is in {}, and the next \
             hook will retry",
            journal.kept.display()
        ),
    };
    Err(error.context(format!("cannot restore; {outcome}")))
}

async fn put_into_service(world: &World, journal: &Journal, restored: Restored<'_>) -> Result<ClusterId> {
    let Restored { config, data, bytes, hold } = restored;
    if let Some(hold) = hold {
        v3::hold_writes(data, hold)?;
    }
    swap::stop().await?;
    if world.host.config_text() != Some(config) {
        act::write_settings(config).context("cannot write etcd's configuration")?;
    }
    swap::exchange(&journal.kept, &data.join("member"))?;
    swap::start().await?;
    let host = world.host.started_with(config);
    let served = act::first_answer(time_to_copy(bytes), async || {
        swap::restored(&own_client(&host, None).await?, journal).await
    });
    served.await.context("etcd is not serving the restored data")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restore_that_a_new_leader_undoes_has_failed() {
        let text = r#"{"phase": "restored", "kept": "member.1", "old_cluster": null, "token": "t"}"#;
        let journal: Journal = serde_json::from_str(text).unwrap();
        assert!(check_in_effect(Some(&journal), true).is_ok());
        for (journal, leads) in [(None, true), (Some(&journal), false)] {
            let told = check_in_effect(journal, leads).unwrap_err().to_string();
            assert!(told.contains("run restore on the leader"), "{told}");
        }
    }
}
