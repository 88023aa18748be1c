//! Data that an operator or the Python charm has put somewhere other than this charm's usual place.

use crate::sim::{Active, Model, Writer, wait_until};
use crate::{OLD, PRESENT, taking_over};

const HOME: &str = "/var/snap/etcd/current";
const FILE: &str = "/var/snap/etcd/common/etcd.conf.yml";
/// For the cluster a move is a restart; copying a small database takes no time.
const GAP_MS: u64 = 6000;

/// Stops etcd, copies its data there, and starts it on the copy; the old copy stays, as after a full disk.
fn moves_data(model: &Model, unit: &str) {
    model.shell(
        unit,
        &format!(
            "systemctl stop snap.etcd.etcd && mkdir -m 700 /srv/etcd && cp -a {HOME}/member /srv/etcd/ && \
             sed -i 's,^data-dir:.*,data-dir: /srv/etcd,' {FILE} && systemctl start snap.etcd.etcd"
        ),
    );
}

/// The same with only the log.
fn moves_log(model: &Model, unit: &str) {
    model.shell(
        unit,
        &format!(
            "systemctl stop snap.etcd.etcd && mkdir -m 700 /srv/log && cp -a {HOME}/member/wal/. /srv/log/ && \
             echo 'wal-dir: /srv/log' >> {FILE} && systemctl start snap.etcd.etcd"
        ),
    );
}

fn places(model: &Model, unit: &str) -> String {
    model.shell(unit, &format!("grep -E '^(data|wal)-dir' {FILE}")).trim().to_owned()
}

/// Waits until etcd answers after an operator has started it.
fn answers(model: &Model, unit: &str) {
    wait_until("etcd to answer", || {
        let line = ". /etc/profile.d/etcd.sh; etcdctl endpoint health";
        model.attempt(&["ssh", unit, line]).status.success()
    });
}

/// There is room for the data as it is, but not for its quota.
fn it_stays_off_a_full_disk(model: &Model) {
    model.shell("etcd/0", "mkdir /srv/disk && mount -t tmpfs -o size=1g disk /srv/disk");
    model.run(&["lab", "fill-disk", "etcd/0", "--free", "1000000"]);
    model.shell(
        "etcd/0",
        &format!(
            "systemctl stop snap.etcd.etcd && cp -a {HOME}/member /srv/disk/ && \
             sed -i 's,^data-dir:.*,data-dir: /srv/disk,' {FILE} && systemctl start snap.etcd.etcd"
        ),
    );
    answers(model, "etcd/0");
    model.etcdctl("etcd/0", "put after full");
    model.configure("nagios_context=other");
    model.wait_for("etcd/0", Active, "etcd's data stays in /srv/disk: 4835 MiB are needed in ");
    model.wait_idle("etcd");
}

/// While the server runs, its open files say where the data is.
fn a_file_without_its_place_starts_nothing(model: &Model) {
    model.shell("etcd/0", &format!(": > {FILE}"));
    model.check("etcd/0").wait_idle("etcd");
    assert_eq!(places(model, "etcd/0"), "data-dir: /srv/disk");
    model.shell("etcd/0", &format!("systemctl stop snap.etcd.etcd && : > {FILE}"));
    model.check("etcd/0");
    model.wait_all_blocked("etcd.conf.yml has lost data-dir");
    model.shell("etcd/0", &format!("echo 'data-dir: /srv/disk' > {FILE}"));
    model.check("etcd/0").wait_for("etcd/0", Active, "etcd's data stays in /srv/disk");
}

/// The old copy is moved out of the directories that snapd copies.
fn old_copies_are_told_and_removed(model: &Model) {
    let kept = model.shell("etcd/0", "ls -d /var/lib/etcd-charm/kept/member.*");
    assert_eq!(model.shell("etcd/0", &format!("ls {HOME}")).trim(), "member");
    let (results, failure) = model.action("etcd/0", &["health"]);
    assert_eq!((results["old-data"]["copies"].as_str(), failure), (Some(kept.trim()), None), "{results}");
    let (results, failure) = model.action("etcd/0", &["remove-old-data"]);
    assert!(
        failure.is_none() && results["next"].as_str().unwrap().starts_with("nothing was removed"),
        "{results}"
    );
    let (results, failure) = model.action("etcd/0", &["remove-old-data", "confirm=true"]);
    assert_eq!((results["copies"].as_str(), failure), (Some(kept.trim()), None), "{results}");
    assert_eq!(model.shell("etcd/0", "ls /var/lib/etcd-charm/kept"), "");
}

fn moves_data_again(model: &Model, unit: &str) {
    model.shell(unit, "mv /srv/etcd /srv/before");
    moves_data(model, unit);
    answers(model, unit);
    model.etcdctl(unit, "put after again");
}

