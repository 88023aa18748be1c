//! A cluster that an operator has restored with etcd's own tools. Hooks leave it running and change nothing. The
//! actions `snapshot` and `restore` bring it back under the charm, which also raises its revision and gives the clients
//! their users.
//!
//! If the known cluster still has a quorum, two clusters serve, and only the operator can choose between their data.

use etcd_charm_ports::paths::{COMMON, DATA};

use crate::decide::data::ownership;
use crate::reason::DataReason;
use crate::world::World;

/// The status, if this unit's member was restored by hand.
pub fn status(w: &World) -> Option<DataReason> {
    let cluster = ownership::restored_by_hand(w)?;
    let service = w.host.service_name();
    let place = &w.host.disk.place;
    let first = if place.is_elsewhere() {
        format!(
            "stop etcd, rename {DATA}/member if it exists, move {}/member to {DATA}, set data-dir in {COMMON}/etcd.conf.yml to that directory, start etcd, ",
            place.data
        )
    } else if w.own_status().is_none() {
        format!("start etcd on the restored units (systemctl start {service}), ")
    } else {
        String::new()
    };
    let mut alternative = String::new();
    if w.members().is_some() {
        let (unit, data) = (&w.unit, &place.data);
        alternative = format!(
            "The other members still serve the previous data; to keep that data instead: juju exec --unit {unit} 'systemctl disable --now {service} && mv {data}/member {data}/member.earlier'. "
        );
    }
    Some(DataReason::RestoredByHand {
        cluster: cluster.to_string(),
        alternative,
        first,
        unit: w.unit.clone(),
    })
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::{ClusterId, Identity, MemberStatus};
    use etcd_charm_ports::paths::STORAGE_DATA;

    use super::*;
    use crate::decide::disasters::restore_plan::{self, Snapshot};
    use crate::decide::disasters::restoring;
    use crate::decide::{Next, next, steady};
    use crate::rig::worlds::{CLUSTER, done, member, settled, three};
    use crate::step::Step;
    use crate::world::{Data, Heard, Inside, Leadership, Membership, Mounted, OwnServer, Place, Reading};

    const MANUAL: ClusterId = ClusterId(0xf0);
    const RESTORED: ClusterId = ClusterId(0xf1);

    fn restored_by_hand() -> World {
        let mut w = settled(0, &three());
        let own = MemberStatus { cluster: MANUAL, ..w.own_status().unwrap().clone() };
        w.host.member.identity = Some(Identity { member: own.member, cluster: MANUAL });
        w.etcd.own_server = OwnServer::Answering(Box::new(own));
        w.etcd.membership = Membership::Unconfirmed { cause: "another cluster".into(), last_known: three() };
        w
    }

    #[test]
    fn the_data_is_given_up_only_beside_a_quorum_of_the_known_cluster() {
        let mut on_storage = restored_by_hand();
        let inside =
            Reading::Known(Inside { data: Data::Present, owner: on_storage.host.disk.owner.clone() });
        on_storage.host.disk.place = Place::whole(STORAGE_DATA);
        on_storage.host.disk.volume.mounted =
            Some(Mounted { number: (8, 16), source: "/dev/sdb".into(), inside });
        for mut w in [restored_by_hand(), on_storage] {
            let message = done(next(&w)).message;
            assert!(message.contains("juju run etcd/0 snapshot") && !message.contains("mv "), "{message}");
            w.etcd.membership = Membership::Confirmed(three());
            let message = done(next(&w)).message;
            assert!(message.contains("juju run etcd/0 snapshot") && message.contains("mv "), "{message}");
            assert_eq!(steady::voters(&w.host, &w.etcd, w.now_s), None);
        }
    }

    /// The same commands give the same cluster id, and a member of a replaced cluster is stopped at once.
    #[test]
    fn the_next_manual_restore_is_not_mistaken_for_a_replaced_cluster() {
        let mut w = restored_by_hand();
        w.leadership = Leadership::Leader;
        let plan = restore_plan::plan(&w, &Heard::default(), Snapshot { bytes: 1, revision: 1 }).unwrap();
        let swap = restore_plan::swap(&w, &Heard::default(), &plan, "member.1".into(), "t".into()).unwrap();
        w.host.member.restore = Some(swap.journal);
        assert_eq!(restoring::replaced(&w, RESTORED), [CLUSTER].into());
    }

    #[test]
    fn the_other_members_stop_once_the_leader_has_restored() {
        let mut w = restored_by_hand();
        w.peers.cluster.cluster = Some(RESTORED);
        w.peers.cluster.replaced = [CLUSTER].into();
        w.etcd.membership = Membership::Confirmed(vec![member(1, false)]);
        assert_eq!(next(&w), Next::Do(Step::StopService));
    }
}
