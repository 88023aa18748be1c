//! Holds the tables of settings to the real programs.

use std::process::Command;

use super::*;
use crate::etcd::test_server::{Binaries, PATIENCE, Pki, Server, binaries, on_every_version, settings};
use crate::etcd::{Arrival, Settings};

/// etcd gives a request 5 s and two election timeouts, and large ones need that on a busy disk.
const ELECTION_MS: u64 = 10_000;

/// Go's type for this key of the file; `None` if etcd ignores the key. No setting takes a list of lists, and etcd
/// names the type that it expected. A file that it can read fails later, for the cluster's state.
fn type_of(key: &str, binaries: &Binaries) -> Option<String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, format!("{key}: [[]]\ninitial-cluster-state: none\n")).unwrap();
    let output = Command::new(&binaries.etcd).arg("--config-file").arg(file.path()).output().unwrap();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    if said.contains("unexpected clusterState") {
        return None;
    }
    let (_, rest) = said.split_once(" of type ").unwrap_or_else(|| panic!("{key}: {said}"));
    let name: String = rest.chars().take_while(|c| c.is_alphanumeric() || *c == '.').collect();
    Some(name.trim_end_matches('.').to_owned())
}

#[test]
fn each_version_reads_exactly_the_keys_that_the_charm_writes_for_it() {
    on_every_version(async |binaries| {
        let version = &binaries.version;
        for tunable in TUNABLES {
            let Some(key) = tunable.key(version) else {
                for key in tunable.keys.iter().filter_map(|(since, _)| tunable.key(since)) {
                    assert_eq!(type_of(&key, &binaries), None, "{version} has {key}");
                }
                continue;
            };
            let types: &[&str] = match tunable.kind {
                Flag | Gate(_) => &["bool"],
                Number(..) | Bytes(..) => &["int", "uint", "uint32", "uint64"],
                Time | Pause => &["time.Duration"],
                Word(_) | Text | Pairs => &["string"],
            };
            let found = type_of(&key, &binaries).unwrap_or_else(|| panic!("{version} ignores {key}"));
            assert!(types.contains(&found.as_str()), "{key} is a {found} in {version}");
        }
    });
}

#[test]
fn every_flag_of_etcd_is_either_offered_or_reserved() {
    for binaries in binaries() {
        let output = Command::new(&binaries.etcd).arg("--help").output().unwrap();
        let help = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        let flags = help.lines().filter_map(|line| line.strip_prefix("  --")?.split([' ', '=']).next());
        let flags: Vec<&str> = flags.collect();
        assert!(flags.len() > 70, "{help}");
        let is_unsorted = |flag: &&str| Tunable::named(flag).is_some() == reserved(flag).is_some();
        let unsorted: Vec<&str> = flags.into_iter().filter(is_unsorted).collect();
        assert_eq!(unsorted, [""; 0], "{}", binaries.version);
    }
}

/// A value that is not etcd's default.
fn example(tunable: &Tunable) -> Option<Value> {
    Some(match (tunable.name, tunable.kind) {
        // The rules choose the first, and the second would send traces.
        (METRICS_URLS | "enable-distributed-tracing", _) => return None,
        ("auth-token", _) => "simple".into(),
        (FEATURE_GATES, _) => "SetMemberLocalAddr=false".into(),
        (LOG_LEVEL, _) => "debug".into(),
        (_, Flag | Gate(_)) => true.into(),
        (_, Number(least, _)) => (least + 7).into(),
        (_, Bytes(_, most)) => most.into(),
        (_, Time) => 7_000_000_000_u64.into(),
        (_, Pause) => 70_000_000_u64.into(),
        (_, Word(words)) => words[0].into(),
        (_, Text | Pairs) => "http://localhost:1".into(),
    })
}

#[test]
fn each_version_serves_with_all_settings_at_once() {
    on_every_version(async |binaries| {
        let pki = Pki::new();
        let tuning = TUNABLES.iter().filter_map(|one| Some((one.name, example(one)?))).collect();
        let wanted = Settings { tuning, election_timeout_ms: ELECTION_MS, ..settings("first", &pki) };
        let server = Server::start(&binaries, wanted, &pki).serving().await;
        server.client.put(b"key", b"value").await.unwrap();
        let started = server.started_with();
        assert_eq!(started["corrupt-check-time-interval"], "7s", "{started}");
        let gates = started["feature-gates"].as_str().unwrap_or_default();
        assert!(
            started["initial-corrupt-check"] == true || gates.contains("InitialCorruptCheck=true"),
            "{started}"
        );
    });
}

#[test]
fn each_version_starts_again_after_the_largest_request_and_the_backups_can_read_it() {
    on_every_version(async |binaries| {
        let most = binaries.version.request_bytes_max().unwrap_or(REQUEST_BYTES_MAX as u64);
        let (pki, tuning) = (Pki::new(), Tuning::from([(REQUEST_BYTES, most.into())]));
        let wanted = Settings { tuning, election_timeout_ms: ELECTION_MS, ..settings("first", &pki) };
        let data = tempfile::tempdir().unwrap();
        let mut server = Server::start_on(data.path(), &binaries, wanted, &pki).serving().await;
        let (client, value) = (server.client.clone().with_timeout(PATIENCE), vec![7; most as usize - 1024]);
        client.put(b"large", &value).await.unwrap();

        let (mut history, _) = client.history(1, "").await.unwrap().unwrap();
        let Arrival::Revision(recorded) = history.next(PATIENCE).await.unwrap() else { panic!("a gap") };
        assert!(recorded.changes.len() > value.len());
        server.restart(&binaries).await;
        server.serving().await.kill().await;
        assert_eq!(crate::etcd::count_keys(&data.path().join("member/snap/db")).unwrap(), 1);
    });
}
