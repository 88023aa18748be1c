//! A majority of the machines is lost for good; one survivor becomes the new cluster.

use serde_json::Value;

use crate::sim::{ETCDCTL, Kind, Model, Writer};
use crate::{PRESENT, on_kinds};

const CONFIRMED: [&str; 2] = ["recover-quorum", "confirm=true"];
/// Run on one of three units; the other two are lost for good.
const ALONE: [&str; 3] = ["recover-quorum", "confirm=true", "without=etcd/1,etcd/2"];
const KEYS: usize = 60;

fn refused(model: &Model, unit: &str, words: &[&str]) -> (Value, String) {
    let (results, failure) = model.action(unit, words);
    let failure = failure.unwrap_or_else(|| panic!("{words:?} succeeded: {results}"));
    (results, failure)
}

fn write_keys(model: &Model) {
    let put =
        format!("for n in $(seq {KEYS}); do patiently etcdctl put key$n value$n >/dev/null || exit 1; done");
    model.shell("etcd/0", &format!("{ETCDCTL}\n{put}"));
}

fn all_keys_are_there(model: &Model, unit: &str) {
    let found = model.etcdctl(unit, "get key --prefix");
    let lines: Vec<&str> = found.lines().collect();
    assert_eq!(lines.len(), 2 * KEYS, "{found}");
    assert!(lines.chunks(2).all(|pair| pair[0].replace("key", "value") == pair[1]), "{found}");
}

fn nothing_forces_a_new_cluster(model: &Model, unit: &str) {
    let config = model.etcd_config(unit);
    assert!(!config.contains("force-new-cluster"), "{config}");
}

fn a_lost_quorum_is_rebuilt_from_a_survivor(kind: Kind) {
    let model = Model::with_cluster(kind.without_waking(), 3);
    model.deploy_consumer("consumer");
    write_keys(&model);
    let (_, failure) = refused(&model, "etcd/0", &CONFIRMED);
    assert!(failure.starts_with("a quorum of the 3 members is responding"), "{failure}");

    model.kill_machines(["etcd/1", "etcd/2"]);
    model.check("etcd/0");
    let told = model.shown("etcd/0");
    assert!(told.contains(" UnHealthy with 3 known peers: no quorum; "), "{told}");
    assert!(told.contains(") unreachable"), "{told}");
    assert!(
        told.ends_with("run the recover-quorum action on the surviving unit with the latest data"),
        "{told}"
    );

    let (_, failure) = refused(&model, "etcd/0", &CONFIRMED);
    assert!(failure.contains("etcd/1 and etcd/2 are unreachable, but may have a quorum"), "{failure}");
    let (results, failure) = refused(&model, "etcd/0", &["recover-quorum"]);
    assert!(failure.ends_with("etcd/0 again with confirm=true without=etcd/1,etcd/2"), "{failure}");
    assert!(results["members"]["etcd0"]["raft-index"].as_str().unwrap().parse::<u64>().is_ok(), "{results}");
    assert!(
        results["members"]["etcd2"]["raft-index"].as_str().unwrap().starts_with("no response"),
        "{results}"
    );

    killed_while_etcd_runs_alone(&model);
    // Any hook continues it.
    model.check("etcd/0");
    nothing_forces_a_new_cluster(&model, "etcd/0");
    all_keys_are_there(&model, "etcd/0");
    let failure = model.failing_action("etcd/0", &CONFIRMED);
    assert!(failure.starts_with("a quorum of the 1 member is responding"), "{failure}");
    let told = model.shown("etcd/0");
    assert!(told.contains(" Healthy with "), "{told}");
    let kept = model.shell("etcd/0", "ls -d /var/lib/etcd-charm/kept/member.before-recovery-*/wal");
    assert!(!kept.is_empty());
    all_keys_are_there(&model, "etcd/0");

    model.run(&["remove-unit", "etcd/1", "--force", "--no-prompt"]);
    model.add_units(2);
    // One of the old majority returns with its old data.
    model.start_machines(["etcd/2"]).settle(4);
    for unit in ["etcd/2", "etcd/3", "etcd/4"] {
        all_keys_are_there(&model, unit);
    }
    let aside = model.shell("etcd/2", "ls -d /var/lib/etcd-charm/kept/member.*");
    assert!(!aside.is_empty(), "its old data was kept");
    model.note_keys(KEYS);
    model.assert_no_hook_failed();
}

