//! All data of the cluster is gone: a cluster was started, but no unit has its data. Invariant: a unit that
//! cannot be seen, read or reached may have it.
//!
//! So every unit that Juju lists must be visible and readable, and either never have been a member or say
//! that it has no data left (`member-data`) or only damaged data (`member-damage`).
//! Then a restore on the leader starts from nothing.

use etcd_charm_ports::juju::UnitName;

use crate::reason::{HealthReason, Reason};
use crate::remedy::Remedy;
use crate::world::{Membership, World};

/// Whether no unit has any data.
pub fn is_total(w: &World) -> bool {
    let was_started = w.peers.cluster.cluster.is_some() || w.peers.cluster.inherited;
    was_started && has_none(w) && who_may_have_data(w).is_none()
}

/// Published by a unit that was a member and has lost its data.
pub(crate) fn is_own(w: &World) -> bool {
    has_none(w) && w.own_record().was_member()
}

/// There is certainly no data here, and no quorum that could give this unit its data again.
fn has_none(w: &World) -> bool {
    w.host.has_no_data() && w.host.server.service.is_stopped() && w.members().is_none()
}

/// Another unit that may have data, and why.
pub fn who_may_have_data(w: &World) -> Option<(UnitName, &'static str)> {
    let Some(expected) = &w.peers.expected else {
        return Some((w.unit.clone(), "Juju does not report which units exist"));
    };
    let mut others = expected.iter().filter(|unit| **unit != w.unit);
    others.find_map(|unit| Some((unit.clone(), why_may_have_data(w, unit)?)))
}

/// Why this other unit may have data, if it may.
pub(crate) fn why_may_have_data(w: &World, unit: &UnitName) -> Option<&'static str> {
    match w.peers.units.get(unit) {
        None => Some("it has not joined the peer relation"),
        Some(peer) if peer.unread.is_some() => Some("its databag cannot be read"),
        Some(peer) if peer.record.lacks_usable_data() => None,
        // Juju shows what that unit has published only once it runs the next hook about it.
        Some(_) if w.peers.cluster.bootstrap_unit.as_ref() == Some(unit) => {
            Some("it has started the cluster")
        }
        Some(peer) if peer.record.was_member() => Some("it has reported that it is a member"),
        Some(_) => None,
    }
}

