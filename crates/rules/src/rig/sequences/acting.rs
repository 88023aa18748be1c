//! What a step does to a machine and to the cluster.

use etcd_charm_ports::etcd::{MemberId, read_config};

use super::model::Model;
use super::observing::{another_voter, peers};
use super::raft::{Entry, Machine};
use super::rejection::{Flaw, REJECTED};
use crate::rig::worlds::written;
use crate::state::config_change::ConfigChange;
use crate::state::healed::Healed;
use crate::state::installation::Installation;
use crate::state::restore::{Journal, Phase};
use crate::state::upgrade::{PendingUpgrade, RefusedUpgrade};
use crate::step::{Removal, Step, StepError};
use crate::world::changes::{begun_by, tries_config};
use crate::world::consistency::Planned;
use crate::world::orphans::may_retire;
use crate::world::restart_safety::{
    Dependents, RestartKind, dependents, has_waited_for_quorum, restart_blocker,
};
use crate::world::trial::{Start, Trial, Tried, Verdict};
use crate::world::{ConfigFile, Host, OwnServer, Reading, RestartDue, World};

pub(super) type Outcome = Result<(), StepError>;

pub(super) fn perform(model: &mut Model, number: Machine, step: &Step, w: &World) -> Outcome {
    match step {
        Step::WriteConfig { settings, version, restart } => {
            model.watch_write(number, w);
            let unit = model.units.get_mut(&number).ok_or_else(gone)?;
            let text = settings.render(version);
            if let Some(change) = begun_by(w, &text) {
                unit.host.server.change = Some(change);
            }
            if *restart {
                unit.host.server.restart_due = Some(RestartDue::default());
            }
            unit.host.server.config = Some(ConfigFile::new(text));
            Ok(())
        }
        Step::RollBackConfig { settings, version } => {
            model.servers.stop(number);
            model.set_config(number, |_| Some(settings.render(version)));
            start(model, number).inspect_err(|_| {
                model.trials.reopen();
                let postponed = w.host.server.change.as_ref().map(ConfigChange::postponed);
                model.units.entry(number).and_modify(|unit| unit.host.server.change = postponed);
            })
        }
        Step::WarnOfConfig => {
            cluster(model, number, w)?;
            // The warning is a lock, which is taken from a unit that no longer exists.
            model.warner.take_if(|warner| !model.units.contains_key(warner));
            model.warner.get_or_insert(number);
            Ok(())
        }
        Step::EndChange { .. } => {
            model.warner.take_if(|warner| *warner == number);
            on_machine(model, number, step, w)
        }
        Step::JudgeChange(change) if change.refusal().is_some() => {
            model.watch_rejection(number);
            on_machine(model, number, step, w)
        }
        Step::StartService => start(model, number),
        Step::StopService => {
            model.servers.disable(number);
            Ok(())
        }
        Step::RestartService | Step::UpgradeSnap { .. } if model.is_locked_for_pause() => {
            Err(StepError::Retry("another unit holds the lock".into()))
        }
        Step::RestartService => {
            model.check_turn_without_lock(w)?;
            check_others(&model.with_contacts(w), RestartKind::Plain)?;
            let stops_no_writes = model.lags(number) || model.needs_larger_quota(number);
            assert!(stops_no_writes || model.servers.down_beside(number) == 0, "two members restart at once");
            check_turn(model, number, w)?;
            model.before_stop(number, w)?;
            model.watch_restart(number, w);
            model.servers.stop(number);
            start(model, number)
                .and_then(|()| await_service(model, number))
                .inspect_err(|_| model.left_lock = Some(number))
        }
        Step::MoveDataAside { .. } => set_aside(model, number),
        Step::ReplaceDamaged { member, .. } => {
            model.units.get_mut(&number).ok_or_else(gone)?.host.member.healed =
                Some(Healed::damaged(*member, w.now_s));
            model.servers.disable(number);
            set_aside(model, number)
        }
        Step::UpgradeSnap { target, .. } => {
            check_others(&model.with_contacts(w), RestartKind::Change)?;
            assert_eq!(model.servers.down_beside(number), 0, "two members are replaced at once");
            model.before_stop(number, w)?;
            move_snap(model, number, target)
        }
        Step::ResumeUpgrade(pending) => try_version(model, number, pending, w),
        Step::AddLearner { peer_url } => {
            let through = cluster(model, number, w)?;
            model.compare_before(Planned::Join, w)?;
            model.servers.add_learner(through, peer_url).map_err(StepError::Retry)
        }
        Step::CompareMembers => model.compare_on_sign(w),
        Step::MakeDataDirectories | Step::MeasureFullDatabase => Ok(()),
        Step::DefragmentFullDatabase => {
            model.units.get_mut(&number).ok_or_else(gone)?.host.member.no_space.defragmented_s =
                Some(w.now_s);
            Ok(())
        }
        Step::DisarmNoSpace => {
            cluster(model, number, w)?;
            model.units.get_mut(&number).ok_or_else(gone)?.host.member.no_space.disarmed_s = Some(w.now_s);
            model.disarm_no_space();
            Ok(())
        }
        Step::RewriteDatabase => {
            model.servers.all.entry(number).or_default().deleted = None;
            Ok(())
        }
        Step::LiftFence(unit) => {
            let through = cluster(model, number, w)?;
            model.servers.append(through, Entry::Fence(*unit, false)).map_err(StepError::Retry)
        }
        Step::LiftHold => {
            let through = cluster(model, number, w)?;
            model.servers.append(through, Entry::Hold(None)).map_err(StepError::Retry)
        }
        Step::Promote(member) => promote(model, *member, w),
        Step::MovePeerUrl { member, peer_url } => {
            let through = cluster(model, number, w)?;
            if model.is_filtered(peer_url)
                && model.servers.disk(number).is_some_and(|it| it.roster().voters.len() > 1)
            {
                model.fault.get_or_insert(format!("an option cuts etcd/{number} off"));
            }
            let moved = Entry::Moved { member: *member, peer_url: peer_url.clone() };
            model.servers.append(through, moved).map_err(StepError::Retry)
        }
        Step::MoveLeadership { candidates } => {
            candidates.iter().for_each(|candidate| model.watch_new_leader(*candidate));
            model.servers.lead(number, candidates[0]).map_err(StepError::Failed)
        }
        Step::NoteDispensable(member) => {
            model.units.get_mut(&number).ok_or_else(gone)?.host.member.dispensable = Some(*member);
            Ok(())
        }
        Step::RemoveMember { reason: Removal::UnitGone, member }
            if !may_retire(&asked_again(model, number, w)?, *member) =>
        {
            Err(StepError::Failed("Juju now lists its unit".into()))
        }
        Step::GiveWay(member) => remove(model, number, *member, w),
        Step::RemoveMember { member, reason } => {
            if let Some(change) = Planned::of_removal(*reason) {
                model.compare_before(change, w)?;
            }
            if *reason == Removal::Outvoted {
                model.confirm_outvoted(*member, w)?;
            }
            remove(model, number, *member, w)?;
            if matches!(
                reason,
                Removal::Leaving | Removal::Diverged | Removal::Outvoted | Removal::FilesDeleted
            ) {
                model.units.get_mut(&number).ok_or_else(gone)?.host.member.dispensable = Some(*member);
            }
            Ok(())
        }
        _ => on_machine(model, number, step, w),
    }
}

