//! What the operator should do about members whose data differs.

use etcd_charm_ports::etcd::Member;

use crate::decide::advice;
use crate::decide::advice::wording::voters;
use crate::remedy::{Advice, Remedy, advise};
use crate::world::comparison::Divergence;
use crate::world::naming::unit_of;
use crate::world::{World, consistency, quorum};

/// The next step towards members with the same data. It never costs the quorum.
pub(crate) fn next_step(w: &World, divergence: &Divergence) -> Advice {
    let Some(members) = w.members() else {
        return advise!("bring the quorum back first; {}", advice::see_others());
    };
    let mut odd = members.iter().filter(|member| divergence.names(member.id)).peekable();
    if odd.peek().is_none() {
        return choice(w);
    }
    let removable = odd
        .filter(|member| quorum::why_not_remove(member.id, members, &w.etcd.health, &w.etcd.links).is_none());
    let are_all_up = voters(members).all(|member| w.is_healthy(member.id));
    // A departing member removes itself, but only once most remaining units have the right data.
    match removable.min_by_key(|member| w.is_leaving(member)) {
        Some(member) if !w.is_leaving(member) => Remedy::ReplaceData(unit_of(w, member)).into(),
        Some(member) if are_all_up => Remedy::SeeStatus(unit_of(w, member)).into(),
        _ => about_missing(w),
    }
}

/// The operator chooses, unless a comparison of all voters may still find a majority. A member whose data is discarded
/// rejoins only once the raft leader's data is known to be right: see [`super::divergence::before_joining`].
pub(super) fn choice(w: &World) -> Advice {
    if voters(w.last_known()).count() <= 2 {
        return Remedy::ChooseData.into();
    }
    if voters(w.last_known()).any(|member| !w.is_healthy(member.id)) {
        return about_missing(w);
    }
    if consistency::has_unexplained_sign(w) {
        return Remedy::Checkup(w.unit.clone()).into();
    }
    advise!(
        "{}; each time, choose from the largest group with the same wrong data, or it may become the majority",
        Remedy::ChooseData
    )
}

/// How to bring back the voters that are down. A member that has missed writes ignores a compaction at the others'
/// revision, so the compaction goes through each member that may be the diverged one.
pub(super) fn about_missing(w: &World) -> Advice {
    let (running, missing): (Vec<&Member>, Vec<&Member>) =
        voters(w.last_known()).partition(|member| w.is_healthy(member.id));
    let checks = missing.into_iter().map(|member| {
        let unit = unit_of(w, member);
        let is_down = w.contact(&member.name).is_some_and(|contact| !contact.is_there());
        Advice::from(if is_down { Remedy::CheckMachine(unit) } else { Remedy::SeeStatus(unit) })
    });
    let bring_back = advise!("bring all members back first ({})", Advice::list(checks));
    let is_cleared = |member: &Member| w.etcd.divergence.as_ref().is_some_and(|it| it.clears(member.id));
    let suspects = running.into_iter().filter(|member| !is_cleared(member));
    let compactions = Advice::list(suspects.map(|member| Remedy::Compact(unit_of(w, member)).into()));
    if compactions.is_empty() {
        return bring_back;
    }
    advise!(
        "{}; a member that reports a data inconsistency will be able to start after you run: {}",
        bring_back,
        compactions
    )
}
