//! What operators do: they run actions, and the commands that statuses name.

use super::deed::{Deed, Recover, Restore};
use super::hooks::Pace;
use super::model::{Life, Model, Unit, name};
use super::observing::world;
use super::raft::{Entry, Line, Machine};
use crate::juju::UnitName;
use crate::relations::cluster::{ClusterRecord, ROLLOUT, UnitRecord};
use crate::state::config_change::Outcome;
use crate::world::{ConfigFile, World};

impl Model {
    /// `juju run`.
    pub fn ask_for(&mut self, number: Machine, deed: Deed) {
        if let Some(unit) = self.units.get_mut(&number).filter(|unit| unit.is_up()) {
            unit.deed.get_or_insert(Deed::Mend(Box::new(deed)));
        }
    }

    pub fn ask_to_restore(&mut self, number: Machine) {
        self.ask_for(number, Deed::Restore(Restore::Plan));
    }

    /// The operator gives up every unit whose machine is down, or that reports its data as lost. A departing
    /// one that was set back reports nothing, so the action asks for it to be given up.
    pub fn ask_to_recover(&mut self, number: Machine) {
        let is_lost = |unit: &&Unit| {
            !unit.is_up() || UnitRecord::read(&unit.bag).is_data_lost || self.departs_with_outdated_data(unit)
        };
        let without = self.units.values().filter(is_lost).map(|unit| name(unit.number));
        self.ask_for(number, Deed::Recover(Recover::Plan(without.collect())));
    }

    /// Performs the next stage of the action in progress on this unit, if there is one.
    pub fn go_on(&mut self, number: Machine) -> Option<Pace> {
        let deed = self.units.get_mut(&number)?.deed.take()?;
        self.now_s += 1;
        let failed = Deed::End { has_succeeded: false };
        let next = match deed {
            Deed::Mend(deed) => {
                let host = &self.units.get(&number)?.host;
                if host.member.restore.is_some() || host.member.recovery.is_some() {
                    self.look_as_a_hook(number);
                }
                *deed
            }
            Deed::Restore(stage) => self.restore(number, stage).unwrap_or(failed),
            Deed::Recover(stage) => self.recover(number, stage).unwrap_or(failed),
            Deed::Pausing(stage) => self.pausing(number, stage).unwrap_or(failed),
            Deed::Tell => {
                self.look_as_a_hook(number);
                Deed::End { has_succeeded: true }
            }
            Deed::End { has_succeeded } => {
                let unit = self.units.get_mut(&number)?;
                let is_in_effect = has_succeeded
                    && (unit.host.member.restore.is_some() || unit.host.member.recovery.is_some());
                let told = std::mem::take(&mut unit.untold);
                if self.take(number, told) && is_in_effect {
                    self.word = self.servers.disk(number).map(|disk| disk.line);
                }
                return Some(Pace::Over);
            }
        };
        self.units.get_mut(&number)?.deed = Some(next);
        Some(Pace::Goes)
    }

    pub fn look_as_a_hook(&mut self, number: Machine) {
        let run = self.begin(number, true);
        if let Some(unit) = self.units.get_mut(&number) {
            unit.run = run;
        }
    }

    /// The world as an action observes it.
    pub fn look(&self, number: Machine) -> Option<World> {
        Some(world(self, number, &self.begin(number, true)?))
    }

    pub fn set_config(&mut self, number: Machine, change: impl FnOnce(&str) -> Option<String>) {
        if let Some(unit) = self.units.get_mut(&number)
            && let Some(config) = change(unit.host.config_text().unwrap_or_default())
        {
            unit.host.server.config = Some(ConfigFile::new(config));
        }
    }

    /// The operator knows that whatever data exists now may serve beside other data for a while.
    pub fn excuse_all(&mut self) {
        let disks =
            self.servers.all.values().flat_map(|server| server.disk.iter().chain(server.kept.values()));
        for disk in disks {
            self.clients.excuse(disk.line, self.servers.all.keys().copied());
        }
    }

