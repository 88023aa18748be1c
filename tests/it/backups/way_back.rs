//! A refresh from an earlier release keeps the backups, and finishes the changes that the release has begun. A cluster
//! that uses no new option can be refreshed back to the previous release.

mod long {
    use std::collections::BTreeSet;

    use serde_json::Value;

    use crate::backups::helpers::{UNIT, await_health, checked, now, store};
    use crate::backups::put;
    use crate::sim::{Bucket, Model, RESTART_MS, Writer, given, released_charm, wait_until};
    use crate::upgrading::version;
    use crate::versions::PREVIOUS_RELEASE;
    use crate::{OLD_ETCD, PRESENT};

    mod a_cluster_is_refreshed_under_load_with_its_backups {
        use super::refresh_under_load as scenario;

        crate::versions::tests_from_releases!();
    }

    /// The result keys of the reporting actions, each as `ACTION.KEY`, for the actions that the running charm has.
    fn result_keys(model: &Model) -> BTreeSet<String> {
        let declared = model.shell(UNIT, "cat /var/lib/juju/agents/unit-etcd-0/charm/actions.yaml");
        await_health(model, UNIT, "ok");
        let mut keys = BTreeSet::new();
        for action in ["health", "checkup", "list-backups"] {
            if declared.lines().any(|line| line == format!("{action}:")) {
                collect_keys(action, &model.action(UNIT, &[action]).0, &mut keys);
            }
        }
        keys
    }

    fn collect_keys(path: &str, value: &Value, keys: &mut BTreeSet<String>) {
        keys.insert(path.to_owned());
        // A warning comes and goes with the load on the host.
        for (key, inner) in value.as_object().into_iter().flatten().filter(|(key, _)| *key != "warning") {
            collect_keys(&format!("{path}.{key}"), inner, keys);
        }
    }

    fn refresh_under_load(release: &str) {
        let model = Model::new(PRESENT);
        let released = released_charm(release);
        model.deploy_easyrsa();
        model.deploy_etcd_from(&released, "etcd", 3, &[]);
        model.integrate("etcd", "easyrsa").settle(3);
        model.make_bucket(Bucket::MinioOnTrack2, None);
        model.await_backups(UNIT, "last drill passed");
        let early_revision = store(&model, "state early");
        let early_time = now(&model);
        store(&model, "state later");
        let writer = Writer::deploy(&model);
        let members = model.member_ids(UNIT);
        let released_keys = result_keys(&model);
        assert!(released_keys.contains("list-backups.output"), "{released_keys:?}");

        let (mut revisions, mut heartbeat_ms) = (vec![put(&model, "state first")], 100);
        let step_back = (release == PREVIOUS_RELEASE).then_some(released);
        for charm in [given("ETCD_CHARM")].into_iter().chain(step_back) {
            model.run(&["refresh", "etcd", "--path", &charm.display().to_string()]);
            model.settle(3);
            assert_eq!(checked(&model, &model.leader(), &[&early_time]), Ok(early_revision.clone()));
            if charm == given("ETCD_CHARM") {
                let missing = &released_keys - &result_keys(&model);
                assert!(missing.is_empty(), "released result keys have disappeared: {missing:?}");
            }
            // Each revision restarts all members, and takes a backup, so that it has written what it can.
            heartbeat_ms += 10;
            model.configure(&format!("heartbeat_interval={heartbeat_ms}")).settle(3);
            for unit in model.units("etcd") {
                assert!(model.etcd_config(&unit).contains(&format!("heartbeat-interval: {heartbeat_ms}\n")));
            }
            revisions.push(put(&model, "state before-backup"));
            model.run_action(UNIT, &["create-backup"]);
            revisions.push(put(&model, "state after-backup"));
            writer.wait_for(writer.acknowledged() + 20);
        }
        writer.stop(RESTART_MS);
        assert_eq!(model.member_ids(UNIT), members);

        // The last charm reads all that both have written to the store.
        let last = put(&model, "state last");
        model.await_backups(UNIT, &format!("to {last},"));
        await_health(&model, UNIT, "ok");
        for revision in revisions {
            assert_eq!(checked(&model, &model.leader(), &[&format!("revision={revision}")]), Ok(revision));
        }
        model.run_action(UNIT, &["verify-backup"]);
        model.assert_no_hook_failed();
    }

