//! An independent checker of decisions, for tests only. It states the invariants of `ARCHITECTURE.md` a
//! second time, simply, without calling the rules it checks, and does the same for the most important invariants in
//! the rules' headers. Every decision of [`next`](crate::decide::next) in any test passes through it, and one that
//! breaks an invariant fails that test.

mod access;
pub(crate) mod actions;
pub(crate) mod advice;
mod backups;
mod data;
mod members;
mod no_space;
mod outdated;
mod owner;
pub(crate) mod pauses;
mod rollbacks;
mod verdict;
mod words;

use etcd_charm_ports::etcd::Version;
use etcd_charm_ports::host::EtcdctlWrapper;

use self::verdict::{Verdict, demand};
use crate::decide::{Next, Waiting};
use crate::relations::access::AccessList;
use crate::step::{LastStep, Removal, Step};
use crate::world::{Data, Leadership, World};

/// No hook waits longer than this, in milliseconds.
const PATIENCE_MAX_MS: u64 = 75_000;

/// Fails the running test if this decision is unsafe in this world.
pub(crate) fn enforce(w: &World, next: &Next) {
    if let Err(fault) = verdict(w, next) {
        panic!("{fault}\ndecided: {next:?}\nin: {w:?}");
    }
}

/// Fails the running test if one of the leader's last steps is unsafe, given the access list that they go into.
pub(crate) fn enforce_last(w: &World, access: &AccessList, steps: &[LastStep]) {
    if let Err(fault) = steps.iter().try_for_each(|step| access::check_last(w, access, step)) {
        panic!("{fault}\ndecided: {steps:?}\nin: {w:?}");
    }
}

pub(crate) fn verdict(w: &World, next: &Next) -> Verdict {
    match next {
        Next::Do(step) => {
            outdated::check(w, step)?;
            pauses::check_step(w, step)?;
            data::check_deleted(w, step)?;
            check_step(w, step)
        }
        Next::Wait(waiting) => {
            check_patience(waiting)?;
            members::check_end_of_hook(w, &waiting.reason())?;
            advice::check(w, &waiting.to_string())?;
            words::check_reason(&waiting.reason())
        }
        Next::Done(reason) => {
            members::check_end_of_hook(w, reason)?;
            advice::check(w, &reason.to_string())?;
            words::check_reason(reason)
        }
    }
}

fn check_patience(waiting: &Waiting) -> Verdict {
    let patience_ms = waiting.patience_ms();
    demand((1..=PATIENCE_MAX_MS).contains(&patience_ms), "no hook can wait that long")
}