/// Holds while a hook copies the data.
const COPYING: &str = "test -d /var/snap/etcd/current/.member.partial";

/// In clusters that were started with etcd 2, the Python charm leaves the data where etcd 2 kept it.
#[test]
fn the_python_charms_data_in_another_directory_is_moved_back() {
    let model = taking_over::with_earlier_charm(OLD.without_waking(), 1);
    model.shell(
        "etcd/0",
        &format!(
            "systemctl stop cdk-service-kicker snap.etcd.etcd && mkdir -m 700 {HOME}/etcd0.etcd && \
             mv {HOME}/member {HOME}/etcd0.etcd/ && \
             sed -i 's,^data-dir:.*,data-dir: {HOME}/etcd0.etcd,' {FILE} && systemctl start snap.etcd.etcd"
        ),
    );
    let put = format!(
        "ETCDCTL_API=3 etcd.etcdctl --endpoints https://$(hostname -I | cut -d' ' -f1):2379 --cacert {COMMON}/ca.crt \
         --cert {COMMON}/client.crt --key {COMMON}/client.key put kept yes",
        COMMON = "/var/snap/etcd/common"
    );
    wait_until("etcd to answer", || model.attempt(&["ssh", "etcd/0", &put]).status.success());
    taking_over::take_over(&model);
    model.settle(1);
    assert_eq!(model.get("etcd/0", "kept"), "yes");
    assert_eq!(places(&model, "etcd/0"), format!("data-dir: {HOME}"));
    model.assert_no_hook_failed();
}

mod long {
    use super::*;

    #[test]
    fn data_is_moved_back_one_member_at_a_time_even_if_hooks_are_killed() {
        let model = Model::with_quick_retries(PRESENT.without_waking());
        model.make_cluster(3);
        model.make_consumer("consumer");
        // A hook would start etcd while it is being moved.
        model.wait_all_idle();
        let units = model.units("etcd");
        for unit in &units {
            moves_data(&model, unit);
            answers(&model, unit);
        }
        let writer = Writer::start(&model, "consumer/0");
        let mut copying = model.kill_when("etcd/1", COPYING);
        model.configure("snapshot_count=20000");
        assert!(copying.wait().unwrap().success(), "etcd/1 was not killed while it copied");
        model.settle(3);
        for unit in &units {
            assert_eq!(places(&model, unit), format!("data-dir: {HOME}"), "{unit}");
            let left = model.shell(unit, "ls /srv/etcd");
            assert!(left.starts_with("member.moved-"), "{unit}: {left}");
        }
        writer.stop(GAP_MS);
    }

    #[test]
    fn moved_data_is_served_in_place_and_then_moved_back() {
        let model = Model::with_cluster(PRESENT.without_waking(), 1);
        moves_data(&model, "etcd/0");
        answers(&model, "etcd/0");
        model.etcdctl("etcd/0", "put after move");
        model.configure("snapshot_count=20000").settle(1);
        assert_eq!(model.get("etcd/0", "after"), "move");
        assert_eq!(places(&model, "etcd/0"), format!("data-dir: {HOME}"));
        assert!(model.shell("etcd/0", "ls /srv/etcd").starts_with("member.moved-"));
        old_copies_are_told_and_removed(&model);

        // Only the log; its old copy is beside the database.
        moves_log(&model, "etcd/0");
        answers(&model, "etcd/0");
        model.etcdctl("etcd/0", "put after log");
        model.configure("snapshot_count=30000").settle(1);
        assert_eq!(model.get("etcd/0", "after"), "log");
        assert_eq!(places(&model, "etcd/0"), format!("data-dir: {HOME}"));

        // A disk that is missing after a reboot does not count as a disk without data.
        moves_data_again(&model, "etcd/0");
        model.shell("etcd/0", "systemctl stop snap.etcd.etcd && mv /srv/etcd /srv/gone");
        model.check("etcd/0");
        model.wait_all_blocked("says that etcd's data is in /srv/etcd");
        assert_eq!(model.shell("etcd/0", "ls -d /srv/etcd 2>/dev/null; pgrep -x etcd || true"), "");
        model.shell("etcd/0", "mv /srv/gone /srv/etcd");
        model.check("etcd/0").settle(1);
        assert_eq!(model.get("etcd/0", "after"), "again");
        assert_eq!(places(&model, "etcd/0"), format!("data-dir: {HOME}"));

        it_stays_off_a_full_disk(&model);
        a_file_without_its_place_starts_nothing(&model);
        model.run(&["lab", "free-disk", "etcd/0"]);
        model.check("etcd/0").settle(1);
        assert_eq!(model.get("etcd/0", "after"), "full");
        assert_eq!(places(&model, "etcd/0"), format!("data-dir: {HOME}"));
        model.assert_no_hook_failed();
    }
}
