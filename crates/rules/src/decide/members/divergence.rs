//! A member whose data differs from the others'. No hook replaces it: the action `replace-data` removes it from the
//! cluster, and the usual rules then set its data aside and join again.
//!
//! Invariant: data is given up only if a majority without it has just agreed on its own, or if all the others agree
//! and the operator has chosen.

use etcd_charm_ports::etcd::{Member, MemberId};

use crate::decide::Next;
use crate::decide::data::storage;
use crate::decide::disasters::restoring;
use crate::decide::members::healing;
use crate::decide::versions::outdated;
use crate::reason::{HealthReason, Reason};
use crate::remedy::{Advice, Remedy, advise, joined};
use crate::step::{Removal, Step};
use crate::world::comparison::{Comparison, Divergence, Verdict};
use crate::world::naming::unit_of;
use crate::world::{Data, World, quorum};

pub(crate) fn status(w: &World) -> Option<Reason> {
    Some(reason(w, w.etcd.divergence.as_ref()?))
}

/// The units of the members that a majority has found wrong.
pub(crate) fn odd_units(w: &World, divergence: &Divergence) -> Vec<String> {
    let odd = w.last_known().iter().filter(|member| divergence.names(member.id));
    odd.map(|member| unit_of(w, member)).collect()
}

/// Who differs, and what to do.
pub fn reason(w: &World, divergence: &Divergence) -> Reason {
    let units = odd_units(w, divergence);
    Reason::Health(match units.first() {
        Some(first) => HealthReason::Diverged {
            who: joined(&units, " and "),
            remedy: Remedy::ReplaceData(first.clone()).into(),
        },
        None => HealthReason::NoMajority { remedy: choice(w) },
    })
}

/// Of two members the operator can keep either. With more, a replaced one would copy whichever leads.
fn choice(w: &World) -> Advice {
    if w.last_known().len() <= 2 {
        return Remedy::ChooseData.into();
    }
    let restore = advise!("save a snapshot of each unit, attach the right one, and {}", Remedy::Restore);
    if w.last_known().iter().all(|member| w.is_healthy(member.id)) {
        return restore;
    }
    advise!(
        "bring the missing member back (if it reports a data inconsistency, pause force=true each of the others in turn, and resume that one unless it then starts), then {}; or {}",
        Remedy::Checkup(w.unit.clone()),
        restore
    )
}

/// The raft leader sends its data to every member that joins or falls far behind, so one that differs hands over.
pub(crate) fn step_down(w: &World) -> Option<Next> {
    let found = w.etcd.divergence.as_ref()?;
    w.own_status().filter(|own| own.can_hand_over() && found.names(own.member))?;
    let heir = w.members()?.iter().find(|it| !it.learner && !found.names(it.id) && w.is_healthy(it.id))?;
    Next::unless_failed(w, Step::MoveLeadership { to: heir.id })
}

/// A new member copies the raft leader's data, which may be the wrong one, and would then count as a second opinion.
pub(crate) fn before_joining(w: &World) -> Option<Next> {
    let is_new = w.host.disk.data == Data::Empty && !w.own_record().was_member();
    if is_new && w.own_entry(w.members()?).is_none() { status(w).map(Next::Done) } else { None }
}

/// This unit's member, unless something keeps `replace-data` from running at all.
pub fn replaceable(w: &World) -> Result<&Member, Advice> {
    let see = Remedy::SeeStatus(w.unit.to_string());
    if let Some(why) = outdated::why_data_stays(w) {
        return Err(why.into());
    }
    if w.event.is_leaving()
        || w.host.half_done().is_some()
        || restoring::under_way(w).is_some()
        || w.options.is_err()
    {
        return Err(advise!("this unit could not join again now; {}", see));
    }
    let own = healing::started_member(w).filter(|own| !own.learner);
    own.ok_or_else(|| advise!("no quorum lists a voter of this unit; {}", see))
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
                "this member has the majority's data; run the action only on a unit that checkup names".into()
            }
        });
    }
    if let Some(why) = quorum::why_not_remove(own, w.last_known(), &w.etcd.health) {
        return Err(format!(
            "{why}; if one does not start because of this member's data, run pause force=true here, and this action again once that one serves"
        )
        .into());
    }
    let is_outvoted =
        !majority.is_empty() && (matches!(verdict, Verdict::Diverged(_)) || w.own_status().is_none());
    let others = comparison.0.iter().filter(|(member, _)| member.id != own);
    let others_agree = Comparison(others.cloned().collect()).verdict() == Verdict::Same;
    match (&verdict, &w.etcd.divergence) {
        _ if is_outvoted => {}
        (_, Some(found @ Divergence::Odd(_))) if !found.names(own) => return Err(reason(w, found).into()),
        _ if is_forced && others_agree => {}
        (Verdict::Unknown(why), _) => {
            return Err(advise!("{why}; {} when that has passed", Remedy::RunAgain));
        }
        _ => return Err(advise!("no majority agrees on the data: {}", choice(w))),
    }
    if let Some(Next::Done(reason)) = storage::why_no_room_to_join(w) {
        return Err(reason.into());
    }
    let mut steps = Vec::from_iter(hand_over(w, own, comparison)?);
    steps.push(Step::RemoveMember { member: own, reason: Removal::Diverged });
    Ok(steps)
}

/// The new member gets its data from the raft leader, so that must be one of the majority.
fn hand_over(w: &World, own: MemberId, comparison: &Comparison) -> Result<Option<Step>, Advice> {
    let majority = comparison.majority();
    let leader = w.own_status().and_then(|status| status.raft_leader);
    let Some(leader) = w.last_known().iter().find(|member| Some(member.id) == leader) else {
        return Ok(None);
    };
    if leader.id == own {
        let mut others =
            w.last_known().iter().filter(|it| it.id != own && !it.learner && w.is_healthy(it.id));
        let heir = others.find(|other| majority.is_empty() || majority.contains(&other.id));
        return Ok(heir.map(|heir| Step::MoveLeadership { to: heir.id }));
    }
    if majority.is_empty() || majority.contains(&leader.id) {
        return Ok(None);
    }
    Err(advise!(
        "the raft leader's data differs too, and comes first: {}",
        Remedy::ReplaceData(unit_of(w, leader))
    ))
}

#[cfg(test)]
mod tests;
