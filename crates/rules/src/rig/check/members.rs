//! Members that join, vote, stop and leave. This module counts the voters itself.

use etcd_charm_ports::etcd::{Alarm, Member, MemberId, PortAnswer, host_of};
use etcd_charm_ports::juju::UnitName;
use etcd_charm_ports::tls::Certificate;

use super::owner::check_owner;
use super::verdict::{Verdict, confirmed, demand};
use crate::decide::why_hook_fails;
use crate::event::{Event, LeavingHook};
use crate::reason::Reason;
use crate::relations::cluster::UnitRecord;
use crate::step::{Removal, StepKind};
use crate::world::comparison::Divergence;
use crate::world::{Data, Health, Leadership, OwnServer, Peer, World};

/// A learner whose server runs publishes its name long before this many seconds have passed.
const STARTED_BY_S: u64 = 60;

pub(super) fn check_join(w: &World) -> Verdict {
    let members = confirmed(w)?;
    demand(!w.event.is_leaving(), "a leaving unit must not join")?;
    demand(members.iter().all(|member| !member.learner), "another learner is joining")?;
    demand(members.iter().all(|member| !is_own(w, member)), "this unit is already a member")?;
    demand(w.host.disk.data != Data::Present, "this unit has a member's data")?;
    check_no_restore_alarm(w)
}

/// On etcd 3.4, a join under a fence or a hold lets a later crash apply the writes that were rejected.
pub(super) fn check_no_restore_alarm(w: &World) -> Verdict {
    let alarms = w.etcd.alarms.known().ok_or("a restore may be rejecting writes")?;
    demand(!alarms.iter().any(Alarm::is_set_by_restore), "a restore is rejecting writes")
}

pub(super) fn check_promotion(w: &World, member: MemberId) -> Verdict {
    let OwnServer::Answering(own) = &w.etcd.own_server else {
        return Err("this unit's server does not answer".into());
    };
    demand(own.member == member && own.learner, "a unit promotes only its own learner")
}

pub(super) fn check_peer_url(w: &World, member: MemberId) -> Verdict {
    let members = confirmed(w)?;
    let voter = members.iter().any(|other| other.id == member && !other.learner);
    demand(voter, "etcd cannot promote a learner whose peer URL was changed")?;
    demand(!cuts_off_moved_member(w, member), "a member behind a firewall needs this one's old address")?;
    let is_silent = matches!(w.etcd.own_server, OwnServer::Silent(_));
    let stored = w.host.member.identity.filter(|_| is_silent).map(|own| own.member);
    demand(w.own_status().map(|own| own.member).or(stored) == Some(member), "this is another unit's member")
}

/// Whether a serving member that has never moved gives up an address that it has, while another's new one is silent.
fn cuts_off_moved_member(w: &World, own: MemberId) -> bool {
    let Some(old) = &w.addresses.unlisted_peer else { return false };
    let is_at_old =
        |member: &Member| member.id == own && member.peer_urls.iter().all(|url| host_of(url) == old);
    let record = w.own_record();
    let is_closed = |(unit, peer): (&UnitName, &Peer)| {
        w.contact(&unit.member_name()).is_some_and(|contact| {
            let is_new =
                peer.record.peer_move.is_some() && !record.tried_peer_urls.contains_key(&contact.target.peer);
            is_new && contact.peer == PortAnswer::Silent
        })
    };
    is_healthy(w, own)
        && w.host.server.restart_due.is_some()
        && record.peer_move.is_none()
        && w.last_known().iter().any(is_at_old)
        && w.peers.existing().any(is_closed)
}

pub(super) fn check_leader_candidates(w: &World, candidates: &[MemberId]) -> Verdict {
    candidates.iter().try_for_each(|id| {
        let votes = confirmed(w)?.iter().any(|member| member.id == *id && !member.learner);
        demand(votes && is_healthy(w, *id), "only a healthy voter may lead")
    })
}

