//! Juju as a charm sees it: units and their machines, leadership, and databags.

use std::collections::{BTreeMap, BTreeSet};

use etcd_charm_ports::host::Installed;
use etcd_charm_ports::juju::{Databag, UnitName};

use super::barriers::Barrier;
use super::bugs::Bug;
use super::clients::Clients;
use super::deed::Deed;
use super::disk::Disk;
use super::following::Answer;
use super::full_database::Filler;
use super::raft::{Line, Machine, Servers};
use super::rejection::{Flaw, Trials};
use crate::decide::disasters::recovery_plan::Consent;
use crate::decide::reports::publication::Publication;
use crate::event::Event;
use crate::hook_loop::HookLoop;
use crate::reason::Reason;
use crate::relations::Changes;
use crate::remedy::Remedy;
use crate::rig::worlds::{HEARTBEAT_MS, ready};
use crate::world::{Attempts, Host, Leadership, Peers, Reading};

/// How far the removal of a unit has progressed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Life {
    Stays,
    /// It runs `cluster-relation-departed`.
    Departs,
    /// It runs `stop`: its relations are gone, and its machine goes once this hook succeeds.
    Stops,
}

/// A unit and its machine.
#[derive(Debug, Clone)]
pub(super) struct Unit {
    pub number: Machine,
    pub address: String,
    /// The machine has had another address before.
    pub has_moved: bool,
    pub life: Life,
    /// The machine is lost: no hook of this unit will ever run again.
    pub is_lost: bool,
    /// The machine is switched off, and may come back.
    pub is_off: bool,
    /// Its disk is full, so its server cannot run.
    pub is_full: bool,
    /// Its server does not get past reading its database.
    pub is_slow: bool,
    /// Its slow start is spent on receiving data instead, for any length of time.
    pub is_far_behind: bool,
    /// Its server was started on something with which it never finds its quorum.
    pub is_stalled: bool,
    /// When its server was last started.
    pub started_s: u64,
    /// Its agent runs nothing until the upgrade of Ubuntu is complete.
    pub is_held: bool,
    /// A pause has stopped its server, and the operator has not resumed it.
    pub must_stay_down: bool,
    pub barrier: Option<Barrier>,
    /// It has completed a hook, so the others can see it.
    pub has_entered: bool,
    pub host: Host,
    /// The version that its server was started with.
    pub version: String,
    /// The quota that its server was started with.
    pub quota: i64,
    pub bag: Databag,
    pub run: Option<Run>,
    /// The action in progress.
    pub deed: Option<Deed>,
    /// What that action has written so far. Juju applies it when the action ends.
    pub untold: Vec<Publication>,
    pub told: Option<Reason>,
}

impl Unit {
    pub fn is_up(&self) -> bool {
        !self.is_lost && !self.is_off
    }

    /// Kills the hook or action in progress.
    fn cut_off(&mut self) {
        (self.run, self.deed) = (None, None);
        self.untold.clear();
    }
}

/// The whole model.
#[derive(Debug, Clone)]
pub(super) struct Model {
    pub units: BTreeMap<Machine, Unit>,
    pub servers: Servers,
    pub leader: Option<Machine>,
    pub application: Databag,
    pub settings: Databag,
    pub heartbeat_ms: u64,
    /// The option `quota_backend_bytes`.
    pub quota: i64,
    /// What fills the database while NOSPACE is raised.
    pub full_of: Option<Filler>,
    pub now_s: u64,
    /// The revision of the snap that the store offers.
    pub store: Installed,
    /// The writes in the snapshot that the operator has attached, and its revision.
    pub snapshot: (BTreeSet<u32>, i64),
    pub clients: Clients,
    /// The cluster's history, according to what the last successful action told the operator.
    pub word: Option<Line>,
    /// The copies that a hypervisor has taken.
    pub images: BTreeMap<Machine, Image>,
    /// The histories that began because the only voter of a copy was set back to it.
    pub branches: BTreeSet<Line>,
    /// The unit that still has the restart lock after a failed restart.
    pub left_lock: Option<Machine>,
    /// The unit whose warning of a rejected configuration is in etcd.
    pub warner: Option<Machine>,
    pub trials: Trials,
    /// The option `management_port`.
    pub peer_port: u16,
    pub is_new_port_filtered: bool,
    /// The option `bind_to_all_interfaces`.
    pub binds_to_all: bool,
    /// The revision of the snap whose etcd exits after an upgrade.
    pub broken_revision: Option<String>,
    /// The last action's answer, until the operator has followed a remedy.
    pub answer: Option<Answer>,
    /// The parameters that the operator last gave to `recover-quorum`.
    pub typed: Consent,
    /// Plants a defect in what the charm prints.
    pub misprint: fn(Remedy) -> Remedy,
    /// Injects a bug into what the charm observes or does.
    pub bug: Option<Bug>,
    /// A hook has seen a sign of the diverged member, or a comparison has found it.
    pub is_divergence_reported: bool,
    /// A member was removed while a voter was down or ran another version, so that a comparison had no result.
    pub was_removal_blind: bool,
    /// The first promise about changes or remedies that was broken.
    pub fault: Option<String>,
    added: Machine,
}

