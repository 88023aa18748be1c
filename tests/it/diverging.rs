//! One member's data differs from the others', while etcd finds all of them healthy.

use crate::sim::{Active, Kind, Model, wait_until};

/// Writes a key, and changes its value in one member's file, as a failing disk would.
fn falsify(model: &Model, unit: &str) {
    model.etcdctl(unit, "put /account sum-1111");
    overwrite(model, unit, "sum-9999");
}

fn overwrite(model: &Model, unit: &str, wrong: &str) {
    // A running etcd could reuse a free page between the search and the write, which would then damage its structure.
    let script = format!(
        "db=/var/snap/etcd/current/member/snap/db; pkill -STOP -x etcd; \
         for at in $(grep -abo sum-1111 $db | cut -d: -f1); do \
         printf {wrong} | dd of=$db bs=1 seek=$at conv=notrunc status=none; done; pkill -CONT -x etcd"
    );
    wait_until("the wrong value to be served", || {
        model.shell(unit, &script);
        // etcd serves its last writes from memory. Its own check may notice the change first, and refuse the write.
        let told = model.etcdctl(unit, "put /later write || etcdctl alarm list | grep CORRUPT");
        told.contains("CORRUPT") || model.get(unit, "/account") == wrong
    });
}

fn finding(model: &Model) -> String {
    model.run_action("etcd/0", &["checkup"])["checks"]["same-data"].as_str().unwrap().trim().to_owned()
}

