//! Whose data a unit would use.

use etcd_charm_ports::paths;

use super::verdict::{Verdict, demand};
use crate::world::{Data, Inside, Owner, Reading, World};

/// The data belongs to this unit, and its storage is mounted.
pub(super) fn check_owner(w: &World) -> Verdict {
    if !is_on_storage(w) {
        let strangers = w.host.disk.owner.as_ref().is_some_and(|owner| !owner.is(&w.unit, &w.model));
        return demand(
            !strangers || w.host.disk.data == Data::Empty,
            "the machine holds another unit's data",
        );
    }
    let mounted = w.host.disk.volume.mounted.as_ref().ok_or("the storage is not mounted")?;
    let Reading::Known(Inside { owner, data }) = &mounted.inside else {
        return Err("the storage cannot be read".into());
    };
    // Before this record existed, etcd's configuration identified the data.
    let is_own = match owner {
        Some(owner) => is_named(w, owner),
        None => w.host.server.config.is_some(),
    };
    demand(is_own || *data == Data::Empty, "the storage holds another unit's data")
}

/// An earlier application may have had a unit with this name, but not this relation.
pub(super) fn is_named(w: &World, owner: &Owner) -> bool {
    let is_other = match (&owner.relation, &w.peers.relation) {
        (Some(recorded), Some(own)) => recorded != own,
        (None, _) | (_, None) => false,
    };
    owner.is(&w.unit, &w.model) && !is_other
}

pub(super) fn is_on_storage(w: &World) -> bool {
    w.host.disk.place.data == paths::STORAGE_DATA
}

/// Only the etcd of another unit is removed, and only if it has neither a server nor data.
pub(super) fn check_clearing(w: &World) -> Verdict {
    let earlier = w.host.disk.owner.as_ref().ok_or("no other unit has had this machine")?;
    let is_own = earlier.is(&w.unit, &w.model) && earlier.relation == w.peers.relation;
    demand(w.peers.relation.is_some() && !is_own, "this may be the unit's own etcd")?;
    demand(w.host.disk.data == Data::Empty && w.host.disk.root_data == Data::Empty, "there is data")?;
    demand(w.host.server.service.is_stopped() && w.own_status().is_none(), "its server runs")
}
