//! Changes that may have to be rolled back: when one begins, and which of them other units have refused.

use etcd_charm_ports::etcd::same_at_run_time;
use etcd_charm_ports::juju::UnitName;

use super::{Data, Peer, Service, World};
use crate::relations::refusal::Refusal;
use crate::state::config_change::{ConfigChange, Outcome};

/// A refusal, and the unit that has made it.
#[derive(Debug, Clone, Copy)]
pub struct Refused<'a> {
    /// The unit.
    pub by: &'a UnitName,
    /// What it has rolled back.
    pub refusal: &'a Refusal,
}

/// The record to write before etcd's configuration becomes `new`. There is none if one exists already, or if this unit
/// has never had a member that served.
pub fn begun_by(w: &World, new: &str) -> Option<ConfigChange> {
    let server = &w.host.server;
    let earlier = usable_file(w).filter(|old| server.change.is_none() && !same_at_run_time(old, new))?;
    let has_served = w.own_status().is_some() || w.own_record().was_member();
    has_served.then(|| ConfigChange {
        earlier: earlier.to_owned(),
        started_us: server.lifetime.started_us,
        is_only_cause: server.restart_due.is_none(),
        was_failing: matches!(server.service, Service::Failing(_)),
        outcome: Outcome::Open,
    })
}

/// etcd's configuration, if a member could go on with it.
pub fn usable_file(w: &World) -> Option<&str> {
    w.host.whole_config().filter(|_| w.host.disk.data == Data::Present)?;
    w.host.config_text()
}

/// Whether this unit's next restart tries a configuration, and no databag has warned it of that.
pub fn tries_config(w: &World) -> bool {
    let is_open = w.host.server.change.as_ref().is_some_and(|change| change.outcome == Outcome::Open);
    is_open && config_refused_elsewhere(w).is_none()
}

/// The change of the configuration that another unit's etcd has rejected. That unit is the first to try the next one.
pub fn config_refused_elsewhere(w: &World) -> Option<Refused<'_>> {
    staying(w).find_map(|(by, peer)| Some(Refused { by, refusal: peer.record.refused_config.as_ref()? }))
}

/// Another unit's refusal of the release with this name.
pub fn release_refused_elsewhere<'a>(w: &'a World, name: &str) -> Option<Refused<'a>> {
    let mut all = staying(w)
        .filter_map(|(by, peer)| Some(Refused { by, refusal: peer.record.refused_release.as_ref()? }));
    all.find(|refused| refused.refusal.what == name)
}

/// A departing unit no longer withdraws its refusal, and its machine may have been the cause.
fn staying(w: &World) -> impl Iterator<Item = (&UnitName, &Peer)> {
    w.peers.existing().filter(|(unit, _)| !w.peers.leaving.contains(*unit))
}
