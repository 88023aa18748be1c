//! One seed: draws faults, lets the services take their turns, and asks the oracle.

use etcd_charm_ports::etcd::ClusterId;

use super::faults::{self, Fault};
use super::oracle::{Lie, Oracle};
use super::service::{Disk, Service};
use super::stage::{HOUR_MS, Link, MINUTE_MS, Stage, Supervision, TICK_MS};

const FAULTS: usize = 20;
/// Even after several faults at once, the log is steady again within about this time.
const SETTLING_MS: u64 = 3 * MINUTE_MS;

struct Run {
    stage: Stage,
    services: Vec<Service>,
    oracle: Oracle,
    /// The cluster and its present state when the disks were copied, and the copies.
    copy: Option<(usize, usize, Vec<Disk>)>,
    /// In how many of ten ticks clients write.
    busy: u32,
    is_told: bool,
}

/// Returns what the oracle has found. `is_told`: prints what happens.
pub fn run(seed: u64, is_told: bool) -> Vec<(Lie, String)> {
    let stage = Stage::new(seed);
    let services = (0..stage.machines.len()).map(Service::new).collect();
    let mut run = Run { oracle: Oracle::new(&stage), stage, services, copy: None, busy: 3, is_told };
    for _ in 0..FAULTS {
        run.busy = run.stage.random.choice([0, 1, 5, 10]).unwrap();
        let ticks = run.stage.random.choice([0, 2, 10, 20, 45]).unwrap();
        run.ticks(ticks);
        run.oracle.check_restores(&mut run.stage);
        let fault = faults::draw(&mut run.stage);
        run.suffer(fault);
    }
    run.suffer(Fault::Calm);
    run.oracle.lies
}

impl Run {
    fn ticks(&mut self, count: u64) {
        for _ in 0..count {
            self.stage.now_ms += TICK_MS;
            for cluster in 0..self.stage.etcd.clusters.len() {
                self.serve(cluster);
            }
            let mut units: Vec<usize> = (0..self.services.len()).collect();
            self.stage.random.shuffle(&mut units);
            for unit in units {
                self.turn(unit);
            }
            self.oracle.check_health(&self.stage, &self.services);
            if self.is_told {
                let revision = self.stage.etcd.living().revision();
                println!("{} revision {revision}", self.stage.now_ms);
                self.services.iter().for_each(|service| println!("    {service}"));
            }
        }
    }

    fn serve(&mut self, cluster: usize) {
        let Run { stage, busy, .. } = self;
        let quorum = stage.quorum(cluster);
        let Some(first) = quorum.first() else { return };
        let leader = &mut stage.etcd.clusters[cluster].leader;
        *leader = if quorum.contains(leader) { *leader } else { *first };
        if stage.random.u32(..10) < *busy {
            stage.etcd.write(cluster, stage.now_ms - stage.random.u64(1..TICK_MS));
        }
    }

    fn turn(&mut self, unit: usize) {
        let (stage, service) = (&mut self.stage, &mut self.services[unit]);
        let has_hook = stage.is_living(unit) && stage.random.u32(..3) == 0;
        let machine = &mut stage.machines[unit];
        if machine.is_on && has_hook && machine.told != machine.cluster {
            (machine.told, service.report) = (machine.cluster, None);
            service.kill();
        }
        let supervision = if machine.is_on { machine.service } else { Supervision::Stopped };
        if let Some(before) = service.turn(stage, supervision != Supervision::Stopped) {
            if self.is_told {
                println!(
                    "unit {unit} prunes, with a window of {} ms:\n{before}{}",
                    stage.window_ms,
                    stage.shelves[stage.shelf_of(unit)]
                );
            }
            self.oracle.check_retention(stage, &before, &stage.shelves[stage.shelf_of(unit)]);
        }
        if supervision != Supervision::Runs {
            service.kill();
        }
    }

