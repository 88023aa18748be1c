//! Worlds built from a few choices each, so that a generator reaches all of them and a failing one shrinks to
//! what matters. Impossible worlds are not built: a server answers only if it runs and has data.

mod choices;
mod cluster;
mod fields;
mod machine;
mod twists;
mod volume;

use etcd_charm_ports::etcd::PortAnswer::{Open, Refused, Rejects, Silent};
use proptest::prelude::*;

use self::choices::{Juju, Machine, Other, Scene};
use self::twists::{FOUND, TOLD};
use super::campaign::Effort;
use super::worlds::{answer_ports, ready, written};
use crate::decide::members::pause_plan;
use crate::decide::{Next, next};
use crate::state::recovery::Recovery;
use crate::step::StepKind;
use crate::world::recoveries::may_predate_recovery;
use crate::world::{Reading, World};

impl Scene {
    /// Unit `own` of a settled cluster with these others.
    pub fn calm(own: u32, others: &[u32]) -> Scene {
        Scene {
            own,
            juju: Juju::calm(),
            others: others.iter().map(|number| Other::calm(*number)).collect(),
            machine: Machine::calm(),
            attempts: vec![],
            run_age_s: 0,
            twists: vec![],
            ports: None,
        }
    }

    /// If its data may turn out not to count, or predates a recovery of the quorum, this unit's own server is
    /// not asked.
    fn is_believed(&self, w: &World) -> bool {
        let host = self.machine.host(w);
        !host.member.recovery.as_ref().is_some_and(Recovery::is_half_done)
            && !may_predate_recovery(&w.peers, &host)
    }

    pub fn world(&self) -> World {
        let mut w = ready(self.own);
        self.juju.tell(&mut w, &self.others);
        cluster::gather(&mut w, self);
        self.machine.stand(&mut w, self);
        for (step, is_refused) in &self.attempts {
            w.attempts.failed.insert(*step, "it failed: see the log".into());
            if *is_refused {
                w.attempts.refused.insert(*step);
            }
        }
        if w.attempts.refused(StepKind::AddLearner) {
            let members = w.members().unwrap_or_default().iter().map(|member| member.id);
            w.attempts.compared_before_join = members.collect();
        }
        // A silent learner has been silent since this run began.
        w.attempts.silent = w.members().and_then(|members| {
            let silent = members.iter().find(|member| member.learner && !member.is_started());
            silent.map(|member| (member.id, 0))
        });
        w.attempts.run_age_s = self.run_age_s;
        self.twists.iter().for_each(|twist| (twist.change)(&mut w));
        match self.ports {
            Some([client, peer]) => answer_ports(&mut w, client, peer),
            None => w.etcd.contacts = Reading::Unknown("they were not tried".into()),
        }
        w
    }
}

/// More steps in a row than there are files to write.
const STEPS_MAX: usize = 12;

/// Steps whose failure affects some rule.
const STEPS: [StepKind; 19] = [
    StepKind::RemoveMember,
    StepKind::GiveWay,
    StepKind::StartService,
    StepKind::StopService,
    StepKind::RestartService,
    StepKind::UndoRestore,
    StepKind::FinishRecovery,
    StepKind::UndoRecovery,
    StepKind::MoveData,
    StepKind::UnmountStorage,
    StepKind::FormatStorage,
    StepKind::MountStorage,
    StepKind::Promote,
    StepKind::AddLearner,
    StepKind::MoveLeadership,
    StepKind::ResumeUpgrade,
    StepKind::InstallSnap,
    StepKind::WriteConfig,
    StepKind::MovePeerUrl,
];

pub(crate) fn scenes() -> impl Strategy<Value = Scene> {
    let attempts = (prop::sample::select(&STEPS[..]), any::<bool>());
    let few = prop::collection::vec(attempts, 0..3);
    let others = prop::collection::vec(cluster::other(), 0..5);
    let run_age_s = prop::sample::select(vec![0, 3, 25, 55, 600]);
    let twist = prop_oneof![prop::sample::select(&TOLD[..]), prop::sample::select(&FOUND[..])];
    let twists = prop::collection::vec(twist, 0..4);
    let ports = vec![[Silent; 2], [Refused; 2], [Rejects; 2], [Silent, Open], [Open, Silent]];
    let ports = prop::option::weighted(0.8, prop::sample::select(ports));
    (0..5u32, cluster::juju(), others, machine::machine(), few, run_age_s, twists, ports).prop_map(
        |(own, juju, mut others, machine, attempts, run_age_s, twists, ports)| {
            others.retain(|other| other.number != own);
            others.sort_by_key(|other| other.number);
            others.dedup_by_key(|other| other.number);
            Scene { own, juju, others, machine, attempts, run_age_s, twists, ports }
        },
    )
}

proptest! {
    #![proptest_config(Effort { cases: 2500, max_shrink_iters: 4000 }.config())]

    /// Each decision is checked against the invariants where it is made. Steps that only write files are
    /// done: they would hide the rules that come after them.
    #[test]
    fn no_decision_breaks_an_invariant_in_any_world(scene in scenes()) {
        let mut w = scene.world();
        let _ = (pause_plan::pause(&w, false), pause_plan::pause(&w, true), pause_plan::restart(&w));
        for _ in 0..STEPS_MAX {
            let decided = next(&w);
            prop_assert_eq!(&decided, &next(&w), "the same world led to two decisions");
            if !matches!(&decided, Next::Do(step) if written(&mut w.host, step)) {
                break;
            }
        }
    }
}

#[test]
fn a_calm_scene_is_a_settled_cluster() {
    for (own, others) in [(0, vec![]), (0, vec![1, 2]), (2, vec![0, 1, 3, 4])] {
        let mut w = Scene::calm(own, &others).world();
        super::worlds::converge_files(&mut w);
        let status = super::worlds::done(next(&w));
        assert_eq!(status, super::worlds::healthy(others.len() + 1).status());
    }
}
