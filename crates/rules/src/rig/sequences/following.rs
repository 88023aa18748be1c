//! An operator who knows only what was printed. The truth answers nothing but what a person would find by following a
//! remedy: whether a machine comes back, what its firewall blocks, and what its log complains of.

use std::collections::BTreeSet;

use etcd_charm_ports::juju::{StatusKind, UnitName};

use super::barriers::Barrier;
use super::deed::{Deed, Pausing, Recover, Restore};
use super::excuses::Excuse;
use super::model::{Life, Model, name};
use super::observing::world;
use super::raft::{Disk, Entry, Machine};
use super::troubles::NEW_PEER_PORT;
use crate::decide::disasters::recovery_plan::Consent;
use crate::decide::reports::diagnosis::{Diagnosis, Reported};
use crate::reason::Reason;
use crate::relations::cluster::ClusterRecord;
use crate::remedy::{Advice, Remedy};

/// What an action has answered.
#[derive(Debug, Clone)]
pub(super) struct Answer {
    pub unit: Machine,
    pub advice: Advice,
}

/// A remedy, and the unit that shows it.
pub(super) struct Printed {
    pub on: Machine,
    pub remedy: Remedy,
    /// An earlier remedy in the same text may cost data, and the operator does not skip ahead.
    is_after_costly: bool,
}

/// What the operator is prepared to lose. Each text is followed in its printed order, and the texts that begin with
/// harmless remedies come first.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stake {
    Nothing,
    Data,
}

fn is_costly(remedy: &Remedy) -> bool {
    matches!(
        remedy,
        Remedy::Remove(_)
            | Remedy::ReplaceUnit(_)
            | Remedy::HandOver(_)
            | Remedy::RemoveByForce(_)
            | Remedy::RecoverOnBest
            | Remedy::Recover(_)
            | Remedy::RecoverThere(_)
            | Remedy::ConfirmRecovery { .. }
            | Remedy::RunAgain
            | Remedy::Restore
            | Remedy::ChooseData
            | Remedy::ChooseSurvivor
            | Remedy::Disarm
            | Remedy::LiftHold(_)
    )
}

fn advice_in_table(reason: &Reason) -> Vec<Advice> {
    let table = reason.status().in_table();
    reason.advice().into_iter().filter(|advice| table.contains(&advice.to_string())).cloned().collect()
}

impl Model {
    /// The problems with which the `health` action opens on this unit, if its agent runs.
    fn health_opening(&self, number: Machine) -> Vec<Advice> {
        let Some(run) = self.begin(number, true) else { return Vec::new() };
        let unit = &self.units[&number];
        let problem = unit.told.clone().filter(|reason| reason.kind() != StatusKind::Active);
        let reported = problem
            .map(|reason| Reported { message: reason.into(), is_observable: unit.life == Life::Stays });
        Diagnosis::of(&self.with_contacts(&world(self, number, &run)), reported).problems
    }

    /// The remedies in the last answer, and in the opening of `health` on the units that are not active.
    pub fn printed(&self) -> Vec<Printed> {
        let mut all = Vec::from_iter(self.answer.iter().map(|answer| (answer.unit, answer.advice.clone())));
        for unit in self.units.values().filter(|unit| unit.is_up()) {
            let Some(told) = unit.told.as_ref().filter(|told| told.kind() != StatusKind::Active) else {
                continue;
            };
            // Juju runs no action on a machine that is being upgraded, so the table has to show the remedy.
            let read = if unit.is_held { advice_in_table(told) } else { self.health_opening(unit.number) };
            all.extend(read.into_iter().map(|advice| (unit.number, advice)));
        }
        let mut printed = Vec::new();
        for (on, advice) in all {
            let mut is_after_costly = false;
            for remedy in advice.remedies().iter().cloned().map(self.misprint) {
                let is_costly = is_costly(&remedy);
                printed.push(Printed { on, remedy, is_after_costly });
                is_after_costly |= is_costly;
            }
        }
        printed
    }