/// The status when all data is lost.
pub(crate) fn status(w: &World) -> Option<Reason> {
    if !is_total(w) || matches!(w.etcd.membership, Membership::Confirmed(_)) {
        return None;
    }
    let here = if w.leads() { "here" } else { "on the leader" };
    let (application, unit) = (w.unit.application().to_owned(), w.unit.clone());
    // Storage that a removed unit has left behind is not visible here.
    Some(HealthReason::AllDataLost { unit, application, here, remedy: Remedy::Restore.into() }.into())
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::juju::StatusKind;
    use etcd_charm_ports::paths;

    use super::*;
    use crate::decide::reports::publication::publication;
    use crate::decide::server::service::own_file;
    use crate::decide::{Next, next};
    use crate::relations::cluster::{ClusterRecord, UnitRecord};
    use crate::rig::worlds::*;
    use crate::step::Step;
    use crate::world::{Leadership, Peer, Place, Reading};

    /// The unit with the data is gone together with its machine; etcd/1 and etcd/2 had not joined yet.
    fn lost(own: u32) -> World {
        let mut w = ready(own);
        w.peers.cluster =
            ClusterRecord { cluster: Some(CLUSTER), token: Some("t".into()), ..ClusterRecord::default() };
        w.peers.expected = Some([1, 2].map(|number| format!("etcd/{number}").parse().unwrap()).into());
        let other: UnitName = format!("etcd/{}", 3 - own).parse().unwrap();
        w.peers.units.insert(other, Peer::default());
        w
    }

    #[test]
    fn a_total_loss_is_reported_with_its_remedy() {
        let mut w = lost(1);
        let told = done(next(&w));
        assert_eq!(told.kind, StatusKind::Blocked);
        let store_first = "All data of the cluster is lost: if there are backups, run the list-backups \
            action, then restore revision=latest on the leader;";
        assert!(told.message.starts_with(store_first), "{told}");
        assert!(told.message.ends_with("run the restore action on the leader"), "{told}");
        w.leadership = Leadership::Leader;
        assert!(done(next(&w)).message.contains("restore revision=latest here"));
        assert!(own_file(&w).is_some_and(|file| file.contains("initial-cluster-state: existing")));
    }

    #[test]
    fn an_unreachable_or_unreadable_unit_may_have_the_data() {
        let spoiled = |spoil: &dyn Fn(&mut World, UnitName)| {
            let mut w = lost(1);
            spoil(&mut w, "etcd/2".parse().unwrap());
            assert!(!done(next(&w)).message.starts_with("All data"), "{:?}", w.peers);
            is_total(&w)
        };
        assert!(!spoiled(&|w, other| drop(w.peers.units.remove(&other))));
        assert!(!spoiled(&|w, _| w.peers.expected = None));
        assert!(!spoiled(&|w, other| drop(w.peers.units.insert(other.clone(), peer_of(&other)))));
        assert!(!spoiled(&|w, other| {
            w.peers.units.insert(other, Peer { unread: Some("gone".into()), ..Peer::default() });
        }));
        assert!(!spoiled(&|w, other| w.peers.cluster.bootstrap_unit = Some(other)));
        assert!(
            !spoiled(&|w, _| w.host.disk.place = Place::whole(paths::STORAGE_DATA)),
            "its storage is not mounted"
        );
        assert!(!spoiled(&|w, _| w.host.disk.place = Place::whole("/srv/etcd")));
        assert!(!spoiled(&|w, _| w.host.software.snap = Reading::Unknown("no revision is in use".into())));
        assert!(is_total(&lost(1)));
    }

    /// That unit may have started one.
    #[test]
    fn no_cluster_is_started_while_a_units_databag_cannot_be_read() {
        let mut w = ready(1);
        w.leadership = Leadership::Leader;
        let bootstrap_unit = Some(w.unit.clone());
        w.peers.cluster =
            ClusterRecord { token: Some("t".into()), bootstrap_unit, ..ClusterRecord::default() };
        assert!(matches!(next(&w), Next::Do(Step::WriteConfig { .. })));
        let silent = Peer { unread: Some("permission denied".into()), ..Peer::default() };
        w.peers.units.insert("etcd/2".parse().unwrap(), silent);
        assert_eq!(done(next(&w)).message, "Joining: no member has published its address yet");
        w.peers.cluster = ClusterRecord::default();
        assert_eq!(publication(&w, "t").application, None, "no unit is named");
    }

    /// A power cut ended the hook in which etcd/1 began to vote, and etcd/0 never came back.
    #[test]
    fn a_voter_that_juju_has_never_heard_of_reports_its_member() {
        let mut w = settled(1, &three());
        w.host.member.identity =
            Some(etcd_charm_ports::etcd::Identity { member: member(1, false).id, cluster: CLUSTER });
        w.etcd.own_server = crate::world::OwnServer::Silent("it waits for its quorum".into());
        w.etcd.membership = Membership::Unconfirmed { cause: "no answer".into(), last_known: vec![] };
        let reported = |w: &World| {
            let mut all = publication(w, "t").unit.into_iter().flat_map(|(_, changes)| changes);
            all.find_map(|(key, value)| value.filter(|_| key == "member-id"))
        };
        assert_eq!(reported(&w), Some(member(1, false).id.to_string()));
        w.host.disk.owner.as_mut().unwrap().cluster = None;
        assert_eq!(reported(&w), None, "it was still joining");
    }

    /// The only unit was removed, which detached its storage, and then another one was added.
    #[test]
    fn data_on_detached_storage_is_not_lost() {
        let told = done(next(&lost(1))).message;
        assert!(told.contains("(see juju storage), juju attach-storage etcd/1 ID"), "{told}");
    }

    /// The whole site was lost, and all machines were created again.
    #[test]
    fn a_member_with_an_empty_disk_publishes_that() {
        let mut w = lost(1);
        let own = peer_of(&w.unit).record;
        let written = own.write(&UnitRecord::default()).into_iter();
        w.peers.own = written.filter_map(|(key, value)| Some((key, value?))).collect();
        let told = publication(&w, "t").unit.remove(0).1;
        assert_eq!(told["member-data"], Some("lost".to_owned()));
        let other: UnitName = "etcd/2".parse().unwrap();
        let mut peer = peer_of(&other);
        assert!(!is_total(&{
            w.peers.units.insert(other.clone(), peer.clone());
            w.clone()
        }));
        peer.record.is_data_lost = true;
        w.peers.units.insert(other, peer);
        w.etcd.membership = Membership::Unconfirmed { cause: "no answer".into(), last_known: vec![] };
        assert!(done(next(&w)).message.starts_with("All data of the cluster is lost"));
        w.etcd.membership = Membership::Confirmed(three());
        assert!(!is_total(&w), "a quorum can give it the data again");
    }
}
