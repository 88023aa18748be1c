//! Three units whose hooks run in any order and may be discarded, with real certificates. After every step all
//! members must trust each other, and every pair that a client has or has just had.

mod clients;

use std::collections::BTreeSet;

use proptest::prelude::*;
use proptest::test_runner::TestRunner;

use super::{gates, handed, ledger, people};
use crate::decide::Next;
use crate::decide::rig::check::enforce;
use crate::decide::rig::worlds::{consumer, settled, three};
use crate::issuing::access as issuing;
use crate::juju::Databag;
use crate::paths::gates::MEMBER;
use crate::relations::access::Ledger;
use crate::relations::certificates::{Pair, Request};
use crate::relations::gates::{Anchor, UnitGates};
use crate::step::Step;
use crate::tls::{self, Certificate, Validity};
use crate::world::*;

const YEAR_S: u64 = 365 * 86_400;

struct Cluster {
    units: Vec<World>,
    /// What each running server trusts at its peer port and at its client port.
    loaded: Vec<[String; 2]>,
    restarts: usize,
}

fn signed(ca: &tls::Authority, name: &str, sans: &[String]) -> Pair {
    let request = tls::Request::new(name, sans).unwrap();
    let validity = Validity { not_before_s: 0, not_after_s: 3_000_000_000 };
    Pair {
        certificate: ca.sign(&request.csr_pem, (name, sans), validity, None).unwrap(),
        key: request.key_pem,
    }
}

fn signer() -> tls::Authority {
    tls::Authority::create("signer", Validity { not_before_s: 0, not_after_s: 3_000_000_000 }).unwrap()
}

fn bag(pairs: &[(&str, &str)]) -> Databag {
    pairs.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect()
}

impl Cluster {
    /// As an earlier revision has left it, with a consumer and a proxy. The first unit leads.
    fn inherited() -> Cluster {
        let ca = signer();
        let shared = signed(&ca, "client", &[]);
        let unit = |number: u32| {
            let mut w = settled(number, &three());
            let server = signed(&ca, "server", &[format!("10.0.0.{}", number + 1)]);
            w.host.credentials = Some(Credentials {
                ca: ca.certificate_pem.clone(),
                server_certificate: server.certificate,
                server_key: server.key,
                client_certificate: shared.certificate.clone(),
                client_key: shared.key.clone(),
            });
            w.authority.request = Some(Request::new(&w.unit, &w.addresses.all, &[]));
            let published = bag(&[("client_cert", &shared.certificate), ("client_key", &shared.key)]);
            let related = |id| Related { published: published.clone(), ..consumer(id) };
            w.related = vec![related("db:7"), related("proxy:8")];
            w.leadership = if number == 0 { Leadership::Leader } else { Leadership::Follower };
            w
        };
        let loaded = vec![[ca.certificate_pem.clone(), ca.certificate_pem.clone()]; 3];
        Cluster { units: (0..3).map(unit).collect(), loaded, restarts: 0 }
    }

    fn change(&mut self, change: impl Fn(&mut World)) {
        self.units.iter_mut().for_each(change);
    }

    fn perform(w: &mut World, step: Step) {
        enforce(w, &Next::Do(step.clone()));
        match step {
            Step::MakeGateAuthorities(signers) => {
                w.host.gates.record.draft =
                    Some(GateDraft { authorities: issuing::make(w.now_s).unwrap(), signers });
            }
            Step::WriteGates(change) => {
                if let Some(identity) = &change.identity {
                    let [member, client] = issuing::identity(identity, w).unwrap();
                    (w.host.gates.member, w.host.gates.client) =
                        (Certificate::leaf(&member.certificate), Some(client));
                }
                w.host.restart_due = w.host.restart_due.or(change.restart.then(RestartDue::default));
                w.host.gates.revoked = Some(change.record.revoked.clone());
                (w.host.gates.record, w.host.gates.files) = (change.record, change.files);
            }
            other => panic!("{other}"),
        }
    }