fn set_aside(model: &mut Model, number: Machine) -> Outcome {
    model.units.get_mut(&number).ok_or_else(gone)?.host.member.is_log_blank = false;
    let server = model.servers.all.entry(number).or_default();
    (server.disk, server.was_removed) = (None, false);
    Ok(())
}

/// A restart waits in vain for a server that its file isolates.
fn await_service(model: &mut Model, number: Machine) -> Outcome {
    if !model.units[&number].is_stalled {
        return Ok(());
    }
    model.now_s += 60;
    Err(StepError::Failed("etcd did not become healthy after its restart".into()))
}

/// Starts the new snap, and puts the old one back if that is the verdict.
fn try_version(model: &mut Model, number: Machine, pending: &PendingUpgrade, w: &World) -> Outcome {
    let has_exited = start(model, number).is_err();
    let now = model.look(number).ok_or_else(gone)?;
    let start = if model.is_catching_up(number) || has_exited {
        Start::after_timeout(has_exited, now.host.server.lifetime.is_catching_up)
    } else {
        Start::Serves
    };
    let verdict = Trial { start, ..Trial::of(w, Tried::Version) }.verdict();
    if verdict == Verdict::Wait {
        return Err(StepError::Retry("etcd is still catching up".into()));
    }
    if verdict == Verdict::Reject {
        model.watch_rejection(number);
    }
    let software = &mut model.units.get_mut(&number).ok_or_else(gone)?.host.software;
    software.pending_upgrade = None;
    if verdict == Verdict::Reject {
        software.upgrade_refused =
            Some(RefusedUpgrade { target: pending.target.clone(), why: "it exits".into() });
        software.snap = Reading::Known(Some(pending.old.clone()));
        model.bring_up(number);
    }
    Ok(())
}

