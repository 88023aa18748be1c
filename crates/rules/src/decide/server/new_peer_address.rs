//! A member registers a new peer address without asking the others, since its machine may have lost the old one. Its
//! unit then publishes the move, and every other unit tries the address at the end of each hook until it has reached it.
//! While it is closed, a member whose restart is due does not give up an old address that still works.
//!
//! Invariant: every unit warns while the new address is closed.

use etcd_charm_ports::etcd::{PortAnswer, host_of, port_of, read_config};

use crate::reason::Warning;
use crate::relations::cluster::PeerMove;
use crate::remedy::joined;
use crate::world::World;
use crate::world::contact::Contact;
use crate::world::naming::unit_or_name;
use crate::world::peer_move::{MovedMember, is_new_address};

/// What this unit publishes about its own member. The key stays once it is set, so that later units try the address too.
pub(crate) fn own_move(w: &World, peer_url: Option<&str>) -> Option<PeerMove> {
    let before = w.own_record();
    let has_moved = before.peer_move.is_some() || peer_url.is_some_and(|url| is_new_address(&before, url));
    if !has_moved {
        return None;
    }
    Some(if listens_elsewhere(w) { PeerMove::AwaitsRestart } else { PeerMove::Listening })
}

/// Whether the running server has yet to read its new configuration, and is bound to another address until then.
fn listens_elsewhere(w: &World) -> bool {
    let server = &w.host.server;
    let Some(change) = &server.change else { return false };
    if server.restart_due.is_none() || change.started_us != server.lifetime.started_us {
        return false;
    }
    let covers_address =
        |url: &String| [Some("0.0.0.0"), w.addresses.peer_bind.as_deref()].contains(&Some(host_of(url)));
    read_config(&change.earlier).is_ok_and(|loaded| !loaded.listen_peer_urls.iter().any(covers_address))
}

/// The peer URLs of the moved members that this unit has reached, in this hook or an earlier one.
pub(crate) fn reached(w: &World) -> Vec<String> {
    let before = w.own_record().tried_peer_urls;
    let is_reached = |moved: &MovedMember<'_>| {
        // A server that hangs up was reached too, and `health` reports that fault.
        let accepts = |contact: &Contact| contact.peer == PortAnswer::Open || contact.hangs_up_on_peers();
        w.contact(&moved.member.name).is_some_and(accepts) || before.get(moved.url) == Some(&true)
    };
    w.moved_members().filter(is_reached).map(|moved| moved.url.clone()).collect()
}

