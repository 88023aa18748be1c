//! The connections between running members that fail, for reports and statuses. The cluster may serve in spite of
//! them, but it tolerates fewer failures.

use std::collections::BTreeSet;

use etcd_charm_ports::etcd::Member;

use crate::decide::advice::wording::voters;
use crate::decide::server::new_peer_address;
use crate::reason::{OptionReason, Reason};
use crate::remedy::{Advice, Remedy, advise, joined};
use crate::world::World;
use crate::world::contact::Contact;
use crate::world::naming::unit_or_name;

/// The world must have its contacts.
pub(super) fn all(w: &World) -> Vec<Advice> {
    [broken_links(w), closed_ports(w), hang_ups(w)].into_iter().flatten().collect()
}

/// The status of a restart that waits in vain for such a connection.
pub(crate) fn restart_blocker(w: &World) -> Option<Reason> {
    // The connections of a member that restarts come and go.
    if w.units_in_turn().next().is_some() {
        return None;
    }
    Some(OptionReason::RestartNeedsLink { fault: broken_links(w).or_else(|| closed_ports(w))? }.into())
}

fn broken_links(w: &World) -> Option<Advice> {
    let links = &w.etcd.links;
    let is_running = |member: &&Member| links.0.contains_key(&member.id) || links.is_connected(member.id);
    let broken = links.broken_among(&Vec::from_iter(voters(w.members()?).filter(is_running)));
    if broken.is_empty() {
        return None;
    }
    let pairs = broken.iter().map(|pair| pair.map(|member| unit_or_name(w, member)).join(" and "));
    let pairs = joined(pairs, ", or between ");
    Some(advise!("there is no connection between {pairs}, although they are running; {}", Remedy::CheckLink))
}

fn closed_ports(w: &World) -> Option<Advice> {
    let closed = w.closed_peer_ports();
    let port = closed.first()?.port;
    let units =
        joined(BTreeSet::from_iter(closed.iter().map(|closed| unit_or_name(w, closed.member))), " and ");
    let own = &w.unit;
    let has_moved = new_peer_address::note(w).is_some();
    let bind_back = if has_moved { ", or bind the cluster endpoint back to its previous space" } else { "" };
    Some(advise!(
        "{own} cannot open a connection to the peer port of {units}, so it would be unable to reconnect after a restart; \
         {}{bind_back}",
        Remedy::OpenPorts(vec![port])
    ))
}

/// This fault blocks no restart. If only this machine connects from another address, its member still rejoins, because the
/// others connect to it.
fn hang_ups(w: &World) -> Option<Advice> {
    let hangs_up = |member: &&Member| {
        w.is_healthy(member.id) && w.contact(&member.name).is_some_and(Contact::hangs_up_on_peers)
    };
    let units =
        BTreeSet::from_iter(voters(w.members()?).filter(hangs_up).map(|member| unit_or_name(w, member)));
    if units.is_empty() {
        return None;
    }
    let (own, units) = (&w.unit, joined(units, " and "));
    Some(advise!(
        "the peer port of {units} closes new connections from {own}, so a member that restarts may not rejoin; {}",
        Remedy::AddSourceAddresses
    ))
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::PortAnswer::{self, HangsUp, Mute, Open, Refused, Rejects, Untrusted};

    use super::*;
    use crate::decide::reports::diagnosis::Diagnosis;
    use crate::rig::worlds::{answer_ports, settled, three};
    use crate::world::Health;
    use crate::world::restart_safety::why_not_restart;

    const CURE: &str = "the likely cause is a source address that the certificates lack: add the machines' source \
        addresses to extra_sans";

    fn answering(client: PortAnswer, peer: PortAnswer) -> World {
        let mut w = settled(0, &three());
        answer_ports(&mut w, client, peer);
        w
    }

    #[test]
    fn a_peer_port_that_hangs_up_is_reported_but_blocks_no_restart() {
        let w = answering(Open, HangsUp);
        let diagnosis = Diagnosis::of(&w, None);
        let fault = "the peer port of etcd/1 and etcd/2 closes new connections from etcd/0, so a member that restarts \
            may not rejoin";
        assert_eq!(
            Vec::from_iter(diagnosis.problems.iter().map(ToString::to_string)),
            [format!("{fault}; {CURE}")]
        );
        assert_eq!(diagnosis.status, None);
        assert_eq!(why_not_restart(&w), None);
        assert_eq!(restart_blocker(&w), None);
    }

    #[test]
    fn only_a_healthy_voter_that_hangs_up_points_to_the_source_address() {
        for peer in [Open, Mute, Refused, Rejects, Untrusted("has expired")] {
            assert_eq!(hang_ups(&answering(Open, peer)), None, "{peer}");
        }
        assert_eq!(hang_ups(&answering(Refused, HangsUp)), None, "the member is stopping");
        let mut w = answering(Open, HangsUp);
        w.etcd.health.insert(three()[1].id, Health::Unhealthy("unreachable".into()));
        assert!(hang_ups(&w).unwrap().starts_with("the peer port of etcd/2 closes"));
    }

    #[test]
    fn the_status_of_a_member_that_is_shut_out_names_the_cure() {
        let mut w = answering(Open, HangsUp);
        w.etcd.health.insert(three()[0].id, Health::Unhealthy("sees no raft leader".into()));
        let status = Diagnosis::of(&w, None).status.unwrap();
        let fault = "Cannot reach the peer port of etcd/1 (10.0.0.2): port 2379: open, port 2380: closes the connection";
        assert!(status.to_string().starts_with(&format!("{fault}; {CURE}")), "{status}");
        assert!(status.status().in_table().contains("extra_sans"), "{}", status.status());
    }
}