/// Kills the action at the worst moment, when the configuration still removes all other members.
fn killed_while_etcd_runs_alone(model: &Model) {
    let config = "/var/snap/etcd/common/etcd.conf.yml";
    let mut killer = model.kill_when("etcd/0", &format!("grep -q ^force-new-cluster {config}"));
    assert!(model.action("etcd/0", &ALONE).1.is_some_and(|told| told.contains("killed")));
    assert!(killer.wait().unwrap().success(), "etcd was never started alone");
    let listens = model.shell("etcd/0", &format!("grep ^listen- {config}"));
    assert_eq!(listens.matches("https://127.0.0.1:").count(), 2, "nobody else can connect: {listens}");
}

/// Rebuilds the quorum by hand, as etcd's own guide describes it.
const ALONE_BY_HAND: &str = r#". /etc/profile.d/etcd.sh
cd /var/snap/etcd/common && cp etcd.conf.yml /root/usual
systemctl stop snap.etcd.etcd && echo 'force-new-cluster: true' >> etcd.conf.yml && systemctl start snap.etcd.etcd
timeout 60 bash -lc 'until [ "$(etcdctl member list | wc -l)" = 1 ]; do sleep 0.2; done' &&
systemctl stop snap.etcd.etcd && cat /root/usual > etcd.conf.yml && systemctl start snap.etcd.etcd &&
timeout 60 bash -lc 'until etcdctl get any; do sleep 0.2; done'"#;

/// Term and index at which a survivor's log ends, from the action's results.
pub fn log_end(results: &Value, member: &str) -> (u64, u64) {
    let end = |key: &str| {
        let told = results["members"][member][key].as_str();
        told.and_then(|told| told.parse().ok()).unwrap_or_else(|| panic!("{member}: {results}"))
    };
    (end("log-term"), end("log-index"))
}

mod long {
    use super::*;

    /// After a power cut no survivor's server answers: only their logs show which has the most recent data.
    #[test]
    fn survivors_that_do_not_answer_are_compared_by_their_logs() {
        let model = Model::with_cluster(PRESENT.without_waking(), 5);
        write_keys(&model);
        model.kill_machines(["etcd/2", "etcd/3", "etcd/4"]);
        for mute in ["etcd/0", "etcd/1"] {
            model.shell(mute, "kill -KILL $(systemctl show -p MainPID --value snap.etcd.etcd)");
        }
        let (results, failure) = refused(&model, "etcd/0", &CONFIRMED);
        assert!(
            failure.starts_with("nothing was changed: the write-ahead log of etcd/1 cannot be compared"),
            "{failure}"
        );
        assert!(failure.ends_with("confirm=true without=etcd/1"), "{failure}");
        let own = log_end(&results, "etcd0");
        // Juju shows the report to the other unit only from that unit's relation hook on.
        model.wait_idle("etcd");
        let (results, failure) = refused(&model, "etcd/1", &["recover-quorum"]);
        assert_eq!(log_end(&results, "etcd0"), own, "the other unit has published it");
        let best = if log_end(&results, "etcd1") > own { "etcd/1" } else { "etcd/0" };
        let other = if best == "etcd/0" { "etcd/1" } else { "etcd/0" };
        assert!(failure.contains(best), "{failure}");
        model.wait_idle("etcd");
        let (_, failure) = refused(&model, other, &CONFIRMED);
        assert!(failure.contains(&format!("run recover-quorum on {best} instead")), "{failure}");
        // Each has reported its log since the other asked.
        model.wait_idle("etcd");
        model.run_action(best, &["recover-quorum", "confirm=true", "without=etcd/2,etcd/3,etcd/4"]);
        model.check(other);
        model.wait(&[best, other, "--status", "active", "--message", "Healthy with 2 known peers", "--idle"]);
        all_keys_are_there(&model, best);
        all_keys_are_there(&model, other);
        model.note_keys(KEYS);
    }