/// The warning about healthy members whose new addresses are closed to this unit.
pub(crate) fn note(w: &World) -> Option<Warning> {
    let is_closed = |moved: &MovedMember<'_>| {
        let Some(contact) = w.contact(&moved.member.name) else { return false };
        let serves = w.is_healthy(moved.member.id) && contact.client == PortAnswer::Open;
        serves && contact.is_peer_port_closed() && !w.is_about_to_listen(moved.member)
    };
    let closed = Vec::from_iter(w.unreached_members().filter(is_closed));
    let port = port_of(closed.first()?.url)?;
    let units = joined(closed.iter().map(|moved| unit_or_name(w, moved.member)), " and ");
    Some(Warning::NewAddressClosed { units, port })
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::PortAnswer::{HangsUp, Open, Refused, Silent};

    use super::*;
    use crate::decide::reports::diagnosis::Diagnosis;
    use crate::decide::reports::publication::publication;
    use crate::decide::{Next, next};
    use crate::rig::worlds::{answer_ports, done, settled, three};
    use crate::state::config_change::{ConfigChange, Outcome};
    use crate::step::Step;
    use crate::world::restart_safety::why_not_restart;
    use crate::world::{Health, Membership, Reading, RestartDue};

    const NEW_URL: &str = "https://10.1.0.2:2380";
    const HEALTHY: &str = "active Healthy with 3 known peers";

    /// What etcd/0 sees after etcd/1 has registered [`NEW_URL`]. Without a `published` state, that hook has not ended.
    fn after_move(published: Option<PeerMove>, answer: PortAnswer) -> World {
        let (mut w, mut members) = (settled(0, &three()), three());
        members[1].peer_urls = vec![NEW_URL.to_owned()];
        w.etcd.membership = Membership::Confirmed(members);
        if published.is_some() {
            let record = &mut w.peers.units.get_mut(&"etcd/1".parse().unwrap()).unwrap().record;
            (record.peer_url, record.peer_move) = (Some(NEW_URL.to_owned()), published);
        }
        answer_ports(&mut w, Open, Open);
        let Reading::Known(contacts) = &mut w.etcd.contacts else { panic!("the ports were tried") };
        contacts.get_mut("etcd1").unwrap().peer = answer;
        w
    }

    /// Applies what this unit writes to its peer databag.
    fn publish(w: &mut World) {
        let written = publication(w, "token").unit;
        let (_, changes) = written.into_iter().find(|(id, _)| id.endpoint() == "cluster").unwrap();
        w.peers.own.extend(changes.into_iter().filter_map(|(key, value)| Some((key, value?))));
    }

    #[test]
    fn a_new_address_is_tried_until_it_is_reached() {
        assert!(!settled(0, &three()).needs_contacts());
        let mut w = after_move(Some(PeerMove::Listening), Silent);
        publish(&mut w);
        assert!(w.needs_contacts());
        answer_ports(&mut w, Open, Open);
        publish(&mut w);
        assert!(!w.needs_contacts());
        w.etcd.contacts = Reading::Unknown("not tried".into());
        assert_eq!(reached(&w), [NEW_URL], "later hooks keep the result");
        assert_eq!(reached(&after_move(Some(PeerMove::Listening), HangsUp)), [NEW_URL]);
    }

    #[test]
    fn a_closed_new_address_is_reported_while_its_member_is_healthy() {
        let warning = "cannot reach the new peer address of etcd/1: before any member restarts, open port 2380 \
            between the units, or bind the cluster endpoint back to its previous space";
        for published in [None, Some(PeerMove::Listening)] {
            for answer in [Silent, Refused] {
                let mut w = after_move(published, answer);
                assert_eq!(done(next(&w)).to_string(), format!("{HEALTHY} ({warning})"));
                assert!(why_not_restart(&w).is_some());
                w.etcd.health.insert(three()[1].id, Health::Unhealthy("unreachable".into()));
                assert_eq!(note(&w), None);
            }
            assert_eq!(done(next(&after_move(published, Open))).to_string(), HEALTHY);
        }
    }

    #[test]
    fn health_names_a_closed_new_address_once_with_both_remedies() {
        let diagnosis = Diagnosis::of(&after_move(Some(PeerMove::Listening), Silent), None);
        assert_eq!(diagnosis.warnings, []);
        assert_eq!(diagnosis.problems.len(), 1);
        assert!(diagnosis.problems[0].ends_with("or bind the cluster endpoint back to its previous space"));
    }

    #[test]
    fn only_a_new_address_that_refuses_before_its_members_restart_is_excused() {
        let is_excused = |mut w: World| {
            w.options.as_mut().unwrap().bind_to_all_interfaces = false;
            note(&w).is_none() && why_not_restart(&w).is_none()
        };
        assert!(is_excused(after_move(Some(PeerMove::AwaitsRestart), Refused)));
        assert!(is_excused(after_move(None, Refused)), "its hook is still running");
        assert!(!is_excused(after_move(Some(PeerMove::AwaitsRestart), Silent)), "a firewall or a route");
        assert!(!is_excused(after_move(Some(PeerMove::Listening), Refused)), "it has restarted");

        let mut restarted = after_move(None, Refused);
        let Reading::Known(contacts) = &mut restarted.etcd.contacts else { panic!("the ports were tried") };
        let contact = contacts.get_mut("etcd1").unwrap();
        assert_eq!(contact.target.previous_peer.as_deref(), Some("https://10.0.0.2:2380"));
        contact.previous_peer = Some(Refused);
        assert!(!is_excused(restarted), "it has restarted in a hook that is still running");

        let mut reached_before = after_move(Some(PeerMove::AwaitsRestart), Open);
        publish(&mut reached_before);
        let mut refusing = after_move(Some(PeerMove::AwaitsRestart), Refused);
        refusing.peers.own = reached_before.peers.own.clone();
        assert!(!is_excused(refusing), "it was open");

        let mut unmoved = settled(0, &three());
        answer_ports(&mut unmoved, Open, Refused);
        assert!(!is_excused(unmoved), "no address is new");
    }

    #[test]
    fn a_closed_peer_port_blocks_restarts_unless_its_address_is_lost() {
        let blocks = |mut w: World, peer_url: &str, answer| {
            answer_ports(&mut w, Open, Open);
            let Reading::Known(contacts) = &mut w.etcd.contacts else { panic!("the ports were tried") };
            let contact = contacts.get_mut("etcd1").unwrap();
            contact.target.peer = peer_url.to_owned();
            contact.peer = answer;
            contact.answers_elsewhere = true;
            contact.peer_answers_elsewhere = true;
            why_not_restart(&w).is_some()
        };
        let unmoved = || settled(0, &three());
        let (with_clients, apart) = ("https://10.0.0.2:2380", "https://10.2.0.2:2380");
        assert!(!blocks(unmoved(), apart, Silent), "it has lost its address");
        assert!(blocks(unmoved(), apart, Refused), "it has restarted at an unregistered address");
        assert!(blocks(unmoved(), with_clients, Silent), "it serves clients at that address");
        for published in [None, Some(PeerMove::Listening)] {
            assert!(blocks(after_move(published, Silent), NEW_URL, Silent), "it has just moved there");
        }
    }

    const OWN_OLD_URL: &str = "https://10.0.0.1:2380";

    /// Juju has bound all endpoints of this unit to the space of [`NEW_URL`], which makes a restart due.
    fn rebound(mut w: World) -> World {
        let new = "10.1.0.1".to_owned();
        w.host.tls.certificates.as_mut().unwrap().addresses.insert(new.parse().unwrap());
        w.addresses.all = [new.clone()].into();
        w.addresses.peer = Some(new);
        w.addresses.unlisted_peer = Some(host_of(OWN_OLD_URL).to_owned());
        w.host.server.restart_due = Some(RestartDue::default());
        w
    }

    fn registers(w: &World) -> bool {
        matches!(next(w), Next::Do(Step::MovePeerUrl { .. }))
    }

    #[test]
    fn a_member_does_not_follow_another_to_a_closed_address() {
        assert!(registers(&rebound(settled(0, &three()))), "it is the first");
        for published in [None, Some(PeerMove::Listening)] {
            assert!(registers(&rebound(after_move(published, Open))));
            for answer in [Silent, Refused] {
                let mut w = rebound(after_move(published, answer));
                assert!(!registers(&w), "{answer}");
                assert!(why_not_restart(&w).is_some(), "{answer}");
                w.etcd.health.insert(three()[1].id, Health::Unhealthy("unreachable".into()));
                assert!(!registers(&w), "the other member is restarting");
            }
        }
    }

    #[test]
    fn a_closed_address_stops_no_member_that_has_nothing_to_lose() {
        assert!(
            registers(&rebound(after_move(Some(PeerMove::AwaitsRestart), Refused))),
            "they move together"
        );

        let mut w = rebound(after_move(Some(PeerMove::Listening), Silent));
        w.addresses.unlisted_peer = None;
        assert!(registers(&w), "the machine has lost its address");

        let mut w = rebound(after_move(Some(PeerMove::Listening), Silent));
        w.peers.own.insert("peer-move".into(), PeerMove::Listening.to_string());
        assert!(registers(&w), "it moves back from an address that nobody has reached");
        for peer in w.peers.units.values_mut() {
            peer.record.tried_peer_urls.insert(OWN_OLD_URL.to_owned(), true);
        }
        assert!(!registers(&w), "its earlier move has succeeded");
    }

    #[test]
    fn a_client_port_at_a_third_address_proves_no_move() {
        let mut w = settled(0, &three());
        answer_ports(&mut w, Open, Open);
        let Reading::Known(contacts) = &mut w.etcd.contacts else { panic!("the ports were tried") };
        let contact = contacts.get_mut("etcd1").unwrap();
        contact.target.peer = "https://10.2.0.2:2380".to_owned();
        contact.peer = Silent;
        contact.answers_elsewhere = true;
        assert!(why_not_restart(&w).unwrap().contains("port 2380 of etcd/1"));
    }

    #[test]
    fn a_unit_publishes_its_move_and_whether_its_server_listens_there() {
        let mut w = settled(0, &three());
        let old_url = "https://10.0.0.1:2380";
        assert_eq!(own_move(&w, Some(NEW_URL)), None, "it has just joined");
        publish(&mut w);
        assert_eq!(own_move(&w, Some(old_url)), None);
        assert_eq!(own_move(&w, Some("https://10.0.0.1:2390")), None, "only the port is new");

        w.addresses.peer_bind = Some(host_of(NEW_URL).to_owned());
        w.host.server.restart_due = Some(RestartDue::default());
        for (listener, expected) in
            [("https://0.0.0.0:2380", PeerMove::Listening), (old_url, PeerMove::AwaitsRestart)]
        {
            w.host.server.change = Some(ConfigChange {
                earlier: format!("listen-peer-urls: {listener}\n"),
                started_us: w.host.server.lifetime.started_us,
                is_only_cause: true,
                was_failing: false,
                outcome: Outcome::Open,
            });
            assert_eq!(own_move(&w, Some(NEW_URL)), Some(expected));
        }
        w.host.server.lifetime.started_us += 1;
        w.peers.own.insert("peer-move".into(), PeerMove::AwaitsRestart.to_string());
        assert_eq!(own_move(&w, Some(old_url)), Some(PeerMove::Listening), "it has restarted");
    }
}
