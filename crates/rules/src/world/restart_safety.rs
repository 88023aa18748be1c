//! Which members depend on this unit's server during a restart. Invariant: "unknown" never counts as "none".

use std::collections::BTreeSet;

use etcd_charm_ports::etcd::{AlarmKind, Member, MemberId, Version, host_of, port_of, url};
use etcd_charm_ports::juju::UnitName;

use super::history::is_superseded;
use super::links::ClosedPeerPort;
use super::naming::{called, name_and_address};
use super::{Membership, OwnServer, Peer, World, quorum, quota_restart};
use crate::event::Event;
use crate::relations::ca_trust::UnitTrust;

/// After this many seconds without a raft leader, no election is going on any more.
const ELECTED_S: u64 = 20;

/// Why the server is stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestartKind {
    /// The same server comes back on the same data.
    Plain,
    /// Its program or the location of its data changes.
    Change,
}

/// Who is affected by a restart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Dependents {
    /// There is no other voter, or none that this server could still help.
    Alone,
    /// Other members depend on this one.
    Others,
    /// Unknown, with the reason.
    Unknown(String),
}

/// Without a quorum only a plain restart is allowed: of the only member ever known, of one that does not
/// answer, or of one that has long been without a raft leader because the others cannot reach or trust it.
/// Restarting any other member that answers would silence it, and a recovery of the quorum needs to know
/// where its log ends.
pub fn dependents(w: &World, kind: RestartKind) -> Dependents {
    let cause = match &w.etcd.membership {
        Membership::Confirmed(members) if members.iter().filter(|member| !member.learner).count() <= 1 => {
            return Dependents::Alone;
        }
        Membership::Confirmed(_) => return Dependents::Others,
        Membership::NobodyToAsk => "no member can be reached",
        Membership::Unconfirmed { cause, .. } => cause,
    };
    let serves_nobody = match &w.etcd.own_server {
        OwnServer::Answering(status) => {
            status.raft_leader.is_none() && w.attempts.run_age_s >= ELECTED_S && is_cut_off(w, status.member)
        }
        OwnServer::Down | OwnServer::Silent(_) => true,
    };
    let knows_others = w.last_known().len() > 1 || w.peers.all().any(|peer| peer.record.member.is_some());
    if kind == RestartKind::Plain && (serves_nobody || !knows_others) {
        return Dependents::Alone;
    }
    Dependents::Unknown(format!("no quorum responds: {cause}"))
}

/// Whether this unit gives the others a chance to take the restart lock first. A raft leader that restarts last hands
/// over to a member that has already restarted, so a rolling restart needs only one election. An action restarts only its
/// own member, and the other kinds of restart have an order of their own.
pub fn lets_followers_go_first(w: &World, kind: RestartKind) -> bool {
    let is_raft_leader = w.own_status().is_some_and(|own| own.raft_leader == Some(own.member));
    let is_action = matches!(w.event, Event::Action(_));
    is_raft_leader && !is_action && kind == RestartKind::Plain && dependents(w, kind) == Dependents::Others
}

/// Whether a hook waits no longer for a quorum to restart in: it would only hold up `recover-quorum`. Two members
/// lose theirs with every restart.
pub fn has_waited_for_quorum(w: &World) -> bool {
    w.attempts.run_age_s >= ELECTED_S && w.last_known().len() > 2
}

/// The member that keeps this one from restarting now, and why: `etcd/2 (10.0.0.3) has not started`.
pub fn why_not_restart(w: &World) -> Option<String> {
    if w.etcd.divergence.is_some() {
        return Some("etcd cannot start while a member has diverged data".to_owned());
    }
    if must_load_ca(w) {
        return None;
    }
    let own = w.own_status()?.member;
    let mut others = w.members()?.iter().filter(|member| member.id != own);
    let unhealthy = others.find_map(|member| {
        let name = if member.is_started() { name_and_address(w, member) } else { called(w, member) };
        Some(format!("{name} {}", w.why_unhealthy(member.id)?))
    });
    // A cluster of two loses its quorum with every restart.
    let members = w.members()?;
    let can_spare_one = members.iter().filter(|member| !member.learner).count() > 2;
    let unlinked =
        || quorum::why_not_stop(own, members, &w.etcd.health, &w.etcd.links).filter(|_| can_spare_one);
    unhealthy.or_else(unlinked).or_else(|| why_no_reconnect(w)).or_else(|| {
        Some(format!("{} is rejoining, and a cluster of two voting members needs both", awaited_rejoin(w)?))
    })
}

