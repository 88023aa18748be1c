//! What several rules tell an operator in the same words.

use std::collections::BTreeSet;

use etcd_charm_ports::etcd::{Member, PortAnswer, host_of};
use etcd_charm_ports::juju::UnitName;
use etcd_charm_ports::tls::seconds;
use time::OffsetDateTime;

use super::symptoms;
use crate::decide::advice;
use crate::options::{self, OptionError};
use crate::reason::{
    HealthReason, KnownPeers, MembershipReason, OptionReason, PauseReason, Reason, VersionReason,
};
use crate::remedy::{Advice, joined};
use crate::step::StepKind;
use crate::world::naming::name_and_address;
use crate::world::restart_safety::awaited_rejoin;
use crate::world::{Membership, World};

/// The first of these steps that this run has given up on. One that was refused only temporarily needs no
/// operator.
pub(crate) fn given_up(w: &World, named: &str, steps: &[StepKind]) -> Option<Reason> {
    let (step, why) = steps.iter().find_map(|step| Some((*step, w.attempts.failed(*step)?)))?;
    Some(match w.attempts.refused(step) {
        true => {
            with_joiner(w, VersionReason::Postponed { named: named.to_owned(), why: why.to_owned() }.into())
        }
        false => VersionReason::Failed { named: named.to_owned(), why: why.to_owned() }.into(),
    })
}

/// The status of a restart that `waits`, and what to do if a learner holds it up. The list of the sick has only voters.
pub(crate) fn with_joiner(w: &World, waits: Reason) -> Reason {
    let members = w.members().unwrap_or_default();
    let is_held_up = members.iter().any(|member| member.learner && !w.is_healthy(member.id))
        || awaited_rejoin(w).is_some();
    // A learner that has not started has no name, and its unit may not have published its address.
    let joiners = Vec::from_iter(w.units_without_voter().map(|unit| advice::about_obstacle(w, unit)));
    if !is_held_up || joiners.is_empty() {
        return waits;
    }
    let summary = waits.short().then("check the unit that is still joining");
    MembershipReason::OtherHasNotJoined { waits: waits.to_string(), remedy: Advice::list(joiners), summary }
        .into()
}

/// The status of an upgrade that `waits` for another unit's. That takes an operator while a member is paused.
pub(crate) fn awaited_turn(w: &World, waits: VersionReason) -> Reason {
    let Some(unit) = w.awaited_pause() else { return waits.into() };
    let remedy = advice::about_pause(w, unit);
    PauseReason::AwaitsResume { step: "Upgrading etcd".to_owned(), unit: unit.clone(), remedy }.into()
}

/// All invalid options, in one line.
pub(crate) fn wrong_options(errors: &[OptionError]) -> Reason {
    let summary = options::short_form(errors);
    OptionReason::Invalid { errors: joined(errors, "; "), summary }.into()
}

/// A server that was started without a quorum does not answer at all. Only the other units' databags and its
/// database show that it has peers.
pub(crate) fn mute_without_quorum(w: &World, says: &str) -> Option<Reason> {
    let stored = w.host.member.roster.known().map_or(0, |roster| roster.voters.len());
    match w.etcd.membership {
        Membership::Unconfirmed { .. } => {}
        Membership::NobodyToAsk if stored > 1 => {}
        Membership::NobodyToAsk | Membership::Confirmed(_) => return None,
    }
    let others = w.peers.units.values().filter(|peer| peer.record.member.is_some()).count();
    let known = KnownPeers(stored.max(others + 1));
    let says = with_closed_ports(w, says);
    let remedy = advice::about_quorum(w);
    let summary = symptoms::of_lost_quorum(w);
    paused_quorum(w).or(Some(HealthReason::SilentWithoutQuorum { known, says, remedy, summary }.into()))
}

