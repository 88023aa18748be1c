//! Long sequences of decisions, played on a small model of Juju and etcd. Units come and go, hooks are
//! killed, machines vanish, disks fill up, leadership moves, and operators restore snapshots, recover a lost
//! quorum and roll out patches, all interleaved one decision at a time. At the end of each sequence the charm
//! must have kept its promises:
//!
//! - every acknowledged write still exists, in one cluster, except for what an operator has replaced or given
//!   up;
//! - at no moment did two histories accept writes, nor did a revision get other data (`clients`);
//! - a configuration that etcd rejects takes no member down for good, and only one is restarted for it (`rejection`);
//! - a pause leaves a quorum unless it is forced, and its member stays down until it is resumed (`pauses`);
//! - no status has advised giving up a member that shows a sign of life (`barriers`);
//! - a diverged member costs neither the quorum nor the right data, and is not forgotten (`diverging`);
//! - no planned change relies on a lagging member, and no status calls it healthy (`lagging`);
//! - no planned change relies on a broken link between two members (`links`);
//! - with a quorum, a NOSPACE alarm can be ended while members are down (`full_database`);
//! - every removed unit is gone, and every remaining one votes and reports that it is healthy;
//! - the operator gets there by the printed remedies alone, with the most data that can be had (`settling`).

mod acting;
mod active;
mod addresses;
mod barriers;
mod bugs;
mod clients;
mod comparing;
mod deed;
mod deleting;
mod disasters;
mod disk;
mod diverging;
mod excuses;
mod following;
mod full_database;
mod hooks;
mod lagging;
mod links;
mod model;
mod observing;
mod operator;
mod pauses;
mod raft;
mod recovery;
mod rejection;
mod restore;
mod scripts;
mod set_back;
mod settling;
mod troubles;

use std::collections::BTreeSet;
use std::sync::OnceLock;

use proptest::prelude::*;

use self::barriers::Barrier;
use self::deed::{Deed, Pausing};
use self::disk::{Damage, Difference};
use self::full_database::Filler;
use self::links::Dropped;
use self::model::{Life, Model};
use self::raft::{Line, Machine};
use self::rejection::Flaw;
use self::set_back::Extent;
use self::settling::settle;
use self::troubles::{NEW_PEER_PORT, Share};
use super::campaign::{self, Effort};
use crate::reason::{PauseReason, Reason, Warning};
use crate::relations::cluster::ClusterRecord;
use crate::world::{Deleted, Reading};

/// One event of a sequence. A unit is given by its position among those that exist.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Op {
    /// One decision on one unit, so that the hooks of several units interleave.
    Advance(usize),
    /// A whole hook of one unit.
    Hook(usize),
    Write,
    AddUnit,
    RemoveUnit(usize),
    Lead(usize),
    KillHook(usize),
    Reboot(usize),
    SwitchOff(usize),
    SwitchOn(usize),
    /// From its next start on, the server does not get past reading its database.
    SlowDown(usize),
    /// From its next start on, the server is catching up with the others.
    FallBehind(usize),
    Hurry(usize),
    /// A member stops keeping up with the others although it responds, or catches up again.
    Lag(usize, bool),
    /// etcd's users and roles lock the charm out, or let it in.
    LockOut(bool),
    /// A barrier goes up around a machine, or comes down.
    Obstruct(usize, Option<Barrier>),
    /// The link between two machines breaks, and any other is repaired.
    BreakLink(usize, usize, Dropped),
    FillDisk(usize),
    FreeDisk(usize),
    /// The database reaches its quota, and etcd raises NOSPACE.
    FillDatabase(Filler),
    RaiseQuota,
    /// The operator follows the how-to for a full database, and repairs nothing else.
    FreeDatabase,
    LoseMachine(usize),
    /// All machines except this one.
    LoseTheOthers(usize),
    CopyMachine(usize),
    /// Once all units have settled, a machine returns to its copy.
    SetBack(usize, Extent),
    ChangeOption,
    /// `bind_to_all_interfaces` is turned off.
    BindToAddress,
    NewAddress(usize),
    /// The option gets a value that only etcd's start rejects, or a good one again.
    SpoilOption(Option<Flaw>),
    /// `management_port` gets its other value.
    MovePeerPort {
        is_filtered: bool,
    },
    /// The data of these members is damaged, beginning with this one.
    Damage(usize, Share, Damage),
    /// A member's data silently differs from the others', if a majority keeps the right data.
    Diverge(usize, Difference),
    /// A client compacts the history through this member.
    Compact(usize),
    /// The backup service of this unit compares the members.
    Compare(usize),
    /// The action `replace-data`.
    ReplaceData(usize),
    /// Files are deleted under a running server.
    Delete(usize, Deleted),
    PrepareUpgrade(usize),
    /// The patch does not start until the operator has fixed the cause.
    RollOutBroken,
    /// The operator follows the remedies until all is green.
    Settle,
    SaveSnapshot,
    Restore(usize),
    RecoverQuorum(usize),
    RollOut,
    /// The action `pause`, `resume` or `restart`, by its first stage.
    Ask(usize, Pausing),
    /// Nothing happens for this many seconds.
    Pass(u64),
}

