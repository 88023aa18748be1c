//! Monitoring gets what it needs, and nothing remains when it is removed.

use crate::incidents::assert_as_documented;
use crate::on_kinds;
use crate::sim::{Kind, Model, wait_until};

on_kinds!(nagios_reports_problems_and_also_when_it_cannot_check: OLD; ALL_WITHOUT_JUJU_4);

const SERVICE: &str = "check_snap.etcd.etcd";
const ALARMS: &str = "check_etcd-alarms";
const CERTIFICATES: &str = "check_etcd-certificates";
const FILES: &str =
    "find /etc/nagios/nrpe.d /var/lib/nagios/export /usr/local/lib/nagios -type f -name '*etcd*' | sort";
const LOG_IN: &str = ". /etc/profile.d/etcd.sh";

/// Files, databag and the checks themselves, run as the agent runs them: healthy, with an alarm, without an
/// answer, without a raft leader, and gone.
fn nagios_reports_problems_and_also_when_it_cannot_check(kind: Kind) {
    let model = Model::with_cluster(kind.without_waking(), 1);
    model.configure("quota_backend_bytes=16777216");
    model.deploy_charm("nrpe", "nrpe");
    model.integrate("nrpe", "etcd");
    model.wait_all_idle();
    for name in [SERVICE, ALARMS, CERTIFICATES] {
        check(&model, name, 0, "OK: ");
    }
    let files = model.shell("etcd/0", FILES);
    assert_eq!(files.lines().count(), 12, "{files}");
    assert!(files.contains("/service__nagios-etcd-0_check_etcd-alarms.cfg\n"), "{files}");
    let monitors = model.shell("etcd/0", "cat /var/lib/nrpe/monitors-*");
    for told in ["snap.etcd.etcd:", "etcd-alarms:", "etcd-certificates:", "command: check_etcd-alarms"] {
        assert!(monitors.contains(told), "{monitors}");
    }
    the_operators_words_are_followed(&model);
    // With later versions of Juju, the access list is encrypted.
    if kind.juju == "2.9" {
        a_named_clients_certificate_is_a_warning_until_it_is_renewed(&model);
    }
    an_alarm_is_critical(&model);
    certificates_that_end_or_are_gone(&model);
    silence_is_never_ok(&model);
    no_raft_leader_is_critical(&model);

    // One agent replaces the other.
    model.deploy_charm("nrpe", "another");
    model.integrate("another", "etcd");
    model.wait_all_idle();
    model.remove_relation("nrpe", "etcd");
    model.wait_all_idle();
    check(&model, ALARMS, 0, "OK: ");
    model.remove_relation("another", "etcd");
    model.wait_all_idle();
    assert_eq!(model.shell("etcd/0", FILES), "", "files were left behind");
    model.settle(1);
    model.assert_no_hook_failed();
}

/// Runs a check as Nagios does; compares its exit code and the start of its output.
fn check(model: &Model, name: &str, code: u8, begins: &str) {
    let said = model.shell("etcd/0", &format!("check_nrpe {name}; echo \"exit $?\""));
    assert!(said.starts_with(begins) && said.ends_with(&format!("exit {code}\n")), "{name}: {said}");
}

fn the_operators_words_are_followed(model: &Model) {
    model.run(&["config", "etcd", "nagios_servicegroups=stores", "port=2381"]);
    model.settle(1);
    let service = model.shell("etcd/0", &format!("cat /var/lib/nagios/export/*_{ALARMS}.cfg"));
    assert!(service.contains("servicegroups stores\n"), "{service}");
    let command = model.shell("etcd/0", &format!("cat /etc/nagios/nrpe.d/{ALARMS}.cfg"));
    assert!(command.contains("http://127.0.0.1:2382\n"), "2381 is the clients': {command}");
    check(model, ALARMS, 0, "OK: ");
}

fn a_named_clients_certificate_is_a_warning_until_it_is_renewed(model: &Model) {
    model.run_action("etcd/0", &["package-client-credentials", "name=alice", "days=10"]);
    // The access list then says that the certificate was issued for a year.
    let backdate = r#"r=$(relation-ids cluster); issued=$(($(date +%s) - 355 * 86400 - 3600))
        list=$(relation-get -r $r --app access etcd | sed -E "s/(issued-s.:)[0-9]+/\1$issued/")
        relation-set -r $r --app access="$list"; rm -f /run/etcd-charm.status /run/etcd-charm.secrets/answers"#;
    model.exec("etcd/0", backdate);
    assert_as_documented(model, "etcd/0", "An expiring certificate");
    check(model, CERTIFICATES, 1, "WARNING: the client certificate of alice expires in 9 days");
    let status = model.shown("etcd/0");
    model.paste(status.split_once("new credentials: ").unwrap().1.trim_end_matches(')'));
    assert_eq!(model.shown("etcd/0"), "active Healthy with 1 known peer");
    check(model, CERTIFICATES, 0, "OK: ");
}

