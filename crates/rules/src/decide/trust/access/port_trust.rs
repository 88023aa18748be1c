//! What etcd's two ports trust, and with which certificates this unit gets in. The rules of [`rotation`] cover the
//! move from the server CA to the member CA and the client CA, the way back at the client port, and each new
//! generation.
//!
//! Each unit signs its own certificates, so none waits for the leader. A missing or damaged file is written again
//! from this unit's own record.

use std::collections::BTreeSet;

use etcd_charm_ports::etcd::Permission;
use etcd_charm_ports::tls::{self, Certificate};

use super::{grants, handed, migration, requests, revocation, trust};
use crate::decide::Next;
use crate::decide::trust::rotation;
use crate::relations::access::{AccessList, CaGeneration, Holder, metrics_serial, successor};
use crate::relations::port_trust::{Anchor, Trust, UnitPortTrust, generation};
use crate::step::Step;
use crate::world::{Credentials, Data, Identity, PortTrustChange, PortTrustRecord, World};

/// Writes the revocation list if it is missing, damaged or outdated. Without that list etcd admits nobody, not even
/// this charm, so this rule is in the runbook's first phase. It waits while this unit has no credentials, as when
/// etcd's directory has been moved away for the removal of the snap.
pub(crate) fn update_revocation_list(w: &World) -> Option<Next> {
    let port_trust = &w.host.tls.port_trust;
    if !port_trust.files_are_used() || w.host.tls.credentials.is_none() {
        return None;
    }
    let serials = revoked_serials(w, &grants::current(w));
    let is_due = port_trust.revoked.as_ref() != Some(&serials);
    if is_due { Next::unless_failed(w, Step::WriteRevoked(serials)) } else { None }
}

/// Has the leader create a generation of the member CA and the client CA, in these cases:
///
/// - A new cluster has not started yet. Its ports then need not trust the server CA.
/// - A cluster without port trust has a quorum and admits the charm. Both ports go on trusting the server CA for now.
/// - Port trust is in use, and its generation is due, retired or lost. This needs a valid server certificate, which
///   shows that this unit's clock is right.
pub(crate) fn create_ca_generation(w: &World) -> Option<Next> {
    w.server_ca.request.as_ref().filter(|_| w.writes_for_application())?;
    let access = grants::current(w);
    if !grants::wants_authorities(w, &access) {
        return None;
    }
    let is_new = !w.was_started()
        && (w.host.disk.data == Data::Empty || w.storage.is_some())
        && w.host.member.restore.is_none();
    let needs = w.peers.existing().flat_map(|(_, peer)| &peer.port_trust.needed);
    let known: Trust =
        needs.chain(w.host.tls.port_trust.record.trust.iter().filter(|_| !is_new)).cloned().collect();
    let is_timely = w.host.server_certificate().is_some_and(|server| server.is_valid(tls::seconds(w.now_s)));
    let is_well =
        w.own_voter().is_some() && w.members().is_some() && w.etcd.permission == Permission::Granted;
    let server_ca = match (&access.authorities, known.is_empty()) {
        (None, true) if is_new => Trust::new(),
        (None, true) if is_well => Anchor::SERVER_CA.into(),
        // The CAs are due or retired, or were lost with the hook that created them.
        (_, false) if is_timely => &known & &Anchor::SERVER_CA.into(),
        _ => return None,
    };
    Next::unless_failed(w, Step::MakeGeneration(server_ca))
}

