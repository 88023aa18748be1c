//! Plays one scenario: applies its faults, lets the services take their turns, and asks the oracle.

use std::time::Duration;

use etcd_charm_ports::etcd::ClusterId;
use etcd_charm_rules::options::Tiers;

use super::cluster::State;
use super::copied_machines::CopiedMachines;
use super::defects::Defect;
use super::faults::{Fault, Slip};
use super::oracle::{Oracle, Verdicts};
use super::scenario::{Deployment, Scenario};
use super::service::{Disk, Round, Service};
use super::shelf::Shelf;
use super::stage::{DAY, HOUR, Link, MINUTE, Stage, Supervision, TICK};
use crate::catalog::retention::Expired;
use crate::time::Timestamp;

/// Even after several faults at once, the log is steady again within about this time.
const SETTLING: Duration = Duration::from_secs(180);
/// The log counts as steady once it has been current for this long.
const STEADY: Duration = Duration::from_secs(40);
/// `replace-data` ends only after the new member has served, and all members have been compared.
const REPLACING: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// The oracle tries a few restores between the faults.
    Quick,
    /// The oracle also tries many restores at the end.
    Thorough,
    /// Like `Thorough`, and everything that happens is printed.
    Narrated,
}

pub struct Run {
    pub stage: Stage,
    pub services: Vec<Service>,
    pub oracle: Oracle,
    copy: Option<DiskCopy>,
    copied_machines: Option<CopiedMachines>,
    /// The options that the operator means, while a slip lasts.
    intended: Option<Deployment>,
    /// In how many of ten ticks clients write.
    busy: u32,
    /// When a diverged member last got new data.
    replaced_at: Option<Timestamp>,
    mode: Mode,
}

/// The disks of all machines at one moment.
#[derive(Clone)]
struct DiskCopy {
    state: State,
    disks: Vec<Disk>,
}

pub fn play(scenario: &Scenario, defect: Option<Defect>, mode: Mode) -> Verdicts {
    played(scenario, defect, mode).oracle.verdicts
}

/// Everything as it is at the end of the scenario.
pub fn played(scenario: &Scenario, defect: Option<Defect>, mode: Mode) -> Run {
    let stage = Stage::new(scenario, defect);
    let services = (0..stage.machines.len()).map(Service::new).collect();
    let oracle = Oracle::new(scenario);
    let mut run = Run {
        stage,
        services,
        oracle,
        copy: None,
        copied_machines: None,
        intended: None,
        busy: 3,
        replaced_at: None,
        mode,
    };
    for fault in &scenario.faults {
        run.suffer(*fault);
    }
    if mode != Mode::Quick {
        run.oracle.check_many_restores(&run.stage);
    }
    run
}

impl Run {
    fn ticks(&mut self, count: u32) {
        if self.stage.update_recipients() {
            self.services.iter_mut().for_each(Service::kill);
        }
        for _ in 0..count {
            self.stage.now = self.stage.now + TICK;
            for cluster in 0..self.stage.etcd.clusters.len() {
                self.serve(cluster);
            }
            self.oracle.watch_clocks(&self.stage, &self.services);
            let mut units: Vec<usize> = (0..self.services.len()).collect();
            self.stage.random.shuffle(&mut units);
            for unit in units {
                self.turn(unit);
            }
            self.run_copied_machines();
            self.oracle.check_divergence(&self.stage);
            self.oracle.check_health(&self.stage, &self.services);
            self.oracle.check_built_in_stores(&self.stage, &self.services);
            if self.mode == Mode::Narrated {
                println!("{} revision {}", self.stage.now, self.stage.etcd.living().revision());
                for service in &self.services {
                    println!("    {service}");
                }
            }
        }
        self.oracle.check_encryption(&self.stage);
    }

    fn run_copied_machines(&mut self) {
        let Some(copied) = &mut self.copied_machines else { return };
        let before = Vec::from_iter(self.stage.shelves.iter().map(|shelf| shelf.names.clone()));
        copied.tick(&mut self.stage);
        self.oracle.check_copied_machines(&self.stage, &before);
    }

