//! A unit that is being removed removes its member from the cluster and stops. It deletes no data. Invariant:
//! as long as other units remain, and until they have a confirmed quorum without this member, it keeps
//! serving and the hook that would end it fails, so that Juju keeps the machine and retries. What cannot be
//! done here, because the machine may vanish, the leader does later.
//!
//! Most of the remaining units must also be working voters, unless this member's data was set back. If clients
//! know only departing members, one of those stays until all remaining units have joined. Without confirmation from a
//! quorum the member counts as needed. A needed member that an earlier hook has stopped starts again, unless it is
//! paused or its data was set back, and it is published if nobody could find the cluster otherwise.
//! An operator's `juju resolved --no-retry` bypasses this. So does Juju itself, which counts a failed hook as done if
//! the unit's agent restarts during an action or `juju exec`.

use std::collections::BTreeSet;

use etcd_charm_ports::etcd::{Member, MemberId, Permission};
use etcd_charm_ports::juju::UnitName;

use super::{divergence, etcd_users, healing, membership, paused, startup_check};
use crate::decide::data::{ownership, storage};
use crate::decide::disasters::{recovering, recovery_marks, restoring};
use crate::decide::server::{fallback, starting};
use crate::decide::versions::upgrade;
use crate::decide::{Next, Waiting, advice};
use crate::event::{Event, LeavingHook};
use crate::reason::MembershipReason;
use crate::relations::for_joiners;
use crate::remedy::{Advice, Remedy, advise};
use crate::state::recovery::Recovery;
use crate::step::{Removal, Step, StepKind};
use crate::world::{Data, Membership, OwnServer, Service, World, history, quorum};

/// Members that are removed together still remove each other, one at a time, within this many seconds.
const LAST_S: u64 = 20;

/// Removes a departing unit's member from the cluster, stops it, and gives up what the unit has set up.
pub(crate) fn depart(w: &World) -> Next {
    note(w)
        .or_else(|| leave_cluster(w))
        .or_else(|| storage::record_owner(w))
        .or_else(|| starting::stop(w))
        .or_else(|| storage::leave(w))
        .or_else(|| distrust(w))
        .unwrap_or_else(|| Next::done(MembershipReason::Left))
}

/// The hook must fail: otherwise Juju would release the machine, and its data with it. A unit that cannot roll
/// its restore back does not get as far as removing its member.
pub(crate) fn must_stay(w: &World) -> bool {
    let is_stuck = w.attempts.failed(StepKind::UndoRestore).is_some() && !nobody_stays(w);
    ends_membership(w) && (is_needed(w) || is_stuck)
}

/// Units may remain that cannot do without this unit's member yet.
pub(crate) fn is_needed(w: &World) -> bool {
    !nobody_stays(w) && why_needed(w).is_some()
}

/// Other hooks of a departing unit take nothing away that the cluster needs.
fn ends_membership(w: &World) -> bool {
    matches!(w.event, Event::Leaving(LeavingHook::PeerDeparted | LeavingHook::Stop))
}

/// A member that others still need neither leaves nor stops: it waits until it may.
fn leave_cluster(w: &World) -> Option<Next> {
    if let Some(why) = why_needed(w) {
        // The others may need data that is not in its place.
        let reach_data = || storage::mount_awaited(w).or_else(|| recovering::before_leaving(w));
        // While this hook keeps failing, no other hook can do the leader's work, nor this unit's own.
        return membership::retire_members_without_unit(w)
            .or_else(|| if stayers(w).is_empty() { None } else { reach_data() })
            // What members from before a recovery acknowledge now would be discarded with them.
            .or_else(|| if recovery_marks::predates_recovery(w) { starting::stop(w) } else { None })
            .or_else(|| if nobody_stays(w) { None } else { paused::hold(w) })
            .or_else(|| serve_again(w))
            .or_else(|| fall_back(w))
            .or_else(|| stay(w, &why));
    }
    let members = w.members()?;
    let own = own_member(w, members)?;
    if is_last_voter(own, members) {
        return None;
    }
    if let Some(refusal) = w.attempts.failed(StepKind::RemoveMember) {
        return Some(Next::Done(Waiting::Leave(refusal.into()).reason()));
    }
    let remove = Next::Do(Step::RemoveMember { member: own, reason: Removal::Leaving });
    Some(hand_off_leadership(w, own).unwrap_or(remove))
}