/// Writes the port trust if its files, its record or this unit's certificates are not what they should be. A running
/// server is marked for a restart if a trust file or the epoch changes.
pub(crate) fn sync_files(w: &World) -> Option<Next> {
    let (port_trust, signed, server) =
        (&w.host.tls.port_trust, w.host.tls.credentials.as_ref()?, w.host.server_certificate()?);
    let access = grants::current(w);
    if trust::current_generation(w, &access).is_none() && !port_trust.files_are_used() {
        return None;
    }
    let identity = due_identity(w, &access, &server);
    let trust = wanted_trust(w, &access, identity.as_ref());
    let files = w.host.trust_files(&trust, signed);
    let record = PortTrustRecord {
        trust,
        revoked: revoked_serials(w, &access),
        withdrawn: &access.withdrawn - &access.revoked,
        epoch: if is_fresh(w) { access.epoch } else { access.epoch.max(port_trust.record.epoch) },
        restarted_epoch: revocation::restarted_epoch(w, &access),
        reset_epoch: port_trust.record.reset_epoch,
        shared: signed.shared.clone(),
        draft: port_trust.record.draft.clone().filter(|_| grants::takes_draft(w)),
    };
    if identity.is_none() && files == port_trust.files && record == port_trust.record {
        return None;
    }
    let restart = (files != port_trust.files || record.epoch != port_trust.record.epoch)
        && !w.host.server.service.is_stopped();
    Next::unless_failed(
        w,
        Step::WritePortTrust(Box::new(PortTrustChange { record, files, identity, restart })),
    )
}

/// This unit's member certificate, if a member CA has issued it to this very unit.
fn own_member_certificate(w: &World) -> Option<&Certificate> {
    let is_own =
        |leaf: &&Certificate| generation(leaf).is_some() && leaf.serial == w.unit_serial(w.unit.number());
    w.host.tls.port_trust.member.as_ref().filter(is_own)
}

/// Whether nothing depends on the port trust files yet: this unit has no certificate of its own from a member CA, and
/// the files do not exist, are an earlier unit's, or have not been used by any server.
fn is_fresh(w: &World) -> bool {
    let is_others = w.host.tls.port_trust.member.as_ref().is_some_and(|leaf| generation(leaf).is_some());
    let is_unused = w.host.disk.data == Data::Empty && w.host.server.service.is_stopped();
    own_member_certificate(w).is_none() && (!w.host.tls.port_trust.files_are_used() || is_others || is_unused)
}

/// The certificates that this unit has to write for itself, as a member and as a client; `None` if it keeps what it
/// has. The goal is the generation that everybody is to use. A switch to the goal is safe once every member trusts it
/// and no proxy may still lack its CA.
///
/// A unit without a certificate of its own from a member CA does the first of these that it can:
///
/// 1. Nothing depends on its files yet, or its member certificate is missing. It signs with the goal at once if the
///    members already use a member CA, or if the certificate is missing and its peer port does not trust the server CA.
/// 2. Its server may be using the member certificate that it has. It signs with the goal once the switch is safe.
/// 3. It copies the server CA's pairs, unless it has those copies already. It also copies nothing if there is no goal,
///    its member certificate is missing, and its peer port does not trust the server CA.
///
/// A unit with such a certificate never goes back to copies. It signs with the goal in each of these cases:
///
/// - Its client pair is missing, or is of another generation than its member certificate.
/// - Its member certificate is of the goal, but has other names than its server certificate.
/// - Its member certificate is of another generation, and either is not valid now or the switch is safe.
fn due_identity(w: &World, access: &AccessList, server: &Certificate) -> Option<Identity> {
    let (port_trust, goal) = (&w.host.tls.port_trust, trust::current_generation(w, access));
    let may_switch = |goal: &&CaGeneration| {
        trust::is_everywhere(w, &goal.anchor()) && !handed::proxy_delays_switch(w, access, &goal.anchor())
    };
    let Some(own) = own_member_certificate(w) else {
        let is_lost =
            port_trust.member.is_none() && !port_trust.record.trust.contains(&Anchor::ServerCaForMembers);
        let is_free = is_fresh(w) || port_trust.member.is_none();
        let starts =
            |_: &&CaGeneration| is_free && (access.is_in_use || (is_lost && port_trust.files_are_used()));
        let own = goal.filter(starts).or(goal.filter(|goal| !is_free && may_switch(goal)));
        let is_copy =
            port_trust.member.as_ref() == Some(server) && port_trust.client.as_ref() == w.host.shared_pair();
        // Without the CAs' keys, only a copy of the server certificate could replace a lost member certificate, and the
        // other members may not trust the server CA.
        let copies = !is_copy && (goal.is_some() || !is_lost);
        return own.cloned().map(Identity::Own).or(copies.then_some(Identity::Copied));
    };
    let client = port_trust.client.as_ref().and_then(|pair| Certificate::leaf(&pair.certificate));
    let is_whole = client.is_some_and(|client| generation(&client) == generation(own));
    let has_names = own.names() == server.names();
    let is_due = |goal: &&CaGeneration| match goal.anchor().has_issued(own) {
        true => !is_whole || !has_names,
        false => !is_whole || !own.is_valid(tls::seconds(w.now_s)) || may_switch(goal),
    };
    goal.filter(is_due).cloned().map(Identity::Own)
}