fn remove(model: &mut Model, number: Machine, member: MemberId, w: &World) -> Outcome {
    let through = cluster(model, number, w)?;
    model.watch_removal(through);
    model.watch_lag(through, "a removal", |servers| drop(servers.remove(through, member)));
    model.watch_links(through, "a removal", |servers| drop(servers.remove(through, member)));
    model.servers.remove(through, member).map_err(StepError::Failed)
}

/// Steps that concern nothing but files, and those that finish or undo an interrupted restore or recovery of
/// the quorum.
fn on_machine(model: &mut Model, number: Machine, step: &Step, w: &World) -> Outcome {
    match step {
        Step::UndoRestore(_) => model.go_back(number),
        Step::AcceptRestore { journal, cluster } => {
            let served =
                Journal { phase: Phase::Restored, restored: Some(cluster.to_string()), ..journal.clone() };
            model.set_journal(number, Some(served));
        }
        Step::EndRestore => model.set_journal(number, None),
        Step::ServeAlone { revision, .. } => {
            model.serve_alone(number, *revision).map_err(StepError::Failed)?
        }
        Step::FinishRecovery(recovery) => model.finish_recovery(number, recovery, w),
        Step::UndoRecovery(_) => model.undo_recovery(number),
        Step::EndRecovery => model.units.get_mut(&number).ok_or_else(gone)?.host.member.recovery = None,
        step => write(&mut model.units.get_mut(&number).ok_or_else(gone)?.host, step),
    }
    Ok(())
}

fn write(host: &mut Host, step: &Step) {
    match step {
        Step::EndPause => host.server.is_paused = false,
        Step::ClaimMachine(owner) => host.disk.owner = Some(owner.clone()),
        _ => assert!(written(host, step), "this model does not cover the step: {step}"),
    }
}

/// Leaves the unit as it is right after snapd has replaced the snap: with the new revision, and its server
/// down.
fn move_snap(model: &mut Model, number: Machine, target: &Installation) -> Outcome {
    model.servers.stop(number);
    model.trials.reopen();
    let store = model.store.clone();
    let unit = model.units.get_mut(&number).ok_or_else(gone)?;
    let old = std::mem::replace(&mut unit.host.software.snap, Reading::Known(Some(store)));
    if let Reading::Known(Some(old)) = old {
        unit.host.software.pending_upgrade = Some(PendingUpgrade::new(target, old, None));
    }
    Ok(())
}

fn asked_again(model: &Model, number: Machine, w: &World) -> Result<World, StepError> {
    let unit = model.units.get(&number).ok_or_else(gone)?;
    let (mut now, peers) = (w.clone(), peers(model, unit));
    now.leadership = model.leadership(number);
    (now.peers.expected, now.peers.leaving) = (peers.expected, peers.leaving);
    Ok(now)
}

