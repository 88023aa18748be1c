//! Drives `juju-sim` as an operator would: through its command line, with one model per test.
//!
//! `driver` runs its commands, `wait` waits for conditions, `failure` says what went wrong, `cluster` has what operators
//! do with etcd, `bucket` is a store for its backups, and `consumer`, `writer` and `kubernetes` are etcd's clients. All of
//! them work on one [`Model`].

use std::io::Write as _;
use std::path::Path;
use std::process::Command;

#[cfg(target_arch = "x86_64")]
mod bucket;
mod busy;
mod cluster;
mod consumer;
mod cos;
mod driver;
mod failure;
mod kills;
#[cfg(target_arch = "x86_64")]
pub mod kubernetes;
mod ledger;
mod prerequisites;
mod refusals;
mod wait;
mod writer;

#[cfg(target_arch = "x86_64")]
pub use bucket::{BUILT_IN_STORE, Bucket, S3};
pub use cluster::{ETCDCTL, SERVER_PID, ids_in};
pub use consumer::DATA;
pub use cos::Cos;
pub use driver::Model;
#[cfg(target_arch = "x86_64")]
pub use kubernetes::{Controllers, Kubernetes};
pub use prerequisites::{given, given_in, released_charm, test_charm};
pub use wait::Status::{Active, Blocked};
pub use wait::{assert_at_most, wait_until, wait_within};
pub use writer::{RESTART_MS, Writer};

/// The versions that make up a model.
#[derive(Debug, Clone, Copy)]
pub struct Kind {
    /// `--juju-version`.
    pub juju: &'static str,
    /// The channel from which etcd is installed.
    pub channel: &'static str,
    /// `--machines`, if it differs from the whole run's (`JUJU_SIM_MACHINES`).
    pub machines: Option<&'static str>,
    /// Whether the agents accept a local `juju-exec`, with which the units wake themselves.
    pub wakes: bool,
}

impl Kind {
    /// The same without woken runs. This is only for a test that counts hooks, or that stages a state between two hooks.
    pub const fn without_waking(self) -> Kind {
        Kind { wakes: false, ..self }
    }

    /// The version of etcd in its stable channel. The patch depends on the distribution that it comes from.
    pub fn version(&self) -> String {
        let printed = run_script(&given_in("ETCD_BINARIES", &self.channel[..3]), "./etcd --version", &[]);
        printed.lines().find_map(|line| line.strip_prefix("etcd Version: ")).unwrap().to_owned()
    }

    /// Whether that version is older than `other`, such as `[3, 4, 25]`.
    pub fn is_older_than(&self, other: [u32; 3]) -> bool {
        self.version().split('.').map(|number| number.parse::<u32>().unwrap()).lt(other)
    }

    /// etcd 3.6 removed the v2 store, and with it etcdctl's commands for files.
    pub fn has_v2(&self) -> bool {
        ["3.4", "3.5"].iter().any(|minor| self.channel.starts_with(minor))
    }
}

/// Runs a shell script in a directory of this host, with these arguments; returns its output.
pub fn run_script(folder: &Path, script: &str, arguments: &[&str]) -> String {
    let words = [&["-ec", script, "sh"], arguments].concat();
    let output = Command::new("sh").args(words).current_dir(folder).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Adds text to a table, a file that the script behind `make` has created. It is not opened with `create`:
/// Linux refuses that even to root for another user's file in `/tmp`.
pub fn add_to_table(table: &Path, text: &str) {
    let mut file = std::fs::File::options().append(true).open(table).unwrap();
    file.write_all(text.as_bytes()).unwrap();
}

#[test]
fn a_table_may_be_the_file_of_another_user() {
    let table = tempfile::NamedTempFile::new_in("/tmp").unwrap();
    std::os::unix::fs::chown(table.path(), Some(65534), None).unwrap();
    add_to_table(table.path(), "one\n");
    add_to_table(table.path(), "two\n");
    assert_eq!(std::fs::read_to_string(table.path()).unwrap(), "one\ntwo\n");
}