    /// One hook. It may not get the restart lock, and Juju may discard what it publishes.
    fn hook(&mut self, at: usize, may_restart: bool, is_kept: bool) {
        for steps in 0.. {
            assert!(steps < 12, "it does not settle");
            let w = &mut self.units[at];
            match gates::make_authorities(w).or_else(|| gates::next(w)) {
                Some(Next::Do(step)) => Cluster::perform(w, step),
                _ if may_restart && w.host.restart_due.take().is_some() => {
                    w.host.config = Some(ConfigFile::new(format!("# {MEMBER}")));
                    self.loaded[at] = w.host.gates.files.clone();
                    self.restarts += 1;
                }
                _ => break,
            }
            self.assert_trusted();
        }
        if is_kept {
            self.publish(at);
        }
    }

    fn publish(&mut self, at: usize) {
        let mut ledger = ledger::current(&self.units[at]);
        for (key, ca) in ledger::to_sign(&ledger).into_iter().filter(|_| self.units[at].leads()) {
            let grant = ledger.grants.get_mut(&key).unwrap();
            let pair = issuing::client(&ca, &grant.name, None).unwrap();
            grant.renew(pair.certificate, Some(pair.key));
        }
        self.change(|w| w.peers.ledger = ledger.clone());
        let w = &mut self.units[at];
        let (unit, own) = (w.unit.clone(), gates::own(w));
        let told: Vec<_> = w.related.iter().map(|one| handed::credentials(w, one)).collect();
        for (one, (pair, _)) in w.related.iter_mut().zip(told).filter_map(|(one, told)| Some((one, told?))) {
            one.published = bag(&[("client_cert", &pair.certificate), ("client_key", &pair.key)]);
        }
        if let Some(own) = own {
            w.peers.own.extend([own.write()].map(|(key, value)| (key, value.unwrap())));
            self.change(|w| {
                w.peers.units.get_mut(&unit).into_iter().for_each(|peer| peer.gates = own.clone())
            });
        }
        self.assert_trusted();
    }

    fn settle(&mut self) {
        (0..18).for_each(|turn| self.hook(turn % 3, true, true));
    }

    fn wait(&mut self, seconds: u64) {
        self.change(|w| w.now_s += seconds);
        self.settle();
    }

    /// At how many of the three members this certificate gets in at the peer port (0) or the client port (1).
    fn admits(&self, port: usize, pem: &str) -> usize {
        let serial = Certificate::leaf(pem).unwrap().serial;
        let admits = |(w, loaded): &(&World, &[String; 2])| {
            let issuers = tls::issuers(pem, &tls::Bundle::parse(&loaded[port]).unwrap());
            !issuers.certificates().is_empty() && !w.host.gates.record.revoked.contains(&serial)
        };
        self.units.iter().zip(&self.loaded).filter(admits).count()
    }

    fn assert_trusted(&self) {
        let all = self.units.len();
        for w in &self.units {
            let server = w.host.credentials.as_ref().unwrap().server_certificate.clone();
            assert_eq!(
                self.admits(0, &w.host.gates.member.as_ref().map_or(server, Certificate::to_pem)),
                all
            );
            assert_eq!(
                self.admits(1, &String::from_utf8(w.host.client_credentials().unwrap().cert_pem).unwrap()),
                all
            );
            for one in w.related.iter().filter(|one| one.endpoint.takes_credentials()) {
                assert_eq!(self.admits(1, &one.published["client_cert"]), all, "{}", one.relation);
                let is_proxy = one.relation.endpoint() == "proxy";
                assert!(!is_proxy || self.admits(0, &one.published["client_cert"]) == all);
            }
        }
    }

    fn given(&self, at: usize) -> String {
        self.units[1].related[at].published["client_cert"].clone()
    }

    fn set(&mut self, is_own: bool) {
        self.change(|w| w.juju.options.as_mut().unwrap().access.is_own = Some(is_own));
    }

    fn own() -> Cluster {
        let mut cluster = Cluster::inherited();
        cluster.set(true);
        cluster.settle();
        cluster.wait(600);
        cluster
    }
}

