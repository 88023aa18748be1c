//! What the action `recover-quorum` decides: never without the operator's consent, never while a quorum could
//! still answer, and only on the survivor with the most recent data. [`super::recovering`] has what hooks do
//! about a recovery.
//!
//! - The best survivor is the one whose log ends last, by term and index. Every unit that sees no quorum
//!   publishes where its log ends, and does so again when it is asked (`log-inquiry`). A unit whose databag
//!   is unreadable, or whose log cannot be compared, is left out only if the operator says so.
//! - A member that a majority has found diverged is the survivor only if no other member with data is up.
//! - Units that do not answer at all may have a quorum on the other side of a broken network: if there are
//!   enough of them for that, the operator must name those that are lost.
//! - A recovery looks twice. It is refused while another unit reports a quorum, or while the units that are
//!   up and have a log are a majority, unless the operator gives them up. Once the member serves alone, still
//!   on loopback, the others are asked again; if one has come back, the previous data is put back.

use std::collections::BTreeSet;

use etcd_charm_ports::juju::UnitName;
use etcd_charm_ports::plural::counted;

use super::survey::Survey;
use super::{recovery_marks, restoring, revision};
use crate::decide::advice;
use crate::decide::advice::{network, wording};
use crate::decide::members::{etcd_users, healing, leaving};
use crate::decide::versions::outdated;
use crate::relations::recovery_mark::RecoveryMark;
use crate::remedy::{Advice, Remedy, advise, joined};
use crate::state::recovery::Premises;
use crate::world::{Data, Heard, World, history};

/// What the operator has agreed to.
#[derive(Debug, Clone, Default)]
pub struct Consent {
    /// To go ahead.
    pub is_confirmed: bool,
    /// To give up what only these units have.
    pub without: BTreeSet<UnitName>,
}

/// The recovery that may begin.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    /// Its mark.
    pub mark: RecoveryMark,
    /// What is recorded with it.
    pub premises: Premises,
}

/// Why there is nothing to recover here, whatever the other units answer.
pub fn why_not(world: &World) -> Option<Advice> {
    if let Some(why) = why_not_here(world) {
        return Some(advice::checked(world, why));
    }
    let refused = || etcd_users::why_refused(world).map(|refused| format!("nothing was changed: {refused}"));
    let why = outdated::why_data_stays(world).or_else(refused).or_else(|| {
        let members = counted(world.members()?.len(), "member", "members");
        Some(format!(
            "a quorum of the {members} is responding, so there is nothing to recover; run the health action"
        ))
    });
    why.map(Advice::from)
}

/// The first look: the recovery that may begin, or why none does.
pub fn plan(world: &World, heard: &Heard, consent: &Consent) -> Result<Plan, Advice> {
    let survey = Survey::of(world, heard);
    let not_agreed =
        || why_not_agreed(world, &survey, consent).map(|why| advise!("nothing was changed: {}", why));
    let not_lost = || why_not_lost(world, heard, &survey, &consent.without);
    if let Some(why) = why_not(world).or_else(not_lost).or_else(not_agreed) {
        return Err(advice::checked(world, why));
    }
    let revision = revision::first(world.now_s, revision::highest(world, heard));
    #[cfg(any(test, feature = "testing"))]
    crate::rig::check::actions::enforce_recovery(
        world,
        heard,
        (consent.is_confirmed, &consent.without),
        revision,
    );
    let gone = survey.gone.iter().map(UnitName::number).collect();
    Ok(Plan { mark: recovery_marks::next_mark(world), premises: Premises { revision, gone } })
}

