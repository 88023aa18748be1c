//! Finishes an interrupted recovery of the quorum, or puts the previous data back. Invariant: no other rule
//! starts that member meanwhile.
//!
//! The data is put back if the other members have a quorum again. A departing unit puts it back if others
//! need its member, since they would never learn of the recovery.

use etcd_charm_ports::etcd::replaced_by_start_alone;

use super::{recovery_marks, revision};
use crate::decide::Next;
use crate::decide::server::starting;
use crate::reason::HealthReason;
use crate::state::recovery::{Phase, Recovery};
use crate::step::{Step, StepKind};
use crate::world::World;

/// Finishes or undoes an interrupted recovery of the quorum, and stops a member whose data predates a recovery.
pub(crate) fn finish_or_undo(w: &World) -> Option<Next> {
    if let Some(step) = w.host.member.recovery.as_ref().and_then(|recovery| step(w, recovery)) {
        return go_on(w, step);
    }
    if !recovery_marks::predates_recovery(w) {
        return None;
    }
    // A member that predates a recovery on another unit does not serve. Once the recovered cluster answers,
    // it is treated like any removed one.
    starting::stop(w).or_else(|| w.members().is_none().then(|| Next::Done(recovery_marks::why_down(w))))
}

/// A departing unit puts its previous data back, unless the recovered member has served already: the others
/// would never learn of a recovery that it finished now.
pub(crate) fn before_leaving(w: &World) -> Option<Next> {
    let recovery = w.host.member.recovery.as_ref().filter(|_| !w.had_another_owner())?;
    let undo = recovery.is_half_done().then(|| Step::UndoRecovery(recovery.clone()));
    go_on(w, undo.or_else(|| step(w, recovery))?)
}

fn go_on(w: &World, step: Step) -> Option<Next> {
    let recovery = w.host.member.recovery.as_ref()?;
    match w.attempts.failed(step.kind()) {
        Some(why) => Some(Next::done(HealthReason::RecoveryInterrupted {
            step: step.to_string(),
            why: why.to_owned(),
            kept: recovery.kept.display().to_string(),
        })),
        None => Some(Next::Do(step)),
    }
}

