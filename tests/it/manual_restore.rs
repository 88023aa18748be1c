//! An operator restores members with `etcdutl`, as etcd's own guide says, and then follows what the charm prints.

use crate::PRESENT;
use crate::sim::{Active, Blocked, DATA, Model};

/// Afterwards it writes the key `round`, which no earlier snapshot has.
fn restore_by_hand(model: &Model, units: &[String], round: &str) {
    model.wait_all_idle();
    let home = tempfile::tempdir().unwrap();
    let snapshot = home.path().join("manual.db").display().to_string();
    model.etcdctl("etcd/0", "snapshot save /root/manual.db");
    model.run(&["scp", "etcd/0:/root/manual.db", &snapshot]);
    let members = model.etcdctl("etcd/0", r#"member list | awk -F', ' '{print $3 "=" $4}' | sort"#);
    let is_restored = |member: &&str| units.iter().any(|unit| member.starts_with(&unit.replace('/', "")));
    let members = Vec::from_iter(members.lines().filter(is_restored));
    let cluster = members.join(",");
    for (unit, member) in units.iter().zip(members) {
        let (name, url) = member.split_once('=').unwrap();
        model.run(&["scp", &snapshot, &format!("{unit}:/root/manual.db")]);
        let restore = format!(
            "systemctl stop snap.etcd.etcd && cd /var/snap/etcd/current && rm -r member &&
            /snap/etcd/current/bin/etcdutl snapshot restore /root/manual.db --data-dir /root/{round} --name {name} \
                --initial-cluster {cluster} --initial-advertise-peer-urls {url} && mv /root/{round}/member ."
        );
        model.harm(unit, &restore);
    }
    for unit in units {
        model.shell(unit, "systemctl start snap.etcd.etcd");
    }
    for unit in units {
        model.etcdctl(unit, &format!("put {round} kept"));
    }
}

fn follow_the_status(model: &Model) {
    model.check_all().wait_for("etcd/1", Blocked, "etcd was restored by hand");
    assert!(model.shown("etcd/1").ends_with("juju run etcd/1 snapshot --wait=30m"));
    let has_rival = |text: &str| text.contains("still serve the previous data");
    for action in ["defrag", "health"] {
        let failure = model.failing_action("etcd/1", &[action]);
        assert!(failure.starts_with("etcd was restored by hand"), "{failure}");
        assert_eq!(has_rival(&failure), has_rival(&model.shown("etcd/1")), "{failure}");
    }
    model.paste(model.run_action("etcd/1", &["snapshot"])["next"].as_str().unwrap());
    model.settle(3);
}

fn the_locked_out_client_is_admitted(model: &Model) {
    let leader = model.leader();
    let pair = model.shell("shop/0", &format!("cat {DATA}/client.crt && echo && cat {DATA}/client.key"));
    model.shell(&leader, &format!("echo '{pair}' > /root/shop.pem"));
    let put = "--cert /root/shop.pem --key /root/shop.pem put order 1";
    assert!(model.etcdctl(&leader, &format!("{put} 2>&1 || true")).contains("permission denied"));
    model.wait_for(&leader, Active, "authentication locks out shop-db-");

    let check = model.run_action(&leader, &["restore", "check=true"]);
    let affected = check["affected-clients"].as_str().unwrap();
    let line = affected.lines().find(|line| line.starts_with("shop-db-")).unwrap();
    let command = line.split_once("restore: ").unwrap().1;
    assert!(model.shown(&leader).contains(command));
    assert!(
        model.run_action(&leader, &["list-clients"])["to-give-full-access"]
            .as_str()
            .unwrap()
            .contains(command)
    );
    model.paste(command);
    model.etcdctl(&leader, put);
    assert!(!model.check(&leader).shown(&leader).contains("locks out"));
}

mod long {
    use super::*;

    /// One member is restored, and then all of them twice. The last round repeats a cluster id,
    /// and has a root password that locks a client out.
    #[test]
    fn a_cluster_that_was_restored_by_hand_returns_to_the_charm() {
        let model = Model::with_cluster(PRESENT.without_waking(), 3);
        model.make_consumer("shop");
        let all = model.units("etcd");
        restore_by_hand(&model, &all[1..2], "alone");
        follow_the_status(&model);
        assert_eq!(model.get("etcd/2", "alone"), "kept");

        restore_by_hand(&model, &all, "first");
        follow_the_status(&model);
        assert_eq!(model.get("etcd/2", "first"), "kept");

        restore_by_hand(&model, &all, "second");
        for words in ["user add root:secret", "user grant-role root root", "auth enable"] {
            model.etcdctl("etcd/0", words);
        }
        follow_the_status(&model);
        assert_eq!(model.get("etcd/2", "second"), "kept");
        the_locked_out_client_is_admitted(&model);
        model.assert_one_cluster();
        model.assert_no_hook_failed();
    }
}