    fn serve(&mut self, cluster: usize) {
        let stage = &mut self.stage;
        let quorum = stage.quorum(cluster);
        let Some(first) = quorum.first() else { return };
        let leader = &mut stage.etcd.clusters[cluster].leader;
        if !quorum.contains(leader) {
            *leader = *first;
        }
        if stage.random.u32(..10) < self.busy {
            let ago = TICK * stage.random.u32(1..1000) / 1000;
            stage.etcd.write(cluster, stage.now - ago);
        }
    }

    fn turn(&mut self, unit: usize) {
        let has_hook = self.stage.is_living(unit) && self.stage.random.u32(..3) == 0;
        let is_on = self.stage.machines[unit].is_on;
        if is_on && has_hook {
            self.tell(unit);
        }
        let supervision = if is_on { self.stage.machines[unit].service } else { Supervision::Stopped };
        for round in self.services[unit].turn(&mut self.stage, supervision != Supervision::Stopped) {
            self.judge_pruning(unit, round);
        }
        if supervision != Supervision::Runs {
            self.services[unit].kill();
        }
    }

    /// A hook restarts the service with the cluster and the era of its member.
    fn tell(&mut self, unit: usize) {
        let is_forgotten = self.stage.has(Defect::RecoveryIsNotAnnounced);
        let machine = &mut self.stage.machines[unit];
        if machine.told != machine.cluster && !is_forgotten {
            machine.told = machine.cluster;
            self.services[unit].report = None;
            self.services[unit].kill();
        }
    }

    fn judge_pruning(&mut self, unit: usize, mut round: Round) {
        let stage = &mut self.stage;
        let shelf = stage.shelf_of(unit);
        if stage.has(Defect::RetentionDeletesTheLiving) && stage.etcd.living().era > 0 {
            stage.shelves[shelf] = round.before.clone();
            for backup in round.before.backups().filter(|backup| stage.etcd.is_living(backup.state)) {
                stage.shelves[shelf].delete(Expired::Full(backup.full));
            }
            round.after = stage.shelves[shelf].clone();
        }
        if self.mode == Mode::Narrated {
            println!("unit {unit} prunes:\n{}{}", round.before, round.after);
        }
        self.oracle.check_retention(stage, &round);
        self.oracle.check_leftovers(stage, &round);
    }

