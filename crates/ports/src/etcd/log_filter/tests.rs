//! The filter on written logs, and on those of real servers.

use super::*;

const MARKER: &str = "s3cret";

/// The lines that journald makes of an ASCII log.
fn journal(log: &str) -> Vec<&str> {
    let pieces = log.lines().flat_map(|line| line.as_bytes().chunks(48 << 10));
    pieces.map(|piece| str::from_utf8(piece).unwrap().trim_end()).collect()
}

fn debug_entry(value: &str) -> String {
    serde_json::json!({"level": "debug", "raftReq": format!("put:<key:\"a\" value:{value:?} >")}).to_string()
}

#[test]
fn no_piece_of_a_debug_entry_passes_wherever_an_excerpt_begins() {
    for text in [MARKER, r#"{"level":"info","msg":"s3cret"}"#, "s3cret}\n\t"] {
        for copies in [1, 1200, 3800, 8200, 35_000] {
            let entry = debug_entry(&text.repeat(copies));
            let pieces = journal(&entry);
            for first in 0..pieces.len() {
                assert_eq!(without_values(&pieces[first..].join("\n")), "", "{text} {copies} {first}");
            }
        }
    }
}

#[test]
fn an_entry_that_a_kill_has_cut_short_is_dropped_across_reads() {
    let entry = debug_entry(&MARKER.repeat(10_000));
    let exit = "etcd-release.service: Main process exited, code=killed, status=9/KILL\n";
    for length in [100, 48 << 10, 49 << 10] {
        let log = format!("{}\n{exit}", &entry[..length]);
        let mut filter = LogFilter::default();
        assert_eq!(String::from_iter(journal(&log).into_iter().map(|line| filter.apply(line))), exit);
    }
}

#[test]
fn a_crash_report_stays_whole() {
    let crash = r#"panic: unexpected state {1 2}
[signal SIGBUS: bus error code=0x2 addr=0x7fbf2c024000 pc=0x8fc635]

goroutine 1 [running]:
go.uber.org/zap.(*Logger).Panic(0x0?, {0x10, 0x3})
	go.uber.org/zap@v1.27.0/logger.go:196 +0x54
{"level":"panic","msg":"failed to open database","stacktrace":"main.main\n\tmain.go:31"}
"#;
    let entry = debug_entry(&MARKER.repeat(35_000));
    assert_eq!(without_values(&format!("{}\n{crash}", journal(&entry).join("\n"))), crash);
}

#[test]
fn grpcs_routine_entries_are_dropped_but_its_warnings_stay() {
    for caller in ["grpclog/grpclog.go:37", "zapgrpc/zapgrpc.go:178"] {
        let entry = |level: &str| format!("{}\n", serde_json::json!({"level": level, "caller": caller}));
        assert_eq!(without_values(&(entry("info") + &entry("warn"))), entry("warn"));
    }
}

#[test]
fn a_warning_keeps_everything_except_values_and_passwords() {
    for field in ["value", "Val", "PrevValue", "hashedPassword"] {
        let warning = |secret: &str| {
            let request = format!("key:\"a\" {field}:{secret}");
            let entry =
                serde_json::json!({"level": "warn", "request": request, "response": request, "took": "1s"});
            format!("{entry}\n2020-01-01 W | etcdserver: {request}\n")
        };
        assert_eq!(without_values(&warning(r#""a\"s3cret\\""#)), warning(REDACTED));
    }
}

#[cfg(feature = "against-etcd")]
mod against_etcd {
    use super::*;
    use crate::etcd::Settings;
    use crate::etcd::test_server::{Pki, Server, eventually, on_every_version, settings};

    #[test]
    fn no_written_value_passes_at_debug_level() {
        on_every_version(async |binaries| {
            let pki = Pki::new();
            let settings = Settings { debug: true, election_timeout_ms: 1000, ..settings("first", &pki) };
            let mut server = Server::start(&binaries, settings, &pki).serving().await;
            for value in [MARKER.to_owned(), MARKER.repeat(35_000)] {
                eventually(|| server.client.put(b"key", value.as_bytes())).await.unwrap();
            }
            let mut log = server.log();
            // A server logs the writes again when it replays them.
            server.restart(&binaries).await;
            log += &server.serving().await.log();
            let version = &binaries.version;
            assert_eq!(log.contains(MARKER), version.minor > 4, "{version}");
            let filtered = without_values(&journal(&log).join("\n"));
            assert!(filtered.contains("starting an etcd server") && !filtered.contains(MARKER), "{version}");
        });
    }
}