/// The status without a quorum while a member is paused.
pub(crate) fn paused_quorum(w: &World) -> Option<Reason> {
    let unit = w.awaited_pause()?;
    Some(PauseReason::NoQuorum { unit: unit.clone(), remedy: advice::about_paused_quorum(w, unit) }.into())
}

/// This cause, and what the ports of other units' members answer. It stands in for a list of the sick.
pub(crate) fn with_closed_ports(w: &World, cause: &str) -> String {
    let mut text = cause.to_owned();
    for (unit, _) in w.peers.existing().filter(|(_, peer)| peer.record.was_member()) {
        let name = unit.member_name();
        if let Some(contact) = w.contact(&name).filter(|it| !it.are_both(PortAnswer::Open)) {
            text += &format!("; {unit} at {} ({contact})", host_of(&contact.target.client));
        }
    }
    text
}

/// Why this member is unhealthy, with what its ports answer unless both are open.
pub(crate) fn trouble(w: &World, member: &Member) -> Option<String> {
    let why = w.why_unhealthy(member.id)?;
    let contact = w.contact(&member.name).filter(|it| !it.are_both(PortAnswer::Open));
    Some(contact.map_or_else(|| why.to_owned(), |contact| format!("{why} ({contact})")))
}

/// Unhealthy voters of a confirmed cluster.
pub(crate) fn sick_members(w: &World) -> Option<Reason> {
    let members = w.members()?;
    let sick = list_of_sick(w, members);
    let known = KnownPeers(voters(members).count());
    if sick.is_empty() {
        return None;
    }
    let reason = match sick_without_unit(w, members) {
        None => {
            let all = Vec::from_iter(sick_voters(w, members).map(|(member, _)| member));
            let summary = symptoms::of_members(w, &all);
            HealthReason::Sick { known, sick, remedy: advice::about_members(w, &all), summary }
        }
        Some(member) => {
            HealthReason::SickWithoutUnit { known, sick, name: member.name.clone(), id: member.id }
        }
    };
    Some(reason.into())
}

/// The leader automatically removes only members whose unit is gone according to Juju's goal state.
fn sick_without_unit<'a>(w: &World, members: &'a [Member]) -> Option<&'a Member> {
    let is_seen = |member: &Member| {
        let mut names = w.peers.units.keys().chain(w.peers.departing.keys()).map(UnitName::member_name);
        names.any(|name| name == member.name) || member.name == w.member_name()
    };
    let mut sick = voters(members).filter(|member| w.why_unhealthy(member.id).is_some());
    sick.find(|member| !is_seen(member) && advice::may_be_lost(w, &member.name))
        .filter(|_| w.peers.expected.is_none())
}

/// `etcd/2 (10.0.0.3) unreachable, …`. Learners are still joining and not counted as unhealthy; departing
/// members are reported once everything else is healthy.
pub(crate) fn list_of_sick(w: &World, members: &[Member]) -> String {
    let told = sick_voters(w, members).map(|(member, why)| format!("{} {why}", name_and_address(w, member)));
    joined(BTreeSet::from_iter(told), ", ")
}

/// The unhealthy voters that are not paused, restarting or being removed, each with its trouble.
fn sick_voters<'a>(w: &'a World, members: &'a [Member]) -> impl Iterator<Item = (&'a Member, String)> {
    let stay = voters(members).filter(|member| !w.is_leaving(member) && !w.is_member_paused(member));
    let unplanned = stay.filter(|member| w.restarting_unit(member).is_none());
    unplanned.filter_map(|member| Some((member, trouble(w, member)?)))
}

pub(crate) fn voters(members: &[Member]) -> impl Iterator<Item = &Member> {
    members.iter().filter(|member| !member.learner)
}

/// A Unix time, to the minute.
pub(crate) fn utc(at_s: u64) -> String {
    let time = OffsetDateTime::from_unix_timestamp(seconds(at_s)).ok();
    time.map_or_else(String::new, |at| format!("{} {:02}:{:02} UTC", at.date(), at.hour(), at.minute()))
}
