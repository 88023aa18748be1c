//! One hook: what it observes, what its steps do, and what it publishes.

use etcd_charm_ports::etcd::{MemberStatus, Users};
use etcd_charm_ports::tls::{self, Certificate};

use super::authority::Kind;
use super::cluster::{CHECK_S, Cluster, Unit};
use crate::decide::reports::publication::publication;
use crate::decide::trust::certificates::client_certificates::to_share;
use crate::decide::trust::certificates::internal_authority::to_issue;
use crate::decide::{Next, TIMED, next, steady};
use crate::hook_loop::STEPS_MAX;
use crate::issuing;
use crate::options::Options;
use crate::reason::Reason;
use crate::relations::access::AccessList;
use crate::relations::authority::{ClientRequest, ServerCaRecord};
use crate::relations::certificates::{Pair, Request};
use crate::relations::cluster::ClusterRecord;
use crate::rig::access::etcd::Server;
use crate::rig::access::steps::{record_access, write, write_files};
use crate::rig::worlds::{consumer, member, status, unstarted};
use crate::state::store_check::StoreCheck;
use crate::step::Step;
use crate::world::restart_safety::{Dependents, RestartKind, dependents, why_not_restart};
use crate::world::*;

impl Cluster {
    fn unit(&mut self, number: u32) -> &mut Unit {
        self.units.get_mut(&number).unwrap()
    }

    /// Time has passed: systemd starts etcd at a boot, and a regular check may be due.
    pub fn wake(&mut self, number: u32) {
        let now_s = self.now_s;
        if self.units[&number].boot_s == now_s {
            self.start_server(number);
            return self.notify_all();
        }
        let is_judged = self.judgement_times().contains(&now_s);
        let unit = self.unit(number);
        if is_judged || unit.check_s <= now_s {
            let is_steady = steady::voters(&unit.world.host, &unit.world.etcd, now_s).is_some();
            unit.has_hook |= !is_steady || now_s >= unit.steady_until_s;
            if !unit.has_hook && unit.check_s <= now_s {
                unit.check_s = unit.steady_until_s;
            }
        }
    }

    /// The world of an action that begins now on this unit.
    pub fn observe(&mut self, number: u32) -> World {
        let bags = self.ask_juju(number);
        self.look(number, &bags);
        self.units[&number].world.clone()
    }

    /// Juju discards one hook in twenty after its steps, and repeats it.
    pub fn hook(&mut self, number: u32) {
        let bags = self.ask_juju(number);
        let mut steps = Vec::new();
        let reason = loop {
            self.look(number, &bags);
            match next(&self.units[&number].world) {
                Next::Do(step) if self.units[&number].world.attempts.failed(step.kind()).is_some() => {
                    break None;
                }
                Next::Do(step) => {
                    steps.push(step.kind());
                    assert!(steps.len() < STEPS_MAX, "{steps:?}");
                    self.perform(number, step);
                }
                Next::Wait(waiting) => break Some(waiting.reason()),
                Next::Done(reason) => break Some(reason),
            }
        };
        self.ledger.note(self.now_s, number, steps, reason.clone());
        if self.rng.u8(..20) > 0 {
            self.unit(number).has_hook = false;
            self.unit(number).status = reason;
            let has_shared = self.publish(number);
            self.plan_check(number, has_shared);
            self.plant_after_hook(number);
        }
    }

    /// Off the fast path the charm decides every five minutes. Here such checks get rarer while they change nothing.
    /// The daily look into the snap store is left out, so that nothing can depend on it.
    fn plan_check(&mut self, number: u32, has_shared: bool) {
        let now_s = self.now_s;
        let longest_s = self.authority.life.leaf_s / 12;
        let unit = self.unit(number);
        let w = &unit.world;
        let mut times = Vec::from_iter(TIMED.iter().filter_map(|due_s| due_s(w)));
        let is_healthy = matches!(unit.status, Some(Reason::Healthy { .. })) && w.attempts.failed.is_empty();
        let is_steady = is_healthy && !has_shared && steady::voters(&w.host, &w.etcd, now_s).is_some();
        unit.steady_until_s = if is_steady { times.iter().copied().fold(u64::MAX, u64::min) } else { 0 };
        if has_shared || !w.attempts.done.is_empty() {
            unit.changed_s = now_s;
        }
        if unit.steady_until_s <= now_s {
            times.push(now_s + (200 * (now_s - unit.changed_s)).clamp(CHECK_S, longest_s));
        }
        times.extend(w.host.tls.certificates.as_ref().map(|own| own.due_s + CHECK_S));
        unit.check_s = times.into_iter().filter(|at_s| *at_s > now_s).fold(u64::MAX, u64::min);
    }

