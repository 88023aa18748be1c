//! From Debian's real etcd package to the snap.

use crate::sim::{Active, Kind, Model, given_in, ids_in, wait_until};
use crate::sources::{broken_snap, folder};
use crate::{OLD, PRESENT, on_kinds};

const BLOCKED: &str = "Manual migration required: run the snap-upgrade action";

/// Without the index of manual pages, which takes longer than everything else.
const INSTALL: &str = "rm -f /var/lib/man-db/auto-update; dpkg -i /srv/3.4/*.deb >/dev/null";

/// A unit that waits for its operator, on a machine with the package's etcd 3.4 and a key in it; no relation.
pub fn with_package(kind: Kind) -> Model {
    let model = Model::with_quick_retries(kind.without_waking());
    model.deploy_easyrsa();
    // Invalid options keep the charm from installing anything until the package is there.
    model.deploy_etcd_with(1, &["--config", "bin-source=/none"]);
    model.wait_all_blocked("source-sum: required with bin-source");
    let packages = given_in("ETCD_PACKAGES", "3.4").display().to_string();
    model.run(&["scp", "-r", &packages, "etcd/0:/srv/"]);
    // Light machines inherit the host's accounts, and the package gives its data directory only to an account that it creates.
    model.shell("etcd/0", "if getent passwd etcd; then userdel etcd; fi");
    model.shell("etcd/0", &format!("{INSTALL} && ETCDCTL_API=3 etcdctl put kept here"));
    model.reset("bin-source");
    wait_for_the_operator(&model);
    model
}

pub fn wait_for_the_operator(model: &Model) {
    model.wait_all_blocked(BLOCKED);
}

/// Adds a second member on the same machine; none of the package's own options shows it.
const A_SECOND_MEMBER: &str = r#"
export ETCDCTL_API=3
set -a; eval "$(etcdctl member add second --peer-urls=http://127.0.0.1:3380 | grep ^ETCD_)"; set +a
setsid etcd --data-dir /srv/second --listen-peer-urls=http://127.0.0.1:3380 --listen-client-urls=http://127.0.0.1:3379 \
    --advertise-client-urls=http://127.0.0.1:3379 >/srv/second.log 2>&1 </dev/null &
timeout 200 sh -c 'until etcdctl put several members >/dev/null 2>&1; do sleep 0.2; done'
"#;

const SAVED_AND_ALONE_AGAIN: &str = r#"
set -e
export ETCDCTL_API=3
etcdctl snapshot save /srv/package.db >/dev/null
etcdctl del several >/dev/null
second=$(etcdctl member list | grep second | cut -d, -f1)
# etcd removes no member until both have been connected for five seconds. The removed one exits by itself.
timeout 200 sh -c "until etcdctl member remove $second >/dev/null 2>&1; do sleep 0.5; done"
"#;

/// Unchanged until the action runs; restored if that fails; then its data in a growing cluster.
fn the_package_becomes_the_snap(kind: Kind) {
    let model = with_package(kind);
    let pid = || model.shell("etcd/0", "systemctl show -p MainPID --value etcd");
    let before = pid();
    let refused = |more: &[&str]| {
        let words: Vec<&str> = ["snap-upgrade"].iter().chain(more).copied().collect();
        model.failing_action("etcd/0", &words)
    };
    model.shell("etcd/0", A_SECOND_MEMBER);
    let failure = refused(&[]);
    assert!(failure.starts_with("this unit has no certificates yet; "), "{failure}");
    model.integrate("etcd", "easyrsa");
    model.wait(&["easyrsa", "etcd", "--idle"]);
    let failure = refused(&[]);
    assert!(
        failure.starts_with("the Debian package's etcd is one of several members and was not migrated: "),
        "{failure}"
    );
    model.shell("etcd/0", SAVED_AND_ALONE_AGAIN);
    let failure = refused(&["use-resource=true"]);
    assert!(failure.starts_with("no etcd snap is attached"), "{failure}");
    model.run(&["lab", "fill-disk", "etcd/0", "--free", "300000"]);
    let failure = refused(&[]);
    assert!(failure.contains(" MiB are needed in /var/snap/etcd/current, "), "{failure}");
    model.run(&["lab", "free-disk", "etcd/0"]);
    assert_eq!(pid(), before, "the package's etcd was touched");

    let folder = folder();
    model.attach(&format!("etcd={}", broken_snap(folder.path())));
    let failure = refused(&["use-resource=true", "backup=false"]);
    assert!(
        failure.starts_with(
            "rolled back to the Debian package's etcd, which is running again: the snap's etcd does not start"
        ),
        "{failure}"
    );
    let told = model.shown("etcd/0");
    assert!(told.starts_with("blocked Manual migration required: "), "{told}");
    assert!(model.shell("etcd/0", "ETCDCTL_API=3 etcdctl get kept").contains("here"));

    // An empty file counts as none: new units install from the channel.
    let empty = folder.path().join("empty.snap");
    std::fs::write(&empty, "").unwrap();
    model.attach(&format!("etcd={}", empty.display()));

    let results = model.run_action("etcd/0", &["snap-upgrade"]);
    assert!(!model.log().contains("could not write to the Debian package's etcd"));
    let archive = results["backup"].as_str().unwrap();
    assert!(
        model
            .shell("etcd/0", &format!("stat -c %a:%U {archive}; tar tzPf {archive}"))
            .contains("default/member/snap/db")
    );
    let kept = results["data-kept"].as_str().unwrap();
    assert!(model.shell("etcd/0", &format!("ls {kept}/member/snap")).contains("db"));
    assert_eq!(model.shell("etcd/0", "dpkg-query -W 'etcd*' 2>/dev/null || true"), "");
    model.settle(1);
    assert!(model.etcdctl("etcd/0", "get kept").contains("here"));
    // The data of several members is transferred in a snapshot saved by the package's own tool.
    let snapshot = folder.path().join("package.db.gz").display().to_string();
    model.run(&["scp", "etcd/0:/srv/package.db", &snapshot]);
    model.attach(&format!("snapshot={snapshot}")).settle(1);
    model.run_action("etcd/0", &["restore"]);
    model.add_units(1).settle(2);
    assert!(model.etcdctl("etcd/1", "get kept").contains("here"));
    assert!(model.etcdctl("etcd/1", "get several").contains("members"));
    model.note_keys(2);
    model.assert_no_hook_failed();
}

