//! Only whom etcd was told of gets in: the table in SECURITY.md is made here, with real connections.

mod migration;
mod prometheus;
mod requests;
mod revocation;
mod secrets;
mod table;

use crate::certificates::{SHORT_DELAY, pids};
use crate::sim::{Active, DATA, Kind, Model, RESTART_MS, Writer, test_charm, wait_until};
use crate::{OLD_ETCD, on_kinds};
use table::{COMMON, carry, etcdctl, pack};

on_kinds!(who_can_do_what: NEWEST; OLD_ETCD);

fn who_can_do_what(kind: Kind) {
    let model = Model::new(kind.without_waking());
    model.deploy_easyrsa();
    model.deploy_etcd(2);
    model.integrate("etcd", "easyrsa");
    for name in ["consumer", "confined", "removed"] {
        model.deploy_consumer(name);
    }
    model.deploy_charm("consumer", "proxy");
    model.integrate("proxy:proxy", "etcd:proxy");
    model.deploy_charm("prometheus", "prometheus");
    model.integrate("prometheus", "etcd");
    for (name, version) in [("shop", "version=1"), ("older", "version=0")] {
        model.run(&["deploy", &test_charm("requirer"), name, "--config", version]);
        model.integrate(name, "etcd:etcd-client");
    }
    model.settle(2);
    model.wait_all_idle();
    model.make_leader("etcd/0");
    model.wait_for(
        "etcd/0",
        Active,
        "is not served: the etcd-client endpoint requires client_access=by_role",
    );
    assert!(!model.agreed().contains("PRIVATE KEY"), "{}", model.agreed());
    table::gather(&model);
    model.etcdctl("etcd/0", "user add theirs:secret");
    model.etcdctl("etcd/0", "role add theirs");
    model.etcdctl("etcd/0", "role grant-permission theirs --prefix readwrite /theirs/");
    model.etcdctl("etcd/0", "user grant-role theirs theirs");
    let snapshot = model.run_action("etcd/0", &["snapshot"])["snapshot"]["path"].as_str().unwrap().to_owned();

    model.run(&["config", "etcd", "client_access=by_role", "client_prefixes=confined=/confined/"]);
    // The oldest etcd does not enforce prefixes, so it admits no new restricted client.
    let has_requests = kind.channel != OLD_ETCD.channel;
    if !has_requests {
        model.wait_for("etcd/0", Active, "gets no credentials: etcd 3.4.");
        model.wait_for("etcd/1", Active, "restricted clients can watch all keys");
    }
    for name in ["shop", "older"].into_iter().filter(|_| has_requests) {
        model.wait_for(name, Active, &format!("User {name} of etcd {}", &kind.channel[..3]));
        carry(&model, &format!("{name}/0"), "/var/lib/requirer", name);
        // It was told no sooner than it could get in.
        let told = model.shell(&format!("{name}/0"), "cat /var/lib/requirer/uris");
        model.shell("etcd/0", &etcdctl(name, &format!("--endpoints {told} put /{name}/key value")));
    }
    model.settle(2);
    access_ends(&model, has_requests);
    table::compare(&model, has_requests);
    a_lost_list_is_written_again(&model);

    // The snapshot has neither the charm's users nor users and roles on, and the revocations are newer than it.
    let home = tempfile::tempdir().unwrap();
    let file = home.path().join("snapshot.tar.gz").display().to_string();
    model.run(&["scp", &format!("etcd/0:{snapshot}"), &file]);
    model.attach(&format!("snapshot={file}")).settle(1);
    model.run_action("etcd/0", &["restore"]);
    model.settle(1);
    table::compare(&model, has_requests);

    model.reset("client_access,client_prefixes").settle(1);
    assert_eq!(model.etcdctl("etcd/0", "user list"), "root\ntheirs\n");
    model.shell("etcd/0", &etcdctl("confined", "put /registry/key value"));
    assert!(!model.attempt(&["ssh", "etcd/0", &etcdctl("prometheus", "get /registry/key")]).status.success());
    if has_requests {
        assert!(!model.attempt(&["ssh", "etcd/0", &etcdctl("shop", "get /shop/key")]).status.success());
    }
    model.assert_no_hook_failed();
}

