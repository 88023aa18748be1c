//! Units whose hooks run one decision at a time. Each hook knows Juju as it was at its beginning, and etcd as it is.

use std::collections::{BTreeMap, VecDeque};

use etcd_charm_ports::etcd::{MemberStatus, UserChange, Users};
use etcd_charm_ports::juju::{Databag, RelationId};
use etcd_charm_ports::tls::{self, Certificate, Validity};
use serde_json::{Map, Value};

use super::client::Client;
use super::etcd::{Server, change_user};
use super::steps::{install, record_access, write, write_files};
use super::theft::Theft;
use crate::decide::reports::publication::publication;
use crate::decide::trust::access::port_trust;
use crate::decide::trust::certificates::ca_rotation;
use crate::decide::{Next, next};
use crate::options::Options;
use crate::reason::Reason;
use crate::relations::access::AccessList;
use crate::relations::ca_trust::UnitTrust;
use crate::relations::certificates::{Pair, Request, server_renewal_s};
use crate::relations::cluster::UnitRecord;
use crate::relations::port_trust::UnitPortTrust;
use crate::rig::worlds::{converge_files, settled, status, three};
use crate::step::Step;
use crate::world::*;

const ALWAYS: Validity = Validity { not_before_s: 0, not_after_s: 3_000_000_000 };

#[derive(Debug, Clone)]
pub(crate) struct Unit {
    /// As its last decision saw it. The machine and the unit's databags last.
    pub world: World,
    /// `None` while its member is down.
    pub server: Option<Server>,
    /// The hook in progress, with the changes of users that its step has still to make.
    pub hook: Option<VecDeque<UserChange>>,
    /// How many options had been set when that hook began.
    pub options_seen: usize,
    /// How many revocations had been reported when that hook began, and when the last one that took a step began.
    pub revocations_seen: [usize; 2],
    pub published: BTreeMap<RelationId, Databag>,
    /// What the server CA has for it.
    pub offer: Credentials,
    /// The renewal that the offer answers.
    pub renewed_s: Option<u64>,
}

#[derive(Debug, Clone)]
pub(crate) struct Cluster {
    pub units: Vec<Unit>,
    pub leader: usize,
    pub now_s: u64,
    pub options: Map<String, Value>,
    pub options_set: usize,
    pub application: Databag,
    pub users: Users,
    pub snapshot: Users,
    pub clients: Vec<Client>,
    /// The certificates whose holders were reported as revoked, in that order.
    pub revoked: Vec<Certificate>,
    pub theft: Theft,
    /// The server CA.
    pub provider: tls::Authority,
    /// The provider answers no request for a renewal.
    pub is_provider_silent: bool,
    /// The operator has asked the client port to trust the server CA, whose shared pair cannot be revoked.
    pub was_reopened: bool,
    /// Since when the operator has left `client_authority` alone; `None` once they have chosen a mode.
    pub auto_since_s: Option<u64>,
    /// `shop` has had an entry in `client_prefixes`, so its request is judged anew without one.
    pub was_shop_named: bool,
    /// A member that is down does not start.
    pub is_stuck: bool,
    pub restarts: usize,
    /// How often a member has reset its clients' connections.
    pub resets: usize,
    /// How many steps and changes of databags there have been.
    pub changes: usize,
    /// The first promise that was broken.
    pub fault: Option<String>,
}

pub(crate) fn server_ca() -> tls::Authority {
    tls::Authority::create(&uuid::Uuid::new_v4().to_string(), ALWAYS).unwrap()
}

pub(crate) fn signed(ca: &tls::Authority, name: &str, sans: &[String]) -> Pair {
    let request = tls::Request::new(name, sans).unwrap();
    Pair { certificate: ca.sign(&request.csr_pem, name, sans, ALWAYS, None).unwrap(), key: request.key_pem }
}

/// What a new server CA gives each of three units.
pub(super) fn offers(ca: &tls::Authority) -> [Credentials; 3] {
    let shared = signed(ca, "client", &[]);
    [1, 2, 3].map(|host| {
        let server = signed(ca, "server", &[format!("10.0.0.{host}")]);
        Credentials {
            ca: ca.certificate_pem.clone(),
            server_certificate: server.certificate,
            server_key: server.key,
            shared: Some(shared.clone()),
        }
    })
}

