//! How observation, steps and actions reach the cluster: which servers are asked, and whose answers count.

mod lock;

use etcd_charm_ports::etcd::{self, Client, ClusterId, Credentials, Member};
use etcd_charm_rules::world::recoveries::followed;
use etcd_charm_rules::world::{Host, JujuFacts, Peer, World};
pub use lock::ClusterLock;

/// The servers that can be asked.
#[derive(Debug)]
pub struct Servers {
    /// Client URLs of this unit's own server, starting with its current address.
    pub own: Vec<String>,
    /// Client URLs of the others.
    pub others: Vec<String>,
    /// The cluster whose answers count; any, if `None`.
    pub cluster: Option<ClusterId>,
}

impl Servers {
    /// Only this unit's own server.
    pub fn local(host: &Host, cluster: Option<ClusterId>) -> Servers {
        Servers { own: own_endpoints(host), others: Vec::new(), cluster }
    }

    /// Before etcd has been asked: also the units that publish a member of the agreed cluster, unless it
    /// belongs to another recovery.
    pub fn published(juju: &JujuFacts, host: &Host) -> Servers {
        let (cluster, followed) = (juju.peers.agreed_cluster(host), followed(&juju.peers, host));
        let port = juju.options.as_ref().map_or(2379, |options| options.port);
        // Units of the Python charm publish only an address: no client URL, and no cluster.
        let url = |peer: &Peer| {
            let bare = peer.record.address.as_ref().map(|address| format!("https://{address}:{port}"));
            peer.record.client_url.clone().or(bare)
        };
        let counts = |peer: &&Peer| {
            peer.record.cluster.zip(cluster).is_none_or(|(theirs, agreed)| theirs == agreed)
                && followed.counts(&peer.record)
        };
        // If the known members have all left, their successors are among the other units.
        let successor = |peer: &Peer| {
            let address = peer.ingress.as_ref().filter(|_| juju.peers.knows_only_leavers())?;
            Some(etcd::url(address, port))
        };
        let urls = juju.peers.all().filter(counts).filter_map(|peer| url(peer).or_else(|| successor(peer)));
        let others = urls.collect();
        Servers { others, ..Servers::local(host, cluster) }
    }

    /// For changes: this unit's server if it votes, and the other healthy voters; if there are none, all
    /// that the units and the cluster publish. Members from before a recovery are left out: they have the same
    /// cluster id, and may have a quorum too.
    pub fn voters(world: &World) -> Servers {
        let (own, name) = (world.own_status().map(|status| status.member), world.member_name());
        let is_other = |member: &&Member| Some(member.id) != own && member.name != name;
        let followed = followed(&world.peers, &world.host);
        let current = world.peers.all().filter(|peer| followed.counts(&peer.record));
        let published = current.filter_map(|peer| peer.record.client_url.clone());
        let others = || world.members().unwrap_or_default().iter().filter(is_other);
        // A server that is not healthy may have been set back, and have a quorum of its own.
        let healthy = voter_urls(others().filter(|member| world.is_healthy(member.id)));
        Servers {
            own: if world.own_voter().is_some() { own_endpoints(&world.host) } else { Vec::new() },
            others: if healthy.is_empty() {
                published.chain(voter_urls(others())).collect()
            } else {
                healthy
            },
            cluster: world.cluster(),
        }
    }

    /// Without asking Juju: also the voters that this unit's server remembers.
    pub fn remembered(host: &Host, members: &[Member], cluster: Option<ClusterId>) -> Servers {
        Servers { others: voter_urls(members.iter()), ..Servers::local(host, cluster) }
    }

    /// This unit's server if it answers, even without a quorum.
    pub async fn own_server(&self, credentials: &Credentials) -> Result<Option<Client>, etcd::Error> {
        for url in &self.own {
            let client = Client::connect(url, credentials)?.of_cluster(self.cluster);
            if client.status().await.is_ok() {
                return Ok(Some(client));
            }
        }
        Ok(None)
    }