impl Model {
    pub fn new() -> Model {
        Model {
            units: BTreeMap::new(),
            servers: Servers::default(),
            leader: None,
            application: Databag::new(),
            settings: Databag::new(),
            heartbeat_ms: HEARTBEAT_MS,
            quota: 0,
            full_of: None,
            now_s: 2_000_000_000,
            store: Installed { revision: "230".into(), version: "3.4.23".into() },
            snapshot: (BTreeSet::new(), 1),
            clients: Clients::default(),
            word: None,
            images: BTreeMap::new(),
            branches: BTreeSet::new(),
            left_lock: None,
            warner: None,
            trials: Trials::default(),
            peer_port: 2380,
            is_new_port_filtered: false,
            binds_to_all: true,
            broken_revision: None,
            answer: None,
            typed: Consent::default(),
            misprint: |remedy| remedy,
            fault: None,
            bug: None,
            is_divergence_reported: false,
            was_removal_blind: false,
            added: 0,
        }
    }

    pub fn numbers(&self) -> Vec<Machine> {
        self.units.keys().copied().collect()
    }

    /// Juju replaces a leader that is gone or whose agent is lost.
    pub fn elect(&mut self) {
        if !self.leader.and_then(|leader| self.units.get(&leader)).is_some_and(Unit::is_up) {
            self.leader = self.units.values().find(|unit| unit.is_up()).map(|unit| unit.number);
        }
    }

    /// `juju add-unit`.
    pub fn add_unit(&mut self) {
        let number = self.added;
        self.added += 1;
        let unit = Unit {
            number,
            address: format!("10.0.0.{}", number + 1),
            has_moved: false,
            life: Life::Stays,
            is_lost: false,
            is_off: false,
            is_full: false,
            is_slow: false,
            is_far_behind: false,
            is_stalled: false,
            started_s: 0,
            is_held: false,
            must_stay_down: false,
            barrier: None,
            has_entered: false,
            host: {
                let mut host = ready(number).host;
                host.software.snap = Reading::Known(Some(self.store.clone()));
                host
            },
            version: self.store.version.clone(),
            quota: self.quota,
            bag: Databag::new(),
            run: None,
            deed: None,
            untold: vec![],
            told: None,
        };
        self.units.insert(number, unit);
        self.leader = self.leader.or(Some(number));
    }

    /// `juju remove-unit`. A unit that has not joined its first relation is removed at once; a leader leads
    /// until it is gone.
    pub fn remove_unit(&mut self, number: Machine) {
        let is_seen = |unit: &Unit| unit.has_entered && unit.life == Life::Stays && unit.number != number;
        let is_alone = !self.units.values().any(is_seen);
        let Some(unit) = self.units.get_mut(&number).filter(|unit| unit.life == Life::Stays) else { return };
        // A unit without peers has nobody to depart from.
        unit.life = if is_alone { Life::Stops } else { Life::Departs };
        if !unit.has_entered && unit.run.is_none() && !self.servers.all.contains_key(&number) {
            self.forget(number);
        }
    }