pub(crate) fn ops() -> impl Strategy<Value = Op> {
    let place = || 0..6usize;
    prop_oneof![
        24 => place().prop_map(Op::Advance),
        8 => place().prop_map(Op::Hook),
        4 => Just(Op::Write),
        3 => Just(Op::AddUnit),
        3 => place().prop_map(Op::RemoveUnit),
        2 => place().prop_map(Op::Lead),
        2 => place().prop_map(Op::KillHook),
        1 => place().prop_map(Op::Reboot),
        2 => place().prop_map(Op::SwitchOff),
        2 => place().prop_map(Op::SwitchOn),
        1 => place().prop_map(Op::SlowDown),
        1 => place().prop_map(Op::Hurry),
        1 => any::<bool>().prop_map(Op::LockOut),
        1 => place().prop_map(Op::FillDisk),
        1 => place().prop_map(Op::FreeDisk),
        1 => Just(Op::SaveSnapshot),
        2 => place().prop_map(Op::Restore),
        2 => place().prop_map(Op::RecoverQuorum),
        1 => Just(Op::RollOut),
        2 => pauses::actions(),
        1 => place().prop_map(Op::LoseTheOthers),
        1 => place().prop_map(Op::LoseMachine),
        1 => place().prop_map(Op::CopyMachine),
        1 => (0..2usize, prop::sample::select(&[Extent::Data, Extent::Machine][..]))
            .prop_map(|(place, extent)| Op::SetBack(place, extent)),
        1 => Just(Op::ChangeOption),
        1 => (1..90u64).prop_map(Op::Pass),
    ]
}

/// A settled application of this many units, with a snapshot that has the first of two writes.
fn deployed(units: usize) -> Model {
    static BY_SIZE: [OnceLock<Model>; 6] = [const { OnceLock::new() }; 6];
    BY_SIZE[units].get_or_init(|| deploy(units)).clone()
}

fn deploy(units: usize) -> Model {
    let mut model = Model::new();
    for _ in 0..units {
        model.add_unit();
    }
    // The founder is named, starts the cluster, and is copied while it is alone.
    (0..2).for_each(|_| model.hook(0));
    model.copy_machine(0);
    settle(&mut model);
    model.write();
    model.save_snapshot();
    model.write();
    model
}

