//! Storage that Juju lists although the unit cannot use it.

use super::support::Lab;

const GET: &str = "storage-list; storage-get -s disk/0 kind; echo $?";

/// A model whose unit has the storage `disk/0` in the state "attaching".
fn attaching(version: &'static str) -> Lab {
    let lab = Lab::new(version);
    lab.deploy("web", "1", &[]);
    lab.hooks("web/0");
    lab.must(&["lab", "stall-storage", "web/0"]);
    lab.must(&["add-storage", "web/0", "disk=loop,16M"]);
    lab.settle();
    lab
}

#[test]
fn storage_is_listed_but_not_provisioned_until_it_arrives() {
    for (version, attachment) in [
        ("3.6", r#"getting volume attachment info: volume attachment "0/0" on "machine 0""#),
        ("4.0", r#"storage attachment "storage-disk-0" for unit "web/0""#),
    ] {
        let lab = attaching(version);
        let error = format!("ERROR invalid value \"disk/0\" for option -s: {attachment} not provisioned");
        assert_eq!(lab.exec("web/0", GET), format!("disk/0\n{error}\n2\n"));
        assert!(lab.must(&["storage"]).contains("attaching"));
        assert_eq!(lab.hooks("web/0"), [""; 0]);

        lab.must(&["lab", "resume-storage", "web/0"]);
        lab.settle();
        assert_eq!(lab.hooks("web/0"), ["disk-storage-attached disk/0 block"]);
        assert_eq!(lab.exec("web/0", GET), "disk/0\nblock\n0\n");
    }
}

#[test]
fn storage_that_never_arrived_is_detached_without_a_hook() {
    let lab = attaching("3.6");
    lab.must(&["detach-storage", "disk/0"]);
    lab.settle();
    assert_eq!(lab.hooks("web/0"), [""; 0]);
    assert_eq!(lab.exec("web/0", "storage-list --format json"), "[]\n");
}

#[test]
fn a_new_unit_waits_for_its_storage_before_install() {
    let lab = Lab::new("3.6");
    lab.must(&["add-model", "default"]);
    lab.must(&["lab", "stall-storage", "web/0"]);
    lab.deploy("web", "1", &["--storage", "disk=loop,16M"]);
    assert_eq!(lab.hooks("web/0"), [""; 0]);

    lab.must(&["lab", "resume-storage", "web/0"]);
    lab.settle();
    assert_eq!(lab.hooks("web/0")[..2], ["disk-storage-attached disk/0 block", "install"]);
}

#[test]
fn a_missing_device_is_not_provisioned_even_in_its_last_hook() {
    let lab = Lab::new("3.6");
    lab.deploy("web", "1", &["--storage", "disk=loop,16M"]);
    lab.hooks("web/0");
    lab.must(&["lab", "hide-device", "disk/0"]);
    let error = "ERROR invalid value \"disk/0\" for option -s: storage disk/0 not provisioned";
    assert_eq!(lab.exec("web/0", GET), format!("disk/0\n{error}\n2\n"));
    lab.must(&["lab", "reveal-device", "disk/0"]);
    assert_eq!(lab.exec("web/0", GET), "disk/0\nblock\n0\n");

    lab.must(&["lab", "hide-device", "disk/0"]);
    lab.on("web/0", "disk-storage-detaching", "storage-get 2>> /var/log/hooks");
    lab.must(&["detach-storage", "disk/0"]);
    lab.settle();
    assert_eq!(lab.hooks("web/0"), ["disk-storage-detaching", "ERROR no storage instance specified"]);
}
