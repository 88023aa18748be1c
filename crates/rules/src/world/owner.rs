//! Whether the owner that is recorded on this machine is this unit.

use super::{Owner, World};

impl World {
    /// The record on the machine's own disk, if it is this unit's.
    pub fn own_claim(&self) -> Option<&Owner> {
        self.host.disk.owner.as_ref().filter(|owner| self.is_mine(owner))
    }

    /// Juju never gives the same peer relation to another application, even one with the same name. Juju 3.4
    /// hides it from the last unit of an application that is being removed, and then only the names count.
    pub fn is_mine(&self, owner: &Owner) -> bool {
        let is_same = self.peers.relation.is_none() || owner.relation == self.peers.relation;
        is_same && owner.is(&self.unit, &self.model)
    }

    /// The machine belonged to another unit, and so do the marks of operations that it left unfinished.
    pub fn had_another_owner(&self) -> bool {
        self.host.disk.owner.is_some() && self.own_claim().is_none()
    }
}
