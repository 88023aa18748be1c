//! What an operator is told to do about members that do not answer. Invariant: a command that gives up a member is
//! named only once its ports were tried, and it shows no sign of life. `rig/check/advice.rs` has the conditions of
//! every destructive command.
//!
//! Even a refused connection counts as a sign of life. The one exception to the invariant is a member that serves the
//! other cluster after the units have split into separate clusters.
//!
//! `network` explains a lost quorum among running members, `symptoms` has the short forms for unhealthy members, and
//! `wording` has the texts that several rules share.

pub(crate) mod network;
pub(crate) mod symptoms;
pub(crate) mod wording;

use etcd_charm_ports::etcd::{Member, PortAnswer};
use etcd_charm_ports::juju::UnitName;

use self::symptoms::Symptom;
use self::wording::voters;
use super::disasters::survey::may_have_data;
use super::members::{healing, startup_check};
use crate::reason::{HealthReason, Reason};
use crate::relations::cluster::UnitRecord;
use crate::remedy::{Advice, Remedy, advise, joined};
use crate::world::contact::{ConnectionFault, Contact};
use crate::world::naming::{name_and_address, unit_of};
use crate::world::quorum::quorum;
use crate::world::{Data, World};

/// Whether the unit or member with this member name was tried, shows no sign of life, and is not paused.
pub(super) fn may_be_lost(w: &World, name: &str) -> bool {
    is_silent(w, name) && !is_paused(w, name)
}

/// The same, even if it is paused. Its machine is then expected to be down, so resuming it is named first.
pub(super) fn is_silent(w: &World, name: &str) -> bool {
    let confirmed = || voters(w.members().unwrap_or_default());
    let answering = confirmed().filter(|member| answers(w, &member.name)).count();
    // If those that answer are too few for the quorum that exists, any of the others may be part of it.
    let may_vote = confirmed().any(|member| member.name == name) && answering < quorum(confirmed().count());
    w.etcd.contacts.known().is_some() && !answers(w, name) && !may_vote
}

fn is_paused(w: &World, name: &str) -> bool {
    w.paused_peers().any(|(unit, _)| unit.member_name() == name)
}

/// Whether this unit hears from it, directly or through raft, or another member is connected to it.
fn answers(w: &World, name: &str) -> bool {
    let raft_leader = w.members().and(w.own_status()).and_then(|own| own.raft_leader);
    let is_heard = |member: &Member| {
        w.is_healthy(member.id) || Some(member.id) == raft_leader || w.etcd.links.is_connected(member.id)
    };
    name == w.member_name()
        || w.contact(name).is_some_and(Contact::is_there)
        || w.last_known().iter().any(|member| member.name == name && is_heard(member))
}

/// The operator is removing this unit, and its server has stopped. It may never start again, and a departing unit cannot
/// publish that.
pub(super) fn has_stopped_to_leave(w: &World, unit: &UnitName) -> bool {
    let is_stopped = w.contact(&unit.member_name()).is_some_and(|it| it.are_both(PortAnswer::Refused));
    is_stopped && w.peers.leaving.contains(unit) && !is_paused(w, &unit.member_name())
}

/// What to do about a unit that stands in the way, or whose removal does not end.
pub(super) fn about_obstacle(w: &World, unit: &UnitName) -> Advice {
    // A unit whose address is unknown was not tried.
    let is_known = record_of(w, unit).is_some() || w.contact(&unit.member_name()).is_some();
    if is_known && may_be_lost(w, &unit.member_name()) {
        return Remedy::if_lost(unit, Remedy::remove_by_force(unit)).into();
    }
    about_living(w, unit)
}

/// What to do about a unit that may have the last copy of the data. One that is being removed cannot publish that its
/// data is of no use.
pub(super) fn about_holder(w: &World, unit: &UnitName) -> Advice {
    if !has_stopped_to_leave(w, unit) {
        return about_obstacle(w, unit);
    }
    advise!(
        "{}; {}",
        Remedy::SeeStatus(unit.to_string()),
        Remedy::giving_up([unit], Remedy::remove_by_force(unit))
    )
}

/// What to do about a paused unit that holds something up.
pub(super) fn about_pause(w: &World, unit: &UnitName) -> Advice {
    if !is_silent(w, &unit.member_name()) {
        return w.end_of_pause(unit).into();
    }
    advise!("{}; {}", wake(w, unit), Remedy::if_lost(unit, Remedy::remove_by_force(unit)))
}