    fn suffer(&mut self, fault: Fault) {
        if self.mode == Mode::Narrated {
            println!("{fault:?}");
        }
        self.oracle.note(&self.stage, &self.services, fault);
        let Run { stage, services, .. } = self;
        let living = stage.etcd.clusters.len() - 1;
        match fault {
            Fault::Pass { ticks, busy } => {
                self.busy = busy;
                self.ticks(ticks);
                self.oracle.check_some_restores(&self.stage);
            }
            Fault::Kill(unit) => services[unit].kill(),
            Fault::Supervise(unit, how) => stage.machines[unit].service = how,
            Fault::PowerOff(unit) => self.power_off(unit),
            Fault::Reboot(unit) => self.boot(unit),
            Fault::Replace(unit) => {
                services[unit].disk = Disk::default();
                self.boot(unit);
            }
            Fault::MoveLeader(unit) => stage.etcd.clusters[stage.machines[unit].cluster].leader = unit,
            Fault::Cut(unit) => stage.machines[unit].is_cut = true,
            Fault::Lag(unit) => {
                stage.machines[unit].is_cut = true;
                stage.machines[unit].is_lagging = true;
            }
            Fault::Link(unit, link) => stage.machines[unit].link = link,
            Fault::Store(link) => {
                for machine in &mut stage.machines {
                    machine.link = link;
                }
            }
            Fault::LoseObject(unit) => {
                let shelf = stage.shelf_of(unit);
                stage.shelves[shelf].lose(&mut stage.random);
            }
            Fault::LoseLastSegment(unit) => {
                let shelf = stage.shelf_of(unit);
                stage.shelves[shelf].lose_last_segment();
            }
            Fault::Empty(unit) => {
                let shelf = stage.shelf_of(unit);
                stage.shelves[shelf] = Shelf::default();
            }
            Fault::WriteOnce(hours) => stage.store_rules.immutable_for = Some(hours * HOUR),
            Fault::Hold(unit) => {
                let shelf = stage.shelf_of(unit);
                stage.store_rules.held = stage.random.choice(stage.shelves[shelf].objects());
            }
            Fault::LoseAnswers => stage.store_rules.loses_answers = true,
            Fault::FillStores => stage.store_rules.is_full = true,
            Fault::GrowDatabase => stage.store_rules.has_large_database = true,
            Fault::ReadStores => stage.store_rules.is_read = true,
            Fault::LengthenWindow => {
                let window = (stage.options.window * 30).min(365 * DAY);
                self.configure(Deployment { window, ..self.stage.options });
            }
            Fault::Slip(slip) => self.slip(slip),
            Fault::Compact => stage.etcd.compact(),
            Fault::MissWrites(unit, writes) => {
                let is_replacing = self.replaced_at.is_some_and(|at| stage.now < at + REPLACING);
                if !is_replacing && stage.etcd.diverged.is_none() && stage.quorum(living).len() == 3 {
                    stage.machines[unit].restarts += 1;
                    stage.etcd.miss_writes(unit, writes, stage.now);
                }
            }
            Fault::HugeWrite => {
                stage.etcd.write(living, stage.now);
                stage.etcd.huge.push(stage.etcd.living().present());
            }
            Fault::SetBack(by, writes) => self.set_back(self.stage.etcd.living().revision() - by, writes),
            Fault::CopyDisks => {
                let disks = services.iter().map(|service| service.disk.clone()).collect();
                self.copy = Some(DiskCopy { state: stage.etcd.living().present(), disks });
            }
            Fault::RevertDisks(writes) => self.revert(writes),
            Fault::CopyMachines => self.copied_machines = Some(CopiedMachines::of(stage, services)),
            Fault::Restore => {
                let id = ClusterId(stage.random.u64(..));
                stage.etcd.found(id, services.len(), 0, stage.now);
                self.gather();
            }
            Fault::Recover(unit) => self.recover(unit),
            Fault::OldMajorityReturns => {
                for unit in 0..self.services.len() {
                    if !self.stage.is_living(unit) {
                        self.boot(unit);
                    }
                }
            }
            Fault::Clock(unit, skew_ms) => {
                for machine in &mut stage.machines {
                    machine.skew_ms = 0;
                }
                stage.machines[unit].skew_ms = skew_ms;
            }
            Fault::CreateBackup(unit) => services[unit].create_backup(stage, false),
            Fault::Heal => self.heal(),
            Fault::Calm => self.calm(),
            Fault::Hours(count) => self.leap(count * HOUR),
            Fault::Days(count) => {
                for _ in 0..count {
                    let most = self.stage.random.choice([HOUR / 4, 8 * HOUR, 72 * HOUR]).unwrap();
                    let length = most * self.stage.random.u32(5000..10_000) / 10_000;
                    self.leap(length);
                }
            }
        }
    }

    fn slip(&mut self, slip: Slip) {
        let mut options = self.stage.options;
        self.intended.get_or_insert(options);
        match slip {
            Slip::KeepOne => options.keep = 1,
            Slip::NoTiers => options.tiers = Tiers::NONE,
            Slip::OneMinuteWindow => options.window = options.window.min(MINUTE),
            Slip::NoLog => options.window = Duration::ZERO,
            Slip::NoRecipients => options.has_recipients = false,
        }
        self.configure(options);
    }

    /// Hooks restart the services with these options.
    fn configure(&mut self, options: Deployment) {
        self.stage.options = options;
        self.services.iter_mut().for_each(Service::kill);
    }

    fn power_off(&mut self, unit: usize) {
        self.stage.machines[unit].is_on = false;
        self.services[unit].power_off();
    }

    fn boot(&mut self, unit: usize) {
        self.power_off(unit);
        let machine = &mut self.stage.machines[unit];
        machine.is_on = true;
        machine.booted = self.stage.now;
    }

    /// A diverged member restarts with the same data as the others.
    fn replace_diverged_data(&mut self) {
        if let Some(diverged) = self.stage.etcd.diverged.take() {
            self.stage.machines[diverged.unit].restarts += 1;
            self.stage.machines[diverged.unit].replacements += 1;
            self.replaced_at = Some(self.stage.now);
        }
    }

    fn set_back(&mut self, revision: i64, writes: usize) {
        self.replace_diverged_data();
        let Stage { etcd, now, .. } = &mut self.stage;
        etcd.set_back(revision, *now);
        for _ in 0..writes {
            etcd.write(etcd.clusters.len() - 1, *now + Duration::from_millis(1));
        }
    }

