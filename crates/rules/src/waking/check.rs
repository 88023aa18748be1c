//! What the waking service compares: states, never figures that keep changing.
//!
//! Invariant: a full run and the service get the same [`UnitState`] from an unchanged unit, although only the run
//! learns of the other members from Juju.

use std::collections::BTreeSet;
use std::time::Duration;

use etcd_charm_ports::etcd::{MemberId, MemberStatus};
use serde::{Deserialize, Serialize};

use crate::decide::reports::warnings;
use crate::world::backups::BackupService;
use crate::world::{Etcd, Health, Host};

/// What systemd does with etcd.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EtcdProcess {
    /// etcd is not running, and systemd will not start it. It restarts etcd after every exit, so somebody has asked for
    /// this.
    Stopped,
    /// etcd is running, or systemd is about to restart it.
    Running {
        /// The seconds since its last start.
        up_s: u64,
    },
}

impl EtcdProcess {
    /// On this machine.
    pub fn of(host: &Host) -> EtcdProcess {
        let lifetime = &host.server.lifetime;
        if lifetime.is_retried { EtcdProcess::Running { up_s: lifetime.up_s } } else { EtcdProcess::Stopped }
    }
}

/// The unit in the terms in which two observations are compared.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct UnitState {
    pub machine: MachineState,
    pub cluster: ClusterState,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct MachineState {
    is_etcd_stopped: bool,
    has_deleted_files: bool,
    /// The positions of the warnings in the list of all checks.
    warnings: BTreeSet<usize>,
    /// The identity of the backup service's trouble.
    backups: Option<String>,
}

/// The cluster as this unit's own server shows it. Another unit's planned work changes only this part.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ClusterState {
    does_own_server_respond: bool,
    /// The alarms in the server's status. Listing them would add an entry to the raft log.
    alarms: BTreeSet<String>,
    voters: BTreeSet<MemberId>,
    responding: BTreeSet<MemberId>,
    healthy: BTreeSet<MemberId>,
}

impl UnitState {
    pub fn of(host: &Host, etcd: &Etcd, now_s: u64) -> UnitState {
        let machine = MachineState {
            is_etcd_stopped: EtcdProcess::of(host) == EtcdProcess::Stopped,
            has_deleted_files: host.disk.deleted.is_some(),
            warnings: warnings::on_machine(host, etcd, now_s).collect(),
            backups: host.daemons.backups.as_ref().and_then(|service| backup_trouble(service, now_s)),
        };
        UnitState { machine, cluster: ClusterState::of(etcd) }
    }
}

/// A hook's status leaves out the trouble that a recent start may explain, so that trouble must count as a change if
/// it lasts.
fn backup_trouble(service: &BackupService, now_s: u64) -> Option<String> {
    if service.report.as_ref().is_some_and(|report| report.may_be_starting() && report.is_fresh(now_s)) {
        return None;
    }
    service.trouble(now_s).map(|trouble| trouble.identity())
}

impl ClusterState {
    fn of(etcd: &Etcd) -> ClusterState {
        let Some(own) = etcd.own_server.status() else { return ClusterState::default() };
        let alarms = own.errors.iter().filter(|error| error.contains("alarm:")).cloned().collect();
        let mut state = ClusterState { does_own_server_respond: true, alarms, ..ClusterState::default() };
        // A learner does not list the members.
        if own.learner {
            return state;
        }
        let members = etcd.membership.last_known().iter();
        state.voters = members.filter(|member| !member.learner).map(|member| member.id).collect();
        state.responding = state.voters.iter().copied().filter(|id| etcd.versions.contains_key(id)).collect();
        // Without a quorum of its own server, only a full run can tell which members are healthy.
        let is_healthy = |id: &MemberId| etcd.health.get(id) == Some(&Health::Healthy);
        if is_healthy(&own.member) {
            state.healthy = state.voters.iter().copied().filter(is_healthy).collect();
        }
        state
    }
}

/// One observation by the waking service.
#[derive(Debug, Clone)]
pub struct Check {
    pub(super) state: UnitState,
    /// A member is being restarted under a lock that is not overdue.
    pub(super) has_timely_restart: bool,
    /// While a restore blocks writes or a member is being defragmented: how long that may take.
    pub(super) planned_work_limit: Option<Duration>,
}

impl Check {
    /// From this machine and its server, at a Unix time.
    pub fn of(host: &Host, etcd: &Etcd, now_s: u64) -> Check {
        let is_restoring = etcd.own_server.status().is_some_and(MemberStatus::is_blocked_by_restore);
        Check {
            state: UnitState::of(host, etcd, now_s),
            has_timely_restart: etcd.timely_restart_holders().next().is_some(),
            planned_work_limit: (is_restoring || etcd.maintained_by.is_some())
                .then(|| etcd.planned_stop_limit()),
        }
    }
}