    /// Follows the first remedy that leaves something to do, and returns it.
    pub fn follow_a_remedy(&mut self) -> Option<Remedy> {
        let mut printed = self.printed();
        // Nobody asks a unit whose own status says that its data is of no use.
        printed.sort_by_key(|it| {
            !(matches!(it.remedy, Remedy::GivingUp { .. })
                && self.answer.as_ref().is_some_and(|answer| answer.unit == it.on))
        });
        self.answer = None;
        [Stake::Nothing, Stake::Data].into_iter().find_map(|stake| {
            let mut due = printed.iter().filter(|it| stake == Stake::Data || !it.is_after_costly);
            due.find(|it| self.follow(it.on, &it.remedy, stake)).map(|it| it.remedy.clone())
        })
    }

    fn follow_any(&mut self, on: Machine, advice: &Advice, stake: Stake) -> bool {
        advice.remedies().iter().any(|remedy| self.follow(on, remedy, stake))
    }

    /// Returns whether there was anything to do.
    fn follow(&mut self, on: Machine, remedy: &Remedy, stake: Stake) -> bool {
        match remedy {
            _ if stake == Stake::Nothing && is_costly(remedy) => false,
            // The operator reads every status anyway. That of a machine that is off says that its agent is lost.
            Remedy::SeeStatus(unit) | Remedy::CheckMachine(unit) => {
                self.named(unit).is_some_and(|unit| self.start_machine(unit))
            }
            Remedy::StartMachine(unit) => self.start_machine(unit.number()),
            Remedy::SeeLog { unit, .. } => self.fix_logged_cause(unit.number()),
            Remedy::CheckFirewall(unit) => self.named(unit).is_some_and(|unit| self.open_firewall(unit)),
            Remedy::OpenPorts(ports) => {
                ports.iter().any(|port| self.open_port(*port)) || self.servers.repair_link()
            }
            Remedy::CheckLink => self.servers.repair_link(),
            Remedy::CheckSpeed(unit) => self.named(unit).is_some_and(|unit| self.servers.slow.remove(&unit)),
            Remedy::CheckCertificates => self.lift(Barrier::Certificates),
            // The model's machines have only one address.
            Remedy::AddSourceAddresses => false,
            Remedy::Resume(unit) => self.run(unit.number(), Deed::Pausing(Pausing::Resume)),
            Remedy::CompleteUpgrade { machine } => self.complete_upgrade(machine.parse().expect("a number")),
            Remedy::CorrectOption => self.correct_option(),
            Remedy::RetryChange(unit) => self.retry_change(unit.number()),
            Remedy::GrantRoot { .. } => {
                self.lock_out(false);
                true
            }
            Remedy::IfLost { units, then, .. } => {
                let units = Vec::from_iter(units.iter().filter_map(|unit| self.named(unit)));
                units.iter().any(|unit| self.start_machine(*unit) || self.open_firewall(*unit))
                    || (units.iter().any(|unit| self.servers.are_unlinked(on, *unit))
                        && self.servers.repair_link())
                    || (units.iter().all(|unit| self.units[unit].is_lost) && self.follow_any(on, then, stake))
            }
            Remedy::IfInconsistent { units, needed, then } => {
                let inconsistent = units.iter().filter(|unit| self.health_shows_inconsistency(unit)).count();
                inconsistent >= *needed && self.follow_any(on, then, stake)
            }
            Remedy::GivingUp { units, then } => {
                let own = self.usable_disk(on).map(|disk| disk.line);
                let mut theirs = units.iter().filter_map(|unit| self.usable_disk(unit.number()));
                theirs.all(|disk| Some(disk.line) < own) && self.follow_any(on, then, stake)
            }
            Remedy::SkipLastHook(unit) => self.skip_last_hook(unit.number()),
            Remedy::Checkup(unit) => self.compare(unit.number()).is_some(),
            Remedy::Compact(unit) => self.named(unit).is_some_and(|unit| self.compact(unit)),
            Remedy::ForcePause(units) => self.pause_as_advised(units),
            Remedy::ReplaceData(unit) => self.named(unit).is_some_and(|unit| self.replace_as_advised(unit)),
            Remedy::Remove(unit) => self.remove(unit.number()),
            Remedy::HandOver(unit) => self.hand_over(unit.number()),
            Remedy::ReplaceUnit(unit) => {
                let is_due = self.remove(unit.number());
                if is_due {
                    self.add_unit();
                }
                is_due
            }
            Remedy::RemoveByForce(units) => self.remove_by_force(units),
            Remedy::RecoverOnBest => self.run_recovery(on, Consent::default()),
            Remedy::Recover(unit) | Remedy::RecoverThere(unit) => {
                self.run_recovery(unit.number(), Consent::default())
            }
            Remedy::ConfirmRecovery { unit, without } => {
                self.run_recovery(unit.number(), Consent { is_confirmed: true, without: without.clone() })
            }
            Remedy::RunAgain => self.run_recovery(on, self.typed.clone()),
            Remedy::Restore => {
                self.leader.is_some_and(|leader| self.replace_data(leader, Deed::Restore(Restore::Plan)))
            }
            Remedy::ChooseData => {
                let corrupt = self.numbers().into_iter().find(|unit| self.is_corrupt(*unit));
                corrupt.is_some_and(|unit| self.run(unit, Deed::ReplaceData { is_forced: true }))
            }
            Remedy::ChooseSurvivor => self.recover_from_right_data(),
            Remedy::Disarm => self.disarm(on),
            Remedy::LiftHold(unit) => self.lift_hold(unit.number()),
        }
    }

