//! Asks every member that this unit's server remembers, and every unit that has published itself.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout;

use super::etcd::status_at;
use crate::etcd::{self, ClusterId, MemberStatus};
use crate::network;
use crate::world::{Heard, Peer, World};

/// A machine that is up accepts or refuses a connection at once.
const THERE: Duration = Duration::from_secs(3);

/// What they answer now.
pub async fn heard(world: &World) -> Heard {
    let tried = world.peers.visible().map(|(unit, peer)| async move { is_there(peer).await.then_some(unit) });
    let (answers, there) = tokio::join!(answers(world), join_all(tried));
    let database = world.host.disk.place.database();
    Heard {
        answers,
        there: there.into_iter().flatten().cloned().collect(),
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
        (name, answer.map_err(|error| format!("no answer from {url}: {error}")))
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

/// Whether its machine accepts or refuses a connection: whatever its server does, its data may be there.
async fn is_there(peer: &Peer) -> bool {
    let urls = peer.record.client_url.iter().chain(&peer.record.peer_url);
    let told = urls.filter_map(|url| url.split_once("://").map(|(_, place)| place.to_owned()));
    let bare = peer.record.address.iter().chain(&peer.ingress).map(|address| place_of(address));
    let tried = told.chain(bare).map(|place| async move {
        match timeout(THERE, network::connect(&place)).await {
            Ok(Ok(_)) => true,
            Ok(Err(error)) => error.kind() == ErrorKind::ConnectionRefused,
            Err(_) => false,
        }
    });
    join_all(tried).await.contains(&true)
}

/// The default address of etcd's peer listener.
fn place_of(address: &str) -> String {
    if address.contains(':') { format!("[{address}]:2380") } else { format!("{address}:2380") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::rig::worlds::{member, status};

    /// Otherwise it would count towards a quorum, and the recovery would be refused forever.
    #[test]
    fn another_clusters_server_does_not_answer_for_a_member() {
        let answer = status(&member(1, false));
        assert_eq!(of_cluster(answer.clone(), Some(answer.cluster)), Ok(answer.clone()));
        assert_eq!(of_cluster(answer.clone(), None), Ok(answer.clone()));
        let told = of_cluster(answer, Some(ClusterId(0xd2))).unwrap_err();
        assert_eq!(told, "cluster c1 has this address now");
    }

    #[tokio::test]
    async fn a_machine_is_there_whatever_its_server_does() {
        let mut peer = Peer::default();
        assert!(!is_there(&peer).await);
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        peer.record.client_url = Some(format!("https://{}", listener.local_addr().unwrap()));
        assert!(is_there(&peer).await, "its server does not answer");
        drop(listener);
        assert!(is_there(&peer).await, "its server is down");
    }
}
