//! Which pair each related application is handed, and how long it gets to load a new one. An application gets a pair
//! only once every member trusts that pair, and its previous pair stays trusted for `ca_change_delay`.

use std::collections::BTreeSet;

use etcd_charm_ports::times;
use etcd_charm_ports::tls::{self, Certificate};

use super::trust;
use crate::decide::trust::certificates::client_certificates;
use crate::decide::trust::delay::Delay;
use crate::reason::AccessTrouble;
use crate::relations::Endpoint;
use crate::relations::access::{AccessList, Holder, earlier};
use crate::relations::certificates::Pair;
use crate::relations::port_trust::{Anchor, Trust, UnitPortTrust, generation};
use crate::world::{Related, World};

/// Where the pair for a relation comes from.
enum Source {
    /// The pair of the relation's grant in the access list.
    Own(Pair),
    /// The pair that the server CA has issued for the relation, or its shared one.
    ServerCa,
    /// The pair that this unit has already published there, if any, because the next one cannot be used yet.
    Unchanged,
}

/// The endpoints that take credentials, each with the kind of holder that its relations' grants have.
pub(super) const HOLDERS: [(Endpoint, Holder); 3] = [
    (Endpoint::Db, Holder::Db),
    (Endpoint::Proxy, Holder::Proxy),
    (Endpoint::Prometheus, Holder::Prometheus),
];

pub(super) fn holder(endpoint: Endpoint) -> Option<Holder> {
    HOLDERS.into_iter().find_map(|(one, holder)| (one == endpoint).then_some(holder))
}

/// Whether this unit sees all relations, so that one that it does not see has ended. A unit that is still starting may
/// not see them all; a unit whose member is merely down does.
pub(super) fn knows_its_relations(w: &World) -> bool {
    w.sees_every_relation() || w.own_record().was_member()
}

/// The client certificate that this unit has published on this relation.
pub(super) fn published(w: &World, one: &Related) -> Option<Certificate> {
    Certificate::leaf(&client_certificates::published(w, one)?.certificate)
}

/// Chooses the pair for a relation, by the first case that applies:
///
/// 1. This unit has no port trust yet: the server CA's pair, unless the members already use a member CA.
/// 2. The access list issues no pairs for this endpoint: the server CA's pair, if that has been signed, and the
///    client ports trust that CA or the relation has such a pair already.
/// 3. The relation's grant has a valid pair that every member admits: that pair.
/// 4. The relation has a pair of the server CA, or it has none and this unit has no certificate from a member CA yet:
///    the server CA's pair.
///
/// Where the condition within a case fails, or no case applies, the relation keeps what it has. So does Prometheus
/// instead of getting the server CA's pair, which etcd may admit.
fn source(w: &World, access: &AccessList, one: &Related) -> Source {
    match source_for_client(w, access, one) {
        Source::ServerCa if one.endpoint == Endpoint::Prometheus => Source::Unchanged,
        source => source,
    }
}

fn source_for_client(w: &World, access: &AccessList, one: &Related) -> Source {
    let port_trust = &w.host.tls.port_trust;
    if !port_trust.files_are_used() {
        return if access.is_in_use { Source::Unchanged } else { Source::ServerCa };
    }
    let is_of_server_ca = published(w, one).map(|leaf| generation(&leaf).is_none());
    if access.authorities.is_some() && !holder(one.endpoint).is_some_and(|holder| access.issues_for(holder)) {
        let server_ca = Anchor::ServerCaForClients;
        let mut others =
            w.peers.existing().map(|(_, peer)| &peer.port_trust).filter(|port_trust| port_trust.are_known());
        let is_trusted = trust::trusted_by_own_server(w).contains(&server_ca)
            && others.all(|port_trust| port_trust.trusted.contains(&server_ca));
        return if w.host.shared_pair().is_some() && (is_trusted || is_of_server_ca == Some(true)) {
            Source::ServerCa
        } else {
            Source::Unchanged
        };
    }
    let grant = access.grants.get(&one.relation.tag());
    let is_usable = |leaf: Certificate| leaf.is_valid(tls::seconds(w.now_s)) && trust::is_admitted(w, &leaf);
    if let Some(pair) =
        grant.filter(|grant| grant.leaf().is_some_and(is_usable)).and_then(|grant| grant.pair())
    {
        return Source::Own(pair);
    }
    let has_moved = port_trust.member.as_ref().is_some_and(|own| generation(own).is_some());
    if is_of_server_ca.unwrap_or(!has_moved) { Source::ServerCa } else { Source::Unchanged }
}

