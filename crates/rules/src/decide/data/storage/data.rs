//! Steps that move the data to or from the storage, or set it aside.

use crate::decide::Next;
use crate::decide::server::service;
use crate::step::Step;
use crate::world::{Place, SetAside, World};

pub(super) fn is_set_up(w: &World) -> bool {
    w.host.disk.volume.unit.is_some() || w.host.disk.volume.rules.is_some()
}

pub(super) fn aside(why: SetAside, directory: &'static str) -> Next {
    Next::Do(Step::MoveDataAside { why, place: Place::whole(directory) })
}

/// This member votes, in a cluster with a quorum.
pub(super) fn serves(w: &World) -> bool {
    w.own_voter().is_some() && w.members().is_some()
}

/// The server is stopped while the data is copied, under the cluster's restart lock.
pub(super) fn move_to(w: &World, to: &'static str) -> Option<Next> {
    let (settings, version) = service::settings_in(w, to).filter(|_| serves(w))?;
    let from = w.host.disk.place.clone();
    Some(Next::Do(Step::MoveData { from, to, settings: Box::new(settings), version }))
}
