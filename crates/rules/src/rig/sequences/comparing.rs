//! Comparisons of the members, and the action `replace-data`, as in `src/act` and `src/actions`.

use etcd_charm_ports::etcd::{Hash, Member, MemberId};

use super::acting::{Outcome, cluster, perform};
use super::bugs::Bug;
use super::deed::{Deed, Pausing};
use super::following;
use super::model::Model;
use super::observing::machine_at;
use super::raft::{Entry, Machine};
use crate::decide::members::divergence;
use crate::state::healed::Healed;
use crate::step::StepError;
use crate::world::World;
use crate::world::comparison::{Answer, Comparison, Contents, Record, Verdict};
use crate::world::consistency::{Planned, StartupCheck};

impl Model {
    /// Compares the voters through this machine's server, and records the finding. Returns `None` without a quorum.
    pub fn compare(&mut self, through: Machine) -> Option<Comparison> {
        let (_, disk) = self.servers.quorum_of(through)?;
        let voters = disk.members().into_iter().filter(|member| !member.learner);
        let answers = voters.map(|voter| (voter.clone(), self.hash(&voter).ok_or("unreachable".to_owned())));
        let comparison = Comparison(answers.collect());
        let before = disk.finding();
        let finding = comparison.finding(before.as_ref());
        self.is_divergence_reported |= finding.is_some();
        if finding != before {
            let record = finding.map(|divergence| Record { cluster: disk.line.cluster, divergence });
            self.servers.append(through, Entry::Finding(record)).ok()?;
        }
        Some(comparison)
    }

    fn hash(&self, member: &Member) -> Option<Answer> {
        let machine = machine_at(self, member.client_urls.first()?).filter(|at| self.admits_hooks(*at))?;
        self.servers.quorum_of(machine)?;
        let disk = self.servers.disk(machine).filter(|disk| !self.servers.is_lagging(disk.member))?;
        let hash = Hash {
            revision: 1,
            compacted: disk.compactions().try_into().ok()?,
            hash: disk.corruption.map_or(0, |corruption| corruption.hash),
        };
        let contents = if disk.has_missed_write() { Contents::Behind } else { Contents::Hashed(hash) };
        Some(Answer { version: self.units[&machine].version.parse().ok()?, contents })
    }

    fn compare_for(&mut self, w: &World) -> Option<Comparison> {
        self.compare(cluster(self, w.unit.number(), w).ok()?)
    }

    pub fn compare_on_sign(&mut self, w: &World) -> Outcome {
        let comparison = self.compare_for(w).ok_or(StepError::Failed("no quorum".into()))?;
        if let Some(cleared) = StartupCheck::after(&comparison, &w.host) {
            self.units.entry(w.unit.number()).and_modify(|it| it.host.member.startup_check = Some(cleared));
        }
        if let Verdict::Unknown(why) = comparison.verdict() { Err(StepError::Failed(why)) } else { Ok(()) }
    }

    pub fn compare_before(&mut self, change: Planned, w: &World) -> Outcome {
        if !change.needs_comparison(w) || self.bug == Some(Bug::SkipsComparison(change)) {
            return Ok(());
        }
        let finding = self.compare_for(w).and_then(|it| it.finding(w.etcd.divergence.as_ref()));
        match finding.filter(|finding| change.is_prevented_by(finding, w)) {
            None => Ok(()),
            Some(finding) => Err(StepError::Diverged(finding)),
        }
    }

    /// The comparison and the record before a hook removes its outvoted member, and the oracle's view of that removal.
    pub fn confirm_outvoted(&mut self, member: MemberId, w: &World) -> Outcome {
        let comparison = self.compare_for(w).ok_or(StepError::Failed("no quorum".into()))?;
        if let Some(why) =
            comparison.why_not_outvoted(member).filter(|_| self.bug != Some(Bug::TrustsOldFinding))
        {
            return Err(StepError::Failed(why));
        }
        let number = w.unit.number();
        if !self.is_corrupt(number) {
            self.fault.get_or_insert(format!("a hook gives up the right data of etcd/{number}"));
        }
        self.units
            .entry(number)
            .and_modify(|unit| unit.host.member.healed = Some(Healed::outvoted(member, w.now_s)));
        Ok(())
    }

    /// Returns the next stage of `replace-data`, or `None` if the action fails here.
    pub fn remove_diverged(&mut self, number: Machine, is_forced: bool) -> Option<Deed> {
        let comparison = self.compare_for(&self.look(number)?)?;
        let w = self.look(number)?;
        let plan = divergence::plan(&w, &comparison, is_forced);
        self.answer = plan.clone().err().map(|advice| following::Answer { unit: number, advice });
        for step in plan.ok()? {
            perform(self, number, &step, &w).ok()?;
        }
        Some(if w.event.is_leaving() { Deed::Tell } else { Deed::Pausing(Pausing::Resume) })
    }
}