/// The second look, while the member serves alone and out of everybody's reach: why its previous data has to
/// be put back. The operator agreed to a recovery beside what was heard `before`, and copying takes minutes.
pub fn why_not_open(world: &World, before: &Heard, now: &Heard) -> Option<String> {
    let has_moved = |unit: &UnitName| {
        let index = |heard: &Heard| heard.answer_of(unit).map(|status| status.raft_index);
        index(now) > index(before)
    };
    let is_back = |unit: &UnitName| now.there.contains(unit) && !before.there.contains(unit);
    let members = world.peers.visible().filter(|(_, peer)| peer.record.was_member() || peer.unread.is_some());
    if world.members().is_some() {
        return Some("the other members have a quorum again: run the health action".to_owned());
    }
    if let Some(unit) = members.map(|(unit, _)| unit).find(|unit| is_back(unit) || has_moved(unit)) {
        return Some(format!(
            "{unit} has come back in the meantime: if the cluster still has no quorum, run this action again"
        ));
    }
    #[cfg(any(test, feature = "testing"))]
    crate::rig::check::actions::enforce_opening(world, now);
    None
}

/// What the operator does once the quorum is recovered.
pub fn afterwards(world: &World) -> Advice {
    let removal = removal_of_lost(world).map(|command| advise!("remove the lost units ({}) and ", command));
    let next = advise!(
        "{}add new units as needed; units that come back will rejoin automatically",
        removal.unwrap_or_default()
    );
    advice::checked(world, next)
}

/// The command that removes the units that show no sign of life, if there are any. A recovery goes ahead only once the
/// operator has given up the paused ones.
fn removal_of_lost(world: &World) -> Option<Remedy> {
    let units = world.peers.visible().map(|(unit, _)| unit).filter(|unit| world.peers.may_exist(unit));
    let lost = units.filter(|unit| advice::is_silent(world, &unit.member_name()));
    let lost = Vec::from_iter(lost.map(UnitName::to_string));
    (!lost.is_empty()).then_some(Remedy::RemoveByForce(lost))
}

/// Why this unit cannot be the survivor, at least for now.
fn why_not_here(world: &World) -> Option<Advice> {
    let is_recovered = world.host.member.recovery.as_ref().is_some_and(|recovery| !recovery.is_half_done());
    if is_recovered && world.members().is_some() {
        let next = afterwards(world);
        return Some(advise!(
            "the interrupted recovery has finished, and this unit is serving again: {}",
            next
        ));
    }
    if let Some(why) = world.refusal_while_paused().or_else(|| world.host.why_half_done().map(Advice::from)) {
        return Some(why);
    }
    if let (Some(damage), None) = (healing::damage(world), world.members()) {
        return Some(advise!(
            "this unit's data directory is damaged, {damage}; {}",
            healing::without_quorum(world)
        ));
    }
    world.host.why_not_stop().or_else(|| why_not_this_data(world)).map(Advice::from)
}

fn why_not_this_data(world: &World) -> Option<String> {
    match &world.host.disk.data {
        Data::Empty => Some("this unit has no data to recover from; run the action on a unit that has data".to_owned()),
        Data::Partial(missing) => Some(format!(
            "this unit's data directory is damaged, {missing} is missing; run the action on another unit, or restore a snapshot"
        )),
        Data::Unreadable(why) => {
            Some(format!("this unit's data directory cannot be read: {why}; run the action on another unit"))
        }
        Data::Present if world.host.disk.place.log.is_some() => Some(format!(
            "etcd's data on this unit is in {}: stop etcd, move the write-ahead log to {}/member/wal, remove \
             wal-dir from etcd.conf.yml, and run the action again",
            world.host.disk.place, world.host.disk.place.data
        )),
        Data::Present if restoring::is_replaced(world) => Some(
            "this unit's data belongs to the cluster from before a restore; run the action on a unit of the restored cluster, or run restore on the leader again"
                .to_owned(),
        ),
        Data::Present if history::why_set_back(world, &world.host).is_some() => {
            let why = "this unit's data was reverted to an earlier state; run the action on another unit";
            Some(match removal_of_lost(world) {
                Some(command) => format!("{why}, or remove the units that are lost for good ({command})"),
                None => why.to_owned(),
            })
        }
        // In its last hooks a departing unit no longer sees the others, which go on without it.
        Data::Present if leaving::is_dispensable(world) => {
            Some("this unit's member has left the cluster; run the action on a unit that is not being removed".to_owned())
        }
        Data::Present if has_never_voted(world) => Some(
            "this unit was still joining and may have only part of the data; run the action on a unit that \
             had finished joining"
                .to_owned(),
        ),
        Data::Present => None,
    }
}