/// Lists every kind of step, so that whoever adds one has to decide what it requires.
fn check_step(w: &World, step: &Step) -> Verdict {
    match step {
        Step::AddLearner { .. } => members::check_join(w),
        Step::Promote(member) => members::check_promotion(w, *member),
        Step::GiveWay(member) => members::check_removal(w, *member, Removal::GivesWay),
        Step::RemoveMember { member, reason } => members::check_removal(w, *member, *reason),
        Step::MovePeerUrl { member, .. } => members::check_peer_url(w, *member),
        Step::MoveLeadership { candidates } => members::check_leader_candidates(w, candidates),
        Step::NoteDispensable(member) => members::check_note(w, *member),
        Step::StopService => members::check_stop(w),
        Step::EndPause => pauses::check_end(w),
        Step::StartService => data::check_start(w),
        Step::RestartService => data::check_restart(w),
        Step::UpgradeSnap { minor, .. } => data::check_version(w, *minor),
        // Without data, any version may be installed.
        Step::InstallAttached(_) if w.host.disk.data == Data::Empty => data::check_restart(w),
        Step::InstallAttached(wanted) => data::check_version(w, wanted.version.minor_version()),
        Step::SwitchRelease(release) => match release.version.parse::<Version>() {
            Ok(version) if w.host.disk.data == Data::Present => {
                rollbacks::check_release(w, release)?;
                data::check_version(w, version.minor_version())
            }
            _ => data::check_restart(w),
        },
        Step::RemoveSnap => data::check_snap_removal(w),
        Step::WriteConfig { settings, version, .. } => {
            data::check_config(w, settings)?;
            rollbacks::check_file(w, settings, version)
        }
        Step::RollBackConfig { settings, version } => {
            data::check_rollback(w, settings)?;
            rollbacks::check_useless(w)?;
            rollbacks::check_file(w, settings, version)
        }
        Step::JudgeChange(change) => rollbacks::check_judgement(w, change),
        Step::EndChange { cancels_restart } => rollbacks::check_end(w, *cancels_restart),
        Step::MoveData { from, to, settings, .. } => data::check_move(w, (from, to), settings),
        Step::MoveDataAside { why, place } => data::check_set_aside(w, *why, place),
        Step::ReplaceDamaged { member, place, .. } => {
            data::check_damaged(w, *member, place)?;
            members::check_given_up(w, *member)
        }
        Step::GrowStorage(device) => data::check_growth(w, device),
        Step::AdoptStorage { device, uuid, .. } => data::check_adopt(w, device, uuid),
        Step::ClaimMachine(owner) => data::check_machine(w, owner),
        Step::ClearMachine(new) => {
            data::check_machine(w, new)?;
            owner::check_clearing(w)
        }
        Step::FormatStorage { id, device } => data::check_format(w, id, device),
        Step::UnmountStorage => data::check_unmount(w),
        Step::ClaimStorage(owner) => data::check_claim(w, owner),
        Step::UndoRestore(_) | Step::AcceptRestore { .. } | Step::EndRestore => {
            demand(w.host.member.restore.is_some(), "no restore is under way")
        }
        Step::LiftFence(number) => actions::check_lift(w, *number),
        Step::LiftHold => actions::check_lift_hold(w),
        Step::ServeAlone { recovery, .. } => data::check_finished_recovery(w, recovery),
        Step::FinishRecovery(recovery) => data::check_opened_recovery(w, recovery),
        Step::UndoRecovery(recovery) => data::check_undone_recovery(w, recovery),
        Step::EndRecovery => demand(
            w.host.member.recovery.as_ref().is_some_and(|one| !one.is_half_done()),
            "a recovery is half done",
        ),
        Step::ResumeUpgrade(_) => {
            demand(w.host.software.pending_upgrade.is_some(), "no upgrade is under way")
        }
        Step::MakeAuthority | Step::MakeGeneration(_) => {
            demand(w.leadership == Leadership::Leader, "only the leader creates the CA")
        }
        Step::RemoveLeftovers(leftovers) => {
            let is_left = |one| w.host.inherited.leftovers.contains(one);
            demand(leftovers.iter().all(is_left), "this is not the earlier charm's")
        }
        Step::WriteChecks { remove, .. } => data::check_removed_files(remove),
        Step::StartBackupService(settings) => backups::check_start(w, settings),
        Step::RemoveBackupService { .. } => backups::check_removal(w),
        Step::NoteBuiltInStore(record) => backups::check_record(w, record),
        Step::DeleteBuiltInStore(folder) => backups::check_deletion(w, folder),
        Step::DropWaitingLog => demand(
            w.host.daemons.waiting_log_s.is_some_and(|since_s| w.now_s >= since_s + 7 * 86_400),
            "it may be the only copy of recent revisions",
        ),
        Step::Defragment => {
            let members = w.members().unwrap_or_default();
            let are_well = members.iter().all(|one| !one.learner && w.is_healthy(one.id));
            demand(members.len() > 1 && are_well, "the other members cannot stand in for this one")?;
            demand(w.host.disk.deleted.is_none(), "only the running server has the data")?;
            demand(w.etcd.divergence.is_none(), "clients would move to a diverged member")?;
            demand(w.host.half_done().is_none() && !w.event.is_leaving(), "something else is under way")
        }
        Step::NotePostponedDefragmentation(_) => demand(
            w.own_status().is_some_and(|own| w.etcd.fragmented.contains(&own.member)),
            "the file needs no defragmentation",
        ),
        Step::ForgetFailedDefragmentation => demand(
            w.own_status().is_some_and(|own| !w.etcd.fragmented.contains(&own.member)),
            "the file may still be fragmented",
        ),
        Step::WriteEtcdctl(_) => demand(
            matches!(w.host.software.etcdctl, EtcdctlWrapper::Missing | EtcdctlWrapper::Installed(_)),
            "another program's etcdctl would be replaced or hidden",
        ),
        Step::RemoveEtcdctl => {
            demand(w.host.software.etcdctl == EtcdctlWrapper::Shadowing, "the machine may need this etcdctl")
        }
        Step::CompactFullDatabase => no_space::check_compaction(w),
        Step::MeasureFullDatabase => no_space::check_alarm(w).map(drop),
        Step::DefragmentFullDatabase => no_space::check_defragmentation(w),
        Step::DisarmNoSpace => no_space::check_disarming(w),
        Step::MakeDataDirectories | Step::RewriteDatabase => {
            demand(w.host.disk.deleted.is_some(), "nothing was deleted")
        }
        Step::NoteFailedCheck(_) => {
            demand(w.host.server.lifetime.failed_startup_check, "no check has failed")
        }
        Step::CompareMembers => demand(w.members().is_some(), "a comparison needs a quorum"),
        Step::RemoveSnapRevisions(numbers) => data::check_removed_revisions(w, numbers),
        Step::PutAway(paths) => data::check_put_away(w, paths),
        Step::DistrustAuthority => {
            demand(w.event.is_leaving() || w.server_ca.is_internal(), "this unit still needs its authority")
        }
        Step::WriteTrusted { cas, restart } => access::check_trusted(w, cas, *restart),
        Step::WritePortTrust(change) => access::check_port_trust(w, change),
        Step::ResetConnections { epoch } => access::check_reset(w, *epoch),
        Step::ChangeUsers(changes) => access::check_users(w, &changes.concat()),
        // None of these touches data or membership, nor starts, stops or restarts a server.
        Step::InstallSnap(_)
        | Step::PrepareRelease { .. }
        | Step::WriteReleaseUnit(_)
        | Step::SetSnapd(_)
        | Step::RecordReleaseSource(_)
        | Step::HoldSnap
        | Step::WriteDropIn(_)
        | Step::SpellOutV2(_)
        | Step::MakeRequest { .. }
        | Step::RenewClientRequests { .. }
        | Step::SignOwn
        | Step::ForgetDraft
        | Step::WriteCredentials(_)
        | Step::TrustAuthority(_)
        | Step::WriteShellProfile(_)
        | Step::MountStorage { .. }
        | Step::SwitchChannel(_)
        | Step::StartMonitor(_)
        | Step::RemoveMonitor
        | Step::StartWaker
        | Step::WriteRevoked(_)
        | Step::CutLog { .. }
        | Step::NoteUnhealthyMembers(_)
        | Step::WarnOfConfig
        | Step::WarnOfRelease
        | Step::ForgetRefusedUpgrade => Ok(()),
    }
}

#[cfg(test)]
mod tests;
