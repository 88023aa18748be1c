//! Detaching storage. Invariants: the detaching hook fails while the storage is mounted, so that Juju retries
//! it before the device goes; a member that the quorum needs keeps its data until that has been moved.
//!
//! The member first moves its data to the machine's disk; it is simply stopped only if a confirmed quorum
//! does not need it. When the whole application is removed, units do not wait for each other indefinitely.

use etcd_charm_ports::paths::{self, DATA};

use super::data::{aside, is_set_up, move_to};
use crate::decide::advice::wording;
use crate::decide::data::ownership;
use crate::decide::server::starting;
use crate::decide::{Next, Waiting};
use crate::event::{Event, LeavingHook};
use crate::reason::{AGAIN, DataReason, Reason};
use crate::step::{Step, StepKind};
use crate::world::{Data, Inside, Mounted, OwnServer, Reading, Service, SetAside, World, quorum};

/// If a server has been silent for this many seconds, it is not waited for, provided the others do not need
/// it.
const MUTE_S: u64 = 50;

/// The hook must fail: the storage being detached is still in use. What another unit on this machine has
/// mounted is not that storage.
pub(crate) fn is_in_use(w: &World) -> bool {
    let is_asked_for = matches!(w.event, Event::Detaching(_) | Event::Leaving(LeavingHook::Detaching));
    is_asked_for && keeps(w) && ownership::foreign(w).is_none()
}

/// Storage that this charm has mounted; anything that others mount there is theirs.
pub(crate) fn keeps(w: &World) -> bool {
    w.host.disk.volume.mounted.is_some() && w.host.disk.volume.unit.is_some()
}

/// Juju detaches the storage from a unit that stays: its member continues where its data was before.
pub(super) fn give_back(w: &World) -> Option<Next> {
    let Some(mounted) = &w.host.disk.volume.mounted else { return give_up_rules(w) };
    if w.host.disk.place.is_on_storage() {
        return take_along(w, mounted).or_else(|| starting::stop(w)).or_else(|| give_up_rules(w));
    }
    if let Reading::Known(Inside { data: Data::Present, owner: Some(owner) }) = &mounted.inside
        && ownership::is_mine_on_storage(w, owner)
        && w.host.disk.data == Data::Present
    {
        // Two copies of one member must never run, and this is no longer the current one.
        return Some(aside(SetAside::ElsewhereNow, paths::STORAGE_DATA));
    }
    give_up_rules(w)
}

/// The data of this unit's own member; another member's data is left alone.
fn take_along(w: &World, mounted: &Mounted) -> Option<Next> {
    let has_run = w.host.server.config.is_some();
    let is_own = match &mounted.inside {
        Reading::Known(Inside { data: Data::Empty, .. }) => false,
        Reading::Known(Inside { owner: Some(owner), .. }) => {
            has_run && ownership::is_mine_on_storage(w, owner)
        }
        Reading::Known(Inside { owner: None, .. }) | Reading::Unknown(_) => has_run,
    };
    if is_own { move_home(w).or_else(|| keep(w)) } else { None }
}

/// A serving member moves its data to the machine's own disk.
fn move_home(w: &World) -> Option<Next> {
    // This unit's own restored data serves by now, and moves even though no other unit knows of it yet: Juju stores
    // nothing of a hook that fails. An earlier owner's unfinished work is left as it is.
    let is_half_done = w.had_another_owner() && w.host.half_done().is_some();
    if w.attempts.failed(StepKind::MoveData).is_some() || is_half_done {
        return None;
    }
    match (&w.etcd.own_server, &w.host.server.service) {
        (OwnServer::Answering(own), _) if own.learner => None,
        (OwnServer::Answering(_), _) if w.host.disk.root_data != Data::Empty => {
            Some(aside(SetAside::ElsewhereNow, DATA))
        }
        (OwnServer::Answering(_), _) => Some(move_to(w, DATA).unwrap_or_else(|| match &w.options {
            Err(errors) => Next::Done(wording::wrong_options(errors)),
            Ok(_) => no_quorum(),
        })),
        (OwnServer::Silent(says), Service::Running) if w.attempts.run_age_s < MUTE_S => {
            Some(Next::Wait(Waiting::Start(says.clone())))
        }
        // A move that was killed has stopped the server. That of a removed member must not be started again.
        (OwnServer::Down, Service::Stopped)
            if w.host.disk.data == Data::Present
                && !w.is_unlisted()
                && w.attempts.failed(StepKind::StartService).is_none() =>
        {
            Some(Next::Do(Step::StartService))
        }
        _ => None,
    }
}

/// If the data cannot be moved, it stays as long as the cluster needs it; otherwise it goes with its storage.
fn keep(w: &World) -> Option<Next> {
    let kept = |why: &str| Next::Done(cannot_go(&format!("{why}; {AGAIN}")));
    let tried = [StepKind::MoveData, StepKind::StartService]
        .into_iter()
        .find_map(|step| Some((step, w.attempts.failed(step)?)));
    if let Some((step, refusal)) = tried
        && w.attempts.refused(step)
    {
        // Another member is restarting, or is not healthy yet.
        return Some(kept(refusal));
    }
    let Some(members) = w.members() else { return Some(no_quorum()) };
    let why = quorum::why_not_stop(w.own_entry(members)?.id, members, &w.etcd.health, &w.etcd.links)?;
    Some(kept(&tried.map_or(why.clone(), |(_, error)| format!("{error}; {why}"))))
}

fn no_quorum() -> Next {
    Next::Wait(Waiting::Quorum(cannot_go(
        "there is no quorum to confirm that the cluster can do without this member: bring the other members \
         back",
    )))
}

fn cannot_go(why: &str) -> Reason {
    DataReason::NotMovedOffStorage { why: why.to_owned() }.into()
}

/// What an operator does about storage that cannot be unmounted.
pub(super) fn still_in_use(error: &str) -> Reason {
    DataReason::StillInUse { error: error.to_owned() }.into()
}

fn give_up_rules(w: &World) -> Option<Next> {
    if let Some(error) = w.attempts.failed(StepKind::UnmountStorage) {
        return Some(Next::Done(still_in_use(error)));
    }
    if is_set_up(w) {
        return Some(Next::Do(Step::UnmountStorage));
    }
    let stranded = w.host.disk.place.is_on_storage() && w.host.server.config.is_some();
    let why = w.attempts.failed(StepKind::MoveData).map(|error| format!(" ({error})")).unwrap_or_default();
    stranded.then(|| Next::done(DataReason::Detached { why, unit: w.unit.clone() }))
}

#[cfg(test)]
mod tests;