fn has_never_voted(world: &World) -> bool {
    let (record, member) = (world.own_record(), &world.host.member);
    // A unit that is joining again still has its earlier member in its databag.
    let is_rejoining = member.identity.zip(record.member).is_some_and(|(found, published)| {
        found.member != published
            && member.roster.known().is_some_and(|it| !it.voters.contains(&found.member))
    });
    world.own_status().map_or(!record.was_member() || is_rejoining, |status| status.learner)
}

/// Why the cluster may still work, or work again by itself.
fn why_not_lost(
    world: &World,
    heard: &Heard,
    survey: &Survey,
    without: &BTreeSet<UnitName>,
) -> Option<Advice> {
    let answering = heard.answers.values().flatten().filter(|status| !status.learner);
    // This unit's own member always counts: it is here.
    let (present, voters) = (answering.count() + 1, wording::voters(world.last_known()).count());
    if let Some(rivals) = recovery_marks::rivals(world) {
        return Some(advise!("nothing was changed: {}", rivals));
    }
    if let Some((unit, _)) = world.paused_peers().find(|(unit, _)| !without.contains(unit)) {
        let resume = advise!(
            "nothing was changed: {unit} is only paused; resume it first: {}",
            world.end_of_pause(unit)
        );
        if heard.there.contains(unit) {
            return Some(resume);
        }
        let give_up = Remedy::if_lost(unit, confirm(world, without, [unit]));
        return Some(advise!("{}; its machine is unreachable: {}", resume, give_up));
    }
    if let Some((unit, mark)) = recovery_marks::later_unit(world) {
        return Some(advise!(
            "nothing was changed: the quorum has already been recovered on {}: bring {unit} back, and this \
             unit will rejoin automatically; {}, then {}",
            mark.unit.to_string(),
            advice::about_holder(world, unit),
            Remedy::RunAgain
        ));
    }
    if present > voters / 2 && voters > 0 && !network::have_all_moved(world) {
        return Some(advise!(
            "{present} of {} are responding, which is a quorum: wait until they have elected a raft leader, \
             then run the health action",
            counted(voters, "member", "members")
        ));
    }
    // A second cluster would cost the first one its members, and with them everything written there since.
    if let Some(unit) = survey.with_quorum() {
        if advice::has_stopped_to_leave(world, unit) {
            return Some(advise!(
                "nothing was changed: {unit} reported a quorum before its etcd stopped, and is being removed: {}, then {}",
                advice::about_holder(world, unit),
                Remedy::RunAgain
            ));
        }
        return Some(advise!(
            "nothing was changed: {unit} reports a quorum, and this unit is only cut off from it: check the \
             network between them; {}, then {}",
            advice::about_obstacle(world, unit),
            Remedy::RunAgain
        ));
    }
    let is_busy =
        |unit: &UnitName| *unit != world.unit && world.peers.may_exist(unit) && !without.contains(unit);
    let unit = restoring::fences(world).into_iter().find(is_busy)?;
    let give_up = Remedy::if_lost(&unit, confirm(world, without, [&unit]));
    Some(advise!(
        "nothing was changed: a restore is in progress on {unit}: wait until it has finished; {}",
        give_up
    ))
}