    /// `juju remove-unit --force` for a lost machine.
    pub fn forget(&mut self, number: Machine) {
        self.units.remove(&number);
        self.servers.all.remove(&number);
        if self.leader == Some(number) {
            self.leader = self.units.values().find(|unit| unit.is_up()).map(|unit| unit.number);
        }
    }

    /// Loses a machine for good.
    pub fn lose(&mut self, number: Machine) {
        let Some(unit) = self.units.get_mut(&number) else { return };
        unit.is_lost = true;
        unit.cut_off();
        self.servers.all.remove(&number);
    }

    /// Whether the other machines have a quorum without this one.
    pub fn can_bear_the_loss_of(&self, number: Machine) -> bool {
        let mut without = self.servers.clone();
        without.stop(number);
        let lines: BTreeSet<Line> =
            self.servers.all.values().filter_map(|server| Some(server.disk.as_ref()?.line)).collect();
        lines.into_iter().all(|line| without.quorum(line).is_some())
    }

    pub fn switch_off(&mut self, number: Machine) {
        let Some(unit) = self.units.get_mut(&number) else { return };
        unit.is_off = true;
        unit.cut_off();
        self.servers.stop(number);
    }

    /// A server that is enabled starts with its machine.
    pub fn switch_on(&mut self, number: Machine) {
        let Some(unit) = self.units.get_mut(&number).filter(|unit| !unit.is_lost) else { return };
        unit.is_off = false;
        // Juju elects a leader as soon as any unit is there.
        self.leader.get_or_insert(number);
        if !unit.host.server.is_paused
            && self.servers.all.get(&number).is_some_and(|server| server.is_enabled)
        {
            self.bring_up(number);
        }
    }

    /// Once nothing can be written any more, the server exits.
    pub fn fill_disk(&mut self, number: Machine) {
        let Some(unit) = self.units.get_mut(&number) else { return };
        unit.is_full = true;
        self.servers.stop(number);
    }

    /// systemd keeps restarting the server, so it starts as soon as there is space.
    pub fn free_disk(&mut self, number: Machine) {
        let Some(unit) = self.units.get_mut(&number) else { return };
        if std::mem::take(&mut unit.is_full) && unit.is_up() {
            self.switch_on(number);
        }
    }

    /// Starts the server on its data, as its configuration says. Returns false if there is no data, the
    /// disk is full, or etcd rejects the configuration.
    pub fn bring_up(&mut self, number: Machine) -> bool {
        let Some(unit) = self.units.get_mut(&number) else { return false };
        if let Reading::Known(Some(snap)) = &unit.host.software.snap {
            unit.version.clone_from(&snap.version);
        }
        if self.servers.all.get(&number).is_none_or(|server| !server.runs && !server.is_starting) {
            unit.host.server.lifetime.started_us += 1;
            unit.started_s = self.now_s;
            unit.quota = unit.host.valid_config().map_or(0, |file| file.quota_backend_bytes);
            unit.is_stalled = unit.has_flaw(Flaw::Isolates) || unit.host.member.is_log_blank;
        }
        let config = unit.host.config_text().unwrap_or_default();
        let server = self.servers.all.entry(number).or_default();
        server.is_alone = config.contains("force-new-cluster: true");
        server.is_enabled = true;
        let is_broken = unit.host.software.pending_upgrade.is_some()
            && unit.host.installed_snap().map(|snap| &snap.revision) == self.broken_revision.as_ref();
        let is_damaged = server.disk.as_ref().is_some_and(|disk| disk.damage.is_some());
        if !server.runs && (unit.is_misconfigured() || is_broken || is_damaged) {
            return false;
        }
        let has_files = server.disk.is_some() || unit.host.member.is_log_blank;
        if (unit.is_slow || unit.is_stalled) && !unit.is_full && !server.runs && has_files {
            (server.is_starting, server.was_removed) = (true, false);
            return true;
        }
        let was_running = server.runs;
        let has_started = !unit.is_full && self.servers.start(number).is_some();
        if has_started && !was_running {
            self.publish_client_url(number);
        }
        has_started
    }

