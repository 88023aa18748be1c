//! Snapshots at their limits: a database many times larger than the allowed memory, and the old v2 store.

use std::ops::Range;
use std::time::Instant;

use crate::restoring::fetched_snapshot;
use crate::sim::{Kind, Model};
use crate::{PRESENT, on_kinds};

on_kinds!(the_v2_store_is_saved_where_there_is_one: PRESENT; OLD);

/// Number of values in the large database, 1 MiB each.
const VALUES: u64 = 256;
/// Maximum memory of the action in KiB.
const MEMORY_KIB: u64 = 64 << 10;

/// Values that gzip compresses quickly.
const NOISE: &str = "os.urandom(1 << 14) * 64";

/// Writes numbered values of 1 MiB each, given by a Python expression.
pub fn fill(model: &Model, numbers: Range<u64>, value: &str) {
    let places = format!("range({} + first, {}, 4)", numbers.start, numbers.end);
    let script = FILL.replace("PLACES", &places).replace("VALUE", value);
    model.shell("etcd/0", &format!("cat > /tmp/fill.py <<'END'\n{script}END\npython3 /tmp/fill.py"));
}

/// Through the gateway and on several connections, since a separate client for each value would take minutes.
const FILL: &str = r#"
import base64, http.client, os, ssl
from concurrent.futures import ThreadPoolExecutor

home = "/var/snap/etcd/common/"
tls = ssl.create_default_context(cafile=home + "ca.crt")
tls.load_cert_chain(home + "client.crt", home + "client.key")
text = lambda data: base64.b64encode(data).decode()
values = [text(VALUE) for _ in range(4)]

def write(first):
    server = http.client.HTTPSConnection("127.0.0.1", 2379, context=tls)
    for place in PLACES:
        document = '{"key": "%s", "value": "%s"}' % (text(b"large%d" % place), values[first])
        server.request("POST", "/v3/kv/put", document)
        answer = server.getresponse()
        said = answer.read()
        assert answer.status == 200, said

with ThreadPoolExecutor() as pool:
    list(pool.map(write, range(4)))
"#;

const V2: [&str; 2] = ["snapshot", "keys-version=v2"];

fn the_v2_store_is_saved_where_there_is_one(kind: Kind) {
    let model = Model::with_cluster(kind.without_waking(), 1);
    let refused = || model.action("etcd/0", &V2).1.unwrap_or_else(|| panic!("there is something to save"));
    assert!(
        refused().starts_with("keys-version: v2 cannot be saved: the v2 store is disabled; "),
        "{}",
        refused()
    );
    // The charm's own listener must not matter.
    model.run(&["config", "etcd", "enable_v2=true", "port=3379", "bind_to_all_interfaces=false"]);
    model.settle(1);
    assert_eq!(refused(), "keys-version: there are no v2 keys; use keys-version=v3 to save the v3 keys");
    model.shell("etcd/0", "test ! -e /home/ubuntu/etcd-snapshots");
    let etcdctl = "cd /var/snap/etcd/common; ETCDCTL_API=2 /snap/bin/etcd.etcdctl --ca-file ca.crt --cert-file client.crt \
                   --key-file client.key --endpoints https://127.0.0.1:3379";
    model.shell("etcd/0", &format!("for n in 1 2 3; do {etcdctl} set /old/key$n value$n; done"));
    model.etcdctl("etcd/0", "put new yes");

    let results = model.run_action("etcd/0", &V2);
    let snapshot = &results["snapshot"];
    let path = snapshot["path"].as_str().unwrap();
    assert_eq!(snapshot["keys"], "3");
    assert_eq!(results["copy"]["cmd"], format!("juju scp etcd/0:{path} .\n"));
    let sum = model.shell("etcd/0", &format!("sha256sum {path}; stat -c %a:%U {path}"));
    assert!(sum.starts_with(snapshot["sha256"].as_str().unwrap()) && sum.ends_with("600:ubuntu\n"), "{sum}");
    let left = model
        .shell("etcd/0", "ls -A /home/ubuntu/etcd-snapshots /var/snap/etcd/common | grep partial || true");
    assert_eq!(left, "");

    // A server on the saved data has the old keys, and none of the new.
    let url = "http://127.0.0.1:9379";
    let serve = format!(
        "mkdir /root/old && cd /root/old && tar xzf {path} && \
         (/snap/etcd/current/bin/etcd --data-dir . --enable-v2 --force-new-cluster --listen-client-urls {url} \
           --advertise-client-urls {url} --listen-peer-urls http://127.0.0.1:9380 >log 2>&1 & echo $! >pid) && \
         for n in $(seq 600); do ETCDCTL_API=2 /snap/bin/etcd.etcdctl --endpoints {url} ls -r /old >keys 2>&1 && break; sleep 0.2; done; \
         sort keys; ETCDCTL_API=2 /snap/bin/etcd.etcdctl --endpoints {url} get /old/key2; \
         ETCDCTL_API=3 /snap/bin/etcd.etcdctl --endpoints {url} get new; kill $(cat pid)"
    );
    assert_eq!(model.shell("etcd/0", &serve), "/old/key1\n/old/key2\n/old/key3\nvalue2\n");
    v2_keys_are_neither_called_saved_nor_deleted_unasked(&model, etcdctl);
    model.shell("etcd/0", &format!("{etcdctl} set /old/key2 value2"));
    by_default_the_v2_store_stays_while_it_has_keys(&model, etcdctl);
    model.assert_no_hook_failed();
}

