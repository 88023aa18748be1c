//! One unit's service: the real decisions, and in place of its loops one turn for each tick. Listings and full backups
//! take time, so that other things happen between their beginning and their end.

mod agreement;
mod pruner;
mod turn;

use std::collections::BTreeMap;
use std::fmt;

use etcd_charm_rules::world::backups::{BackupReport, BackupService};

pub use self::pruner::{Pruner, Round};
use self::turn::{Placed, Turn};
use super::cluster::State;
use super::shelf::Entry;
use super::stage::Stage;
use crate::catalog::Source;
use crate::coordinator::clocks::ClockReading;
use crate::coordinator::early_cut::Attempt;
use crate::coordinator::saved_state::SavedState;
use crate::coordinator::trouble::{Trouble, Warning};
use crate::coordinator::{Coordinator, ListingStart};
use crate::format::names::{Point, Segment};
use crate::restore::target::Target;
use crate::time::Timestamp;

/// What outlasts a kill.
#[derive(Clone, Default)]
pub struct Disk {
    saved: SavedState,
    spool: BTreeMap<Segment, Vec<Entry>>,
}

/// What a hook makes of the service's last report.
pub struct Report {
    pub is_well: bool,
    pub is_critical: bool,
    /// The log has caught up, whatever it lacks from before.
    pub is_current: bool,
    /// The service has listed the store since its start.
    pub has_listed: bool,
    pub trouble: Option<Trouble>,
    pub words: String,
}

impl Report {
    pub fn is_about_clocks(&self) -> bool {
        matches!(self.trouble, Some(Trouble::Warning(Warning::UncertainClock(_))))
    }
}

/// Which servers a connection goes to: their cluster, and which start of it.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Servers {
    cluster: usize,
    starts: u32,
}

impl Servers {
    fn of_unit(stage: &Stage, unit: usize) -> Servers {
        let machine = &stage.machines[unit];
        Servers {
            cluster: machine.cluster,
            starts: stage.etcd.clusters[machine.cluster].starts + machine.restarts,
        }
    }
}

/// A listing under way.
struct Listing {
    start: ListingStart,
    ends_at: Timestamp,
    /// What the store has answered; `None` if the listing fails.
    source: Option<Source>,
}

/// The recorder's watch.
struct Watch {
    servers: Servers,
    /// The last revision that has arrived.
    last: i64,
    /// The revisions of the open segment.
    open: Vec<Entry>,
}

struct Process {
    coordinator: Coordinator,
    known: Source,
    listing: Option<Listing>,
    watch: Option<Watch>,
    snapshot: Option<Snapshot>,
    compared_at: Timestamp,
    /// How many restarts of its own member the service has noticed.
    restarts: u32,
    /// When a full backup last failed.
    failed_at: Timestamp,
    turns: u64,
}

/// A full backup that waits for its timeline.
#[derive(Clone, Copy)]
struct Snapshot {
    servers: Servers,
    state: State,
    id: Point,
    taken_at: Timestamp,
    accepts_loss: bool,
}

#[derive(Default)]
pub struct Service {
    unit: usize,
    pub disk: Disk,
    pub report: Option<BackupReport>,
    trouble: Option<Trouble>,
    pub reported_at: Timestamp,
    pub reported_skew_ms: i64,
    /// Since when its saved state has followed this machine's clock without a break.
    pub remembers_since: Timestamp,
    /// By how much this machine's clock was wrong when the service last saved its state.
    saved_skew_ms: i64,
    /// When the service last saved its state after a jump of this machine's clock.
    pub noticed_jump_at: Timestamp,
    process: Option<Process>,
    /// That of `create-backup`.
    action: Option<Snapshot>,
    /// `create-backup` has started, and has not yet decided about an early cut.
    is_action_new: bool,
}

impl fmt::Display for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let position = self.disk.saved.position.map(|(id, tip)| format!("{id} {}", tip.revision));
        let words = self.report.as_ref().map(ToString::to_string);
        write!(f, "{} {position:?} spool {} {words:?}", self.process.is_some(), self.disk.spool.len())
    }
}

impl Service {
    pub fn new(unit: usize) -> Service {
        Service { unit, remembers_since: Timestamp::MAX, ..Service::default() }
    }