/// A relation, a person and a unit go. The first two have a watch open, which ends too.
fn access_ends(model: &Model, has_requests: bool) {
    let listed = model.run_action("etcd/1", &["list-clients"])["output"].as_str().unwrap().to_owned();
    let leak = if has_requests { ", until" } else { " (but can watch all keys on etcd 3.4." };
    for line in ["confined-db-", &format!(": db, only /confined/{leak}"), "person: person, not restricted"] {
        assert!(listed.contains(line), "{listed}");
    }
    assert_eq!(listed.contains("shop: etcd-client"), has_requests, "{listed}");
    let seen = |name: &str| model.shell("etcd/0", &format!("touch /tmp/{name}.seen; cat /tmp/{name}.seen"));
    let names = ["removed", "revoked", "person"];
    let watch =
        |name| format!("{} >/tmp/{name}.seen 2>&1", etcdctl(name, "watch news").replace("timeout 6", "exec"));
    let mut watches = names.map(|name| model.start(&["ssh", "etcd/0", &watch(name)]));
    let is_seen = |value: &str, name: &str| {
        model.etcdctl("etcd/0", &format!("put news {value}"));
        seen(name).contains(value)
    };
    wait_until("all watches to be open", || names.iter().all(|name| is_seen("before", name)));

    assert!(
        model.failing_action("etcd/1", &["revoke-client", "name=revoked"]).starts_with("only the leader")
    );
    let archive = "ls /home/ubuntu/etcd_credentials.tar.gz 2>/dev/null || true";
    assert_ne!(model.shell("etcd/0", archive), "");
    model.failing_action("etcd/0", &["package-client-credentials", "name=root"]);
    assert_eq!(model.shell("etcd/0", archive), "", "a failure has left somebody else's key");
    model.run_action("etcd/0", &["revoke-client", "name=revoked"]);
    model.run_action("etcd/0", &["revoke-client", "name=revoked-login"]);
    model.remove_relation("removed", "etcd");
    model.wait_all_idle();
    model.remove_units(&["etcd/1"], 1);
    model.check_all().settle(1);
    wait_until("the watch of a person to go on", || is_seen("after", "person"));
    assert!(!seen("removed").contains("after") && !seen("revoked").contains("after"));
    for watch in &mut watches {
        watch.kill().and_then(|()| watch.wait()).unwrap();
    }
}

fn a_lost_list_is_written_again(model: &Model) {
    let before = pids(model);
    for harm in ["rm", "truncate -s 20"] {
        model.harm("etcd/0", &format!("{harm} {COMMON}/revoked.crl"));
        model.check_all().settle(1);
        model.shell("etcd/0", &etcdctl("consumer", "get key"));
    }
    assert_eq!(pids(model), before);
}

mod long {
    use super::*;
    use crate::sim::released_charm;
    use crate::taking_over::{take_over, with_earlier_charm};
    use crate::{NEWEST, PRESENT};

    #[test]
    fn a_cluster_of_the_python_charm_turns_access_control_on_under_load() {
        turns_access_control_on(&with_earlier_charm(PRESENT, 3));
    }

    #[test]
    fn a_cluster_of_a_development_build_turns_access_control_on_under_load() {
        let model = Model::new(PRESENT);
        model.deploy_easyrsa();
        model.deploy_etcd_from(&released_charm("0.1.0"), "etcd", 3, &[]);
        model.integrate("etcd", "easyrsa").settle(3);
        turns_access_control_on(&model);
    }

    #[test]
    fn a_refresh_from_a_development_build_gives_and_takes_no_access() {
        let model = Model::new(PRESENT.without_waking());
        let options =
            ["certificate_authority=internal", "client_access=by_role", "client_prefixes=alice=/alice/"];
        let options = options.map(|option| ["--config", option]).concat();
        model.deploy_etcd_from(&released_charm("0.2.0"), "etcd", 3, &options);
        model.deploy_charm("requirer", "shop");
        model.integrate("shop", "etcd:etcd-client").wait_for("shop", Active, "User shop");
        carry(&model, "shop/0", "/var/lib/requirer", "shop");
        for person in ["alice", "revoked"] {
            model.wait_all_idle();
            pack(&model, person);
        }
        model.run_action(&model.leader(), &["revoke-client", "name=revoked"]);
        model.check_all().settle(3);
        let writer = Writer::deploy(&model);
        model.wait_all_idle();
        let urls = model.shell("shop/0", "cat /var/lib/requirer/uris");
        let assert_unchanged = || {
            let tries = [("shop", "/shop/a", true), ("shop", "/alice/a", false), ("alice", "/alice/a", true)];
            let tries =
                tries.into_iter().chain([("alice", "/shop/a", false), ("revoked", "/alice/a", false)]);
            for (holder, key, may) in tries {
                for url in urls.trim().split(',') {
                    let put =
                        etcdctl(holder, &format!("--command-timeout 2s --endpoints {url} put {key} value"));
                    assert_eq!(
                        model.attempt(&["ssh", "etcd/0", &put]).status.success(),
                        may,
                        "{holder} {key} {url}"
                    );
                }
            }
        };
        assert_unchanged();
        let (before, held) =
            (pids(&model), model.units("etcd").into_iter().find(|it| *it != model.leader()).unwrap());
        model.kill_hooks(&held, &[]);
        take_over(&model);
        wait_until("the leader to write the newer ledger", || model.agreed().contains("access-without-keys"));
        assert_unchanged();
        model.run(&["lab", "spare-hooks", &held]);
        model.settle(3);
        model.check_all().wait_all_idle();
        assert_unchanged();
        assert_eq!(pids(&model), before);
        writer.stop(1000);
    }

    /// Whether the pair in a consumer's directory gets an answer at this port and path of every member.
    fn gets_in(model: &Model, unit: &str, directory: &str, place: &str) -> bool {
        let status = model.status();
        let units = status["applications"]["etcd"]["units"].as_object().unwrap().values();
        let urls = units.map(|unit| format!("https://{}:{place}", unit["public-address"].as_str().unwrap()));
        let curl = "curl -fsS --http1.1 --fail-early --noproxy '*' --cacert ca.crt --cert client.crt --key client.key";
        let line = format!("cd {directory} && {curl} {}", urls.collect::<Vec<_>>().join(" "));
        model.attempt(&["ssh", unit, &line]).status.success()
    }

