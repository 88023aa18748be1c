//! Which members an operator has paused. A unit knows that of itself from its machine, and of the others from their
//! databags.

use etcd_charm_ports::etcd::Member;
use etcd_charm_ports::juju::UnitName;

use super::{Peer, World};
use crate::remedy::{Advice, Remedy, advise};

impl World {
    /// Whether this unit is paused. An earlier unit's pause ends when this one claims the machine.
    pub fn is_paused(&self) -> bool {
        self.host.server.is_paused && !self.had_another_owner()
    }

    /// Why an action that may start this unit's server is refused.
    pub fn why_paused(&self) -> Option<String> {
        self.refusal_while_paused().map(|why| why.to_string())
    }

    /// The same, with its remedy.
    pub(crate) fn refusal_while_paused(&self) -> Option<Advice> {
        self.is_paused()
            .then(|| advise!("this unit is paused; resume it first: {}", self.end_of_pause(&self.unit)))
    }

    /// The command that starts the paused member of this unit or another.
    pub fn end_of_pause(&self, unit: &UnitName) -> Remedy {
        let machine = match self.peers.visible().find(|(other, _)| *other == unit) {
            Some((_, peer)) => peer.record.upgraded_machine.clone(),
            None => self.host.server.upgraded_machine.clone(),
        };
        machine.map_or_else(|| Remedy::Resume(unit.clone()), |machine| Remedy::CompleteUpgrade { machine })
    }

    /// The other units that are paused. A member that serves has been resumed, even if its databag does not say so yet.
    pub fn paused_peers(&self) -> impl Iterator<Item = (&UnitName, &Peer)> {
        self.peers.visible().filter(|(unit, peer)| {
            let serves = peer.record.member.is_some_and(|member| self.is_healthy(member));
            peer.record.is_paused && self.peers.may_exist(unit) && !serves
        })
    }

    /// Whether this member belongs to one of them.
    pub fn is_member_paused(&self, member: &Member) -> bool {
        self.paused_peers().any(|(unit, _)| unit.member_name() == member.name)
    }

    /// The first of them that the cluster may be counting on. A restore or a recovery leaves paused members behind.
    pub fn awaited_pause(&self) -> Option<&UnitName> {
        let members = self.last_known();
        let counts =
            |unit: &&UnitName| members.is_empty() || members.iter().any(|one| one.name == unit.member_name());
        self.paused_peers().map(|(unit, _)| unit).find(counts)
    }
}
