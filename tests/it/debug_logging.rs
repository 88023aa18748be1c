//! With debug logging, stored values reach the journal and nothing that leaves the unit.

use crate::sim::{Active, Model, wait_until};

const MARKER: &str = "s3cret";
const COPY: &str = "cat /var/log/etcd-charm/etcd.log*";

/// Enables debug logging with this `option`. The unit's monitor service must be copying etcd's log.
pub fn no_value_leaves_the_unit(model: &Model, unit: &str, option: &str) {
    model.configure(option);
    model.wait_for("etcd", Active, "debug logging writes stored values to the journal");
    // etcd samples entries beyond 100 of a kind per second, and replaying the WAL after the restart can reach that.
    wait_until("etcd to log a value", || {
        model.etcdctl(unit, &format!("put short {MARKER}"));
        let journal = model.shell(unit, "journalctl -u snap.etcd.etcd -u etcd-release -o cat");
        journal.contains(MARKER) || journal.contains(r#""etcd-version":"3.4."#)
    });
    model.shell(unit, &format!(". /etc/profile.d/etcd.sh; yes {MARKER} | head -c 200000 | etcdctl put long"));
    // etcd logs the role's name, which shows that a copy has got past the values.
    model.etcdctl(unit, "role add after-the-values");
    wait_until("the copy of the log", || model.shell(unit, COPY).contains("after-the-values"));
    // These writes cause more debug entries than the bundle has lines.
    crate::snapshots::fill(model, 0..1000, "bytes(1)");
    let results = model.run_action(unit, &["debug"]);
    let bundle = model.shell(unit, &format!("tar xzOf {}", results["path"]));
    assert!(bundle.contains("after-the-values"), "debug entries have displaced another entry");
    for (name, output) in [
        ("the bundle", bundle),
        ("the log for COS", model.shell(unit, COPY)),
        ("health", model.run_action(unit, &["health"]).to_string()),
        ("the status", model.status().to_string()),
    ] {
        assert!(!output.contains(MARKER), "{name} has a value");
    }
}
