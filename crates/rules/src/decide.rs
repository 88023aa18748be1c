//! The heart of the charm: decides what to do next in a given [`World`]. Pure: no I/O, no clock, no
//! randomness.
//!
//! Read it as a runbook. The rules are tried in order, and the first one with an answer decides. After every
//! step the world is observed again, so no rule needs to know what another has done.
//!
//! The modules are the rules' topics, which the code map in ARCHITECTURE.md describes. Two are not topics: `outcome` has
//! what a rule can return, and `steady` has the test for the fast path of `update-status`.

pub(crate) mod advice;
pub mod backups;
pub mod data;
pub mod disasters;
pub mod members;
mod outcome;
pub mod reports;
pub mod server;
pub mod services;
pub mod steady;
#[cfg(test)]
mod tests;
pub mod trust;
pub mod versions;

use etcd_charm_ports::paths::STORAGE;
pub use outcome::{Next, Waiting};

use self::data::{deleted, inherited, kept, ownership, storage};
use self::disasters::{recovering, restoring};
use self::members::{
    divergence, etcd_users, healing, leaving, membership, outvoted, paused, set_back, startup_check,
};
use self::reports::{publication, status};
use self::server::{defragmentation, fallback, no_space, service, warnings};
use self::services::{housekeeping, monitor, nagios_checks, waker};
use self::trust::access::{grants, port_trust, revocation, users};
use self::trust::certificates::{ca_rotation, client_certificates};
use self::trust::{access, ca_schedule, certificates};
use self::versions::{
    attached_snap, install, old_revisions, release, snapd, upgrade, upgrade_window, v2_cleanup,
};
use crate::event::{Event, LeavingHook};
use crate::reason::{Reason, Short, StepReason};
use crate::world::World;

/// Why the hook must fail, given the status of its run: Juju would otherwise take away something that is
/// still needed.
pub fn why_hook_fails(w: &World, why: &Reason) -> Option<String> {
    // Juju discards what a failed hook has published, and `stop` is still to come.
    let must_publish = w.event == Event::Leaving(LeavingHook::PeerDeparted) && publication::owes_news(w);
    let (what, anyway) = if storage::is_in_use(w) {
        (format!("detach the storage at {STORAGE}"), "detach it")
    } else if leaving::must_stay(w) && !must_publish {
        ("leave".to_owned(), "remove the unit")
    } else {
        return None;
    };
    let unit = &w.unit;
    Some(format!(
        "cannot {what} yet: {why}; Juju will retry; to {anyway} anyway: juju resolved --no-retry {unit}"
    ))
}

/// Work that becomes due by the clock alone, which no hook announces: each says when (Unix time, in seconds).
pub(crate) const TIMED: &[fn(&World) -> Option<u64>] = &[
    access::expiry::warning_changes_s,
    backups::built_in::deletion_s,
    backups::drop_s,
    backups::encryption::ends_s,
    ca_rotation::continues_s,
    ca_schedule::note_changes_s,
    client_certificates::renewal_s,
    certificates::created_pairs::answer_due_s,
    certificates::created_pairs::due_s,
    certificates::deadlines::next_s,
    certificates::notice::ends_s,
    certificates::related_authority::due_s,
    defragmentation::opens_s,
    port_trust::due_s,
    healing::note_ends_s,
    no_space::note_ends_s,
    upgrade_window::opens_s,
];

/// When `update-status` has to be a full check although nothing has changed.
pub fn look_again_s(w: &World) -> Option<u64> {
    TIMED.iter().filter_map(|due_s| due_s(w)).chain(upgrade_window::daily_check_s(w)).min()
}

/// When this unit has to be woken for timed work. Work that is due already has had its run, and may stay due for hours.
pub(crate) fn next_deadline_s(w: &World) -> Option<u64> {
    TIMED.iter().filter_map(|due_s| due_s(w)).filter(|due_s| *due_s > w.now_s).min()
}

/// Whether the rules need to know what the old store has left in this member's files.
pub fn needs_old_records(w: &World) -> bool {
    v2_cleanup::goal(w).is_some()
}