    #[test]
    fn a_survivor_that_was_restarted_is_recovered_too() {
        let model = Model::with_cluster(PRESENT.without_waking(), 2);
        write_keys(&model);
        model.kill_machines(["etcd/1"]);
        model.shell("etcd/0", "kill -KILL $(systemctl show -p MainPID --value snap.etcd.etcd)");
        let (results, failure) = refused(&model, "etcd/0", &["recover-quorum"]);
        assert!(failure.ends_with("run the action on etcd/0 again with confirm=true"), "{failure}");
        assert!(
            results["members"]["etcd0"]["raft-index"].as_str().unwrap().starts_with("unknown"),
            "{results}"
        );

        // The attempt fails because the database is invalid. The previous data is restored.
        let damage =
            "cd /var/snap/etcd/current/member/snap && cp db /root/db && truncate -s 5000 db && sha256sum db";
        let sum = model.shell("etcd/0", damage);
        let (_, failure) = refused(&model, "etcd/0", &CONFIRMED);
        assert!(failure.starts_with("rolled back to the previous data: etcd does not start"), "{failure}");
        let after = model.shell("etcd/0", "cd /var/snap/etcd/current/member/snap && sha256sum db");
        assert_eq!(sum, after);
        nothing_forces_a_new_cluster(&model, "etcd/0");
        // The attempt's data is kept, since somebody might have written to it.
        model.shell("etcd/0", "ls -d /var/snap/etcd/current/member.recovery-failed-*/wal");
        let left = model.shell("etcd/0", "cat /var/lib/etcd-charm/recovery.json || true");
        assert_eq!(left.trim(), "", "no recovery is in progress");
        model.shell("etcd/0", "cp /root/db /var/snap/etcd/current/member/snap/db");

        model.run_action("etcd/0", &CONFIRMED);
        all_keys_are_there(&model, "etcd/0");
        // The lost member is nowhere in the database either, where a later version would find it.
        model.etcdctl("etcd/0", "defrag");
        let known =
            "grep -aoE '\"peerURLs\":\\[[^]]*' /var/snap/etcd/current/member/snap/db | sort -u | wc -l";
        assert_eq!(model.shell("etcd/0", known).trim(), "1");
        model.run(&["remove-unit", "etcd/1", "--force", "--no-prompt"]);
        model.check_all().settle(1);
        model.note_keys(KEYS);
    }

    #[test]
    fn two_units_that_each_serve_alone_both_report_it() {
        let model = Model::with_cluster(PRESENT.without_waking(), 2);
        write_keys(&model);
        let units = ["etcd/0", "etcd/1"];
        for unit in units {
            model.harm(unit, ALONE_BY_HAND);
        }
        model.check_all();
        for unit in units {
            let told = model.shown(unit);
            assert!(
                told.starts_with("blocked etcd/0 and etcd/1 each serve as a separate cluster"),
                "{unit}: {told}"
            );
            let (_, failure) = refused(&model, unit, &CONFIRMED);
            assert!(failure.starts_with("a quorum of the 1 member is responding"), "{failure}");
        }
        // Does what the status says.
        model.run(&["remove-unit", "etcd/1", "--force", "--no-prompt"]);
        model.check_all().settle(1);
        all_keys_are_there(&model, "etcd/0");
        model.note_keys(KEYS);
        model.assert_no_hook_failed();
    }

    /// Its hooks keep failing, since the remaining unit needs its member.
    #[test]
    fn a_departing_unit_that_is_the_only_survivor_is_recovered() {
        let model = Model::with_cluster(PRESENT.without_waking(), 2);
        let written = Writer::deploy(&model).pause_after(|| model.kill_machines(["etcd/0"]));
        model.run(&["remove-unit", "etcd/1", "--no-prompt"]);
        model.run_action("etcd/1", &CONFIRMED);
        model.start_machines(["etcd/0"]);
        model.wait(&["etcd", "--units", "1", "--idle"]);
        model.check_all().settle(1);
        written.verify();
    }

    on_kinds!(a_lost_quorum_is_rebuilt_from_a_survivor: NEXT; ALL_WITHOUT_JUJU_4; full: NEXT);

    /// The recovered unit goes down, and both units that were considered lost return: they would have their own
    /// quorum.
    #[test]
    fn the_old_majority_does_not_serve_while_the_recovered_unit_is_down() {
        let model = Model::with_cluster(PRESENT.without_waking(), 3);
        write_keys(&model);
        let back = ["etcd/1", "etcd/2"];
        let written = Writer::deploy(&model).pause_after(|| model.kill_machines(back));
        model.run_action("etcd/0", &ALONE);
        model.etcdctl("etcd/0", "put after recovery");
        model.wait_idle("etcd/0");

        model.kill_machines(["etcd/0"]);
        model.start_machines(back);
        for unit in back {
            model.check(unit);
        }
        for unit in back {
            let told = model.shown(unit);
            assert!(told.contains("predates the recovery of the quorum on etcd/0"), "{told}");
            let runs = model.shell(unit, "systemctl is-active snap.etcd.etcd || true");
            assert_ne!(runs.trim(), "active", "{unit}");
            let (_, failure) = refused(&model, unit, &CONFIRMED);
            assert!(failure.contains("the quorum has already been recovered on etcd/0"), "{failure}");
        }

        model.start_machines(["etcd/0"]);
        model.check_all().settle(3);
        for unit in back {
            all_keys_are_there(&model, unit);
            assert_eq!(model.get(unit, "after"), "recovery");
        }
        model.note_keys(KEYS + 1);
        written.verify();
        model.assert_no_hook_failed();
    }
}
