//! What operators and consumers do, and what happens to them.

use etcd_charm_ports::host::Installed;
use etcd_charm_ports::juju::Databag;
use etcd_charm_ports::tls::Certificate;
use serde_json::json;

use super::client::{Client, Kind};
use super::cluster::{Cluster, offers, server_ca, signed};
use super::steps::write;
use crate::decide::trust::access::{admission, people, users};
use crate::issuing;
use crate::options::Options;
use crate::relations::access::AccessList;
use crate::world::Reading;

/// Each with its endpoint. `shop` behaves well, and `rogue` sends anything.
pub(super) const APPLICATIONS: [(&str, &str); 5] =
    [("k8s", "db"), ("calico", "db"), ("proxy", "proxy"), ("shop", "etcd-client"), ("rogue", "etcd-client")];
/// `carol` is also a user of the operator's.
pub(super) const PEOPLE: [&str; 2] = ["alice", "carol"];
pub(super) const PREFIXES: [&str; 6] = [
    "",
    "calico=/calico/ alice=/alice/",
    "calico=/calico/a/ alice=/shop/",
    "k8s=/registry/ calico=/calico/ calico=/more/",
    "*=/sandbox/ k8s=*",
    "*=/sandbox/ shop=*",
];

/// What `rogue` sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wish {
    /// A common name, and a prefix.
    Of(&'static str, &'static str),
    LongName,
    /// A CA's certificate.
    Authority,
    SameIdTwice,
    Nonsense,
}

impl Wish {
    pub const ALL: [Wish; 12] = [
        Wish::Of("rogue", "/rogue/"),
        Wish::Of("haproxy-0", "/rogue/a/"),
        Wish::Of("rogue", ""),
        Wish::Of("rogue", "/registry/secrets/"),
        Wish::Of("rogue", "/shop/"),
        Wish::Of("shop", "/rogue/"),
        Wish::Of("bob", "/rogue/"),
        Wish::Of("carol", "/rogue/"),
        Wish::LongName,
        Wish::Authority,
        Wish::SameIdTwice,
        Wish::Nonsense,
    ];
}

fn requests(prefixes: &[&str], secret: &str) -> Databag {
    let one = |prefix| json!({ "request-id": "a", "resource": prefix, "secret-mtls": secret });
    let all = json!(prefixes.iter().map(one).collect::<Vec<_>>()).to_string();
    [("version".to_owned(), "v1".to_owned()), ("requests".to_owned(), all)].into()
}

/// The charm's own requests refuse such a name.
fn with_long_name() -> String {
    let mut params = rcgen::CertificateParams::default();
    params.distinguished_name.push(rcgen::DnType::CommonName, "a".repeat(33_000));
    params.is_ca = rcgen::IsCa::ExplicitNoCa;
    params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().pem()
}

impl Cluster {
    /// The latest client with this name, unless it is gone.
    pub fn find(&self, name: &str) -> Option<usize> {
        self.clients.iter().position(|client| client.name == name && !client.is_gone)
    }

    pub fn configure(&mut self, option: &str, value: &str) {
        self.options.insert(option.to_owned(), value.into());
        self.options_set += 1;
        self.was_reopened |= value == "relation";
        if value == "relation" {
            self.theft.server_certificates.clear();
        }
        if ["own", "relation", "by_role"].contains(&value) {
            self.auto_since_s = None;
        }
        self.was_shop_named |= value.contains("shop=");
        self.reconsider();
    }

    /// The options are valid again, and every relation can be read.
    pub fn end_mistakes(&mut self) {
        self.configure("snapshot_count", "");
        if Options::parse(&self.options).is_err() {
            self.configure("client_authority", "auto");
        }
        self.clients.iter_mut().for_each(|client| client.is_hidden = false);
    }

    /// A leader loses its place when its agent dies.
    pub fn lead(&mut self, at: usize) {
        self.kill(self.leader);
        self.leader = at;
    }

    pub fn stop(&mut self, at: usize) {
        if self.units.len() > 1 && self.units.iter().all(|unit| unit.server.is_some()) {
            (self.units[at].server, self.is_stuck) = (None, true);
        }
    }

    pub fn relate(&mut self, name: &str) {
        let (_, endpoint) = APPLICATIONS.iter().find(|(one, _)| *one == name).unwrap();
        if self.find(name).is_none() {
            let relation = format!("{endpoint}:{}", self.clients.len() + 1).parse().unwrap();
            let kind =
                if *endpoint == "etcd-client" { Kind::Asks(relation) } else { Kind::IsHanded(relation) };
            self.clients.push(Client::new(name, kind));
            if name == "shop" {
                self.renew();
            }
        }
    }

    pub fn unrelate(&mut self, name: &str) {
        self.find(name).into_iter().for_each(|at| self.clients[at].is_gone = true);
    }

    pub fn hide(&mut self, name: &str, is_hidden: bool) {
        self.find(name).into_iter().for_each(|at| self.clients[at].is_hidden = is_hidden);
    }

    pub fn renew(&mut self) {
        let Some(at) = self.find("shop") else { return };
        let pem = signed(&server_ca(), "shop", &[]).certificate;
        self.clients[at].ask(requests(&["/shop/"], "secret:shop"), &pem, self.now_s);
    }