/// The pair for this relation, and the CAs by which its consumer knows the servers. A proxy also connects to the peer
/// port, so it gets the member CAs together with a pair from one of them.
pub(crate) fn credentials(w: &World, one: &Related) -> Option<(Pair, String)> {
    let pair = match source(w, &w.peers.access, one) {
        Source::Own(pair) => pair,
        Source::ServerCa => client_certificates::pair(w, one)?,
        Source::Unchanged => client_certificates::published(w, one)?,
    };
    let mut ca = w.host.tls.credentials.as_ref()?.ca.clone();
    if one.endpoint == Endpoint::Proxy
        && Certificate::leaf(&pair.certificate).is_some_and(|it| generation(&it).is_some())
    {
        for anchor in &w.host.tls.port_trust.record.trust {
            if let Anchor::Own { members, .. } = anchor {
                ca = format!("{}\n{members}", ca.trim_end());
            }
        }
    }
    Some((pair, ca))
}

/// What the ports must trust for the pairs of related applications: for those that they have once this hook has ended
/// if the hook `publishes`, and otherwise for those that they have now.
fn anchors(w: &World, access: &AccessList, publishes: bool) -> Trust {
    let mut all = Trust::new();
    for one in w.related.iter().filter(|one| one.endpoint.takes_credentials()) {
        let leaf = match if publishes { source(w, access, one) } else { Source::Unchanged } {
            Source::Own(pair) => Certificate::leaf(&pair.certificate),
            Source::ServerCa => None,
            Source::Unchanged if published(w, one).is_none() => continue,
            Source::Unchanged => published(w, one),
        };
        match leaf.filter(|leaf| generation(leaf).is_some()) {
            Some(leaf) => all
                .extend(w.host.tls.port_trust.record.trust.iter().filter(|it| it.has_issued(&leaf)).cloned()),
            None if one.endpoint == Endpoint::Proxy => all.extend(Anchor::SERVER_CA),
            None => all.extend([Anchor::ServerCaForClients]),
        }
    }
    all
}

/// Whether this unit has removed a CA from its port trust. The databag lists that CA until the hook ends, which must not
/// make the ports trust it again.
fn is_dropped(w: &World, anchor: &Anchor) -> bool {
    let trusted = &w.host.tls.port_trust.record.trust;
    !trusted.is_empty() && !trusted.contains(anchor)
}

/// During `rotate-ca`, counts the named clients as one more related application. That application has pairs of the
/// retired CAs when the rotation begins, and is `handed` a new pair as soon as the operator can issue one.
fn add_named_clients(w: &World, access: &AccessList, handed: &mut Trust, now: &mut Trust) {
    if access.retired.is_empty() || !w.has_named_clients() {
        return;
    }
    let is_retired = |anchor: &&Anchor| access.retired.includes(anchor);
    let goal =
        trust::current_generation(w, access).map(|goal| goal.anchor()).filter(|goal| !is_retired(&goal));
    let needed_before = UnitPortTrust::read(&w.peers.own).needed;
    if !goal.as_ref().is_some_and(|goal| needed_before.contains(goal)) {
        handed.extend(needed_before.iter().filter(is_retired).filter(|it| !is_dropped(w, it)).cloned());
    }
    match goal.filter(|goal| trust::is_everywhere(w, goal)) {
        Some(goal) => now.extend([goal]),
        None => now.extend(handed.iter().filter(is_retired).cloned()),
    }
}

