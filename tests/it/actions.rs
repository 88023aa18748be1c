//! The actions as an operator runs them.

use serde_json::Value;

use crate::incidents::assert_as_documented;
use crate::sim::{Kind, Model, SERVER_PID};
use crate::{OLD, PRESENT};

/// This outlasts an action's first search for the quorum, which takes 4.5 s.
const FROZEN_S: u32 = 6;

#[test]
fn an_election_is_not_reported_as_a_lost_quorum() {
    let model = Model::with_cluster(PRESENT.without_waking(), 2);
    let saved = during_an_election(&model, "snapshot");
    assert!(saved["snapshot"]["path"].is_string() && saved["snapshot"]["warning"].is_null(), "{saved}");
    let checked = during_an_election(&model, "health");
    assert!(!checked["what-was-found"].as_str().unwrap().contains("quorum"), "{checked}");
}

/// Runs an action on the raft leader, which steps down because the other member is frozen for a while. That member
/// still accepts connections, and the two hold an election once it continues.
fn during_an_election(model: &Model, action: &str) -> Value {
    let units = model.units("etcd");
    let leader = model.raft_leader(&units);
    let follower = units.iter().find(|unit| **unit != leader).unwrap();
    let term_before = model.raft_term(&leader);
    model.harm(follower, &format!("kill -STOP {SERVER_PID}"));
    let mut thaw = model.watch(follower, &format!("sleep {FROZEN_S}; kill -CONT {SERVER_PID}"));
    let (results, _) = model.action(&leader, &[action]);
    assert!(thaw.wait().unwrap().success());
    assert!(model.raft_term(&leader) > term_before, "there was no election");
    results
}

/// Takes four healthy units, and kills two of their machines.
pub fn health_tells_the_truth(model: &Model, kind: Kind) {
    let results = model.run_action("etcd/1", &["health"]);
    for stream in ["stdout", "Stdout", "stderr", "Stderr"] {
        assert!(results[stream].is_null(), "{results}");
    }
    let output = results["output"].as_str().unwrap();
    assert_eq!(output.lines().last(), Some("cluster is healthy"), "{output}");
    assert_eq!(results.to_string().contains("2026-06-01"), kind.channel == OLD.channel, "{results}");
    assert_eq!(results["access"]["by-role"], "not in use");
    let days = results["certificates"]["days-left"].as_str().and_then(|days| days.parse::<u32>().ok());
    assert!(days.is_some_and(|days| days > 30), "{results}");
    assert_eq!(output.matches(" is healthy: got healthy result from https://").count(), 4, "{output}");
    for key in ["leader-changes", "slow-syncs", "memory-mib", "watchers"] {
        let figure = results["members"]["etcd2"][key].as_str();
        assert!(figure.is_some_and(|figure| figure.parse::<u64>().is_ok()), "{key}: {results}");
    }
    model.kill_machines(["etcd/2"]);
    let (results, failure) = model.action("etcd/1", &["health"]);
    let output = results["output"].as_str().unwrap();
    assert_eq!(output.lines().last(), Some("cluster is unhealthy"), "{output}");
    assert!(failure.as_ref().unwrap().contains("juju remove-unit --force etcd/2"), "{failure:?}");
    assert!(results["what-was-found"].as_str().unwrap().starts_with("problem: UnHealthy "), "{results}");
    assert_as_documented(model, "etcd/1", "A dead machine");
    model.kill_machines(["etcd/0"]);
    let (_, failure) = model.action("etcd/1", &["health"]);
    assert!(failure.as_deref().unwrap_or_default().contains(" known peers: no quorum; "), "{failure:?}");
    assert_as_documented(model, "etcd/1", "A lost quorum");
}

/// Statuses and the manual advise the first command, and Juju's users know the second.
pub fn exec_runs_update_status(model: &Model) {
    let updates_the_status = |command: &str| {
        model.exec("etcd/0", "status-set blocked outdated; rm -f /run/etcd-charm.status");
        let printed = model.exec("etcd/0", command);
        assert!(printed.starts_with("active: Healthy with") && printed.lines().count() == 1, "{printed}");
        let shown = model.shown("etcd/0");
        assert!(shown.contains("Healthy with"), "{command}: {shown}");
    };
    updates_the_status("hooks/update-status");
    updates_the_status("JUJU_DISPATCH_PATH=hooks/update-status ./dispatch");
}

/// Charmed Kubernetes' own test looks for these words in the summary.
pub fn the_cis_benchmark_finds_only_what_is_wrong(model: &Model) {
    let summary = || model.run_action("etcd/0", &["cis-benchmark"])["summary"].as_str().unwrap().to_owned();
    assert!(summary().contains("\n0 checks FAIL"), "{}", summary());
    model.shell("etcd/0", "chmod 755 /var/snap/etcd/current/member");
    assert!(summary().contains("\n1 checks FAIL"), "{}", summary());
    let report = model.shell("etcd/0", "cat /home/ubuntu/cis-benchmark.txt");
    let failed = report.lines().find(|line| line.starts_with("[FAIL] 1.1.11 ")).unwrap();
    model.shell("etcd/0", failed.split_once("; run ").unwrap().1);
    assert!(summary().contains("\n0 checks FAIL"), "{}", summary());
}

