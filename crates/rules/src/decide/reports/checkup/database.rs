//! The checks of the database and of this unit's disk.

use std::time::Duration;

use etcd_charm_ports::etcd::quota_bytes;
use etcd_charm_ports::times::lasting;

use super::{Finding, Kubernetes, Measured, cluster};
use crate::decide::reports::warnings;
use crate::decide::server::defragmentation;
use crate::reason::Warning;
use crate::world::limits::FILLING_PERCENT;
use crate::world::{Reading, World, room};

/// After this many retention periods, etcd should have compacted a revision.
const OVERDUE_PERIODS: u64 = 3;
/// The longest time that a sync should take: etcd's own advice for the 99th percentile.
const SYNC_MAX: Duration = Duration::from_millis(10);
/// The quotas that are offered to a cluster whose disk is too small for its own, largest first.
const SMALLER_QUOTAS: [u64; 4] = [4 << 30, 2 << 30, 1 << 30, 512 << 20];
/// A write-ahead log of this size is reported even on a large disk, because etcd reads it into memory at startup.
const LARGE_WAL_BYTES: u64 = 2 << 30;
/// The `snapshot_count` that is offered for a large write-ahead log.
const LOW_SNAPSHOT_COUNT: u64 = 1000;

pub(super) fn disk(w: &World, measured: &Measured) -> Option<Finding> {
    let time_ms = match &measured.sync {
        Reading::Known(time) if *time <= SYNC_MAX => return None,
        Reading::Known(time) => time.as_millis(),
        Reading::Unknown(why) => {
            return Some(Finding::new(format!(
                "unknown: cannot write a test file next to etcd's data: {why}"
            )));
        }
    };
    let unit = &w.unit;
    let slow = format!("a disk sync takes up to {time_ms} ms on {unit}, but etcd recommends under 10 ms");
    Some(match w.storage {
        // LXD's storage pools provide no block device, which the charm's storage needs.
        None if measured.is_in_lxd => {
            Finding::new(format!("{slow}; move its LXD instance to a storage pool with faster disks"))
        }
        None => Finding::new(format!("{slow}; choose a storage pool with faster disks"))
            .command(format!("juju add-storage {unit} data=POOL,{}G", storage_gib(w))),
        Some(_) => Finding::new(format!("{slow}; replace that unit with one that has a faster disk")),
    })
}

/// A size of storage that passes the check in [`room()`]. Without a size, Juju would provide 1 GiB.
fn storage_gib(w: &World) -> u64 {
    let quota = quota_bytes(w.host.whole_config().map_or(0, |file| file.quota_backend_bytes));
    let needed = needed_at_quota(quota, w.host.disk.room.log_bytes);
    // ext4 takes about a tenth of a device for its metadata and its reserved blocks.
    needed.saturating_add(needed / 4).div_ceil(1 << 30)
}

/// The disk space for a database at its quota, and for the copy that a defragmentation makes.
fn needed_at_quota(quota_bytes: u64, log_bytes: u64) -> u64 {
    room::for_member(quota_bytes.saturating_mul(2), log_bytes)
}

/// A finding if this unit's write-ahead log is filling its disk, or is very large.
pub fn large_wal(w: &World) -> Option<Finding> {
    let bytes = w.host.disk.room.log_bytes;
    let fills_disk = matches!(warnings::disk_filling(&w.host), Some(Warning::WalFillsDisk { .. }));
    if !fills_disk && bytes < LARGE_WAL_BYTES {
        return None;
    }
    let current = w.host.valid_config().map_or(u64::MAX, |file| file.snapshot_count);
    let problem = format!(
        "the write-ahead log of {} takes {} MiB, because etcd keeps all writes since its last raft \
         snapshot; never delete its files, but lower snapshot_count",
        w.unit,
        bytes >> 20
    );
    Some(
        Finding::new(problem)
            .config(w, &format!("snapshot_count={}", (current / 2).clamp(1, LOW_SNAPSHOT_COUNT))),
    )
}