pub(super) fn check_removal(w: &World, id: MemberId, reason: Removal) -> Verdict {
    let members = confirmed(w)?;
    let Some(member) = members.iter().find(|member| member.id == id) else {
        return Err("there is no such member".into());
    };
    demand(member.learner || works_without(w, members, id), "the remaining voters have no working quorum")?;
    demand(w.host.member.restore.is_none() || had_earlier_unit(w), "a restore is under way")?;
    match reason {
        Removal::UnitGone => check_unit_is_gone(w, member),
        Removal::Leaving => {
            demand(w.event.is_leaving(), "this unit is not leaving")?;
            demand(is_own(w, member), "this is another unit's member")?;
            demand(member.learner || enough_stay(w, members), "the remaining units need this member")
        }
        Removal::DataLost => {
            demand(is_own(w, member), "this is another unit's member")?;
            demand(w.host.disk.data != Data::Present, "the member's data is not lost")
        }
        Removal::NeverHeardOf => {
            demand(member.learner && !member.is_started(), "the member has started")?;
            demand(!is_own(w, member), "this is the unit's own member, which it can still start")?;
            demand(w.attempts.silent_s(id) >= STARTED_BY_S, "its unit may be starting it right now")
        }
        Removal::FilesDeleted => {
            demand(is_own(w, member) && w.host.disk.deleted.is_some(), "this member has its files")?;
            demand(works_while_down(w, members, id), "the others are no quorum without this member")
        }
        Removal::Diverged => Err("only an operator replaces data without these checks".into()),
        Removal::Outvoted => check_outvoted(w, member),
        Removal::GivesWay => {
            demand(is_own(w, member), "this is another unit's member")?;
            demand(
                member.learner && !matches!(w.etcd.own_server, OwnServer::Answering(_)),
                "the member votes or serves",
            )
        }
    }
}

/// A hook replaces diverged data only if every other member can vote against it, and nothing else is under way.
fn check_outvoted(w: &World, own: &Member) -> Verdict {
    let members = confirmed(w)?;
    demand(is_own(w, own), "this is another unit's member")?;
    demand(
        w.etcd.divergence == Some(Divergence::Odd([own.id].into())),
        "no finding names this member alone",
    )?;
    let do_all_vote = members.iter().all(|member| !member.learner && is_healthy(w, member.id));
    demand(members.len() > 2 && do_all_vote, "not every member can be compared")?;
    demand(
        w.etcd.raft_leader.is_some_and(|leader| leader != own.id),
        "the new member may get the wrong data",
    )?;
    demand(!matches!(w.event, Event::Action(_) | Event::Leaving(_)), "this is no ordinary hook")?;
    demand(w.etcd.alarms.known().is_some_and(Vec::is_empty), "an alarm may be raised")?;
    demand(w.peers.leaving.is_empty() && w.host.half_done().is_none(), "something else is under way")?;
    let is_today = |at_s: u64| w.now_s.abs_diff(at_s) < 86_400;
    let has_replaced =
        w.host.member.healed.is_some_and(|healed| healed.member != own.id && is_today(healed.at_s));
    demand(!has_replaced, "a member was already replaced today")
}

/// The record outlives what a quorum says now, so it must hold whatever happens to the other members.
pub(super) fn check_note(w: &World, id: MemberId) -> Verdict {
    match confirmed(w) {
        Ok(members) => {
            let counts = members.iter().any(|member| member.id == id && !member.learner);
            demand(!counts, "the others may need this member later")
        }
        Err(_) => demand(w.host.server.is_removed, "nothing shows that the member was removed"),
    }
}

/// A damaged member is removed and joins again only while the others have a working quorum.
pub(super) fn check_given_up(w: &World, id: MemberId) -> Verdict {
    let members = confirmed(w)?;
    let own = members.iter().find(|member| member.id == id).ok_or("there is no such member")?;
    demand(is_own(w, own), "this is another unit's member")?;
    demand(own.learner || works_without(w, members, id), "the remaining voters have no working quorum")?;
    demand(!matches!(w.etcd.own_server, OwnServer::Answering(_)), "the member serves")
}

/// The leader asked Juju, and the answer is plausible.
fn check_unit_is_gone(w: &World, member: &Member) -> Verdict {
    demand(w.leadership == Leadership::Leader, "only the leader retires members")?;
    demand(w.etcd.rivals.is_empty(), "this quorum may not be the real one")?;
    // Juju may hide the relation from a departing unit, whose own server then says who the members are.
    let is_known = w.peers.relation.is_some() || (w.event.is_leaving() && w.own_status().is_some());
    demand(is_known, "it is unknown whose members these are")?;
    let Some(units) = &w.peers.expected else { return Err("the goal state is unknown".into()) };
    demand(units.contains(&w.unit), "the goal state does not name this very unit")?;
    demand(!is_own(w, member), "this is the leader's own member")?;
    if member.is_started() {
        let unit = units.iter().find(|unit| unit.member_name() == member.name);
        let stays = unit.is_some_and(|unit| !w.peers.leaving.contains(unit));
        demand(!stays, "the member's unit exists")?;
        return demand(unit.is_none() || !is_healthy(w, member.id), "the member's unit can remove it itself");
    }
    let is_seen = |unit: &UnitName| {
        *unit == w.unit || w.peers.units.get(unit).is_some_and(|peer| peer.unread.is_none())
    };
    let all_seen = units.iter().all(|unit| is_seen(unit) || w.peers.leaving.contains(unit));
    demand(all_seen, "a unit that has not entered the relation, or cannot be read, may be joining")?;
    let is_of = |unit: &&UnitName| {
        let Some(peer) = w.peers.units.get(*unit) else { return false };
        [&peer.ingress, &peer.record.address].into_iter().flatten().any(|address| is_at(member, address))
    };
    demand(!units.iter().any(|unit| is_of(&unit)), "a unit at that address is joining")
}

