//! What the ports of the other units and members answer. It mostly chooses the words of a status or a refusal, so a
//! hook finds it out once, at its end. Only an overdue change, a full database and a move to another space need it sooner.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use etcd_charm_ports::etcd::{Member, PortAnswer, host_of, port_of, url};

use super::peer_move::is_new_address;
use super::{JujuFacts, World};
use crate::step::StepKind;

/// Where to try a unit or a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    /// The URL of its client port.
    pub client: String,
    /// The URL of its peer port.
    pub peer: String,
    /// The peer URL to which it wants to move.
    pub next_peer: Option<String>,
    /// The peer URL that its unit still publishes, if the member has registered another address since.
    pub previous_peer: Option<String>,
    /// The URLs of both ports at the further addresses of its unit, which may have moved.
    pub elsewhere: BTreeSet<String>,
}

impl Target {
    /// The URLs that the cluster has for a member; `None` until it has started.
    pub fn of(member: &Member) -> Option<Target> {
        Some(Target {
            client: member.client_urls.first()?.clone(),
            peer: member.peer_urls.first()?.clone(),
            next_peer: None,
            previous_peer: None,
            elsewhere: BTreeSet::new(),
        })
    }
}

/// What it has answered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Contact {
    /// Where it was tried.
    pub target: Target,
    /// At its client port.
    pub client: PortAnswer,
    /// At its peer port.
    pub peer: PortAnswer,
    /// At the peer port to which it wants to move.
    pub next_peer: Option<PortAnswer>,
    /// At the peer address that it has just left.
    pub previous_peer: Option<PortAnswer>,
    /// Whether a further address has answered.
    pub answers_elsewhere: bool,
    /// Whether its peer port has answered at a further address.
    pub peer_answers_elsewhere: bool,
}

/// Why the connections to a member fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConnectionFault {
    /// Neither port responds.
    Silent,
    /// Both ports refuse connections.
    Refused,
    /// This port is closed, although the machine responds on the other.
    PortClosed(u16),
    /// One side does not accept the other's certificate.
    Tls,
}

impl Contact {
    /// The numbers of the client port and the peer port.
    pub fn ports(&self) -> [u16; 2] {
        [&self.target.client, &self.target.peer].map(|url| port_of(url).unwrap_or_default())
    }

    /// `None` if both ports accept connections.
    pub fn fault(&self) -> Option<ConnectionFault> {
        use PortAnswer::{HangsUp, Mute, Open, Refused, Rejects, Silent, Untrusted};
        let [client_port, peer_port] = self.ports();
        Some(match (self.client, self.peer) {
            (Open | Mute, Open | Mute) => return None,
            (Rejects | Untrusted(_) | HangsUp, _) | (_, Rejects | Untrusted(_) | HangsUp) => {
                ConnectionFault::Tls
            }
            (Refused, Refused) => ConnectionFault::Refused,
            (Silent, Silent) => ConnectionFault::Silent,
            (Silent, _) | (Refused, Open | Mute) => ConnectionFault::PortClosed(client_port),
            (_, Silent | Refused) => ConnectionFault::PortClosed(peer_port),
        })
    }

    /// Whether its machine accepts or refuses a connection: whatever its server does, its data may be there.
    pub fn is_there(&self) -> bool {
        self.client != PortAnswer::Silent || self.peer != PortAnswer::Silent || self.answers_elsewhere
    }

    /// Whether no port has responded, including those to or from which it moves.
    pub fn is_lost(&self) -> bool {
        let mut moving = self.next_peer.iter().chain(&self.previous_peer);
        !self.is_there() && moving.all(|answer| *answer == PortAnswer::Silent)
    }

    /// Whether no connection to its peer port can be opened.
    pub fn is_peer_port_closed(&self) -> bool {
        matches!(self.peer, PortAnswer::Silent | PortAnswer::Refused)
    }

    /// Whether its server runs, and closes this unit's connections to its peer port. etcd does that if a member's
    /// certificate lacks the address from which it connects. A server that is stopping closes its client port too.
    pub fn hangs_up_on_peers(&self) -> bool {
        self.peer == PortAnswer::HangsUp && matches!(self.client, PortAnswer::Open | PortAnswer::Mute)
    }

