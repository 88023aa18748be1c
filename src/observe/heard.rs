//! Asks every member that this unit's server remembers, and every unit that has published itself.

use std::collections::BTreeMap;

use etcd_charm_ports::etcd::{self, ClusterId, MemberStatus};
use etcd_charm_rules::world::contact::Contact;
use etcd_charm_rules::world::{Heard, World};
use futures_util::future::join_all;

use super::RollCall;
use super::contacts::{Shown, contacts};
use super::etcd::status_at;

/// What they answer now.
pub async fn heard(world: &World) -> Heard {
    let (nothing, roll_call) = (Shown::default(), RollCall::default());
    let (answers, contacts) = tokio::join!(answers(world), contacts(world, &nothing, &roll_call));
    let units = world.peers.visible().map(|(unit, _)| unit.clone());
    let database = world.host.disk.place.database();
    Heard {
        answers,
        there: units
            .filter(|unit| contacts.get(&unit.member_name()).is_some_and(Contact::is_there))
            .collect(),
        revision: etcd::describe(&database).map_or(0, |contents| contents.revision),
    }
}

async fn answers(world: &World) -> BTreeMap<String, Result<MemberStatus, String>> {
    let listed = world.last_known().iter().filter(|member| member.is_started());
    let listed = listed.filter_map(|member| Some((member.name.clone(), member.client_urls.first()?.clone())));
    let told = world.peers.visible();
    let told = told.filter_map(|(unit, peer)| Some((unit.member_name(), peer.record.client_url.clone()?)));
    let mut endpoints: BTreeMap<String, String> = listed.chain(told).collect();
    endpoints.remove(&world.member_name());
    let cluster = world.cluster();
    let asked = endpoints.into_iter().map(|(name, url)| async move {
        let answer = status_at(&url, &world.host).await.and_then(|status| of_cluster(status, cluster));
        (name, answer.map_err(|error| format!("no response from {url}: {error}")))
    });
    join_all(asked).await.into_iter().collect()
}

/// A member's address may belong to somebody else by now.
fn of_cluster(status: MemberStatus, cluster: Option<ClusterId>) -> Result<MemberStatus, String> {
    if cluster.is_none_or(|cluster| cluster == status.cluster) {
        Ok(status)
    } else {
        Err(format!("cluster {} has this address now", status.cluster))
    }
}

#[cfg(test)]
mod tests {
    use etcd_charm_rules::rig::worlds::{member, status};

    use super::*;

    /// Otherwise it would count towards a quorum, and the recovery would be refused forever.
    #[test]
    fn another_clusters_server_does_not_answer_for_a_member() {
        let answer = status(&member(1, false));
        assert_eq!(of_cluster(answer.clone(), Some(answer.cluster)), Ok(answer.clone()));
        assert_eq!(of_cluster(answer.clone(), None), Ok(answer.clone()));
        let told = of_cluster(answer, Some(ClusterId(0xd2))).unwrap_err();
        assert_eq!(told, "cluster c1 has this address now");
    }
}