/// A finding if a database is near its quota, or this unit's disk has no room for a database at its quota.
pub(super) fn room(w: &World) -> Option<Finding> {
    let Some(largest) = w.etcd.largest_database_bytes.filter(|_| cluster::all_answer(w)) else {
        return Some(Finding::unanswered(w));
    };
    let (Some(file), Some(free)) = (w.host.whole_config(), w.host.disk.room.free.known()) else {
        return Some(Finding::new("unknown, because etcd's files cannot be read").see_status(w));
    };
    let quota = quota_bytes(file.quota_backend_bytes);
    let used = largest.saturating_mul(100) / quota;
    if used >= FILLING_PERCENT {
        return Some(near_quota(w, used));
    }
    // A forecast adds nothing to the warning about a disk that is filling already.
    if warnings::disk_filling(&w.host).is_some() {
        return None;
    }
    let log = w.host.disk.room.log_bytes;
    let place = format!("{} on {}", w.host.disk.place.data, w.unit);
    let shortage = |quota: u64| {
        let needed = needed_at_quota(quota, log).saturating_sub(largest + log);
        room::shortage(&place, needed, *free)
    };
    let problem = format!("if the database grows to its quota, {}; enlarge that disk", shortage(quota)?);
    let fitting = SMALLER_QUOTAS.into_iter().find(|quota| shortage(*quota).is_none() && largest <= quota / 2);
    Some(match fitting {
        Some(quota) => Finding::new(format!("{problem}, or lower the quota to {} MiB", quota >> 20))
            .config(w, &format!("quota_backend_bytes={quota}")),
        None => Finding::new(problem),
    })
}

/// `maintain` delays clients, so it is advised only if writes fail already.
fn near_quota(w: &World, percent: u64) -> Finding {
    let finding = Finding::new(format!(
        "a member's database uses {percent}% of its quota; raise quota_backend_bytes if this frees too little space"
    ));
    let Some(defragment) = defragmentation::local_command(w) else {
        return finding.run(w, "maintain --wait=30m");
    };
    if matches!(warnings::near_quota(w), Some(Warning::Filling { .. })) {
        return finding.run(w, "compact physical=true --wait=30m").command(defragment);
    }
    finding.command(defragment)
}

/// etcd keeps every value that a key has ever had until somebody compacts.
pub(super) fn compaction(w: &World, measured: &Measured) -> Option<Finding> {
    if let Some(finding) = overdue_compaction(w, measured) {
        return Some(finding);
    }
    if w.has_chosen_compaction() {
        return Finding::until_restarted(w);
    }
    let danger = match w.default_compaction() {
        Some(_) => "the default keeps a day of old revisions, which can fill a busy database",
        None => "old revisions will fill the database",
    };
    let problem =
        format!("{danger} unless a client compacts them, as Kubernetes starts to do after a few minutes");
    match &measured.kubernetes {
        Reading::Known(Kubernetes::Compacting) => None,
        Reading::Known(Kubernetes::NotCompacting) => Some(Finding::new(
            "Kubernetes has not compacted yet; leave the compaction options empty, and if this persists ten minutes \
             after the API server has started, check that its etcd user has the root role",
        )),
        Reading::Known(Kubernetes::Absent) => Some(
            Finding::new(problem).config(w, "auto_compaction_mode=periodic auto_compaction_retention=1h"),
        ),
        Reading::Unknown(_) => Some(Finding::unanswered(w)),
    }
}

/// etcd counts the period from its own start, so a leader that restarts more often never compacts.
fn overdue_compaction(w: &World, measured: &Measured) -> Option<Finding> {
    let period_s = w.compaction_period()?.as_secs();
    let age_s = w.now_s.saturating_sub(measured.uncompacted_since_s?);
    if age_s <= OVERDUE_PERIODS * period_s {
        return None;
    }
    let problem = format!(
        "etcd has not compacted revisions from {} ago, although its retention is {}; it compacts only after running for \
         that long without a restart or a change of leader, so choose a shorter auto_compaction_retention, or run the \
         compact action regularly",
        lasting(age_s),
        lasting(period_s)
    );
    Some(Finding::new(problem))
}
