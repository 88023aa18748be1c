//! Relations that Juju lists but no longer answers questions about, as after `juju remove-saas --force`:
//! everything else continues.

use crate::sim::{Active, Kind, Model, Writer};
use crate::{NEWEST, on_kinds};

on_kinds!(a_relation_that_cannot_be_read_delays_nothing_else: NEWEST; PRESENT);

fn a_relation_that_cannot_be_read_delays_nothing_else(kind: Kind) {
    let model = Model::with_cluster(kind.without_waking(), 1);
    model.deploy_consumer("consumer");
    model.deploy_consumer("lost");
    model.settle(1);
    model.assert_known_by_their_own(&["consumer", "lost"]);
    let identity = model.identity("lost/0");
    let writer = Writer::start(&model, "consumer/0");
    let lost = relation(&model, "db", "lost");
    let authority = relation(&model, "certificates", "easyrsa");

    model.run(&["lab", "hide-relation", &lost]);
    model.run(&["lab", "hide-relation", &authority]);
    // Options take effect, and the other clients still get updates.
    model.configure("port=3379");
    model.wait_for("etcd", Active, "cannot be read");
    assert!(model.told("consumer/0", "db")[0]["connection_string"].ends_with(":3379"));
    let told = model.shown("etcd/0");
    assert!(told.starts_with("active Healthy with 1 known peer ("), "{told}");
    for (relation, number) in [&lost, &authority].map(|one| (one, one.rsplit(':').next().unwrap())) {
        let named = format!(
            "relation {relation} cannot be read: permission denied; if its other side is gone: juju remove-relation {number} --force"
        );
        assert!(told.contains(&named), "{told}");
    }
    let (_, failure) = model.action("etcd/0", &["recover-quorum"]);
    assert!(failure.unwrap().starts_with("a quorum of the 1 member is responding"), "it can be used");
    model.assert_no_hook_failed();

    model.run(&["lab", "reveal-relation", &lost]);
    model.run(&["lab", "reveal-relation", &authority]);
    model.check_all();
    model.add_units(1).settle(2);
    assert!(!model.shown("etcd/0").contains("cannot be read"));
    model.assert_known_by_their_own(&["consumer", "lost"]);
    assert_eq!(model.identity("lost/0"), identity);
    writer.stop(10_000);
    model.assert_no_hook_failed();
}

/// Juju 4 deletes it at once if the application's last unit is blocked.
#[test]
fn a_unit_leaves_although_its_peer_relation_is_gone() {
    let model = Model::new(NEWEST.without_waking());
    model.deploy_etcd(1);
    model.wait_all_blocked("Missing relation");
    let peers = model.exec("etcd/0", "relation-ids cluster");
    model.run(&["lab", "hide-relation", peers.trim()]);
    model.run(&["remove-application", "etcd", "--no-prompt"]);
    model.wait(&["etcd", "--units", "0"]);
    model.assert_no_hook_failed();
}

/// The id of the relation between `etcd` and this application.
fn relation(model: &Model, endpoint: &str, application: &str) -> String {
    let list = format!(
        "for id in $(relation-ids {endpoint}); do [ \"$(relation-list -r $id --app)\" = {application} ] && echo $id; done; true"
    );
    model.exec("etcd/0", &list).trim().to_owned()
}