    fn suffer(&mut self, fault: Fault) {
        if self.is_told {
            println!("{fault:?}");
        }
        self.oracle.note(&self.stage, &self.services, fault);
        let Run { stage, services, .. } = self;
        let (living, units) = (stage.etcd.clusters.len() - 1, 0..services.len());
        match fault {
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
            Fault::Link(unit, link) => stage.machines[unit].link = link,
            Fault::Store(link) => stage.machines.iter_mut().for_each(|machine| machine.link = link),
            Fault::LoseObject(unit) => {
                let shelf = stage.shelf_of(unit);
                stage.shelves[shelf].lose(&mut stage.random);
            }
            Fault::Empty(unit) => {
                let shelf = stage.shelf_of(unit);
                stage.shelves[shelf] = Default::default();
            }
            Fault::Compact => stage.etcd.clusters[living].compacted = stage.etcd.living().revision(),
            Fault::HugeWrite => {
                stage.etcd.write(living, stage.now_ms);
                stage.etcd.huge.push(stage.etcd.living().present());
            }
            Fault::SetBack(by, writes) => self.set_back(self.stage.etcd.living().revision() - by, writes),
            Fault::CopyDisks => {
                let disks = services.iter().map(|service| service.disk.clone()).collect();
                self.copy = Some((living, stage.etcd.living().present(), disks));
            }
            Fault::RevertDisks(writes) => self.revert(writes),
            Fault::Restore => {
                let id = ClusterId(stage.random.u64(..));
                stage.etcd.found(id, services.len(), 0, stage.now_ms);
                self.gather();
            }
            Fault::Recover(unit) if stage.is_living(unit) && services.len() > 1 => {
                stage.etcd.found(stage.etcd.living().id, 1, unit, stage.now_ms);
                stage.machines[unit].cluster = living + 1;
                units.filter(|other| *other != unit).for_each(|other| self.power_off(other));
            }
            Fault::Recover(_) => {}
            Fault::OldMajorityReturns => {
                units
                    .filter(|unit| !stage.is_living(*unit))
                    .collect::<Vec<_>>()
                    .into_iter()
                    .for_each(|it| self.boot(it));
            }
            Fault::Clock(unit, skew_ms) => {
                stage.has_had_wrong_clock = true;
                units.for_each(|other| {
                    stage.machines[other].skew_ms = if other == unit { skew_ms } else { 0 }
                });
            }
            Fault::CreateBackup(unit) => services[unit].create_backup(stage, false),
            Fault::Heal => self.heal(),
            Fault::Calm => self.calm(),
            Fault::Days(count) => (0..count).for_each(|_| self.leap()),
        }
    }

    fn power_off(&mut self, unit: usize) {
        self.stage.machines[unit].is_on = false;
        self.services[unit].power_off();
    }

    fn boot(&mut self, unit: usize) {
        self.power_off(unit);
        let machine = &mut self.stage.machines[unit];
        (machine.is_on, machine.booted_ms) = (true, self.stage.now_ms);
    }

    fn set_back(&mut self, revision: i64, writes: usize) {
        let (etcd, now_ms) = (&mut self.stage.etcd, self.stage.now_ms);
        etcd.set_back(revision, now_ms);
        (0..writes).for_each(|_| etcd.write(etcd.clusters.len() - 1, now_ms + 1));
    }

    fn revert(&mut self, writes: usize) {
        let etcd = &self.stage.etcd;
        let fits = |(cluster, state, _): &(_, _, _)| {
            cluster + 1 == etcd.clusters.len() && etcd.living().line.contains(state)
        };
        let Some((_, state, disks)) = self.copy.clone().filter(fits) else { return };
        self.set_back(self.stage.etcd.states[state].revision, writes);
        for (unit, disk) in disks.into_iter().enumerate() {
            self.boot(unit);
            self.services[unit].disk = disk;
        }
    }

    /// Hooks stop the members of earlier clusters, which join the living one.
    fn gather(&mut self) {
        let Stage { etcd, machines, now_ms, .. } = &mut self.stage;
        let living = etcd.clusters.len() - 1;
        (0..living).for_each(|cluster| etcd.end(cluster, *now_ms));
        machines.iter_mut().for_each(|machine| machine.cluster = living);
        etcd.clusters[living].voters = machines.len();
    }

    fn heal(&mut self) {
        self.gather();
        for unit in 0..self.services.len() {
            if !self.stage.machines[unit].is_on {
                self.boot(unit);
            }
            let machine = &mut self.stage.machines[unit];
            (machine.is_cut, machine.skew_ms) = (false, 0);
            (machine.link, machine.service) = (Link::Works, Supervision::Runs);
        }
    }

    fn calm(&mut self) {
        self.heal();
        self.ticks(MINUTE_MS / TICK_MS / 2 + 3);
        let (until_ms, mut current_ms) = (self.stage.now_ms + SETTLING_MS, self.stage.now_ms);
        while self.stage.now_ms < until_ms.min(current_ms + MINUTE_MS * 2 / 3) {
            self.ticks(1);
            if !self
                .services
                .iter()
                .all(|service| service.report(&self.stage).is_some_and(|it| it.is_current))
            {
                current_ms = self.stage.now_ms;
            }
        }
        self.oracle.check_loss(&self.stage, &self.services);
        for unit in 0..self.stage.shelves.len() {
            self.services[unit].create_backup(&self.stage, true);
        }
        self.stage.etcd.write(self.stage.etcd.clusters.len() - 1, self.stage.now_ms);
        self.ticks(MINUTE_MS / TICK_MS);
        self.busy = 0;
        self.ticks(4);
        self.oracle.check_calm(&self.stage, &self.services);
        self.oracle.check_restores(&mut self.stage);
    }

    /// Nothing runs meanwhile, which to the services is like a pause of their machines.
    fn leap(&mut self) {
        let busy = std::mem::replace(&mut self.busy, 0);
        self.ticks(3);
        let most = self.stage.random.choice([HOUR_MS / 4, 8 * HOUR_MS, 72 * HOUR_MS]).unwrap();
        self.stage.now_ms += self.stage.random.u64(most / 2..most);
        self.oracle.note(&self.stage, &self.services, Fault::Days(1));
        self.busy = busy;
        self.ticks(5);
    }
}