/// What this unit needs all members to trust, once it has written `identity`, if that is given:
///
/// - the CAs of the pairs that its related applications have or may still be using;
/// - the generation that everybody is to use;
/// - the server CA at both ports, while this unit gets in with copies of that CA's pairs;
/// - the server CA at the client port, unless only the client CA signs for clients;
/// - the generation that has issued this unit's member certificate;
/// - each generation that has issued a person's valid certificate, unless it is retired.
fn needs(w: &World, access: &AccessList, identity: Option<&Identity>) -> Trust {
    let mut all = handed::still_in_use(w, access).0;
    all.extend(trust::current_generation(w, access).map(CaGeneration::anchor));
    let is_of_server_ca = identity
        .map_or(own_member_certificate(w).is_none() && w.host.tls.port_trust.member.is_some(), |it| {
            *it == Identity::Copied
        });
    if is_of_server_ca {
        all.extend(Anchor::SERVER_CA);
    }
    if access.authorities.is_some() && !access.has_own_clients {
        all.insert(Anchor::ServerCaForClients);
    }
    let people = access.grants.values().filter(|grant| grant.holder == Holder::Person);
    let pems = people.flat_map(|grant| grant.longest.values().chain(&grant.certificate));
    let people = pems.filter_map(|pem| Certificate::leaf(pem));
    let people =
        people.filter(|leaf| leaf.is_valid(tls::seconds(w.now_s)) && !access.retired.has_issued(leaf));
    let leaves: Vec<Certificate> = people.chain(own_member_certificate(w).cloned()).collect();
    let has_issued = |anchor: &&Anchor| leaves.iter().any(|leaf| anchor.has_issued(leaf));
    all.extend(w.host.tls.port_trust.record.trust.iter().filter(has_issued).cloned());
    all
}

/// What this unit's ports should trust: all that any unit needs, and the single certificates of `etcd-client`.
///
/// A CA is dropped only when every member has said what it needs, all have seen the current generation, and this unit
/// is a voter that keeps its certificates. A new unit may not see all the others yet, so it starts with what the units
/// that it sees trust. Single certificates follow the access list alone, if that has a generation.
fn wanted_trust(w: &World, access: &AccessList, identity: Option<&Identity>) -> Trust {
    let mut all = rotation::needed(w, needs(w, access, identity));
    all.extend(
        w.peers.existing().filter(|_| is_fresh(w)).flat_map(|(_, peer)| peer.port_trust.trusted.clone()),
    );
    let is_certain = w.own_voter().is_some() && rotation::who_needs_more(w, &all).is_none();
    let may_drop = is_certain && identity.is_none() && is_generation_acknowledged(w, access);
    let begins = is_fresh(w) && w.host.server.service.is_stopped();
    if !may_drop && !begins {
        all.extend(w.host.tls.port_trust.record.trust.iter().cloned());
    }
    all.retain(|anchor| !matches!(anchor, Anchor::Single(_)) || access.authorities.is_none());
    let requests = access.grants.values().filter(|grant| grant.holder == Holder::EtcdClient);
    all.extend(requests.filter_map(|grant| grant.certificate.clone().map(Anchor::Single)));
    // A leader with an earlier revision of the charm may have granted a certificate that stops etcd.
    let is_safe = |pem: &str| Certificate::leaf(pem).is_some_and(|leaf| tls::why_not_single(&leaf).is_none());
    all.retain(|anchor| !matches!(anchor, Anchor::Single(pem) if !is_safe(pem)));
    all
}

