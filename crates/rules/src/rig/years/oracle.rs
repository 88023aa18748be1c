//! The promises about certificates, judged by what the servers show and what the clients hold. Each has a [`Verdict`].
//!
//! An authority that is late excuses expired certificates and refused clients, but never a missing warning. A machine
//! that is off excuses its own member and databags, and delays joins and the end of a change.

use std::collections::{BTreeMap, VecDeque};

use etcd_charm_ports::juju::{Databag, RelationId, StatusKind};
use etcd_charm_ports::times::DAY_S;
use etcd_charm_ports::tls::{self, Bundle, Certificate};

use super::authority::{Kind, asks_for_clients};
use super::cluster::{Cluster, Unit};
use crate::decide::services::monitor;
use crate::decide::trust::access::people;
use crate::decide::trust::certificates::notice;
use crate::reason::Reason;
use crate::rig::access::steps::write;
use crate::rig::access::theft::Theft;
use crate::rig::worlds::member;
use crate::step::StepKind;

/// The default of `ca_change_delay`.
const DELAY_S: u64 = 600;
/// How many hooks a failure shows.
const SHOWN: usize = 24;

#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::EnumIter)]
pub(super) enum Verdict {
    /// A member serves with a certificate that has expired, or whose CA has.
    Expired,
    /// A related client that follows any one unit within `ca_change_delay` cannot use a member.
    Refused,
    /// A unit has not joined, or does not serve the consumers.
    NotJoined,
    /// A certificate in use is in its last days, and the status or the alerts do not say so.
    Unwarned,
    /// A unit is blocked although the authority answers and all machines are on.
    FalseAlarm,
    /// Packed credentials end without a warning, or while the old certificates had much time left.
    NoNotice,
    /// A CA is still trusted after the certificates that it has signed have ended.
    Unfinished,
    /// A requested rotation does not end, or a key from before the request still works afterwards.
    Compromised,
    /// A unit is active while a requested rotation is unfinished.
    ActiveTooSoon,
    /// The authority is asked for client certificates that no port accepts.
    Unused,
    /// There are more restarts or requests than the history explains.
    Wasteful,
}

#[derive(PartialEq, Eq, derive_more::Debug)]
#[debug("{verdict:?}: {story}")]
pub(super) struct Broken {
    pub verdict: Verdict,
    story: String,
}

/// What a consumer has read from one unit.
#[derive(Debug)]
struct Held {
    relation: RelationId,
    unit: u32,
    leaf: Certificate,
    cas: Bundle,
    endpoints: String,
    /// Until when the consumer may use it.
    until_s: u64,
}

/// What a person has packed.
#[derive(Debug)]
pub(super) struct Packed {
    cas: Bundle,
    members: Vec<u32>,
    until_s: i64,
    /// The first end of a certificate that was in use while these CAs were enough.
    old_end_s: u64,
    is_warned: bool,
}

#[derive(Debug)]
struct Hook {
    at_s: u64,
    unit: u32,
    steps: Vec<StepKind>,
    status: Option<Reason>,
}

/// What the oracle knows of the history. All times are Unix time, in seconds.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    begin_s: u64,
    /// When the authority's last outage ends.
    pub answers_s: u64,
    /// When the last outage ends that was too long.
    pub late_s: u64,
    /// When the last machine that was off starts.
    pub whole_s: u64,
    pub revoked_s: u64,
    /// When an operator last did anything, and how often.
    pub event_s: u64,
    pub events: u64,
    /// How often each unit has started etcd.
    pub starts: BTreeMap<u32, u64>,
    pub packed: Option<Packed>,
    pub theft: Theft,
    held: Vec<Held>,
    hooks: VecDeque<Hook>,
}

impl Ledger {
    pub fn new(begin_s: u64) -> Ledger {
        Ledger { begin_s, ..Ledger::default() }
    }

    pub fn note(&mut self, at_s: u64, unit: u32, steps: Vec<StepKind>, status: Option<Reason>) {
        let last = self.hooks.iter().rfind(|hook| hook.unit == unit);
        if steps.is_empty() && last.is_some_and(|hook| hook.status == status) {
            return;
        }
        self.hooks.push_back(Hook { at_s, unit, steps, status });
        if self.hooks.len() > SHOWN {
            self.hooks.pop_front();
        }
    }