fn happen(model: &mut Model, op: Op) {
    let all: Vec<Machine> = model.units.keys().copied().collect();
    let pick = |place: usize| all.get(place % all.len().max(1)).copied();
    match op {
        Op::Write => model.write(),
        Op::AddUnit if all.len() < 6 => model.add_unit(),
        Op::AddUnit => {}
        Op::ChangeOption => model.heartbeat_ms += 10,
        Op::BindToAddress => model.binds_to_all = false,
        Op::NewAddress(place) => pick(place).into_iter().for_each(|unit| model.change_address(unit)),
        Op::SpoilOption(flaw) => model.spoil_option(flaw),
        Op::MovePeerPort { is_filtered } => {
            model.peer_port = if model.peer_port == NEW_PEER_PORT { 2380 } else { NEW_PEER_PORT };
            model.is_new_port_filtered = is_filtered && model.peer_port == NEW_PEER_PORT;
        }
        Op::Damage(place, share, damage) => model.damage(place, share, damage),
        Op::PrepareUpgrade(place) => pick(place).into_iter().for_each(|unit| model.prepare_upgrade(unit)),
        Op::RollOutBroken => {
            model.roll_out();
            model.broken_revision = Some(model.store.revision.clone());
        }
        Op::Diverge(place, difference) => {
            pick(place).into_iter().for_each(|unit| model.diverge(unit, difference))
        }
        Op::Compact(place) => pick(place).into_iter().for_each(|unit| {
            model.compact(unit);
        }),
        Op::Compare(place) => pick(place).into_iter().for_each(|unit| drop(model.compare(unit))),
        Op::ReplaceData(place) => pick(place)
            .into_iter()
            .for_each(|unit| model.ask_for(unit, Deed::ReplaceData { is_forced: false })),
        Op::Delete(place, files) => pick(place).into_iter().for_each(|unit| model.delete(unit, files)),
        Op::Settle => settle(model),
        Op::SaveSnapshot => model.save_snapshot(),
        Op::RollOut => model.roll_out(),
        Op::Pass(seconds) => model.now_s += seconds,
        Op::Advance(place) => pick(place).into_iter().for_each(|unit| {
            model.advance(unit);
        }),
        Op::Hook(place) => pick(place).into_iter().for_each(|unit| model.hook(unit)),
        // The whole application must not be removed.
        Op::RemoveUnit(_) if staying(model) < 2 => {}
        // Machines are lost only while all is well or paused: otherwise one might have the only copy of a write.
        Op::LoseMachine(_) | Op::LoseTheOthers(_) if all.len() < 2 || !has_no_alarms(model) => {}
        Op::RemoveUnit(place) => pick(place).into_iter().for_each(|unit| model.remove_unit(unit)),
        Op::Lead(place) => pick(place).into_iter().for_each(|unit| model.lead(unit)),
        Op::KillHook(place) => pick(place).into_iter().for_each(|unit| model.kill(unit)),
        Op::Reboot(place) => pick(place).into_iter().for_each(|unit| {
            model.switch_off(unit);
            model.switch_on(unit);
        }),
        Op::SwitchOff(place) => pick(place).into_iter().for_each(|unit| model.switch_off(unit)),
        Op::SwitchOn(place) => pick(place).into_iter().for_each(|unit| model.switch_on(unit)),
        Op::FillDisk(place) => pick(place).into_iter().for_each(|unit| model.fill_disk(unit)),
        Op::FreeDisk(place) => pick(place).into_iter().for_each(|unit| model.free_disk(unit)),
        Op::FillDatabase(filler) => model.full_of = Some(filler),
        Op::RaiseQuota => model.raise_quota(),
        Op::FreeDatabase => model.free_database(),
        Op::SlowDown(place) => pick(place).into_iter().for_each(|unit| model.slow_down(unit)),
        Op::FallBehind(place) => pick(place).into_iter().for_each(|unit| model.fall_behind(unit)),
        Op::Hurry(place) => pick(place).into_iter().for_each(|unit| model.hurry(unit)),
        Op::Lag(place, lags) => pick(place).into_iter().for_each(|unit| model.set_lag(unit, lags)),
        Op::Obstruct(place, barrier) => {
            pick(place).into_iter().for_each(|unit| model.set_barrier(unit, barrier))
        }
        Op::BreakLink(one, other, dropped) => {
            if let (Some(one), Some(other)) = (pick(one), pick(other)) {
                model.break_link([one, other], dropped);
            }
        }
        Op::LockOut(is_locked_out) => model.lock_out(is_locked_out),
        Op::Restore(place) => pick(place).into_iter().for_each(|unit| model.ask_to_restore(unit)),
        Op::RecoverQuorum(place) => pick(place).into_iter().for_each(|unit| model.ask_to_recover(unit)),
        Op::Ask(place, action) => {
            pick(place).into_iter().for_each(|unit| model.ask_for(unit, Deed::Pausing(action)))
        }
        Op::CopyMachine(place) => pick(place).into_iter().for_each(|unit| model.copy_machine(unit)),
        Op::SetBack(place, extent) => {
            settle(model);
            // As with a lost machine, the others must have every write.
            let unit = pick(place).filter(|_| model.units.len() > 1 && has_no_alarms(model));
            unit.into_iter().for_each(|unit| model.set_back(unit, extent));
        }
        Op::LoseMachine(place) => {
            let unit = pick(place).filter(|unit| model.can_bear_the_loss_of(*unit));
            unit.into_iter().for_each(|unit| model.lose(unit));
        }
        Op::LoseTheOthers(place) => {
            let survivor = pick(place);
            all.iter().filter(|unit| Some(**unit) != survivor).for_each(|unit| model.lose(*unit));
        }
    }
    if matches!(op, Op::Obstruct(_, Some(_)) | Op::BreakLink(..) | Op::NewAddress(_)) {
        model.clients.discarded = None;
    }
    model.retry_starts();
    model.clients.watch(&model.servers);
    model.watch_pauses();
}

fn staying(model: &Model) -> usize {
    model.units.values().filter(|unit| unit.life == Life::Stays && unit.is_up()).count()
}

