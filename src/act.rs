//! Performs a [`Step`]. Apart from the charm's own notes, only this module and the actions change anything on
//! this machine or in etcd.

mod access;
mod authority;
mod backups;
mod comparing;
mod config_change;
mod defragment;
mod download;
mod drain;
mod fence;
mod files;
mod first_answer;
pub(crate) mod locks;
pub(crate) mod maintenance;
mod membership;
mod no_space;
mod other_voters;
mod owner;
mod pause;
mod preload;
mod recovery;
mod release;
mod remove_snap;
mod replace_etcd;
mod restart;
mod restart_lock;
mod rollback;
mod snap;
mod snap_revisions;
mod storage;
mod upgrade;
mod warning;

use anyhow::Result;
pub(crate) use backups::{await_backup_report, is_store_paused, recheck_refused_store, tell_service};
pub use comparing::compare_before;
pub use config_change::reopen;
pub(crate) use defragment::own_member as defragment_own_member;
pub(crate) use defragment::{
    LOOK_FIRST, clean_up_killed_defragmentation, defragment, why_no_room_to_defragment,
};
pub(crate) use drain::Clients;
use etcd_charm_backups::snapshot::restoring::swap;
use etcd_charm_ports::host;
use etcd_charm_ports::juju::Tools;
use etcd_charm_ports::paths::LOGS;
use etcd_charm_rules::issuing;
use etcd_charm_rules::relations::refusal::Subject;
use etcd_charm_rules::state::StateFile;
use etcd_charm_rules::state::recovery::Recovery;
use etcd_charm_rules::state::restore::Journal;
use etcd_charm_rules::state::upgrade::{Change, PendingUpgrade};
pub use etcd_charm_rules::step::StepError;
use etcd_charm_rules::step::{Removal, Step};
use etcd_charm_rules::world::World;
use etcd_charm_rules::world::consistency::StartupCheck;
pub use fence::set as set_fence;
pub(crate) use files::write_settings;
pub use first_answer::first_answer;
pub(crate) use membership::move_leadership_from;
pub(crate) use no_space::count_freed_pages;
pub use owner::delete_keys;
pub use pause::{lock_for_pause, pause};
pub(crate) use recovery::Rebuild;
pub use remove_snap::discard as discard_snap;
pub use restart_lock::{give_back_left_lock, give_back_lock, restart_lock};
pub use upgrade::{reinstall, save_snapshot};

/// Finishes a replacement of etcd that a killed run left half done.
async fn resume(pending: &PendingUpgrade, world: &World) -> Result<(), StepError> {
    match pending.change {
        Change::RemoveSnap => remove_snap::resume(world).await,
        Change::Etcd | Change::SnapByRelease => replace_etcd::resume(pending, world).await,
    }
}