/// An earlier hook may have stopped a member that is needed now: if the only unit is removed, its first hook
/// does so, and a unit that is added afterwards needs the data. Or a run was killed while it replaced etcd.
fn serve_again(w: &World) -> Option<Next> {
    let is_stopped = matches!(
        (&w.host.disk.data, &w.host.server.service, &w.etcd.own_server),
        (Data::Present, Service::Stopped, OwnServer::Down)
    );
    if !is_stopped || stayers(w).is_empty() || w.attempts.failed(StepKind::StartService).is_some() {
        return None;
    }
    upgrade::resume_interrupted(w).or_else(|| may_start(w).then_some(Next::Do(Step::StartService)))
}

/// A run may have been killed while etcd was failing on a new configuration.
fn fall_back(w: &World) -> Option<Next> {
    let is_down = w.host.disk.data == Data::Present && w.own_status().is_none();
    if !is_down || stayers(w).is_empty() || !may_start(w) || w.host.software.pending_upgrade.is_some() {
        return None;
    }
    fallback::before_leaving(w)
}

/// The data is this unit's, complete, and belongs to the current cluster, and nothing else is under way here.
fn may_start(w: &World) -> bool {
    let host = &w.host;
    let is_installed =
        !host.software.package && host.server.config.is_some() && host.installed_version().is_some();
    let agreed = w.peers.cluster.cluster;
    let is_current = host.member.identity.is_none_or(|own| agreed.is_none_or(|agreed| agreed == own.cluster));
    !is_data_changing(w)
        && is_installed
        && is_current
        && !recovery_marks::predates_recovery(w)
        && history::why_set_back(w, host).is_none()
        && (ownership::is_recorded(w) || storage::is_recorded(w))
        && host.lost_setting().is_none()
        && storage::why_not_start(w).is_none()
}

/// A restore or recovery is replacing it.
fn is_data_changing(w: &World) -> bool {
    w.host.member.restore.is_some() || w.host.member.recovery.as_ref().is_some_and(Recovery::is_half_done)
}

/// Once the relation is gone, it may no longer be possible to find out whether this member is needed. What a
/// quorum said about a voter before its removal may not hold any more: another member may have died since.
fn note(w: &World) -> Option<Next> {
    let member = w.host.member.identity.map(|it| it.member).or(w.own_record().member)?;
    // It was removed, perhaps by the leader, or is a learner, which only its own unit promotes.
    let counts_no_more = match w.members() {
        Some(members) => !members.iter().any(|one| one.id == member && !one.learner),
        None => w.host.server.is_removed,
    };
    let is_due = counts_no_more && !nobody_stays(w) && !is_dispensable(w);
    if is_due { Next::unless_failed(w, Step::NoteDispensable(member)) } else { None }
}

/// The record is about this very member, as far as its log can be read.
pub(crate) fn is_dispensable(w: &World) -> bool {
    let is_it = |noted: MemberId| w.host.member.identity.is_none_or(|it| it.member == noted);
    w.host.member.dispensable.is_some_and(is_it)
}

/// Why the cluster, or the remaining units, still need this unit's member.
fn why_needed(w: &World) -> Option<String> {
    if ownership::foreign(w).is_some() || has_none(w) {
        return None;
    }
    let members = match &w.etcd.membership {
        Membership::Confirmed(members) => members,
        Membership::Unconfirmed { cause, .. } => return may_be_needed(w).then(|| cause.clone()),
        Membership::NobodyToAsk => {
            let why = "its data may be the only copy: no other unit reports having a member";
            return may_be_needed(w).then(|| why.to_owned());
        }
    };
    let own = own_member(w, members)?;
    if members.iter().any(|member| member.id == own && member.learner) {
        return None;
    }
    let staying = stayers(w);
    if staying.is_empty() && is_last_voter(own, members) {
        let why = "it is the last voting member, and Juju does not report whether other units remain";
        return (!nobody_stays(w)).then(|| why.to_owned());
    }
    let is_set_back = history::why_set_back(w, &w.host).is_some();
    // A member whose removal has failed still counts if the removal was refused, if its data was set back, or if the
    // others would lose their quorum without it.
    let still_counts = || {
        let refusal = w.attempts.failed(StepKind::RemoveMember)?;
        // The holder of the restart lock counts on this member, however healthy all look now. And the last hook no
        // longer sees the databags that show a set-back, so it would start such data. Nor could it reach the cluster
        // without its own server.
        let is_last_chance = is_set_back || w.own_status().is_none();
        if (w.attempts.refused(StepKind::RemoveMember) || is_last_chance) && !nobody_stays(w) {
            return Some(refusal.to_owned());
        }
        // Other departing members will be gone too.
        let mut health = w.etcd.health.clone();
        for leaver in members.iter().filter(|one| w.is_leaving(one) && !nobody_stays(w)) {
            health.remove(&leaver.id);
        }
        quorum::why_not_stop(own, members, &health, &w.etcd.links).map(|_| refusal.to_owned())
    };
    let is_refused = w.host.fails_startup_check() && w.own_status().is_none();
    let has_wrong_data =
        is_set_back || (is_refused && w.etcd.divergence.as_ref().is_none_or(|it| it.names(own)));
    let awaits_joiners =
        || why_too_few_stay(w, &staying, members).or_else(|| why_clients_need(w, own, members));
    // A member with the wrong data has nothing to hand over, and nobody can join while it is down.
    quorum::why_not_remove(own, members, &w.etcd.health, &w.etcd.links)
        .or_else(|| if has_wrong_data { None } else { awaits_joiners() })
        .or_else(still_counts)
}

