//! This unit among the cluster's members.

use etcd_charm_ports::etcd::{ClusterId, Member, MemberId};
use etcd_charm_ports::juju::UnitName;

use super::{Health, Peer, World};

impl World {
    /// The other units that Juju lists, and for which no quorum has confirmed a voter.
    pub fn units_without_voter(&self) -> impl Iterator<Item = &UnitName> {
        let members = self.members().unwrap_or_default();
        let others = self.peers.expected.iter().flatten().filter(|unit| **unit != self.unit);
        others.filter(move |unit| !members.iter().any(|it| !it.learner && it.name == unit.member_name()))
    }

    /// The units whose turn comes before this one's: those with a lower number that are not leaving.
    pub fn staying_before(&self) -> impl Iterator<Item = (&UnitName, &Peer)> {
        let staying = self.peers.units.iter().filter(|(unit, _)| !self.peers.leaving.contains(*unit));
        staying.filter(|(unit, _)| unit.number() < self.unit.number())
    }

    /// This unit's member. One that has not started has no name yet and is identified by its address, on any
    /// port, since the option may have changed after it was added. An address alone does not identify a
    /// started member: it may have changed hands.
    pub fn own_entry<'a>(&self, members: &'a [Member]) -> Option<&'a Member> {
        let recorded = self.own_status().map(|status| status.member).or_else(|| self.own_record().member);
        let name = self.member_name();
        members.iter().find(|member| {
            recorded == Some(member.id)
                || member.name == name
                || (!member.is_started() && self.is_here(member))
        })
    }

    /// Whether a quorum lists no member that could be this unit's, by id, peer URL or name.
    pub(crate) fn is_unlisted(&self) -> bool {
        self.members().is_some_and(|members| self.own_entry(members).is_none())
    }

    /// The cluster of the data on this unit, according to its server or, if that does not answer, to its log.
    pub fn own_cluster(&self) -> Option<ClusterId> {
        let of_log = self.host.member.identity.map(|identity| identity.cluster);
        self.own_status().map(|status| status.cluster).or(of_log)
    }

    /// The cluster has this member at this unit's address.
    pub fn is_here(&self, member: &Member) -> bool {
        self.addresses.peer.as_deref().is_some_and(|address| member.is_at(address))
    }

    /// This unit's peer URL, as listed by a quorum.
    pub fn registered_peer_url(&self) -> Option<String> {
        self.own_entry(self.members()?)?.peer_urls.first().cloned()
    }

    /// This unit's peer URL in the last known list of members, which needs no quorum.
    pub fn last_known_peer_url(&self) -> Option<String> {
        self.own_entry(self.last_known())?.peer_urls.first().cloned()
    }

    /// This member serves, when asked directly.
    pub fn is_healthy(&self, member: MemberId) -> bool {
        self.etcd.health.get(&member) == Some(&Health::Healthy)
    }

    /// Why it does not.
    pub fn why_unhealthy(&self, member: MemberId) -> Option<&str> {
        self.etcd.health.get(&member)?.problem()
    }

    /// Whether this member responds, but does not keep up with the others.
    pub fn is_lagging(&self, member: MemberId) -> bool {
        self.etcd.health.get(&member) == Some(&Health::Lagging)
    }

    /// The healthy voters that are best suited to take over raft leadership from `leader`. A departing or diverged
    /// member, or one with a broken link, is included only if there is no better one.
    pub fn leader_candidates(&self, leader: MemberId) -> Vec<&Member> {
        let is_able = |member: &&Member| member.id != leader && !member.learner && self.is_healthy(member.id);
        let able = self.members().unwrap_or_default().iter().filter(is_able);
        let followers = Vec::from_iter(able.clone());
        let unreached = |member: &Member| followers.len() - self.etcd.links.reach(member.id, &followers);
        let drawbacks =
            |member: &Member| (self.is_diverged(member.id), unreached(member), self.is_leaving(member));
        let fewest = able.clone().map(drawbacks).min();
        able.filter(|member| Some(drawbacks(member)) == fewest).collect()
    }

    /// The members that may take over raft leadership before this unit's member stops, if it leads.
    pub fn leadership_successors(&self) -> Vec<MemberId> {
        let Some(own) = self.own_status().filter(|own| own.can_hand_over()) else { return Vec::new() };
        self.leader_candidates(own.member).iter().map(|member| member.id).collect()
    }

    /// This member's unit is being removed.
    pub fn is_leaving(&self, member: &Member) -> bool {
        self.peers.leaving.iter().any(|unit| unit.member_name() == member.name)
    }
}
