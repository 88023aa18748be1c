//! etcd's own users and roles. Invariant: while they lock this charm out, it does nothing that needs etcd's
//! permission, but still starts a server that is down.
//!
//! A rejected linearizable read proves a quorum as well as an answered one: etcd checks its quorum before
//! permissions.

use etcd_charm_ports::etcd::Permission;

use crate::decide::Next;
use crate::decide::advice::wording;
use crate::reason::{HealthReason, Reason};
use crate::remedy::Remedy;
use crate::world::{Data, OwnServer, World};

/// Every later rule needs permissions in etcd, except starting a member that has its data.
pub(crate) fn block_if_locked_out(w: &World) -> Option<Next> {
    let is_down = matches!((&w.etcd.own_server, &w.host.disk.data), (OwnServer::Down, Data::Present));
    if is_down { None } else { why_refused(w).map(Next::Done) }
}

/// Which user lacks permission, and the two commands that fix it.
pub fn why_refused(w: &World) -> Option<Reason> {
    if w.etcd.permission == Permission::Granted {
        return None;
    }
    let locked_out = Reason::from(HealthReason::LockedOut { user: user(w), remedy: remedy(w).into() });
    Some(locked_out.after(wording::sick_members(w)))
}

pub(super) fn remedy(w: &World) -> Remedy {
    Remedy::GrantRoot { user: user(w) }
}

/// If the name cannot be read, the operator has to fill it in.
fn user(w: &World) -> String {
    w.host.user().unwrap_or_else(|| "COMMON_NAME".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::next;
    use crate::rig::worlds::{done, member, settled, three};
    use crate::step::Step;
    use crate::world::{Health, RestartDue, Service};

    const TOLD: &str = "blocked etcd's users and roles are on, and the charm's user ";

    fn refused() -> World {
        let mut w = settled(0, &three());
        w.etcd.permission = Permission::Denied;
        w
    }

    #[test]
    fn a_locked_out_charm_says_so_and_changes_nothing() {
        let mut w = refused();
        assert!(done(next(&w)).to_string().starts_with(TOLD), "{:?}", next(&w));
        w.options.as_mut().unwrap().debug = true;
        w.host.server.restart_due = Some(RestartDue::default());
        assert!(done(next(&w)).to_string().starts_with(TOLD), "no restart: {:?}", next(&w));
        // Some versions do not even report their status.
        w.etcd.own_server = OwnServer::Silent("denied".into());
        assert!(done(next(&w)).to_string().starts_with(TOLD), "{:?}", next(&w));
        w.etcd.permission = Permission::Granted;
        assert!(!done(next(&w)).to_string().starts_with(TOLD));
    }

    #[test]
    fn an_unhealthy_member_is_reported_first() {
        let mut w = refused();
        w.etcd.health.insert(member(1, false).id, Health::Unhealthy("unreachable".into()));
        let told = done(next(&w)).to_string();
        let first = "blocked UnHealthy with 3 known peers: etcd/1 (10.0.0.2) unreachable; check that machine; if it is lost for good, run juju remove-unit --force etcd/1; etcd's users ";
        assert!(told.starts_with(first), "{told}");
    }

    #[test]
    fn a_server_that_is_down_is_started() {
        let mut w = refused();
        (w.etcd.own_server, w.host.server.service) = (OwnServer::Down, Service::Stopped);
        assert_eq!(next(&w), Next::Do(Step::StartService));
    }
}