/// Why the recovery would, or could, lose data that the operator has not given up.
fn why_not_agreed(world: &World, survey: &Survey, consent: &Consent) -> Option<Advice> {
    let Consent { is_confirmed, without } = consent;
    let voters = advice::voter_count(world, survey.logs.len());
    let is_diverged = world.host.member.identity.is_some_and(|own| world.is_diverged(own.member));
    let healthy = survey.up(without).into_iter().find(|unit| **unit != world.unit);
    if is_diverged && let Some(healthy) = healthy {
        return Some(advise!(
            "this unit's data differs from the majority's; {} instead; {}",
            Remedy::RecoverThere(healthy.clone()),
            give_up(world, without, [healthy].into())
        ));
    }
    if let Some((unit, why)) = survey.unknown(without).next() {
        let told = format!("the write-ahead log of {unit} cannot be compared: {why}");
        if *unit == world.unit {
            return Some(format!("{told}; run the action on another unit, or restore a snapshot").into());
        }
        let mut ask = Advice::from(Remedy::RecoverThere(unit.clone()));
        // A unit without a databag has no known address, so no status reports that its machine is off.
        if advice::record_of(world, unit).is_none() {
            ask = advise!("{}, and {}", Remedy::StartMachine(unit.clone()), ask);
        }
        return Some(advise!(
            "{told}; {} without confirm, so that it reports where its log ends, then run the action on this \
             unit again; {}",
            ask,
            give_up(world, without, [unit].into())
        ));
    }
    if let Some(best) = survey.best(without).filter(|best| **best != world.unit) {
        return Some(advise!(
            "{best} has at least as much data as this unit; {} instead; {}",
            Remedy::RecoverThere(best.clone()),
            give_up(world, without, [best].into())
        ));
    }
    let mut up = survey.up(without);
    // A removed member has no vote. Its log was still compared, because it may have acknowledged the last writes.
    up.retain(|unit| !advice::is_removed(world, unit));
    // Members from before a recovery are kept down, so they never form a quorum.
    if up.len() > voters / 2 && up.len() > 1 && !recovery_marks::predates_recovery(world) {
        let all = joined(&up, " and ");
        up.remove(&world.unit);
        if network::have_all_moved(world) {
            // The command skips the comparison of the logs, so it is printed only once that is up to date.
            return why_outdated(world, survey, without).or(Some(advise!(
                "all machines have new addresses, so the members cannot form a quorum; this unit has the latest \
                 data, and the others will rejoin with a copy of it; {}",
                give_up(world, without, up)
            )));
        }
        return Some(advise!(
            "{all} are up and have their data, so they will form a quorum once etcd has started on them: \
             wait for that, or check their statuses; only if etcd cannot start on the other units: {}",
            give_up(world, without, up)
        ));
    }
    let unusable = survey.unusable(without);
    if !unusable.is_empty() {
        let named = joined(&unusable, " and ");
        return Some(advise!(
            "the data of {named} is damaged, diverged or lost; {}",
            give_up(world, without, unusable)
        ));
    }
    let silent = survey.possible_quorum(voters, without);
    if !silent.is_empty() {
        let named = joined(&silent, " and ");
        let units = silent.iter().map(ToString::to_string).collect();
        let then = advise!("along with any data that only they have, {}", confirm(world, without, silent));
        return Some(advise!(
            "{named} are unreachable, but may have a quorum without this unit: check their machines and the \
             network; {}",
            Remedy::IfLost { units, they_are: "they are".to_owned(), then }
        ));
    }
    if !is_confirmed {
        return Some(advise!(
            "data that only the lost members have will be gone for good; to rebuild the cluster from {}, {}",
            world.member_name(),
            confirm(world, without, [])
        ));
    }
    why_outdated(world, survey, without)
}

fn why_outdated(world: &World, survey: &Survey, without: &BTreeSet<UnitName>) -> Option<Advice> {
    survey.outdated(without).map(|unit| {
        advise!(
            "etcd on {unit} is not responding, and its write-ahead log may have grown since the unit last \
             reported it: the unit has been asked for a new report; {} in a minute; {}",
            Remedy::RunAgain,
            give_up(world, without, [unit].into())
        )
    })
}

/// The confirmed action on this unit, giving up `more` units too.
fn confirm<'a>(
    world: &World,
    without: &'a BTreeSet<UnitName>,
    more: impl IntoIterator<Item = &'a UnitName>,
) -> Remedy {
    Remedy::ConfirmRecovery {
        unit: world.unit.clone(),
        without: without.iter().chain(more).cloned().collect(),
    }
}

/// The same, with its price.
fn give_up(world: &World, without: &BTreeSet<UnitName>, more: BTreeSet<&UnitName>) -> Remedy {
    Remedy::giving_up(more.clone(), confirm(world, without, more))
}

#[cfg(test)]
mod tests;