/// Juju knows of something that this unit's data is too old for: another cluster, another member of this
/// unit, or a voter that joined although the data has no other voter.
pub(super) fn is_set_back(w: &World) -> bool {
    let (Some(found), own) = (w.host.member.identity, w.own_record()) else { return false };
    let is_replaced = own.member.is_some_and(|id| id != found.member)
        && (own.mark.is_some_and(|one| one.replaces.contains(&found.member))
            || (own.cluster != Some(found.cluster) && own.cluster == w.peers.cluster.cluster)
            || confirmed(w).is_ok_and(|all| all.iter().all(|one| one.id != found.member)));
    let is_unheard_of = w.host.member.roster.known().is_some_and(|roster| {
        let others = w.peers.all().filter(|peer| peer.record.cluster == Some(found.cluster));
        let mut published = others.filter_map(|peer| peer.record.member).chain(own.member);
        roster.voters.iter().eq([&found.member]) && published.any(|id| !roster.known.contains(&id))
    });
    is_replaced || is_unheard_of
}

/// The others must be able to replace the member that they count on.
pub(super) fn check_set_back(w: &World) -> Verdict {
    demand(is_set_back(w), "nothing shows that the data was set back")?;
    let members = confirmed(w)?;
    let counted = members.iter().find(|one| is_own(w, one) && !one.learner);
    demand(counted.is_none_or(|own| works_without(w, members, own.id)), "the others have no working quorum")
}

pub(super) fn check_stop(w: &World) -> Verdict {
    if super::actions::is_replaced(w) || is_set_back(w) || super::data::is_never_used(w) {
        return Ok(());
    }
    // The quorum was recovered elsewhere, with a higher number than this unit's.
    let number = |record: &UnitRecord| record.mark.as_ref().map_or(0, |one| one.number);
    let agreed = w.peers.cluster.mark.as_ref().map_or(0, |one| one.number);
    let others = w.peers.all().map(|peer| number(&peer.record));
    let is_later = others.chain([agreed]).any(|other| other > number(&w.own_record()));
    let recorded = w.own_record().member;
    if is_later && confirmed(w).map_or(true, |all| all.iter().all(|one| Some(one.id) != recorded)) {
        return Ok(());
    }
    if w.event.is_leaving() {
        return demand(!is_needed(w), "the remaining units need this member");
    }
    // A restore has replaced this member's cluster.
    let is_replaced =
        w.own_status().is_some_and(|own| w.peers.cluster.cluster.is_some_and(|it| it != own.cluster));
    if matches!(w.event, Event::Detaching(_)) {
        // A unit that never ran etcd found another unit's data there.
        let is_foreign = w.host.server.config.is_none();
        return demand(is_foreign || is_replaced || !is_needed(w), "the other units need this member");
    }
    if nobody_accepts(w) {
        return Ok(());
    }
    let members = confirmed(w)?;
    if check_owner(w).is_err() && !matches!(w.etcd.own_server, OwnServer::Answering(_)) {
        return Ok(());
    }
    demand(is_replaced || members.iter().all(|member| !is_own(w, member)), "this unit is still a member")
}

/// A certificate of this unit has expired, or its CA is not valid now.
fn nobody_accepts(w: &World) -> bool {
    let Some(certificates) = &w.host.tls.certificates else { return false };
    let now_s = i64::try_from(w.now_s).unwrap_or(i64::MAX);
    let cas = certificates.issuers.certificates();
    let is_over = |one: &Certificate| one.not_after_s < now_s || one.not_before_s > now_s;
    let is_void = !cas.is_empty() && cas.iter().all(is_over);
    certificates.not_after_s < w.now_s || is_void
}

/// Juju releases the machine when `stop` succeeds. While the remaining units need this member, that hook must
/// fail.
pub(super) fn check_end_of_hook(w: &World, status: &Reason) -> Verdict {
    let is_lost = w.event == Event::Leaving(LeavingHook::Stop) && is_needed(w);
    demand(
        !is_lost || why_hook_fails(w, status).is_some(),
        "the hook succeeds and the machine goes, although the remaining units need its member",
    )
}