/// The runbook: the first phase with an answer decides.
pub fn next(w: &World) -> Next {
    let next = if w.is_outdated() { upgrade_outdated(w) } else { manage(w) };
    let next = next.unwrap_or_else(|| status::final_status(w));
    let next = deleted::keep_running(w, &next)
        .or_else(|| paused::postpone(w, &next))
        .or_else(|| divergence::postpone(w, &next))
        .unwrap_or(next);
    let next = revocation::reset_connections(w, &next).unwrap_or(next);
    #[cfg(any(test, feature = "testing"))]
    crate::rig::check::enforce(w, &next);
    next
}

/// With etcd 3.4 or later.
fn manage(w: &World) -> Option<Next> {
    guard(w)
        .or_else(|| paused::end_if_void(w))
        .or_else(|| leave(w))
        .or_else(|| paused::stay_paused(w))
        .or_else(|| prepare(w))
        .or_else(|| serve(w))
        .or_else(|| no_space::track_unhealthy_members(w))
        .or_else(|| no_space::end_alarm(w))
        .or_else(|| change(w))
        .or_else(|| tidy_up(w))
}

/// While some member runs an older etcd: only those rules of the phases below that keep the data safe, keep the member
/// running, and upgrade it. See `versions::outdated`.
fn upgrade_outdated(w: &World) -> Option<Next> {
    let has_certificates = w.host.tls.credentials.is_some();
    ownership::refuse_foreign_data(w)
        .or_else(|| inherited::remove_restart_service(w))
        .or_else(|| set_back::stop(w))
        .or_else(|| port_trust::update_revocation_list(w))
        .or_else(|| waker::start_service(w))
        .or_else(|| paused::end_if_void(w))
        .or_else(|| leave(w))
        .or_else(|| paused::stay_paused(w))
        .or_else(|| provide(w))
        .or_else(|| if has_certificates { None } else { certificates::obtain_or_renew(w) })
        .or_else(|| storage::claim_and_clean_up(w))
        .or_else(|| ownership::claim(w))
        .or_else(|| storage::why_not_start(w))
        .or_else(|| set_back::move_data_aside(w))
        .or_else(|| etcd_users::block_if_locked_out(w))
        .or_else(|| membership::join_or_start(w))
        .or_else(|| versions::outdated::spell_out_v2(w))
        .or_else(|| upgrade::follow_channel(w))
        .or_else(|| attached_snap::upgrade_in_turn(w))
        .or_else(|| snapd::hold(w))
        .or_else(|| ownership::record(w))
}

/// First, and on a departing unit too: another owner's data is not touched, nothing else starts etcd, a
/// server on outdated data stops, the revocation list is there, checks and metrics follow their agents, and the backups
/// their store. A deleted database is written again, a sign of diverged data is followed up, and a restore's outage ends
/// before any service is restarted.
fn guard(w: &World) -> Option<Next> {
    ownership::refuse_foreign_data(w)
        .or_else(|| inherited::remove_restart_service(w))
        .or_else(|| set_back::stop(w))
        .or_else(|| port_trust::update_revocation_list(w))
        .or_else(|| deleted::rewrite_database(w))
        .or_else(|| startup_check::remember(w))
        .or_else(|| divergence::compare(w))
        .or_else(|| divergence::step_down(w))
        .or_else(|| restoring::end_outage(w))
        .or_else(|| nagios_checks::sync_files(w))
        .or_else(|| monitor::sync_service(w))
        .or_else(|| backups::built_in::record_state(w))
        .or_else(|| backups::sync_service(w))
        .or_else(|| waker::start_service(w))
}

/// A departing unit gets no further: any later phase would set up what it is giving up.
fn leave(w: &World) -> Option<Next> {
    w.event.is_leaving().then(|| {
        upgrade::before_leaving(w)
            .or_else(|| restoring::before_leaving(w))
            .unwrap_or_else(|| leaving::depart(w))
    })
}

