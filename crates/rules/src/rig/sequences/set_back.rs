//! A hypervisor takes a copy of a machine, and later returns the machine to it. Its unit's databag stays as
//! it is in Juju.

use etcd_charm_ports::etcd::{Member, MemberId, Roster};

use super::disk::{Disk, Entry};
use super::excuses::Excuse;
use super::model::{Image, Model};
use super::raft::Machine;

/// How much of a machine is set back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    /// Only etcd's data.
    Data,
    /// The charm's records, the configuration and the snap too.
    Machine,
}

impl Disk {
    /// What its database says.
    pub fn roster(&self) -> Roster {
        let added =
            |entry: &Entry| if let Entry::Added { member, .. } = entry { Some(*member) } else { None };
        let known = || self.log.iter().filter_map(added);
        let members = self.members();
        let removed = known().filter(|id| members.iter().all(|member| member.id != *id));
        Roster {
            voters: self.voters().into_iter().collect(),
            known: known().collect(),
            removed: removed.collect(),
        }
    }
}

impl Model {
    /// Copies a machine on which nothing is under way.
    pub fn copy_machine(&mut self, number: Machine) {
        let (Some(unit), Some(disk)) = (self.units.get(&number), self.servers.disk(number)) else { return };
        let is_joining = disk.members().iter().any(|member| member.learner);
        if unit.host.half_done().is_none() && unit.deed.is_none() && !is_joining && disk.damage.is_none() {
            self.images.insert(number, Image { host: unit.host.clone(), disk: disk.clone() });
        }
    }

    /// Returns a machine to its copy, if there is one, and boots it.
    pub fn set_back(&mut self, number: Machine, extent: Extent) {
        let Some(Image { host, mut disk }) = self.images.get(&number).cloned() else { return };
        let Some(current) = self.servers.disk(number).cloned() else { return };
        // The charm cannot tell such data from another application's, and leaves it to the operator.
        if extent == Extent::Data && disk.line.cluster != current.line.cluster {
            return;
        }
        if disk.roster().voters == [disk.member].into() {
            disk.line = self.servers.branch(disk.line);
            self.branches.insert(disk.line);
            self.clients.unnoticed.insert(disk.line);
            Excuse::SetBackUnnoticed.grant();
        } else if disk.member == current.member && current.log.starts_with(&disk.log) {
            // Raft brings it up to date, even if the quorum was recovered from it since.
            disk.line = current.line;
        }
        self.switch_off(number);
        self.servers.all.entry(number).or_default().disk = Some(disk);
        if let Some(unit) = self.units.get_mut(&number) {
            unit.told = None;
            if extent == Extent::Machine {
                unit.host = host;
            }
        }
        self.switch_on(number);
    }

    /// Whether this one of the members serves another history than most of them.
    pub fn stands_apart(&self, member: MemberId, members: &[Member]) -> bool {
        let disks = || self.servers.all.values().filter_map(|server| server.disk.as_ref());
        let Some(own) = disks().find(|disk| disk.member == member) else { return false };
        let others =
            disks().filter(|disk| disk.line != own.line && members.iter().any(|one| one.id == disk.member));
        self.branches.contains(&own.line)
            && others.count() * 2 > members.iter().filter(|one| !one.learner).count()
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Op, deployed, happen, play, settle, verdict};
    use super::Extent;

    const EXTENTS: [Extent; 2] = [Extent::Data, Extent::Machine];

    /// `deployed` has copied its machine while it was alone.
    #[test]
    fn the_others_keep_their_data_beside_a_founder_that_was_set_back() {
        for (units, extent) in [2, 3, 5].into_iter().flat_map(|units| EXTENTS.map(|extent| (units, extent))) {
            let down = [Op::FillDisk(1), Op::Hook(1), Op::AddUnit, Op::Hook(units), Op::Write];
            let ops: Vec<Op> = [Op::SetBack(0, extent)].into_iter().chain(down).collect();
            assert_eq!(play(units, &ops), Ok(()), "{units} units, {extent:?}");
        }
    }

    #[test]
    fn a_founder_that_was_set_back_stops_in_its_first_hook_and_admits_nobody() {
        let mut model = deployed(3);
        let lost =
            [Op::SetBack(0, Extent::Machine), Op::SwitchOff(1), Op::SwitchOff(2), Op::AddUnit, Op::Hook(3)];
        lost.into_iter().for_each(|op| happen(&mut model, op));
        assert_eq!(model.servers.quorum_of(0).map(|(_, disk)| disk.members().len()), Some(1));
        model.hook(0);
        assert!(model.servers.quorum_of(0).is_none() && model.servers.disk(0).is_some());
        settle(&mut model);
        assert_eq!(verdict(&model), Ok(()));
    }

    #[test]
    fn new_units_do_not_join_a_reverted_founder_while_all_earlier_units_leave() {
        use Op::*;
        for extent in EXTENTS {
            let replaced = [AddUnit, SetBack(0, extent), Advance(1), RemoveUnit(0), AddUnit, AddUnit];
            let joining = [Advance(1), Hook(1), RemoveUnit(1), Hook(2), Hook(3)];
            assert_eq!(play(1, &[&replaced[..], &joining].concat()), Ok(()), "{extent:?}");
        }
    }

    #[test]
    fn a_departing_member_does_not_believe_a_reverted_founder_that_leaves_too() {
        use Op::*;
        let replaced =
            [AddUnit, SetBack(0, Extent::Data), Advance(1), RemoveUnit(0), AddUnit, RecoverQuorum(1)];
        let departing = [AddUnit, Advance(1), Hook(1), RollOut, RemoveUnit(1), Advance(2), Write, Advance(1)];
        assert_eq!(play(1, &[&replaced[..], &departing].concat()), Ok(()));
    }

    #[test]
    fn a_machine_from_before_a_restore_or_a_recovery_joins_again() {
        let restore = vec![Op::Restore(0), Op::Hook(0)];
        let recovery =
            vec![Op::SwitchOff(1), Op::SwitchOff(2), Op::Hook(0), Op::RecoverQuorum(0), Op::Hook(0)];
        for (unit, action) in (0..2).flat_map(|unit| [(unit, &restore), (unit, &recovery)]) {
            let later = [Op::Write, Op::SetBack(unit, Extent::Machine), Op::Write];
            let ops = [&[Op::CopyMachine(unit)], &action[..], &later].concat();
            assert_eq!(play(3, &ops), Ok(()), "{ops:?}");
        }
    }

    #[test]
    fn a_founder_is_set_back_to_the_same_copy_twice() {
        for extent in EXTENTS {
            assert_eq!(play(3, &[Op::SetBack(0, extent), Op::Write, Op::SetBack(0, extent)]), Ok(()));
        }
    }
}