    /// Whether both ports have answered this.
    pub fn are_both(&self, answer: PortAnswer) -> bool {
        self.client == answer && self.peer == answer
    }
}

/// `port 2379: no answer, port 2380: open`. It follows the client port's address, so only another one is named.
impl fmt::Display for Contact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Contact { target, client, peer, .. } = self;
        let [client_port, peer_port] = self.ports();
        let peer_host = host_of(&target.peer);
        if peer_host != host_of(&target.client) {
            write!(f, "port {client_port}: {client}, port {peer_port} of {peer_host}: {peer}")
        } else if client == peer {
            write!(f, "ports {client_port} and {peer_port}: {client}")
        } else {
            write!(f, "port {client_port}: {client}, port {peer_port}: {peer}")
        }
    }
}

/// Every other unit and member whose address is known, by member name. The cluster's own URLs go before a unit's.
pub fn targets(w: &World) -> BTreeMap<String, Target> {
    targets_among(w, w.last_known())
}

/// The [`targets`] while the world is still being observed.
pub fn targets_among(w: &JujuFacts, members: &[Member]) -> BTreeMap<String, Target> {
    let client_port = w.options.as_ref().map_or(2379, |options| options.port);
    let peer_port = w.options.as_ref().map_or(2380, |options| options.management_port);
    let mut all = BTreeMap::new();
    for member in members {
        if let Some(target) = Target::of(member) {
            all.insert(member.name.clone(), target);
        }
    }
    for (unit, peer) in w.peers.visible() {
        let record = &peer.record;
        let published = record.client_url.iter().chain(&record.peer_url).map(|url| host_of(url));
        let hosts =
            Vec::from_iter(record.address.iter().chain(&peer.ingress).map(String::as_str).chain(published));
        let Some(host) = hosts.first() else { continue };
        let target = all.entry(unit.member_name()).or_insert_with(|| Target {
            client: record.client_url.clone().unwrap_or_else(|| url(host, client_port)),
            peer: record.peer_url.clone().unwrap_or_else(|| url(host, peer_port)),
            next_peer: None,
            previous_peer: None,
            elsewhere: BTreeSet::new(),
        });
        target.next_peer.clone_from(&record.next_peer_url);
        if is_new_address(record, &target.peer) {
            target.previous_peer.clone_from(&record.peer_url);
        }
        let tried = [host_of(&target.client), host_of(&target.peer)];
        let further = hosts.iter().filter(|host| !tried.contains(host));
        let ports = [&target.client, &target.peer].map(|url| port_of(url).unwrap_or_default());
        target.elsewhere = further.flat_map(|host| ports.map(|port| url(host, port))).collect();
    }
    all.remove(&w.unit.member_name());
    all
}

impl World {
    /// Whether the others' ports have to be tried: there is trouble to explain, or a member has a new peer port or
    /// address.
    pub fn needs_contacts(&self) -> bool {
        let awaits_successor = self.event.is_leaving()
            && self.units_without_voter().any(|unit| !self.peers.leaving.contains(unit));
        let is_restart_stuck = self.attempts.failed(StepKind::RestartService).is_some();
        !self.etcd.is_all_well() || is_restart_stuck || awaits_successor || self.is_peer_moving()
    }

    /// A full database grants no lock, so only its ports tell whether such a member is down or being worked on.
    pub fn is_full_with_unhealthy_member(&self) -> bool {
        self.etcd.full_database.is_some()
            && self.last_known().iter().any(|member| !self.is_healthy(member.id))
    }

    /// Whether another unit waits for this one to reach its new peer port, or has a new peer address that this one has
    /// yet to reach.
    pub fn is_peer_moving(&self) -> bool {
        self.peers.existing().any(|(_, peer)| peer.record.next_peer_url.is_some())
            || self.unreached_members().next().is_some()
    }

    /// What the unit or member with this member name has answered, if it was tried.
    pub fn contact(&self, name: &str) -> Option<&Contact> {
        self.etcd.contacts.known()?.get(name)
    }
}
