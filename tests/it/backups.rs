//! Backups in real S3 servers: the day on which a model is lost, and the day on which somebody deletes too much.
//! The pages about backups cover a directory as the store.

mod azure;
pub mod built_in;
mod format_1;
pub mod helpers;
mod key_file;
pub mod scheduled;
mod single_keys;
mod truth;
mod verdict;
mod way_back;
mod without_juju;

use std::path::Path;
use std::time::Duration;

use serde_json::Value;

use self::without_juju::{Moment, read_only_keys};
use crate::incidents::assert_as_documented;
use crate::sim::{Bucket, Kind, Kubernetes, Model, S3, run_script, wait_until};
use crate::{NEWEST, OLD, PRESENT};

const NAGIOS: &str = "/usr/local/lib/nagios/plugins/check_etcd_backups /run/etcd-backup/nagios; echo $?";

pub fn cluster(kind: Kind, units: u32, options: &[&str]) -> Model {
    let model = Model::new(kind);
    let options = ["certificate_authority=internal"].iter().chain(options);
    model.deploy_etcd_with(units, &options.flat_map(|option| ["--config", option]).collect::<Vec<_>>());
    model
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

/// Returns the revision.
pub fn put(model: &Model, words: &str) -> String {
    let answer: Value =
        serde_json::from_str(&model.etcdctl("etcd/0", &format!("put {words} -w json"))).unwrap();
    answer["header"]["revision"].to_string()
}

#[test]
fn a_new_model_restores_everything_with_only_the_bucket_and_the_key() {
    let home = tempfile::tempdir().unwrap();
    let recipient = run_script(home.path(), "age-keygen -o key 2>/dev/null; age-keygen -y key", &[]);
    let objects = home.path().join("objects.tar");
    let Lost { source, lease, moment } = the_old_model(recipient.trim(), &objects);

    let model = cluster(NEWEST, 1, &[]);
    model.make_bucket(Bucket::MinioOnTrack2, Some(&objects));
    model.settle(1);
    let listed = model.await_backups("etcd/0", "(this application)");
    assert!(listed.contains(&format!("source {source}\n")) && listed.contains("encrypted"), "{listed}");
    let only = model.run_action("etcd/0", &["list-backups", &format!("source={source}")]);
    assert!(text(&only["output"]).starts_with(&format!("source {source}\n")), "{only}");
    let store = format!("s3://backups/prod --source {source}");
    moment.assert_restored(&model, &home.path().join("key"), &read_only_keys(&model), &store);
    let refused =
        |words: &[&str]| model.failing_action("etcd/0", &[&["restore", "revision=latest"], words].concat());
    assert!(
        refused(&[])
            .contains(&format!("has no keys: choose another application's backups with source= ({source})"))
    );
    the_lost_application_is_named_although_clients_have_written(&model, &source);
    let from = format!("source={source}");
    assert!(refused(&[&from]).contains(&format!("the key for {}", recipient.trim())));
    let secret =
        model.run(&["add-secret", "backup-key", &format!("key#file={}", home.path().join("key").display())]);
    let identity = format!("identity={}", secret.trim());
    assert!(refused(&[&from, &identity]).contains("juju grant-secret"));

    model.run(&["grant-secret", "backup-key", "etcd"]);
    let restored = model.run_action("etcd/0", &["restore", "revision=latest", &from, &identity]);
    assert!(text(&restored["restore"]["warning"]).contains("encrypted to the same key"), "{restored}");
    assert_eq!(["first", "meanwhile", "last"].map(|key| model.get("etcd/0", key)), ["1", "2", "3"]);
    let held = model.etcdctl("etcd/0", &format!("lease timetolive {lease} --keys"));
    assert!(held.contains("TTL(3000s)") && held.contains("[last]"), "{held}");

    // The new application goes on in its own folder, and leaves the old one's alone.
    model.configure("backup_keep=1").settle(1);
    model.run_action("etcd/0", &["create-backup", "apply-retention=true"]);
    let revision = put(&model, "later 4");
    let now = model.await_backups("etcd/0", &format!("to {revision},"));
    let old = |listed: &str| listed.split_once(&format!("source {source}\n")).unwrap().1.to_owned();
    assert_eq!(old(&now), old(&listed));
    let restored_data = now.split("\nsource ").next().unwrap().rsplit("  timeline ").next().unwrap();
    assert!(restored_data.contains("  encrypted") && !restored_data.contains("PLAIN"), "{now}");
    model.remove_relation("etcd", "s3-integrator");
    let left = "ls -d /var/lib/etcd-charm/backups /etc/systemd/system/etcd-backup.service \
                /usr/local/bin/etcd-backupctl 2>/dev/null; true";
    wait_until("the service and its keys to go", || model.shell("etcd/0", left).is_empty());
    model.wait_for("etcd/0", crate::sim::Active, "because the store was removed");
    assert!(
        text(&model.run_action("etcd/0", &["health"])["backups"]["state"]).contains("there are no backups")
    );
    model.assert_no_hook_failed();
}

fn the_lost_application_is_named_although_clients_have_written(model: &Model, source: &str) {
    let revision = put(model, "/registry/namespaces/default 1");
    let checked = model.run_action("etcd/0", &["restore", "revision=latest", "check=true"]);
    assert!(text(&checked["warning"]).contains(&format!("source={source}")), "{checked}");
    assert!(text(&checked["summary"]).contains(&format!(" at revision {revision}, as of ")), "{checked}");
    for (parameter, cause) in [
        ("time=1h ago", "there is no backup from or before"),
        ("check=false", "no snapshot is attached"),
        ("target=/etc/passwd", "target names a file"),
        ("target=./elsewhere.tar.gz", "target names a file"),
        ("target=latest", "target does not choose the data"),
        ("target=~/etcd.bak", "target does not choose the data"),
    ] {
        let refusal = model.failing_action("etcd/0", &["restore", parameter]);
        assert!(refusal.contains(cause) && refusal.contains(source), "{refusal}");
    }
}

/// What is known of a model that is gone.
struct Lost {
    source: String,
    lease: String,
    moment: Moment,
}

fn reports_do_not_wait_for_an_unreachable_store(model: &Model) {
    model.shell(S3, "systemctl stop s3-server");
    // The command fails if the action uses the three minutes of retries that restores get.
    let task = |action| {
        let printed = model.run(&["run", "--wait=2m", "etcd/0", action, "--format", "json"]);
        serde_json::from_str::<Value>(&printed).unwrap()["etcd/0"].take()
    };
    let checks = &task("checkup")["results"]["checks"];
    let listed = task("list-backups");
    assert!(text(&checks["backups-encrypted"]).contains("refused"), "{checks}");
    assert_eq!(checks["same-data"], "ok");
    assert!(
        text(&listed["message"]).contains("refused") && listed["results"]["store"].is_string(),
        "{listed}"
    );
    model.shell(S3, "systemctl start s3-server");
}

fn the_old_model(recipient: &str, objects: &Path) -> Lost {
    let model = cluster(PRESENT.without_waking(), 3, &[&format!("backup_recipients={recipient}")]);
    model.deploy_charm("nrpe", "nrpe");
    model.integrate("etcd", "nrpe").make_bucket(Bucket::MinioOnTrack2, None);
    model.settle(3);
    put(&model, "first 1");
    model.await_backups("etcd/0", "restorable");
    reports_do_not_wait_for_an_unreachable_store(&model);

    model.run(&["config", "s3", "secret-key=another-key"]);
    model.wait_active("s3");
    let revision = put(&model, "meanwhile 2");
    let unit = model.raft_leader(&model.units("etcd"));
    // Earlier warnings may be about the store's restart.
    let is_refused = |told: String| told.contains("SignatureDoesNotMatch") && told.ends_with("\n1\n");
    wait_until("a warning", || is_refused(model.shell(&unit, NAGIOS)));
    let marker = "/run/etcd-charm.planned-stop";
    let in_planned_stop =
        model.shell(&unit, &format!("date -d '1 hour' +%s >{marker}; {NAGIOS}; rm {marker}"));
    assert_eq!(in_planned_stop, "OK: the member is being defragmented\n0\n");
    model.check(&unit).wait_for(&unit, crate::sim::Active, "(SignatureDoesNotMatch); last backup: ");
    assert_as_documented(&model, &unit, "Revoked S3 keys");
    the_debug_bundle_explains_the_failure_without_secrets(&model, &unit);
    model.run(&["config", "s3-integrator", "secret-key=another-key"]);
    model.await_backups(&unit, &format!("to {revision},"));
    model.check_all().settle(3);
    wait_until("a good report", || model.shell(&unit, NAGIOS).starts_with("OK: last backup: "));
    model.assert_no_hook_failed();

    let moment = Moment::after(&model, &put(&model, "first 1"));
    let lease = model.etcdctl("etcd/0", "lease grant 3000").split(' ').nth(1).unwrap().to_owned();
    let revision = put(&model, &format!("last 3 --lease {lease}"));
    assert!(!model.await_backups("etcd/0", &format!("to {revision},")).contains("hole"));
    let source = text(&model.run_action("etcd/0", &["list-backups"])["source"]).to_owned();
    model.kill_machines(model.units("etcd"));
    model.carry_away_objects(objects);
    Lost { source, lease, moment }
}

fn the_debug_bundle_explains_the_failure_without_secrets(model: &Model, unit: &str) {
    let key = model.shell(unit, "age-keygen 2>/dev/null | tail -n 1");
    let secrets = ["test-access-key", "test-secret-key", key.trim()];
    // No part of the bundle should contain these secrets, so a file name brings them into one.
    let file = format!("/var/snap/etcd/common/leak_{}", secrets.join("_"));
    model.shell(unit, &format!("touch {file}"));
    let bundle = model.run_action(unit, &["debug"]);
    model.shell(unit, &format!("rm {file}"));
    let read = |part: &str| model.shell(unit, &format!("tar xzOf {} {part}", text(&bundle["path"])));
    for (part, words) in [
        ("metrics.txt", "etcd_server_leader_changes_seen_total "),
        ("options.txt", "backup_recipients: age1"),
        ("backup-journal.txt", "SignatureDoesNotMatch"),
        ("backup-report.txt", "SignatureDoesNotMatch"),
        ("files.txt", "leak_<redacted>_<redacted>_<private key redacted>\n"),
    ] {
        let content = read(part);
        assert!(content.contains(words), "{part}: {content}");
    }
    let everything = read("");
    for secret in secrets {
        assert!(!everything.contains(secret), "{secret} is in the bundle");
    }
}

#[test]
fn a_dry_run_and_backupctl_name_the_encryption_key_of_kubernetes() {
    let model = helpers::with_share(&[]);
    helpers::store(&model, "/registry/secrets/shop/db k8s:enc:aescbc:v1:key1:ciphertext");
    let checked = model.run_action("etcd/0", &["restore", "revision=latest", "check=true"]);
    assert!(text(&checked["warning"]).contains("these keys: key1 (aescbc)"), "{checked}");
    let printed = model.shell("etcd/0", "etcd-backupctl restore /srv/b --output /root/snapshot.db 2>&1");
    assert!(printed.contains("these keys: key1 (aescbc)"), "{printed}");
}

mod full {
    use super::*;

    #[test]
    fn backups_and_drills_work_inside_their_sandbox_and_after_a_reboot() {
        let model = cluster(Kind { machines: Some("full"), ..PRESENT }, 1, &[]);
        model.settle(1);
        model.configure("backup_directory=/home/ubuntu/my backups").settle(1);
        let report = || model.run_action("etcd/0", &["health"])["backups"]["state"].to_string();
        wait_until("a complaint", || report().contains("does not exist: create or mount it"));
        model.shell("etcd/0", "install -d -o ubuntu -m 700 '/home/ubuntu/my backups'");
        model.await_backups("etcd/0", "last drill passed");
        let inside = "nsenter -m -t $(systemctl show -p MainPID --value etcd-backup) sh -c \
                      'ls /var/lib/etcd-charm; touch /etc/x /var/lib/etcd-charm/backups/x 2>&1 | grep -c Read-only'";
        assert_eq!(model.shell("etcd/0", inside), "backups\n2\n");
        model.reboot("etcd/0").settle(1);
        let revision = put(&model, "after reboot");
        assert!(!model.await_backups("etcd/0", &format!("to {revision},")).contains("hole"));
        model.assert_no_hook_failed();
    }
}

mod long {
    mod wrong_data;

    use super::*;

    #[test]
    fn kubernetes_gets_back_the_second_before_its_objects_were_deleted() {
        let model = cluster(OLD, 1, &[]);
        model.make_bucket(Bucket::SeaweedOnTrack1, None);
        model.settle(1);
        let mut kubernetes = Kubernetes::deploy(&model);
        model.await_backups("etcd/0", "last drill passed");

        let time = format!("time={}", model.shell("etcd/0", "date --rfc-3339=ns").trim());
        std::thread::sleep(Duration::from_secs(1));
        kubernetes.delete_everything();
        let checked = model.run_action("etcd/0", &["restore", &time, "check=true"]);
        let kept = text(&checked["snapshot"]["source-revision"]);
        assert_ne!(checked["snapshot"]["replayed-revisions"], "0");

        // While the store is away nothing changes.
        model.run_action(S3, &["stop"]);
        assert!(model.failing_action("etcd/0", &["restore", &time]).starts_with("nothing was changed"));
        model.run_action(S3, &["start"]);
        kubernetes.go_back(kept.parse().unwrap(), 1, || {
            assert_eq!(model.run_action("etcd/0", &["restore", &time])["restore"]["source-revision"], kept);
        });
        kubernetes.finish("the restore", 1);
        model.assert_no_hook_failed();
    }
}