/// To the own authorities at both ports, to their next generation, and back at the client port. Each case checks
/// thousands of signatures, so there are few.
#[test]
fn nobody_is_locked_out_in_whatever_order_hooks_run() {
    let orders = prop::collection::vec((0..3_usize, any::<[bool; 3]>()), 16);
    let config = ProptestConfig { cases: 3, failure_persistence: None, ..ProptestConfig::default() };
    let outcome = TestRunner::new(config).run(&orders.no_shrink(), |hooks| {
        let mut cluster = Cluster::inherited();
        let changes: [fn(&mut Cluster); 3] =
            [|it| it.set(true), |it| it.change(|w| w.now_s += 7 * YEAR_S), |it| it.set(false)];
        for change in changes {
            let before = cluster.given(0);
            change(&mut cluster);
            for (at, [may_restart, is_kept, is_late]) in &hooks {
                cluster.change(|w| w.now_s += if *is_late { 400 } else { 0 });
                cluster.hook(*at, *may_restart, *is_kept);
            }
            (0..3).for_each(|_| cluster.wait(600));
            prop_assert_ne!(cluster.given(0), before);
            let anchors = cluster.units.iter().flat_map(|w| &w.host.gates.record.trust);
            let own: BTreeSet<&Anchor> =
                anchors.filter(|anchor| **anchor != Anchor::SignerOfClients).collect();
            prop_assert_eq!(own.len(), 1);
        }
        Ok(())
    });
    outcome.unwrap();
}

#[test]
fn a_refresh_closes_the_peer_port_with_two_restarts_each_and_leaves_the_client_port() {
    let mut cluster = Cluster::inherited();
    cluster.change(|w| w.related.truncate(1));
    let before = cluster.given(0);
    cluster.settle();
    assert_eq!((cluster.admits(0, &before), cluster.admits(1, &before), cluster.restarts), (0, 3, 6));
    assert_eq!(cluster.given(0), before);
    assert_eq!(cluster.units[2].host.user().as_deref(), Some("root"));
}

#[test]
fn what_a_client_had_works_until_its_time_is_over() {
    let mut cluster = Cluster::inherited();
    let before = cluster.given(0);
    cluster.set(true);
    cluster.settle();
    assert_ne!(cluster.given(0), before);
    cluster.wait(599);
    assert_eq!((cluster.admits(0, &before), cluster.admits(1, &before)), (3, 3));
    assert_eq!(gates::due_s(&cluster.units[1]), Some(cluster.units[1].now_s + 1));
    cluster.wait(1);
    assert_eq!(
        (cluster.admits(0, &before), cluster.admits(1, &before), cluster.admits(0, &cluster.given(0))),
        (0, 0, 0)
    );
}

#[test]
fn the_clients_of_a_single_unit_get_their_time_too() {
    let mut cluster = Cluster::inherited();
    cluster.units.truncate(1);
    let w = &mut cluster.units[0];
    (w.etcd.membership, w.peers.units) = (Membership::Confirmed(three()[..1].to_vec()), Default::default());
    let before = w.related[0].published["client_cert"].clone();
    cluster.set(true);
    (0..4).for_each(|_| cluster.hook(0, true, true));
    assert_ne!(cluster.units[0].related[0].published["client_cert"], before);
    assert_eq!((cluster.admits(0, &before), cluster.admits(1, &before)), (1, 1));
}

#[test]
fn a_removed_relation_is_refused_for_good_and_an_unreadable_one_is_not() {
    let mut cluster = Cluster::own();
    let (given, restarts) = (cluster.given(0), cluster.restarts);
    cluster.change(|w| {
        let relation = w.related.remove(0).relation;
        w.unread.push(Unread { relation, why: "permission denied".into() });
    });
    cluster.settle();
    assert_eq!(cluster.admits(1, &given), 3);
    cluster.change(|w| w.unread.clear());
    (0..3).for_each(|at| cluster.hook(at, false, true));
    assert_eq!((cluster.admits(1, &given), cluster.restarts), (0, restarts));
    cluster.settle();
    assert_eq!(cluster.restarts, restarts + 3);
    // Not even the loss of the ledger brings it back, or locks anybody out.
    cluster.change(|w| w.peers.ledger = Ledger::default());
    cluster.hook(1, true, true);
    cluster.settle();
    assert_eq!((cluster.admits(1, &given), cluster.units[0].peers.ledger.has_own_clients), (0, true));
}