    fn revert(&mut self, writes: usize) {
        let Some(copy) = self.copy.clone().filter(|copy| self.stage.etcd.is_living(copy.state)) else {
            return;
        };
        self.set_back(self.stage.etcd.states[copy.state].revision, writes);
        for (unit, disk) in copy.disks.into_iter().enumerate() {
            self.boot(unit);
            self.services[unit].disk = disk;
        }
    }

    fn recover(&mut self, unit: usize) {
        let stage = &mut self.stage;
        if !stage.is_living(unit) || stage.machines.len() == 1 {
            return;
        }
        stage.etcd.found(stage.etcd.living().id, 1, unit, stage.now);
        self.replace_diverged_data();
        self.join(unit);
        for other in (0..self.services.len()).filter(|other| *other != unit) {
            self.power_off(other);
        }
    }

    /// The unit's member becomes one of the living cluster. After a recovery the charm tells the service first. After a
    /// restore any later hook does, and the service refuses the other cluster's id until then.
    fn join(&mut self, unit: usize) {
        let Stage { etcd, machines, .. } = &mut self.stage;
        machines[unit].cluster = etcd.clusters.len() - 1;
        if etcd.clusters[machines[unit].told].id == etcd.living().id {
            self.tell(unit);
        }
    }

    /// Hooks stop the members of earlier clusters, which join the living one.
    fn gather(&mut self) {
        self.replace_diverged_data();
        let living = self.stage.etcd.clusters.len() - 1;
        for cluster in 0..living {
            self.stage.etcd.end(cluster, self.stage.now);
        }
        for unit in 0..self.services.len() {
            self.join(unit);
        }
        self.stage.etcd.clusters[living].voters = self.services.len();
    }

    fn heal(&mut self) {
        self.gather();
        self.stage.store_rules.loses_answers = false;
        self.stage.store_rules.is_full = false;
        self.stage.store_rules.has_large_database = false;
        self.stage.store_rules.is_read = false;
        let stays_stopped = self.stage.has(Defect::ServiceStaysStopped);
        for unit in 0..self.services.len() {
            if !self.stage.machines[unit].is_on {
                self.boot(unit);
            }
            let machine = &mut self.stage.machines[unit];
            machine.is_cut = false;
            machine.is_lagging = false;
            machine.skew_ms = 0;
            machine.link = Link::Works;
            if !stays_stopped {
                machine.service = Supervision::Runs;
            }
        }
    }

    fn calm(&mut self) {
        self.copied_machines = None;
        if let Some(intended) = self.intended.take() {
            self.configure(intended);
        }
        self.heal();
        self.ticks(18);
        self.await_steady_log();
        self.oracle.check_reported_holes(&self.stage, &self.services);
        self.oracle.check_reported_reversions(&self.stage, &self.services);
        self.oracle.check_loss(&self.stage, &self.services);
        for unit in 0..self.stage.shelves.len() {
            self.services[unit].create_backup(&self.stage, true);
        }
        self.stage.etcd.write(self.stage.etcd.clusters.len() - 1, self.stage.now);
        self.ticks(MINUTE.div_duration_f32(TICK) as u32);
        self.busy = 0;
        self.ticks(4);
        // A service that has just found another timeline gives no verdict until it has listed that.
        let mut reports = self.services.iter().filter_map(|service| service.report(&self.stage));
        if reports.any(|report| !report.is_well && report.trouble.is_none()) {
            self.ticks(4);
        }
        self.oracle.check_calm(&self.stage, &self.services);
        self.oracle.check_some_restores(&self.stage);
    }

    fn await_steady_log(&mut self) {
        let deadline = self.stage.now + SETTLING;
        let mut current_since = self.stage.now;
        while self.stage.now < deadline.min(current_since + STEADY) {
            self.ticks(1);
            let mut reports = self.services.iter().map(|service| service.report(&self.stage));
            if !reports.all(|report| report.is_some_and(|report| report.is_current)) {
                current_since = self.stage.now;
            }
        }
    }

    /// Nothing runs meanwhile, which to the services is like a pause of their machines.
    fn leap(&mut self, length: Duration) {
        let busy = std::mem::replace(&mut self.busy, 0);
        self.ticks(3);
        self.stage.now = self.stage.now + length;
        self.oracle.note_leap(&self.stage);
        self.busy = busy;
        self.ticks(5);
    }
}
