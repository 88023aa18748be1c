//! What surrounds the services: etcd, the machines with their clocks and links, and the stores.

use std::time::Duration;

use etcd_charm_ports::etcd::{ClusterId, MemberId};
use etcd_charm_rules::options::Backups;
use etcd_charm_rules::relations::recipients::Recipients;

use super::cluster::{Cluster, Etcd};
use super::defects::Defect;
use super::scenario::{Deployment, Scenario};
use super::shelf::Shelf;
use super::store_rules::StoreRules;
use crate::time::{Timestamp, Uptime};

/// The time between two turns of each service.
pub const TICK: Duration = Duration::from_secs(2);
pub const MINUTE: Duration = Duration::from_secs(60);
pub const HOUR: Duration = Duration::from_secs(3600);
pub const DAY: Duration = Duration::from_secs(86_400);
pub const RECIPIENT: &str = "age1";
/// When every scenario begins: 2026-12-29 at 08:00, so that a week, a month and a year end soon.
pub const BEGINNING: Timestamp = Timestamp::from_secs(1_798_531_200);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Link {
    Works,
    Refuses,
    Hangs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Supervision {
    Runs,
    Stopped,
    /// The service is killed after each turn.
    Dies,
}

#[derive(Clone)]
pub struct Machine {
    /// The cluster of its member: an index into [`Etcd::clusters`].
    pub cluster: usize,
    /// The cluster that its last hook has named in the service's settings.
    pub told: usize,
    /// How often its member has restarted without the others.
    pub restarts: u32,
    /// How often its diverged member was replaced. Each new member has another ID.
    pub replacements: usize,
    pub is_on: bool,
    /// Its member reaches no other.
    pub is_cut: bool,
    /// Although its member counts as cut off, revisions still trickle in.
    pub is_lagging: bool,
    pub link: Link,
    pub service: Supervision,
    /// How far its clock is ahead; negative if it is behind.
    pub skew_ms: i64,
    pub booted: Timestamp,
}

#[derive(Clone)]
pub struct Stage {
    pub random: fastrand::Rng,
    /// The true time.
    pub now: Timestamp,
    pub etcd: Etcd,
    pub machines: Vec<Machine>,
    /// One for all machines, or one for each.
    pub shelves: Vec<Shelf>,
    pub store_rules: StoreRules,
    /// What the services go by. Only a defect or a slip makes it less than what was promised.
    pub options: Deployment,
    /// The leader's record of the keys that the services encrypt to.
    pub recipients: Recipients,
    pub defect: Option<Defect>,
    /// These machines are [copies](super::copied_machines).
    pub is_copy: bool,
}

impl Stage {
    pub fn new(scenario: &Scenario, defect: Option<Defect>) -> Stage {
        let mut options = scenario.deployment;
        match defect {
            Some(Defect::RetentionShortensTheWindow) => options.window /= 2,
            Some(Defect::RetentionKeepsOnlyOne) => options.keep = 1,
            Some(Defect::TierIsOneShort) => options.tiers.daily -= 1,
            _ => {}
        }
        let mut random = fastrand::Rng::with_seed(scenario.timing).fork();
        let mut etcd = Etcd::default();
        etcd.found(ClusterId(random.u64(..)), options.units, 0, BEGINNING);
        let machine = Machine {
            cluster: 0,
            told: 0,
            restarts: 0,
            replacements: 0,
            is_on: true,
            is_cut: false,
            is_lagging: false,
            link: Link::Works,
            service: Supervision::Runs,
            skew_ms: 0,
            booted: BEGINNING - MINUTE,
        };
        let machines = vec![machine; options.units];
        let shelves = vec![Shelf::default(); options.stores];
        Stage {
            random,
            now: BEGINNING,
            etcd,
            machines,
            shelves,
            store_rules: StoreRules::default(),
            options,
            recipients: Recipients::Configured(vec![RECIPIENT.to_owned()]),
            defect,
            is_copy: false,
        }
    }

    /// A hook on the leader applies `backup_recipients`. Returns whether the keys have changed.
    pub fn update_recipients(&mut self) -> bool {
        let options = Backups {
            recipients: Vec::from_iter(self.options.has_recipients.then(|| RECIPIENT.to_owned())),
            wants_plain: !self.options.has_recipients && self.has(Defect::EmptyRecipientsEndEncryption),
            ..Backups::default()
        };
        let now_s = self.now.as_secs();
        let before = self.recipients.clone();
        self.recipients = before.clone().with_options(&options, now_s).unless_expired(now_s);
        self.recipients.keys() != before.keys()
    }

    pub fn has(&self, defect: Defect) -> bool {
        self.defect == Some(defect)
    }

    /// What the machine's clock shows.
    pub fn wall(&self, unit: usize) -> Timestamp {
        Timestamp::from_millis(self.now.as_millis().saturating_add_signed(self.machines[unit].skew_ms))
    }

    pub fn uptime(&self, unit: usize) -> Uptime {
        // Unit 0 is a container, whose uptime is that of a host that has long been running.
        let booted = if unit == 0 { Timestamp::ZERO } else { self.machines[unit].booted };
        Uptime::ZERO + self.now.since(booted)
    }

    /// The id of the machine's present boot.
    pub fn boot(&self, unit: usize) -> String {
        self.machines[unit].booted.as_millis().to_string()
    }

    pub fn shelf_of(&self, unit: usize) -> usize {
        unit % self.shelves.len()
    }

    /// The units whose members of this cluster reach each other, if they are a quorum.
    pub fn quorum(&self, cluster: usize) -> Vec<usize> {
        let voters = self.etcd.clusters[cluster].voters;
        let is_in = |one: &Machine| one.cluster == cluster && one.is_on && (!one.is_cut || voters == 1);
        let units: Vec<usize> =
            (0..self.machines.len()).filter(|unit| is_in(&self.machines[*unit])).collect();
        if 2 * units.len() > voters { units } else { Vec::new() }
    }

    /// The cluster that this unit's service gets answers from.
    pub fn member(&self, unit: usize) -> Option<&Cluster> {
        let Machine { cluster, told, .. } = self.machines[unit];
        let own = match &self.etcd.diverged {
            Some(diverged) if diverged.unit == unit => &diverged.view,
            _ => &self.etcd.clusters[cluster],
        };
        (own.id == self.etcd.clusters[told].id && self.quorum(cluster).contains(&unit)).then_some(own)
    }

    /// The cluster whose revisions this unit's member receives late.
    pub fn lagging_member(&self, unit: usize) -> Option<&Cluster> {
        let machine = &self.machines[unit];
        let lags = machine.is_lagging && self.member(unit).is_none() && !self.etcd.is_diverged(unit);
        (lags && !self.quorum(machine.cluster).is_empty()).then(|| &self.etcd.clusters[machine.cluster])
    }

    pub fn member_id(&self, unit: usize) -> MemberId {
        MemberId((unit + self.machines.len() * self.machines[unit].replacements) as u64)
    }

    pub fn is_living(&self, unit: usize) -> bool {
        self.machines[unit].cluster + 1 == self.etcd.clusters.len()
    }
}
