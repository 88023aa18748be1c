//! Where this unit's server listens, and where others expect it. Invariants:
//!
//! - The server always listens on the peer URL that the cluster knows. A new port is opened beside the old
//!   one first, then the cluster is told, and only then is the old one closed, so no member is unreachable
//!   wherever it is killed. Clients can get the members' old port only once the members have left it.
//! - A client port that was published to consumers stays open beside the new one until every other member is
//!   published with the new port; on a single member, until a later hook than the one that told its
//!   consumers. Without consumers there is nothing to wait for.
//! - Two members can swap addresses: a peer URL that another member still has is registered with a zero
//!   before its port until it is free.
//!
//! Each opening or closing needs a restart, which waits for the unit's turn. Without a confirmed quorum no
//! port changes.

use std::collections::BTreeSet;

use etcd_charm_ports::etcd::{MemberId, host_of, port_of, url};

use super::{addresses, new_peer_port};
use crate::decide::Next;
use crate::options::Options;
use crate::reason::OptionReason;
use crate::step::{Step, StepKind};
use crate::world::{Data, Host, World};

/// The ports of this unit's server: one of each kind, or two during a change.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Ports {
    /// For clients; the first one is published.
    pub client: Vec<u16>,
    /// For members.
    pub peer: Vec<u16>,
}

/// The server still listens on a port that it should give up.
pub fn port_change_pending(host: &Host) -> bool {
    let listened = host.valid_config().map(|file| [&file.listen_client_urls, &file.listen_peer_urls]);
    listened.into_iter().flatten().any(|urls| ports_of(urls).len() > 1)
}

/// The client ports in etcd's configuration.
pub(crate) fn client_ports(host: &Host) -> Vec<u16> {
    host.valid_config().map(|file| ports_of(&file.listen_client_urls)).unwrap_or_default()
}

/// This unit's peer URL in the cluster, or the one it will have once it joins.
pub fn peer_url(w: &World) -> Option<String> {
    if w.host.disk.data == Data::Empty {
        return w.registered_peer_url().or_else(|| wanted_peer_url(w));
    }
    w.registered_peer_url()
        .or_else(|| w.host.valid_config()?.initial_advertise_peer_urls.first().cloned())
        .or_else(|| w.own_record().peer_url)
        .or_else(|| wanted_peer_url(w))
}

/// What the server should listen on. It follows the options as far as it can without anybody losing contact
/// with the member.
pub(crate) fn ports(w: &World, options: &Options) -> Option<Ports> {
    let now = port_of(&peer_url(w)?)?;
    let client = client(w, options, now);
    let wanted = options.management_port;
    let listened = w.host.valid_config().map(|file| ports_of(&file.listen_peer_urls)).unwrap_or_default();
    let peer = match w.registered_peer_url() {
        _ if w.host.disk.data == Data::Empty => vec![now],
        // Without an answer from the cluster nothing changes.
        None if !listened.is_empty() => listened,
        Some(_) if wanted != now && !client.contains(&wanted) => vec![now, wanted],
        _ => vec![now],
    };
    Some(Ports { client, peer })
}

/// The new port may be the one that members are about to give up; in that case it has to wait.
fn client(w: &World, options: &Options, peer: u16) -> Vec<u16> {
    let wanted = options.port;
    let told =
        w.host.valid_config().and_then(|file| Some((port_of(file.advertise_client_urls.first()?)?, file)));
    let Some((told, file)) = told.filter(|_| w.host.disk.data != Data::Empty) else { return vec![wanted] };
    if wanted == peer {
        return vec![told];
    }
    let kept = if told == wanted { ports_of(&file.listen_client_urls) } else { vec![told] };
    let kept = kept.into_iter().filter(|port| *port != wanted && !everybody_knows(w, wanted));
    [wanted].into_iter().chain(kept).collect()
}

/// Nobody needs this unit's old client port any more: an earlier hook has published every other member with
/// the new port or, if there are no others, this one.
fn everybody_knows(w: &World, wanted: u16) -> bool {
    let is_new = |url: &str| port_of(url) == Some(wanted);
    let others: Vec<_> = w.peers.units.values().filter(|peer| peer.may_be_member()).collect();
    if !w.has_clients() {
        return true;
    }
    if others.is_empty() {
        let given = w.related.iter().filter_map(|one| one.published.get("connection_string"));
        return given.flat_map(|urls| urls.split(',')).all(is_new);
    }
    others.iter().all(|peer| peer.record.client_url.as_deref().is_some_and(is_new))
}