impl Cluster {
    /// As the Python charm has left it, with Kubernetes as its client, and with two users of the operator's.
    pub fn inherited(count: usize) -> Cluster {
        let unit = |(number, offer): (u32, Credentials)| {
            let mut w = settled(number, &three()[..count]);
            install(&mut w.host, offer.clone());
            w.server_ca.request = Some(Request::new(&w.unit, &w.addresses.all, &[]));
            (w.server_ca.answer, w.server_ca.has_units) = (ServerCaReply::Usable(offer.clone()), false);
            w.juju.peers.own.insert("db-ingress-address".into(), format!("10.0.0.{}", number + 1));
            w.host.tls.trusted = Some(offer.ca.clone());
            converge_files(&mut w);
            let shared = offer.shared.as_ref().unwrap();
            let pair = [("ca", &offer.ca), ("cert", &shared.certificate), ("key", &shared.key)];
            let pair = pair.map(|(key, value)| (format!("client_{key}"), value.clone()));
            let published = [("db:1".parse().unwrap(), pair.into())].into();
            let server = Some(Server::start(&w.host));
            Unit {
                world: w,
                server,
                hook: None,
                options_seen: 0,
                revocations_seen: [0; 2],
                published,
                offer,
                renewed_s: None,
            }
        };
        let provider = server_ca();
        let units: Vec<Unit> = (0..).zip(offers(&provider)).take(count).map(unit).collect();
        let theirs = [("bob".to_owned(), ["root".to_owned()].into()), ("carol".to_owned(), [].into())];
        let users = Users { users: theirs.into(), ..Users::default() };
        let mut cluster = Cluster {
            now_s: units[0].world.now_s,
            auto_since_s: Some(units[0].world.now_s),
            units,
            leader: 0,
            options: Map::from_iter([("snapd_refresh".to_owned(), "".into())]),
            options_set: 0,
            application: Databag::new(),
            snapshot: users.clone(),
            users,
            clients: Vec::new(),
            revoked: Vec::new(),
            theft: Theft::default(),
            provider,
            is_provider_silent: false,
            was_reopened: false,
            was_shop_named: false,
            is_stuck: false,
            restarts: 0,
            resets: 0,
            changes: 0,
            fault: None,
        };
        cluster.relate("k8s");
        (0..count).for_each(|at| cluster.hand_over(at));
        cluster
    }

    /// The world of a hook or action that begins now on this unit.
    pub fn world(&mut self, at: usize) -> &World {
        let bags: Vec<Databag> = self.units.iter().map(|unit| unit.world.peers.own.clone()).collect();
        let Unit { world: w, published, offer, .. } = &mut self.units[at];
        for (name, peer) in &mut w.juju.peers.units {
            let bag = &bags[name.number() as usize];
            (peer.record, peer.trust, peer.port_trust) =
                (UnitRecord::read(bag), UnitTrust::read(bag), UnitPortTrust::read(bag));
        }
        (w.juju.peers.application, w.juju.peers.access) =
            (self.application.clone(), AccessList::read(&self.application));
        w.options = Options::parse(&self.options);
        w.leadership = if at == self.leader { Leadership::Leader } else { Leadership::Follower };
        (w.server_ca.answer, w.attempts) = (ServerCaReply::Usable(offer.clone()), Attempts::default());
        w.server_ca.created.ca = Some(offer.ca.clone());
        (w.juju.related, w.juju.unread) = Default::default();
        self.clients.iter().for_each(|client| client.show(w, published));
        self.look(at)
    }

    fn look(&mut self, at: usize) -> &World {
        let are_up: Vec<bool> = self.units.iter().map(|unit| unit.server.is_some()).collect();
        let w = &mut self.units[at].world;
        for (member, is_up) in three().iter().zip(&are_up) {
            w.etcd
                .health
                .insert(member.id, if *is_up { Health::Healthy } else { Health::Unhealthy("down".into()) });
        }
        let running = MemberStatus { version: w.installed_version().unwrap(), ..status(&three()[at]) };
        (w.etcd.own_server, w.host.server.service) = match are_up[at] {
            true => (OwnServer::Answering(Box::new(running)), Service::Running),
            false => (OwnServer::Down, Service::Stopped),
        };
        let asks = w.leads() && w.host.tls.port_trust.files_are_used();
        w.etcd.users =
            if asks { Reading::Known(self.users.clone()) } else { Reading::Unknown("not asked".into()) };
        w.now_s = self.now_s;
        w
    }

    /// One step of the hook in progress, or of a new one. Returns whether the hook goes on.
    pub fn advance(&mut self, at: usize, is_kept: bool) -> bool {
        if self.units[at].hook.is_none() {
            self.world(at);
            let unit = &mut self.units[at];
            (unit.hook, unit.options_seen) = (Some(VecDeque::new()), self.options_set);
            unit.revocations_seen[0] = self.revoked.len();
        }
        if let Some(change) = self.units[at].hook.as_mut().and_then(VecDeque::pop_front) {
            self.change_user(&change);
        } else {
            match next(self.look(at)) {
                Next::Do(step) if self.units[at].world.attempts.failed(step.kind()).is_none() => {
                    self.perform(at, step);
                }
                Next::Done(Reason::Healthy { .. }) if is_kept => {
                    self.publish(at);
                    self.judge_active(at);
                }
                _ if is_kept => self.publish(at),
                _ => self.kill(at),
            }
        }
        self.units[at].revocations_seen[1] = self.units[at].revocations_seen[0];
        self.judge();
        self.units[at].hook.is_some()
    }