    #[test]
    fn a_refresh_finishes_the_change_of_configuration_that_0_4_0_has_begun() {
        let model = cluster_of_0_4_0();
        let writer = Writer::deploy(&model);
        model.wait_all_idle();
        let units = model.units("etcd");
        let servers: Vec<String> = units.iter().map(|unit| model.server_pid(unit)).collect();
        refresh_in_the_middle(&model, "heartbeat_interval=150", "systemctl restart", "config-change.json");
        for (unit, before) in units.iter().zip(servers) {
            assert!(model.etcd_config(unit).contains("heartbeat-interval: 150\n"), "{unit}");
            assert_ne!(model.server_pid(unit), before, "{unit} has not restarted");
        }
        writer.stop(RESTART_MS);
    }

    /// At the refresh, etcd/0 has the new version and etcd/2 the old one.
    #[test]
    fn a_refresh_finishes_the_change_of_version_that_0_4_0_has_begun() {
        let model = cluster_of_0_4_0();
        let writer = Writer::deploy(&model);
        model.wait_all_idle();
        refresh_in_the_middle(&model, "channel=3.5/stable", "snap channel=3.5", "upgrade.json");
        for unit in model.units("etcd") {
            assert!(version(&model, &unit).starts_with("3.5."), "{unit}");
        }
        writer.stop(RESTART_MS);
    }

    /// The unit whose hook is killed in the middle of a change.
    const INTERRUPTED: &str = "etcd/1";

    /// The next call of the program `$1` with `$2` in its arguments does its work, but does not return.
    const HANG_AFTER: &str = r#"cat > /run/wrapper <<END
#!/bin/sh
$(command -v $1) "\$@" || exit
case "\$*" in *$2*) mkdir /run/held 2>/dev/null && exec sleep 999 ;; esac
exit 0
END
install /run/wrapper /usr/local/sbin/$1"#;

    fn cluster_of_0_4_0() -> Model {
        let model = Model::new(OLD_ETCD.without_waking());
        model.deploy_easyrsa();
        model.deploy_etcd_from(&released_charm("0.4.0"), "etcd", 3, &[]);
        model.integrate("etcd", "easyrsa").settle(3);
        model
    }

    /// Sets an option, kills the hook after `command` (see [`HANG_AFTER`]), and refreshes. Juju retries that hook
    /// only with the new charm, which therefore finds the `record` of the unfinished change.
    fn refresh_in_the_middle(model: &Model, option: &str, command: &str, record: &str) {
        let members = model.member_ids(INTERRUPTED);
        model.run(&["model-config", "automatically-retry-hooks=false"]);
        model.shell(INTERRUPTED, &format!("set -- {command}\n{HANG_AFTER}"));
        model.configure(option);
        wait_until(command, || model.attempt(&["ssh", INTERRUPTED, "test -e /run/held"]).status.success());
        // Juju repeats a killed hook at once, so that attempt must fail before it can do anything.
        model.kill_hooks(INTERRUPTED, &[]);
        model.shell(INTERRUPTED, "pkill -9 -x dispatch");
        model.wait(&[INTERRUPTED, "--status", "error"]);
        model.shell(INTERRUPTED, &format!("ls /var/lib/etcd-charm/{record}"));

        model.run(&[
            "refresh",
            "etcd",
            "--force-units",
            "--path",
            &given("ETCD_CHARM").display().to_string(),
        ]);
        model.run(&["model-config", "automatically-retry-hooks=true"]);
        model.settle(3);
        for unit in model.units("etcd") {
            let left = model.shell(&unit, "ls /var/lib/etcd-charm");
            assert!(!left.contains(record) && !left.contains("restart-"), "{unit}: {left}");
        }
        assert_eq!(model.member_ids(INTERRUPTED), members);
        model.assert_no_hook_failed();
    }
}