fn gone() -> StepError {
    StepError::Failed("the unit is gone".into())
}

/// A server through which the cluster is changed: this unit's own if it votes, otherwise another's.
pub(super) fn cluster(model: &Model, number: Machine, w: &World) -> Result<Machine, StepError> {
    let votes = matches!(&w.etcd.own_server, OwnServer::Answering(own) if !own.learner && Some(own.cluster) == w.cluster());
    let own = (votes && model.servers.quorum_of(number).is_some()).then_some(number);
    let found = own.or_else(|| another_voter(model, w));
    let found = found.ok_or_else(|| StepError::Retry("no member proves a quorum".into()))?;
    let is_denied = model.servers.quorum_of(found).is_some_and(|(_, disk)| disk.is_locked_out());
    if is_denied { Err(StepError::Failed("permission denied".into())) } else { Ok(found) }
}

/// Starts the server on its data or, if there is none, as its configuration says.
fn start(model: &mut Model, number: Machine) -> Outcome {
    let unit = model.units.get_mut(&number).ok_or_else(gone)?;
    unit.host.server.restart_due = None;
    let (is_full, text) = (unit.is_full, unit.host.config_text().unwrap_or_default().to_owned());
    if model.bring_up(number) {
        return Ok(());
    }
    if is_full {
        return Err(StepError::Failed("no space left on device".into()));
    }
    let is_founder = text.contains("initial-cluster-state: new");
    let unit = model.units.get_mut(&number).ok_or_else(gone)?;
    if unit.is_misconfigured() || unit.has_flaw(Flaw::Isolates) {
        unit.host.member.is_log_blank |= is_founder;
        return Err(StepError::Failed(REJECTED.into()));
    }
    if model.servers.disk(number).is_some() {
        return Err(StepError::Failed("it exits".into()));
    }
    let file = read_config(&text).map_err(|error| StepError::Failed(error.to_string()))?;
    let first = |urls: Vec<String>| urls.into_iter().next().unwrap_or_default();
    let name = file.name.unwrap_or_default();
    let (peer, client) = (first(file.initial_advertise_peer_urls), first(file.advertise_client_urls));
    if is_founder {
        model.servers.begin(number, (&name, &peer, &client));
        return Ok(());
    }
    model.servers.join(number, &text, (&name, &peer, &client)).map_err(StepError::Failed)?;
    if model.is_corrupt(number) {
        model.fault.get_or_insert(format!("etcd/{number} copies the data of a diverged member"));
    }
    Ok(())
}

/// One restart at a time: none begins while another member is unhealthy.
fn check_others(w: &World, errand: RestartKind) -> Outcome {
    match dependents(w, errand) {
        Dependents::Alone => Ok(()),
        Dependents::Unknown(why) if has_waited_for_quorum(w) => Err(StepError::Failed(why)),
        Dependents::Unknown(why) => Err(StepError::Retry(why)),
        Dependents::Others => restart_blocker(w, errand).map_or(Ok(()), |why| Err(StepError::Retry(why))),
    }
}

/// A unit whose restart has failed keeps the lock until it has no more steps, and then its warning holds.
fn check_turn(model: &Model, number: Machine, w: &World) -> Outcome {
    let is_another = |holder: &Machine| *holder != number && model.units.contains_key(holder);
    if model.left_lock.as_ref().is_some_and(is_another) {
        return Err(StepError::Retry("another unit holds the lock".into()));
    }
    if tries_config(w) && model.warner.as_ref().is_some_and(is_another) {
        return Err(StepError::Failed("another unit has rolled this configuration back".into()));
    }
    Ok(())
}

/// etcd promotes a learner once it has caught up; here that is as soon as it runs.
fn promote(model: &mut Model, member: MemberId, w: &World) -> Outcome {
    let through = another_voter(model, w).ok_or_else(|| StepError::Retry("no voter can be asked".into()))?;
    model.servers.append(through, Entry::Promoted(member)).map_err(StepError::Retry)
}
