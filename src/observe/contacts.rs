//! Tries both ports of every other unit and member.

use std::collections::BTreeMap;

use etcd_charm_ports::etcd::{Credentials, PORT_TIMEOUT, PortAnswer, port_of, probe};
use etcd_charm_ports::host::files;
use etcd_charm_ports::paths::port_trust::{MEMBER, PEERS};
use etcd_charm_rules::world::contact::{Contact, Target, targets};
use etcd_charm_rules::world::{Host, Reading, Service, World};
use futures_util::future::join_all;

use super::RollCall;

/// What this unit shows at each port. Without credentials, a port is only connected to.
#[derive(Default)]
pub(super) struct Shown {
    client: Option<Credentials>,
    peer: Option<Credentials>,
}

impl Shown {
    /// The certificates that the charm and its member use.
    pub(super) fn of(host: &Host) -> Shown {
        Shown { client: host.client_credentials(), peer: member_credentials(host) }
    }
}

/// This world, with what the others' ports answer to the certificates that the charm and its member use, and
/// with the links between the members.
pub async fn with_contacts(world: World) -> World {
    Box::pin(with_contacts_after(world, &RollCall::default())).await
}

/// [`with_contacts`] for a world that has just been observed. The members that its `roll_call` finds lost are not
/// waited for again.
pub async fn with_contacts_after(mut world: World, roll_call: &RollCall) -> World {
    world.etcd.contacts = Reading::Known(contacts(&world, &Shown::of(&world.host), roll_call).await);
    world.etcd.links = super::links_now(&world).await;
    super::links::drop_stale(&mut world).await;
    if world.members().is_none() && world.host.server.service == Service::Running {
        world.host.server.lifetime.peer_error = super::service::last_peer_error().await;
    }
    world
}

/// Whether this unit's server is still reading its data: it opens its peer port first, and answers there afterwards.
pub(super) async fn is_loading(host: &Host) -> bool {
    // On a slow disk, a server may not have got as far as its port or its data.
    if host.disk.runs_in.is_none() {
        return true;
    }
    let Some(url) = host.valid_config().and_then(|file| file.initial_advertise_peer_urls.first()) else {
        return false;
    };
    probe(url, member_credentials(host).as_ref(), PORT_TIMEOUT).await == PortAnswer::Mute
}

/// The answers, by member name.
pub(super) async fn contacts(
    world: &World,
    shown: &Shown,
    roll_call: &RollCall,
) -> BTreeMap<String, Contact> {
    let try_ports = async |(name, target)| (name, roll_call.contact(target, shown).await);
    join_all(targets(world).into_iter().map(try_ports)).await.into_iter().collect()
}

pub(super) async fn contact(target: Target, shown: &Shown) -> Contact {
    let (client, peer, next_peer, previous_peer, elsewhere) = tokio::join!(
        probe(&target.client, shown.client.as_ref(), PORT_TIMEOUT),
        probe(&target.peer, shown.peer.as_ref(), PORT_TIMEOUT),
        async { Some(probe(target.next_peer.as_ref()?, shown.peer.as_ref(), PORT_TIMEOUT).await) },
        async { Some(probe(target.previous_peer.as_ref()?, None, PORT_TIMEOUT).await) },
        join_all(target.elsewhere.iter().map(|url| probe(url, None, PORT_TIMEOUT))),
    );
    let answered = target.elsewhere.iter().zip(elsewhere).filter(|(_, answer)| *answer != PortAnswer::Silent);
    let ports = Vec::from_iter(answered.map(|(url, _)| port_of(url)));
    let answers_elsewhere = !ports.is_empty();
    let peer_answers_elsewhere = ports.contains(&port_of(&target.peer));
    Contact { target, client, peer, next_peer, previous_peer, answers_elsewhere, peer_answers_elsewhere }
}

fn member_credentials(host: &Host) -> Option<Credentials> {
    if host.tls.port_trust.files_are_used() {
        let pair = files::read(MEMBER).ok()??;
        return Some(Credentials {
            ca_pem: files::read(PEERS).ok()??,
            cert_pem: pair.clone(),
            key_pem: pair,
        });
    }
    let own = host.tls.credentials.clone()?;
    Some(Credentials {
        ca_pem: own.ca.into(),
        cert_pem: own.server_certificate.into(),
        key_pem: own.server_key.into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_machine_is_there_whatever_its_server_does() {
        let is_there = async |target: &Target| contact(target.clone(), &Shown::default()).await.is_there();
        let mut target = Target {
            client: String::new(),
            peer: String::new(),
            next_peer: None,
            previous_peer: None,
            elsewhere: [].into(),
        };
        assert!(!is_there(&target).await);
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        target.client = format!("https://{}", listener.local_addr().unwrap());
        assert!(is_there(&target).await, "its server does not answer");
        drop(listener);
        assert!(is_there(&target).await, "its server is down");
        target.elsewhere = [std::mem::take(&mut target.client)].into();
        assert!(is_there(&target).await, "it has moved");
        assert!(
            !contact(target.clone(), &Shown::default()).await.peer_answers_elsewhere,
            "that is its client port"
        );
        target.peer = target.elsewhere.first().unwrap().replace("127.0.0.1", "127.0.0.2");
        assert!(contact(target, &Shown::default()).await.peer_answers_elsewhere);
    }
}
