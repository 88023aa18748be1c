//! Every action in bad circumstances: each one answers in time, with the cause and what to do, and a failure
//! leaves nothing behind.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::PRESENT;
use crate::backups::helpers::{await_health, store};
use crate::sim::{Model, assert_at_most};

/// Maximum time for an answer.
const BOUND: Duration = Duration::from_secs(30);

/// The result of an action.
enum End {
    Well,
    /// Failed with a message that starts like this. `VERSION` stands for the installed one.
    Failed(&'static str),
}
use End::{Failed, Well};

/// Actions and their results.
type Rows = &'static [(&'static [&'static str], End)];

const NO_CERTIFICATES: End = Failed(
    "this unit has no certificates yet; relate etcd to a certificate provider and wait until the unit is active",
);
const NOT_RUNNING: End = Failed(
    "etcd is not running on this unit; run the action on another unit, or check juju status to see what this unit is waiting for",
);
const NO_DOWNGRADE: End = Failed(
    "etcd VERSION cannot be downgraded, only 3.6 and later can; restore the last snapshot of 3.4 in a new application",
);
const NO_DATA: End = Failed("this unit has no data to recover from; run the action on a unit that has data");
const NOT_ATTACHED: End =
    Failed("no etcd snap is attached, or the file is empty; attach one: juju attach-resource etcd ");
const NO_PACKAGE: End = Failed("the Debian etcd package is not installed on this unit; ");
const NO_SNAPSHOT: End =
    Failed("no snapshot is attached, or the file is empty: run juju attach-resource etcd snapshot=FILE.gz, ");
const NO_STORE: End = Failed(
    "this unit has no backup store; unless its status says why, relate s3-credentials or azure-storage-credentials, or ",
);
const NO_CLIENT: End = Failed("name: there is no client \"nobody\"; ");
const NOT_LOST: End =
    Failed("a quorum of the 3 members is responding, so there is nothing to recover; run the health action");
const NO_ROLLBACK: End = Failed(
    "there is nothing to retry: no unit has rolled back a configuration or an upstream release, and this unit has not rolled back a snap; ",
);
const NO_VOTER: End = Failed("this unit has no voting member; see its status");
const NO_RETURN: End =
    Failed("etcd may not start again: 128 MiB are needed in its data directory, but only 0 MiB are free; ");
const V2_OFF: End = Failed("keys-version: v2 cannot be saved: the v2 store is disabled; ");

const NOTHING_INSTALLED: Rows = &[
    (&["pause", "force=true"], NO_VOTER),
    (&["resume"], NO_VOTER),
    (&["restart"], NO_VOTER),
    (&["health"], Failed("etcd is not running on this unit; the next hook will try this step: ")),
    (&["snapshot"], NO_CERTIFICATES),
    (
        &["snapshot", "keys-version=v2"],
        Failed("keys-version: v2 cannot be saved: this unit has no etcd configuration yet; "),
    ),
    (&["restore"], NO_SNAPSHOT),
    (&["create-backup"], NO_STORE),
    (&["list-backups"], NO_STORE),
    (&["list-clients"], Well),
    (&["revoke-client", "name=nobody"], NO_CLIENT),
    (&["rotate-ca", "confirm=true"], Failed("nothing was started: the cluster is not ready; ")),
    (&["verify-backup"], NO_STORE),
    (&["list-changes"], NO_STORE),
    (&["restore-keys", "prefix=/a/", "revision=2"], NO_STORE),
    (&["checkup"], Well),
    (&["cis-benchmark"], NOT_RUNNING),
    (&["package-client-credentials"], NO_CERTIFICATES),
    (&["package-client-certificates"], NO_CERTIFICATES),
    (&["generate-client-certificates"], NO_CERTIFICATES),
    (
        &["install"],
        Failed("etcd is not installed yet; the charm will install it automatically: see the unit's status"),
    ),
    (
        &["upgrade", "check=true"],
        Failed("etcd is not installed yet; the charm will install it automatically: see the unit's status"),
    ),
    (
        &["downgrade", "check=true"],
        Failed("etcd is not installed yet; the charm installs it automatically: see the unit's status"),
    ),
    (&["snap-upgrade"], NO_PACKAGE),
    (&["alarm-list"], NO_CERTIFICATES),
    (&["alarm-disarm"], NO_CERTIFICATES),
    (&["compact"], NO_CERTIFICATES),
    (&["defrag"], NO_CERTIFICATES),
    (&["maintain"], NO_CERTIFICATES),
    (&["recover-quorum"], NO_DATA),
    (&["recover-quorum", "confirm=true"], NO_DATA),
    (&["remove-old-data", "confirm=true"], Well),
    (&["retry-change"], NO_ROLLBACK),
    (&["replace-data"], Failed("nothing was changed: no quorum confirms that this unit has a voting member")),
    (&["debug"], Well),
];

const NO_MEMBER: End = Failed("cannot reach a working member: cannot reach https://127.0.0.1:2379: ");

const STOPPED: Rows = &[
    (&["health"], Failed("etcd is not running on this unit; to start it: juju run etcd/0 restart")),
    (&["snapshot"], NOT_RUNNING),
    (
        &["snapshot", "keys-version=v2"],
        Failed("keys-version: v2 cannot be saved: etcd is not running on this unit; "),
    ),
    (&["restore"], NO_SNAPSHOT),
    (&["create-backup"], NO_MEMBER),
    (&["list-backups"], Well),
    (&["list-clients"], Well),
    (&["revoke-client", "name=nobody"], NO_CLIENT),
    (&["rotate-ca"], Well),
    (&["verify-backup"], NO_MEMBER),
    (&["list-changes"], Well),
    (&["restore-keys", "prefix=/a/", "revision=2"], NO_MEMBER),
    (&["checkup"], Well),
    (&["cis-benchmark"], NOT_RUNNING),
    (&["package-client-credentials"], NOT_RUNNING),
    (&["package-client-certificates"], NOT_RUNNING),
    (&["generate-client-certificates"], NOT_RUNNING),
    (&["install"], NOT_ATTACHED),
    (&["upgrade", "check=true"], Well),
    (&["downgrade", "check=true"], NO_DOWNGRADE),
    (&["snap-upgrade"], NO_PACKAGE),
    (&["alarm-list"], NOT_RUNNING),
    (&["alarm-disarm"], NOT_RUNNING),
    (&["compact"], NOT_RUNNING),
    (&["defrag"], NOT_RUNNING),
    (&["maintain"], NOT_RUNNING),
    (&["recover-quorum"], NOT_LOST),
    (&["recover-quorum", "confirm=true"], NOT_LOST),
    (&["pause"], Well),
    (&["restart"], Failed("this unit is paused; resume it first: juju run etcd/0 resume")),
    (&["resume"], Well),
    (&["remove-old-data", "confirm=true"], Well),
    (&["retry-change"], NO_ROLLBACK),
    (&["replace-data"], Failed("nothing was changed: this member has the majority's data")),
    (&["debug"], Well),
];

const NO_ROOM: End = Failed(
    "cannot defragment etcd/0: 33 MiB are needed in /var/snap/etcd/current, but only 0 MiB are free; free some disk space ",
);
const UNWRITABLE: End = Failed(
    "cannot write /home/ubuntu/etcd_credentials.tar.gz; check the disk, then run the action again: No space left ",
);

const DISK_FULL: Rows = &[
    (&["pause"], NO_RETURN),
    (&["resume"], Well),
    (&["restart"], NO_RETURN),
    (&["health"], Well),
    (
        &["snapshot"],
        Failed(
            "cannot save a snapshot: 129 MiB are needed in /home/ubuntu/etcd-snapshots, but only 0 MiB are free; free some space or ",
        ),
    ),
    (&["snapshot", "keys-version=v2"], V2_OFF),
    (&["restore"], NO_SNAPSHOT),
    (&["create-backup"], Failed("434 MiB are needed in /var/lib/etcd-charm/backups/work/action, ")),
    (&["list-backups"], Well),
    (&["list-clients"], Well),
    (&["revoke-client", "name=nobody"], NO_CLIENT),
    (&["rotate-ca"], Well),
    (&["verify-backup"], Failed("the restore drill could not run: 434 MiB are needed in ")),
    (&["list-changes"], Failed("498 MiB are needed in /var/lib/etcd-charm/backups/work/action, ")),
    (&["restore-keys", "prefix=/a/", "revision=1000000"], Failed("nothing was changed: ")),
    (&["checkup"], Well),
    (&["cis-benchmark"], Failed("cannot write /home/ubuntu/cis-benchmark.txt; ")),
    (&["package-client-credentials"], UNWRITABLE),
    (&["package-client-certificates"], UNWRITABLE),
    (&["generate-client-certificates"], UNWRITABLE),
    (&["install"], NOT_ATTACHED),
    (&["upgrade", "check=true"], Well),
    (&["downgrade", "check=true"], NO_DOWNGRADE),
    (&["snap-upgrade"], NO_PACKAGE),
    (&["alarm-list"], Well),
    (&["alarm-disarm"], Well),
    (&["compact"], Well),
    (&["defrag"], NO_ROOM),
    (&["maintain"], NO_ROOM),
    (&["recover-quorum"], NOT_LOST),
    (&["recover-quorum", "confirm=true"], NOT_LOST),
    (&["remove-old-data", "confirm=true"], Well),
    (&["retry-change"], NO_ROLLBACK),
    (&["replace-data"], Failed("nothing was changed: this member has the majority's data")),
    (&["debug"], Failed("cannot write /home/ubuntu/etcd-debug-")),
];

const JOINING: End = Failed("cannot defragment now: member ");

/// Only the actions that a joining member could affect.
const SOMEBODY_JOINS: Rows = &[
    (&["health"], Failed("a member is still joining: ")),
    (&["snapshot"], Well),
    (&["package-client-credentials"], Well),
    (&["compact"], Well),
    (&["defrag"], JOINING),
    (&["maintain"], JOINING),
    (&["recover-quorum", "confirm=true"], Failed("a quorum of the 4 members is responding, ")),
];

const BUSY: End = Failed(
    "etcd/2 is running maintenance on this cluster (lock etcd-charm/maintenance); retry once it has finished",
);

const MAINTAINED_ELSEWHERE: Rows = &[
    (&["health"], Well),
    (&["snapshot"], Well),
    (&["defrag"], BUSY),
    (&["maintain"], BUSY),
    (&["compact"], BUSY),
];

const ONE_CUT_OFF: End = Failed("cannot defragment now: etcd/1 unreachable; ");

const PEER_CUT_OFF: Rows = &[
    (&["pause"], Failed("the cluster cannot spare this member: ")),
    (&["health"], Failed("UnHealthy with 3 known peers: etcd/1 (")),
    (&["snapshot"], Well),
    (&["package-client-credentials"], Well),
    (&["compact"], Well),
    (&["defrag"], ONE_CUT_OFF),
    (&["maintain"], ONE_CUT_OFF),
    (&["recover-quorum", "confirm=true"], NOT_LOST),
    (&["debug"], Well),
];

#[test]
fn every_action_answers_where_nothing_could_be_installed() {
    let no_store = tempfile::tempdir().unwrap();
    let model = Model::with_store(PRESENT.without_waking(), no_store.path().to_owned());
    model.deploy_etcd(1);
    model.wait_all_blocked("");
    let before = files(&model);
    all_end(&model, "etcd/0", NOTHING_INSTALLED);
    let (health, _) = model.action("etcd/0", &["health"]);
    let message = health["status"]["message"].as_str().unwrap().trim_end();
    assert_eq!(format!("blocked {message}"), model.shown("etcd/0"));
    assert_eq!(files(&model), before);
    model.assert_no_hook_failed();
}

#[test]
fn every_action_answers_on_a_cluster_in_trouble() {
    let model = Model::with_cluster(PRESENT.without_waking(), 3);
    await_health(&model, "etcd/0", "ok");
    // Without a segment in the change log, list-changes reads nothing and so needs no space.
    store(&model, "/before/full yes");
    let before = files(&model);
    model.run(&["lab", "fill-disk", "etcd/0"]);
    all_end(&model, "etcd/0", DISK_FULL);
    model.run(&["lab", "free-disk", "etcd/0"]);
    assert_eq!(files(&model), before);

    model.shell("etcd/0", "systemctl stop snap.etcd.etcd");
    all_end(&model, "etcd/0", STOPPED);
    assert_eq!(files(&model), before);
    model.shell("etcd/0", "systemctl stop snap.etcd.etcd");
    let advice = model.failing_action("etcd/0", &["health"]);
    assert_eq!(model.shown("etcd/0"), format!("blocked {advice}"));
    model.paste(advice.split_once("to start it: ").unwrap().1);
    model.settle(3);

    // etcd requires its members to have been connected for some seconds.
    let add = "for n in $(seq 30); do \
                 etcdctl member add late --learner --peer-urls=https://10.255.0.1:2380 -w json 2>/dev/null && exit; \
                 sleep 1; \
               done; exit 1";
    let added = model.shell("etcd/0", &format!(". /etc/profile.d/etcd.sh; {add}"));
    all_end(&model, "etcd/0", SOMEBODY_JOINS);
    let added: Value = serde_json::from_str(&added).unwrap();
    let id = added["member"]["ID"].as_u64().unwrap();
    model.etcdctl("etcd/0", &format!("member remove {id:x}"));

    let granted = model.etcdctl("etcd/0", "lease grant 600");
    let lease = granted.split_whitespace().nth(1).unwrap();
    model.etcdctl("etcd/0", &format!("put etcd-charm/maintenance etcd/2 --lease={lease}"));
    all_end(&model, "etcd/1", MAINTAINED_ELSEWHERE);
    model.etcdctl("etcd/0", &format!("lease revoke {lease}"));

    at_once(&model);
    model.run(&["lab", "cut", "etcd/1"]);
    all_end(&model, "etcd/0", PEER_CUT_OFF);
    model.run(&["lab", "heal", "etcd/1"]);
    model.wait_for("etcd/0", crate::sim::Blocked, "UnHealthy with 3 known peers: etcd/1 does not respond");
    crate::sim::wait_until("good health", || model.action("etcd/0", &["health"]).1.is_none());
    model.settle(3);
    for unit in ["etcd/0", "etcd/1"] {
        let open = "find /home/ubuntu /var/snap/etcd/common /var/lib/etcd-charm -type f -perm /077 ! -path \"*/kept/*\" ! -name \"*.cr[tl]\" ! -name dispatch";
        assert_eq!(model.shell(unit, open), "", "others can read these");
    }
    model.assert_no_hook_failed();
}

#[test]
fn the_tables_are_those_of_actions_yaml() {
    let declared: Value = yaml_serde::from_str(include_str!("../../actions.yaml")).unwrap();
    let declared: BTreeSet<&str> = declared.as_object().unwrap().keys().map(String::as_str).collect();
    for rows in [NOTHING_INSTALLED, STOPPED, DISK_FULL] {
        let asked: BTreeSet<&str> = rows.iter().map(|(words, _)| words[0]).collect();
        assert_eq!(asked, declared);
    }
}

fn all_end(model: &Model, unit: &str, rows: Rows) {
    let version = crate::PRESENT.version();
    for (words, end) in rows {
        let begun = Instant::now();
        let (results, failure) = model.action(unit, words);
        assert_at_most(BOUND, begun.elapsed(), &words.join(" "));
        assert!(!results.to_string().contains("may now have a gap"), "{words:?}: {results}");
        match (end, failure) {
            (Well, failure) => assert_eq!(failure, None, "{words:?}: {results}"),
            (Failed(_), None) => panic!("{words:?} succeeded: {results}"),
            (Failed(beginning), Some(message)) => {
                assert!(message.starts_with(&beginning.replace("VERSION", &version)), "{words:?}: {message}");
                let told =
                    message.contains("; ") || message.contains(": juju ") || message.contains(": run juju ");
                assert!(
                    told && !message.contains('\n'),
                    "{words:?}: no cause and remedy in one line: {message}"
                );
            }
        }
    }
}

/// The files that an operator would find, except for requested bundles.
fn files(model: &Model) -> String {
    model.shell(
        "etcd/0",
        "find /home/ubuntu /var/backups /opt /var/snap/etcd/common /var/snap/etcd/current/ /var/lib/etcd-charm -maxdepth 2 2>/dev/null | \
         grep -v '/etcd-debug-\\|^/home/ubuntu$\\|^/home/ubuntu/snap' | sort",
    )
}

/// All three ask the same cluster, but do not wait for each other.
fn at_once(model: &Model) {
    let units = ["etcd/0", "etcd/1", "etcd/2"];
    let running = units.map(|unit| model.start(&["run", unit, "snapshot", "--format", "json"]));
    for (unit, run) in units.into_iter().zip(running) {
        let output = run.wait_with_output().unwrap();
        let answer: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!(answer[unit]["status"], "completed", "{answer}");
    }
}