    fn ask_juju(&mut self, number: u32) -> ServerCaBags {
        let others = self.units.iter().filter(|(other, _)| **other != number);
        let peers = others.map(|(_, it)| (it.world.unit.clone(), Peer::read(&it.world.peers.own))).collect();
        let expected = self.units.values().map(|it| it.world.unit.clone()).collect();
        let Unit { world: w, to_authority, to_consumers, .. } = self.units.get_mut(&number).unwrap();
        w.peers.units = peers;
        w.peers.expected = Some(expected);
        w.peers.application = self.application.clone();
        w.peers.access = AccessList::read(&self.application);
        w.peers.server_ca_record = ServerCaRecord::read(&self.application);
        w.peers.cluster = ClusterRecord::read(&self.application, &w.peers.settings);
        w.options = Options::parse(&self.options);
        w.leadership = if number == self.leader { Leadership::Leader } else { Leadership::Follower };
        w.attempts = Attempts::default();
        w.now_s = self.now_s;
        w.host.software.store_check = Some(StoreCheck { at_s: self.now_s, channel: None, offer: None });
        w.related.clear();
        for relation in &self.consumers {
            let published = to_consumers.get(relation).cloned().unwrap_or_default();
            w.related.push(Related { published, ..consumer(&relation.to_string()) });
        }
        if self.authority.kind != Kind::Internal {
            w.related.push(Related {
                application: "authority".to_owned(),
                published: to_authority.clone(),
                said: vec![self.authority.unit_bag.clone()],
                said_by_application: Reading::Known(self.authority.application_bag.clone()),
                ..consumer("certificates:1")
            });
        }
        ServerCaBags::take(&mut w.juju.related, &[], &w.juju.unit)
    }

    /// Whether the charm on one unit gets an answer from another's server.
    fn reaches(&self, from: u32, to: u32) -> bool {
        let own = self.units[&from].world.host.tls.certificates.as_ref();
        own.is_some_and(|own| self.units[&to].is_known_by(&own.trusted, self.now_s))
    }

    fn look(&mut self, number: u32, bags: &ServerCaBags) {
        let reached = Vec::from_iter(self.members.keys().copied().filter(|to| self.reaches(number, *to)));
        let running = self.units.values().filter(|unit| unit.server.is_some()).count();
        let members = Vec::from_iter(self.members.values().cloned());
        let has_quorum = 2 * running > members.iter().filter(|member| !member.learner).count();
        let Unit { world: w, server, .. } = self.units.get_mut(&number).unwrap();
        w.etcd.health.clear();
        for (other, member) in &self.members {
            let health =
                if reached.contains(other) { Health::Healthy } else { Health::Unhealthy("is silent".into()) };
            w.etcd.health.insert(member.id, health);
        }
        w.etcd.membership = match members.len() {
            0 => Membership::NobodyToAsk,
            _ if has_quorum && !reached.is_empty() => Membership::Confirmed(members),
            _ => Membership::Unconfirmed { cause: "no answer".into(), last_known: Vec::new() },
        };
        w.host.server.service = if server.is_some() { Service::Running } else { Service::Stopped };
        w.etcd.own_server = match server {
            None => OwnServer::Down,
            Some(_) if reached.contains(&number) => {
                let version = self.start.version.parse().unwrap();
                OwnServer::Answering(Box::new(MemberStatus { version, ..status(&self.members[&number]) }))
            }
            Some(_) => OwnServer::Silent("bad certificate".into()),
        };
        w.etcd.users = Reading::Known(Users::default());
        w.etcd.largest_database_bytes = Some(20_480);
        let request = Request::new(&w.unit, &w.addresses.all, &w.options.as_ref().unwrap().extra_sans);
        let public_address = &Reading::Known(None);
        let facts = ServerCaFacts { juju: &w.juju, bags, request: Some(&request), public_address };
        w.server_ca = ServerCa::new(&facts, &w.host, self.now_s);
        self.plant_in_world(number);
    }

    /// The internal CA with its key, as this unit can get it.
    fn internal_ca(&self, number: u32) -> Pair {
        let draft = self.units[&number].world.host.tls.draft.clone();
        draft.map(|it| Pair { certificate: it.certificate, key: it.key }).or(self.secret.clone()).unwrap()
    }