/// The cluster is told once the server listens at the new address. Never for a learner: etcd would turn it
/// into something that cannot be promoted.
pub(crate) fn register_peer_url(w: &World, options: &Options) -> Option<Next> {
    let member = w.own_voter()?.member;
    let own = w.members()?.iter().find(|other| other.id == member)?;
    let wanted = unused_spelling(w, wanted_peer_url(w)?, member);
    if own.peer_urls == [wanted.clone()] {
        return None;
    }
    let port = options.management_port;
    if !ports(w, options)?.peer.contains(&port) {
        // Clients still use the port that the members should get.
        let is_swapped = own.peer_urls.iter().any(|url| port_of(url) == Some(options.port));
        return Some(Next::Done(match is_swapped {
            true => OptionReason::PortsSwapped { port }.into(),
            false => OptionReason::PortUsedByClients { port }.into(),
        }));
    }
    // etcd may have rejected the file with the new port.
    if !ports_of(&w.host.valid_config()?.listen_peer_urls).contains(&port) {
        return None;
    }
    if new_peer_port::why_not_move(w).is_some() {
        return None;
    }
    let Some(why) = w.attempts.failed(StepKind::MovePeerUrl) else {
        return Some(Next::Do(Step::MovePeerUrl { member, peer_url: wanted }));
    };
    // The port is set by an option, the address by Juju.
    let is_port = own.peer_urls.iter().all(|url| port_of(url) != port_of(&wanted));
    let why = why.to_owned();
    Some(Next::done(if is_port {
        OptionReason::PortNotAccepted { to: wanted, why }
    } else {
        OptionReason::AddressNotAccepted { to: host_of(&wanted).to_owned(), why }
    }))
}

/// A peer URL at an address that Juju no longer lists is replaced without waiting for a restart that is due. If the
/// machine has lost the address, nobody reaches it there, and another member may need it. If not, the others learn of a
/// closed new address before they restart. Whatever makes this member keep its address also delays its restart.
pub(crate) fn before_restart(w: &World, options: &Options) -> Option<Next> {
    if w.must_keep_old_address() {
        return None;
    }
    let old = w.registered_peer_url()?;
    let is_unlisted =
        !w.addresses.all.contains(host_of(&old)) && port_of(&old) == Some(options.management_port);
    register_peer_url(w, options).filter(|next| is_unlisted && matches!(next, Next::Do(_)))
}

/// etcd refuses a peer URL that another member has, so members that have swapped addresses would wait for each
/// other. It compares them as text: with a zero before its port, the URL is free and leads to the same place.
fn unused_spelling(w: &World, wanted: String, own: MemberId) -> String {
    let mut others = w.members().unwrap_or_default().iter().filter(|other| other.id != own);
    match wanted.rsplit_once(':') {
        Some((host, port)) if others.any(|other| other.peer_urls.contains(&wanted)) => {
            format!("{host}:0{port}")
        }
        _ => wanted,
    }
}

/// Tells the cluster the new address of a member that runs but does not respond. The raft leader sends a snapshot only
/// to the peer URL, so a member that has fallen far behind cannot serve before that.
pub(crate) fn move_silent_member(w: &World) -> Option<Next> {
    let member = w.host.member.identity?.member;
    let own = w.members()?.iter().find(|other| other.id == member && !other.learner)?;
    let old = own.peer_urls.first()?;
    let address = addresses::peer(w)?;
    if w.is_healthy(member) || w.addresses.all.contains(host_of(old)) || address == host_of(old) {
        return None;
    }
    let peer_url = unused_spelling(w, url(&address, port_of(old)?), member);
    Next::unless_failed(w, Step::MovePeerUrl { member, peer_url })
}

pub(super) fn wanted_peer_url(w: &World) -> Option<String> {
    Some(url(&addresses::peer(w)?, w.options.as_ref().ok()?.management_port))
}