#[test]
fn a_new_unit_starts_with_what_the_cluster_uses() {
    let cluster = Cluster::own();
    let mut w = cluster.units[2].clone();
    (w.host.gates, w.host.data, w.host.service) = (Gates::default(), Data::Empty, Service::Stopped);
    w.peers.own.clear();
    w.related.clear();
    let Some(Next::Do(step)) = gates::next(&w) else { panic!() };
    Cluster::perform(&mut w, step);
    assert_eq!(
        (gates::next(&w), &w.host.gates.record.trust),
        (None, &cluster.units[0].host.gates.record.trust)
    );
    assert_eq!(cluster.admits(0, &w.host.gates.member.as_ref().unwrap().to_pem()), 3);
    assert_eq!(gates::own(&w).as_ref().map(UnitGates::are_known), Some(true));
    w.host.gates.revoked = None;
    assert_eq!(gates::mend(&w), Some(Next::Do(Step::WriteRevoked(BTreeSet::new()))));
}

#[test]
fn a_second_move_gets_the_whole_delay() {
    let mut cluster = Cluster::inherited();
    let before = cluster.given(0);
    cluster.settle();
    cluster.wait(590);
    cluster.set(true);
    cluster.settle();
    cluster.wait(599);
    assert_eq!(cluster.admits(1, &before), 3);
    cluster.wait(1);
    assert_eq!(cluster.admits(1, &before), 0);
}

#[test]
fn the_client_port_stays_open_if_the_option_is_taken_back_in_time() {
    for (seconds, admitting) in [(599, 3), (600, 0)] {
        let mut cluster = Cluster::inherited();
        let before = cluster.given(0);
        cluster.set(true);
        cluster.settle();
        cluster.wait(seconds);
        cluster.change(|w| w.juju.options.as_mut().unwrap().access.is_own = None);
        (0..3).for_each(|_| cluster.wait(600));
        assert_eq!(cluster.admits(1, &before), admitting);
    }
}

#[test]
fn a_revocation_is_reported_only_if_the_pair_that_the_client_has_is_refused() {
    let mut cluster = Cluster::inherited();
    cluster.change(|w| {
        w.peers.units.values_mut().for_each(|peer| peer.record.inherited.extend(["db-7".to_owned()]));
    });
    let revoke = |cluster: &Cluster| people::revoke(&cluster.units[0], "client-db-7");
    cluster.settle();
    assert!(revoke(&cluster).unwrap_err().contains("client_authority=own"));
    cluster.set(true);
    cluster.settle();
    assert!(revoke(&cluster).unwrap_err().contains("still admit"));
    cluster.wait(600);
    let (stolen, ledger) = (cluster.given(0), revoke(&cluster).unwrap());
    assert_eq!(Certificate::leaf(&stolen).unwrap().common_name.as_deref(), Some("client"));
    for w in &mut cluster.units[1..] {
        // No later rule is reached.
        w.peers.ledger = ledger.clone();
        let Some(Next::Do(Step::WriteRevoked(serials))) = gates::mend(w) else { panic!() };
        assert!(serials.contains(&Certificate::leaf(&stolen).unwrap().serial));
    }
}

#[test]
fn revocations_and_grants_outlast_the_loss_of_the_keys() {
    let mut w = Cluster::own().units.remove(0);
    let ledger = people::revoke(&w, "client-db-7").unwrap();
    let mut bag: Databag = ledger.write().into_iter().map(|(key, value)| (key, value.unwrap())).collect();
    assert_eq!(Ledger::read(&bag), ledger);
    bag.retain(|_, value| !value.contains("PRIVATE KEY"));
    w.peers.ledger = Ledger::read(&bag);
    assert!(!ledger.revoked.is_empty() && w.peers.ledger.revoked == ledger.revoked);
    assert!(w.peers.ledger.grants.keys().eq(ledger.grants.keys()));
    assert!(people::revoke(&w, "client").is_err());
}
