//! The pairs that each client really holds, and the promises about them:
//!
//! - members trust each other and the charm;
//! - whoever was reported as revoked is refused by each member from its unit's next step on;
//! - a revoked person has no watch once the hooks are done, even while a member is down;
//! - whoever is confined is never wider, until the operator says so;
//! - a client that follows any one unit within `ca_change_delay` is never refused, and knows every server;
//! - no consumer gets the keys of Kubernetes or of another consumer;
//! - unless the operator chooses a mode, the client port trusts the server CA for at least four weeks;
//! - no unit is active during a requested rotation;
//! - a requested rotation ends, and from then on no port trusts an old CA;
//! - the operator's users never change;
//! - in the end each client has exactly its rights, and no watch from wider ones is open.

use etcd_charm_ports::tls::{self, Certificate};

use super::client::{Client, DELAY_S, Held, Kind};
use super::cluster::Cluster;
use super::etcd::{Rights, covers, names, rights};
use crate::options::Options;
use crate::relations::port_trust::{Anchor, generation};

impl Cluster {
    pub fn demand(&mut self, holds: bool, fault: impl FnOnce() -> String) {
        if !holds && self.fault.is_none() {
            self.fault = Some(fault());
        }
    }

    fn option(&self, name: &str) -> &str {
        self.options.get(name).and_then(|value| value.as_str()).unwrap_or_default()
    }

    /// What the options give a client that does not ask for a prefix itself.
    fn meant(&self, client: &Client) -> Rights {
        let entries = self.option("client_prefixes").split_whitespace().filter_map(|it| it.split_once('='));
        let of = |name: &str| -> Option<Rights> {
            let own = entries.clone().filter(|(other, _)| *other == name);
            Some(own.map(|(_, prefix)| prefix.replace('*', "")).collect())
                .filter(|all: &Rights| !all.is_empty())
        };
        of(&client.name).or_else(|| of("*")).unwrap_or_else(|| [String::new()].into())
    }

    /// Whether the options leave `shop` its keys.
    fn may_ask(&self) -> bool {
        self.option("client_access") == "by_role" && !self.option("client_prefixes").contains("k8s=*")
    }

    /// Whether `shop` may have to give way: its own entry is gone, and another's has its prefix.
    fn may_be_displaced(&self) -> bool {
        self.was_shop_named && self.option("client_prefixes").contains("=/shop/")
    }

    /// After a change of the options.
    pub fn reconsider(&mut self) {
        let may_ask = self.may_ask() && !self.may_be_displaced();
        for at in 0..self.clients.len() {
            let meant = self.meant(&self.clients[at]);
            let client = &mut self.clients[at];
            client.limit.take_if(|limit| !covers(limit, &meant));
            if !may_ask && matches!(client.kind, Kind::Asks(_)) {
                client.pairs.iter_mut().for_each(|pair| pair.has_worked = false);
            }
        }
    }

    /// The clients read what this unit has published.
    pub fn hand_over(&mut self, at: usize) {
        for client in &mut self.clients {
            let Kind::IsHanded(relation) = &client.kind else { continue };
            let Some(bag) = self.units[at].published.get(relation) else { continue };
            let (leaf, cas) =
                (Certificate::leaf(&bag["client_cert"]).unwrap(), Some(names(&bag["client_ca"])));
            match client.pairs.iter_mut().rfind(|pair| pair.unit == Some(at)) {
                Some(last) if last.leaf == leaf && last.cas == cas => continue,
                Some(last) => last.until_s = self.now_s + DELAY_S,
                None => {}
            }
            client.pairs.push(Held { leaf, cas, unit: Some(at), until_s: u64::MAX, has_worked: false });
        }
        // The access list cannot know of rights that only a discarded hook has given.
        for (one, unit) in
            (0..self.clients.len()).flat_map(|one| (0..self.units.len()).map(move |unit| (one, unit)))
        {
            let open =
                if at == self.leader { self.widest(&self.clients[one], Some(unit)) } else { Rights::new() };
            self.clients[one].watches[unit].extend(open);
        }
    }

    /// Which of the running members admit this certificate at the peer port (0) or the client port (1).
    fn verdicts(&self, port: usize, leaf: &Certificate) -> impl Iterator<Item = (usize, bool)> {
        let is_valid = leaf.is_valid(tls::seconds(self.now_s));
        let all = self.units.iter().enumerate();
        all.filter_map(move |(at, it)| {
            Some((at, is_valid && it.server.as_ref()?.admits(&it.world.host, port, leaf)))
        })
    }

    /// How many do.
    pub fn admitting(&self, port: usize, leaf: &Certificate) -> usize {
        self.verdicts(port, leaf).filter(|(_, admits)| *admits).count()
    }

    fn is_admitted(&self, port: usize, leaf: &Certificate) -> bool {
        self.verdicts(port, leaf).all(|(_, admits)| admits)
    }