/// Whether the access list has a valid generation, and every member has published that it needs it. Until then a member
/// may still switch to the previous generation, or may have done so in a hook that published nothing.
fn is_generation_acknowledged(w: &World, access: &AccessList) -> bool {
    let Some(goal) = trust::current_generation(w, access).map(CaGeneration::anchor) else { return false };
    rotation::who_does_not(w, |peer| peer.port_trust.needed.contains(&goal)).is_none()
}

/// The serial numbers that belong in this unit's revocation list.
///
/// A revoked certificate stays refused, even if the access list is lost; a withdrawn one of `etcd-client` is admitted
/// again when a request is granted with it. etcd compares serial numbers without regard to the issuer, so those of this
/// unit's certificates, and of the certificates issued for current grants, are never listed. The exception is
/// Prometheus: its certificates are only for the monitor service, including those that an earlier release has issued.
pub(super) fn revoked_serials(w: &World, access: &AccessList) -> BTreeSet<String> {
    let record = &w.host.tls.port_trust.record;
    let revoked = &access.revoked | &(&record.revoked - &(&record.withdrawn | &access.withdrawn));
    let mut all = revoked.clone();
    let is_requested = |serial: &&String| access.grants.values().any(|grant| grant.serials.contains(*serial));
    all.extend(access.withdrawn.iter().filter(|serial| !is_requested(serial)).cloned());
    let scrapers = access.grants.values().filter(|grant| grant.holder == Holder::Prometheus);
    all.extend(scrapers.flat_map(|grant| grant.serials.clone()));
    all.insert(metrics_serial());
    let signed = w.host.tls.credentials.iter().flat_map(Credentials::leaves);
    let own =
        signed.filter_map(|pem| Some(Certificate::leaf(pem)?.serial)).chain([w.unit_serial(w.unit.number())]);
    let issued = access
        .grants
        .iter()
        .filter(|(_, grant)| !matches!(grant.holder, Holder::EtcdClient | Holder::Prometheus));
    let in_use = issued.flat_map(|(key, grant)| match successor(key) {
        // The access list still has an earlier grant if the hook that ended it has failed.
        Some(_) => &grant.serials - &revoked,
        None => grant.serials.clone(),
    });
    for serial in own.chain(in_use) {
        all.remove(&serial);
    }
    all
}

/// What this unit publishes about its port trust in its peer databag; `None` until it uses port trust.
pub(crate) fn to_publish(w: &World) -> Option<UnitPortTrust> {
    if !w.host.tls.port_trust.files_are_used() {
        return None;
    }
    let access = grants::current(w);
    let (handed, delay) = handed::still_in_use(w, &access);
    let notice_starts_s = migration::own_starts_s(w, &access);
    Some(UnitPortTrust {
        notices_over: (!notice_starts_s.is_empty()).then(|| migration::notices_over(w, &notice_starts_s)),
        notice_starts_s,
        trusted: trust::trusted_by_own_server(w),
        is_restart_due: w.host.server.restart_due.is_some(),
        keeps_old_server_key: w.keeps_old_server_key(),
        dropping: trust::dropping(w),
        seen_epoch: trust::epoch_to_acknowledge(&access),
        needed: needs(w, &access, None),
        handed,
        told_s: delay.map(|delay| delay.since_s),
        replaced: handed::replaced(w),
    })
}

/// When the rules about access have to run again even without a hook (Unix time, in seconds): for the renewal of the
/// CAs, a unit's departure, the end of the clients' delay or of a notice, or the end of a relation's limit on changes.
pub(crate) fn due_s(w: &World) -> Option<u64> {
    let access = grants::current(w);
    let ca = access.authorities.as_ref().and_then(|own| Certificate::leaf(&own.members.certificate));
    let renewal_s = ca.filter(|_| w.leads()).and_then(|ca| u64::try_from(ca.due_s()).ok());
    // No hook says that a departing unit is gone.
    let departure_s = grants::awaits_departure(w, &access).then_some(w.now_s);
    let all = [
        renewal_s,
        departure_s,
        handed::until_s(w, &access),
        migration::due_s(w, &access),
        requests::due_s(w),
    ];
    all.into_iter().flatten().min()
}
