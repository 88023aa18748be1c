//! A scheduled full backup of a large database makes no member scan its keys. The impact benchmark times the same steps.

use std::time::Duration;

use crate::sim::{Model, wait_within};

/// The service samples the compactions once a minute, and needs two samples before the backup.
const LEAD_S: u64 = 120;
/// etcd keeps ten hashes, which must last from one sample to the backup.
const COMPACTION_INTERVAL: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(900);
/// Shell: how often this unit's member has scanned its keys.
pub const SCANS: &str =
    "curl -s --noproxy '*' http://127.0.0.1:2381/metrics | grep ^etcd_mvcc_hash_rev_duration_seconds_count";

/// What a command prints on all units.
pub fn on_all(model: &Model, command: &str) -> String {
    String::from_iter(model.units("etcd").iter().map(|unit| model.shell(unit, command)))
}

/// Schedules a full backup, and compacts regularly until shortly before it is due.
pub fn approach_backup(model: &Model) {
    let now_s = || model.shell("etcd/0", "date +%s").trim().parse::<u64>().unwrap();
    let minute = (now_s() + LEAD_S).div_ceil(60);
    model.configure(&format!("backup_schedule={} {} * * *", minute % 60, minute / 60 % 24)).wait_idle("etcd");
    while now_s() + 3 * COMPACTION_INTERVAL.as_secs() < minute * 60 {
        let revision = super::put(model, "tick tock");
        std::thread::sleep(COMPACTION_INTERVAL);
        model.etcdctl("etcd/0", &format!("--command-timeout=5m compact --physical {revision}"));
    }
}

/// Waits for the model's first scheduled backup, and fails if a member scans its keys meanwhile.
pub fn await_backup_without_scan(model: &Model) {
    let scans = || on_all(model, SCANS);
    let log = || on_all(model, "journalctl -u etcd-backup -n 50");
    let before = scans();
    wait_within("the scheduled backup", TIMEOUT, || {
        std::thread::sleep(Duration::from_secs(1));
        log().contains("it was scheduled")
    });
    assert!(log().contains("have stored the same hash"), "{}", log());
    assert_eq!(scans(), before, "{}", log());
}

mod long {
    use super::*;
    use crate::NEXT;
    use crate::backups::cluster;
    use crate::sim::Bucket;

    #[test]
    fn a_scheduled_backup_of_many_keys_makes_no_member_scan() {
        let model = &cluster(
            NEXT.without_waking(),
            3,
            &["backup_schedule=yearly", "etcd_settings=max-txn-ops: 2000"],
        );
        model.settle(3);
        let fill = ". /etc/profile.d/etcd.sh; for batch in $(seq 51); do \
            { echo; seq -f \"put $batch/%g value\" 2000; echo; echo; } | etcdctl --command-timeout=1m txn >/dev/null || exit; done";
        model.shell("etcd/0", fill);
        model.make_bucket(Bucket::MinioOnTrack2, None);
        model.await_backups("etcd/0", "last drill passed");
        approach_backup(model);
        await_backup_without_scan(model);
    }
}
