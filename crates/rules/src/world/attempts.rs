//! What one run has tried; forgotten when it ends.

use std::collections::{BTreeMap, BTreeSet};

use etcd_charm_ports::etcd::{Member, MemberId};

use super::comparison::Divergence;
use crate::reason::DownloadFault;
use crate::step::StepKind;

/// Steps of this run, by their kind.
#[derive(Debug, Clone, Default)]
pub struct Attempts {
    /// Done in this run.
    pub done: BTreeSet<StepKind>,
    /// Abandoned in this run, with the last error.
    pub failed: BTreeMap<StepKind, String>,
    /// A step has failed because the snap store cannot be reached.
    pub is_store_unreachable: bool,
    /// Why a release could not be downloaded.
    pub download_fault: Option<DownloadFault>,
    /// The difference that a comparison has found in this run. etcd cannot record it under an alarm.
    pub finding: Option<Divergence>,
    /// The members that were healthy at an attempt to add this unit's learner, and so were compared before it.
    pub compared_before_join: BTreeSet<MemberId>,
    /// Refused only temporarily the last time they were tried.
    pub refused: BTreeSet<StepKind>,
    /// How long this run has lasted, in seconds. Juju's answers date from its start.
    pub run_age_s: u64,
    /// The learner that has not published its name yet, and when this run first saw it, in seconds since the
    /// run began.
    pub silent: Option<(MemberId, u64)>,
}

impl Attempts {
    /// Notes which learner is still silent, from a confirmed list of members.
    pub fn listen(&mut self, members: &[Member]) {
        let silent = members.iter().find(|member| member.learner && !member.is_started());
        if silent.map(|member| member.id) != self.silent.map(|(member, _)| member) {
            self.silent = silent.map(|member| (member.id, self.run_age_s));
        }
    }

    /// How long this learner has been silent during this run, in seconds.
    pub fn silent_s(&self, member: MemberId) -> u64 {
        let since = self.silent.filter(|(silent, _)| *silent == member).map(|(_, since)| since);
        since.map_or(0, |since| self.run_age_s.saturating_sub(since))
    }

    /// Whether this kind of step was done.
    pub fn done(&self, step: StepKind) -> bool {
        self.done.contains(&step)
    }

    /// The last error of this kind of step, if it was abandoned.
    pub fn failed(&self, step: StepKind) -> Option<&str> {
        self.failed.get(&step).map(String::as_str)
    }

    /// The last error of the first of these kinds of step that was abandoned.
    pub fn first_failure(&self, steps: &[StepKind]) -> Option<String> {
        steps.iter().find_map(|step| self.failed.get(step)).cloned()
    }

    /// Whether this kind of step was only refused temporarily.
    pub fn refused(&self, step: StepKind) -> bool {
        self.refused.contains(&step)
    }
}
