//! A unit whose data was set back to an earlier state. Invariants: its server stops as soon as the databags
//! show that, whether or not the others can be reached; its data is set aside only if they have a quorum
//! without it. The unit then joins again like one whose data is lost.
//!
//! The databags show it by naming a later cluster or member, or a voter that a lone voter's database has
//! never heard of.

use super::healing;
use crate::decide::server::starting;
use crate::decide::{Next, advice};
use crate::reason::DataReason;
use crate::remedy::{Advice, Remedy, advise};
use crate::step::Step;
use crate::world::history::why_set_back;
use crate::world::{Data, SetAside, World};

/// Stops a server whose data was reverted. Whatever it acknowledged from now on would be set aside with it.
pub(crate) fn stop(w: &World) -> Option<Next> {
    why_set_back(w, &w.host).and_then(|_| starting::stop(w))
}

/// Stops a member whose data was reverted to an earlier state, and moves that data aside once the others can replace it.
pub(crate) fn move_data_aside(w: &World) -> Option<Next> {
    let sign = why_set_back(w, &w.host).or_else(|| is_of_earlier_member(w).then(|| EARLIER.to_owned()))?;
    if !w.host.server.service.is_stopped() {
        return Some(Next::Do(Step::StopService));
    }
    Some(match why_kept(w) {
        Some(why) => Next::done(DataReason::SetBack { sign, why }),
        None => Next::Do(Step::MoveDataAside { why: SetAside::SetBack, place: w.host.disk.place.clone() }),
    })
}

const EARLIER: &str = "it belongs to an earlier member of this unit";

/// A quorum lists the member that this unit has published instead of the one whose data is here.
fn is_of_earlier_member(w: &World) -> bool {
    let lists = |id| w.members().is_some_and(|members| members.iter().any(|member| member.id == id));
    let both = w.host.member.identity.map(|found| found.member).zip(w.own_record().member);
    let is_idle =
        w.host.disk.data == Data::Present && w.host.member.restore.is_none() && w.own_status().is_none();
    is_idle && both.is_some_and(|(found, published)| lists(published) && !lists(found))
}

fn why_kept(w: &World) -> Option<Advice> {
    if w.members().is_some() {
        return healing::why_not_give_up(w, healing::started_member(w)?);
    }
    if !w.peers.all().any(|peer| peer.may_be_member() && !peer.record.lacks_usable_data()) {
        return Some(advise!("no other unit has the data: {}", Remedy::Restore));
    }
    let waits = advise!("it will rejoin once the other members have a quorum: {}", advice::see_others());
    Some(advice::with_holders(w, waits))
}

#[cfg(test)]
mod tests;
