//! How `client_authority=auto` takes a cluster that accepts the server CA's clients to `own`. The charm cannot know who
//! those clients are, so it gives two notices. After the first, related applications get certificates from the client
//! CA, and both kinds work. After the second, the client port drops the server CA.
//!
//! Invariant: a notice is over only when a majority of the units has counted its days, each by its own clock. All times
//! are Unix time, in seconds.
//!
//! Each notice lasts 14 days. The server CA is never dropped during another change of CAs.

use std::collections::{BTreeMap, BTreeSet};

use etcd_charm_ports::times;

use super::{grants, handed, trust};
use crate::decide::trust::certificates::{ca_rotation, server_ca_progress};
use crate::reason::Warning;
use crate::relations::access::AccessList;
use crate::relations::port_trust::{Anchor, Notice, Trust, UnitPortTrust};
use crate::world::World;

/// The length of each notice.
const NOTICE_S: u64 = 14 * 86_400;

/// When this unit began the notices that it is giving; empty if it gives none. Invalid options change nothing.
pub(super) fn own_starts_s(w: &World, access: &AccessList) -> BTreeMap<Notice, u64> {
    let port_trust = &w.host.tls.port_trust;
    let is_open = port_trust.files_are_used() && port_trust.admits(&Anchor::ServerCaForClients);
    if access.has_own_clients || !is_open || w.is_outdated() {
        return BTreeMap::new();
    }
    let recorded = UnitPortTrust::read(&w.peers.own).notice_starts_s;
    let Ok(options) = &w.options else { return recorded };
    if options.access.is_own.is_some() {
        return BTreeMap::new();
    }
    // A start in the future comes from a clock that has been corrected since.
    let start_s = |notice| recorded.get(&notice).map_or(w.now_s, |start_s| w.now_s.min(*start_s));
    let notices = [Notice::Switch].into_iter().chain(access.is_migrating.then_some(Notice::Drop));
    notices.map(|notice| (notice, start_s(notice))).collect()
}

/// The notices with these starts that are over by this unit's clock.
pub(super) fn notices_over(w: &World, starts_s: &BTreeMap<Notice, u64>) -> BTreeSet<Notice> {
    let over = starts_s.iter().filter(|(_, start_s)| start_s.saturating_add(NOTICE_S) <= w.now_s);
    over.map(|(notice, _)| *notice).collect()
}

/// The notice that the cluster is giving, if it gives one.
fn current_notice(access: &AccessList) -> Notice {
    if access.is_migrating { Notice::Drop } else { Notice::Switch }
}

fn majority(w: &World) -> usize {
    let expected = w.peers.expected.as_ref().map_or(0, BTreeSet::len);
    expected.max(w.peers.existing().count() + 1) / 2 + 1
}

/// Whether a majority of the units says that the current notice is over.
fn is_over(w: &World, access: &AccessList) -> bool {
    let notice = current_notice(access);
    let own = notices_over(w, &own_starts_s(w, access));
    let others = w.peers.existing().filter_map(|(_, peer)| peer.port_trust.notices_over.as_ref());
    others.chain([&own]).filter(|over| over.contains(&notice)).count() >= majority(w)
}

/// With `client_authority=auto`, takes the leader's access list to the next stage if that is due. Returns whether only
/// the client CA is to sign for clients.
pub(super) fn advance(w: &World, access: &mut AccessList) -> bool {
    if access.has_own_clients {
        access.is_migrating &= access.is_closing;
        // A switch that the operator has requested is cancelled by a return to `auto`.
        return access.is_migrating || !access.is_closing;
    }
    let is_due = is_over(w, access) && is_healthy(w) && !is_changing_ca(w, access);
    if !access.is_migrating {
        access.is_migrating = is_due;
        return false;
    }
    // A single unit drops the CA in the hook that decides so, and its restart must not take that decision back.
    is_due || !w.host.tls.port_trust.admits(&Anchor::ServerCaForClients)
}

fn is_healthy(w: &World) -> bool {
    let Some(members) = w.members() else { return false };
    let is_restart_due = w.host.server.restart_due.is_some()
        || w.peers.existing().any(|(_, peer)| peer.port_trust.is_restart_due);
    let all_serve = members.iter().all(|member| !member.learner && w.is_healthy(member.id));
    all_serve && !is_restart_due && w.etcd.has_no_alarms() && !w.is_outdated()
}

fn is_changing_ca(w: &World, access: &AccessList) -> bool {
    if w.is_rotating() || ca_rotation::pending(w).is_some() || server_ca_progress::of(w).is_some() {
        return true;
    }
    let Some(goal) = trust::current_generation(w, access).map(|goal| goal.anchor()) else { return true };
    let port_trust = &w.host.tls.port_trust;
    let has_switched = port_trust.member.as_ref().is_some_and(|own| goal.has_issued(own));
    if !has_switched || port_trust.admits(&Anchor::ServerCaForMembers) || grants::wants_authorities(w, access)
    {
        return true;
    }
    let lasting = Trust::from([goal, Anchor::ServerCaForClients]);
    let (own, _) = handed::still_in_use(w, access);
    let others = w.peers.existing().map(|(_, peer)| &peer.port_trust.handed);
    others.chain([&own]).any(|handed| !handed.is_subset(&lasting))
}

/// When a majority will say that the current notice is over; `None` if this unit gives no notice.
fn ends_s(w: &World, access: &AccessList) -> Option<u64> {
    let notice = current_notice(access);
    let own_s = *own_starts_s(w, access).get(&notice)?;
    let others = w.peers.existing().filter_map(|(_, peer)| peer.port_trust.notice_starts_s.get(&notice));
    let mut starts_s = Vec::from_iter(others.copied().chain([own_s]));
    starts_s.sort_unstable();
    let deciding_s = starts_s.get(majority(w) - 1).or(starts_s.last())?;
    Some(deciding_s.saturating_add(NOTICE_S))
}

/// The earliest time at which the client port will drop the server CA, while that is announced.
pub(crate) fn drop_s(w: &World) -> Option<u64> {
    let access = grants::current(w);
    let ends_s = ends_s(w, &access)?.max(w.now_s);
    Some(if access.is_migrating { ends_s } else { ends_s.saturating_add(NOTICE_S) })
}

/// When this unit has to say that the current notice is over. From then on the leader checks regularly, since no hook
/// announces that the cluster is healthy again.
pub(super) fn due_s(w: &World, access: &AccessList) -> Option<u64> {
    let start_s = *own_starts_s(w, access).get(&current_notice(access))?;
    if w.leads() && is_over(w, access) {
        return Some(w.now_s);
    }
    Some(start_s.saturating_add(NOTICE_S)).filter(|due_s| *due_s > w.now_s)
}

/// The warning that gives the current notice.
pub(crate) fn note(w: &World) -> Option<Warning> {
    let access = grants::current(w);
    let date = times::day(ends_s(w, &access)?);
    let application = w.unit.application().to_owned();
    Some(match current_notice(&access) {
        Notice::Switch => Warning::ClientSwitchComing { date, application },
        Notice::Drop => Warning::ServerCaDropComing { date, application },
    })
}
