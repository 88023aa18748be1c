//! The programs and files that the Makefile passes to the tests. A test that lacks one cannot prove anything, so it
//! fails, and names the command that installs it.

use std::path::PathBuf;

/// The path in one of the Makefile's variables.
pub fn given(variable: &str) -> PathBuf {
    let Some(path) = std::env::var_os(variable) else {
        panic!("{variable} is not set: run the tests with `make test` or `make test-all`");
    };
    require(variable, path.into())
}

/// A file in the directory that one of the Makefile's variables names.
pub fn given_in(variable: &str, name: &str) -> PathBuf {
    require(variable, given(variable).join(name))
}

/// The charm on the other side of a relation, packed: the newest Juju does not deploy directories.
pub fn test_charm(name: &str) -> String {
    given_in("TEST_CHARMS", &format!("{name}.charm")).display().to_string()
}

/// An earlier release of this charm, by its version in `scripts/releases`.
pub fn released_charm(version: &str) -> PathBuf {
    given_in("RELEASED_CHARMS", &format!("{version}.charm"))
}

/// Fails if these arguments of juju-sim select a tested etcd that has not been built. The test would otherwise wait for
/// the charm until its timeout.
pub(super) fn require_channels(arguments: &[&str]) {
    let channels = arguments.iter().filter_map(|argument| argument.strip_prefix("channel="));
    for channel in channels.filter(|channel| crate::UPGRADE_PATH.contains(channel)) {
        given_in("JUJU_SIM_SNAPS", &format!("etcd/{channel}.snap"));
    }
}

/// Fails if these arguments of juju-sim select the real EasyRSA, and it is not installed. The test would otherwise wait
/// for certificates until its timeout.
pub(super) fn require_signer(arguments: &[&str]) {
    if arguments.contains(&"signer=easy-rsa") {
        require("TEST_SIGNER", "/usr/share/easy-rsa/easyrsa".into());
    }
}

fn require(variable: &str, path: PathBuf) -> PathBuf {
    assert!(path.exists(), "{} is missing: run `{}`", path.display(), installer(variable));
    path
}

fn installer(variable: &str) -> &'static str {
    match variable {
        "AZURITE" | "HELM" | "KUBECTL" | "OLD_ETCD_BINARIES" | "RCLONE_PROGRAM" | "SEAWEEDFS" => {
            "make needs-faults"
        }
        "RELEASED_CHARMS" => "make released",
        _ => "make setup",
    }
}