/// There is no member here.
fn has_none(w: &World) -> bool {
    w.host.disk.data == Data::Empty && w.own_status().is_none() && !is_out_of_sight(w)
}

/// The data may be in another place while it or its etcd is being replaced, or on a disk that is not mounted:
/// the storage, or one that an operator has chosen.
fn is_out_of_sight(w: &World) -> bool {
    let is_under_way = w.host.software.pending_upgrade.is_some() || is_data_changing(w);
    (is_under_way && !w.had_another_owner()) || storage::is_awaited(w) || w.host.disk.place.is_elsewhere()
}

/// Without a quorum a member counts as needed, unless a quorum has said before that it is not. If the whole
/// application is removed, only a server that may come back matters, and storage.
fn may_be_needed(w: &World) -> bool {
    if is_dispensable(w) && w.own_voter().is_none() {
        return false;
    }
    if !nobody_stays(w) {
        return true;
    }
    match w.etcd.own_server {
        OwnServer::Answering(_) => true,
        OwnServer::Silent(_) => storage::keeps(w),
        OwnServer::Down => false,
    }
}

/// Most of the remaining units must be healthy voters before a voter leaves: data that only the departing
/// members have would be lost.
fn why_too_few_stay(w: &World, staying: &BTreeSet<&UnitName>, members: &[Member]) -> Option<String> {
    let works = |unit: &UnitName| {
        let mut voters = members.iter().filter(|one| !one.learner && w.is_healthy(one.id));
        voters.any(|one| one.name == unit.member_name() && has_trusted_data(w, one.id))
    };
    let ready = staying.iter().filter(|unit| works(unit)).count();
    let (all, needed) = (staying.len(), quorum::quorum(staying.len()));

    (all > 0 && ready < needed).then(|| {
        format!("the remaining units have too few healthy members ({ready} of {all}, needed: {needed})")
    })
}

/// A joining unit gives clients the Juju leader's list of members, which a departing or joining leader does not update.
/// If that list has only departing members, clients that read the joining unit would have no server left.
fn why_clients_need(w: &World, own: MemberId, members: &[Member]) -> Option<String> {
    let joining = w.units_without_voter().find(|unit| !w.peers.leaving.contains(*unit))?;
    let urls = for_joiners::client_urls(&w.peers.application);
    let listed = || members.iter().filter(|member| member.client_urls.iter().any(|url| urls.contains(url)));
    let are_all_leaving = listed().all(|member| member.id == own || w.is_leaving(member));
    // An unhealthy or diverged member is of no use to clients, and keeps new units from joining.
    let usable = listed().map(|member| member.id).filter(|id| w.is_healthy(*id) && has_trusted_data(w, *id));
    // One member is enough, and the joining unit may be waiting for the machine of another.
    let is_chosen = usable.min() == Some(own);
    (are_all_leaving && is_chosen).then(|| format!("clients need this member until {joining} has joined"))
}

/// Without a majority no member is trusted. The operator may have removed the unit before the difference was known, so
/// only `replace-data` chooses between two members.
fn has_trusted_data(w: &World, member: MemberId) -> bool {
    w.etcd.divergence.as_ref().is_none_or(|finding| finding.clears(member))
}

/// The units that are not being removed. If Juju does not list them, those that are visible.
fn stayers(w: &World) -> BTreeSet<&UnitName> {
    let all: BTreeSet<&UnitName> = match &w.peers.expected {
        Some(expected) => expected.iter().collect(),
        None => w.peers.units.keys().collect(),
    };
    all.into_iter().filter(|unit| **unit != w.unit && !w.peers.leaving.contains(*unit)).collect()
}

/// No other unit remains. Only Juju's goal state proves that: a departing unit no longer sees the others in
/// its last hooks.
pub fn nobody_stays(w: &World) -> bool {
    w.peers.expected.is_some() && stayers(w).is_empty()
}

fn is_last_voter(own: MemberId, members: &[Member]) -> bool {
    !members.iter().any(|member| member.id != own && !member.learner)
}