    /// What a client can do with all that it has ever held, at this member or at any.
    pub(super) fn widest(&self, client: &Client, unit: Option<usize>) -> Rights {
        let gets_in = |pair: &&Held| {
            self.verdicts(1, &pair.leaf).any(|(at, admits)| admits && unit.unwrap_or(at) == at)
        };
        client.pairs.iter().filter(gets_in).flat_map(|pair| rights(&self.users, &pair.leaf)).collect()
    }

    pub fn judge(&mut self) {
        self.judge_members();
        self.judge_theft();
        self.judge_notices();
        self.judge_rights();
        (0..self.clients.len()).for_each(|at| self.judge_service(at, false));
    }

    fn judge_notices(&mut self) {
        let is_early = self.auto_since_s.is_some_and(|since_s| self.now_s < since_s + 28 * 86_400);
        let is_open =
            self.units.iter().all(|it| it.world.host.tls.port_trust.admits(&Anchor::ServerCaForClients));
        self.demand(is_open || !is_early, || "the server CA is dropped without both notices".to_owned());
    }

    fn judge_theft(&mut self) {
        let is_open = self.units.iter().any(|unit| {
            unit.server.as_ref().is_some_and(|server| self.theft.endangers(server, &unit.world.host))
        });
        let holds = !is_open || self.theft.is_rotating(&self.application);
        self.demand(holds, || "a stolen CA works after its rotation".to_owned());
    }

    /// A unit has just reported that it is active; its world has the access list as the hook has left it.
    pub fn judge_active(&mut self, at: usize) {
        let is_unfinished = self.units[at].world.is_rotating();
        self.demand(!is_unfinished, || format!("etcd/{at} is active during a rotation"));
    }

    fn judge_members(&mut self) {
        for at in 0..self.units.len() {
            let (host, Some(server)) = (&self.units[at].world.host, &self.units[at].server) else { continue };
            let member = host.tls.port_trust.member.clone().filter(|_| server.has_port_trust);
            let member = member
                .or_else(|| Certificate::leaf(&host.tls.credentials.as_ref()?.server_certificate))
                .unwrap();
            let charm =
                Certificate::leaf(str::from_utf8(&host.client_credentials().unwrap().cert_pem).unwrap())
                    .unwrap();
            let is_root = rights(&self.users, &charm).contains("");
            let holds = self.is_admitted(0, &member) && self.is_admitted(1, &charm) && is_root;
            self.demand(holds, || format!("a member refuses etcd/{at}"));
        }
    }

    /// Nobody can do more than the operator was told.
    pub fn judge_rights(&mut self) {
        let is_open = |(order, leaf): (usize, &Certificate)| {
            (generation(leaf).is_some() || !self.was_reopened)
                && self
                    .verdicts(0, leaf)
                    .chain(self.verdicts(1, leaf))
                    .any(|(at, admits)| admits && order < self.units[at].revocations_seen[1])
        };
        self.demand(!self.revoked.iter().enumerate().any(is_open), || "a revoked client gets in".to_owned());
        let has = |name: &str| {
            self.users.users.get(name).map(|roles| Vec::from_iter(roles.iter().map(String::as_str)))
        };
        let are_same = (has("bob"), has("carol")) == (Some(vec!["root"]), Some(vec![]));
        self.demand(are_same, || "the operator's users change".to_owned());
        let is_current = self.units.iter().all(|it| it.hook.is_none() || it.options_seen == self.options_set);
        let trusts_server_ca =
            self.units.iter().any(|it| it.world.host.tls.port_trust.admits(&Anchor::ServerCaForClients));
        let of_shop = self.find("shop").map(|at| self.widest(&self.clients[at], None)).unwrap_or_default();
        for at in 0..self.clients.len() {
            let client = &self.clients[at];
            let (name, widest, meant) = (client.name.clone(), self.widest(client, None), self.meant(client));
            // A server that starts on files with the server CA admits that CA's pairs again.
            let may_return = trusts_server_ca && client.pairs.iter().any(|it| generation(&it.leaf).is_none());
            let limit = match (&client.kind, name.as_str()) {
                (Kind::Asks(_), "shop") => Some(["/shop/".to_owned()].into()),
                (Kind::Asks(_), _) if of_shop.is_empty() => {
                    Some(["/rogue/", "/shop/"].map(str::to_owned).into())
                }
                (Kind::Asks(_), _) => Some(["/rogue/".to_owned()].into()),
                _ => client.limit.clone(),
            };
            self.demand(limit.as_ref().is_none_or(|limit| covers(limit, &widest)), || {
                format!("a confined client is wider: {name} has {widest:?}, not {limit:?}")
            });
            if is_current && !may_return && self.users.is_on && widest == meant && !self.is_stuck {
                self.clients[at].limit = Some(meant);
            }
        }
    }

