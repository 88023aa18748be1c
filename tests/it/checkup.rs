//! An operator with a default deployment, a snap store that ends at 3.4 and a small disk does what `checkup` prints.

use std::path::Path;

use crate::sim::{Bucket, Kind, Model, given, run_script, test_charm, wait_until};
use crate::{PRESENT, sources};

const UNIT: &str = "etcd/0";
/// The steps that this model cannot follow: they take more machines, a faster disk, or a release that it lacks.
const OUT_OF_REACH: [&str; 3] = [
    "voters: the number of voting members is 1,",
    "disk: a disk sync",
    "etcd: etcd 3.5.33: upstream support",
];

/// One numbered entry of the result `steps`.
struct Step {
    heading: String,
    commands: String,
}

fn steps(model: &Model) -> Vec<Step> {
    let results = model.run_action(UNIT, &["checkup"]);
    let mut all: Vec<Step> = Vec::new();
    for line in results["steps"].as_str().unwrap().lines() {
        if line.starts_with(' ') {
            all.last_mut().unwrap().commands += &format!("{line}\n");
        } else if let Some(heading) = line.strip_prefix(&format!("{}. ", all.len() + 1)) {
            all.push(Step { heading: heading.to_owned(), commands: String::new() });
        }
    }
    all.retain(|step| !OUT_OF_REACH.iter().any(|start| step.heading.starts_with(start)));
    all
}

/// Pastes a step's commands into a shell in the operator's `home`.
fn follow(model: &Model, home: &Path, Step { heading, commands }: &Step) {
    eprintln!("{heading}\n{commands}");
    assert!(!commands.is_empty(), "no command mends this: {heading}");
    let script = format!("set -e; juju() {{ \"$JUJU_SIM\" \"$@\"; }}\n{commands}");
    let output = model.host_shell(&script).current_dir(home).output().unwrap();
    assert!(output.status.success(), "{commands}{}", String::from_utf8_lossy(&output.stdout));
    model.wait_all_idle();
    model.settle(1);
}

fn leave_free(model: &Model, mib: u64) {
    model.run(&["lab", "fill-disk", UNIT, "--free", &(mib * 1024).to_string()]);
}

fn backups_fit_beside_the_data(model: &Model) {
    model.remove_relation("etcd", "s3-integrator");
    model.shell(UNIT, "mkdir /srv/backups");
    leave_free(model, 4000);
    model.reset("quota_backend_bytes,backup_recipients,backup_identity");
    model.configure("backup_directory=/srv/backups").wait_all_idle();
    model.wait_for(UNIT, crate::sim::Active, "backup_recipients is empty, so its last keys stay in use");
    assert_eq!(model.run_action(UNIT, &["create-backup"])["backup"]["encrypted"], "true");
    model.configure("backup_recipients=none").wait_all_idle();
    assert_eq!(model.run_action(UNIT, &["create-backup"])["backup"]["encrypted"], "false");

    leave_free(model, 2000);
    let refusal = model.failing_action(UNIT, &["create-backup"]);
    assert!(refusal.contains("lower quota_backend_bytes"), "{refusal}");
    model.configure("quota_backend_bytes=536870912").settle(1);
    model.run_action(UNIT, &["create-backup"]);
}

fn plain_backups_are_not_called_encrypted(model: &Model, home: &Path) {
    let recipient = run_script(home, "age-keygen -y backup.key", &[]);
    model.configure(&format!("backup_recipients={}", recipient.trim())).settle(1);
    model.run_action(UNIT, &["create-backup"]);
    let told = model.run_action(UNIT, &["checkup"])["checks"]["backups-encrypted"].to_string();
    assert!(told.contains("contains unencrypted objects"), "{told}");
}

mod long {
    use super::*;

    #[test]
    fn the_steps_lead_from_a_default_deployment_to_one_that_is_ok() {
        let home = tempfile::tempdir().unwrap();
        let snaps = given("JUJU_SIM_SNAPS").display().to_string();
        run_script(home.path(), "mkdir -p store/etcd; cp -rL \"$1/etcd/3.4\" store/etcd", &[&snaps]);
        let model = Model::with_store(
            Kind { channel: "auto", ..PRESENT }.without_waking(),
            home.path().join("store"),
        );
        model.make_cluster(1);
        model.deploy_bucket(Bucket::MinioOnTrack2, None);
        model.run(&[
            "deploy",
            &test_charm("collector"),
            "opentelemetry-collector",
            "--config",
            "program=/bin/true",
        ]);
        sources::play_upstream(&model);
        leave_free(&model, 4096);
        model.etcdctl(UNIT, "put kept here");

        model.configure("channel=3.5/stable").wait_all_blocked("or set bin-source to a version");
        model.reset("channel").settle(1);

        assert!(steps(&model).len() >= 6);
        wait_until("checkup to have no more steps", || {
            let all = steps(&model);
            all.iter().for_each(|step| follow(&model, home.path(), step));
            all.is_empty()
        });
        assert_eq!(model.get(UNIT, "kept"), "here");
        let objects = model.shell(crate::sim::S3, "find /srv/s3/backups -name '*.zst*'");
        assert!(!objects.is_empty() && objects.lines().all(|name| name.ends_with(".age")), "{objects}");

        backups_fit_beside_the_data(&model);
        plain_backups_are_not_called_encrypted(&model, home.path());
        model.assert_no_hook_failed();
    }
}