/// What the ports must trust for the pairs that clients have or may still be using, and the delay during which they may
/// use their previous pairs, if one is running. Nothing is given up while a relation cannot be read.
pub(super) fn still_in_use(w: &World, access: &AccessList) -> (Trust, Option<Delay>) {
    let before = UnitPortTrust::read(&w.peers.own);
    let held = anchors(w, access, false);
    let mut now = anchors(w, access, w.members().is_some());
    // Until this unit has published its port trust, as after a refresh from the Python charm, there is no record of
    // what it has handed out. The CAs of the pairs in its relations then take that record's place.
    let mut handed = if before.are_known() { before.handed.clone() } else { held.clone() };
    handed.retain(|anchor| !before.are_known() || !is_dropped(w, anchor));
    add_named_clients(w, access, &mut handed, &mut now);
    let all = &now | &handed;
    if w.has_unread_credentials() {
        let unknown = w.host.tls.port_trust.record.trust.iter().filter(|_| !before.are_known());
        return (all.into_iter().chain(unknown.cloned()).collect(), None);
    }
    // A CA that the access list keeps trusted anyway needs no delay. Clients that move from the current generation to
    // the server CA still get the delay, since that generation can be replaced at any time. So do those that
    // `client_authority=auto` moves off the server CA, since the operator can drop that CA at any time.
    let goal = trust::current_generation(w, access).map(|goal| goal.anchor());
    let goal = goal.filter(|goal| !held.contains(goal) && before.told_s.is_none());
    let stays = |it: &Anchor| {
        Some(it) == goal.as_ref() || (*it == Anchor::ServerCaForClients && !access.issues_for(Holder::Db))
    };
    if now.is_empty() || all.difference(&now).all(stays) {
        return (now, None);
    }
    // The delay begins anew whenever this hook moves the last related application off a CA that is to be dropped.
    let takes_nothing = held.difference(&now).all(stays);
    let delay = Delay::recorded(w, before.told_s).filter(|_| takes_nothing).unwrap_or(Delay::from_now(w));
    if delay.is_over(w) { (now, None) } else { (all, Some(delay)) }
}

/// The tags of the relations with an earlier grant that have the new grant's pair from this unit, once this hook has
/// ended.
pub(super) fn replaced(w: &World) -> BTreeSet<String> {
    let access = &w.peers.access;
    let has_new = |one: &&Related| match source(w, access, one) {
        Source::Own(pair) => w.members().is_some() || client_certificates::published(w, one) == Some(pair),
        Source::ServerCa | Source::Unchanged => false,
    };
    let renamed = w.related.iter().filter(|one| access.grants.contains_key(&earlier(&one.relation.tag())));
    renamed.filter(has_new).map(|one| one.relation.tag()).collect()
}

/// Whether members have to wait with their switch to the generation `goal`: a proxy may not know its member CA yet, and
/// would then refuse them.
pub(super) fn proxy_delays_switch(w: &World, access: &AccessList, goal: &Anchor) -> bool {
    let mut endpoints =
        w.related.iter().map(|one| one.endpoint).chain(w.unread.iter().filter_map(|one| one.endpoint()));
    let is_earlier = |anchor: &Anchor| anchor != goal && *anchor != Anchor::ServerCaForClients;
    endpoints.any(|endpoint| endpoint == Endpoint::Proxy) && still_in_use(w, access).0.iter().any(is_earlier)
}

/// The delay in which clients may load pairs from another CA, while it runs.
pub(super) fn running_delay(w: &World, access: &AccessList) -> Option<Delay> {
    still_in_use(w, access).1.filter(|_| w.host.tls.port_trust.files_are_used())
}

/// When the leader ends the first earlier grant (Unix time, in seconds).
fn earlier_grants_until_s(w: &World, access: &AccessList) -> Option<u64> {
    let delays = access.grants.values().filter(|_| w.leads()).filter_map(|it| Delay::recorded(w, it.told_s));
    delays.map(|delay| delay.ends_s(w)).min()
}

/// When the first of the running delays ends in which clients may load new pairs (Unix time, in seconds).
pub(super) fn until_s(w: &World, access: &AccessList) -> Option<u64> {
    let own_s = running_delay(w, access).map(|delay| delay.ends_s(w));
    own_s.into_iter().chain(earlier_grants_until_s(w, access)).min()
}

/// Tells the operator until when the holders of earlier grants have to load their new pairs.
pub(super) fn first_trouble(w: &World, access: &AccessList) -> Option<AccessTrouble> {
    Some(AccessTrouble::Delayed { until: times::deadline(earlier_grants_until_s(w, access)?) })
}