    pub fn send(&mut self, wish: Wish) {
        self.relate("rogue");
        let made = |name: &str| signed(&server_ca(), name, &[]).certificate;
        let (prefixes, pem) = match wish {
            Wish::Of(name, prefix) => (vec![prefix], made(name)),
            Wish::LongName => (vec!["/rogue/"], with_long_name()),
            Wish::Authority => (vec!["/rogue/"], server_ca().certificate_pem),
            Wish::SameIdTwice => (vec!["/rogue/", "/"], made("rogue")),
            Wish::Nonsense => (vec!["/rogue/\n"], "nonsense".to_owned()),
        };
        let at = self.find("rogue").unwrap();
        self.clients[at].is_after_shop |= matches!(wish, Wish::Of("shop", _) | Wish::Of(_, "/shop/"));
        self.clients[at].ask(requests(&prefixes, "secret:rogue"), &pem, self.now_s);
    }

    /// Juju runs an action between hooks.
    fn await_leader(&mut self) {
        if self.units[self.leader].hook.is_some() {
            self.hook(self.leader);
        }
    }

    pub fn pack(&mut self, name: &str) {
        self.await_leader();
        let w = self.world(self.leader);
        let Ok((ca, until_s)) = people::signing_ca_and_expiry(w, name, 1000) else { return };
        if people::check_restriction(w, name, false).is_err() {
            return;
        }
        let pem = issuing::client(&ca, name, Some(until_s)).unwrap().certificate;
        let access = people::with_certificate(w, name, &pem);
        write(&mut self.application, access.write());
        if self.find(name).is_none() {
            self.clients.push(Client::new(name, Kind::Person));
        }
        let at = self.find(name).unwrap();
        self.clients[at].take(&pem);
    }

    /// `revoke-client`, with the name that `list-clients` shows for this client.
    pub fn revoke(&mut self, at: usize) -> Result<(), String> {
        self.await_leader();
        let key = match &self.clients[at].kind {
            _ if self.clients[at].is_gone => return Err("it is gone".to_owned()),
            Kind::Person => format!("person {}", self.clients[at].name),
            Kind::IsHanded(relation) | Kind::Asks(relation) => relation.tag(),
        };
        let w = self.world(self.leader);
        let access =
            people::revoke(w, &w.peers.access.grants.get(&key).ok_or("it has no grant")?.handle(&key))?;
        write(&mut self.application, access.write());
        let client = &mut self.clients[at];
        client.is_gone = client.kind == Kind::Person;
        client
            .lost
            .extend(access.revoked.iter().chain(client.pairs.iter().map(|pair| &pair.leaf.serial)).cloned());
        self.revoked.extend(client.pairs.iter().map(|pair| Certificate::clone(&pair.leaf)));
        Ok(())
    }

    /// `rotate-ca`. People lose their access after the delay, and come back as new clients if they get new credentials.
    pub fn rotate_ca(&mut self) {
        self.await_leader();
        let leader = self.world(self.leader).clone();
        if !self.theft.steal_and_rotate(&leader, &mut self.application) {
            return;
        }
        self.theft.steal_server_keys(&leader, self.units.iter().map(|unit| &unit.world.host));
        for person in self.clients.iter_mut().filter(|client| client.kind == Kind::Person) {
            person.is_gone = true;
            self.theft.certificates.extend(person.pairs.iter().map(|pair| pair.leaf.clone()));
        }
    }

    /// No unit can open the encrypted values any more.
    pub fn lose_secret(&mut self) {
        self.await_leader();
        if AccessList::read(&self.application).is_in_use {
            self.application.retain(|_, value| !value.contains("PRIVATE KEY"));
        }
    }

    /// The other members come back after their units' next hook.
    pub fn restore(&mut self) {
        self.await_leader();
        let w = self.world(self.leader).clone();
        let Ok(mend) = users::changes_for_restored(&w, self.snapshot.is_on) else { return };
        if self.units.iter().any(|unit| unit.server.is_none()) {
            return;
        }
        self.users = self.snapshot.clone();
        let changes = mend.map(|mend| mend(&self.users)).unwrap_or_default();
        changes.concat().iter().for_each(|change| self.change_user(change));
        self.clients.iter_mut().for_each(|client| client.watches = Default::default());
        self.judge_rights();
        self.hook(self.leader);
    }

    /// Every unit gets this version of etcd, and publishes it.
    pub fn install(&mut self, version: &str) {
        for unit in &mut self.units {
            let snap = Installed { revision: "x1".into(), version: version.into() };
            unit.world.host.software.snap = Reading::Known(Some(snap));
            unit.world.peers.own.insert("etcd-version".to_owned(), version.to_owned());
        }
    }

    /// Installs the oldest etcd that enforces prefixes.
    pub fn upgrade(&mut self) {
        self.install("3.5.33");
    }

    /// Upgrades etcd if the leader's status names that as the way to admit a client.
    pub fn upgrade_if_advised(&mut self) {
        if admission::refused(self.world(self.leader)).is_some() {
            self.upgrade();
        }
    }

    pub fn change_server_ca(&mut self) {
        self.provider = server_ca();
        self.units.iter_mut().zip(offers(&self.provider)).for_each(|(unit, offer)| unit.offer = offer);
    }

    /// A cluster that is left alone for years is in order first, and all certificates are still valid afterwards.
    pub fn age(&mut self) {
        if self.now_s < 2_100_000_000 {
            self.end_mistakes();
            self.is_stuck = false;
            self.settle();
            self.now_s += 7 * 365 * 86_400;
        }
    }
}
