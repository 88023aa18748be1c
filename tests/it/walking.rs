//! From an etcd that upstream no longer supports to the newest, one minor version after the other: three units
//! that the Python charm has left on 3.4, while a client writes and load balancers query each member's health.
//!
//! Three things would keep 3.6 from starting, or from knowing its members: the old store once had keys, each
//! health check on 3.4 has left a request to that store in the log, and two members were promoted on an early
//! 3.5.

use crate::OLD;
use crate::restoring::v2_key;
use crate::sim::{Kind, Model, RESTART_MS, Writer};
use crate::sources::{bring, folder, options, set, upstream};
use crate::taking_over::{take_over, with_earlier_charm};
use crate::upgrading::version;

/// A service that queries its machine's member every second, also after a power cut, and logs the answers.
const PROBER: &str = r"printf '%s\n' '[Service]' 'ExecStart=/bin/sh /root/probe' '[Install]' \
    WantedBy=multi-user.target > /etc/systemd/system/probe.service
echo 'while :; do curl -s --max-time 1 http://127.0.0.1:2381/health; echo; sleep 1; done >> /root/answers' > /root/probe
systemctl daemon-reload && systemctl enable --now probe";

fn probe(model: &Model, units: &[&str]) {
    for unit in units {
        model.shell(unit, PROBER);
    }
}

/// Fails the test unless each member has answered its prober since the last call.
fn assert_probed(model: &Model) {
    for unit in model.units("etcd") {
        model.shell(&unit, "grep -q true /root/answers && : > /root/answers");
    }
}

pub fn move_to(model: &Model, channel: &str) {
    model.configure(&format!("channel={channel}")).settle(model.units("etcd").len());
    assert_on(model, channel);
}

pub fn assert_on(model: &Model, channel: &str) {
    let minor = channel.split('/').next().unwrap();
    for unit in model.units("etcd") {
        assert!(version(model, &unit).starts_with(&format!("{minor}.")), "{unit}");
    }
}

/// Taken over from the Python charm, with a client.
fn left_on_3_4(kind: Kind) -> Model {
    let model = with_earlier_charm(kind, 3);
    for change in ["-X PUT -d value=old", "-X DELETE"] {
        model.shell(
            "etcd/0",
            &format!(
                "cd /var/snap/etcd/common && curl -fsSk --cert client.crt --key client.key https://127.0.0.1:2379/v2/keys/old {change}"
            ),
        );
    }
    take_over(&model);
    model.settle(3);
    model.make_consumer("consumer");
    probe(&model, &["etcd/0", "etcd/1", "etcd/2"]);
    model
}

/// A member that is promoted on an early patch of etcd 3.5 is stored in a way that can make 3.6 lose it.
fn replace_two_members_on_an_early_3_5(model: &Model) {
    let installed = crate::PRESENT.version();
    model.add_units(2).settle(5);
    probe(model, &["etcd/3", "etcd/4"]);
    model.remove_units(&["etcd/1", "etcd/2"], 3);
    for unit in model.units("etcd") {
        assert_eq!(version(model, &unit), installed);
    }
    if !crate::PRESENT.is_older_than([3, 5, 26]) {
        return;
    }
    model.configure("channel=3.6/stable");
    model.wait_all_blocked(
        &format!("runs {installed}, which can lose members during the upgrade to 3.6: upgrade all units to 3.5.26 or later first"),
    );
    model.configure("channel=3.5/stable").settle(3);
}

mod long {
    use super::*;
    use crate::UPGRADE_PATH;

    /// An election, which etcd begins within two seconds, and the time that the client takes to find its winner.
    const ELECTION_MS: u64 = 3000;

    /// From the store as far as its versions go, then with upstream releases, which replace the snap.
    #[test]
    fn three_units_of_the_python_charm_go_from_3_4_to_the_newest_etcd() {
        let folder = folder();
        let release = |&channel| (channel, options("/srv", &upstream(channel, folder.path())));
        let releases = Vec::from_iter(UPGRADE_PATH[1..].iter().map(release));
        let model = left_on_3_4(OLD);
        let writer = Writer::start(&model, "consumer/0");
        let before = model.member_ids("etcd/0");
        move_to(&model, "3.5/stable");
        assert_probed(&model);
        assert_eq!(model.member_ids("etcd/0"), before);
        replace_two_members_on_an_early_3_5(&model);

        for unit in model.units("etcd") {
            bring(&model, folder.path(), &unit);
        }
        let before = model.member_ids("etcd/0");
        for (channel, options) in &releases {
            set(&model, options);
            model.settle(3);
            assert_on(&model, channel);
            assert_probed(&model);
        }
        writer.stop(RESTART_MS);
        let saved = model.log().matches("saved a snapshot before the upgrade").count();
        assert!(saved >= releases.len(), "only {saved} snapshots for {} minor versions", releases.len());
        assert_eq!(model.member_ids("etcd/0"), before);
        for unit in model.units("etcd") {
            let left = model.shell(
                &unit,
                "ls -d /snap/etcd /var/snap/.etcd* /var/lib/etcd-charm/upgrade* 2>/dev/null || true",
            );
            assert_eq!(left, "", "{unit}: the snap was removed");
            assert_eq!(model.shell(&unit, "stat -c %F /var/snap/etcd/current"), "directory\n", "{unit}");
        }
        model.assert_no_hook_failed();
    }

