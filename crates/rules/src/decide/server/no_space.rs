//! Ends a NOSPACE alarm if the data fits well below the quota. Each unit defragments its own member, because only that
//! unit can check the member's disk. Any unit disarms the alarm once all files are small enough.
//!
//! A full database grants no lock, so the sizes of the files say whose turn it is. A unit compacts, defragments and
//! disarms at most once an hour each, and does nothing during a CORRUPT alarm. It defragments again sooner only if the
//! data has shrunk, which cannot go on for ever.
//!
//! Invariants: hooks compact only a database that Kubernetes compacts, and only revisions that the change log has
//! recorded. Within an hour, they defragment a member again only if its data has shrunk by a tenth of the quota.

use etcd_charm_ports::etcd::{AlarmKind, Member, MemberId, PortAnswer, quota_bytes};

use super::defragmentation::disk_limit_bytes;
use crate::decide::Next;
use crate::decide::advice::wording;
use crate::reason::{HealthReason, Reason, StepReason, Warning};
use crate::step::{Step, StepKind};
use crate::world::limits::FILLING_PERCENT;
use crate::world::{FullDatabase, OwnServer, World, quota_restart};

const INTERVAL_S: u64 = 3600;
/// The share of the quota by which the data must shrink for another defragmentation within the interval.
const SHRINKAGE_PERCENT: u64 = 10;
const WARNING_S: u64 = 86_400;

/// The steps of a recovery, in order.
const STEPS: [Step; 4] =
    [Step::CompactFullDatabase, Step::MeasureFullDatabase, Step::DefragmentFullDatabase, Step::DisarmNoSpace];

/// Compacts and defragments a full database, and disarms its NOSPACE alarm once the data fits.
pub(crate) fn end_alarm(w: &World) -> Option<Next> {
    let full = w.etcd.full_database.as_ref().filter(|_| is_safe(w))?;
    let own = w.own_voter().filter(|own| w.is_healthy(own.member))?;
    let quota = quota_bytes(quota_restart::quota(w)?);
    let record = &w.host.member.no_space;
    let oversized = oversized_members(w, full, quota);
    if oversized.is_empty() && !is_recent(w, record.disarmed_s) {
        return once(w, Step::DisarmNoSpace);
    }
    if !oversized.contains(&own.member) {
        return None;
    }
    let in_use = own.db_in_use_bytes.unsigned_abs();
    if in_use >= quota / 2
        && may_compact(w, full)
        && let Some(next) = once(w, Step::CompactFullDatabase)
    {
        return Some(next);
    }
    if !w.attempts.done(StepKind::MeasureFullDatabase) {
        return once(w, Step::MeasureFullDatabase);
    }
    if next_in_turn(w) == Some(own.member) && fits(in_use, quota) && !must_wait(w, own.member, quota) {
        return once(w, Step::DefragmentFullDatabase);
    }
    None
}

/// The member that hooks defragment next. The raft leader comes last.
pub(super) fn next_in_turn(w: &World) -> Option<MemberId> {
    let oversized =
        oversized_members(w, w.etcd.full_database.as_ref()?, quota_bytes(quota_restart::quota(w)?));
    let leader = w.own_voter()?.raft_leader;
    let voters = wording::voters(w.members()?).map(|member| member.id);
    voters.filter(|id| oversized.contains(id)).min_by_key(|id| (leader == Some(*id), *id))
}

/// Keeps the record that limits how long a restart for a larger quota waits for each member.
pub(crate) fn track_unhealthy_members(w: &World) -> Option<Next> {
    let since_s = quota_restart::unhealthy_since_s(w)?;
    if since_s == w.host.member.no_space.unhealthy_since_s {
        return None;
    }
    Next::unless_failed(w, Step::NoteUnhealthyMembers(since_s))
}

/// This step, unless the hook has already done or abandoned it.
fn once(w: &World, step: Step) -> Option<Next> {
    if w.attempts.done(step.kind()) {
        return None;
    }
    Next::unless_failed(w, step)
}

fn is_safe(w: &World) -> bool {
    is_only_full(w) && w.members().is_some_and(|members| !members.iter().any(|member| is_busy(w, member)))
}

/// Whether the full database is the only problem with the data.
fn is_only_full(w: &World) -> bool {
    let Some(alarms) = w.etcd.alarms.known() else { return false };
    !alarms.is_empty()
        && alarms.iter().all(|alarm| alarm.kind == AlarmKind::NoSpace)
        && w.etcd.divergence.is_none()
        && w.host.disk.deleted.is_none()
        && w.host.half_done().is_none()
}

/// Whether the member is leaving, or runs without serving, as it does during a defragmentation.
pub(super) fn is_busy(w: &World, member: &Member) -> bool {
    if w.is_healthy(member.id) {
        return w.is_leaving(member);
    }
    if member.name == w.member_name() {
        return !matches!(w.etcd.own_server, OwnServer::Down);
    }
    let port = w.contact(&member.name).map(|contact| contact.client);
    member.is_started() && !matches!(port, Some(PortAnswer::Silent | PortAnswer::Refused))
}