    fn why_refused(&self, w: &World, step: &Step) -> Option<String> {
        match (step, dependents(w, RestartKind::Plain)) {
            (Step::RestartService, Dependents::Unknown(why)) => Some(why),
            (Step::RestartService, Dependents::Others) => why_not_restart(w),
            (Step::AddLearner { .. }, _) if self.awake().count() < self.units.len() => {
                Some("unhealthy cluster".to_owned())
            }
            _ => None,
        }
    }

    fn perform(&mut self, number: u32, step: Step) {
        if let Some(why) = self.why_refused(&self.units[&number].world, &step) {
            self.unit(number).world.attempts.failed.insert(step.kind(), why);
            return;
        }
        let now_s = self.now_s;
        let w = &mut self.unit(number).world;
        w.attempts.done.insert(step.kind());
        match step {
            Step::RenewClientRequests { make, forget, .. } => {
                let own = w.host.tls.request.as_mut().unwrap();
                own.consumers.retain(|tag, _| !forget.contains(tag));
                for (whose, name) in make {
                    let made = tls::Request::new(&name, &[]).unwrap();
                    own.set_client(
                        &whose,
                        ClientRequest { key: made.key_pem, request: made.csr_pem, made_s: now_s },
                    );
                }
            }
            Step::MakeAuthority => w.host.tls.draft = Some(issuing::server_ca("etcd", now_s).unwrap()),
            Step::SignOwn => {
                let ca = self.internal_ca(number);
                let own = self.unit(number).world.host.tls.request.as_mut().unwrap();
                own.certificate = Some(issuing::server(&ca, &own.request, now_s).unwrap());
            }
            Step::WriteCredentials(ref files) => {
                self.unit(number).leaf = Certificate::leaf(&files.server_certificate);
                write_files(&mut self.unit(number).world, step);
            }
            Step::ClaimMachine(owner) => w.host.disk.owner = Some(owner),
            Step::AddLearner { .. } => drop(self.members.insert(number, unstarted(number))),
            Step::Promote(_) => drop(self.members.insert(number, member(number, false))),
            Step::StopService => self.unit(number).server = None,
            Step::StartService | Step::RestartService => self.start_server(number),
            other => write_files(w, other),
        }
    }

    pub fn start_server(&mut self, number: u32) {
        let is_learner = self.members.get(&number).is_some_and(|member| member.learner);
        self.members.insert(number, member(number, is_learner));
        *self.ledger.starts.entry(number).or_default() += 1;
        let unit = self.unit(number);
        unit.server = Some(Server::start(&unit.world.host));
        unit.world.host.server.restart_due = None;
        unit.world.host.disk.data = Data::Present;
    }

    /// What the leader shares or signs at the end of its hook.
    fn issue(&mut self, number: u32) -> Option<ServerCaRecord> {
        let w = &self.units[&number].world;
        let Some(mut issue) = to_issue(w) else { return to_share(w) };
        let ca = self.internal_ca(number);
        issuing::sign_all(&mut issue, &ca, self.now_s).unwrap();
        self.secret = Some(ca);
        Some(issue.record)
    }

    /// Returns whether the application's databag has changed, for which the leader itself gets no hook.
    fn publish(&mut self, number: u32) -> bool {
        let mut shared = record_access(&mut self.unit(number).world);
        if let Some(record) = self.issue(number) {
            shared.extend(record.write(&self.application));
            self.unit(number).world.peers.server_ca_record = record;
        }
        let unit = self.units.get_mut(&number).unwrap();
        let publication = publication(&unit.world, "token");
        shared.extend(publication.application.into_iter().flat_map(|(_, changes)| changes));
        let has_shared = write(&mut self.application, shared) > 0;
        let mut tells_peers = has_shared;
        for (relation, changes) in publication.unit {
            match relation.endpoint() {
                "cluster" => tells_peers |= write(&mut unit.world.peers.own, changes) > 0,
                "certificates" => drop(write(&mut unit.to_authority, changes)),
                _ => {
                    let bag = unit.to_consumers.entry(relation.clone()).or_default();
                    write(bag, changes);
                    self.ledger.hand_over(relation, number, bag, self.now_s);
                }
            }
        }
        for (other, unit) in &mut self.units {
            unit.has_hook |= tells_peers && *other != number;
        }
        has_shared
    }
}