    fn named(&self, unit: &str) -> Option<Machine> {
        Some(unit.parse::<UnitName>().ok()?.number()).filter(|number| self.units.contains_key(number))
    }

    fn health_shows_inconsistency(&self, unit: &UnitName) -> bool {
        let opening = self.health_opening(unit.number());
        opening.iter().any(|text| text.contains("etcd does not start: found data inconsistency"))
    }

    fn start_machine(&mut self, number: Machine) -> bool {
        let is_off = self.units.get(&number).is_some_and(|unit| unit.is_off && !unit.is_lost);
        if is_off {
            self.switch_on(number);
        }
        is_off
    }

    fn fix_logged_cause(&mut self, number: Machine) -> bool {
        let unit = &self.units[&number];
        if unit.is_full {
            self.free_disk(number);
            return true;
        }
        if unit.is_misconfigured() || unit.is_stalled {
            return self.correct_option();
        }
        // The log of a lagging member names the slow disk or link.
        if self.servers.slow.remove(&number) {
            return true;
        }
        // A joiner's log names the peer that it cannot reach, and why.
        let is_learner = self.servers.disk(number).is_some_and(|disk| !disk.voters().contains(&disk.member));
        let is_cut_off = self.units.keys().any(|other| self.servers.are_unlinked(number, *other));
        if is_learner && is_cut_off && self.units[&number].life == Life::Stays {
            return self.servers.repair_link();
        }
        self.servers.disk(number).is_none()
            && (self.lift(Barrier::PeerPort)
                || self.lift(Barrier::Certificates)
                || self.open_port(NEW_PEER_PORT))
    }

    fn open_firewall(&mut self, number: Machine) -> bool {
        let unit = &self.units[&number];
        let is_closed =
            !unit.is_lost && matches!(unit.barrier, Some(Barrier::ClientPort | Barrier::PeerPort));
        if is_closed {
            self.set_barrier(number, None);
        }
        is_closed
    }

    fn open_port(&mut self, port: u16) -> bool {
        match port {
            2379 => self.lift(Barrier::ClientPort),
            NEW_PEER_PORT if self.is_new_port_filtered => {
                self.is_new_port_filtered = false;
                true
            }
            _ => self.lift(Barrier::PeerPort),
        }
    }

    fn lift(&mut self, barrier: Barrier) -> bool {
        let behind = Vec::from_iter(
            self.numbers().into_iter().filter(|unit| self.units[unit].barrier == Some(barrier)),
        );
        behind.iter().for_each(|unit| self.set_barrier(*unit, None));
        !behind.is_empty()
    }

    fn remove(&mut self, number: Machine) -> bool {
        let stays = self.units.get(&number).is_some_and(|unit| unit.life == Life::Stays);
        self.remove_unit(number);
        stays
    }

    /// The new unit gets its hooks before the old one is removed.
    fn hand_over(&mut self, number: Machine) -> bool {
        if self.units[&number].life != Life::Stays {
            return false;
        }
        self.add_unit();
        super::settling::run_hooks(self);
        self.remove(number)
    }