    fn turns_access_control_on(model: &Model) {
        let writer = Writer::deploy(model);
        model.wait_all_idle();
        model.shell("consumer/0", &format!("mkdir /tmp/old; cp {DATA}/*.crt {DATA}/*.key /tmp/old"));
        let old_pair_gets_in = |place| gets_in(model, "consumer/0", "/tmp/old", place);
        model.deploy_charm("consumer", "proxy");
        model.integrate("proxy:proxy", "etcd:proxy").wait_all_idle();
        assert!(old_pair_gets_in("2379/version") && old_pair_gets_in("2380/members"));
        let until = |what: &str, holds: &dyn Fn() -> bool| {
            wait_until(what, || {
                model.check_all().settle(3);
                holds()
            });
        };
        let trusts_only_own = |port: &str| {
            let said = |unit: &String| model.run_action(unit, &["health"])["access"][port] == "own authority";
            model.units("etcd").iter().all(said)
        };

        take_over(model);
        until("the proxy's time to begin", &|| model.shown("etcd/2").contains("have until"));
        assert!(gets_in(model, "proxy/0", DATA, "2380/members") && old_pair_gets_in("2380/members"));
        model.configure(SHORT_DELAY);
        until("the peer port to close", &|| trusts_only_own("peer-port"));
        assert!(old_pair_gets_in("2379/version") && !old_pair_gets_in("2380/members"));
        assert!(model.run_action("etcd/0", &["health"])["access"]["advice"].is_string());
        assert!(!model.agreed().contains("PRIVATE KEY"), "{}", model.agreed());

        model.deploy_charm("prometheus", "prometheus");
        model.integrate("prometheus", "etcd");
        for unit in model.units("etcd") {
            model.shell(&unit, "mkdir /srv/backups");
        }
        model.configure("backup_directory=/srv/backups").settle(3);
        let is_served = || {
            model.wait_all_idle();
            assert!(
                gets_in(model, "proxy/0", DATA, "2380/members")
                    && gets_in(model, "proxy/0", DATA, "2379/version")
            );
            let scraped = model.shell("prometheus/0", "scrape");
            assert!(
                scraped.lines().count() == 3 && scraped.matches("has_leader 1").count() == 3,
                "{scraped}"
            );
            let put: serde_json::Value =
                serde_json::from_str(&model.etcdctl("etcd/0", "put a b -w json")).unwrap();
            wait_until("the write to be in the store", || {
                let listed = model.await_backups("etcd/0", "restorable");
                let ends =
                    listed.split(" to ").filter_map(|rest| rest.split(',').next()?.parse::<u64>().ok());
                ends.max() >= put["header"]["revision"].as_u64()
            });
        };
        model.configure("client_access=by_role");
        until("users and roles", &|| model.etcdctl("etcd/0", "auth status").contains("true"));
        assert!(trusts_only_own("client-port") && !old_pair_gets_in("2379/version"));
        is_served();

        model.run(&["config", "etcd", "client_access=full", "client_authority=relation"]);
        until("the way back", &|| old_pair_gets_in("2379/version"));
        assert!(model.etcdctl("etcd/0", "auth status").contains("false"));
        is_served();
        writer.stop(RESTART_MS);
        model.assert_no_hook_failed();
    }

    #[cfg(target_arch = "x86_64")]
    #[test]
    fn kubernetes_writes_and_compacts_beside_a_confined_consumer() {
        let model = Model::with_cluster(NEWEST, 3);
        model.make_consumer("calico");
        let kubernetes = crate::sim::Kubernetes::deploy_with(&model, "--etcd-compaction-interval=5s");
        model.run(&["config", "etcd", "client_access=by_role", "client_prefixes=calico=/calico/"]);
        model.settle(3);
        model.wait_all_idle();
        assert!(model.etcdctl("etcd/0", "auth status").contains("true"));
        let revision = kubernetes.wait_for_objects();
        let is_refused = |name: &str, words: &str, why: &str| {
            let output = model.attempt(&["ssh", "etcd/0", &etcdctl(name, words)]);
            String::from_utf8_lossy(&output.stderr).contains(why)
        };
        carry(&model, "calico/0", DATA, "calico");
        pack(&model, "person");
        wait_until("a compaction", || {
            is_refused("person", &format!("get a --rev {revision}"), "has been compacted")
        });
        model.shell("etcd/0", &etcdctl("calico", "put /calico/key value"));
        for words in
            ["get /registry/ --prefix", "get /calico/ --from-key", "put /registry/key value", "compact 3"]
        {
            assert!(is_refused("calico", words, "permission denied"), "{words}");
        }
        // The judge reads through the JSON gateway.
        model.reset("client_access,client_prefixes").settle(3);
        kubernetes.finish("turning users and roles on and off", 3);
        model.assert_no_hook_failed();
    }
}
