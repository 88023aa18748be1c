//! A member whose data differs from the others'. The action `replace-data` removes it from the cluster, and the
//! usual rules then set its data aside and join again, unless its unit is being removed. In the clearest case a hook does
//! the same: see [`super::outvoted`].
//!
//! Invariants: data is given up only if a majority without it has just agreed on its own, if the members that an
//! earlier majority cleared still agree, or if the operator has chosen and all other voters were compared. Only a
//! majority of all voting members can declare a member's data wrong.

use etcd_charm_ports::etcd::{Member, MemberId};

use crate::decide::Next;
use crate::decide::advice::wording;
use crate::decide::data::storage;
use crate::decide::disasters::restoring;
use crate::decide::members::{divergence_remedy, healing};
use crate::decide::versions::outdated;
use crate::reason::{HealthReason, Reason};
use crate::remedy::{Advice, Remedy, advise, joined};
use crate::step::{Removal, Step, StepKind};
use crate::world::comparison::{Comparison, Divergence, Verdict};
use crate::world::consistency::{self, Planned};
use crate::world::naming::{odd_units, unit_of};
use crate::world::{Data, World, quorum};

pub(crate) fn status(w: &World) -> Option<Reason> {
    Some(reason(w, w.etcd.divergence.as_ref()?))
}

/// Who differs, and what to do.
pub fn reason(w: &World, divergence: &Divergence) -> Reason {
    let units = odd_units(w, divergence);
    let remedy = divergence_remedy::next_step(w, divergence);
    Reason::Health(if units.is_empty() {
        HealthReason::NoMajority { remedy }
    } else {
        HealthReason::Diverged { who: joined(&units, " and "), remedy }
    })
}

/// Compares the members on a sign of a difference, once in a run.
pub(crate) fn compare(w: &World) -> Option<Next> {
    if w.attempts.done(StepKind::CompareMembers) || !consistency::has_unexplained_sign(w) {
        return None;
    }
    Next::unless_failed(w, Step::CompareMembers)
}

/// The status instead of a restart, which would only be retried until the hook runs out of time.
pub(crate) fn postpone(w: &World, next: &Next) -> Option<Next> {
    let restarts = matches!(next, Next::Do(step) if step.restarts_in_turn());
    if !restarts || w.own_voter().is_none() || w.members().is_none() {
        return None;
    }
    let diverged = status(w)?;
    Some(Next::Done(wording::sick_members(w).unwrap_or(diverged)))
}

/// The raft leader sends its data to every member that joins or falls far behind, so one that differs hands over.
pub(crate) fn step_down(w: &World) -> Option<Next> {
    let found = w.etcd.divergence.as_ref()?;
    let own = w.own_status().filter(|own| own.can_hand_over() && found.names(own.member))?;
    let candidates = w.leader_candidates(own.member).into_iter().filter(|member| !found.names(member.id));
    Next::unless_failed(w, Step::move_leadership(candidates)?)
}

/// A new member copies the raft leader's data, which may be the wrong one, and would then count as a second opinion.
pub(crate) fn before_joining(w: &World) -> Option<Next> {
    let finding = w.etcd.divergence.as_ref()?;
    let is_joining = w.host.disk.data == Data::Empty && healing::started_member(w).is_none();
    if !is_joining || w.members().is_none() || !Planned::Join.is_prevented_by(finding, w) {
        return None;
    }
    Some(Next::Done(reason(w, finding)))
}

/// This unit's member, unless something keeps `replace-data` from running at all.
pub fn replaceable(w: &World) -> Result<&Member, Advice> {
    let see = Remedy::SeeStatus(w.unit.to_string());
    if let Some(why) = outdated::why_data_stays(w) {
        return Err(why.into());
    }
    let lacks_options = w.options.is_err() && !w.event.is_leaving();
    if w.host.half_done().is_some() || restoring::under_way(w).is_some() || lacks_options {
        return Err(advise!("this unit would not be able to rejoin the cluster now; {}", see));
    }
    let own = healing::started_member(w).filter(|own| !own.learner);
    own.ok_or_else(|| advise!("no quorum confirms that this unit has a voting member; {}", see))
}