fn wake(w: &World, unit: &UnitName) -> Advice {
    advise!("{}, then {}", Remedy::StartMachine(unit.clone()), w.end_of_pause(unit))
}

/// An action's words, which the checker sees in tests.
#[cfg_attr(
    not(any(test, feature = "testing")),
    expect(unused_variables, reason = "only the checker needs the world")
)]
pub(super) fn checked(w: &World, words: Advice) -> Advice {
    #[cfg(any(test, feature = "testing"))]
    crate::rig::check::advice::enforce(w, &words);
    words
}

/// What to do about these unhealthy members of a cluster that has its quorum.
pub(super) fn about_members(w: &World, members: &[&Member]) -> Advice {
    let (lost, alive): (Vec<&Member>, Vec<&Member>) = members.iter().partition(|it| may_be_lost(w, &it.name));
    let mut all = Vec::from_iter(alive.iter().map(|member| about_living_member(w, member)));
    if !lost.is_empty() {
        let units = Vec::from_iter(lost.iter().map(|member| unit_of(w, member)));
        let then = advise!("run {}", Remedy::RemoveByForce(units.clone()));
        all.push(advise!(
            "check that machine; {}",
            Remedy::IfLost { units, they_are: "it is".to_owned(), then }
        ));
    }
    Advice::list(all)
}

fn about_living_member(w: &World, member: &Member) -> Advice {
    let unit = unit_of(w, member);
    if Symptom::of(w, &member.name) == Some(Symptom::Lagging) {
        return Remedy::CheckSpeed(unit).into();
    }
    what_to_check(w, &member.name, &unit)
}

/// What to do without a quorum.
pub(super) fn about_quorum(w: &World) -> Advice {
    if let Some(advice) = startup_check::about_quorum(w) {
        return advice;
    }
    match w.awaited_pause() {
        Some(unit) => advise!("{unit} is paused: {}", about_paused_quorum(w, unit)),
        None => about_voters(w),
    }
}

/// The same while this unit is paused: resuming it loses nothing, so that comes before any recovery.
pub(super) fn about_paused_quorum(w: &World, unit: &UnitName) -> Advice {
    if is_silent(w, &unit.member_name()) {
        advise!("{}; {}", wake(w, unit), about_voters(w))
    } else {
        wake(w, unit)
    }
}

/// The units with voters, including this one, by what they can do for a quorum.
#[derive(Default)]
struct Voters {
    /// They show a sign of life, and have their data.
    sound: Vec<UnitName>,
    /// Their data is lost, set back or damaged.
    unusable: Vec<UnitName>,
    /// Their machines do not answer.
    silent: Vec<UnitName>,
    /// They are being removed, and their servers have stopped.
    leaving: Vec<UnitName>,
}

impl Voters {
    fn of(w: &World) -> Voters {
        let mut voters = Voters::default();
        if w.host.disk.data != Data::Empty && healing::damage(w).is_none() {
            voters.sound.push(w.unit.clone());
        } else {
            voters.unusable.push(w.unit.clone());
        }
        for unit in units_with_voters(w) {
            if has_stopped_to_leave(w, &unit) {
                voters.leaving.push(unit);
            } else if record_of(w, &unit).is_some_and(UnitRecord::lacks_usable_data) {
                voters.unusable.push(unit);
            } else if is_silent(w, &unit.member_name()) {
                voters.silent.push(unit);
            } else {
                voters.sound.push(unit);
            }
        }
        voters.unusable.sort();
        voters
    }
}

pub(super) fn record_of<'a>(w: &'a World, unit: &UnitName) -> Option<&'a UnitRecord> {
    w.peers.visible().find(|(other, _)| *other == unit).map(|(_, peer)| &peer.record)
}

