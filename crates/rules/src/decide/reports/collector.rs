//! What the collector of COS on this machine is told. It is told whatever state etcd is in: a cluster without
//! a quorum needs its alerts most.

use crate::decide::advice::wording;
use crate::decide::server::metrics;
use crate::decide::services::monitor;
use crate::decide::services::monitoring::origin;
use crate::relations::Changes;
use crate::relations::cos_agent::{self, Watched};
use crate::world::World;

/// The changes to this unit's databag on `cos-agent`; `None` leaves what is there.
pub(super) fn wanted(w: &World) -> Option<Changes> {
    let url = metrics::url(w)?;
    let target = url.strip_prefix("http://")?;
    let charm_port = monitor::ports(w)?.local;
    let (origin, model_name) = (origin(w), &w.model_name);
    cos_agent::publish(Watched { origin, model_name, voters: voters(w), target, charm_port })
}

/// How many voters the alert rules expect. Members that are down count, or the loss of a member would silence the alert
/// about it. If no server answers, the units' records say who votes.
fn voters(w: &World) -> usize {
    let listed = wording::voters(w.last_known()).count();
    if listed > 0 {
        return listed;
    }
    let others = w.peers.all().filter(|peer| peer.record.was_member()).count();
    (others + usize::from(w.own_record().was_member())).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rig::worlds::{peer_of, settled, three};
    use crate::world::{ConfigFile, Leadership, Membership};

    fn config(w: &World) -> String {
        wanted(w).unwrap()["config"].clone().unwrap()
    }

    #[test]
    fn every_unit_says_the_same_with_or_without_a_quorum() {
        let healthy = config(&settled(0, &three()));
        assert!(healthy.contains("vector(3)") && healthy.contains("[\"127.0.0.1:2381\"]"), "{healthy}");
        let mut w = settled(2, &three());
        w.leadership = Leadership::Follower;
        assert_eq!(config(&w), healthy);
        w.etcd.membership = Membership::Unconfirmed { cause: "no quorum".into(), last_known: three() };
        assert_eq!(config(&w), healthy);
        w.etcd.membership = Membership::NobodyToAsk;
        let record = peer_of(&w.unit).record.write(&w.own_record()).into_iter();
        w.juju.peers.own = record.filter_map(|(key, value)| Some((key, value?))).collect();
        assert_eq!(config(&w), healthy);
    }

    #[test]
    fn a_learner_is_not_counted() {
        let mut members = three();
        members[2].learner = true;
        let told = config(&settled(0, &members));
        assert!(told.contains("vector(2)") && !told.contains("vector(3)"), "{told}");
    }

    #[test]
    fn the_target_is_where_the_server_listens() {
        let mut w = settled(0, &three());
        w.juju.options.as_mut().unwrap().port = 2381;
        w.host.server.config = Some(ConfigFile::new("listen-metrics-urls: http://127.0.0.1:2381\n"));
        assert!(config(&w).contains("[\"127.0.0.1:2381\"]"));
        w.host.server.config = None;
        assert!(config(&w).contains("[\"127.0.0.1:2382\"]"));
    }
}
