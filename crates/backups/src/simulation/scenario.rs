//! A deployment and its list of faults. The list keeps its meaning when the simulation learns new faults; a seed does
//! not.

use std::time::Duration;

use etcd_charm_rules::options::Tiers;
use fastrand::Rng;
use strum::IntoEnumIterator as _;

use super::faults::{self, Fault, Slip};
use super::oracle::Lie;
use super::run::{self, Mode};
use super::stage::{DAY, MINUTE};

const FAULTS: usize = 20;
const FAULTS_DURING_LAG: usize = 3;
/// With so many timings a shorter list of faults is tried.
const TIMINGS: u64 = 3;

/// What the operator has set up, and so what is promised.
#[derive(Debug, Clone, Copy)]
pub struct Deployment {
    pub units: usize,
    /// One for all units, or one for each.
    pub stores: usize,
    pub keep: usize,
    pub tiers: Tiers,
    pub window: Duration,
    pub has_recipients: bool,
    /// Each unit has a built-in store on a [small disk](super::small_disk).
    pub is_built_in: bool,
}

pub const ONE_UNIT: Deployment = Deployment {
    units: 1,
    stores: 1,
    keep: 2,
    tiers: Tiers::NONE,
    window: DAY,
    has_recipients: true,
    is_built_in: false,
};
pub const THREE_UNITS: Deployment = Deployment { units: 3, ..ONE_UNIT };

#[derive(Debug, Clone)]
pub struct Scenario {
    pub deployment: Deployment,
    pub faults: Vec<Fault>,
    /// The seed for what the faults leave open, such as the order of the services and the moments of the writes.
    pub timing: u64,
}

impl Deployment {
    fn draw(random: &mut Rng) -> Deployment {
        let own_disks = Deployment { stores: 3, ..THREE_UNITS };
        let shapes = [ONE_UNIT, THREE_UNITS, THREE_UNITS, THREE_UNITS, own_disks];
        let windows = [Duration::ZERO, MINUTE, MINUTE, 10 * MINUTE, 10 * MINUTE, DAY, DAY, 7 * DAY];
        let tiers = Tiers {
            hourly: random.usize(..3),
            daily: random.usize(..5),
            weekly: random.usize(..3),
            monthly: random.usize(..3),
            yearly: random.usize(..2),
        };
        Deployment {
            keep: random.usize(1..5),
            tiers: if random.bool() { tiers } else { Tiers::NONE },
            window: random.choice(windows).unwrap(),
            ..random.choice(shapes).unwrap()
        }
    }

    pub fn has_log(&self) -> bool {
        !self.window.is_zero()
    }
}

/// Draws `count` faults with some time before each, and ends with a calm.
fn draw_episode(random: &mut Rng, units: usize, count: usize) -> Vec<Fault> {
    let mut faults = Vec::new();
    for _ in 0..count {
        let ticks = random.choice([0, 2, 10, 20, 45]).unwrap();
        let busy = random.choice([0, 1, 5, 10]).unwrap();
        faults.push(Fault::Pass { ticks, busy });
        faults.push(faults::draw(random, units));
    }
    faults.push(Fault::Calm);
    faults
}

/// Draws a slip that lasts for three scheduled backups, while units restart, are replaced and change roles, and a
/// nightly job runs `create-backup`. The day after its correction shows that the slip has no delayed effect.
fn draw_slip(random: &mut Rng, units: usize) -> Vec<Fault> {
    let mut faults = vec![Fault::Slip(random.choice(Slip::iter()).unwrap())];
    for _ in 0..3 {
        let unit = random.usize(..units);
        let disturbances = [
            Fault::Kill(unit),
            Fault::Reboot(unit),
            Fault::Replace(unit),
            Fault::MoveLeader(unit),
            Fault::FillStores,
            Fault::Slip(random.choice(Slip::iter()).unwrap()),
        ];
        faults.extend([random.choice(disturbances).unwrap(), faults::busy(15)]);
        if random.bool() {
            faults.push(Fault::CreateBackup(random.usize(..units)));
        }
        faults.push(Fault::Hours(7));
    }
    faults.extend([Fault::Calm, Fault::Hours(25)]);
    faults
}

impl Scenario {
    pub fn draw(seed: u64) -> Scenario {
        let mut random = Rng::with_seed(seed);
        let deployment = Deployment::draw(&mut random);
        let mut faults = draw_episode(&mut random, deployment.units, FAULTS);
        // The oracle demands a takeover only while a lagging member is the only fault, so the lag begins in a calm.
        if deployment.units > 1 && random.bool() {
            faults.push(Fault::Lag(random.usize(..deployment.units)));
            faults.push(faults::busy(random.u32(..50)));
            faults.extend(draw_episode(&mut random, deployment.units, FAULTS_DURING_LAG));
        }
        if random.bool() {
            faults.extend(draw_slip(&mut random, deployment.units));
        }
        if random.u8(..4) == 0 {
            faults.insert(random.usize(..2 * FAULTS), Fault::CopyMachines);
        }
        Scenario { deployment, faults, timing: seed }
    }

    /// The same seed with built-in stores. A local directory has none of a remote store's faults, so a lack of space,
    /// readers and more writes take their places.
    pub fn draw_built_in(seed: u64) -> Scenario {
        let Scenario { deployment, faults, timing } = Scenario::draw(seed);
        let localized = |fault| match fault {
            Fault::Link(..) | Fault::Hold(_) => Fault::ReadStores,
            Fault::WriteOnce(_) | Fault::Empty(_) => Fault::GrowDatabase,
            Fault::Store(_) | Fault::LoseAnswers | Fault::LoseObject(_) | Fault::LoseLastSegment(_) => {
                faults::busy(60)
            }
            Fault::CopyMachines => faults::idle(0),
            other => other,
        };
        Scenario {
            deployment: Deployment { stores: deployment.units, is_built_in: true, ..deployment },
            faults: faults.into_iter().map(localized).collect(),
            timing,
        }
    }

    /// Leaves out every fault without which the same kind of lie is still told.
    pub fn shrink(mut self) -> Scenario {
        let Some(lie) = self.first_lie() else { return self };
        loop {
            let count = self.faults.len();
            for place in (0..count).rev() {
                self = self.without(place, lie).unwrap_or(self);
            }
            if self.faults.len() == count {
                return self;
            }
        }
    }

    fn without(&self, place: usize, lie: Lie) -> Option<Scenario> {
        let mut shorter = self.clone();
        shorter.faults.remove(place);
        for timing in std::iter::once(self.timing).chain(0..TIMINGS) {
            shorter.timing = timing;
            if shorter.first_lie() == Some(lie) {
                return Some(shorter);
            }
        }
        None
    }

    fn first_lie(&self) -> Option<Lie> {
        run::play(self, None, Mode::Thorough).findings.first().map(|finding| finding.lie)
    }
}
