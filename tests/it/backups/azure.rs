//! Backups in Azure Blob Storage, as Microsoft's Azurite serves it on the unit's own loopback interface.

mod long {
    use std::path::Path;

    use crate::backups::without_juju::Moment;
    use crate::backups::{cluster, put, text};
    use crate::sim::{Model, given, run_script, wait_until};
    use crate::{NEWEST, PRESENT};

    const UNIT: &str = "etcd/0";
    const INTEGRATOR: &str = "azure-storage-integrator";
    const KEY: &str = "dGhlIGFjY291bnQncyBrZXkh";
    const IDENTITY: &str = "backup_identity=/root/key";
    /// Random values make a full backup that is too large for one request.
    const FILL: &str = ". /etc/profile.d/etcd.sh; for n in $(seq 8); do head -c 900000 /dev/urandom | base64 -w0 | etcdctl put large-$n; done";
    const LARGE_VALUES: &str = ". /etc/profile.d/etcd.sh; etcdctl get --prefix large- | cksum";

    fn azurite(model: &Model, verb: &str) -> String {
        model.shell(UNIT, &format!("bash -s {verb} {KEY} <<'SCRIPT'\n{}SCRIPT", include_str!("azurite.sh")))
    }

    fn copy_to_unit(model: &Model, file: &Path) {
        let target = format!("{UNIT}:/tmp/{}", file.file_name().unwrap().display());
        model.run(&["scp", &file.display().to_string(), &target]);
    }

    /// Starts Azurite, and relates an integrator that has no key yet.
    fn relate_store(model: &Model) {
        copy_to_unit(model, &given("AZURITE"));
        azurite(model, "start");
        model.deploy_charm(INTEGRATOR, INTEGRATOR);
        let endpoint = "endpoint=http://127.0.0.1:10000/shop";
        model.run(&[
            "config",
            INTEGRATOR,
            endpoint,
            "storage-account=shop",
            "container=backups",
            "path=prod",
        ]);
        model.integrate("etcd", INTEGRATOR);
    }

    fn give_identity(model: &Model, key: &Path) {
        model.run(&["scp", &key.display().to_string(), &format!("{UNIT}:/root/key")]);
    }

    fn give_key(model: &Model, key: &str) {
        model.run(&["config", INTEGRATOR, &format!("secret-key={key}")]);
    }

    fn await_complaint(model: &Model, words: &str) {
        wait_until(words, || model.check(UNIT).shown(UNIT).contains(words));
    }

    #[test]
    fn a_new_model_restores_a_lost_cluster_by_time_from_azure() {
        let home = tempfile::tempdir().unwrap();
        let recipient = run_script(home.path(), "age-keygen -o key 2>/dev/null; age-keygen -y key", &[]);
        let key = home.path().join("key");
        let old = cluster(PRESENT, 1, &[&format!("backup_recipients={}", recipient.trim()), IDENTITY]);
        old.settle(1);
        give_identity(&old, &key);
        old.shell(UNIT, FILL);
        let large_values = old.shell(UNIT, LARGE_VALUES);
        relate_store(&old);
        await_complaint(&old, "it has not provided credentials yet");
        give_key(&old, "d3Jvbmch");
        await_complaint(&old, "check the integrator's key");
        give_key(&old, KEY);
        await_complaint(&old, "create the container");
        azurite(&old, "create-container");
        old.await_backups(UNIT, "last drill passed");

        let wanted = put(&old, "state wanted");
        let moment = Moment::after(&old, &wanted);
        let time = format!("time={}", moment.time);
        let mistake = put(&old, "state mistaken");
        old.await_backups(UNIT, &format!("to {mistake},"));
        let source = format!("source={}", text(&old.run_action(UNIT, &["list-backups"])["source"]));
        old.assert_no_hook_failed();
        let blobs = home.path().join("blobs.tar");
        old.shell(UNIT, "systemctl stop azurite && tar -C /srv -cf /tmp/blobs.tar blobs");
        old.run(&["scp", &format!("{UNIT}:/tmp/blobs.tar"), &blobs.display().to_string()]);
        drop(old);

        let new = cluster(NEWEST, 1, &[IDENTITY]);
        new.settle(1);
        give_identity(&new, &key);
        copy_to_unit(&new, &blobs);
        new.shell(UNIT, "tar -C /srv -xf /tmp/blobs.tar");
        relate_store(&new);
        give_key(&new, KEY);
        new.await_backups(UNIT, "(this application)");
        let account = "AZURE_STORAGE_ACCOUNT=shop AZURE_STORAGE_SERVICE_ENDPOINT=http://127.0.0.1:10000/shop";
        let signature = format!("AZURE_STORAGE_SAS_TOKEN='{}'", azurite(&new, "sign").trim());
        for access in [format!("AZURE_STORAGE_KEY={KEY}"), signature] {
            moment.assert_restored(
                &new,
                &key,
                &format!("{account} {access}"),
                &format!("az://backups/prod --{source}"),
            );
        }
        let restored = new.run_action(UNIT, &["restore", &time, &source]);
        assert_eq!(restored["restore"]["source-revision"], wanted);
        assert_eq!(new.get(UNIT, "state"), "wanted");
        assert_eq!(new.shell(UNIT, LARGE_VALUES), large_values);
        old_backups_are_deleted(&new);
        new.assert_no_hook_failed();
    }

    /// Azure deletes through a request of another kind than S3.
    fn old_backups_are_deleted(model: &Model) {
        model.settle(1);
        let mut ids = Vec::new();
        for round in 0..3 {
            put(model, &format!("round {round}"));
            ids.push(text(&model.run_action(UNIT, &["create-backup"])["backup"]["id"]).to_owned());
        }
        model.run_action(UNIT, &["verify-backup"]);
        model.await_backups(UNIT, &ids[1]);
        model.configure("backup_keep=1").configure("backup_log_window=0").wait_all_idle();
        model.run_action(UNIT, &["create-backup", "apply-retention=true"]);
        wait_until("an old backup to go", || !model.await_backups(UNIT, &ids[2]).contains(&ids[1]));
    }
}