/// If the others have come back meanwhile, or another unit was recovered, this member gets its previous data
/// back.
fn step(w: &World, recovery: &Recovery) -> Option<Step> {
    let is_told = w.own_record().mark.as_ref() == Some(&recovery.mark);
    let is_overtaken = recovery_marks::later_unit(w).is_some() || recovery_marks::rivals(w).is_some();
    match recovery.phase {
        Phase::Copying | Phase::GoingBack => Some(Step::UndoRecovery(recovery.clone())),
        Phase::Alone if w.members().is_some() || is_overtaken => Some(Step::UndoRecovery(recovery.clone())),
        // Two steps, so that the others are asked again after the slow one.
        Phase::Alone if w.attempts.done(StepKind::ServeAlone) => Some(Step::FinishRecovery(recovery.clone())),
        Phase::Alone => Some(Step::ServeAlone {
            recovery: recovery.clone(),
            revision: revision::by_clock(w.now_s, recovery.premises.revision).max(recovery.premises.revision),
        }),
        Phase::Recovered if w.host.config_text().and_then(replaced_by_start_alone).is_some() => {
            // No client could reach it yet, so it has nothing that its previous data lacks.
            let undo = Step::UndoRecovery(Recovery { phase: Phase::Alone, ..recovery.clone() });
            Some(if is_overtaken && !is_told { undo } else { Step::FinishRecovery(recovery.clone()) })
        }
        // With its usual configuration it is a member like any other.
        Phase::Recovered => {
            (is_told && w.own_status().and(w.members()).is_some()).then_some(Step::EndRecovery)
        }
    }
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::start_alone;
    use etcd_charm_ports::juju::StatusKind;

    use super::*;
    use crate::decide::next;
    use crate::decide::reports::publication::publication;
    use crate::rig::worlds::*;
    use crate::world::{ConfigFile, Membership, OwnServer, Service};

    /// The last of three units, whose run was killed in this phase.
    fn cut_off(phase: Phase) -> World {
        let mut w = settled(0, &three());
        w.etcd.own_server = OwnServer::Down;
        w.host.server.service = Service::Stopped;
        w.etcd.membership = Membership::Unconfirmed { cause: "no quorum".into(), last_known: vec![] };
        w.host.member.recovery = Some(Recovery {
            premises: Default::default(),
            phase,
            kept: "/var/snap/etcd/current/member.before-recovery-1".into(),
            mark: "1 etcd/0".parse().unwrap(),
        });
        w
    }

    #[test]
    fn an_interrupted_recovery_is_finished_or_undone_before_any_start() {
        let undone = |w: &World| matches!(next(w), Next::Do(Step::UndoRecovery(_)));
        let finished = |w: &World| matches!(next(w), Next::Do(Step::FinishRecovery(_)));
        assert!(undone(&cut_off(Phase::Copying)));
        assert!(undone(&cut_off(Phase::GoingBack)));
        let mut w = cut_off(Phase::Alone);
        assert!(matches!(next(&w), Next::Do(Step::ServeAlone { .. })));
        w.attempts.done.insert(StepKind::ServeAlone);
        assert!(finished(&w));
        w.etcd.membership = Membership::Confirmed(three());
        assert!(undone(&w), "the others have a quorum again");
        let mut w = cut_off(Phase::Recovered);
        assert_eq!(next(&w), Next::Do(Step::StartService), "with its usual configuration");
        let mut served = settled(0, &three()[..1]);
        served.host.member.recovery.clone_from(&w.host.member.recovery);
        let told = publication(&served, "t").unit.remove(0).1;
        assert_eq!(told["recovery"], Some("1 etcd/0".to_owned()));
        assert_ne!(next(&served), Next::Do(Step::EndRecovery), "nobody knows of it yet");
        served.peers.own = told.into_iter().filter_map(|(key, value)| Some((key, value?))).collect();
        assert_eq!(next(&served), Next::Do(Step::EndRecovery));
        w.host.server.config =
            w.host.server.config.map(|config| ConfigFile::new(start_alone(config.text()).unwrap()));
        assert!(finished(&w));
    }

    /// The machine lost power, the operator recovered etcd/1 instead, and that unit does not answer now.
    #[test]
    fn an_interrupted_recovery_is_not_finished_beside_another_one() {
        let overtaken = |phase| {
            let mut w = cut_off(phase);
            let other = w.peers.units.get_mut(&"etcd/1".parse().unwrap()).unwrap();
            other.record.mark = "1 etcd/1 64,66".parse().ok();
            w.host.server.config =
                w.host.server.config.map(|config| ConfigFile::new(start_alone(config.text()).unwrap()));
            next(&w)
        };
        let undo = Next::Do(Step::UndoRecovery(cut_off(Phase::Alone).host.member.recovery.unwrap()));
        assert_eq!([Phase::Alone, Phase::Recovered].map(overtaken), [undo.clone(), undo]);
    }

    #[test]
    fn a_recovery_that_cannot_finish_is_reported_and_starts_nothing() {
        for (phase, step) in
            [(Phase::Alone, StepKind::ServeAlone), (Phase::GoingBack, StepKind::UndoRecovery)]
        {
            let mut w = cut_off(phase);
            w.attempts.failed.insert(step, "no space left on device".into());
            let status = done(next(&w));
            assert_eq!(status.kind, StatusKind::Blocked);
            assert!(status.message.contains("no space left on device; fix the cause"), "{status}");
            assert!(status.message.ends_with("/member.before-recovery-1"), "{status}");
        }
    }

    /// Otherwise its member would stay down, and the others might never have a quorum again.
    #[test]
    fn a_departing_unit_undoes_its_recovery_while_others_need_its_member() {
        let departing = |phase| {
            let mut w = cut_off(phase);
            w.event = crate::event::Event::Leaving("stop".into());
            w.juju.peers.leaving.insert(w.juju.unit.clone());
            w
        };
        for phase in [Phase::Copying, Phase::Alone, Phase::GoingBack] {
            assert!(matches!(next(&departing(phase)), Next::Do(Step::UndoRecovery(_))), "{phase:?}");
        }
        assert_eq!(next(&departing(Phase::Recovered)), Next::Do(Step::StartService));
        let told = publication(&departing(Phase::Recovered), "t").unit.remove(0).1;
        assert_eq!(told, [("recovery".to_owned(), Some("1 etcd/0".to_owned()))].into());
        let mut w = departing(Phase::Alone);
        w.peers.expected = Some([w.unit.clone()].into());
        w.attempts.done.insert(StepKind::DistrustAuthority);
        assert_eq!(done(next(&w)).message, "Left the cluster", "nobody stays");
    }
}