    fn remove_by_force(&mut self, units: &[String]) -> bool {
        let units = Vec::from_iter(units.iter().filter_map(|unit| self.named(unit)));
        for unit in &units {
            // Of two rivals, the operator may give up the one that the last action has made.
            if self.servers.quorum_of(*unit).is_some() {
                self.word = None;
            }
            self.forget(*unit);
        }
        !units.is_empty()
    }

    fn skip_last_hook(&mut self, number: Machine) -> bool {
        let mut others = self.units.values().filter(|unit| unit.life == Life::Stays);
        let are_active = others.all(|unit| unit.is_up() && matches!(unit.told, Some(Reason::Healthy { .. })));
        if are_active {
            self.forget(number);
        }
        are_active
    }

    fn disarm(&mut self, number: Machine) -> bool {
        let fences = self.servers.disk(number).map(Disk::fences).unwrap_or_default();
        fences.into_iter().any(|unit| self.servers.append(number, Entry::Fence(unit, false)).is_ok())
    }

    /// The operator accepts that the old members answer for a little longer.
    fn lift_hold(&mut self, number: Machine) -> bool {
        self.clients.discarded = None;
        self.clients.opened_early.insert(number, Excuse::HoldLiftedEarly);
        let is_held = self.servers.disk(number).and_then(Disk::hold).is_some();
        is_held && self.servers.append(number, Entry::Hold(None)).is_ok()
    }

    /// `juju run`, which stays queued unless the unit's agent takes it.
    pub fn run(&mut self, number: Machine, deed: Deed) -> bool {
        self.ask_for(number, deed);
        let is_taken = self.units.get(&number).is_some_and(|unit| unit.deed.is_some());
        self.hook(number);
        is_taken
    }

    /// The operator has found out which data is right, and gives up all other units' data.
    fn recover_from_right_data(&mut self) -> bool {
        let is_right = |unit: &Machine| self.usable_disk(*unit).is_some();
        let candidates = self.numbers().into_iter().filter(is_right);
        let Some(best) = candidates.max_by_key(|unit| self.servers.disk(*unit).map(|disk| disk.log.len()))
        else {
            return false;
        };
        let without = self.numbers().into_iter().filter(|unit| *unit != best).map(name).collect();
        self.run_recovery(best, Consent { is_confirmed: true, without })
    }

    fn run_recovery(&mut self, number: Machine, consent: Consent) -> bool {
        self.typed = consent.clone();
        self.replace_data(number, Deed::Recover(Recover::Plan(consent)))
    }

    /// Runs an action that starts a new history, which must have the most data that can be had.
    fn replace_data(&mut self, number: Machine, deed: Deed) -> bool {
        if self.units.get(&number).is_some_and(|unit| unit.is_full) {
            Excuse::ActionLacksRoom.grant();
            self.free_disk(number);
            return true;
        }
        let before = self.servers.disk(number).map(|disk| disk.line);
        let usable = Vec::from_iter(self.numbers().into_iter().filter_map(|unit| self.usable_disk(unit)));
        let latest = usable.iter().map(|disk| disk.line).max();
        let available = BTreeSet::from_iter(
            usable.iter().filter(|disk| Some(disk.line) == latest).flat_map(|disk| disk.writes()),
        );
        let is_taken = self.run(number, deed);
        if let Some(disk) = self.servers.disk(number)
            && Some(disk.line) != before
            && !disk.writes().is_superset(&available)
        {
            self.fault
                .get_or_insert(format!("the advised action on etcd/{number} loses writes that a member has"));
        }
        is_taken
    }

    /// This machine's data, if it is a voter's, and neither damaged, diverged, set back nor replaced by a restore.
    pub fn usable_disk(&self, number: Machine) -> Option<&Disk> {
        let disk = self.servers.disk(number)?;
        let replaced = ClusterRecord::read(&self.application, &self.settings).replaced;
        let is_outdated = self.branches.contains(&disk.line) || replaced.contains(&disk.line.cluster);
        (disk.damage.is_none()
            && disk.corruption.is_none()
            && !is_outdated
            && disk.roster().voters.contains(&disk.member))
        .then_some(disk)
    }
}