fn is_settled(model: &Model) -> bool {
    model.units.values().all(|unit| match &unit.told {
        Some(Reason::Healthy { voters, warnings }) => {
            unit.life == Life::Stays
                && *voters == model.units.len()
                && warnings.iter().all(|it| {
                    matches!(it, Warning::Healed { .. } | Warning::Outvoted { .. } | Warning::WasFull { .. })
                })
        }
        _ => false,
    })
}

/// Every unit is healthy or paused, with its machine up, space on its disk and no action in progress.
fn has_no_alarms(model: &Model) -> bool {
    model.units.values().all(|unit| {
        let is_calm = match &unit.told {
            Some(Reason::Healthy { voters, .. }) => *voters == model.units.len(),
            other => matches!(other, Some(Reason::Pause(PauseReason::Paused { .. }))),
        };
        is_calm
            && unit.life == Life::Stays
            && unit.is_up()
            && !unit.is_full
            && unit.barrier.is_none()
            && unit.deed.is_none()
    })
}

/// The first promise that was broken, if any.
fn verdict(model: &Model) -> Result<(), String> {
    if let Some(fault) = &model.clients.fault {
        return Err(fault.clone());
    }
    if let Some(fault) = &model.fault {
        return Err(fault.clone());
    }
    if model.units.is_empty() {
        // The whole application was removed intentionally.
        return Ok(());
    }
    let told: Vec<String> = model.units.values().map(told).collect();
    let told = told.join("; ");
    let running = model.servers.all.values().filter(|server| server.runs);
    let clusters: BTreeSet<Line> = running.filter_map(|server| Some(server.disk.as_ref()?.line)).collect();
    let [line] = clusters.iter().copied().collect::<Vec<_>>()[..] else {
        return Err(format!("{} clusters run: {told}", clusters.len()));
    };
    let Some((_, disk)) = model.servers.quorum(line) else { return Err(format!("no quorum: {told}")) };
    let owed = model.servers.owed.get(&line).cloned().unwrap_or_default();
    let lost: Vec<u32> = owed.difference(&disk.writes()).copied().collect();
    if !lost.is_empty() {
        return Err(format!("acknowledged writes are lost: {lost:?}: {told}"));
    }
    if ClusterRecord::read(&model.application, &model.settings).cluster != Some(line.cluster) {
        return Err(format!("this is not the cluster in the application's databag: {told}"));
    }
    let goes_on_from = |earlier: &Line| model.servers.goes_on_from(line, *earlier);
    if !model.servers.owed.keys().next().is_some_and(goes_on_from) || !model.word.iter().all(goes_on_from) {
        return Err(format!(
            "this cluster does not continue the one that the operator was told about: {told}"
        ));
    }
    let voters: Vec<String> =
        disk.members().into_iter().filter(|member| !member.learner).map(|member| member.name).collect();
    let units: Vec<String> = model.units.keys().map(|number| format!("etcd{number}")).collect();
    let is_complete = voters.len() == units.len() && units.iter().all(|unit| voters.contains(unit));
    if !is_complete || !is_settled(model) {
        return Err(format!("not settled: voters {voters:?}: {told}"));
    }
    let is_patched = |unit: &model::Unit| match &unit.host.software.snap {
        Reading::Known(Some(snap)) => snap.revision == model.store.revision,
        _ => false,
    };
    match model.units.values().find(|unit| !is_patched(unit)) {
        Some(unit) => Err(format!("etcd/{} does not have the patch: {told}", unit.number)),
        None => Ok(()),
    }
}

fn told(unit: &model::Unit) -> String {
    if !unit.is_up() {
        return format!(
            "etcd/{} {:?}: {}",
            unit.number,
            unit.life,
            if unit.is_lost { "lost" } else { "off" }
        );
    }

    let status = unit.told.as_ref().map_or("no status".to_owned(), |told| told.status().to_string());
    format!("etcd/{} {:?}: {status}", unit.number, unit.life)
}

pub(crate) fn play(units: usize, ops: &[Op]) -> Result<(), String> {
    play_on(deployed(units), ops)
}

fn play_on(mut model: Model, ops: &[Op]) -> Result<(), String> {
    for op in ops {
        happen(&mut model, *op);
    }
    settle(&mut model);
    verdict(&model)
}

/// Plays generated sequences, and prints how often each excuse has applied.
fn explore(cases: u32, units: impl Strategy<Value = usize>, ops: impl Strategy<Value = Vec<Op>>) {
    campaign::explore(Effort { cases, max_shrink_iters: 4000 }, (units, ops), |(units, ops)| {
        play(units, &ops)
    });
    excuses::print_count();
}

#[test]
fn nothing_is_lost_and_every_unit_settles() {
    explore(60, 1..4usize, prop::collection::vec(ops(), 0..60));
}
