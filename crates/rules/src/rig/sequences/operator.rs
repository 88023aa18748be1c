//! What operators do unasked, as events of a sequence; `following` has what they do when they are told.

use super::deed::{Deed, Recover, Restore};
use super::excuses::Excuse;
use super::hooks::Pace;
use super::model::{Model, name};
use super::observing::world;
use super::raft::{Entry, Machine};
use crate::decide::disasters::recovery_plan::Consent;
use crate::relations::cluster::{ROLLOUT, UnitRecord};
use crate::world::{ConfigFile, World};

impl Model {
    /// `juju run`.
    pub fn ask_for(&mut self, number: Machine, deed: Deed) {
        if let Some(unit) = self.units.get_mut(&number).filter(|unit| unit.is_up() && !unit.is_held) {
            unit.deed.get_or_insert(Deed::Mend(Box::new(deed)));
        }
    }

    pub fn ask_to_restore(&mut self, number: Machine) {
        self.ask_for(number, Deed::Restore(Restore::Plan));
    }

    /// A hasty operator gives up every unit whose machine is down, or that reports its data as lost.
    pub fn ask_to_recover(&mut self, number: Machine) {
        let lost =
            self.units.values().filter(|unit| !unit.is_up() || UnitRecord::read(&unit.bag).is_data_lost);
        let without = lost.map(|unit| name(unit.number)).collect();
        self.ask_for(number, Deed::Recover(Recover::Plan(Consent { is_confirmed: true, without })));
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
            Deed::ReplaceData { is_forced } => self.remove_diverged(number, is_forced).unwrap_or(failed),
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
        Excuse::UnfencedRestore.grant();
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
}
