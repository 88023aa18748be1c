//! The model with its units, what operators do to it, and the passing of time.

use std::collections::BTreeMap;

use etcd_charm_ports::etcd::Member;
use etcd_charm_ports::host::Installed;
use etcd_charm_ports::juju::{Databag, RelationId};
use etcd_charm_ports::tls::Certificate;
use serde_json::{Map, Value, json};

use super::authority::{Kind, Outage, Provider};
use super::defects::Defect;
use super::oracle::{Broken, Ledger, Verdict};
use super::{Op, Start};
use crate::reason::Reason;
use crate::relations::certificates::Pair;
use crate::rig::access::etcd::Server;
use crate::rig::worlds::ready;
use crate::world::{Reading, World};

/// The interval of `update-status`, in seconds.
pub(super) const CHECK_S: u64 = 300;
const UNITS_MAX: usize = 4;
const CONSUMERS_MAX: usize = 2;
/// More hooks than this at one moment are a loop.
const HOOKS_MAX: usize = 200;

#[derive(Debug)]
pub(super) struct Unit {
    /// As its last decision saw it. The machine and its peer databag last.
    pub world: World,
    /// `None` while its etcd does not run.
    pub server: Option<Server>,
    /// The certificate in `server.crt`.
    pub leaf: Option<Certificate>,
    pub to_authority: Databag,
    pub to_consumers: BTreeMap<RelationId, Databag>,
    pub status: Option<Reason>,
    pub has_hook: bool,
    /// When its next regular check matters.
    pub check_s: u64,
    /// Until when that check may take the fast path.
    pub steady_until_s: u64,
    /// When a hook of its last changed anything.
    pub changed_s: u64,
    /// When its machine was last started, or will be.
    pub boot_s: u64,
}

#[derive(Debug)]
pub(super) struct Cluster {
    pub start: Start,
    pub now_s: u64,
    pub units: BTreeMap<u32, Unit>,
    pub members: BTreeMap<u32, Member>,
    pub leader: u32,
    pub options: Map<String, Value>,
    pub application: Databag,
    /// The internal CA with its key, as Juju keeps it.
    pub secret: Option<Pair>,
    pub consumers: Vec<RelationId>,
    pub authority: Provider,
    pub ledger: Ledger,
    pub defect: Option<Defect>,
    pub rng: fastrand::Rng,
    /// The next number of a unit or a relation.
    number: u32,
}

impl Cluster {
    /// The cipher suite spares the run the creation of RSA keys.
    pub fn deploy(start: Start, defect: Option<Defect>) -> Cluster {
        let now_s = ready(0).now_s;
        let mut rng = fastrand::Rng::with_seed(start.seed);
        let options = json!({
            "snapd_refresh": "",
            "client_authority": start.client_authority,
            "certificate_authority": if start.kind == Kind::Internal { "internal" } else { "relation" },
            "tls_cipher_suites": "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
        });
        let mut cluster = Cluster {
            start,
            now_s,
            units: BTreeMap::new(),
            members: BTreeMap::new(),
            leader: 0,
            options: options.as_object().unwrap().clone(),
            application: Databag::new(),
            secret: None,
            consumers: Vec::new(),
            authority: Provider::new(start.kind, start.stretch, now_s, rng.fork()),
            ledger: Ledger::new(now_s),
            defect,
            rng,
            number: 0,
        };
        for _ in 0..start.units {
            cluster.happen(Op::AddUnit);
        }
        cluster.happen(Op::Relate);
        cluster
    }

    /// The units whose machines are on.
    pub fn awake(&self) -> impl Iterator<Item = (u32, &Unit)> {
        self.units.iter().filter(|(_, unit)| unit.boot_s <= self.now_s).map(|(number, unit)| (*number, unit))
    }

    fn pick(&self, position: usize) -> u32 {
        self.awake().nth(position % self.awake().count()).unwrap().0
    }

    /// Whether every unit has a member that runs.
    pub fn is_whole(&self) -> bool {
        self.units.values().all(|unit| unit.server.is_some())
    }

    pub fn notify_all(&mut self) {
        self.units.values_mut().for_each(|unit| unit.has_hook = true);
    }

    fn after(&self, percent: u64) -> u64 {
        self.now_s + self.authority.life.leaf_s.min(825 * 86_400) * percent / 100
    }

    fn add_unit(&mut self) {
        let mut world = ready(self.number);
        let snap = Installed { revision: "x1".into(), version: self.start.version.into() };
        world.host.software.snap = Reading::Known(Some(snap));
        world.host.tls.credentials = None;
        world.host.tls.certificates = None;
        world.host.tls.trusted = None;
        let address = world.addresses.peer.clone().unwrap();
        world.peers.own.insert("ingress-address".to_owned(), address);
        let unit = Unit {
            world,
            server: None,
            leaf: None,
            to_authority: Databag::new(),
            to_consumers: BTreeMap::new(),
            status: None,
            has_hook: true,
            check_s: u64::MAX,
            steady_until_s: 0,
            changed_s: self.now_s,
            boot_s: self.now_s,
        };
        self.units.insert(self.number, unit);
        self.number += 1;
    }