/// Performs one step in the `world` in which it was decided.
///
/// # Errors
/// [`StepError`]; the next run sees and completes whatever was left half done.
pub async fn perform(step: &Step, world: &World, tools: &Tools) -> Result<(), StepError> {
    let rebuild = || Rebuild::prepare(&world.host, tools);
    match step {
        Step::InstallSnap(source) => Ok(snap::install(source, world, tools).await?),
        Step::PrepareRelease { wanted, proxies } => release::prepare(wanted, proxies, world, tools).await,
        Step::SwitchRelease(release) => release::switch(release, world, tools).await,
        Step::RemoveSnap => remove_snap::remove(world, tools).await,
        Step::WriteReleaseUnit(text) => Ok(release::write_unit(text, world).await?),
        Step::SetSnapd(options) => Ok(snap::set_snapd(options, world).await?),
        Step::HoldSnap => Ok(snap::hold(world).await?),
        Step::WriteDropIn(text) => Ok(snap::write_drop_in(text).await?),
        Step::SpellOutV2(text) => Ok(files::write_settings(text)?),
        Step::MakeRequest { common_name, sans, key } => {
            Ok(authority::make_request(common_name, sans, *key, world).await?)
        }
        Step::RenewClientRequests { make, forget, key } => {
            Ok(authority::for_clients(make, forget, *key, world).await?)
        }
        Step::MakeAuthority => {
            Ok(StateFile::Draft.write_record(&issuing::server_ca(world.unit.application(), world.now_s)?)?)
        }
        Step::SignOwn => Ok(authority::sign_own(world, tools).await?),
        Step::ForgetDraft => Ok(StateFile::Draft.remove()?),
        Step::WriteCredentials(credentials) => Ok(files::write_credentials(credentials, world)?),
        Step::WriteTrusted { cas: pem, restart } => Ok(files::write_trusted(pem, *restart, world)?),
        Step::MakeGeneration(server_ca) => Ok(access::create_ca_generation(server_ca, world)?),
        Step::WritePortTrust(change) => Ok(access::write_port_trust(change, world)?),
        Step::WriteRevoked(serials) => Ok(access::write_revoked(serials)?),
        Step::ResetConnections { epoch } => Ok(access::reset_connections(*epoch, world).await?),
        Step::ChangeUsers(changes) => access::change_users(changes, world).await,
        Step::TrustAuthority(ca) => Ok(files::trust_authority(ca).await?),
        Step::DistrustAuthority => Ok(files::distrust_authority().await?),
        Step::WriteShellProfile(text) => Ok(host::record::write_file(host::SHELL_PROFILE, text, 0o644)?),
        Step::WriteEtcdctl(text) => Ok(host::EtcdctlWrapper::write(text)?),
        Step::RemoveEtcdctl => Ok(host::EtcdctlWrapper::remove()?),
        Step::MoveDataAside { why, place } => Ok(files::move_data_aside(*why, place)?),
        Step::ReplaceDamaged { member, place, .. } => Ok(files::replace_damaged(*member, place).await?),
        Step::FormatStorage { id, device } => Ok(storage::format(id, device, world).await?),
        Step::MountStorage { unit, rules } => Ok(storage::mount(unit, rules, world).await?),
        Step::GrowStorage(device) => Ok(host::volume::grow(device).await?),
        Step::RemoveSnapRevisions(numbers) => Ok(snap_revisions::remove(numbers).await?),
        Step::RecordReleaseSource(source) => Ok(StateFile::VerifiedSources.add_line(source)?),
        Step::PutAway(paths) => Ok(files::put_away(paths)?),
        Step::RemoveLeftovers(leftovers) => Ok(files::remove_leftovers(leftovers).await?),
        Step::AdoptStorage { device, uuid, label } => Ok(storage::adopt(device, uuid, *label).await?),
        Step::ClaimMachine(new) => Ok(owner::claim(new, world)?),
        Step::ClearMachine(new) => owner::clear(new, world).await,
        Step::ClaimStorage(owner) => Ok(storage::claim(owner)?),
        Step::MoveData { from, to, settings, version } => {
            storage::move_data(from, to, settings, version, world, tools).await
        }
        Step::UnmountStorage => Ok(storage::release().await?),
        Step::WriteChecks { write, remove } => Ok(files::write_checks(write, remove).await?),
        Step::StartBackupService(settings) => {
            Ok(backups::start(settings, world.host.daemons.backups.as_ref()).await?)
        }
        Step::RemoveBackupService { may_be_mistake } => Ok(backups::remove(*may_be_mistake).await?),
        Step::NoteBuiltInStore(record) => Ok(StateFile::BuiltInStore.write_record(record)?),
        Step::DeleteBuiltInStore(folder) => Ok(backups::delete_built_in(folder)?),
        Step::DropWaitingLog => Ok(backups::drop_waiting_log()?),
        Step::StartMonitor(unit) => Ok(host::MONITOR.start(unit, Some(unit), || Ok(())).await?),
        Step::RemoveMonitor => Ok(host::MONITOR.remove(Some(LOGS), || Ok(())).await?),
        Step::StartWaker => Ok(crate::waking::setup::start(&world.unit).await?),
        Step::MakeDataDirectories => Ok(files::make_data_directories(&world.host.disk.place)?),
        Step::RewriteDatabase => defragment::rewrite_database(world).await,
        Step::Defragment => Box::pin(defragment::own_member(world, tools)).await.map(drop),
        Step::NotePostponedDefragmentation(why) => {
            Ok(world.host.member.defragmentation.save_postponed(why)?)
        }
        Step::ForgetFailedDefragmentation => Ok(world.host.member.defragmentation.save_with(None)?),
        Step::CompactFullDatabase => Box::pin(no_space::compact(world)).await,
        Step::MeasureFullDatabase => Box::pin(no_space::measure(world)).await,
        Step::DefragmentFullDatabase => Box::pin(no_space::defragment_own_member(world)).await,
        Step::DisarmNoSpace => Box::pin(no_space::disarm(world)).await,
        Step::NoteUnhealthyMembers(since_s) => Ok(no_space::note_unhealthy(since_s, world)?),
        Step::WriteConfig { settings, version, restart } => {
            Ok(config_change::write(settings, version, *restart, world)?)
        }
        Step::JudgeChange(change) => Ok(config_change::note(change)?),
        Step::RollBackConfig { settings, version } => {
            config_change::roll_back(settings, version, world).await
        }
        Step::EndChange { cancels_restart } => Ok(config_change::end(*cancels_restart, world).await?),
        Step::WarnOfConfig => warning::give(Subject::Configuration, world).await,
        Step::WarnOfRelease => warning::give(Subject::Release, world).await,
        Step::StartService => snap::start_service(world).await,
        Step::RestartService => restart::rolling_restart(world, tools).await,
        Step::SwitchChannel(channel) => Ok(upgrade::follow(channel).await?),
        Step::UpgradeSnap { channel, target, minor, save_first } => {
            upgrade::to_channel(channel, target, *minor, *save_first, world, tools).await
        }
        Step::InstallAttached(wanted) => upgrade::roll_out(wanted, world, tools).await,
        Step::CutLog { entries } => upgrade::cut_log(*entries, world).await,
        Step::ResumeUpgrade(pending) => resume(pending, world).await,
        Step::ForgetRefusedUpgrade => Ok(release::forget_refusal(world).await?),
        Step::StopService => Ok(snap::stop_service().await?),
        Step::EndPause => Ok(StateFile::Paused.remove()?),
        Step::NoteFailedCheck(member) => {
            Ok(StateFile::StartupCheck.write_record(&StartupCheck::Failed(*member))?)
        }
        Step::CompareMembers => comparing::on_sign(world).await,
        Step::AddLearner { peer_url } => membership::add_learner(world, peer_url).await,
        Step::Promote(member) => membership::promote(world, *member).await,
        Step::MovePeerUrl { member, peer_url } => membership::move_peer_url(world, *member, peer_url).await,
        Step::MoveLeadership { candidates } => membership::move_leadership(world, candidates).await,
        Step::UndoRestore(journal) => Ok(swap::go_back(journal).await?),
        Step::AcceptRestore { journal, cluster } => Ok(journal.accept(*cluster)?),
        Step::EndRestore => Ok(Journal::remove()?),
        Step::NoteDispensable(member) => Ok(StateFile::Dispensable.write_record(member)?),
        Step::GiveWay(member) => membership::remove(*member, Removal::GivesWay, world, tools).await,
        Step::RemoveMember { member, reason } => membership::remove(*member, *reason, world, tools).await,
        Step::EndRecovery => Ok(Recovery::end()?),
        Step::LiftFence(number) => fence::lift(world, *number).await,
        Step::LiftHold => fence::lift_hold(world).await,
        Step::ServeAlone { recovery, revision } => {
            Ok(rebuild()?.serve_alone(&mut recovery.clone(), *revision).await?)
        }
        Step::FinishRecovery(recovery) => Ok(rebuild()?.finish(recovery.clone(), world).await?),
        Step::UndoRecovery(recovery) => Ok(rebuild()?.put_back(&mut recovery.clone()).await?),
    }
}