fn an_alarm_is_critical(model: &Model) {
    let fill = format!(
        "{LOG_IN}; for i in $(seq 60); do etcdctl put key < /tmp/value >/dev/null 2>&1 || exit 0; done; exit 1"
    );
    let nearly = format!(
        "head -c 900000 /dev/zero | tr '\\0' x > /tmp/value; {LOG_IN}; \
         for i in $(seq 150); do head -c 200000 /tmp/value | etcdctl put key; \
         [ $i -lt 50 ] || check_nrpe {ALARMS} || exit 0; done; exit 1"
    );
    model.shell("etcd/0", &nearly);
    check(model, ALARMS, 1, "WARNING: the database is at ");
    model.shell("etcd/0", &fill);
    check(model, ALARMS, 2, "CRITICAL: ");
    model.run_action("etcd/0", &["maintain"]);
    check(model, ALARMS, 0, "OK: ");
}

/// The check reads what etcd uses, as far as the user nagios can; here it is given other certificates.
fn certificates_that_end_or_are_gone(model: &Model) {
    let plugin = "runuser -u nagios -- /usr/local/lib/nagios/plugins/check_etcd_certificates";
    let make = "set -e; mkdir -p /tmp/c; chmod 755 /tmp/c; cd /tmp/c; \
                openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out csr -subj /CN=x; \
                for days in -1 8 90; do openssl x509 -req -in csr -signkey key -days $days -out $days.crt; done; \
                cat ./90.crt ./-1.crt > both.crt";
    model.shell("etcd/0", make);
    let run = |files: &str| model.shell("etcd/0", &format!("cd /tmp/c; {plugin} {files}; echo \"exit $?\""));
    assert!(run("90.crt 8.crt").starts_with("OK: "), "{}", run("90.crt 8.crt"));
    assert!(run("90.crt missing.crt").contains("exit 3"), "what cannot be read is unknown");
    assert!(run("key").contains("exit 3"), "keys are not certificates");
    let both = run("both.crt");
    assert!(both.starts_with("CRITICAL: ") && both.contains("both.crt has expired"), "{both}");
}

/// A server that hangs, one that is down, and one whose service cannot be queried.
fn silence_is_never_ok(model: &Model) {
    let server = "$(systemctl show -p MainPID --value snap.etcd.etcd)";
    model.shell("etcd/0", &format!("kill -STOP {server}"));
    check(model, ALARMS, 2, "CRITICAL: etcd hangs");
    model.shell("etcd/0", &format!("kill -CONT {server}"));
    model.shell("etcd/0", "systemctl stop snap.etcd.etcd");
    let plan_stop = |until: &str| {
        let file = "/run/etcd-charm.planned-stop";
        model.shell("etcd/0", &format!("date -d '{until}' +%s > {file}; chmod 644 {file}"))
    };
    plan_stop("1 hour");
    check(model, ALARMS, 0, "OK: the member is being defragmented");
    check(model, SERVICE, 0, "OK: the member is being defragmented");
    plan_stop("1 second ago");
    check(model, ALARMS, 3, "UNKNOWN: ");
    check(model, SERVICE, 2, "CRITICAL: ");
    model.shell("etcd/0", "systemctl start snap.etcd.etcd");
    wait_until("etcd to answer again", || {
        model.shell("etcd/0", &format!("check_nrpe {ALARMS} || true")).starts_with("OK: ")
    });
}

/// The check is pointed at a second server, whose only peer stops. It is a learner at first.
fn no_raft_leader_is_critical(model: &Model) {
    let etcd = "/snap/etcd/current/bin/etcd";
    let start = |name: &str, port: u16, cluster: &str| {
        let (client, peer) = (format!("http://127.0.0.1:{port}"), format!("http://127.0.0.1:{}", port + 1));
        let flags = format!(
            "--name {name} --data-dir /tmp/{name} --listen-client-urls {client} --advertise-client-urls {client} \
             --listen-peer-urls {peer} --initial-advertise-peer-urls {peer} --initial-cluster {cluster}"
        );
        model.shell(
            "etcd/0",
            &format!("env -i setsid {etcd} {flags} </dev/null >/tmp/{name}.log 2>&1 & echo $!"),
        )
    };
    let etcdctl = |words: &str| {
        let line = format!("env -i {etcd}ctl --endpoints http://127.0.0.1:4001 {words} 2>&1");
        let mut said = String::new();
        wait_until(words, || {
            said = model.shell("etcd/0", &format!("{line} && echo done; true"));
            said.ends_with("done\n")
        });
        said
    };
    let says = |code: u8, begins: &str| {
        let line = "/usr/local/lib/nagios/plugins/check_etcd_alarms http://127.0.0.1:4003; echo \"exit $?\"";
        wait_until(begins, || {
            let said = model.shell("etcd/0", line);
            said.starts_with(begins) && said.ends_with(&format!("exit {code}\n"))
        });
    };
    let first = start("a", 4001, "a=http://127.0.0.1:4002");
    let added = etcdctl("member add b --learner --peer-urls http://127.0.0.1:4004");
    let both = "a=http://127.0.0.1:4002,b=http://127.0.0.1:4004 --initial-cluster-state existing";
    let second = start("b", 4003, both);
    says(1, "WARNING: this member is a learner");
    etcdctl(&format!("member promote {}", added.split_whitespace().nth(1).unwrap()));
    says(0, "OK: ");
    model.shell("etcd/0", &format!("kill -9 {first}"));
    says(2, "CRITICAL: this member has no raft leader");
    model.shell("etcd/0", &format!("kill -9 {second}"));
}