/// Without a confirmed quorum every member with data counts as needed, unless a quorum has said otherwise
/// before.
pub(super) fn is_needed(w: &World) -> bool {
    let serves = matches!(w.etcd.own_server, OwnServer::Answering(_));
    // While etcd is being replaced, its data may be in another place.
    let is_away =
        w.host.disk.data == Data::Empty && w.host.software.pending_upgrade.is_some() && !had_earlier_unit(w);
    let has_member = w.host.disk.data == Data::Present || is_away || serves;
    let is_strange = check_owner(w).is_err();
    let is_alone = w.peers.expected.is_some() && stayers(w).is_empty();
    if !has_member || is_strange || (w.event.is_leaving() && is_alone) {
        return false;
    }
    let Ok(members) = confirmed(w) else {
        let is_it = |noted| w.host.member.identity.is_none_or(|it| it.member == noted);
        let was_dispensable = w.host.member.dispensable.is_some_and(is_it);
        return w.own_status().is_some_and(|own| !own.learner) || !(w.event.is_leaving() && was_dispensable);
    };
    let own = members.iter().find(|member| is_own(w, member) && !member.learner);
    own.is_some_and(|own| {
        !works_while_down(w, members, own.id) || (w.event.is_leaving() && !enough_stay(w, members))
    })
}

/// The machine belonged to an earlier unit, and so does its unfinished work.
fn had_earlier_unit(w: &World) -> bool {
    w.host
        .disk
        .owner
        .as_ref()
        .is_some_and(|owner| owner.relation != w.peers.relation || !owner.is(&w.unit, &w.model))
}

/// Most of the remaining units are healthy voters that have not diverged, if any remain. Data that was set back, or that
/// fails the startup check, has nothing for them.
fn enough_stay(w: &World, members: &[Member]) -> bool {
    let all = stayers(w);
    let has_diverged =
        |one: &Member| matches!(&w.etcd.divergence, Some(Divergence::Odd(odd)) if odd.contains(&one.id));
    let votes = |unit: &&&UnitName| {
        let mut voters = members.iter().filter(|one| !one.learner && is_healthy(w, one.id));
        voters.any(|one| one.name == unit.member_name() && !has_diverged(one))
    };
    let cannot_start = w.own_status().is_none() && w.host.server.lifetime.failed_startup_check;
    all.is_empty() || is_set_back(w) || cannot_start || all.iter().filter(votes).count() * 2 > all.len()
}

/// The other units that remain; those that are visible, if the goal state is unknown.
fn stayers(w: &World) -> Vec<&UnitName> {
    let seen = || w.peers.units.keys().collect();
    let units: Vec<&UnitName> = w.peers.expected.as_ref().map_or_else(seen, |all| all.iter().collect());
    units.into_iter().filter(|unit| **unit != w.unit && !w.peers.leaving.contains(*unit)).collect()
}

/// Identified by its own server, by its published id, by name, or by address while it has no name yet.
pub(super) fn is_own(w: &World, member: &Member) -> bool {
    let recorded = w.own_status().map(|own| own.member).or(w.own_record().member);
    let is_here = w.addresses.peer.as_ref().is_some_and(|address| is_at(member, address));
    recorded == Some(member.id) || member.name == w.member_name() || (!member.is_started() && is_here)
}

fn is_at(member: &Member, address: &str) -> bool {
    member.peer_urls.iter().any(|url| url.starts_with(&format!("https://{address}:")))
}

fn is_healthy(w: &World, member: MemberId) -> bool {
    w.etcd.health.get(&member) == Some(&Health::Healthy)
}

fn working(w: &World, members: &[Member], without: MemberId) -> (usize, usize) {
    let others: Vec<_> = members.iter().filter(|one| !one.learner && one.id != without).collect();
    (others.iter().filter(|one| is_healthy(w, one.id)).count(), others.len())
}

/// Whether the remaining voters have a working quorum after its removal.
fn works_without(w: &World, members: &[Member], gone: MemberId) -> bool {
    let (healthy, others) = working(w, members, gone);
    others > 0 && healthy * 2 > others
}

/// Whether the other voters have a working quorum while it is down.
fn works_while_down(w: &World, members: &[Member], down: MemberId) -> bool {
    let (healthy, others) = working(w, members, down);
    // Members that etcd refuses to remove still count, but their machines go.
    let is_refused = w.event.is_leaving() && w.attempts.failed(StepKind::RemoveMember).is_some();
    let goes = |one: &&Member| w.peers.leaving.iter().any(|unit| unit.member_name() == one.name);
    let going: Vec<Member> = members.iter().filter(|one| is_refused && goes(one)).cloned().collect();
    (healthy - working(w, &going, down).0) * 2 > others + 1
}