/// The ports of the TLS listeners, without duplicates.
fn ports_of(urls: &[String]) -> Vec<u16> {
    let secure = urls.iter().filter(|url| url.starts_with("https://"));
    secure.filter_map(|url| port_of(url)).collect::<BTreeSet<_>>().into_iter().collect()
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::{Identity, Settings};

    use super::*;
    use crate::decide::next;
    use crate::rig::worlds::{CLUSTER, done, member, settled};
    use crate::world::{ConfigFile, Health, Membership, OwnServer, Peer, Related, RestartDue};

    /// Unit 0 of three, told to listen elsewhere.
    fn told(port: u16, management_port: u16) -> World {
        let mut w = settled(0, &[0, 1, 2].map(|number| member(number, false)));
        let options = w.options.as_mut().unwrap();
        (options.port, options.management_port) = (port, management_port);
        w
    }

    /// Writes the next configuration and does the restart that it causes.
    fn follow(w: &mut World) -> Settings {
        let Next::Do(Step::WriteConfig { settings, version, restart: true }) = next(w) else {
            panic!("{:?}", next(w))
        };
        w.host.server.config = Some(ConfigFile::new(settings.render(&version)));
        w.host.server.restart_due = Some(RestartDue::default());
        assert_eq!(next(w), Next::Do(Step::RestartService));
        w.host.server.restart_due = None;
        *settings
    }

    fn consumer(w: &mut World) {
        let published = [("connection_string".to_owned(), "https://10.0.0.1:2379".to_owned())].into();
        w.related = vec![Related { published, ..crate::rig::worlds::consumer("db:7") }];
    }

    #[test]
    fn consumers_keep_the_old_port_until_they_have_the_new_one() {
        let mut w = told(3379, 2380);
        consumer(&mut w);
        let both = follow(&mut w);
        assert_eq!(both.listen_client_urls, ["https://0.0.0.0:3379", "https://0.0.0.0:2379"]);
        assert_eq!(both.advertise_client_urls, ["https://10.0.0.1:3379"]);
        let is_config = |next: &Next| matches!(next, Next::Do(Step::WriteConfig { .. }));
        assert!(!is_config(&next(&w)), "the others have not moved");
        for peer in w.peers.units.values_mut() {
            let url = peer.record.client_url.as_mut().unwrap();
            *url = url.replace("2379", "3379");
        }
        let silent = Peer { unread: Some("permission denied".into()), ..Peer::default() };
        let moved = w.peers.units.insert("etcd/2".parse().unwrap(), silent).unwrap();
        assert!(!is_config(&next(&w)), "one of them cannot be read");
        w.peers.units.insert("etcd/2".parse().unwrap(), moved);
        assert_eq!(follow(&mut w).listen_client_urls, ["https://0.0.0.0:3379"]);
    }

    #[test]
    fn a_single_member_closes_the_old_port_in_a_later_hook() {
        let mut w = settled(0, &[member(0, false)]);
        w.options.as_mut().unwrap().port = 3379;
        consumer(&mut w);
        assert_eq!(follow(&mut w).listen_client_urls.len(), 2);
        w.related[0].published.insert("connection_string".into(), "https://10.0.0.1:3379".into());
        assert_eq!(follow(&mut w).listen_client_urls, ["https://0.0.0.0:3379"]);
    }

    fn report(w: &mut World, url: &str, is_reached: bool) {
        for peer in w.peers.units.values_mut() {
            peer.record.tried_peer_urls.insert(url.into(), is_reached);
        }
    }

    #[test]
    fn a_member_moves_only_to_a_port_that_the_others_have_reached() {
        let mut w = told(2379, 3380);
        follow(&mut w);
        assert!(
            done(next(&w))
                .to_string()
                .starts_with("waiting management_port: waiting until etcd/1 has reached")
        );
        report(&mut w, "https://10.0.0.1:3380", false);
        assert!(done(next(&w)).to_string().starts_with("blocked management_port: etcd/1 cannot reach"));
        w.options.as_mut().unwrap().management_port = 2380;
        assert_eq!(follow(&mut w).listen_peer_urls, ["https://0.0.0.0:2380"]);
    }

    fn tell_the_cluster(w: &mut World, url: &str) {
        report(w, url, true);
        let own = member(0, false);
        assert_eq!(next(w), Next::Do(Step::MovePeerUrl { member: own.id, peer_url: url.into() }));
        let Membership::Confirmed(members) = &mut w.etcd.membership else { panic!() };
        members[0].peer_urls = vec![url.into()];
    }

    #[test]
    fn a_new_peer_port_is_opened_and_announced_before_the_old_one_closes() {
        let mut w = told(2379, 3380);
        let both = follow(&mut w);
        assert_eq!(both.listen_peer_urls, ["https://0.0.0.0:2380", "https://0.0.0.0:3380"]);
        assert_eq!(both.initial_advertise_peer_urls, ["https://10.0.0.1:2380"]);
        tell_the_cluster(&mut w, "https://10.0.0.1:3380");
        let alone = follow(&mut w);
        assert_eq!(alone.listen_peer_urls, ["https://0.0.0.0:3380"]);
        assert_eq!(alone.initial_advertise_peer_urls, ["https://10.0.0.1:3380"]);
        assert_eq!(done(next(&w)).to_string(), "active Healthy with 3 known peers");
    }

    #[test]
    fn without_a_confirmed_quorum_no_port_changes() {
        let mut w = told(2379, 3380);
        w.etcd.membership = Membership::Unconfirmed { cause: "no quorum".into(), last_known: vec![] };
        assert!(!matches!(next(&w), Next::Do(_)), "{:?}", next(&w));
        let mut w = told(2379, 3380);
        follow(&mut w);
        w.etcd.membership = Membership::Unconfirmed { cause: "no quorum".into(), last_known: vec![] };
        assert!(!matches!(next(&w), Next::Do(_)), "both stay open: {:?}", next(&w));
    }

    #[test]
    fn clients_can_take_over_the_members_old_port() {
        let mut w = told(2380, 3380);
        let first = follow(&mut w);
        assert_eq!(first.listen_client_urls, ["https://0.0.0.0:2379"]);
        tell_the_cluster(&mut w, "https://10.0.0.1:3380");
        let last = follow(&mut w);
        assert_eq!(last.listen_client_urls, ["https://0.0.0.0:2380"]);
        assert_eq!(last.listen_peer_urls, ["https://0.0.0.0:3380"]);
    }

    #[test]
    fn members_can_take_over_the_clients_old_port_but_not_swap_ports() {
        let mut w = told(3379, 2379);
        let first = follow(&mut w);
        assert_eq!(first.listen_client_urls, ["https://0.0.0.0:3379"]);
        assert_eq!(first.listen_peer_urls, ["https://0.0.0.0:2380", "https://0.0.0.0:2379"]);
        let mut w = told(3379, 2379);
        consumer(&mut w);
        assert_eq!(follow(&mut w).listen_client_urls, ["https://0.0.0.0:3379", "https://0.0.0.0:2379"]);
        assert_eq!(
            done(next(&w)).to_string(),
            "waiting management_port: waiting until clients no longer use 2379"
        );
        let status = done(next(&told(2380, 2379)));
        assert_eq!(
            status.to_string(),
            "blocked management_port: 2379 is still the client port: set port to an unused port first"
        );
    }

    #[test]
    fn a_blocked_change_names_the_address_or_port() {
        let mut w = told(2379, 2380);
        w.addresses.peer = Some("10.0.0.9".into());
        w.host.tls.certificates.as_mut().unwrap().addresses.insert("10.0.0.9".parse().unwrap());
        w.attempts.failed.insert(StepKind::MovePeerUrl, "another member has it".into());
        let said = done(next(&w)).to_string();
        assert_eq!(
            said,
            "waiting address: waiting until the other members use 10.0.0.9: another member has it"
        );
        let mut w = told(2379, 3380);
        follow(&mut w);
        report(&mut w, "https://10.0.0.1:3380", true);
        w.attempts.failed.insert(StepKind::MovePeerUrl, "another member has it".into());
        let said = done(next(&w)).to_string();
        assert!(
            said.starts_with("waiting management_port: waiting until the other members use https://"),
            "{said}"
        );
    }

    #[test]
    fn a_member_takes_an_address_that_another_has_not_given_up_yet() {
        let mut w = told(2379, 2380);
        (w.addresses.peer, w.addresses.all) = (Some("10.0.0.2".into()), ["10.0.0.2".to_owned()].into());
        w.host.tls.certificates.as_mut().unwrap().addresses.insert("10.0.0.2".parse().unwrap());
        // That restart waits until the other member is healthy.
        w.host.server.restart_due = Some(RestartDue::default());
        tell_the_cluster(&mut w, "https://10.0.0.2:02380");
        let options = w.options.clone().unwrap();
        assert_eq!(super::register_peer_url(&w, &options), None);
        let Membership::Confirmed(members) = &mut w.etcd.membership else { panic!() };
        members[1].peer_urls = vec!["https://10.0.0.1:2380".into()];
        let usual = Step::MovePeerUrl { member: MemberId(100), peer_url: "https://10.0.0.2:2380".into() };
        assert_eq!(super::register_peer_url(&w, &options), Some(Next::Do(usual)));
    }

    #[test]
    fn a_silent_member_announces_its_new_address_once_its_certificate_covers_it() {
        let mut w = told(2379, 2380);
        let own = member(0, false).id;
        w.host.member.identity = Some(Identity { cluster: CLUSTER, member: own });
        w.etcd.own_server = OwnServer::Silent("no response".into());
        w.etcd.health.insert(own, Health::Unhealthy("unreachable".into()));
        assert_eq!(move_silent_member(&w), None);
        (w.addresses.peer, w.addresses.all) = (Some("10.0.0.9".into()), ["10.0.0.9".to_owned()].into());
        assert_eq!(move_silent_member(&w), None);
        w.host.tls.certificates.as_mut().unwrap().addresses.insert("10.0.0.9".parse().unwrap());
        tell_the_cluster(&mut w, "https://10.0.0.9:2380");
        assert_eq!(move_silent_member(&w), None);
    }

    #[test]
    fn a_new_address_is_announced_without_a_restart() {
        let mut w = told(2379, 2380);
        w.addresses.peer = Some("10.0.0.9".into());
        w.host.tls.certificates.as_mut().unwrap().addresses.insert("10.0.0.9".parse().unwrap());
        tell_the_cluster(&mut w, "https://10.0.0.9:2380");
        let Next::Do(Step::WriteConfig { restart, .. }) = next(&w) else { panic!("{:?}", next(&w)) };
        assert!(!restart, "a member with data does not read its advertised URL");
    }
}