    /// This unit's server, if it confirms a quorum.
    pub async fn own_voter(&self, credentials: &Credentials) -> Result<Client, etcd::Error> {
        etcd::reach(&self.own, credentials, self.cluster).await
    }

    /// The first of the others that confirms a quorum.
    pub async fn other_voter(&self, credentials: &Credentials) -> Result<Client, etcd::Error> {
        etcd::reach(&self.others, credentials, self.cluster).await
    }

    /// The first of all servers that confirms a quorum.
    pub async fn any_voter(&self, credentials: &Credentials) -> Result<Client, etcd::Error> {
        etcd::reach(&[self.own.as_slice(), &self.others].concat(), credentials, self.cluster).await
    }
}

/// Where this unit's server answers, according to its configuration and, while a restart is due, to how it was started.
pub fn own_endpoints(host: &Host) -> Vec<String> {
    let urls = host.valid_config().map_or(&[][..], |config| &config.listen_client_urls);
    let named: Vec<_> = host.tls.certificates.iter().flat_map(|own| own.addresses.iter().copied()).collect();
    etcd::own_urls(urls, &named, host.server.restart_due.and_then(|due| due.answers_at))
}

fn voter_urls<'a>(members: impl Iterator<Item = &'a Member>) -> Vec<String> {
    members.filter(|member| !member.learner).flat_map(|member| member.client_urls.clone()).collect()
}

#[cfg(test)]
mod tests {
    use etcd_charm_rules::rig::worlds::{member, settled, three};
    use etcd_charm_rules::world::Membership;
    use etcd_charm_rules::world::RestartDue;

    use super::*;

    /// Another member may have the address by now, and would be taken for this unit's own server.
    #[test]
    fn a_server_that_waits_for_its_restart_is_asked_only_on_this_machine() {
        use etcd_charm_rules::rig::worlds::{settled, three};
        let mut host = settled(0, &three()).host;
        (host.server.config, host.server.restart_due) =
            (None, Some(RestartDue::parse("https://192.0.2.1:2379")));
        assert!(own_endpoints(&host).is_empty());
        host.server.restart_due = Some(RestartDue::parse("https://127.0.0.1:3379"));
        assert_eq!(own_endpoints(&host), ["https://127.0.0.1:3379"]);
    }

    #[test]
    fn no_change_goes_through_a_member_from_before_a_recovery() {
        let asks = |w: &World, number: u32| {
            Servers::voters(w).others.contains(&member(number, false).client_urls[0])
        };
        let mut w = settled(1, &three());
        w.etcd.membership = Membership::Unconfirmed { cause: "no answer".into(), last_known: vec![] };
        assert!(asks(&w, 0) && asks(&w, 2), "no quorum was ever recovered");
        w.peers.units.get_mut(&"etcd/0".parse().unwrap()).unwrap().record.mark =
            "1 etcd/0 65,66".parse().ok();
        assert!(asks(&w, 0) && !asks(&w, 2));
        w.etcd.membership = Membership::Confirmed(three());
        assert!(asks(&w, 2), "it has joined, and has not published that yet");
    }

    #[test]
    fn the_successors_of_departing_members_are_asked_before_they_have_published() {
        let asked = |w: &World| Servers::published(w, &w.host).others;
        let mut w = settled(2, &three());
        w.peers.units.get_mut(&"etcd/1".parse().unwrap()).unwrap().record = Default::default();
        assert_eq!(asked(&w), ["https://10.0.0.1:2379"]);
        w.peers.leaving.insert("etcd/0".parse().unwrap());
        assert_eq!(asked(&w), ["https://10.0.0.1:2379", "https://10.0.0.2:2379"]);
    }

    #[test]
    fn no_change_goes_through_a_member_that_follows_another_raft_leader() {
        let mut w = settled(1, &three());
        let apart = etcd_charm_rules::world::Health::Unhealthy("follows another raft leader".into());
        w.etcd.health.insert(member(0, false).id, apart);
        assert_eq!(Servers::voters(&w).others, member(2, false).client_urls);
    }
}
