//! A `backup_identity` file in a home directory, which the backup service's sandbox hides on booted machines.

mod long {
    use std::time::Duration;

    use crate::PRESENT;
    use crate::backups::helpers::{UNIT, await_health};
    use crate::backups::text;
    use crate::sim::{Bucket, Kind, Model, given, released_charm, wait_until, wait_within};

    const KEY: &str = "/home/ubuntu/backup.key";
    const SETTINGS: &str = "/var/lib/etcd-charm/backups/settings.json";

    /// Appends a new private key to the file, and returns its public key.
    fn add_key(model: &Model, file: &str) -> String {
        model
            .shell(UNIT, &format!("age-keygen 2>/dev/null | tee -a {file} | age-keygen -y"))
            .trim()
            .to_owned()
    }

    fn metric(model: &Model, name: &str) -> Option<String> {
        let all = model.shell(UNIT, "curl -s --noproxy '*' http://127.0.0.1:2382/metrics || true");
        let line = all.lines().find(|line| line.starts_with(&format!("etcd_charm_{name}")))?;
        line.rsplit(' ').next().map(str::to_owned)
    }

    fn last_drill(model: &Model) -> String {
        let listed = model.await_backups(UNIT, "last drill passed");
        listed.lines().find(|line| line.contains("last drill passed")).unwrap().to_owned()
    }

    fn backups(model: &Model) -> usize {
        model.await_backups(UNIT, "    backup ").matches("    backup ").count()
    }

    /// The guide's setup on 0.8.0, whose backup service could read home directories.
    fn deploy_0_8_0() -> (Model, String) {
        let model = Model::new(Kind { machines: Some("full"), ..PRESENT }.without_waking());
        model.deploy_etcd_from(
            &released_charm("0.8.0"),
            "etcd",
            1,
            &["--config", "certificate_authority=internal"],
        );
        model.settle(1);
        model.run(&["scp", "/usr/bin/age-keygen", &format!("{UNIT}:/usr/local/bin/")]);
        model.shell(UNIT, "chmod +x /usr/local/bin/age-keygen");
        let recipient = add_key(&model, KEY);
        let options = [format!("backup_recipients={recipient}"), format!("backup_identity={KEY}")];
        model.run(&["config", "etcd", &options[0], &options[1]]);
        model.deploy_charm("prometheus", "prometheus");
        model.integrate("etcd", "prometheus").make_bucket(Bucket::MinioOnTrack2, None);
        (model, recipient)
    }

    fn the_copy_follows_the_file(model: &Model) {
        let bundle = model.run_action(UNIT, &["debug"]);
        let bundled = model.shell(UNIT, &format!("tar -xzOf {}", text(&bundle["path"])));
        let key = model.shell(UNIT, &format!("grep -m1 ^AGE-SECRET-KEY {KEY}"));
        let has_copy = || model.shell(UNIT, &format!("cat {SETTINGS}")).contains(key.trim());
        assert!(has_copy());
        assert!(!bundled.contains(key.trim()) && !model.log().contains(key.trim()));

        model.shell(UNIT, &format!("mv {KEY} /root/moved"));
        model.check(UNIT).wait_idle(UNIT);
        assert!(!has_copy());
        await_health(model, UNIT, &format!("the file {KEY} does not exist"));

        model.shell(UNIT, &format!("mv /root/moved {KEY}"));
        assert_eq!(model.run_action(UNIT, &["verify-backup"])["drill"]["outcome"], "passed");
        model.check(UNIT).wait_idle(UNIT);
        await_health(model, UNIT, "ok");
    }

    #[test]
    fn scheduled_backups_and_drills_continue_after_a_refresh_with_a_key_file_in_a_home_directory() {
        let (model, recipient) = deploy_0_8_0();
        let earlier_drill = last_drill(&model);

        model.run(&["refresh", "etcd", "--path", &given("ETCD_CHARM").display().to_string()]);
        model.settle(1);
        let second = add_key(&model, "/root/second.key");
        model.configure(&format!("backup_recipients={recipient},{second}")).settle(1);
        wait_within("a scheduled drill", Duration::from_secs(180), || last_drill(&model) != earlier_drill);

        let before = backups(&model);
        model.configure("backup_schedule=* * * * *").settle(1);
        wait_within("a scheduled backup", Duration::from_secs(180), || backups(&model) > before);
        wait_until("the metrics to show working backups", || {
            let found =
                ["backup_service_up", "drill_passed", "backups_failing"].map(|name| metric(&model, name));
            found == ["1", "1", "0"].map(|value| Some(value.to_owned()))
        });
        await_health(&model, UNIT, "ok");

        the_copy_follows_the_file(&model);
        model.assert_no_hook_failed();
    }
}