    /// A consumer reads what this unit has published.
    pub fn hand_over(&mut self, relation: RelationId, unit: u32, bag: &Databag, now_s: u64) {
        self.held.retain(|held| held.until_s > now_s);
        for held in self.held.iter_mut().filter(|held| held.relation == relation && held.unit == unit) {
            held.until_s = held.until_s.min(now_s + DELAY_S);
        }
        self.held.push(Held {
            relation,
            unit,
            leaf: Certificate::leaf(&bag["client_cert"]).unwrap(),
            cas: Bundle::parse(&bag["client_ca"]).unwrap(),
            endpoints: bag["connection_string"].clone(),
            until_s: u64::MAX,
        });
    }
}

/// When a certificate ends, or its CA if that is among `cas`. No two CAs here have the same name.
fn end_s(leaf: &Certificate, cas: &Bundle) -> u64 {
    let issuers = cas.certificates().iter().filter(|ca| ca.subject == leaf.issuer);
    issuers.map(|ca| ca.not_after_s).fold(leaf.not_after_s, i64::min).unsigned_abs()
}

impl Unit {
    /// Whether its server runs, and a client with these CAs accepts it.
    pub fn is_known_by(&self, cas: &Bundle, now_s: u64) -> bool {
        let (Some(_), Some(leaf)) = (&self.server, &self.leaf) else { return false };
        cas.certificates().iter().any(|ca| ca.subject == leaf.issuer) && now_s <= end_s(leaf, cas)
    }

    fn end_s(&self) -> Option<u64> {
        Some(end_s(self.leaf.as_ref()?, &self.world.host.tls.certificates.as_ref()?.trusted))
    }

    fn says(&self, words: &str) -> bool {
        self.status.as_ref().is_some_and(|status| status.to_string().contains(words))
    }

    fn is(&self, kind: StatusKind) -> bool {
        self.status.as_ref().is_some_and(|status| status.kind() == kind)
    }
}

impl Cluster {
    pub fn broken(&self, verdict: Verdict, what: &str) -> Broken {
        let day = |at_s: u64| (at_s - self.ledger.begin_s) as f64 / DAY_S as f64;
        let mut story = format!("on day {:.3} {what}; the last hooks:\n", day(self.now_s));
        for Hook { at_s, unit, steps, status } in &self.ledger.hooks {
            let status = status.as_ref().map(Reason::to_string).unwrap_or_default();
            story += &format!("{:.3} etcd/{unit} {steps:?} {status:.110}\n", day(*at_s));
        }
        Broken { verdict, story }
    }

    fn demand(&self, holds: bool, verdict: Verdict, unit: u32) -> Result<(), Broken> {
        if holds { Ok(()) } else { Err(self.broken(verdict, &format!("etcd/{unit}"))) }
    }

    /// How long the charm may take to come to rest: three answers in a row, and a few hours.
    pub fn patience_s(&self) -> u64 {
        3 * self.authority.answer_s() + DAY_S / 2
    }

    fn is_long_after(&self, at_s: u64) -> bool {
        self.now_s >= at_s + self.patience_s()
    }

    pub fn is_late(&self) -> bool {
        !self.is_long_after(self.ledger.late_s)
    }

    /// How long before a certificate's end its unit must have warned.
    fn warning_s(&self) -> u64 {
        (self.authority.life.leaf_s / 10).min(6 * DAY_S)
    }

    fn upset_s(&self) -> u64 {
        self.ledger.event_s.max(self.ledger.answers_s).max(self.ledger.whole_s)
    }

    /// The times at which a promise falls due. Every unit has a regular check then.
    pub fn judgement_times(&self) -> Vec<u64> {
        let handed = self.held().map(|held| end_s(&held.leaf, &held.cas));
        let ends = self.units.values().filter_map(Unit::end_s).chain(handed);
        ends.map(|end_s| end_s - self.warning_s()).chain([self.upset_s() + self.patience_s()]).collect()
    }