    /// Whatever has worked goes on working for as long as the client may use it. `is_quiet`: no hook has anything to
    /// do.
    pub fn judge_service(&mut self, at: usize, is_quiet: bool) {
        let hosts = self.units.iter().filter(|unit| unit.server.is_some()).map(|unit| &unit.world.host);
        let servers: Vec<Certificate> = hosts
            .filter_map(|host| Certificate::leaf(&host.tls.credentials.as_ref()?.server_certificate))
            .collect();
        for one in 0..self.clients[at].pairs.len() {
            let (client, pair) = (&self.clients[at], &self.clients[at].pairs[one]);
            let is_over = self.now_s >= pair.until_s || !pair.leaf.is_valid(tls::seconds(self.now_s));
            if client.is_gone || client.name == "rogue" || client.lost.contains(&pair.leaf.serial) || is_over
            {
                continue;
            }
            let knows = pair.cas.as_ref().is_none_or(|cas| servers.iter().all(|it| cas.contains(&it.issuer)));
            let is_proxy_refused = client.name == "proxy" && !self.is_admitted(0, &pair.leaf);
            let is_admitted = knows && self.is_admitted(1, &pair.leaf) && !is_proxy_refused;
            let works = is_admitted && !rights(&self.users, &pair.leaf).is_empty();
            // A pair is handed out only once it is trusted.
            let holds = if pair.has_worked { works } else { is_admitted || pair.unit.is_none() };
            // `carol` is the operator's user without a role, and has keys only while users and roles are off.
            let is_meant = match client.kind {
                Kind::Asks(_) => is_quiet && self.may_ask() && !self.may_be_displaced(),
                Kind::IsHanded(_) | Kind::Person => client.name != "carol",
            };
            let name = client.name.clone();
            self.demand(holds, || {
                format!("a client is refused: {name}, admitted: {is_admitted}, knows the servers: {knows}")
            });
            self.clients[at].pairs[one].has_worked |= works && is_meant;
        }
    }

    /// Once hooks change nothing, every related application that was handed a pair has its user.
    pub fn judge_users(&mut self) {
        let handed = self.clients.iter().filter(|it| !it.is_gone && matches!(it.kind, Kind::IsHanded(_)));
        let has_user = |client: &Client| {
            client.pairs.is_empty() || client.pairs.iter().any(|it| !rights(&self.users, &it.leaf).is_empty())
        };
        self.demand(handed.clone().all(has_user), || "a client has no user".to_owned());
    }

    /// Once hooks change nothing, no running member has a watch of a person whom `revoke-client` has revoked.
    pub fn judge_revoked_watches(&mut self) {
        let is_revoked = |client: &&Client| client.kind == Kind::Person && !client.lost.is_empty();
        let running = Vec::from_iter((0..self.units.len()).filter(|at| self.units[*at].server.is_some()));
        let has_watch = |client: &Client| running.iter().any(|at| !client.watches[*at].is_empty());
        let holds = !self.clients.iter().filter(is_revoked).any(has_watch);
        self.demand(holds, || "a revoked person keeps a watch".to_owned());
    }

    pub fn judge_end(&mut self) {
        self.demand(!self.theft.is_rotating(&self.application), || "the rotation does not end".to_owned());
        let by_role = Options::parse(&self.options).unwrap().access.by_role;
        self.demand(self.users.is_on == by_role, || "users and roles do not follow the option".to_owned());
        for client in self.clients.clone() {
            let (name, widest) = (&client.name, self.widest(&client, None));
            let is_expired = |pair: &Held| !pair.leaf.is_valid(tls::seconds(self.now_s));
            // The pair of the server CA that others share cannot be taken away.
            let is_shared = |pair: &Held| pair.unit.is_some() && generation(&pair.leaf).is_none();
            let has_shared =
                client.pairs.iter().any(|pair| is_shared(pair) && self.admitting(1, &pair.leaf) > 0);
            let is_rival = |other: &Client| !other.is_gone && other.name == "rogue" && other.is_after_shop;
            let has_rival =
                self.clients.iter().any(is_rival) || self.option("client_prefixes").contains("=/shop/");
            let meant = match client.kind {
                _ if client.pairs.iter().any(is_expired) || (client.is_gone && has_shared) => continue,
                _ if client.is_gone => Rights::new(),
                Kind::Asks(_) if !self.may_ask() => Rights::new(),
                // Whoever has come first has the keys, so only the limits of each step apply.
                Kind::Asks(_) if has_rival || name == "rogue" => continue,
                Kind::Asks(_) => ["/shop/".to_owned()].into(),
                Kind::Person if by_role && name == "carol" => continue,
                Kind::IsHanded(_) | Kind::Person => self.meant(&client),
            };
            self.demand(widest == meant, || format!("in the end {name} has {widest:?}, not {meant:?}"));
            let is_over = client.watches.iter().all(|watch| covers(&meant, watch));
            self.demand(is_over, || format!("a watch goes on: {name} has {:?}", client.watches));
        }
    }
}
