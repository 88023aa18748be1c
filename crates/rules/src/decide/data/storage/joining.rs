//! Room for a member that joins. It receives the whole database, perhaps beside the data that was set aside
//! for it.

use crate::decide::Next;
use crate::reason::DataReason;
use crate::world::{World, room};

/// A learner that runs out of space would keep the others from joining.
pub(crate) fn why_no_room_to_join(w: &World) -> Option<Next> {
    let needed = room::for_member(w.etcd.largest_database_bytes.unwrap_or(0), 0);
    let shortage = room::shortage(&w.host.disk.place.data, needed, *w.host.disk.room.free.known()?)?;
    Some(Next::done(DataReason::NoRoomToJoin { shortage }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::next;
    use crate::rig::worlds::{done, free, settled, three};
    use crate::step::Step;
    use crate::world::{Data, Membership, OwnServer, Place, Reading, Service};

    /// Its member was removed, and its data has been set aside.
    fn removed() -> World {
        let mut w = settled(2, &three());
        w.etcd.membership = Membership::Confirmed(three()[..2].to_vec());
        (w.etcd.own_server, w.host.server.service, w.host.disk.data) =
            (OwnServer::Down, Service::Stopped, Data::Empty);
        w
    }

    fn joins(w: &World) -> bool {
        matches!(next(w), Next::Do(Step::AddLearner { .. }))
    }

    #[test]
    fn a_unit_joins_only_with_room_for_the_database() {
        let mut w = removed();
        w.host.disk.room.free = free(1 << 30);
        assert!(joins(&w));
        w.etcd.largest_database_bytes = Some(1 << 30);
        let told = "blocked No room to join the cluster: 1458 MiB are needed in /var/snap/etcd/current, but only \
            1024 MiB are free; free some space, or run the remove-old-data action";
        assert_eq!(done(next(&w)).to_string(), told);
    }

    #[test]
    fn a_removed_member_joins_again_in_the_operators_directory_if_that_exists() {
        let mut w = removed();
        w.host.disk.place = Place::whole("/srv/etcd");
        assert!(joins(&w));
        w.host.disk.room.free = Reading::Unknown("no such directory".into());
        assert!(done(next(&w)).message.contains("but nothing is there"));
    }
}