/// A recovery is named only if the members that may serve again are too few for a quorum, and a restore only if there
/// are none.
pub(super) fn about_voters(w: &World) -> Advice {
    if w.etcd.contacts.known().is_none() {
        return see_others().into();
    }
    let voters = Voters::of(w);
    let mut holders = voters.sound.iter().chain(&voters.silent);
    if let Some(unit) = holders.find(|unit| record_of(w, unit).is_some_and(|record| record.sees_quorum)) {
        return advise!("{unit} reports a quorum: {}", about_other_side(w, unit));
    }
    let others = Vec::from_iter(voters.sound.iter().filter(|unit| **unit != w.unit));
    if voters.sound.len() >= quorum(voter_count(w, units_with_voters(w).len() + 1)) {
        return about_sound_majority(w, &others);
    }
    // Neither action runs beside a member that is only paused.
    if let Some(unit) = others.iter().find(|unit| is_paused(w, &unit.member_name())) {
        return about_living(w, unit);
    }
    match voters.sound.first() {
        Some(survivor) => about_recovery(survivor, &voters),
        None => about_restore(w, &voters),
    }
}

/// Enough members are alive and have their data, so something else keeps them from forming a quorum.
fn about_sound_majority(w: &World, others: &[&UnitName]) -> Advice {
    if others.is_empty() {
        // This member may have been removed, and be cut off from the only one that remains.
        let remaining = units_with_voters(w).into_iter().map(|unit| about_living(w, &unit));
        return Advice::list(remaining.chain([see_log(w).into()]));
    }
    if network::have_all_moved(w) {
        return network::about_new_addresses(w);
    }
    let running = network::is_majority_running(w).then(|| network::about_running_majority(w));
    Advice::list(running.into_iter().chain(others.iter().map(|unit| about_living(w, unit))))
}

/// This unit is most likely just cut off. But a lost unit cannot withdraw its report of a quorum.
fn about_other_side(w: &World, unit: &UnitName) -> Advice {
    if w.peers.leaving.contains(unit) || !may_be_lost(w, &unit.member_name()) {
        return about_obstacle(w, unit);
    }
    advise!("{}; {}", about_living(w, unit), Remedy::if_lost(unit, Remedy::Remove(unit.clone())))
}

fn about_recovery(survivor: &UnitName, voters: &Voters) -> Advice {
    let recover =
        if voters.unusable.is_empty() { Remedy::RecoverOnBest } else { Remedy::Recover(survivor.clone()) };
    if voters.silent.is_empty() && !voters.unusable.is_empty() {
        return advise!("the data of {} is damaged or lost: {}", joined(&voters.unusable, " and "), recover);
    }
    if let (None, Some(unit)) = (voters.silent.first(), voters.leaving.first()) {
        let see = Remedy::SeeStatus(unit.to_string());
        let stopped = advise!("{unit} is being removed, and its etcd has stopped: {}", see);
        if voters.sound.len() == 1 {
            return advise!("{}; if it cannot start, {}", stopped, recover);
        }
        // One of the survivors may have diverged, and then the length of their logs must not decide between them.
        let choose = Remedy::IfInconsistent {
            units: voters.leaving.clone(),
            needed: 1,
            then: advise!("and {}", Remedy::ChooseSurvivor),
        };
        return advise!("{}; {}; if {unit} cannot start for another reason, {}", stopped, choose, recover);
    }
    let units = voters.silent.iter().map(UnitName::to_string).collect();
    let if_lost = Remedy::IfLost { units, they_are: "machines are".to_owned(), then: recover.into() };
    if voters.silent.is_empty() {
        return if_lost.into();
    }
    advise!("check the unreachable machines and the network; {}", if_lost)
}

fn about_restore(w: &World, voters: &Voters) -> Advice {
    match voters.silent.iter().chain(&voters.leaving).next() {
        Some(unit) => advise!("{unit} may still have the data: {}", about_holder(w, unit)),
        None => advise!("no unit has usable data: {}", restore()),
    }
}

/// These words of a unit whose own server can do nothing for a quorum, and what to do about each unit that can.
pub(super) fn with_holders(w: &World, words: impl Into<Advice>) -> Advice {
    if w.members().is_some() || w.etcd.contacts.known().is_none() {
        return words.into();
    }
    let holders = units_with_voters(w).into_iter().map(|unit| about_holder(w, &unit));
    Advice::list([words.into()].into_iter().chain(holders))
}

/// The last resort.
pub(super) fn restore() -> Advice {
    advise!("{}, with revision=latest or an attached snapshot", Remedy::Restore)
}

