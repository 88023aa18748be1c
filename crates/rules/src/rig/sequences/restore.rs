//! The action `restore`: [`restore_plan`] decides, and the stages do to the model what the action does.

use std::path::PathBuf;

use etcd_charm_ports::etcd::read_config;

use super::acting::cluster;
use super::bugs::Bug;
use super::deed::{Deed, Restore};
use super::excuses::Excuse;
use super::following::Answer;
use super::model::Model;
use super::observing::heard;
use super::raft::{Entry, Machine};
use crate::decide::disasters::restore_plan::{self, Fence, Snapshot, Swap};
use crate::state::restore::{Journal, Phase};
use crate::world::World;

impl Model {
    /// Returns the next stage, or `None` if the action fails here.
    pub fn restore(&mut self, number: Machine, stage: Restore) -> Option<Deed> {
        Some(Deed::Restore(match stage {
            Restore::Plan => {
                let (w, snapshot) =
                    (self.look(number)?, Snapshot { bytes: 1 << 20, revision: self.snapshot.1 });
                self.answer = restore_plan::refusal(&w).map(|advice| Answer { unit: number, advice });
                Restore::Swap(restore_plan::plan(&w, &heard(self, &w), snapshot).ok()?)
            }
            Restore::Swap(plan) => {
                let w = self.look(number)?;
                let kept =
                    PathBuf::from(format!("{}/member.before-restore-{}", w.host.disk.place.data, self.now_s));
                let token = format!("restored-{}", self.now_s);
                let Swap { status, journal, fence, hold } =
                    restore_plan::swap(&w, &heard(self, &w), &plan, kept, token).ok()?;
                if self.bug != Some(Bug::RestoreSetsNoStatus) {
                    self.units.get_mut(&number)?.told = Some(status);
                }
                self.set_journal(number, Some(journal));
                // An earlier restore of this cluster has failed, and a restore without a fence promises nothing.
                self.clients
                    .discarded
                    .take_if(|line| Some(line.cluster) == w.cluster() || fence != Fence::Alarm);
                self.clients.opened_early.remove(&number);
                if self.units.len() == 1 {
                    self.clients.opened_early.insert(number, Excuse::RestoreOfOnlyUnit);
                }
                if fence == Fence::Alarm {
                    self.watch_old_reads(&w);
                }
                Restore::Fence(plan, fence, hold.filter(|_| self.bug != Some(Bug::RestoreHoldsNoWrites)))
            }
            Restore::Fence(plan, fence, hold) => {
                self.set_fence(number, fence)?;
                Restore::Stop(plan, hold)
            }
            Restore::Stop(plan, hold) => {
                self.servers.stop(number);
                Restore::Keep(plan, hold)
            }
            Restore::Keep(plan, hold) => {
                self.set_config(number, |_| Some(plan.config.clone()));
                self.servers.keep(number, &self.journal(number)?.kept, false);
                Restore::Change(plan, hold)
            }
            Restore::Change(plan, hold) => {
                let client_url = read_config(&plan.config).ok()?.advertise_client_urls.pop()?;
                let (kept, writes) = (self.journal(number)?.kept, self.snapshot.0.clone());
                let member = (plan.name.as_str(), plan.peer_url.as_str(), client_url.as_str());
                self.servers.restore(number, &kept, (&writes, plan.revision), member, hold);
                // From here on a reboot starts it.
                self.clients.opens(&self.servers, number);
                // If the action is killed now, the operator has no answer, and this restore may replace an earlier one.
                self.word = None;
                Restore::Start
            }
            Restore::Start => {
                self.hurry(number);
                if !self.bring_up(number) || self.units[&number].is_stalled {
                    self.go_back(number);
                    self.look_as_a_hook(number);
                    return None;
                }
                Restore::Accept
            }
            Restore::Accept => {
                let restored = Some(self.servers.disk(number)?.line.cluster.to_string());
                self.set_journal(
                    number,
                    Some(Journal { phase: Phase::Restored, restored, ..self.journal(number)? }),
                );
                return Some(Deed::Tell);
            }
        }))
    }

    /// If the other members keep a quorum without this unit's, they must not serve reads beside the restored cluster.
    fn watch_old_reads(&mut self, w: &World) {
        let voters = Vec::from_iter(w.last_known().iter().filter(|member| !member.learner));
        let others = voters.iter().filter(|voter| voter.name != w.member_name() && w.is_healthy(voter.id));
        let is_hidden =
            self.units.values().any(|unit| unit.barrier.is_some()) || self.servers.broken_link.is_some();
        if others.count() * 2 <= voters.len() || is_hidden {
            return;
        }
        let mut quorums = self.servers.all.keys().filter_map(|at| Some(self.servers.quorum_of(*at)?.1.line));
        self.clients.discarded = quorums.find(|line| Some(line.cluster) == w.cluster());
    }

    /// If the action warns that it cannot, the operator knows that the old cluster may go on for a while.
    fn set_fence(&mut self, number: Machine, fence: Fence) -> Option<()> {
        match fence {
            Fence::Needless => {}
            Fence::Impossible(_) => self.excuse_all(),
            Fence::Alarm => {
                // The action asks the servers of its last look, which was before the journal. If it fails, the
                // journal is removed.
                let journal = self.units.get_mut(&number)?.host.member.restore.take();
                let through = cluster(self, number, &self.look(number)?).ok()?;
                self.servers.append(through, Entry::Fence(number, true)).ok()?;
                self.set_journal(number, journal);
            }
        }
        Some(())
    }

    fn journal(&self, number: Machine) -> Option<Journal> {
        self.units.get(&number)?.host.member.restore.clone()
    }

    pub fn set_journal(&mut self, number: Machine, journal: Option<Journal>) {
        if let Some(unit) = self.units.get_mut(&number) {
            unit.host.member.restore = journal;
        }
    }

    /// Rolls back a restore: puts the previous data in its place and starts the server on it.
    pub fn go_back(&mut self, number: Machine) {
        let Some(journal) = self.journal(number) else { return };
        let in_place = self.servers.disk(number).map(|disk| disk.line);
        if let Some(restored) = in_place.filter(|line| journal.is_restored(line.cluster)) {
            self.clients.roll_back(number, restored);
        }
        self.servers.disable(number);
        self.set_journal(number, None);
        if journal.from_nothing {
            self.servers.all.entry(number).or_default().disk = None;
        } else {
            self.servers.put_back(number, &journal.kept);
        }
        if journal.restarts_on_rollback() {
            self.bring_up(number);
        }
    }
}