    /// Whether this unit's machine is on, and has had time to catch up if it was off. A unit whose certificate
    /// expired while it was off cannot catch up during an outage of the authority, however short.
    fn is_counted(&self, number: u32) -> bool {
        let Some(unit) = self.units.get(&number) else { return false };
        let expired_while_off = unit.end_s().is_some_and(|end_s| end_s < unit.boot_s);
        if expired_while_off && !self.is_long_after(self.ledger.answers_s) {
            return false;
        }
        self.is_long_after(unit.boot_s)
            || self.ledger.starts.get(&number) == Some(&1) && unit.server.is_some()
    }

    fn held(&self) -> impl Iterator<Item = &Held> {
        let current = self.ledger.held.iter().filter(|held| held.until_s > self.now_s);
        current.filter(|held| self.consumers.contains(&held.relation) && self.is_counted(held.unit))
    }

    /// What holds at every moment.
    pub fn judge_service(&mut self) -> Result<(), Broken> {
        self.judge_theft()?;
        if self.is_late() {
            self.ledger.packed = None;
            return Ok(());
        }
        for (number, unit) in self.awake().filter(|(number, _)| self.is_counted(*number)) {
            let Some(server) = &unit.server else { continue };
            self.demand(unit.end_s() >= Some(self.now_s), Verdict::Expired, number)?;
            let url = &member(number, false).client_urls[0];
            for held in self.held().filter(|held| held.endpoints.contains(url)) {
                let why = if !unit.is_known_by(&held.cas, self.now_s) {
                    "does not know"
                } else if end_s(&held.leaf, &held.cas) < self.now_s {
                    "has an expired pair for"
                } else if !server.admits(&unit.world.host, 1, &held.leaf) {
                    "is not admitted by"
                } else {
                    continue;
                };
                let what = format!("a reader of etcd/{} {why} etcd/{number}", held.unit);
                return Err(self.broken(Verdict::Refused, &what));
            }
        }
        self.judge_notice()
    }

    fn judge_theft(&self) -> Result<(), Broken> {
        let theft = &self.ledger.theft;
        for (number, unit) in self.awake() {
            let is_open =
                unit.server.as_ref().is_some_and(|server| theft.endangers(server, &unit.world.host));
            self.demand(!is_open || theft.is_rotating(&self.application), Verdict::Compromised, number)?;
        }
        Ok(())
    }

    /// Packs the shared pair. Only a quiet renewal that begins afterwards owes its holder a notice.
    pub fn pack(&mut self, number: u32) {
        self.hook(number);
        let is_calm = self.is_whole() && self.now_s > self.ledger.revoked_s + self.authority.life.leaf_s;
        let is_quiet =
            !matches!(self.authority.kind, Kind::EarlierVault | Kind::Internal | Kind::Alternating);
        let w = &mut self.units.get_mut(&number).unwrap().world;
        let (Ok(pair), Some(own), Some(_)) = (people::shared(w), &w.host.tls.certificates, w.own_voter())
        else {
            return;
        };
        let packed = Packed {
            cas: own.trusted.clone(),
            members: self.members.keys().copied().collect(),
            until_s: Certificate::leaf(&pair.certificate).unwrap().not_after_s,
            old_end_s: 0,
            is_warned: false,
        };
        let record = notice::record_packed(w, &pair);
        write(&mut w.peers.own, record);
        if is_calm && is_quiet {
            self.ledger.packed = Some(packed);
        }
    }

    /// The notice may leave the old certificates the last sixth of their life.
    fn judge_notice(&mut self) -> Result<(), Broken> {
        let Some(mut packed) = self.ledger.packed.take() else { return Ok(()) };
        if packed.until_s <= tls::seconds(self.now_s) {
            return Ok(());
        }
        let mut members =
            self.awake().filter(|(number, _)| packed.members.contains(number) && self.is_counted(*number));
        if let Some((number, _)) = members.find(|(_, unit)| !unit.is_known_by(&packed.cas, self.now_s)) {
            let is_due = packed.old_end_s <= self.now_s + self.authority.life.leaf_s / 6 + DAY_S;
            let was_red =
                self.now_s < self.ledger.whole_s.max(self.ledger.answers_s) + self.authority.life.leaf_s;
            return self.demand(is_due && (packed.is_warned || was_red), Verdict::NoNotice, number);
        }
        drop(members);
        let mut members = self.awake().filter(|(number, _)| packed.members.contains(number));
        let are_cas_enough = members.all(|(_, unit)| unit.is_known_by(&packed.cas, self.now_s));
        drop(members);
        if are_cas_enough {
            packed.old_end_s = self.units.values().filter_map(Unit::end_s).fold(u64::MAX, u64::min);
        }
        packed.is_warned |= self.awake().any(|(_, unit)| unit.says("pack"));
        self.ledger.packed = Some(packed);
        Ok(())
    }