/// For a unit that can only wait for the others.
pub(super) fn see_others() -> Remedy {
    Remedy::SeeStatus("the other units".to_owned())
}

/// How many members vote, given the `units` that may have one. If this unit's server does not answer, its database may
/// lack promotions, and Juju the units that were removed.
pub(super) fn voter_count(w: &World, units: usize) -> usize {
    match voters(w.last_known()).count() {
        0 => w.host.member.roster.known().map_or(0, |roster| roster.voters.len()).max(units),
        remembered => remembered,
    }
}

/// The other units that have a voter. The server's list goes before the databags, which a departing unit cannot read.
pub(super) fn units_with_voters(w: &World) -> Vec<UnitName> {
    if w.last_known().is_empty() {
        let published = w.peers.visible().filter(|(unit, peer)| may_have_data(w, unit, peer));
        // Juju was asked when the hook began, and a unit may have left since.
        let remaining = published.filter(|(unit, _)| !is_removed(w, unit));
        return remaining.map(|(unit, _)| unit.clone()).collect();
    }
    let units = voters(w.last_known()).filter_map(|member| unit_of(w, member).parse().ok());
    units.filter(|unit| *unit != w.unit && w.peers.may_exist(unit)).collect()
}

/// This unit's database has recorded the removal of the member that the other unit still publishes.
pub(super) fn is_removed(w: &World, unit: &UnitName) -> bool {
    let member = record_of(w, unit).and_then(|record| record.member);
    w.host.member.roster.known().zip(member).is_some_and(|(roster, id)| roster.removed.contains(&id))
}

/// The harmless next step for a unit that may be alive.
pub(super) fn about_living(w: &World, unit: &UnitName) -> Advice {
    what_to_check(w, &unit.member_name(), &unit.to_string())
}

/// The same by member name, since a member may have no unit.
fn what_to_check(w: &World, name: &str, unit: &str) -> Advice {
    if name == w.member_name() {
        return see_log(w).into();
    }
    if let Some((unit, _)) = w.paused_peers().find(|(unit, _)| unit.member_name() == name) {
        return advise!("{unit} is paused: {}", about_pause(w, unit));
    }
    let see_status = Advice::from(Remedy::SeeStatus(unit.to_owned()));
    let Some(contact) = w.contact(name) else { return see_status };
    match contact.fault() {
        None => see_status,
        Some(ConnectionFault::Tls) if contact.hangs_up_on_peers() => Remedy::AddSourceAddresses.into(),
        Some(ConnectionFault::Tls) => advise!("if this lasts, {}", Remedy::CheckCertificates),
        Some(ConnectionFault::Refused) => {
            advise!("{}, and if its etcd runs, {}", see_status, Remedy::CheckFirewall(unit.to_owned()))
        }
        Some(ConnectionFault::Silent) => Remedy::OpenPorts(contact.ports().into()).into(),
        Some(ConnectionFault::PortClosed(port)) => Remedy::OpenPorts(vec![port]).into(),
    }
}

/// For a server whose own log says what it lacks.
pub(super) fn see_log(w: &World) -> Remedy {
    Remedy::SeeLog { unit: w.unit.clone(), service: w.host.service_name() }
}

/// A member whose peer port is out of reach although its client port serves, if that keeps it or this unit's member
/// from taking part. Nothing else would name it: the list of the sick has only voters that fail their health check.
pub(super) fn closed_peer_port(w: &World) -> Option<Reason> {
    let members = w.members()?;
    let own = w.own_entry(members)?;
    let is_left_out = own.learner || !w.is_healthy(own.id);
    let mut suspects = members.iter().filter(|it| it.learner || (is_left_out && w.is_healthy(it.id)));
    suspects.find_map(|member| {
        let contact = w.contact(&member.name).filter(|it| it.client == PortAnswer::Open)?;
        if matches!(contact.peer, PortAnswer::Open | PortAnswer::Mute) {
            return None;
        }
        let remedy = what_to_check(w, &member.name, &unit_of(w, member));
        let (who, ports) = (name_and_address(w, member), contact.to_string());
        if contact.hangs_up_on_peers() {
            return Some(HealthReason::PeerPortHangsUp { who, ports, remedy }.into());
        }
        Some(HealthReason::PeerPortClosed { who, ports, remedy }.into())
    })
}

#[cfg(test)]
mod tests;