    pub fn write(&mut self) {
        self.clients.write(&mut self.servers);
    }

    /// From its next start on, the server takes until [`hurry`](Model::hurry) to read its database.
    pub fn slow_down(&mut self, number: Machine) {
        self.units.entry(number).and_modify(|unit| unit.is_slow = true);
    }

    /// Like [`slow_down`](Model::slow_down), but the server has to catch up over a slow link.
    pub fn fall_behind(&mut self, number: Machine) {
        self.units.entry(number).and_modify(|unit| (unit.is_slow, unit.is_far_behind) = (true, true));
    }

    pub fn is_catching_up(&self, number: Machine) -> bool {
        let unit = &self.units[&number];
        unit.is_far_behind
            && !unit.is_stalled
            && self.servers.all.get(&number).is_some_and(|it| it.is_starting)
    }

    pub fn hurry(&mut self, number: Machine) {
        self.units.entry(number).and_modify(|unit| (unit.is_slow, unit.is_far_behind) = (false, false));
        if self.servers.all.get(&number).is_some_and(|server| server.is_starting)
            && !self.units[&number].is_stalled
        {
            self.servers.start(number);
        }
    }

    /// An operator saves a snapshot and attaches it.
    pub fn save_snapshot(&mut self) {
        let mut all = self.servers.all.keys();
        if let Some((_, disk)) = all.find_map(|machine| self.servers.quorum_of(*machine)) {
            self.snapshot = (disk.writes(), disk.revision());
        }
    }

    /// Juju makes another unit leader, even one that is being removed.
    pub fn lead(&mut self, number: Machine) {
        if self.units.get(&number).is_some_and(Unit::is_up) {
            self.leader = Some(number);
        }
    }

    /// Kills `dispatch`. Juju retries a hook, but not an action.
    pub fn kill(&mut self, number: Machine) {
        if let Some(unit) = self.units.get_mut(&number) {
            unit.cut_off();
        }
    }

    pub fn leadership(&self, number: Machine) -> Leadership {
        if self.leader == Some(number) { Leadership::Leader } else { Leadership::Follower }
    }

    /// Applies what a successful hook or action has written. If it wrote for the application but its unit no
    /// longer leads, Juju refuses everything.
    pub fn take(&mut self, number: Machine, all: Vec<Publication>) -> bool {
        let leads = self.leader == Some(number);
        if !leads && all.iter().any(|told| told.application.is_some()) {
            return false;
        }
        for told in all {
            if let Some((_, changes)) = told.application {
                apply(&mut self.application, changes);
            }
            if leads {
                apply(&mut self.settings, told.settings);
            }
            let Some(unit) = self.units.get_mut(&number) else { return false };
            for (_, changes) in told.unit.into_iter().filter(|(relation, _)| relation.endpoint() == "cluster")
            {
                apply(&mut unit.bag, changes);
            }
            unit.has_entered = true;
        }
        true
    }
}

fn apply(bag: &mut Databag, changes: Changes) {
    for (key, value) in changes {
        match value {
            Some(value) => bag.insert(key, value),
            None => bag.remove(&key),
        };
    }
}

pub(super) fn name(number: Machine) -> UnitName {
    format!("etcd/{number}").parse().expect("a unit's name")
}

/// A running hook.
#[derive(Debug, Clone)]
pub(super) struct Run {
    pub event: Event,
    pub leadership: Leadership,
    pub peers: Peers,
    /// The options as they were when the hook began.
    pub heartbeat_ms: u64,
    pub quota: i64,
    pub peer_port: u16,
    pub binds_to_all: bool,
    /// The machine's address when the hook began.
    pub address: String,
    /// The attempts as of the latest observation.
    pub attempts: Attempts,
    pub begun_s: u64,
    /// Whether an action observes the world here, in the same way as a hook.
    pub is_of_action: bool,
    pub hook: HookLoop,
    pub decisions: usize,
}

/// A copy of a machine.
#[derive(Debug, Clone)]
pub(super) struct Image {
    pub host: Host,
    pub disk: Disk,
}
