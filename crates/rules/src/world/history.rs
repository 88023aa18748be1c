//! Data that was set back to an earlier state, as by a hypervisor's snapshot. It has the same cluster id as the
//! real members' data, and if it is from a time when its member was the only voter, it is a quorum by itself.
//! Neither raft's term nor its index tells the two apart, since both go on counting. The databags do: they stay
//! in Juju, and name members that such data has never heard of.
//!
//! So absence is not removal. Another server's list that lacks this unit's published member, or a lone
//! voter's that lacks any, counts only once a unit has published the removal. A member that names another
//! raft leader than the quorum is unhealthy, and changes go through healthy members.

use std::collections::BTreeSet;

use etcd_charm_ports::etcd::{Member, MemberId, Roster};
use etcd_charm_ports::juju::UnitName;

use super::recoveries::followed;
use super::{Data, Host, JujuFacts, World};
use crate::relations::cluster::UnitRecord;
use crate::state::recovery::Recovery;

/// Whether this record is of a member from before a restore, or from before a recovery that this unit has followed.
pub fn is_superseded(w: &World, record: &UnitRecord) -> bool {
    let own_recovery = w.own_record().mark.map_or(0, |mark| mark.number);
    record.cluster.is_some_and(|theirs| w.peers.cluster.replaced.contains(&theirs))
        || record.mark.as_ref().map_or(0, |mark| mark.number) < own_recovery
}

/// The members that units have published for the current cluster, including this unit's. Each has voted. A
/// restore or a recovery explains why the others are missing from it.
fn published(juju: &JujuFacts, host: &Host) -> Vec<(UnitName, MemberId)> {
    let (cluster, followed) = (juju.peers.agreed_cluster(host), followed(&juju.peers, host));
    let own = UnitRecord::read(&juju.peers.own);
    let others = juju.peers.visible().map(|(unit, peer)| (unit, &peer.record));
    let counts =
        |record: &UnitRecord| cluster.is_some() && record.cluster == cluster && followed.counts(record);
    let others = others.filter(|(_, record)| !record.is_data_lost);
    let current = others.chain([(&juju.unit, &own)]).filter(|(_, record)| counts(record));
    current.filter_map(|(unit, record)| Some((unit.clone(), record.member?))).collect()
}

/// What the databags say that this unit's data is too old to know. It takes no answer from any server.
pub fn why_set_back(juju: &JujuFacts, host: &Host) -> Option<String> {
    let is_changing =
        host.member.restore.is_some() || host.member.recovery.as_ref().is_some_and(Recovery::is_half_done);
    let found = host.member.identity.filter(|_| host.disk.data == Data::Present && !is_changing)?;
    let own = UnitRecord::read(&juju.peers.own);
    let (member, cluster) = own.member.zip(own.cluster)?;
    if found.cluster != cluster {
        // Otherwise it has joined a restored cluster, and has not published that yet.
        let is_current = juju.peers.cluster.cluster == Some(cluster);
        // Data of a cluster that this unit has never known may come from a restore by hand.
        let was_own = host.disk.owner.as_ref().is_some_and(|owner| owner.cluster == Some(found.cluster));
        let is_earlier = was_own || juju.peers.cluster.replaced.contains(&found.cluster);
        return (is_current && is_earlier).then(|| "it is from before a restore".to_owned());
    }
    // The members of a cluster that has replaced this one say nothing about the age of its data.
    juju.peers.agreed_cluster(host).filter(|agreed| *agreed == cluster)?;
    let published = published(juju, host);
    // Without other members it is the last copy, however old.
    published.iter().find(|(unit, _)| *unit != juju.unit)?;
    if found.member != member && own.mark.is_some_and(|one| one.replaces.contains(&found.member)) {
        return Some("it is from before a recovery of the quorum".to_owned());
    }
    // A member of several may just have missed an addition, and raft will tell it.
    let is_lone = |roster: &&Roster| match roster.voters.len() {
        // Its database has not recorded the promotion that its databag shows.
        0 => found.member == member && roster.known.contains(&member),
        _ => roster.voters == [found.member].into(),
    };
    let roster = host.member.roster.known().filter(is_lone)?;
    let (unit, _) = published.iter().find(|(_, id)| !roster.known.contains(id))?;
    Some(format!("it is from before {unit} joined"))
}

/// Why the members that another unit's server has confirmed do not count: they lack a published voter, and no
/// unit has published that it was removed. That server may have been set back.
pub fn why_doubted(juju: &JujuFacts, host: &Host, members: &[Member]) -> Option<String> {
    let voters: Vec<&Member> = members.iter().filter(|member| !member.learner).collect();
    let leaves = |member: &&Member| juju.peers.leaving.iter().any(|unit| unit.member_name() == member.name);
    let is_lone = voters.len() == 1;
    let any_stays = juju.peers.expected.iter().flatten().any(|unit| !juju.peers.leaving.contains(unit));
    let all_leave = voters.iter().all(leaves) && !any_stays;
    let matters = |unit: &UnitName, id: MemberId| {
        // Departing units remove their members all the time, and publish no removals. Beside a lone voter they
        // still count while any unit stays, because one of them may have later data than that voter.
        if juju.peers.leaving.contains(unit) && (!is_lone || all_leave) {
            return false;
        }
        if *unit != juju.unit {
            return is_lone && !juju.event.is_leaving();
        }
        host.disk.data != Data::Empty
            && host.member.identity.is_none_or(|own| own.member == id)
            && host.member.dispensable != Some(id)
    };
    let is_removed = |id: &MemberId| juju.peers.all().any(|peer| peer.record.removed.contains(id));
    let mut missing =
        published(juju, host).into_iter().filter(|(_, id)| voters.iter().all(|one| one.id != *id));
    let (unit, _) = missing.find(|(unit, id)| matters(unit, *id) && !is_removed(id))?;
    Some(format!("its member list lacks {unit}, whose removal no unit has confirmed"))
}

/// The published members that this unit's cluster has removed, as far as others may doubt that. `None` unless
/// a quorum and this unit's database agree on it.
pub fn removed(w: &World) -> Option<BTreeSet<MemberId>> {
    let (members, roster) = (w.members()?, w.host.member.roster.known()?);
    let is_lone = members.iter().filter(|member| !member.learner).count() == 1;
    // A unit that was set back waits for this too, although it says that its data is lost.
    let lost = w.peers.visible().filter(|(_, peer)| peer.record.is_data_lost);
    let lost = lost.filter_map(|(unit, peer)| Some((unit.clone(), peer.record.member?)));
    let asked = published(w, &w.host).into_iter().chain(lost);
    let asked = asked.filter(|(unit, _)| *unit != w.unit && (is_lone || !w.peers.leaving.contains(unit)));
    let gone = asked.map(|(_, id)| id).filter(|id| members.iter().all(|member| member.id != *id));
    Some(gone.filter(|id| roster.known.contains(id)).collect())
}
