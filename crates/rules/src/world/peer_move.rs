//! The other members that have registered a new peer address.
//!
//! Existing connections outlive such a move, so a member stays healthy even if nobody can reach it at that address.

use etcd_charm_ports::etcd::{Member, PortAnswer, host_of};

use super::contact::Contact;
use super::{Peer, World};
use crate::relations::cluster::{PeerMove, UnitRecord};

/// A member that has changed its peer address since it joined.
#[derive(Debug)]
pub struct MovedMember<'a> {
    /// The member.
    pub member: &'a Member,
    /// The peer URL that it has registered.
    pub url: &'a String,
    /// Whether its server can listen there yet.
    pub state: PeerMove,
}

impl World {
    /// The other members that have moved, whether or not this unit has reached them since.
    pub(crate) fn moved_members(&self) -> impl Iterator<Item = MovedMember<'_>> {
        self.peers.existing().filter_map(|(unit, peer)| {
            let member = self.last_known().iter().find(|member| member.name == unit.member_name())?;
            let url = member.peer_urls.first()?;
            Some(MovedMember { member, url, state: self.move_of(&peer.record, url)? })
        })
    }

    /// The moved members that no hook of this unit has reached at their new addresses.
    pub(crate) fn unreached_members(&self) -> impl Iterator<Item = MovedMember<'_>> {
        let tried = self.own_record().tried_peer_urls;
        self.moved_members().filter(move |moved| tried.get(moved.url) != Some(&true))
    }

    /// Whether this member could stay at its old peer address, and others have moved to addresses that it has yet to reach.
    pub fn may_follow_move(&self) -> bool {
        self.host.server.restart_due.is_some()
            && self.has_working_old_address()
            && self.unreached_members().next().is_some()
    }

    /// Whether this member has to stay at its old peer address, because another's new one is closed or has not been
    /// tried. If that member has restarted since its move, it depends on new connections to this one.
    pub(crate) fn must_keep_old_address(&self) -> bool {
        let is_closed = |moved: MovedMember<'_>| {
            self.contact(&moved.member.name).is_none_or(Contact::is_peer_port_closed)
                && !self.is_about_to_listen(moved.member)
        };
        self.may_follow_move() && self.unreached_members().any(is_closed)
    }

    /// Whether this member is registered at an address that Juju no longer lists, but at which the others can reach it.
    fn has_working_old_address(&self) -> bool {
        let Some(url) = self.registered_peer_url() else { return false };
        if self.addresses.unlisted_peer.as_deref() != Some(host_of(&url)) {
            return false;
        }
        // A member that has moved behind a firewall must be able to move back.
        let is_reached = |peer: &Peer| peer.record.tried_peer_urls.get(&url) == Some(&true);
        self.own_record().peer_move.is_none() || self.peers.existing().all(|(_, peer)| is_reached(peer))
    }

    /// Whether this member's new address refuses connections only because its server has yet to restart.
    pub(crate) fn is_about_to_listen(&self, member: &Member) -> bool {
        let Some(contact) = self.contact(&member.name) else { return false };
        // A server that refuses at its previous address too has already restarted, although its hook has not ended.
        if contact.peer != PortAnswer::Refused || contact.previous_peer == Some(PortAnswer::Refused) {
            return false;
        }
        let awaits_restart =
            |moved: MovedMember<'_>| moved.member.id == member.id && moved.state == PeerMove::AwaitsRestart;
        self.unreached_members().any(awaits_restart)
    }

    fn move_of(&self, record: &UnitRecord, registered_url: &str) -> Option<PeerMove> {
        if !is_new_address(record, registered_url) {
            return record.peer_move;
        }
        // The hook that has registered the address publishes nothing until it ends, and it may be waiting for its turn
        // to restart. Units that move together would wait for each other.
        let binds_one_address = self.options.as_ref().is_ok_and(|options| !options.bind_to_all_interfaces);
        Some(if binds_one_address { PeerMove::AwaitsRestart } else { PeerMove::Listening })
    }
}

/// Whether the cluster knows a member at another address than the one that its unit has published.
pub(crate) fn is_new_address(record: &UnitRecord, registered_url: &str) -> bool {
    record.peer_url.as_deref().is_some_and(|published| host_of(published) != host_of(registered_url))
}
