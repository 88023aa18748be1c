//! The first start of a cluster, if etcd has exited half-way. It leaves a log without entries, on which later servers
//! run as members of no cluster, and never answer. Invariant: only a log that has no entry is set aside, and only where
//! no cluster was ever started.

use crate::decide::Next;
use crate::step::{Step, StepKind};
use crate::world::{Data, Service, SetAside, World};

/// A server that has been up for this many seconds has accepted its configuration.
const ACCEPTED_S: u64 = 10;

/// Clears the way for another first start. That waits until the server stays up, since each attempt leaves a copy.
pub(super) fn clear_failed_start(w: &World) -> Option<Next> {
    let is_founder = !w.was_started() && w.peers.cluster.bootstrap_unit.as_ref() == Some(&w.unit);
    let is_blank =
        w.host.member.is_log_blank && w.host.disk.data == Data::Present && w.own_status().is_none();
    if !is_founder || !is_blank || w.host.half_done().is_some() || w.attempts.done(StepKind::MoveDataAside) {
        return None;
    }
    let server = &w.host.server;
    if server.service.is_stopped() {
        return Some(Next::Do(Step::MoveDataAside {
            why: SetAside::NeverUsed,
            place: w.host.disk.place.clone(),
        }));
    }
    // The very first server may only be slow.
    let is_first =
        server.lifetime.restarts == 0 && w.host.config_text()?.contains("initial-cluster-state: new");
    let stays_up = server.service == Service::Running && server.lifetime.up_s >= ACCEPTED_S;
    (stays_up && !is_first).then_some(Next::Do(Step::StopService))
}