    /// What holds whenever no hook is due.
    pub fn judge_rest(&self) -> Result<(), Broken> {
        for (number, unit) in self.awake() {
            self.demand(self.has_warned(number, unit), Verdict::Unwarned, number)?;
            let is_rotating = self.ledger.theft.is_rotating(&self.application);
            self.demand(!(is_rotating && unit.is(StatusKind::Active)), Verdict::ActiveTooSoon, number)?;
            if !self.is_long_after(self.upset_s()) {
                continue;
            }
            let votes = self.members.get(&number).is_some_and(|member| !member.learner);
            let serves = self.consumers.iter().all(|relation| unit.to_consumers.contains_key(relation));
            self.demand(votes && serves && unit.server.is_some(), Verdict::NotJoined, number)?;
            let is_ca_ending =
                self.authority.kind == Kind::EasyRsa && self.now_s > self.ledger.begin_s + 3640 * DAY_S;
            self.demand(!unit.is(StatusKind::Blocked) || is_ca_ending, Verdict::FalseAlarm, number)?;
            let is_own = self.options["client_authority"] == "own";
            self.demand(!(is_own && asks_for_clients(&unit.to_authority)), Verdict::Unused, number)?;
            let is_over = self.is_long_after(self.authority.ca_born_s + self.authority.life.leaf_s);
            let trusted = unit.world.host.tls.certificates.as_ref().unwrap().trusted.certificates().len();
            let signing = if self.authority.kind == Kind::Alternating { 2 } else { 1 };
            self.demand(!is_over || trusted <= signing, Verdict::Unfinished, number)?;
            self.demand(!is_rotating, Verdict::Compromised, number)?;
        }
        Ok(())
    }

    /// The monitor service reads the server's certificate and its CA itself, and has to be told about any other.
    fn has_warned(&self, number: u32, unit: &Unit) -> bool {
        let soon_s = self.now_s + self.warning_s();
        let mut handed = self.held().filter(|held| held.unit == number && held.until_s == u64::MAX);
        let client_ends = handed.any(|held| held.leaf.not_after_s <= tls::seconds(soon_s));
        if unit.server.is_none() || !(client_ends || unit.end_s() <= Some(soon_s)) {
            return true;
        }
        let service = monitor::unit(&unit.world).unwrap();
        let watched =
            service.split_whitespace().find_map(|word| word.strip_prefix("shared=")?.split_once(".."));
        let alerts = unit.end_s() <= Some(soon_s)
            || watched.is_some_and(|(_, end)| end.parse::<u64>().unwrap() <= soon_s);
        let is_explained = unit.is(StatusKind::Blocked)
            || unit.says("expire")
            || unit.says("clients have until")
            || unit.says("pack");
        alerts && is_explained
    }

    /// A certificate is renewed after two thirds of its life, and once more for each event and each new CA. A CA costs
    /// two restarts, and so does the one renewal of the member CA and the client CA.
    pub fn judge_cost(&self) -> Result<(), Broken> {
        let renewals = (self.now_s - self.ledger.begin_s) * 3 / (2 * self.authority.life.leaf_s);
        let mut changes = self.authority.cas.len() as u64 + self.ledger.events;
        if self.authority.kind == Kind::Alternating {
            changes += 3 * renewals;
        }
        let of_gateway = if self.start.version.starts_with("3.4") { renewals + changes } else { 0 };
        for (number, starts) in &self.ledger.starts {
            self.demand(*starts <= 2 * (changes + 1) + of_gateway, Verdict::Wasteful, *number)?;
        }
        let holders = self.ledger.starts.len() as u64 + 3;
        self.demand(self.authority.signed <= holders * (renewals + changes), Verdict::Wasteful, self.leader)
    }
}
