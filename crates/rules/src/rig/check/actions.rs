//! What the actions that replace the data may do. Two invariants: no two histories acknowledge writes at the
//! same time, and a revision that a client has seen is never given to other data. One unit sees only a part of
//! either; `sequences` checks both on the whole model.

use std::collections::BTreeSet;

use etcd_charm_ports::etcd::{Hold, quota_bytes, read_config};
use etcd_charm_ports::juju::UnitName;

use super::advice::is_removed;
use super::verdict::{Verdict, confirmed, demand};
use crate::world::{Data, Heard, Leadership, Service, World};

fn enforce(w: &World, heard: &Heard, verdict: Verdict) {
    if let Err(fault) = verdict {
        panic!("{fault}\nheard: {heard:?}\nin: {w:?}");
    }
}

/// A restore begins to build a member with this configuration and revision, from a database of `bytes`.
pub(crate) fn enforce_restore(w: &World, heard: &Heard, bytes: u64, (config, revision): (&str, i64)) {
    let quota = quota_bytes(read_config(config).unwrap_or_default().quota_backend_bytes);
    let fits = demand(bytes < quota, "the restored cluster would accept no write");
    enforce(w, heard, fits.and(check_restore(w, heard, revision)));
}

/// It swaps the data; `minds_others`: it sets a fence, or warns that it cannot.
pub(crate) fn enforce_swap(w: &World, heard: &Heard, revision: i64, minds_others: bool) {
    let own = w.own_status().map(|own| own.member);
    let has_others = confirmed(w).is_ok_and(|members| members.iter().any(|member| Some(member.id) != own));
    let is_one = demand(minds_others || !has_others, "the old cluster goes on acknowledging writes");
    enforce(w, heard, is_one.and(check_restore(w, heard, revision)));
}

/// A recovery of the quorum begins.
pub(crate) fn enforce_recovery(
    w: &World,
    heard: &Heard,
    consent: (bool, &BTreeSet<UnitName>),
    revision: i64,
) {
    enforce(w, heard, check_recovery(w, heard, consent).and(check_revision(w, heard, revision)));
}

/// The recovered member is opened to clients.
pub(crate) fn enforce_opening(w: &World, heard: &Heard) {
    enforce(w, heard, demand(confirmed(w).is_err(), "a quorum of the others answers"));
}

fn check_restore(w: &World, heard: &Heard, revision: i64) -> Verdict {
    demand(w.leadership == Leadership::Leader && !w.event.is_leaving(), "this unit cannot tell the others")?;
    check_idle(w)?;
    let may_serve =
        w.peers.units.values().any(|peer| peer.record.member.is_some() && !peer.record.lacks_usable_data());
    let is_listed = |unit| w.peers.expected.as_ref().is_none_or(|all| all.contains(unit));
    let may_serve = may_serve && w.peers.units.keys().all(is_listed);
    demand(w.host.disk.data == Data::Present || !may_serve, "another unit may have the data")?;
    check_revision(w, heard, revision)
}

fn check_recovery(w: &World, heard: &Heard, (is_confirmed, without): (bool, &BTreeSet<UnitName>)) -> Verdict {
    demand(is_confirmed, "the operator has not agreed")?;
    check_idle(w)?;
    demand(w.host.disk.data == Data::Present && !is_replaced(w), "this unit has none of the cluster's data")?;
    demand(confirmed(w).is_err(), "a quorum answers")?;
    let others = w.peers.units.iter().filter(|(unit, _)| w.peers.may_exist(unit) && !without.contains(unit));
    let own = w.own_record();
    // After a restore, this unit's databag may still name the cluster that its data has replaced.
    let cluster = w.host.member.identity.map(|found| found.cluster).or(own.cluster);
    let same = others.filter(|(_, peer)| (peer.record.cluster, &peer.record.mark) == (cluster, &own.mark));
    let members = same.filter(|(_, peer)| peer.record.member.is_some() && !is_removed(w, peer));
    let up = members.filter(|(unit, _)| heard.there.contains(unit)).count() + 1;
    let is_latest = w.peers.cluster.mark.is_none() || w.peers.cluster.mark == own.mark;
    let voters = w.last_known().iter().filter(|member| !member.learner).count();
    let stored = w.host.member.roster.known().map_or(0, |roster| roster.voters.len());
    let voters = if voters > 0 { voters } else { stored.max(w.peers.all().count() + 1) };
    demand(up == 1 || up * 2 <= voters || !is_latest, "the units that are up can form a quorum")
}

fn check_idle(w: &World) -> Verdict {
    demand(!super::pauses::is_paused(w), "this member is paused")?;
    let host = &w.host;
    let is_idle = host.member.restore.is_none()
        && host.member.recovery.is_none()
        && host.software.pending_upgrade.is_none();
    demand(is_idle, "another operation is half done")
}

fn check_revision(w: &World, heard: &Heard, revision: i64) -> Verdict {
    let mut seen = heard.answers.values().flatten().chain(w.own_status()).map(|status| status.revision);
    demand(Some(revision) > w.peers.cluster.revision_ceiling, "a lost member may have served this revision")?;
    demand(
        revision > heard.revision && seen.all(|seen| revision > seen),
        "a client may have seen this revision",
    )
}

/// A fence stays while the member that it was set for may serve.
pub(super) fn check_lift(w: &World, number: u32) -> Verdict {
    confirmed(w)?;
    demand(w.host.member.restore.is_none(), "this unit's restore is under way")?;
    let is_gone = w.peers.expected.as_ref().is_some_and(|all| all.iter().all(|unit| unit.number() != number));
    demand(number == w.unit.number() || is_gone, "the restored member of that unit may serve")
}

/// A hold stays while a quorum of the old members may respond.
pub(super) fn check_lift_hold(w: &World) -> Verdict {
    let members = confirmed(w)?;
    demand(w.host.member.restore.is_none(), "this unit's restore can still be rolled back")?;
    let hold = w.etcd.alarms.known().and_then(|alarms| Hold::of(alarms)).ok_or("there is no hold")?;
    let may_respond = |unit: &UnitName| {
        if *unit == w.unit {
            return is_replaced(w) && w.host.server.service == Service::Running;
        }
        let has_joined = members.iter().any(|member| member.name == unit.member_name());
        w.peers.may_exist(unit) && !has_joined && !w.etcd.silent_old_members.contains(unit)
    };
    let responding = hold.awaited.iter().map(|number| w.unit.sibling(*number)).filter(may_respond);
    demand(responding.count() < hold.quorum.into(), "the old members may still serve linearizable reads")
}

/// The leader has published that a restore replaced the cluster of this unit's data.
pub(super) fn is_replaced(w: &World) -> bool {
    let own = w.own_status().map(|own| own.cluster).or(w.host.member.identity.map(|own| own.cluster));
    w.host.member.restore.is_none() && w.peers.cluster.replaced.iter().any(|old| Some(*old) == own)
}
