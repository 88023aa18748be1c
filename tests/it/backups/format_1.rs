//! Stores that the release 0.2.0 has written.

use super::helpers::{UNIT, await_health, checked, store, with_share};
use super::{put, text};
use crate::PROJECT;

/// What `store-1.tar.gz` has: the key `/state` got each value at that revision, shortly before that time. Its cluster
/// of etcd 3.4 was encrypted from the fourth on, to the `key` in the archive, and restored after the fifth.
const STATES: [(&str, &str, &str); 7] = [
    ("plain", "2", "2026-12-26T23:45:55.931Z"),
    ("in-one-segment", "3", "2026-12-26T23:45:57.018Z"),
    ("quiet", "4", "2026-12-26T23:45:58.099Z"),
    ("encrypted", "5", "2026-12-26T23:46:23.309Z"),
    ("given-up", "6", "2026-12-26T23:46:24.402Z"),
    ("restored", "1798328786000001", "2026-12-26T23:46:31.653Z"),
    ("last", "1798328786000002", "2026-12-26T23:46:32.730Z"),
];

#[test]
fn a_store_of_the_last_release_stays_whole_and_restorable_beside_new_backups() {
    let model = with_share(&["backup_keep=1"]);
    let own = text(&model.run_action(UNIT, &["list-backups"])["source"]).to_owned();
    model.run(&["scp", &format!("{PROJECT}/tests/it/backups/store-1.tar.gz"), &format!("{UNIT}:/root/")]);
    // Its objects join this application's. `create-backup apply-retention=true` then deletes what has expired.
    model.shell(
        UNIT,
        &format!("cd /root; tar -xf store-1.tar.gz; cp -r store/*/* /srv/b/{own}/; cp -r store/* /srv/b/"),
    );
    let objects = format!(
        "cd /srv/b/{own}; ls /root/store/* | grep -v member- | xargs -I NAME find NAME -type f | sort"
    );
    let before = model.shell(UNIT, &objects);
    let recipient = model.shell(UNIT, "age-keygen -y /root/key");
    model.run(&[
        "config",
        "etcd",
        "backup_identity=/root/key",
        &format!("backup_recipients={}", recipient.trim()),
    ]);
    wait_for_a_drill(&model);
    model.run_action(UNIT, &["create-backup", "apply-retention=true"]);
    assert_eq!(model.shell(UNIT, &objects), before);

    for (value, revision, time) in STATES {
        let found = checked(&model, UNIT, &[&format!("time={time}")]);
        // Nothing in the store says for how long the last state of a timeline has lasted.
        match value {
            "given-up" | "last" => assert!(found.unwrap_err().contains(&format!("revision={revision} at"))),
            _ => assert_eq!(found.as_deref(), Ok(revision), "{value}"),
        }
    }
    let (source, time) =
        (format!("source={}", model.shell(UNIT, "ls /root/store").trim()), format!("time={}", STATES[6].2));
    let of_lost_model = model.run_action(UNIT, &["restore", "check=true", &source, &time]);
    assert_eq!(of_lost_model["snapshot"]["source-revision"], STATES[6].1);
    assert!(text(&of_lost_model["warning"]).contains("the requested time may be missing"), "{of_lost_model}");
    let newest = store(&model, "new too");
    assert_eq!(checked(&model, UNIT, &["revision=latest"]), Ok(newest));
    let (value, revision, _) = STATES[4];
    model.run_action(UNIT, &["restore", &format!("revision={revision}")]);
    assert_eq!(model.get(UNIT, "/state"), value);
    model.assert_no_hook_failed();
}

/// A drill of the new recipients follows their first backup.
fn wait_for_a_drill(model: &crate::sim::Model) {
    crate::sim::wait_until("a second drill", || {
        model.shell(UNIT, "ls /srv/b/*/drill-*_*.passed").lines().count() == 2
    });
}

mod long {
    use super::*;
    use crate::PRESENT;
    use crate::backups::helpers::now;
    use crate::sim::{Bucket, Model, released_charm};
    use crate::taking_over::take_over;

    #[test]
    fn old_and_new_services_write_to_one_store_during_a_refresh() {
        let model = Model::new(PRESENT.without_waking());
        let released = released_charm("0.2.0");
        model.deploy_etcd_from(&released, "etcd", 3, &["--config", "certificate_authority=internal"]);
        model.settle(3);
        model.make_bucket(Bucket::MinioOnTrack2, None);
        model.await_backups(UNIT, "last drill passed");
        let mut states = vec![(store(&model, "state old"), now(&model))];

        // The unit whose old service does the work gets no further.
        let held = model.raft_leader(&model.units("etcd"));
        let refreshed = model.units("etcd").into_iter().find(|unit| *unit != held).unwrap();
        model.wait_all_idle();
        model.kill_hooks(&held, &[]);
        take_over(&model);
        model.await_backups(&refreshed, "  after ");
        let mut write = |words| {
            states.push((put(&model, words), now(&model)));
            let twice = format!("to {},", states.last().unwrap().0);
            model.await_backups(&refreshed, &twice)
        };
        write("state mixed");
        model.run(&["lab", "spare-hooks", &held]);
        model.settle(3);
        write("state new");
        await_health(&model, &held, "ok");
        for (revision, time) in states {
            assert_eq!(checked(&model, &model.leader(), &[&time]), Ok(revision));
        }
    }
}
