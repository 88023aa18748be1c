//! A cluster in which some member runs etcd 3.1 to 3.3, as the Python charm may have left it. Invariant: until all
//! members run 3.4, each keeps that charm's configuration and certificates, and nobody joins.
//!
//! Such a member is started if it is down, leaves with its unit, and follows `channel` or an attached snap like any
//! other. The Python charm's file suits every version up to 3.4, once it says whether v2 is served.

use etcd_charm_ports::etcd::{
    Channel, Minor, OLDEST_MANAGED, Track, Version, changed_settings, is_own_config,
};
use etcd_charm_ports::host::Installed;
use etcd_charm_ports::paths::DATA;

use super::{attached_snap, goal, install, upgrade, version_skew};
use crate::decide::Next;
use crate::decide::advice::wording::wrong_options;
use crate::reason::{Reason, VersionReason};
use crate::step::Step;
use crate::world::versions::most_outdated;
use crate::world::{Source, World};

/// Whether the server starts on the file that it has.
pub(crate) fn keeps_file(w: &World) -> bool {
    let is_inherited = w.host.config_text().is_some_and(|file| !is_own_config(file));
    is_inherited && w.is_outdated()
}

/// Before 3.4 etcd serves the v2 API unless its file says otherwise, and from then on only if the file says so. Early
/// revisions of the Python charm wrote neither. No upgrade comes before this step has succeeded.
pub(crate) fn spell_out_v2(w: &World) -> Option<Next> {
    w.host.valid_config()?;
    let file = w.host.config_text()?;
    let is_implied =
        w.installed_version()?.is_outdated() && !changed_settings("", file).contains_key("enable-v2");
    is_implied.then(|| Next::Do(Step::SpellOutV2(format!("{}\nenable-v2: true\n", file.trim_end()))))
}

/// Keeps a unit without data from starting a cluster or joining one. Nothing depends on its own etcd yet, so that may
/// be replaced by any other.
pub(crate) fn instead_of_a_new_member(w: &World) -> Option<Next> {
    if let Some((who, version)) = most_outdated(w) {
        return Some(Next::done(VersionReason::AwaitsOutdated { who, version }));
    }
    let version = w.installed_version().filter(Version::is_outdated)?;
    let how = if goal::is_for_releases(w) {
        "set bin-source to a later release".to_owned()
    } else if is_attached(w) {
        "attach a later snap, then run the install action".to_owned()
    } else {
        format!("set channel={}", Channel::stable(OLDEST_MANAGED))
    };
    let another = from_a_later_channel(w).or_else(|| install::another(w));
    Some(another.unwrap_or_else(|| Next::done(VersionReason::TooOldToBegin { version, how })))
}

fn from_a_later_channel(w: &World) -> Option<Next> {
    let source = w.host.software.source.as_ref().filter(|_| version_skew::runs_snap_from_store(w))?;
    let Source::Channel(Channel { track: Track::Minor(minor), .. }) = source else { return None };
    if *minor < OLDEST_MANAGED {
        return None;
    }
    Next::unless_failed(w, Step::InstallSnap(source.clone()))
}

/// The status of a member that serves: what holds its upgrade up, or the next step towards 3.4.
pub(crate) fn status(w: &World) -> Option<Reason> {
    let own = w.installed_version().filter(|_| w.is_outdated())?;
    if let Err(errors) = &w.options {
        return Some(wrong_options(errors));
    }
    if let Some(blocker) = attached_snap::snap_blocker(w).or_else(|| upgrade::upgrade_blocker(w)) {
        return Some(blocker);
    }
    let reason = match most_outdated(w) {
        Some((who, version)) if version.minor_version() < own.minor_version() => {
            VersionReason::AwaitsOutdated { who, version }
        }
        _ => VersionReason::Outdated { how: way_to(w, own.minor_version().next()), version: own },
    };
    Some(reason.into())
}

/// What the operator does to get the members to this minor version.
fn way_to(w: &World, minor: Minor) -> String {
    let mut steps = Vec::new();
    let place = &w.host.disk.place;
    if place.is_elsewhere() {
        steps.push(format!(
            "move etcd's data from {place} to {DATA} while it is stopped, and correct etcd.conf.yml"
        ));
    }
    if goal::wants_release(w) {
        steps.push("reset bin-source and source-sum".to_owned());
    }
    if is_attached(w) {
        steps.push(format!("attach etcd {minor} and run the upgrade action on the leader"));
    } else {
        steps.push(format!("set channel={}", Channel::stable(minor)));
    }
    steps.join(", then ")
}

fn is_attached(w: &World) -> bool {
    w.host.installed_snap().is_some_and(Installed::is_from_file)
}

/// Why neither a restore nor a recovery of the quorum can run: both start etcd with what only 3.4 can do.
pub(crate) fn why_data_stays(w: &World) -> Option<String> {
    w.is_outdated().then(|| {
        format!(
            "this action needs etcd {OLDEST_MANAGED} or later on all members: upgrade them as the status says, or restore a snapshot in a new application"
        )
    })
}

#[cfg(test)]
mod tests;