    /// What the status advises restoring, if it reports lost writes.
    pub fn advised_restore(&self) -> Option<Target> {
        Some(self.process.as_ref()?.coordinator.reversion()?.target())
    }

    pub fn spooled(&self) -> usize {
        self.disk.spool.len()
    }

    pub fn kill(&mut self) {
        self.process = None;
    }

    pub fn power_off(&mut self) {
        *self = Service { disk: std::mem::take(&mut self.disk), ..Service::new(self.unit) };
    }

    pub fn report(&self, stage: &Stage) -> Option<Report> {
        let report = self.report.clone()?;
        let is_critical = report.is_critical;
        let words = report.trouble.clone().unwrap_or_default();
        let is_current = (report.log.starts_with("current") || report.log == "off") && self.spooled() < 2;
        let has_listed = report.last_backup != "unknown";
        let service = BackupService { report: Some(report), ..BackupService::default() };
        let is_well = service.is_well(stage.wall(self.unit).as_secs());
        Some(Report { is_well, is_current, has_listed, is_critical, trouble: self.trouble.clone(), words })
    }

    pub fn create_backup(&mut self, stage: &Stage, accepts_loss: bool) {
        let now = read_clock(stage, self.unit);
        let at = self.disk.saved.time(&stage.boot(self.unit), now).latest;
        self.action = snapshot(stage, self.unit, at, accepts_loss);
        self.is_action_new = self.action.is_some();
    }

    /// `runs`: the service does, and not only an action. Returns the rounds of pruning in which something had expired.
    pub fn turn(&mut self, stage: &mut Stage, runs: bool) -> Vec<Round> {
        let unit = self.unit;
        let at = stage.shelf_of(self.unit);
        let mut shelf = std::mem::take(&mut stage.shelves[at]);
        let random = stage.random.fork();
        let mut turn = Turn { stage, unit, shelf: &mut shelf, disk: &mut self.disk, random };
        let mut rounds = Vec::new();
        if std::mem::take(&mut self.is_action_new) {
            rounds.extend(turn.cut_early(Attempt::Routine));
        }
        if turn.place(&mut self.action) == Placed::StoreFull {
            // The retry fails too, because a simulated store stays full until it is healed.
            rounds.extend(turn.cut_early(Attempt::AfterFullStore));
        }
        if runs {
            let process = self.process.get_or_insert_with(|| turn.start());
            process.coordinator.tick(turn.now());
            turn.check_addresses(process);
            turn.poll_member(process);
            turn.list(process);
            rounds.extend(turn.keep_within_limit(process));
            turn.record(process);
            turn.upload(process);
            turn.jobs(process);
            rounds.extend(turn.prune(process));
            process.turns += 1;
            if process.turns % 3 == 1 {
                turn.save(process);
                self.remembers_since = self.remembers_since.min(stage.now);
                if self.saved_skew_ms != stage.machines[unit].skew_ms {
                    self.saved_skew_ms = stage.machines[unit].skew_ms;
                    self.noticed_jump_at = stage.now;
                }
            }
            self.report = Some(process.coordinator.report(&[], None));
            self.trouble = process.coordinator.trouble(&[], None);
            self.reported_at = stage.now;
            self.reported_skew_ms = stage.machines[unit].skew_ms;
        }
        stage.shelves[at] = shelf;
        rounds
    }
}

fn read_clock(stage: &Stage, unit: usize) -> ClockReading {
    ClockReading { uptime: stage.uptime(unit), wall: stage.wall(unit) }
}

fn servers(stage: &Stage, unit: usize) -> Option<Servers> {
    stage.member(unit).map(|_| Servers::of_unit(stage, unit))
}

fn snapshot(stage: &Stage, unit: usize, at: Timestamp, accepts_loss: bool) -> Option<Snapshot> {
    let (member, servers) = stage.member(unit).zip(servers(stage, unit))?;
    agreement::compare(stage);
    if agreement::collect_votes(stage, unit).is_disputed() {
        return None;
    }
    let id = Point { revision: member.revision(), at };
    Some(Snapshot { servers, state: member.present(), id, taken_at: stage.now, accepts_loss })
}