/// `replace-data` on this unit, if the action can run and the others keep their quorum.
pub(crate) fn replacement(w: &World) -> Option<Remedy> {
    let own = replaceable(w).ok()?;
    let can_be_spared =
        quorum::why_not_remove(own.id, w.last_known(), &w.etcd.health, &w.etcd.links).is_none();
    can_be_spared.then(|| Remedy::ReplaceData(w.unit.to_string()))
}

/// The steps of `replace-data`, after a comparison that was made just now.
pub fn plan(w: &World, comparison: &Comparison, is_forced: bool) -> Result<Vec<Step>, Advice> {
    let own = replaceable(w)?.id;
    let majority = comparison.majority();
    let verdict = comparison.verdict();
    if majority.contains(&own) {
        return Err(match &verdict {
            Verdict::Diverged(divergence) => {
                advise!("this member has the majority's data. {}", reason(w, divergence))
            }
            Verdict::Same | Verdict::Unknown(_) => {
                "this member has the majority's data; run the action only on a unit that checkup reports as \
                 diverged"
                    .into()
            }
        });
    }
    if let Some(why) = quorum::why_not_remove(own, w.last_known(), &w.etcd.health, &w.etcd.links) {
        return Err(advise!("{why}; {}", divergence_remedy::about_missing(w)));
    }
    let is_outvoted =
        !majority.is_empty() && (matches!(verdict, Verdict::Diverged(_)) || w.own_status().is_none());
    let others = comparison.0.iter().filter(|(member, _)| member.id != own);
    let others_agree = Comparison(others.cloned().collect()).verdict() == Verdict::Same;
    let were_all_compared = comparison.0.iter().all(|(_, answer)| answer.is_ok());
    match (&verdict, &w.etcd.divergence) {
        _ if is_outvoted => {}
        (_, Some(found @ Divergence::Odd(_))) if !found.names(own) => return Err(reason(w, found).into()),
        (_, Some(found)) if found.names(own) && rest_agrees(comparison, found) => {}
        _ if is_forced && others_agree => {}
        (Verdict::Diverged(_), _) if is_forced && were_all_compared => {}
        (Verdict::Unknown(why), _) => {
            return Err(advise!("{why}; {} once that is resolved", Remedy::RunAgain));
        }
        _ => return Err(advise!("no majority agrees on the data: {}", divergence_remedy::choice(w))),
    }
    if !w.event.is_leaving()
        && let Some(Next::Done(reason)) = storage::why_no_room_to_join(w)
    {
        return Err(reason.into());
    }
    let mut steps = Vec::from_iter(hand_over(w, own, comparison)?);
    steps.push(Step::RemoveMember { member: own, reason: Removal::Diverged });
    Ok(steps)
}

/// Whether the members that an earlier majority has cleared have responded with the same data.
fn rest_agrees(comparison: &Comparison, found: &Divergence) -> bool {
    let rest = comparison.0.iter().filter(|(member, answer)| found.clears(member.id) && answer.is_ok());
    let rest = Comparison(rest.cloned().collect());
    !rest.0.is_empty() && rest.verdict() == Verdict::Same
}

/// The new member gets its data from the raft leader, so that must be one of the majority.
fn hand_over(w: &World, own: MemberId, comparison: &Comparison) -> Result<Option<Step>, Advice> {
    let majority = comparison.majority();
    let leader = w.etcd.raft_leader;
    let Some(leader) = w.last_known().iter().find(|member| Some(member.id) == leader) else {
        return Ok(None);
    };
    if leader.id == own {
        let others = w.last_known().iter().filter(|it| it.id != own && !it.learner && w.is_healthy(it.id));
        let candidates = others.filter(|other| majority.is_empty() || majority.contains(&other.id));
        return Ok(Step::move_leadership(candidates));
    }
    if majority.is_empty() || majority.contains(&leader.id) {
        return Ok(None);
    }
    Err(advise!(
        "the raft leader's data has also diverged, and must be replaced first: {}",
        Remedy::ReplaceData(unit_of(w, leader))
    ))
}

#[cfg(test)]
mod tests;
