//! Whether Juju derives the application's status from its units, or the leader sets it.
//!
//! Juju stops deriving the status for good once a leader has set it, as releases up to 0.9.0 do.
//!
//! Invariant: a status that may have been set is never left to freeze.

use crate::decide::members::leaving;
use crate::relations::Changes;
use crate::world::World;

/// The key in the application's peer databag.
const KEY: &str = "application-status";

#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display, strum::EnumString)]
#[strum(serialize_all = "kebab-case")]
enum Source {
    Derived,
    SetByLeader,
}

fn source(w: &World) -> Source {
    if let Some(recorded) = w.peers.application.get(KEY) {
        return recorded.parse().unwrap_or(Source::SetByLeader);
    }
    // The key is published no later than the cluster's record, so only an earlier release leaves a record without it.
    let agreed = &w.peers.cluster;
    if agreed.bootstrap_unit.is_some() || agreed.cluster.is_some() {
        return Source::SetByLeader;
    }
    Source::Derived
}

/// Whether this unit sets the application's status to its own. A leader that leaves while others stay does not.
pub fn is_set_here(w: &World) -> bool {
    let speaks_for_all = !w.event.is_leaving() || leaving::nobody_stays(w);
    w.leads() && speaks_for_all && source(w) == Source::SetByLeader
}

/// What the leader records for later leaders, which may be units that no earlier release has run on.
pub(super) fn record(w: &World) -> Changes {
    Changes::from([(KEY.to_owned(), Some(source(w).to_string()))])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rig::worlds::{first_hook, settled, three};
    use crate::world::Leadership;

    fn recorded(source: Option<&str>) -> World {
        let mut w = settled(0, &three());
        w.juju.leadership = Leadership::Leader;
        w.peers.application.remove(KEY);
        w.peers.application.extend(source.map(|source| (KEY.to_owned(), source.to_owned())));
        w
    }

    #[test]
    fn juju_derives_the_status_of_a_new_application() {
        assert_eq!(source(&first_hook(0)), Source::Derived);
        assert!(!is_set_here(&recorded(Some("derived"))));
    }

    #[test]
    fn the_leader_sets_the_status_once_an_earlier_release_may_have_done_so() {
        for mut w in [recorded(None), recorded(Some("set-by-leader")), recorded(Some("?"))] {
            assert!(is_set_here(&w));
            assert_eq!(record(&w)[KEY].as_deref(), Some("set-by-leader"));
            w.juju.leadership = Leadership::Follower;
            assert!(!is_set_here(&w));
        }
    }
}