/// When the whole application is removed, no member needs another one, so storage is eventually detached
/// without waiting for them.
fn stay(w: &World, why: &str) -> Option<Next> {
    if nobody_stays(w) && storage::keeps(w) && w.attempts.run_age_s >= LAST_S {
        return None;
    }
    let mut why = Advice::list([why.into()].into_iter().chain(way_on(w)));
    // Juju discards what a failing hook has published, so after the last one only an action can tell the others.
    let is_last = w.event == Event::Leaving(LeavingHook::Stop);
    if is_last && w.peers.relation.is_some() && recovery_marks::is_unpublished(w) {
        why = advise!(
            "{}; to tell the other units about this unit's recovery, {}",
            why,
            Remedy::RecoverThere(w.unit.clone())
        );
    }
    let waiting = Waiting::Leave(why);
    let is_worth_it = nobody_stays(w) || ends_membership(w) || storage::keeps(w);
    Some(if is_worth_it { Next::Wait(waiting) } else { Next::Done(waiting.reason()) })
}

/// What the operator can do for a member that has to stay. No other rule speaks for a departing unit.
fn way_on(w: &World) -> Vec<Advice> {
    let mut all = Vec::new();
    if nobody_stays(w) {
        return all;
    }
    if w.etcd.permission != Permission::Granted {
        all.push(etcd_users::remedy(w).into());
    }
    if let Some(damage) = healing::damage(w) {
        all.push(format!("this unit's data is damaged, {damage}").into());
        // No new unit can join while this member is down, so waiting for one would never end.
        all.extend(divergence::replacement(w).map(|replace| advise!("to remove its member: {}", replace)));
    } else if restoring::is_replaced(w) || history::why_set_back(w, &w.host).is_some() {
        all.push("this unit's data is outdated".into());
    } else if let Service::Failing(words) = &w.host.server.service {
        all.push(advise!("etcd does not start: {words}; {}", advice::see_log(w)));
        all.extend(startup_check::about_quorum(w));
    }
    let Some(members) = w.members() else {
        // The status of a running server reports the lost quorum, but only with the units that it knows, and not during
        // an upgrade, restore or recovery.
        let reports_quorum = w.host.server.service == Service::Running && w.host.half_done().is_none();
        if !reports_quorum || (w.last_known().is_empty() && w.peers.units.is_empty()) {
            all.extend(stayers(w).into_iter().map(|unit| advice::about_obstacle(w, unit)));
        }
        // The last hook no longer sees the others, and a silent server cannot tell it that they have gone on.
        if w.own_status().is_none()
            && w.event == Event::Leaving(LeavingHook::Stop)
            && w.peers.units.is_empty()
        {
            all.push(Remedy::SkipLastHook(w.unit.clone()).into());
        }
        return all;
    };
    let others = w.peers.expected.iter().flatten().filter(|unit| **unit != w.unit);
    let missing = others.filter(|unit| {
        !members.iter().any(|it| it.name == unit.member_name() && !it.learner && w.is_healthy(it.id))
    });
    all.extend(missing.map(|unit| advice::about_obstacle(w, unit)));
    all
}

/// The machine may stay, and then its other programs must not go on trusting an authority because of a unit
/// that is gone. After a crash halfway the trust store looks as if there were nothing to remove, so this is
/// always tried.
fn distrust(w: &World) -> Option<Next> {
    let is_last = w.event == Event::Leaving(LeavingHook::Stop);
    let is_own = w.host.tls.credentials.is_some() && !w.had_another_owner();
    let is_due = is_last && is_own && !w.attempts.done(StepKind::DistrustAuthority);
    if is_due { Next::unless_failed(w, Step::DistrustAuthority) } else { None }
}

/// Identified by the running server; if it is down, by the recorded id or by name.
fn own_member(w: &World, members: &[Member]) -> Option<MemberId> {
    let recorded = w.own_status().map(|status| status.member).or(w.own_record().member);
    let is_own = |one: &&Member| Some(one.id) == recorded || one.name == w.member_name();
    members.iter().find(is_own).filter(|_| !has_none(w)).map(|one| one.id)
}

/// A raft leader that vanishes costs writers an election; one that transfers leadership first costs them
/// nothing.
pub(crate) fn hand_off_leadership(w: &World, own: MemberId) -> Option<Next> {
    w.own_status().filter(|status| status.member == own && status.can_hand_over())?;
    let stays = |member: &&Member| !w.is_leaving(member) && !w.is_diverged(member.id);
    let candidates = w.leader_candidates(own).into_iter().filter(stays);
    Next::unless_failed(w, Step::move_leadership(candidates)?)
}

#[cfg(test)]
mod tests;