/// Why this member could not connect to the others again after a stop.
pub fn why_no_reconnect(w: &World) -> Option<String> {
    let closed = w.closed_peer_ports();
    let ClosedPeerPort { member, port } = closed.first()?;
    Some(format!(
        "this member would be unable to reconnect, because port {port} of {} is blocked",
        name_and_address(w, member)
    ))
}

/// Like [`why_not_restart`], but allows a plain restart beside unhealthy members if that cannot stop any writes.
pub fn restart_blocker(w: &World, kind: RestartKind) -> Option<String> {
    let stops_no_writes = lags_behind_quorum(w) || quota_restart::is_urgent(w);
    if kind == RestartKind::Plain && w.etcd.divergence.is_none() && stops_no_writes {
        return None;
    }
    why_not_restart(w)
}

/// Whether a plain restart may go ahead although another member is paused, because it cannot stop any writes.
pub fn may_restart_beside_pause(w: &World) -> bool {
    lags_behind_quorum(w) || quota_restart::is_needed(w)
}

/// Whether this member lags, and the others commit writes without it. Two lagging members would otherwise wait for
/// each other.
fn lags_behind_quorum(w: &World) -> bool {
    let Some((own, members)) = w.own_status().zip(w.members()) else { return false };
    w.is_lagging(own.member)
        && quorum::why_not_stop(own.member, members, &w.etcd.health, &w.etcd.links).is_none()
}

/// The unit whose member is being replaced, if a restart costs the quorum until that unit votes again. A unit with
/// another CA or version is not awaited, since it may be unable to join before this member has restarted.
pub fn awaited_rejoin(w: &World) -> Option<&UnitName> {
    let own = w.own_voter()?;
    if w.members()?.iter().filter(|member| !member.learner).count() != 2 || has_stale_trust(w) {
        return None;
    }
    w.units_without_voter().filter(|unit| !w.peers.leaving.contains(unit)).find(|unit| {
        let Some(Peer { record, .. }) = w.peers.units.get(unit) else { return false };
        record.member.is_some()
            && !is_superseded(w, record)
            && record.version.as_ref().map(Version::minor_version) == Some(own.version.minor_version())
    })
}

/// Where a member that has moved may answer before it has published that: at the address in its peer URL, or
/// at the one that its unit gives.
pub fn new_client_urls(w: &World, member: &Member) -> BTreeSet<String> {
    let Some(old) = member.client_urls.first() else { return BTreeSet::new() };
    let units = w.peers.all().filter(|peer| peer.record.member == Some(member.id));
    let given = units.filter_map(|peer| peer.record.address.as_deref());
    let all = member.peer_urls.iter().map(|url| host_of(url)).chain(given);
    all.filter(|host| *host != host_of(old)).filter_map(|host| Some(url(host, port_of(old)?))).collect()
}

/// Whether this member is removed under the restart lock: its holder counts on every voter that serves. That
/// does not matter if no voter stays. Under a CORRUPT alarm etcd revokes no lease, so a lock would never end.
pub fn removal_needs_lock(w: &World, member: MemberId) -> bool {
    let voters = || w.members().unwrap_or_default().iter().filter(|one| !one.learner);
    let mut alarms = w.etcd.alarms.known().into_iter().flatten();
    (w.is_healthy(member) || w.is_lagging(member))
        && voters().any(|one| one.id == member)
        && voters().any(|one| one.id != member && !w.is_leaving(one))
        && !alarms.any(|alarm| alarm.kind == AlarmKind::Corrupt)
}

/// The other members look for it at an old address, or its server does not trust what its configuration says:
/// a restart fixes both.
fn is_cut_off(w: &World, own: MemberId) -> bool {
    let registered = w.last_known().iter().filter(|one| one.id == own).flat_map(|one| &one.peer_urls);
    let has_moved = registered.map(|url| host_of(url)).any(|host| !w.addresses.all.contains(host));
    has_moved || has_stale_trust(w)
}

fn has_stale_trust(w: &World) -> bool {
    let trusted = UnitTrust::read(&w.peers.own).trusted;
    trusted.is_some() && trusted.as_ref() != w.host.tls.certificates.as_ref().map(|own| &own.trusted)
}

