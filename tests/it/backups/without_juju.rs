//! An ordinary user restores the store of a destroyed model with `etcd-backupctl`, and plain etcd serves the result.

use std::path::Path;

use super::put;
use crate::sim::{Model, S3};

const UNIT: &str = "etcd/0";
const SCRIPT: &str = include_str!("serve-restored.sh");
const AS_NOBODY: &str = "setpriv --reuid 65534 --regid 65534 --clear-groups env -i";

/// A time, and all keys and values that the cluster had then.
pub struct Moment {
    pub time: String,
    keys: String,
}

impl Moment {
    /// Notes the present, once the store has this revision.
    pub fn after(model: &Model, revision: &str) -> Moment {
        model.await_backups(UNIT, &format!("to {revision},"));
        let time = model.shell(UNIT, "date -u +%FT%T.%3NZ").trim().to_owned();
        Moment { time, keys: model.etcdctl(UNIT, "get --prefix ''") }
    }

    /// Restores it on a unit of another model, since only that reaches the model's store.
    pub fn assert_restored(&self, model: &Model, key: &Path, variables: &str, store: &str) {
        model.run(&["scp", &key.display().to_string(), &format!("{UNIT}:/srv/key")]);
        let path = "PATH=/snap/etcd/current/bin:/usr/local/bin:/usr/bin:/bin";
        let arguments = format!("{store} --identity /srv/key --time {}", self.time);
        let line = format!(
            "chown 65534 /srv/key; {AS_NOBODY} {path} {variables} bash -s {arguments} <<'END'\n{SCRIPT}END"
        );
        let served = model.shell(UNIT, &line);
        assert!(served.trim() == self.keys.trim(), "{served:.2000}\nin place of\n{:.2000}", self.keys);
    }
}

/// The variables for temporary keys with which the model's MinIO only lists and reads.
pub fn read_only_keys(model: &Model) -> String {
    let ask = r#"set -e; . /etc/s3-server/client
        signed() { curl -sS --noproxy '*' --cacert /etc/s3-server/ca.crt "$@"; }
        policy='{"Version": "2012-10-17", "Statement": [{"Effect": "Allow",
            "Action": ["s3:ListBucket", "s3:GetObject"], "Resource": ["arn:aws:s3:::backups*"]}]}'
        answer=$(signed -f --aws-sigv4 aws:amz:us-east-1:sts --user "$user" -d Action=AssumeRole -d Version=2011-06-15 \
            --data-urlencode "Policy=$policy" "$url/")
        field() { echo "$answer" | sed -n "s|.*<$1>\(.*\)</$1>.*|\1|p"; }
        id=$(field AccessKeyId) key=$(field SecretAccessKey) token=$(field SessionToken)
        signed --aws-sigv4 aws:amz:us-east-1:s3 --user "$id:$key" -H "x-amz-security-token: $token" \
            -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' -X PUT -d a "$url/backups/a" | grep -q AccessDenied
        echo "AWS_ENDPOINT_URL=$url AWS_ACCESS_KEY_ID=$id AWS_SECRET_ACCESS_KEY=$key AWS_SESSION_TOKEN=$token""#;
    let authority = model.shell(S3, "cat /etc/s3-server/ca.crt");
    model.shell(UNIT, &format!("umask 022; cat >/tmp/s3-ca.crt <<'END'\n{authority}END"));
    format!("AWS_CA_BUNDLE=/tmp/s3-ca.crt {}", model.shell(S3, ask).trim())
}

mod long {
    use super::*;
    use crate::backups::cluster;
    use crate::sim::{Kind, given_in, run_script};

    #[test]
    fn a_directory_is_restored_to_a_time_on_every_version() {
        for kind in crate::ALL {
            let home = tempfile::tempdir().unwrap();
            let moment = leave_a_store(kind, home.path());
            std::fs::write(home.path().join("script"), SCRIPT).unwrap();
            let programs = given_in("ETCD_BINARIES", kind.channel.trim_end_matches("/stable"));
            let line = format!(
                "tar -xf left.tar && cp {}/etcd* . && chown -R 65534 . && unshare --net sh -c 'ip link set lo up && \
                 {AS_NOBODY} PATH=$PWD:/usr/bin:/bin bash script $PWD/b --identity $PWD/key --time {}'",
                programs.display(),
                moment.time
            );
            assert_eq!(run_script(home.path(), &line, &[]).trim(), moment.keys.trim(), "{}", kind.channel);
        }
    }

    /// Leaves `key`, and `left.tar` with the store and the unit's `etcd-backupctl`.
    fn leave_a_store(kind: Kind, home: &Path) -> Moment {
        let recipient = run_script(home, "age-keygen -o key 2>/dev/null; age-keygen -y key", &[]);
        let model = cluster(kind.without_waking(), 1, &[&format!("backup_recipients={}", recipient.trim())]);
        model.settle(1);
        put(&model, "kept 1");
        put(&model, "deleted 1");
        model.shell(UNIT, "mkdir /srv/b");
        model.configure("backup_directory=/srv/b").await_backups(UNIT, "restorable");
        model.etcdctl(UNIT, "del deleted");
        let moment = Moment::after(&model, &put(&model, "state wanted"));
        model.await_backups(UNIT, &format!("to {},", put(&model, "state mistaken")));
        model.shell(
            UNIT,
            "systemctl stop etcd-backup; tar -cf /tmp/left.tar -C /srv b -C /usr/local/bin etcd-backupctl",
        );
        model.run(&["scp", &format!("{UNIT}:/tmp/left.tar"), &home.join("left.tar").display().to_string()]);
        the_charm_takes_the_snapshot_too(&model, home);
        moment
    }

    fn the_charm_takes_the_snapshot_too(model: &Model, home: &Path) {
        let again = "cd /tmp; etcd-backupctl restore /srv/b --identity key --output s.db && gzip s.db";
        model.run(&["scp", &home.join("key").display().to_string(), &format!("{UNIT}:/tmp/key")]);
        model.shell(UNIT, again);
        let snapshot = home.join("s.db.gz").display().to_string();
        model.run(&["scp", &format!("{UNIT}:/tmp/s.db.gz"), &snapshot]);
        model.run(&["attach-resource", "etcd", &format!("snapshot={snapshot}")]);
        model.settle(1);
        assert_eq!(model.run_action(UNIT, &["restore"])["restore"]["hash-checked"], "true");
        assert_eq!(model.get(UNIT, "state"), "mistaken");
    }
}