    /// Returns when the next event comes. An operator takes a member away only from a cluster that can bear it.
    pub fn happen(&mut self, op: Op) -> u64 {
        let count = self.units.len();
        let may_revoke = matches!(self.authority.kind, Kind::SelfSigned | Kind::EarlierVault);
        match op {
            Op::Pass(time) => return self.after(time),
            Op::AwaitRenewal if self.authority.kind != Kind::EasyRsa => {
                return self.authority.renewal_s() + 60;
            }
            Op::AddUnit if count < UNITS_MAX => self.add_unit(),
            Op::RemoveUnit(position) if count > 1 && self.is_whole() => {
                let number = self.pick(position);
                self.units.remove(&number);
                self.members.remove(&number);
            }
            Op::Lead(position) => self.leader = self.pick(position),
            Op::SwitchOff(position, time) if count > 2 && self.is_whole() => {
                let boot_s = self.after(time);
                let unit = self.units.get_mut(&self.pick(position)).unwrap();
                unit.boot_s = boot_s;
                unit.server = None;
                self.ledger.whole_s = boot_s;
            }
            Op::Relate if self.consumers.len() < CONSUMERS_MAX => {
                self.consumers.push(format!("db:{}", self.number + 10).parse().unwrap());
                self.number += 1;
            }
            Op::Unrelate(position) if position < self.consumers.len() => {
                drop(self.consumers.remove(position))
            }
            Op::Rename => {
                self.options.insert("extra_sans".to_owned(), format!("lb{}.example", self.now_s).into());
            }
            Op::ClientAuthority(mode) => {
                self.options.insert("client_authority".to_owned(), mode.into());
                self.ledger.packed = None;
                if mode == "relation" {
                    self.ledger.theft.server_certificates.clear();
                }
            }
            Op::Pack(position) => self.pack(self.pick(position)),
            Op::Revoke if may_revoke => {
                self.authority.revoke(self.now_s);
                self.ledger.revoked_s = self.now_s;
                self.ledger.packed = None;
                self.hook(self.leader);
            }
            Op::RotateCa => self.rotate_ca(),
            Op::Fail(how, time) if self.authority.outage.is_none() => self.fail(how, time),
            _ => return self.now_s,
        }
        if !self.awake().any(|(number, _)| number == self.leader) {
            self.leader = self.pick(0);
        }
        self.ledger.events += 1;
        self.ledger.event_s = self.now_s;
        self.notify_all();
        self.now_s + 60
    }

    fn rotate_ca(&mut self) {
        let leader = self.observe(self.leader);
        if !self.ledger.theft.steal_and_rotate(&leader, &mut self.application) {
            return;
        }
        self.ledger.theft.steal_server_keys(&leader, self.units.values().map(|unit| &unit.world.host));
        // Stolen server keys are replaced without a grace period.
        if leader.rotates_server_key() {
            self.ledger.packed = None;
        }
        if self.authority.kind == Kind::Internal {
            let servers = self.units.values().filter_map(|unit| unit.leaf.clone());
            self.ledger.theft.certificates.extend(servers);
            // The server CA costs its own restarts, on top of those for the other two CAs.
            self.ledger.events += 1;
            // The next routine renewal is due by the age of the new CA.
            self.authority.ca_born_s = self.now_s;
        }
    }

    /// An authority that fails for less than 5% of a certificate's life still answers in time.
    fn fail(&mut self, how: Outage, time: u64) {
        let until_s = self.after(time);
        if self.authority.kind == Kind::Internal {
            return;
        }
        self.authority.outage = Some((how, until_s));
        self.ledger.answers_s = until_s;
        if time >= 5 || self.is_late() {
            self.ledger.late_s = until_s;
        }
    }

    pub fn run_until(&mut self, end_s: u64) -> Result<(), Broken> {
        loop {
            self.run_hooks()?;
            self.judge_rest()?;
            if self.now_s >= end_s {
                return Ok(());
            }
            let checks = self.units.values().flat_map(|unit| [unit.check_s, unit.boot_s]);
            let times = checks.chain(self.judgement_times()).chain([self.authority.wakes_s(self.now_s)]);
            self.now_s = times.filter(|at_s| *at_s > self.now_s).fold(end_s, u64::min);
            self.judge_service()?;
            for number in Vec::from_iter(self.awake().map(|(number, _)| number)) {
                self.wake(number);
            }
        }
    }

    /// Runs the hooks that are due at this moment, in any order.
    fn run_hooks(&mut self) -> Result<(), Broken> {
        for _ in 0..HOOKS_MAX {
            let due =
                Vec::from_iter(self.awake().filter(|(_, unit)| unit.has_hook).map(|(number, _)| number));
            if due.is_empty() || self.rng.u8(..4) == 0 {
                let bags = Vec::from_iter(self.units.values().map(|unit| &unit.to_authority));
                if self.authority.hook(&bags, self.now_s) {
                    self.notify_all();
                    continue;
                }
            }
            let Some(number) = self.rng.choice(due) else { return Ok(()) };
            self.hook(number);
            self.judge_service()?;
        }
        Err(self.broken(Verdict::Wasteful, "the hooks do not come to an end"))
    }
}
