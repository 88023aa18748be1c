//! A cluster that uses no new option can be refreshed back to the release before.

mod long {
    use crate::PRESENT;
    use crate::backups::put;
    use crate::backups::truth::{UNIT, await_health, checked, now, store};
    use crate::sim::{Bucket, Model, RESTART_MS, Writer, given};

    #[test]
    fn a_cluster_is_refreshed_and_refreshed_back_under_load_with_its_backups() {
        let model = Model::new(PRESENT);
        let released = given("RELEASED_CHARMS").join("4031d7d.charm");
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

        let (mut revisions, mut heartbeat_ms) = (vec![put(&model, "state first")], 100);
        for charm in [given("ETCD_CHARM"), released] {
            model.run(&["refresh", "etcd", "--path", &charm.display().to_string()]);
            model.settle(3);
            assert_eq!(checked(&model, &model.leader(), &[&early_time]), Ok(early_revision.clone()));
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

        // The earlier release reads all that both have written to the store.
        let last = put(&model, "state last");
        model.await_backups(UNIT, &format!("to {last},"));
        await_health(&model, UNIT, "ok");
        for revision in revisions {
            assert_eq!(checked(&model, &model.leader(), &[&format!("revision={revision}")]), Ok(revision));
        }
        model.run_action(UNIT, &["verify-backup"]);
        model.assert_no_hook_failed();
    }
}
