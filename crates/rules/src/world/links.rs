//! The raft connections between the members, as their metrics report them. Invariant: a link that neither of its ends
//! has reported on is neither broken nor known to work.
//!
//! A member stops only if the others keep a quorum among themselves, and only if it can open new connections to their
//! peer ports. The exceptions are an address that a machine has lost, and a new address at which a member will listen
//! only after its own restart. If the metrics cannot be read, the members' health alone stands for their links.

use std::collections::{BTreeMap, BTreeSet};

use etcd_charm_ports::etcd::{Member, MemberId, PortAnswer, host_of, port_of};

use super::World;
use super::contact::Contact;
use crate::event::Event;

/// The active peers of each member whose metrics were read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Links(pub BTreeMap<MemberId, BTreeSet<MemberId>>);

impl Links {
    /// One active end is enough for a link to work: after a failed snapshot transfer, etcd marks a peer as inactive
    /// although its streams stay open.
    pub fn is_broken(&self, one: MemberId, other: MemberId) -> bool {
        let reports = [self.report(one, other), self.report(other, one)];
        one != other && reports.contains(&Some(false)) && !reports.contains(&Some(true))
    }

    /// Whether any member has a connection to this one.
    pub fn is_connected(&self, member: MemberId) -> bool {
        self.0.values().any(|peers| peers.contains(&member))
    }

    /// How many of these members `leader` could replicate to, including itself if it is one of them.
    pub fn reach(&self, leader: MemberId, members: &[&Member]) -> usize {
        members.iter().filter(|member| !self.is_broken(leader, member.id)).count()
    }

    /// The broken links between these members, in order of their names.
    pub fn broken_among<'a>(&self, members: &[&'a Member]) -> Vec<[&'a Member; 2]> {
        let pairs = members.iter().flat_map(|one| members.iter().map(move |other| [*one, *other]));
        let mut broken = Vec::from_iter(
            pairs.filter(|[one, other]| one.name < other.name && self.is_broken(one.id, other.id)),
        );
        broken.sort_by_key(|pair| pair.map(|member| &member.name));
        broken
    }

    fn report(&self, from: MemberId, to: MemberId) -> Option<bool> {
        Some(self.0.get(&from)?.contains(&to))
    }
}

/// A member that serves clients, but accepts no new connection from this unit on its peer port.
#[derive(Debug)]
pub struct ClosedPeerPort<'a> {
    /// The member.
    pub member: &'a Member,
    /// The number of its peer port.
    pub port: u16,
}

impl World {
    /// Whether a rule may give up this member or its raft leadership. Restarts and pauses read the links themselves.
    pub fn needs_links(&self) -> bool {
        self.event.is_leaving()
            || matches!(self.event, Event::Detaching(_))
            || self.etcd.divergence.is_some()
            || self.host.disk.deleted.is_some()
    }

    /// A stateful firewall lets the existing connections live, so such a member stays healthy until a restart.
    pub fn closed_peer_ports(&self) -> Vec<ClosedPeerPort<'_>> {
        let voters = self.members().unwrap_or_default().iter().filter(|member| !member.learner);
        let closed = voters.filter(|member| self.is_healthy(member.id)).filter_map(|member| {
            let contact = self.contact(&member.name)?;
            let is_closed = contact.is_peer_port_closed() && !self.is_about_to_listen(member);
            // A member that has a new address may need the others to restart before it can register that address.
            let has_moved = contact.client != PortAnswer::Open || self.has_lost_peer_address(member, contact);
            (is_closed && !has_moved)
                .then_some(ClosedPeerPort { member, port: port_of(&contact.target.peer)? })
        });
        closed.collect()
    }

    /// Whether the machine of a member whose client port is open seems to have lost its registered peer address.
    fn has_lost_peer_address(&self, member: &Member, contact: &Contact) -> bool {
        // A machine that refuses a connection at an address, or serves clients there, still has that address.
        if contact.peer != PortAnswer::Silent
            || host_of(&contact.target.peer) == host_of(&contact.target.client)
        {
            return false;
        }
        // An address that the member has just registered is silent because of a firewall or a missing route.
        let is_new = self.unreached_members().any(|moved| moved.member.id == member.id);
        // A firewall that drops the peer port still lets the client port answer at every address.
        contact.peer_answers_elsewhere && !is_new
    }
}