    pub fn change_user(&mut self, change: &UserChange) {
        let is_accepted = change_user(&mut self.users, change);
        self.demand(is_accepted, || format!("etcd refuses {change:.80?}"));
    }

    pub fn hook(&mut self, at: usize) {
        let ends = (0..200).any(|_| !self.advance(at, true));
        self.demand(ends, || "a hook does not end".to_owned());
    }

    pub fn kill(&mut self, at: usize) {
        self.units[at].hook = None;
    }

    fn perform(&mut self, at: usize, step: Step) {
        let is_blocked = match step {
            Step::RestartService => self.units.iter().any(|unit| unit.server.is_none()),
            Step::StartService => self.is_stuck,
            _ => false,
        };
        let Unit { world: w, hook, .. } = &mut self.units[at];
        if is_blocked {
            w.attempts.failed.insert(step.kind(), "a member is down".into());
            return;
        }
        self.changes += 1;
        w.attempts.done.insert(step.kind());
        match step {
            Step::ChangeUsers(changes) => *hook = Some(changes.concat().into()),
            Step::StartService | Step::RestartService => self.start(at),
            Step::ResetConnections { .. } => {
                write_files(w, step);
                self.reset_connections(at);
            }
            other => write_files(w, other),
        }
    }

    /// Clients that the member still admits connect again at once.
    fn reset_connections(&mut self, at: usize) {
        self.resets += 1;
        for one in 0..self.clients.len() {
            self.clients[one].watches[at] = self.widest(&self.clients[one], Some(at));
        }
    }

    pub fn start(&mut self, at: usize) {
        let unit = &mut self.units[at];
        (unit.server, unit.world.host.server.restart_due) = (Some(Server::start(&unit.world.host)), None);
        self.restarts += 1;
        self.clients.iter_mut().for_each(|client| client.watches[at].clear());
    }

    fn publish(&mut self, at: usize) {
        let Unit { world: w, published, hook, .. } = &mut self.units[at];
        self.changes += write(&mut self.application, record_access(w));
        for (relation, changes) in publication(w, "token").unit {
            self.changes += match relation.endpoint() {
                "cluster" => write(&mut w.juju.peers.own, changes),
                "certificates" => write(&mut w.server_ca.published, changes),
                _ => write(published.entry(relation).or_default(), changes),
            };
        }
        *hook = None;
        self.hand_over(at);
        self.renew_server_pair(at);
    }

    /// The provider creates a new key whenever the unit's request names another renewal.
    fn renew_server_pair(&mut self, at: usize) {
        let Unit { world: w, offer, renewed_s, .. } = &mut self.units[at];
        let requested_s = server_renewal_s(&w.server_ca.published);
        if requested_s != *renewed_s && !self.is_provider_silent {
            *offer = offer.with_server(offers(&self.provider)[at].server());
            *renewed_s = requested_s;
            self.changes += 1;
        }
    }

    /// Runs hooks until they change nothing.
    pub fn quiesce(&mut self) {
        let count = self.units.len();
        (0..count).for_each(|at| self.hook(at));
        let ends = (0..30).any(|_| {
            let before = self.changes;
            (0..count).for_each(|at| self.hook(at));
            self.changes == before || self.fault.is_some()
        });
        self.demand(ends, || "the hooks or the restarts do not come to an end".to_owned());
        (0..self.clients.len()).for_each(|at| self.judge_service(at, true));
    }

    /// When the first unit wants to look again.
    pub fn due_s(&mut self) -> Option<u64> {
        let due_s = |w: &World| port_trust::due_s(w).into_iter().chain(ca_rotation::continues_s(w)).min();
        (0..self.units.len()).filter_map(|at| due_s(self.world(at))).min()
    }

    /// The same, with a regular check for as long as a unit has announced work for the next hours.
    pub fn settle(&mut self) {
        let ends = (0..60).any(|_| {
            self.quiesce();
            let is_waiting = self.due_s().is_some_and(|due_s| due_s < self.now_s + 7200);
            self.now_s += if is_waiting { 300 } else { 0 };
            !is_waiting || self.fault.is_some()
        });
        self.demand(ends || self.is_stuck, || "the waiting does not come to an end".to_owned());
    }
}
