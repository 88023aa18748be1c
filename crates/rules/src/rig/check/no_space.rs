//! What hooks may do about a NOSPACE alarm.

use etcd_charm_ports::etcd::{AlarmKind, PortAnswer, quota_bytes};

use super::verdict::{Verdict, confirmed, demand};
use crate::world::{FullDatabase, World};

/// The conditions that all steps share.
pub(super) fn check_alarm(w: &World) -> Result<&FullDatabase, String> {
    let is_raised = |kind| w.etcd.alarms.known().into_iter().flatten().any(|alarm| alarm.kind == kind);
    demand(is_raised(AlarmKind::NoSpace), "the database is not known to be full")?;
    demand(!is_raised(AlarmKind::Corrupt), "a CORRUPT alarm must keep blocking writes")?;
    demand(w.etcd.divergence.is_none(), "a member has diverged")?;
    demand(w.host.half_done().is_none() && !w.event.is_leaving(), "something else is under way")?;
    for member in confirmed(w)?.iter().filter(|member| member.is_started() && !w.is_healthy(member.id)) {
        let closed = [PortAnswer::Silent, PortAnswer::Refused];
        let is_down = w.contact(&member.name).is_some_and(|contact| closed.contains(&contact.client));
        demand(is_down, "another member may be defragmenting")?;
    }
    w.etcd.full_database.as_ref().ok_or_else(|| "the sizes of the files are unknown".to_owned())
}

pub(super) fn check_compaction(w: &World) -> Verdict {
    let is_kubernetes = check_alarm(w)?.is_compacted_by_kubernetes.known() == Some(&true);
    demand(is_kubernetes, "clients may need the history")?;
    check_interval(w, w.host.member.no_space.compacted_s)
}

pub(super) fn check_defragmentation(w: &World) -> Verdict {
    check_alarm(w)?;
    demand(w.host.disk.deleted.is_none(), "etcd may overwrite another database")?;
    let own = w.own_voter().ok_or("this unit has no voting member")?;
    let in_use = own.db_in_use_bytes.unsigned_abs();
    check_room(in_use, running_quota(w))?;
    let record = &w.host.member.no_space;
    let freed = record.in_use_before_defrag_bytes.map_or(0, |before| before.saturating_sub(in_use));
    if running_quota(w).is_some_and(|quota| freed * 10 >= quota_bytes(quota)) {
        return Ok(());
    }
    check_interval(w, record.defragmented_s)
}

pub(super) fn check_disarming(w: &World) -> Verdict {
    for (member, bytes) in &check_alarm(w)?.file_bytes {
        let peer = w.peers.all().find(|peer| peer.record.member == Some(*member));
        check_room(*bytes, peer.and_then(|peer| peer.record.quota).or(running_quota(w)))?;
    }
    check_interval(w, w.host.member.no_space.disarmed_s)
}

fn running_quota(w: &World) -> Option<i64> {
    match w.host.server.restart_due {
        Some(_) => w.own_record().quota,
        None => w.host.valid_config().map(|file| file.quota_backend_bytes),
    }
}

fn check_room(bytes: u64, quota: Option<i64>) -> Verdict {
    demand(quota.is_some_and(|quota| bytes * 5 < quota_bytes(quota) * 4), "the alarm would soon return")
}

fn check_interval(w: &World, last_s: Option<u64>) -> Verdict {
    demand(last_s.is_none_or(|at_s| w.now_s.abs_diff(at_s) >= 3600), "this was done within the last hour")
}