    /// Turns etcd's users and roles on without a user for the charm, or gives it one.
    pub fn lock_out(&mut self, is_locked_out: bool) {
        for machine in Vec::from_iter(self.servers.all.keys().copied()) {
            if self.servers.quorum_of(machine).is_some_and(|(_, disk)| disk.is_locked_out() != is_locked_out)
            {
                self.servers.append(machine, Entry::LockedOut(is_locked_out)).expect("a quorum");
            }
        }
    }

    /// The store publishes a patch, and the operator tells the leader to roll it out.
    pub fn roll_out(&mut self) {
        let revision = self.store.revision.parse::<u64>().expect("a number") + 1;
        self.store.revision = revision.to_string();
        self.store.version = format!("3.4.{}", revision - 230 + 23);
        let rollout = format!("3.4/stable {revision} {} 1", self.store.version);
        self.application.insert(ROLLOUT.to_owned(), rollout);
    }

    /// Whether a departing unit's data was set back, or belongs to a cluster that a restore has replaced. Such a unit
    /// cannot publish that.
    fn departs_with_outdated_data(&self, unit: &Unit) -> bool {
        let replaced = ClusterRecord::read(&self.application, &self.settings).replaced;
        let is_outdated = |line: Line| self.branches.contains(&line) || replaced.contains(&line.cluster);
        unit.life != Life::Stays && self.servers.disk(unit.number).is_some_and(|disk| is_outdated(disk.line))
    }

    /// Does what the statuses say. Returns whether there was anything to do.
    pub fn follow_advice(&mut self) -> bool {
        let told: Vec<(Machine, String)> = self
            .units
            .values()
            .filter_map(|unit| Some((unit.number, unit.told.as_ref()?.to_string())))
            .collect();
        if let Some((_, words)) =
            told.iter().find(|(_, words)| words.contains("each serve as a separate cluster"))
            && let Some(unit) =
                words.split("juju remove-unit ").nth(1).and_then(|rest| rest.split(' ').next())
            && let Ok(unit) = unit.parse::<UnitName>()
        {
            self.word = None;
            self.forget(unit.number());
            return true;
        }
        let is_held_up = |unit: &&Unit| {
            let force = format!("juju remove-unit --force {}", name(unit.number));
            // The action refuses while a unit reports a quorum, and says to remove that unit by force.
            let is_in_the_way =
                |words: &str| words.contains("recover-quorum") && UnitRecord::read(&unit.bag).sees_quorum;
            let is_blind = |words: &str| unit.life == Life::Stops && words.contains("may be the only copy");
            told.iter().any(|(number, words)| {
                words.contains(&force) || is_in_the_way(words) || (*number == unit.number && is_blind(words))
            })
        };
        let outdated = self.units.values().filter(|unit| self.departs_with_outdated_data(unit));
        if let Some(number) = outdated.filter(is_held_up).map(|unit| unit.number).next() {
            self.forget(number);
            return true;
        }
        // A disk that is full just for one start looks like a rejection.
        for unit in self.units.values_mut() {
            let retry = format!("juju run {} retry-change", name(unit.number));
            if let Some(change) = &mut unit.host.server.change
                && told.iter().any(|(_, words)| words.contains(&retry))
            {
                *change = change.with(Outcome::Open);
            }
        }
        if told.iter().any(|(_, words)| words.contains("grant-role")) {
            self.lock_out(false);
        }
        let advised = told.iter().filter(|(number, words)| {
            let command = format!("juju run {} recover-quorum", name(*number));
            words.contains("run the action recover-quorum") || words.contains(&command)
        });
        let units: Vec<Machine> = advised.map(|(unit, _)| *unit).collect();
        for unit in &units {
            self.ask_to_recover(*unit);
            self.hook(*unit);
        }
        !units.is_empty()
    }
}