/// The clients' certificate is about to expire, and this server has yet to load the CA of its successor. A restart
/// beside a member that is down may pause the cluster for seconds; waiting would lock all clients out.
fn must_load_ca(w: &World) -> bool {
    w.host.is_clients_last_chance(w.now_s) && w.host.server.restart_due.is_some() && has_stale_trust(w)
}

/// How long, in seconds, Juju's answer is recent enough to be compared with the lock: a unit added since
/// needs longer than this to become a member and restart.
const FRESH_S: u64 = 10;

/// Whether this name in a lock's key belongs to a unit that could hold it. A run that has lasted a while does
/// not know the newest units.
pub fn may_hold_lock(w: &World, name: &str) -> bool {
    let Some(unit) = name.parse::<UnitName>().ok().filter(|_| w.unit.has_sibling(name)) else {
        return false;
    };
    let is_known = |all: &BTreeSet<UnitName>| all.contains(&unit) || w.peers.units.contains_key(&unit);
    w.attempts.run_age_s >= FRESH_S || w.peers.expected.as_ref().is_none_or(is_known)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rig::worlds::{member, settled, status, three, unstarted};
    use crate::world::Health;

    #[test]
    fn a_restart_does_not_wait_long_for_a_lost_quorum() {
        let has_waited = |members: &[Member], run_age_s| {
            let mut w = unconfirmed(members);
            w.attempts.run_age_s = run_age_s;
            has_waited_for_quorum(&w)
        };
        assert!(has_waited(&three(), 20) && !has_waited(&three(), 19) && !has_waited(&three()[..2], 60));
    }

    fn unconfirmed(members: &[etcd_charm_ports::etcd::Member]) -> World {
        let mut w = settled(0, members);
        w.etcd.membership =
            Membership::Unconfirmed { cause: "timed out".into(), last_known: members.to_vec() };
        w
    }

    fn unknown() -> Dependents {
        Dependents::Unknown("no quorum responds: timed out".into())
    }

    #[test]
    fn only_an_existing_unit_can_hold_the_lock() {
        let mut w = settled(0, &three());
        for (name, may) in
            [("etcd/2", true), ("etcd/0", true), ("etcd/9", false), ("web/1", false), ("x", false)]
        {
            assert_eq!(may_hold_lock(&w, name), may, "{name}");
        }
        w.attempts.run_age_s = FRESH_S;
        assert!(may_hold_lock(&w, "etcd/9"), "it may have been added since");
        assert!(!may_hold_lock(&w, "web/1"));
        w.attempts.run_age_s = 0;
        w.peers.expected = None;
        assert!(may_hold_lock(&w, "etcd/9"), "the units are unknown");
    }

    /// Everybody looks healthy while such a member joins.
    #[test]
    fn a_member_that_holds_up_restarts_is_named_with_its_address() {
        let mut w = settled(0, &three());
        assert_eq!(why_not_restart(&w), None);
        let sick = member(2, false).id;
        w.etcd.health.insert(sick, Health::Unhealthy("unreachable".into()));
        assert_eq!(why_not_restart(&w).as_deref(), Some("etcd/2 (10.0.0.3) unreachable"));
        w.etcd.membership = Membership::Confirmed(vec![member(0, false), member(1, false), unstarted(2)]);
        w.etcd.health.insert(sick, Health::Unhealthy("has not started".into()));
        assert_eq!(why_not_restart(&w).as_deref(), Some("etcd/2 (10.0.0.3) has not started"));
    }

    #[test]
    fn a_member_that_has_moved_is_looked_for_at_its_new_addresses() {
        let (mut w, mut moved) = (settled(0, &three()), member(1, false));
        assert!(new_client_urls(&w, &moved).is_empty());
        moved.peer_urls = vec!["https://10.1.0.9:2380".into()];
        w.peers.units.get_mut(&"etcd/1".parse().unwrap()).unwrap().record.address = Some("10.2.0.9".into());
        let urls = Vec::from_iter(new_client_urls(&w, &moved));
        assert_eq!(urls, ["https://10.1.0.9:2379", "https://10.2.0.9:2379"]);
    }

    #[test]
    fn only_a_voter_that_others_count_on_is_removed_under_the_lock() {
        let third = member(2, false).id;
        let needs = |change: &dyn Fn(&mut World)| {
            let mut w = settled(0, &three());
            change(&mut w);
            removal_needs_lock(&w, third)
        };
        let alarm =
            |kind| crate::world::Reading::Known(vec![etcd_charm_ports::etcd::Alarm { member: None, kind }]);
        assert!(needs(&|_| {}));
        assert!(needs(&|w| w.etcd.alarms = alarm(AlarmKind::NoSpace)), "it may have been taken before");
        assert!(!needs(&|w| w.etcd.alarms = alarm(AlarmKind::Corrupt)));
        assert!(!needs(&|w| drop(w.etcd.health.insert(third, Health::Unhealthy("unreachable".into())))));
        assert!(!needs(&|w| w.peers.leaving = w.peers.expected.clone().unwrap()));
        let with_learner = Membership::Confirmed(vec![member(0, false), member(2, true)]);
        assert!(!needs(&|w| w.etcd.membership = with_learner.clone()));
    }

    #[test]
    fn only_a_raft_leader_in_a_hooks_plain_restart_lets_the_others_go_first() {
        let led_by = |leader, members: &[Member]| {
            let mut w = settled(0, members);
            let OwnServer::Answering(own) = &mut w.etcd.own_server else { panic!("the server is down") };
            own.raft_leader = Some(member(leader, false).id);
            w
        };
        let mut leader = led_by(0, &three());
        assert!(lets_followers_go_first(&leader, RestartKind::Plain));
        assert!(!lets_followers_go_first(&leader, RestartKind::Change));
        assert!(!lets_followers_go_first(&led_by(1, &three()), RestartKind::Plain));
        let only_voter = led_by(0, &[member(0, false), member(1, true)]);
        assert!(!lets_followers_go_first(&only_voter, RestartKind::Plain));
        leader.event = Event::Action("restart".into());
        assert!(!lets_followers_go_first(&leader, RestartKind::Plain));
    }

    #[test]
    fn with_a_quorum_the_voters_decide() {
        let with_learner = [member(0, false), member(1, true)];
        for (members, wanted) in [(three(), Dependents::Others), (with_learner.to_vec(), Dependents::Alone)] {
            let w = settled(0, &members);
            assert_eq!(dependents(&w, RestartKind::Plain), wanted);
            assert_eq!(dependents(&w, RestartKind::Change), wanted);
        }
    }

    #[test]
    fn without_a_quorum_nothing_changes_and_no_member_of_several_restarts() {
        let mut w = unconfirmed(&three());
        assert_eq!(dependents(&w, RestartKind::Plain), unknown(), "a raft leader that hangs");
        assert_eq!(dependents(&w, RestartKind::Change), unknown());
        w.peers.units.clear();
        assert_eq!(dependents(&w, RestartKind::Plain), unknown(), "its server remembers them");
        assert_eq!(dependents(&unconfirmed(&[member(0, false)]), RestartKind::Change), unknown());
        assert_eq!(dependents(&unconfirmed(&[member(0, false)]), RestartKind::Plain), Dependents::Alone);
    }

    #[test]
    fn a_server_without_a_raft_leader_restarts_only_if_that_helps() {
        let mut w = unconfirmed(&three());
        w.etcd.own_server = OwnServer::Answering(Box::new(etcd_charm_ports::etcd::MemberStatus {
            raft_leader: None,
            ..status(&member(0, false))
        }));
        assert_eq!(dependents(&w, RestartKind::Plain), unknown(), "an election may be going on");
        w.attempts.run_age_s = ELECTED_S;
        assert_eq!(dependents(&w, RestartKind::Plain), unknown(), "a restart would not help");
        let known = w.addresses.all.clone();
        w.addresses.all = ["10.0.0.9".to_owned()].into();
        assert_eq!(
            dependents(&w, RestartKind::Plain),
            Dependents::Alone,
            "the others cannot reach its old address"
        );
        w.addresses.all = known;
        let other = include_str!("../../../ports/src/tls/fixtures/ecdsa.crt");
        w.peers.own.insert("trusted-ca".into(), other.into());
        assert_eq!(
            dependents(&w, RestartKind::Plain),
            Dependents::Alone,
            "the others do not trust its certificate"
        );
        assert_eq!(dependents(&w, RestartKind::Change), unknown());
    }
}
