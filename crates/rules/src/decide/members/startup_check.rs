//! etcd's startup check stops a member whose hash differs from that of any running peer, whichever of them is wrong.
//! Invariants: a failure is remembered until a comparison clears it; and while there is a quorum, no advice gives it up.

use etcd_charm_ports::etcd::PortAnswer;
use etcd_charm_ports::juju::UnitName;

use crate::decide::{Next, advice};
use crate::reason::{HealthReason, Reason};
use crate::remedy::{Advice, Remedy, advise, joined};
use crate::step::{Step, StepKind};
use crate::world::consistency::StartupCheck;
use crate::world::naming::odd_units;
use crate::world::quorum::quorum;
use crate::world::{Service, World};

/// Records a failure that only the server's log shows so far.
pub(crate) fn remember(w: &World) -> Option<Next> {
    let own = w.host.member.identity?.member;
    if !w.host.suspects_divergence() || w.host.member.startup_check == Some(StartupCheck::Failed(own)) {
        return None;
    }
    Next::unless_failed(w, Step::NoteFailedCheck(own))
}

/// The status of a member that serves again, while no comparison has had a result.
pub(crate) fn status(w: &World) -> Option<Reason> {
    if !w.host.suspects_divergence() || w.etcd.divergence.is_some() {
        return None;
    }
    let why = w.attempts.failed(StepKind::CompareMembers).unwrap_or("the members have changed").to_owned();
    let remedy = match w.awaited_pause() {
        Some(unit) => advice::about_pause(w, unit),
        None => Remedy::Checkup(w.unit.clone()).into(),
    };
    Some(HealthReason::Unverified { why, remedy }.into())
}

/// The way back to a quorum, if the check keeps members from starting.
pub(crate) fn about_quorum(w: &World) -> Option<Advice> {
    let Sides { refused, running, absent } = Sides::observe(w);
    if refused.is_empty() || w.members().is_some() || w.etcd.contacts.known().is_none() {
        return None;
    }
    let voters = advice::voter_count(w, refused.len() + running.len() + absent.len());
    let diverged = w.etcd.divergence.as_ref().map(|it| odd_units(w, it)).unwrap_or_default();
    let mut obstacles = running.clone();
    obstacles.retain(|unit| diverged.contains(&unit.to_string()));
    if !obstacles.is_empty() {
        return advise_pause(obstacles);
    }
    if refused.len() >= quorum(voters) {
        return advise_pause(running);
    }
    let missing = absent.iter().map(|unit| match w.contact(&unit.member_name()) {
        Some(contact) if !contact.is_there() => {
            advise!("{unit} does not respond: {}", Remedy::StartMachine(unit.clone()))
        }
        _ => advice::about_living(w, unit),
    });
    let steps = Advice::list(missing.chain([Remedy::ChooseSurvivor.into()]));
    let mut departing = absent;
    departing.retain(|unit| may_fail_check_while_leaving(w, unit));
    departing.sort();
    let needed = quorum(voters) - refused.len();
    if departing.len() < needed {
        return Some(advise!("the members' data differs: {}", steps));
    }
    if running.is_empty() {
        return None;
    }
    // A pause restores the quorum only if the startup check is also what has stopped the departing members.
    let pause = Remedy::IfInconsistent { units: departing, needed, then: Remedy::ForcePause(running).into() };
    Some(advise!("the members' data differs: {}; otherwise {}", pause, steps))
}

/// A departing unit cannot publish a failed check. Its server is restarted again and again, and during each check its ports
/// accept connections without responding.
fn may_fail_check_while_leaving(w: &World, unit: &UnitName) -> bool {
    let contact = w.contact(&unit.member_name());
    let is_starting = contact.is_some_and(|it| [it.client, it.peer].contains(&PortAnswer::Mute));
    advice::has_stopped_to_leave(w, unit) || (is_starting && w.peers.leaving.contains(unit))
}

/// One command pauses all of them. If they were paused one at a time, the first one's status would advise resuming it.
fn advise_pause(units: Vec<UnitName>) -> Option<Advice> {
    let subject = match &units[..] {
        [] => return None,
        [unit] => format!("{unit} is"),
        several => format!("{} are", joined(several, " and ")),
    };
    Some(advise!(
        "members with different data cannot start while {subject} running: {}",
        Remedy::ForcePause(units)
    ))
}

/// The units with voters, including this one.
#[derive(Default)]
struct Sides {
    /// The check keeps their servers from starting.
    refused: Vec<UnitName>,
    running: Vec<UnitName>,
    /// Their servers are down for another reason, or out of reach.
    absent: Vec<UnitName>,
}

impl Sides {
    fn observe(w: &World) -> Sides {
        let mut sides = Sides::default();
        if w.host.fails_startup_check() {
            sides.refused.push(w.unit.clone());
        } else if w.host.server.service == Service::Running {
            sides.running.push(w.unit.clone());
        } else {
            sides.absent.push(w.unit.clone());
        }
        for unit in advice::units_with_voters(w) {
            let has_failed = advice::record_of(w, &unit).is_some_and(|record| record.fails_startup_check);
            match w.contact(&unit.member_name()).map(|contact| contact.peer) {
                // etcd serves its peer port only once it has passed the check.
                Some(PortAnswer::Open) => sides.running.push(unit),
                Some(answer) if has_failed && answer != PortAnswer::Silent => sides.refused.push(unit),
                _ => sides.absent.push(unit),
            }
        }
        // All units must print the same command.
        sides.running.sort();
        sides
    }
}
