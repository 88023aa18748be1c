//! The other members that have registered a new peer address.
//!
//! Existing connections outlive such a move, so a member stays healthy even if nobody can reach it at that address.

use etcd_charm_ports::etcd::{Member, PortAnswer, host_of};

use super::World;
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
