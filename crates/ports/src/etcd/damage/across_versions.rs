//! Every supported version starts on damaged files. Whenever it exits, the damage must be recognized.

use std::fs;
use std::path::Path;
use std::time::Duration;

use super::{damage, damage_in_wal};
use crate::etcd::Settings;
use crate::etcd::test_server::{Binaries, Pki, Server, all_binaries, eventually, settings};

const WAL: &str = "member/wal/0000000000000000-0000000000000000.wal";
const DATABASE: &str = "member/snap/db";
const KEY: &[u8] = b"/damaged/";

#[derive(Debug, Clone, Copy)]
enum Fault {
    TruncateTo(usize),
    Fill {
        from: usize,
        bytes: usize,
        with: u8,
    },
    /// Overwrites the protobuf tag and length in front of each key.
    Records(u8),
}

impl Fault {
    fn all() -> Vec<Fault> {
        let mut all = Vec::from([0, 5, 20, 100, 4096, 8192, 20_000].map(Fault::TruncateTo));
        for with in [0, 0x07, 0x55, 0xff] {
            all.push(Fault::Records(with));
            for (from, bytes) in [(0, 8192), (8, 8), (16, 512), (8192, 65_536)] {
                all.push(Fault::Fill { from, bytes, with });
            }
        }
        all
    }

    fn apply(self, file: &mut Vec<u8>) {
        match self {
            Fault::TruncateTo(bytes) => file.truncate(bytes),
            Fault::Fill { from, bytes, with } => file[from..from + bytes].fill(with),
            Fault::Records(with) => {
                for at in 2..file.len() {
                    if file[at..].starts_with(KEY) {
                        file[at - 2..at].fill(with);
                    }
                }
            }
        }
    }
}

async fn write_data(data: &Path, binaries: &Binaries, settings: Settings, pki: &Pki) {
    let mut server = Server::start_on(data, binaries, settings, pki).serving().await;
    for number in 0..100 {
        let key = [KEY, &[number]].concat();
        eventually(|| server.client.put(&key, &[b'v'; 1000])).await.unwrap();
    }
    // A physical compaction commits the database.
    server.client.compact(1, true).await.unwrap();
    server.kill().await;
}

fn damaged_copy(data: &Path, target: &str, fault: Fault) -> tempfile::TempDir {
    let copy = tempfile::tempdir().unwrap();
    for name in [WAL, DATABASE] {
        let mut file = fs::read(data.join(name)).unwrap();
        // The rest is preallocated space.
        file.truncate(1 << 20);
        if name == target {
            fault.apply(&mut file);
        }
        let path = copy.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, file).unwrap();
    }
    copy
}

mod long {
    use super::*;

    #[tokio::test]
    async fn damage_that_makes_etcd_exit_is_recognized() {
        let pki = Pki::new();
        let mut missed = Vec::new();
        for binaries in all_binaries() {
            let settings = Settings { election_timeout_ms: 500, ..settings("first", &pki) };
            let data = tempfile::tempdir().unwrap();
            write_data(data.path(), &binaries, settings.clone(), &pki).await;
            assert_eq!(damage_in_wal(&data.path().join("member/wal")), None);
            let mut exits = 0;
            for target in [WAL, DATABASE] {
                for fault in Fault::all() {
                    let copy = damaged_copy(data.path(), target, fault);
                    let server = Server::start_on(copy.path(), &binaries, settings.clone(), &pki);
                    let Some(log) = server.log_of_failed_start(Duration::from_secs(5)).await else {
                        continue;
                    };
                    let log = crate::etcd::without_values(&log);
                    exits += 1;
                    if damage(&log).or_else(|| damage_in_wal(&copy.path().join("member/wal"))).is_none() {
                        let cause = crate::etcd::telling(&log).unwrap_or(log);
                        missed.push(format!("{}, {target}, {fault:?}: {cause}", binaries.version));
                    }
                }
            }
            assert!(exits >= 20, "{} exited only {exits} times", binaries.version);
        }
        assert!(missed.is_empty(), "{}", missed.join("\n"));
    }
}