/// As guides and backup scripts call it: in root's shell, and in a script that this shell starts.
pub fn etcdctl_takes_flags_beside_its_variables(model: &Model) {
    let call = "etcdctl --endpoints=https://127.0.0.1:2379 --cacert ca.crt --cert client.crt --key=client.key member list";
    let line = format!("cd /var/snap/etcd/common && {call} && bash -c \"{call}\" && etcdctl member list");
    let listed = model.shell("etcd/0", &format!("bash -lc '{line}'"));
    assert_eq!(listed.matches("etcd0").count(), 3, "{listed}");
}

/// Runs a command as sudo does: with its search path, and without a profile or the caller's variables.
pub fn as_sudo(model: &Model, command: &str) -> String {
    let path = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin";
    model.shell("etcd/0", &format!("cd /var/snap/etcd/common; env -i HOME=/root PATH={path} {command}"))
}

pub fn etcdctl_works_with_sudo_and_yields_to_another(model: &Model) {
    let endpoint = "https://127.0.0.1:2379";
    for call in [
        "etcdctl member list".to_owned(),
        format!("etcdctl --endpoints {endpoint} member list"),
        format!("ETCDCTL_ENDPOINTS={endpoint} etcdctl member list"),
        "etcdctl member list --cacert=ca.crt --cert client.crt --key client.key".to_owned(),
        "ETCDCTL_CACERT=ca.crt ETCDCTL_CERT=client.crt etcdctl member list --key client.key".to_owned(),
    ] {
        assert!(as_sudo(model, &call).contains("etcd0"), "{call}");
    }
    let traced = |caller: &str, words: &str| {
        as_sudo(model, &format!("{caller} sh -x /usr/local/bin/etcdctl {words} 2>&1 | grep '^+ exec'"))
    };
    let unchanged = |words: &str| format!("+ exec /snap/etcd/current/bin/etcdctl {words}\n");
    assert_eq!(traced("ETCDCTL_API=2", "help"), unchanged("help"));
    assert_eq!(traced("runuser -u nobody --", "help"), unchanged("help"));
    for words in
        ["--endpoints 127.0.0.1:4001 version", "--endpoints=https://127.0.0.1:1 --cacert ca.crt version"]
    {
        assert_eq!(traced("", words), unchanged(words));
    }

    let script = "/usr/local/bin/etcdctl";
    let after_a_hook = |change: &str| {
        model.shell("etcd/0", change);
        model.check("etcd/0");
        model.shell("etcd/0", &format!("head -n 1 {script} 2>/dev/null || echo none"))
    };
    assert_eq!(after_a_hook("touch /usr/bin/etcdctl"), "none\n");
    assert_eq!(after_a_hook(&format!("rm /usr/bin/etcdctl; echo flannel >{script}")), "flannel\n");
    assert_eq!(after_a_hook(&format!("rm {script}")), "#!/bin/sh\n");
}

pub fn credentials_are_packed_privately_and_work(model: &Model) {
    for name in ["package-client-credentials", "package-client-certificates", "generate-client-certificates"]
    {
        let results = model.run_action("etcd/0", &[name]);
        assert_eq!(results["path"], "/home/ubuntu/etcd_credentials.tar.gz");
    }
    let owned = model.shell("etcd/0", "stat -c '%a %U' /home/ubuntu/etcd_credentials.tar.gz");
    assert_eq!(owned.trim(), "600 ubuntu");
    // The commands of the enclosed README as a reader would paste them (a snap does not see the host's /tmp).
    let used = model.shell(
        "etcd/0",
        "mkdir creds && cd creds && tar xzf /home/ubuntu/etcd_credentials.tar.gz && \
         sed -n '/3.3 and later/,/member list/p' README.txt | grep -E '^(export|etcdctl member)' | sed 's#^etcdctl#/snap/bin/etcd.etcdctl#' > run.sh && sh -e run.sh",
    );
    assert!(used.contains("etcd0"), "{used}");
    let differences = "cd creds && diff --exclude etcd_credentials --exclude run.sh . etcd_credentials";
    assert_eq!(model.shell("etcd/0", differences), "", "the Python charm's folder has the same files");
    let old_name = "/home/ubuntu/etcd_client_credentials.tar.gz";
    assert_eq!(
        model.shell("etcd/0", &format!("readlink -e {old_name}")),
        "/home/ubuntu/etcd_credentials.tar.gz\n"
    );
}
