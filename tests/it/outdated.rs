//! Clusters that the Python charm has left on an old etcd, with conda-forge's builds of it.

mod long {
    use tempfile::TempDir;

    use crate::sim::{Kind, Model, RESTART_MS, SERVER_PID, Writer, given, run_script};
    use crate::taking_over::{deploy_earlier_charm, take_over};
    use crate::{OLD_ETCD, PRESENT};

    /// Shell: makes a snap store like `$1` that also has the programs in `$2`; those of 3.4 are in `3.4/edge`.
    const MAKE_STORE: &str = r#"mkdir etcd; cp -rL "$1/etcd/3.4" etcd/; chmod 755 .
unsquashfs -q -n -d snap etcd/3.4/stable.snap
for channel in 3.1/stable 3.2/stable 3.3/stable 3.4/edge; do
    cp "$2/${channel%/*}/etcd" "$2/${channel%/*}/etcdctl" snap/bin/
    version=$(snap/bin/etcd --version | sed -n 's/^etcd Version: //p')
    sed -i "s/^version:.*/version: \"$version\"/" snap/meta/snap.yaml
    mkdir -p etcd/${channel%/*}
    mksquashfs snap etcd/$channel.snap -noappend -noD -noF -no-xattrs -quiet -no-progress
    echo $version | awk -F. '{ print $1 * 10000 + $2 * 100 + $3 }' > etcd/$channel.revision
done"#;

    fn store() -> TempDir {
        let folder = tempfile::tempdir().unwrap();
        let [snaps, old] =
            ["JUJU_SIM_SNAPS", "OLD_ETCD_BINARIES"].map(|name| given(name).display().to_string());
        run_script(folder.path(), MAKE_STORE, &[&snaps, &old]);
        folder
    }

    fn left_on(channel: &'static str, units: usize, store: &TempDir) -> Model {
        let kind = Kind { channel, ..PRESENT };
        let model = Model::with_store(kind, store.path().to_owned());
        deploy_earlier_charm(&model, kind, units);
        model.make_consumer("consumer");
        model.wait_all_idle();
        model
    }

    /// Each member's process and files, and what the consumer is told.
    fn state(model: &Model) -> String {
        let look = &format!("echo {SERVER_PID}; cd /var/snap/etcd/common; cksum etcd.conf.yml *.crt *.key");
        let members: String = model.units("etcd").iter().map(|unit| model.shell(unit, look)).collect();
        format!("{members}{:?}", model.told("consumer/0", "db"))
    }

    /// Refreshes the charm, and sets each channel once all units ask for it.
    fn comes_along(model: &Model, channels: &[&str]) {
        let (before, units) = (state(model), model.units("etcd").len());
        take_over(model);
        model.wait_all_blocked("serves as before");
        assert_eq!(state(model), before);
        model.run_action("etcd/0", &["snapshot"]);
        for channel in channels {
            model.wait_all_blocked(&format!("one minor version at a time: set channel={channel}"));
            model.configure(&format!("channel={channel}"));
        }
        model.settle(units);
        assert_eq!(model.identity("consumer/0"), "client");
    }

    #[test]
    fn three_units_go_from_the_python_charm_on_3_2_to_3_4_under_load() {
        let store = store();
        let model = left_on("3.2/stable", 3, &store);
        let writer = Writer::start(&model, "consumer/0");
        comes_along(&model, &["3.3/stable", OLD_ETCD.channel]);
        for unit in model.units("etcd") {
            assert!(model.etcdctl(&unit, "endpoint status").contains(" 3.4."), "{unit}");
        }
        // A raft leader on 3.2 cannot be asked to hand over, so there may be an election.
        writer.stop(2 * RESTART_MS);
        model.assert_one_cluster();
        model.assert_no_hook_failed();
    }

    #[test]
    fn one_unit_goes_from_the_python_charm_on_3_1_to_3_4() {
        let store = store();
        let model = left_on("3.1/stable", 1, &store);
        let writer = Writer::start(&model, "consumer/0");
        comes_along(&model, &["3.2/stable", "3.3/stable", OLD_ETCD.channel]);
        writer.pause().verify();
        model.assert_no_hook_failed();
    }

    #[test]
    fn an_early_3_4_is_taken_over_and_grows() {
        let store = store();
        let model = left_on("3.4/edge", 1, &store);
        let writer = Writer::start(&model, "consumer/0");
        take_over(&model);
        model.settle(1);
        model.add_units(1).settle(2);
        assert!(model.shell("etcd/1", "snap list etcd").contains(" 3.4.3 "));
        writer.pause().verify();
        model.assert_one_cluster();
        model.assert_no_hook_failed();
    }
}
