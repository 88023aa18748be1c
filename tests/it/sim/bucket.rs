//! A real S3 server on a machine of the model, and an integrator that hands out its bucket.

use std::path::Path;

use super::driver::Model;
use super::{Blocked, given, test_charm};

/// The server's unit.
pub const S3: &str = "s3/0";

/// Where a unit keeps its backups if no store is configured.
pub const BUILT_IN_STORE: &str = "/var/backups/etcd-built-in";

/// Which server, and which track of the integrator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bucket {
    /// With a private CA, and the keys in a secret.
    MinioOnTrack2,
    /// Without TLS, and the keys in the databag.
    SeaweedOnTrack1,
}

impl Model {
    /// Deploys both and relates etcd. `objects`: an archive from [`Model::carry_away_objects`].
    pub fn make_bucket(&self, kind: Bucket, objects: Option<&Path>) {
        self.deploy_bucket(kind, objects);
        self.integrate("etcd", "s3-integrator");
    }

    /// The same, without the relation.
    pub fn deploy_bucket(&self, kind: Bucket, objects: Option<&Path>) {
        let (variable, program, tls, track) = match kind {
            Bucket::MinioOnTrack2 => ("MINIO", "/usr/local/bin/minio", "tls=true", "track=2"),
            Bucket::SeaweedOnTrack1 => ("SEAWEEDFS", "/usr/local/bin/weed", "tls=false", "track=1"),
        };
        self.run(&["deploy", &test_charm("s3-server"), "s3", "--config", "bucket=backups", "--config", tls]);
        self.run(&["deploy", &test_charm("s3-integrator"), "--config", track]);
        self.wait_for("s3", Blocked, "");
        self.run(&["scp", &given(variable).display().to_string(), &format!("{S3}:{program}")]);
        if let Some(archive) = objects {
            self.run(&["scp", &archive.display().to_string(), &format!("{S3}:/tmp/s3.tar")]);
            self.shell(S3, "tar -C /srv -xf /tmp/s3.tar");
        }
        self.run(&["config", "s3", &format!("program={program}")]);
        self.wait_active("s3");
        let status = self.status();
        let endpoint =
            status["applications"]["s3"]["units"][S3]["workload-status"]["message"].as_str().unwrap();
        let mut options = vec![format!("endpoint={endpoint}")];
        if kind == Bucket::MinioOnTrack2 {
            options.push(format!("tls-ca-chain={}", self.run_action(S3, &["ca"])["ca"].as_str().unwrap()));
        }
        let keys =
            ["bucket=backups", "path=/prod/", "access-key=test-access-key", "secret-key=test-secret-key"];
        let words =
            ["config", "s3-integrator"].into_iter().chain(keys).chain(options.iter().map(String::as_str));
        self.run(&words.collect::<Vec<_>>());
    }

    /// Makes MinIO accept `NEW-ACCESS-KEY` for everything, and `READ-ACCESS-KEY` only for listing and reading.
    pub fn add_minio_users(&self) {
        let script = include_str!("minio_users.py");
        self.shell(S3, &format!("/usr/bin/python3 - /tmp/users.zip <<'END'\n{script}END"));
        self.shell(S3, "s3 PUT minio/admin/v3/import-iam /tmp/users.zip");
    }

    /// Stops the server, and saves what it has in this file of the host.
    pub fn carry_away_objects(&self, archive: &Path) {
        self.run_action(S3, &["stop"]);
        self.shell(S3, "tar -C /srv -cf /tmp/s3.tar s3");
        self.run(&["scp", &format!("{S3}:/tmp/s3.tar"), &archive.display().to_string()]);
    }

    /// Waits until `list-backups` shows this text for a configured store, and returns all that it shows. The
    /// built-in store does not count, because the unit lists it until it has received the new settings.
    #[track_caller]
    pub fn await_backups(&self, unit: &str, text: &str) -> String {
        self.await_listing(unit, text, |store| store != BUILT_IN_STORE)
    }

    /// Waits until the unit's present store, which may be the built-in one, has this revision.
    #[track_caller]
    pub fn await_stored(&self, unit: &str, revision: &str) {
        self.await_listing(unit, &format!("to {revision},"), |_| true);
    }

    /// Waits until `list-backups` shows this text for a store whose location is accepted.
    #[track_caller]
    pub fn await_listing(&self, unit: &str, text: &str, accepts_store: fn(&str) -> bool) -> String {
        let mut output = String::new();
        super::wait_until(&format!("{text:?} among the backups"), || {
            let (results, _) = self.action(unit, &["list-backups"]);
            output = results["output"].as_str().unwrap_or_default().to_owned();
            (output.contains(text) && results["store"].as_str().is_some_and(accepts_store)) || {
                std::thread::sleep(std::time::Duration::from_secs(2));
                false
            }
        });
        output
    }
}