    /// In the middle of each upgrade a machine loses power, a different one each time. All upgrades use
    /// the snap.
    #[test]
    fn machines_die_on_the_way_from_3_4_to_the_newest_etcd() {
        let model = left_on_3_4(OLD.without_waking());
        let writer = Writer::start(&model, "consumer/0");
        move_while_it_dies(&model, "3.5/stable", "etcd/0");
        replace_two_members_on_an_early_3_5(&model);
        let victims = ["etcd/3", "etcd/4", "etcd/0"].into_iter().cycle();
        for (channel, victim) in UPGRADE_PATH[1..].iter().zip(victims) {
            move_while_it_dies(&model, channel, victim);
        }
        writer.stop(ELECTION_MS);
        model.assert_no_hook_failed();
    }

    fn move_while_it_dies(model: &Model, channel: &str, victim: &str) {
        let ids = model.member_ids(victim);
        let mut watch = model.watch(victim, "within 'test -e /var/lib/etcd-charm/upgrade.json'");
        model.configure(&format!("channel={channel}"));
        assert!(watch.wait().unwrap().success(), "{victim} never began to switch");
        model.kill_machines([victim]);
        model.start_machines([victim]).settle(3);
        assert_on(model, channel);
        assert_probed(model);
        assert_eq!(model.member_ids(victim), ids);
    }

    mod full {
        #[test]
        fn three_units_of_the_python_charm_go_from_3_4_to_the_newest_etcd() {
            super::three_units_of_the_python_charm_go_from_3_4_to_the_newest_etcd();
        }

        #[test]
        fn machines_die_on_the_way_from_3_4_to_the_newest_etcd() {
            super::machines_die_on_the_way_from_3_4_to_the_newest_etcd();
        }
    }
}

/// The charm cannot migrate clients' keys in the old store: it reports them, and nothing is lost meanwhile.
/// Nobody else writes, so etcd has no reason to truncate its log before the upgrade, nor to record that the
/// remaining member is not the first one.
#[test]
fn keys_in_the_v2_store_are_left_to_the_operator() {
    let model = Model::with_cluster(OLD.without_waking(), 2);
    model.remove_units(&["etcd/0"], 1);
    let unit = "etcd/1";
    let old_store = |what: &str| v2_key(&model, unit, what);
    model.shell(unit, "curl -s http://127.0.0.1:2381/health");
    model.configure("enable_v2=true").settle(1);
    old_store("-X PUT -d value=kept");
    move_to(&model, "3.5/candidate");
    model.etcdctl(unit, "put kept value");
    model.configure("channel=3.6/stable");
    model.wait_all_blocked(
        "channel 3.6/stable: etcd 3.6 does not start on v2 keys: migrate them to v3, delete them, set enable_v2=false, then retry",
    );
    model.configure("enable_v2=false");
    model.wait_all_blocked(
        "channel 3.6/stable: etcd 3.6 does not start on v2 keys, and this unit's data contains some, such as /old: set enable_v2=true, migrate them to v3, delete them with their directories, set enable_v2=false, then retry",
    );
    model.configure("enable_v2=true");
    model.wait_all_blocked("");
    assert!(old_store("").contains("kept"));
    old_store("-X DELETE");
    model.configure("enable_v2=false").settle(1);
    assert_on(&model, "3.6/stable");
    assert_eq!(model.get(unit, "kept"), "value");
    assert_eq!(
        model.etcdctl(unit, "get etcd-charm/ --prefix"),
        "",
        "nothing written for the upgrade is left"
    );
    let log = model.log();
    assert!(log.contains("Clearing v2 requests from etcd's write-ahead log"), "{log}");
    let file = model.etcd_config(unit);
    assert!(file.contains("snapshot-count: 10000\n"), "{file}");
    model.assert_no_hook_failed();
}