/// Records that this unit has replaced a member today, so that its hooks leave the next one to the operator.
pub fn use_up_replacement(model: &Model, unit: &str) {
    model
        .shell(unit, r#"echo "{\"at_s\": $(date +%s), \"member\": \"7\"}" >/var/lib/etcd-charm/healed.json"#);
}

/// Takes three healthy units. The member that differs is the raft leader, from which a new member would copy. Hooks
/// replace it the first time, and the operator the second time.
pub fn a_member_with_other_data_is_named_and_replaced(model: &Model) {
    let units = model.units("etcd");
    assert_eq!(finding(model), "ok");
    let odd = &model.raft_leader(&units);
    falsify(model, odd);
    assert!(finding(model).contains(&format!("data of {odd} differs")));
    model.wait_for(odd, Active, "diverged data was replaced");
    model.settle(3);
    let told = model.shown(odd);
    let kept = told.split_once("the old data is in ").and_then(|(_, rest)| rest.split_once(';'));
    model.shell(odd, &format!("grep -rqa sum-9999 {}", kept.unwrap_or_else(|| panic!("{told}")).0));
    assert_eq!((finding(model).as_str(), model.get(odd, "/account").as_str()), ("ok", "sum-1111"));

    falsify(model, odd);
    let words = format!("data of {odd} differs from the majority's: juju run {odd} replace-data --wait=30m");
    let sound = units.iter().find(|unit| *unit != odd).unwrap();
    assert!(model.failing_action(sound, &["restart"]).contains("the members' data differs"));
    assert_eq!(finding(model), format!("the {words}"));
    model.check_all().wait_all_blocked(&words);
    assert!(model.failing_action(odd, &["health"]).contains("differs from the majority's: "));
    assert!(model.failing_action(sound, &["replace-data", "force=true"]).contains(&words));

    let results = model.run_action(odd, &["replace-data"]);
    model.shell(odd, &format!("grep -rqa sum-9999 {}", results["kept"].as_str().unwrap()));
    assert_eq!(model.get(odd, "/account"), "sum-1111");
    model.check_all().settle(3);
}

/// No earlier comparison has recorded the difference, so the rolling restart itself must find it.
fn a_changed_byte_is_found_before_any_stop(kind: Kind) -> Model {
    let model = Model::with_cluster(kind.without_waking(), 3);
    let server_pids = || Vec::from_iter(model.units("etcd").iter().map(|unit| model.server_pid(unit)));
    let before = server_pids();
    use_up_replacement(&model, "etcd/2");
    falsify(&model, "etcd/2");
    model.configure("snapshot_count=10001").wait_idle("etcd");
    assert_eq!(server_pids(), before, "a member was stopped");
    model.wait_all_blocked("data of etcd/2 differs from the majority's");
    model
}

#[test]
fn a_changed_byte_is_found_before_any_stop_on_the_oldest_etcd() {
    let model = a_changed_byte_is_found_before_any_stop(crate::OLD_ETCD);
    // Without the daily limit, hooks replace the member and finish the change.
    model.shell("etcd/2", "rm /var/lib/etcd-charm/healed.json");
    model.check("etcd/2").settle(3);
    assert_eq!(model.get("etcd/2", "/account"), "sum-1111");
}

#[test]
fn a_changed_byte_is_found_before_any_stop_on_the_newest_etcd() {
    a_changed_byte_is_found_before_any_stop(crate::NEWEST_ETCD);
}

mod long {
    use super::*;
    use crate::sim::{Blocked, RESTART_MS, Writer};
    use crate::{NEXT, OLD, PRESENT};

    fn cluster(kind: Kind, units: u32) -> Model {
        let model = crate::backups::cluster(kind.without_waking(), units, &[]);
        model.settle(units as usize);
        model
    }

    #[test]
    fn writes_and_compactions_raise_no_alarm_and_a_drill_finds_the_odd_member() {
        let model = cluster(PRESENT, 3);
        let writer = Writer::deploy(&model);
        for _ in 0..3 {
            model.run_action("etcd/1", &["compact"]);
            assert_eq!(finding(&model), "ok");
        }
        writer.stop(RESTART_MS);
        a_member_with_other_data_is_named_and_replaced(&model);

        use_up_replacement(&model, "etcd/2");
        falsify(&model, "etcd/2");
        model.run(&["exec", "--application", "etcd", "--", "mkdir", "/srv/backups"]);
        model.configure("backup_directory=/srv/backups");
        wait_until("a drill to name the member", || {
            model.check_all().shown("etcd/0").contains("etcd/2 differs")
        });
        assert!(model.failing_action("etcd/2", &["create-backup"]).contains("is not used for backups"));
        model.run_action("etcd/2", &["replace-data"]);
        model.run_action("etcd/2", &["create-backup"]);
        assert_eq!(model.run_action("etcd/2", &["verify-backup"])["drill"]["outcome"], "passed");
    }

    #[test]
    fn replace_data_succeeds_if_the_wrong_value_is_gone() {
        let model = cluster(PRESENT, 3);
        use_up_replacement(&model, "etcd/1");
        falsify(&model, "etcd/1");
        assert!(finding(&model).contains("etcd/1 replace-data"));
        let members = model.member_ids("etcd/0");
        model.etcdctl("etcd/0", "put /account sum-2222");
        model.run_action("etcd/0", &["compact"]);
        model.etcdctl("etcd/0", "put /after compaction");
        let results = model.run_action("etcd/1", &["replace-data"]);
        assert_eq!(results["output"], "all members have the same data again, so nothing was replaced");
        assert_eq!(model.member_ids("etcd/0"), members);
        model.check_all().settle(3);
    }

    #[test]
    fn the_operator_keeps_one_of_three_different_members_without_losing_writes() {
        let model = cluster(PRESENT, 3);
        let mut others = model.units("etcd");
        let leader = model.raft_leader(&others);
        others.retain(|unit| *unit != leader);
        falsify(&model, &leader);
        overwrite(&model, &others[0], "sum-8888");
        assert!(finding(&model).contains("replace-data force=true"));

        // The member must not rejoin yet, because it would copy the raft leader's wrong value.
        let failure = model.failing_action(&others[0], &["replace-data", "force=true"]);
        assert!(failure.contains("has not rejoined") && failure.contains("force=true"), "{failure}");
        model.etcdctl(&others[1], "put /meanwhile written");
        // A single remaining member is believed only once its unit has published the first removal.
        model.wait_all_idle();
        model.run_action(&leader, &["replace-data", "force=true"]);
        model.check_all().settle(3);
        for unit in model.units("etcd") {
            assert_eq!(model.get(&unit, "/account"), "sum-1111");
            assert_eq!(model.get(&unit, "/meanwhile"), "written");
        }
    }

    #[test]
    fn the_advised_pause_lets_a_departing_member_restore_the_quorum() {
        // Before etcd 3.6, the startup check compares nothing until the member has a raft snapshot.
        let model = cluster(NEXT, 3);
        model.run(&["model-config", "automatically-retry-hooks=false"]);
        falsify(&model, "etcd/0");
        for unit in ["etcd/1", "etcd/2"] {
            model.shell(unit, "systemctl stop snap.etcd.etcd");
        }
        model.run(&["remove-unit", "etcd/2", "--no-prompt"]);
        model.wait(&["etcd/2", "--status", "error"]);
        let advice = "if juju run etcd/2 health shows that a data inconsistency keeps etcd/2 from starting, \
            juju run etcd/0 pause force=true";
        model.check("etcd/1").wait_for("etcd/1", Blocked, advice);
        let health = model.action("etcd/2", &["health"]).0.to_string();
        assert!(health.contains("found data inconsistency"), "{health}");

        model.run_action("etcd/0", &["pause", "force=true"]);
        wait_until("a quorum", || model.etcdctl("etcd/1", "put /after pause || true").contains("OK"));
        assert_eq!(model.get("etcd/1", "/account"), "sum-1111");
    }

    #[test]
    fn etcds_own_alarm_leads_to_the_same_command_and_two_members_need_a_choice() {
        let model = cluster(OLD, 3);
        model.configure("etcd_settings=corrupt-check-time=5s").settle(3);
        falsify(&model, "etcd/1");
        wait_until("the alarm", || model.etcdctl("etcd/0", "alarm list").contains("CORRUPT"));
        model.check("etcd/0").wait_for("etcd/0", Blocked, "juju run etcd/0 checkup");
        assert!(finding(&model).contains("juju run etcd/1 replace-data"));
        // etcd records no finding under the alarm, and the right data must keep its majority all the same.
        model.run(&["model-config", "automatically-retry-hooks=false"]);
        model.run(&["remove-unit", "etcd/2", "--no-prompt"]);
        model.wait(&["etcd/2", "--status", "error"]);
        assert_eq!(model.member_ids("etcd/0").len(), 3);
        model.run_action("etcd/1", &["replace-data"]);
        model.run(&["model-config", "automatically-retry-hooks=true"]);
        model.reset("etcd_settings").settle(2);

        falsify(&model, "etcd/1");
        assert!(finding(&model).contains("no majority agrees"));
        model.check_all().wait_all_blocked("replace-data force=true");
        assert!(model.failing_action("etcd/1", &["replace-data"]).contains("force=true"));
        model.run_action("etcd/1", &["replace-data", "force=true"]);
        model.check_all().settle(2);
        assert_eq!(model.get("etcd/1", "/account"), "sum-1111");

        // A removal does not choose between two members, but the action does, even on the departing unit.
        falsify(&model, "etcd/1");
        model.run(&["remove-unit", "etcd/1", "--no-prompt"]);
        model.wait(&["etcd/1", "--status", "error"]);
        assert_eq!(model.member_ids("etcd/0").len(), 2);
        model.run_action("etcd/1", &["replace-data", "force=true"]);
        model.wait(&["etcd", "--units", "1", "--idle"]);
        model.check_all().settle(1);
        assert_eq!(model.get("etcd/0", "/account"), "sum-1111");
    }
}