/// The members that would soon raise the alarm again. Their quotas differ while a new one is rolled out.
fn oversized_members(w: &World, full: &FullDatabase, own_quota: u64) -> Vec<MemberId> {
    let quota_of = |id| {
        let peer = w.peers.all().find(|peer| peer.record.member == Some(id));
        peer.and_then(|peer| peer.record.quota).map_or(own_quota, quota_bytes)
    };
    full.file_bytes.iter().filter(|(id, bytes)| !fits(**bytes, quota_of(**id))).map(|(id, _)| *id).collect()
}

fn fits(bytes: u64, quota: u64) -> bool {
    bytes.saturating_mul(100) / quota < FILLING_PERCENT
}

/// Whether the member was defragmented too recently for another attempt. Only its own unit knows whether the data has
/// shrunk since then.
fn must_wait(w: &World, member: MemberId, quota: u64) -> bool {
    let Some(own) = w.own_voter().filter(|own| own.member == member) else {
        let mut peers = w.peers.all().filter(|peer| peer.record.member == Some(member));
        return peers.any(|peer| is_recent(w, peer.record.defragmented_full_s));
    };
    let record = &w.host.member.no_space;
    let before = record.in_use_before_defrag_bytes.unwrap_or(0);
    let freed = before.saturating_sub(own.db_in_use_bytes.unsigned_abs());
    let has_shrunk = freed.saturating_mul(100) / quota >= SHRINKAGE_PERCENT;
    is_recent(w, record.defragmented_s) && !has_shrunk
}

/// Whether a defragmentation would make the member's file small enough.
fn data_fits(full: &FullDatabase, member: MemberId, quota: u64) -> bool {
    full.in_use_bytes.get(&member).is_some_and(|bytes| fits(*bytes, quota))
}

/// Kubernetes would discard this history itself, but it writes a key first, which fails during the alarm.
fn may_compact(w: &World, full: &FullDatabase) -> bool {
    full.is_compacted_by_kubernetes.known() == Some(&true)
        && !is_recent(w, w.host.member.no_space.compacted_s)
}

/// A time far in the future comes from a clock that was wrong, and does not count.
fn is_recent(w: &World, at_s: Option<u64>) -> bool {
    at_s.is_some_and(|at_s| w.now_s.abs_diff(at_s) < INTERVAL_S)
}

/// Whether the other units should run a hook now, to take their turn or to update their status.
pub(crate) fn has_progressed(w: &World) -> bool {
    let changes = [StepKind::CompactFullDatabase, StepKind::DefragmentFullDatabase, StepKind::DisarmNoSpace];
    changes.into_iter().any(|step| w.attempts.done(step))
}

/// The status during the alarm.
pub(crate) fn status(w: &World) -> HealthReason {
    match why_no_recovery(w) {
        Some(why) => HealthReason::NoSpaceRemains { why },
        None if is_recovering(w) => HealthReason::NoSpaceRecovering,
        None => HealthReason::NoSpace,
    }
}

/// Whether this unit knows of nothing that keeps the hooks from ending the alarm. A single member that cannot be
/// defragmented stalls all the others.
fn is_recovering(w: &World) -> bool {
    let Some(full) = &w.etcd.full_database else { return false };
    let Some(quota) = quota_restart::quota(w).map(quota_bytes) else { return false };
    let can_shrink = |member| data_fits(full, member, quota) && disk_limit_bytes(w, member).is_none();
    is_only_full(w)
        && w.own_voter().is_some()
        && w.members().is_some()
        && failure(w).is_none()
        && !is_recent(w, w.host.member.no_space.disarmed_s)
        && oversized_members(w, full, quota).into_iter().all(can_shrink)
}

fn why_no_recovery(w: &World) -> Option<&'static str> {
    let full = w.etcd.full_database.as_ref()?;
    let quota = quota_bytes(quota_restart::quota(w)?);
    let oversized = oversized_members(w, full, quota);
    if oversized.iter().any(|member| must_wait(w, *member, quota)) {
        return Some("it has already done so within the last hour");
    }
    let has_too_much_data = oversized.iter().any(|member| !data_fits(full, *member, quota));
    if has_too_much_data && is_recent(w, w.host.member.no_space.compacted_s) {
        return Some("too much data remains after a compaction");
    }
    None
}

/// The failed step that has kept this hook from ending the alarm.
pub(crate) fn failure(w: &World) -> Option<Reason> {
    w.etcd.full_database.as_ref()?;
    STEPS.iter().find_map(|step| {
        let why = w.attempts.failed(step.kind())?.to_owned();
        Some(StepReason::GivenUp { step: step.to_string(), why }.into())
    })
}

/// Nobody may have seen the alarm, and its cause may still be there.
pub(crate) fn note(w: &World) -> Option<Warning> {
    Some(Warning::WasFull { at: wording::utc(last_step_s(w)?) })
}

/// When the warning expires.
pub(crate) fn note_ends_s(w: &World) -> Option<u64> {
    Some(last_step_s(w)? + WARNING_S)
}

fn last_step_s(w: &World) -> Option<u64> {
    let record = &w.host.member.no_space;
    let times = [record.compacted_s, record.defragmented_s, record.disarmed_s];
    times.into_iter().flatten().filter(|at_s| w.now_s.abs_diff(*at_s) < WARNING_S).max()
}

#[cfg(test)]
mod tests;