/// Programs, and a place for the data. Members without a unit are removed before any of that can hold the leader up.
fn provide(w: &World) -> Option<Next> {
    // An interrupted recovery or restore is finished before storage is detached, so that the storage leaves
    // with the right data.
    let is_detaching = matches!(w.event, Event::Detaching(_));
    membership::retire_members_without_unit(w)
        .or_else(|| upgrade::resume_interrupted(w))
        .or_else(|| ownership::remove_earlier_etcd(w))
        .or_else(|| snapd::apply_options(w))
        .or_else(|| install::install_etcd(w))
        .or_else(|| storage::why_place_is_unknown(w))
        .or_else(|| if is_detaching { finish_interrupted(w) } else { None })
        .or_else(|| storage::prepare_device(w))
        .or_else(|| finish_interrupted(w))
}

/// What a server needs before it may start: programs, a place for its data, certificates.
fn prepare(w: &World) -> Option<Next> {
    provide(w)
        .or_else(|| port_trust::create_ca_generation(w))
        .or_else(|| certificates::obtain_or_renew(w))
        .or_else(|| port_trust::sync_files(w))
        .or_else(|| release::replace_failed_release(w))
        .or_else(|| storage::claim_and_clean_up(w))
        .or_else(|| housekeeping::sync_trust_store(w))
        .or_else(|| ownership::claim(w))
        .or_else(|| storage::why_not_start(w))
        .or_else(|| ca_rotation::before_joining(w))
        .or_else(|| divergence::before_joining(w))
}

/// An interrupted recovery or restore.
fn finish_interrupted(w: &World) -> Option<Next> {
    if w.had_another_owner() {
        return None;
    }
    recovering::finish_or_undo(w).or_else(|| restoring::finish_or_undo(w))
}

/// Clients get their users through any voter. Then the unit becomes a voting member, or one again: every planned change
/// needs that.
fn serve(w: &World) -> Option<Next> {
    // A unit that has never been a member may not see all the others yet.
    let keeps_users =
        (w.own_voter().is_some() || w.own_record().was_member()) && restoring::under_way(w).is_none();
    set_back::move_data_aside(w)
        .or_else(|| fallback::end_or_reopen_change(w))
        .or_else(|| warnings::announce_rollback(w))
        .or_else(|| users::sync_with_grants(w, &grants::current(w)).filter(|_| keeps_users))
        .or_else(|| service::repair_config(w))
        .or_else(|| etcd_users::block_if_locked_out(w))
        .or_else(|| defragmentation::is_own_member_in_maintenance(w).then(|| during_own_defragmentation(w)))
        .or_else(|| membership::join_or_start(w))
        .or_else(|| restoring::under_way(w).map(Next::Done))
        .or_else(|| deleted::replace_member(w))
        .or_else(|| outvoted::replace_member(w))
}

/// Another unit's action is defragmenting this unit's member. That is no fault, but it postpones every change.
fn during_own_defragmentation(w: &World) -> Next {
    let is_file_outdated = service::own_file(w).is_some_and(|wanted| w.host.config_text() != Some(&wanted));
    if is_file_outdated || w.host.server.restart_due.is_some() || matches!(change(w), Some(Next::Do(_))) {
        let what = "Waiting until this member has been defragmented";
        let reason = StepReason::Pending { what: what.to_owned(), summary: Short::new(what) };
        return Next::Wait(Waiting::Members(reason.into()));
    }
    status::final_status(w)
}

/// Planned changes, each of which may restart the member: other settings, another etcd, another place.
fn change(w: &World) -> Option<Next> {
    release::follow_bin_source(w)
        .or_else(|| service::apply_config(w))
        .or_else(|| v2_cleanup::truncate_log(w))
        .or_else(|| upgrade::follow_channel(w))
        .or_else(|| attached_snap::upgrade_in_turn(w))
        .or_else(|| storage::move_to_storage(w))
        .or_else(|| storage::move_home(w))
}

/// Last, since no client waits for it.
fn tidy_up(w: &World) -> Option<Next> {
    housekeeping::set_up_tools(w)
        .or_else(|| inherited::remove_other_leftovers(w))
        .or_else(|| ownership::record(w))
        .or_else(|| kept::move_copies(w))
        .or_else(|| backups::built_in::delete_retired(w))
        .or_else(|| old_revisions::remove_outdated(w))
        .or_else(|| release::record_source(w))
        .or_else(|| defragmentation::run_in_window(w))
}