/// As the Python charm left it: the package with the related authority's certificates, from this unit's
/// relation.
const WITH_TLS: &str = r#"
set -e
id=$(relation-ids certificates) tag=etcd_${name#etcd} address=$(network-get cluster --ingress-address)
mkdir -p /etc/etcd-tls && cd /etc/etcd-tls
relation-get -r $id ca easyrsa/0 > ca.crt
relation-get -r $id $tag.server.cert easyrsa/0 > server.crt
relation-get -r $id $tag.server.key easyrsa/0 > server.key
chown -R etcd . && chmod 600 server.key
cat > /etc/default/etcd <<END
ETCD_NAME=$name
ETCD_INITIAL_CLUSTER=$cluster
ETCD_LISTEN_PEER_URLS=https://0.0.0.0:2380
ETCD_LISTEN_CLIENT_URLS=https://0.0.0.0:2379
ETCD_INITIAL_ADVERTISE_PEER_URLS=https://$address:2380
ETCD_ADVERTISE_CLIENT_URLS=https://$address:2379
ETCD_CERT_FILE=$PWD/server.crt
ETCD_KEY_FILE=$PWD/server.key
ETCD_TRUSTED_CA_FILE=$PWD/ca.crt
ETCD_CLIENT_CERT_AUTH=true
ETCD_PEER_CERT_FILE=$PWD/server.crt
ETCD_PEER_KEY_FILE=$PWD/server.key
ETCD_PEER_TRUSTED_CA_FILE=$PWD/ca.crt
ETCD_PEER_CLIENT_CERT_AUTH=true
END
systemctl start --no-block etcd
"#;

/// etcdctl with the package's certificates.
fn package_etcdctl(model: &Model, unit: &str, words: &str) -> Option<String> {
    let line = format!(
        "cd /etc/etcd-tls && ETCDCTL_API=3 etcdctl --endpoints=https://127.0.0.1:2379 --cacert=ca.crt --cert=server.crt \
         --key=server.key {words}"
    );
    let output = model.attempt(&["ssh", unit, &line]);
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Three units with a cluster of the package's etcd 3.4.
fn with_package_cluster() -> Model {
    let model = Model::with_quick_retries(Kind { juju: PRESENT.juju, ..OLD }.without_waking());
    model.deploy_easyrsa();
    model.deploy_etcd_with(3, &["--config", "bin-source=/none"]);
    model.integrate("etcd", "easyrsa");
    model.wait_all_blocked("source-sum: required with bin-source");
    let packages = given_in("ETCD_PACKAGES", "3.4").display().to_string();
    for unit in UNITS {
        model.run(&["scp", "-r", &packages, &format!("{unit}:/srv/")]);
    }
    let install = format!("{INSTALL} && systemctl stop etcd && rm -rf /var/lib/etcd/default");
    for mut installed in UNITS.map(|unit| model.start(&["ssh", unit, &install])) {
        assert!(installed.wait().unwrap().success());
    }
    model.reset("bin-source");
    wait_for_the_operator(&model);
    // Nothing is requested from an authority while an option is invalid.
    model.wait(&["easyrsa", "etcd", "--idle"]);
    let status = model.status();
    let peer = |unit: &str| {
        let address = status["applications"]["etcd"]["units"][unit]["public-address"].as_str().unwrap();
        format!("{}=https://{address}:2380", unit.replace('/', ""))
    };
    let cluster = UNITS.map(peer).join(",");
    for unit in UNITS {
        let name = unit.replace('/', "");
        model.run(&["exec", "--unit", unit, &format!("name={name} cluster={cluster}\n{WITH_TLS}")]);
    }
    wait_until("the package's cluster", || package_etcdctl(&model, "etcd/0", "put kept here").is_some());
    model
}

const UNITS: [&str; 3] = ["etcd/0", "etcd/1", "etcd/2"];

mod long {
    use super::*;

    #[test]
    fn a_cluster_of_the_package_is_migrated_one_unit_at_a_time() {
        let model = with_package_cluster();
        let before = package_etcdctl(&model, "etcd/0", "member list").unwrap();
        let order = ["snap-upgrade", "backup=false"];
        model.shell("etcd/2", "systemctl stop etcd");
        let failure = model.failing_action("etcd/0", &order);
        assert!(failure.contains("was not migrated: etcd/2 is not healthy: "), "{failure}");
        assert!(failure.contains("or save a snapshot with the package's etcdctl"), "{failure}");
        model.shell("etcd/2", "systemctl start etcd");
        // No rename leaves a mount, even of the same disk.
        model.shell("etcd/0", "mount --bind /var/lib/etcd /var/lib/etcd");
        let failure = model.failing_action("etcd/0", &order);
        assert!(failure.contains("is not on the same mount as /var/snap/etcd/current: "), "{failure}");
        model.shell("etcd/0", "umount /var/lib/etcd");

        for unit in UNITS {
            if unit == "etcd/1" {
                // Its data has already been moved when the action is killed.
                let mut moved = model.kill_when(unit, "test -e /var/snap/etcd/current/member");
                model.action(unit, &order);
                assert!(moved.wait().unwrap().success(), "the data never moved");
            }
            model.run_action(unit, &order);
            // Once the ports have CAs of their own, a notice about the server CA's clients follows.
            let shown = model.shown(unit);
            assert!(shown.starts_with("active Healthy with 3 known peers"), "{shown}");
            // The leader does not count units that still run the package as lost.
            model.check_all();
            model.wait_for(unit, Active, "Healthy with 3 known peers");
            assert_eq!(model.get(unit, "kept"), "here", "{unit}");
            assert_eq!(model.shell(unit, "ls -d /var/lib/etcd/*/member 2>/dev/null || true"), "");
        }
        model.settle(3);
        assert_eq!(model.member_ids("etcd/0"), ids_in(&before), "all are the same members");
        model.assert_no_hook_failed();
    }

    on_kinds!(the_package_becomes_the_snap: OLD; PRESENT; full: PRESENT);

    /// As `apt install etcd` does it, for somebody who wants etcdctl. After a boot the package's empty server may have
    /// the ports.
    #[test]
    fn a_package_beside_a_serving_member_is_removed_and_never_migrated() {
        let model = Model::new(PRESENT.without_waking());
        model.deploy_etcd_with(1, &["--config", "certificate_authority=internal"]);
        model.settle(1);
        model.etcdctl("etcd/0", "put kept yes");
        let packages = given_in("ETCD_PACKAGES", "3.4").display().to_string();
        model.run(&["scp", "-r", &packages, "etcd/0:/srv/"]);
        model.shell("etcd/0", &format!("systemctl stop snap.etcd.etcd; {INSTALL}"));
        model.check_all().wait_all_blocked("remove the package: ");
        let refusal = model.failing_action("etcd/0", &["snap-upgrade"]);
        assert!(refusal.starts_with("nothing was changed: Debian's etcd is installed beside"), "{refusal}");

        let told = model.shown("etcd/0");
        let (_, command) = told.split_once("juju exec --unit etcd/0 -- ").unwrap();
        model.exec("etcd/0", command);
        model.check_all().settle(1);
        assert_eq!(model.get("etcd/0", "kept"), "yes");
        model.assert_no_hook_failed();
    }

    #[test]
    fn the_packages_data_stays_on_a_mount_of_its_own() {
        let model = with_package(OLD);
        model.integrate("etcd", "easyrsa");
        model.wait(&["easyrsa", "etcd", "--idle"]);
        model.shell("etcd/0", "mount --bind /var/lib/etcd /var/lib/etcd");
        let results = model.run_action("etcd/0", &["snap-upgrade", "backup=false"]);
        assert_eq!(results["data-kept"], "/var/lib/etcd/default");
        assert!(model.shell("etcd/0", "ls /var/lib/etcd/default/member/snap").contains("db"));
        model.settle(1);
        assert_eq!(model.get("etcd/0", "kept"), "here");
    }
}
