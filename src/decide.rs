//! The heart of the charm: decides what to do next in a given [`World`]. Pure: no I/O, no clock, no
//! randomness.
//!
//! Read it as a runbook. The rules are tried in order, and the first one with an answer decides. After every
//! step the world is observed again, so no rule needs to know what another has done.

mod access;
mod addresses;
mod attached_snap;
mod ca_rotation;
mod certificates;
mod client_certificates;
mod downgrade;
mod generation;
mod goal;
mod healing;
mod housekeeping;
mod inherited;
mod install;
pub mod internal_authority;
mod kept;
mod leaving;
mod loss;
mod membership;
mod monitoring;
mod nagios_checks;
mod outcome;
mod own_request;
mod ownership;
mod ports;
mod preparing;
pub mod publication;
mod recovering;
pub mod recovery_plan;
mod related_authority;
mod release;
pub mod restore_plan;
mod restoring;
mod revision;
mod service;
mod set_back;
mod snapd;
mod starting;
mod status;
mod storage;
pub mod survey;
mod upgrade;
mod upgrade_window;
mod version_skew;
mod wording;

#[cfg(test)]
mod check;
#[cfg(test)]
mod properties;
#[cfg(test)]
mod scenes;
#[cfg(test)]
mod sequences;
#[cfg(test)]
mod tests;
#[cfg(test)]
pub(crate) mod worlds;

pub use access::why_refused;
pub use client_certificates::{forgets_authority, to_share};
pub use downgrade::{is_prepared as is_prepared_for_downgrade, may_go_back, target as downgrade_target};
pub use leaving::nobody_stays;
pub use monitoring::has_open_requests;
pub use outcome::{Next, Waiting};
pub use ownership::{claim_of, foreign};
pub use ports::{peer_url, port_change_pending};
pub use preparing::{goal as prepares_for, why_not_yet};
pub use status::{alarm_first, certificates_need_a_look, filling, has_no_alarms};
pub use upgrade::why_no_rollout;
pub use version_skew::needs_preparation;

use crate::event::{Event, LeavingHook};
use crate::paths::STORAGE;
use crate::reason::Reason;
use crate::world::World;

/// Why the hook must fail, given the status of its run: Juju would otherwise take away something that is
/// still needed.
pub fn why_hook_fails(w: &World, why: &Reason) -> Option<String> {
    // Juju discards what a failed hook has published, and `stop` is still to come.
    let must_publish =
        w.event == Event::Leaving(LeavingHook::PeerDeparted) && publication::owes_its_member(w);
    let (what, anyway) = if storage::is_in_use(w) {
        (format!("detach the storage at {STORAGE}"), "detach it")
    } else if leaving::must_stay(w) && !must_publish {
        ("leave".to_owned(), "remove the unit")
    } else {
        return None;
    };
    let unit = &w.unit;
    Some(format!(
        "cannot {what} yet: {why}; Juju will retry; to {anyway} anyway: juju resolved --no-retry {unit}"
    ))
}

/// When this unit has to decide again although nothing has changed (Unix time, in seconds).
pub fn look_again_s(w: &World) -> Option<u64> {
    let certificates = client_certificates::look_again_s(w);
    certificates.into_iter().chain(upgrade_window::look_again_s(w)).min()
}

/// Whether the rules need to know what the old store has left in this member's files.
pub fn needs_old_records(w: &World) -> bool {
    preparing::goal(w).is_some()
}

/// The runbook.
pub fn next(world: &World) -> Next {
    let next = decided(world);
    #[cfg(test)]
    check::enforce(world, &next);
    next
}

/// An interrupted recovery or restore.
fn half_done(world: &World) -> Option<Next> {
    if world.had_another_owner() {
        return None;
    }
    recovering::next(world).or_else(|| restoring::next(world))
}

fn decided(world: &World) -> Next {
    if let Some(next) = ownership::next(world)
        .or_else(|| inherited::kicker(world))
        .or_else(|| set_back::stop(world))
        .or_else(|| nagios_checks::next(world))
    {
        return next;
    }
    if world.event.is_leaving() {
        return upgrade::before_leaving(world)
            .or_else(|| restoring::before_leaving(world))
            .unwrap_or_else(|| leaving::next(world));
    }
    // An interrupted recovery or restore is finished before storage is detached, so that the storage leaves
    // with the right data.
    let is_detaching = matches!(world.event, Event::Detaching(_));
    membership::retire_members_without_unit(world)
        .or_else(|| upgrade::unfinished(world))
        .or_else(|| snapd::next(world))
        .or_else(|| install::next(world))
        .or_else(|| storage::why_place_is_unknown(world))
        .or_else(|| if is_detaching { half_done(world) } else { None })
        .or_else(|| storage::next(world))
        .or_else(|| half_done(world))
        .or_else(|| certificates::next(world))
        .or_else(|| release::replace_failed_release(world))
        .or_else(|| storage::data(world))
        .or_else(|| housekeeping::trust(world))
        .or_else(|| ownership::claim(world))
        .or_else(|| storage::why_not_start(world))
        .or_else(|| set_back::next(world))
        .or_else(|| service::mend(world))
        .or_else(|| access::next(world))
        .or_else(|| membership::next(world))
        .or_else(|| restoring::under_way(world).map(Next::Done))
        .or_else(|| release::next(world))
        .or_else(|| service::next(world))
        .or_else(|| preparing::next(world))
        .or_else(|| upgrade::next(world))
        .or_else(|| attached_snap::next(world))
        .or_else(|| storage::move_in(world))
        .or_else(|| storage::move_home(world))
        .or_else(|| housekeeping::next(world))
        .or_else(|| inherited::rest(world))
        .or_else(|| ownership::record(world))
        .or_else(|| kept::next(world))
        .unwrap_or_else(|| status::next(world))
}