/// Takes a v2 store with three keys, and leaves it empty.
fn v2_keys_are_neither_called_saved_nor_deleted_unasked(model: &Model, etcdctl: &str) {
    let home = tempfile::tempdir().unwrap();
    let unsaved = "the v2 store has 3 keys, which no backup or v3 snapshot contains";
    for action in ["checkup", "snapshot", "create-backup"] {
        let results = model.run_action("etcd/0", &[action]).to_string();
        assert!(results.contains(unsaved), "{results}");
        assert!(results.contains("juju run etcd/0 snapshot keys-version=v2"), "{results}");
    }
    model.attach(&format!("snapshot={}", fetched_snapshot(model, "etcd/0", &home, "v3"))).settle(1);
    let refusal = model.failing_action("etcd/0", &["restore"]);
    assert!(refusal.starts_with(&format!("nothing was changed: {unsaved}")), "{refusal}");
    let check = model.run_action("etcd/0", &["restore", "check=true"]);
    assert!(check["warning"].as_str().unwrap().contains(unsaved) && check["plan"].is_string(), "{check}");
    assert_eq!(model.shell("etcd/0", &format!("{etcdctl} get /old/key2")), "value2\n");

    assert_eq!(check["next"].as_str().unwrap().trim(), "juju run etcd/0 restore accept-loss=true --wait=30m");
    model.run_action("etcd/0", &["restore", "accept-loss=true"]);
    model.settle(1);
    assert_eq!(model.shell("etcd/0", &format!("{etcdctl} ls /")).trim(), "");
    assert!(model.run_action("etcd/0", &["snapshot"])["snapshot"]["warning"].is_null());
}

/// Without the option, the v2 store stays on while it has keys: on this unit without a restart, and on a unit
/// that joins. Once the keys are gone, it is turned off.
fn by_default_the_v2_store_stays_while_it_has_keys(model: &Model, etcdctl: &str) {
    let pid = || model.server_pid("etcd/0");
    let before = pid();
    model.reset("enable_v2").settle(1);
    assert_eq!(pid(), before, "nothing has changed for it");
    model.add_units(1).settle(2);
    assert_eq!(model.shell("etcd/1", &format!("{etcdctl} get /old/key2")), "value2\n");
    model.shell("etcd/1", &format!("{etcdctl} rm -r /old"));
    // Any full check will do.
    model.configure("nagios_context=lab").settle(2);
    for unit in ["etcd/0", "etcd/1"] {
        let file = model.shell(unit, "grep enable-v2 /var/snap/etcd/common/etcd.conf.yml");
        assert_eq!(file, "enable-v2: false\n", "{unit}");
    }
    assert_ne!(pid(), before);
}

/// Like NFS with `root_squash`, this overlay lets root write but not give files away, because it works with the rights of
/// the process that has mounted it.
const MOUNT_SHARE: &str = "mkdir /srv/export && mount -t tmpfs export /srv/export && cd /srv/export && \
    mkdir lower upper work && \
    setpriv --bounding-set=-chown mount -t overlay share -o lowerdir=lower,upperdir=upper,workdir=work /home/ubuntu";

#[test]
fn a_share_that_refuses_chown_takes_everything_but_private_keys() {
    let model = Model::with_cluster(PRESENT, 1);
    model.shell("etcd/0", MOUNT_SHARE);
    let save = |words: &[&str]| {
        let results = model.run_action("etcd/0", words);
        let warning = results["copy"]["warning"].as_str().unwrap_or_default();
        assert!(warning.starts_with("juju scp cannot read /home/ubuntu/"), "{words:?}: {results}");
    };
    save(&["snapshot"]);
    save(&["snapshot", "target=/home/ubuntu"]);
    save(&["debug"]);
    save(&["cis-benchmark"]);
    model.run_action("etcd/0", &["create-backup"]);
    save(&["restore", "revision=latest", "skip-backup=false"]);
    let refusal = model.failing_action("etcd/0", &["package-client-credentials"]);
    assert!(refusal.starts_with("cannot make ubuntu the owner of "), "{refusal}");
    model.shell("etcd/0", "test ! -e /home/ubuntu/etcd_credentials.tar.gz");
}

mod long {
    use super::*;

    #[test]
    fn a_large_snapshot_takes_little_memory() {
        let model = Model::with_cluster(PRESENT.without_waking(), 1);
        let begun = Instant::now();
        fill(&model, 0..VALUES, NOISE);
        eprintln!("filled in {:.1?}", begun.elapsed());

        // The largest size of the action so far, checked ten times a second. The charm's services have the same name.
        let watch = "while [ ! -e /tmp/over ]; do \
                   for p in $(pgrep -a -x dispatch | grep -vE ' (backups|wake)$' | cut -d ' ' -f 1); do \
                     grep VmHWM /proc/$p/status; \
                   done; sleep 0.1; \
                 done 2>/dev/null | sort -n -k 2 | tail -n 1";
        let watch = model.start(&["ssh", "etcd/0", watch]);
        let begun = Instant::now();
        let results = model.run_action("etcd/0", &["snapshot"]);
        eprintln!("saved in {:.1?}", begun.elapsed());
        model.shell("etcd/0", "touch /tmp/over");
        let seen = String::from_utf8(watch.wait_with_output().unwrap().stdout).unwrap();
        let most: u64 = seen.split_whitespace().nth(1).unwrap_or_else(|| panic!("{seen}")).parse().unwrap();
        eprintln!("memory: {most} KiB");
        assert!(most < MEMORY_KIB, "{seen}");

        let bytes = |key: &str| results["snapshot"][key].as_str().unwrap().parse::<u64>().unwrap();
        assert!(bytes("db-size-bytes") > VALUES << 20, "{results}");
        assert!(bytes("keys") >= VALUES, "{results}");
    }
}
