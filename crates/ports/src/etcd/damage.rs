//! Recognizes what etcd says when it cannot use the data on its disk. Only messages that have no other cause
//! are listed: a full disk, missing permissions or an invalid option are not damage.

#[cfg(feature = "against-etcd")]
#[cfg(test)]
mod across_versions;

use std::path::Path;

use super::wal::lacks_headers;

const NO_BEGINNING: &str = "the beginning of the write-ahead log is missing";

/// The first message of every start. Source: etcd's `embed` package, the same from 3.4 to 3.7.
const START: &str = "starting an etcd server";

/// If a log line contains all words of an entry, the data is damaged; the last field describes how.
///
/// Seen with etcd 3.4 to 3.7 on files that were truncated, zeroed and overwritten; the last entry is raft's
/// message for data older than what the member has acknowledged.
const KNOWN: &[(&[&str], &str)] = &[
    (&["failed to open database", "file size too small"], "the database is truncated"),
    (&["\"level\":\"fatal\"", "failed to unmarshal mvccpb.KeyValue"], "a key in the database is damaged"),
    (&["failed to open database", "invalid database"], "the database is invalid"),
    (&["failed to open database", "checksum error"], "the database has a wrong checksum"),
    (&["panic: freepages: "], "the database's pages are damaged"),
    (&["panic: assertion failed: Page expected to be"], "the database's pages are damaged"),
    (&["signal SIGBUS: bus error"], "the database is truncated or cannot be read"),
    (&["panic: failed to recover v3 backend from snapshot"], "the database is older than its raft snapshot"),
    (&["\"level\":\"fatal\"", "crc mismatch"], "the write-ahead log has a wrong checksum"),
    (&["\"level\":\"fatal\"", "max entry size limit exceeded"], "the write-ahead log is damaged"),
    (&["\"level\":\"fatal\"", "wal: file not found"], "a write-ahead log file is missing"),
    (&["\"level\":\"fatal\"", "do not increase continuously"], "a write-ahead log file is missing"),
    (&["\"level\":\"fatal\"", "wal: snapshot not found"], "the write-ahead log lacks its raft snapshot"),
    (&["\"level\":\"fatal\"", "wal: slice bounds out of range"], "the write-ahead log has a gap"),
    (&["\"level\":\"fatal\"", "proto: Record: illegal tag"], "the write-ahead log is damaged"),
    (&["\"level\":\"fatal\"", "cannot parse invalid wire-format data"], "the write-ahead log is damaged"),
    (&["panic: cannot use none as id"], NO_BEGINNING),
    (&["Was the raft log corrupted, truncated, or lost?"], "the end of the write-ahead log is missing"),
];

/// What a server says last if its cluster has removed it. Source: etcd's `rafthttp` package, the same from 3.4
/// to 3.7.
const REMOVED: &str = "the member has been permanently removed from the cluster";

/// The error of etcd's startup check, which compares the member's hash with those of the running peers.
const INCONSISTENT: &str = "found data inconsistency with peers";

/// What systemd says when a server has ended, and before it restarts one.
const EXITED: &str = ".service: Main process exited";
const RESTARTS: &str = ".service: Scheduled restart job";

/// The log from the beginning of the last start that has ended: the next one may need minutes to get as far.
/// A start whose beginning is missing counts too. With `log-level: warn` etcd logs none, and only systemd's words
/// about the start before show where this one begins.
fn last_start(log: &str) -> &str {
    let exit = log.rfind(EXITED);
    let end = exit.max(log.rfind(RESTARTS)).unwrap_or(log.len());
    let earlier_exit = exit.and_then(|exit| log[..exit].rfind(EXITED));
    let start = log[..end].rfind(START).max(log[..end].rfind(RESTARTS)).max(earlier_exit);
    &log[start.unwrap_or(0)..]
}

/// How a server's process ended.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub enum Exit {
    /// It received SIGKILL, which is what the kernel sends when memory runs out.
    #[display("killed by SIGKILL, possibly because the machine ran out of memory")]
    Killed,
    /// Any other failure, in systemd's words.
    Failed(String),
}

/// The last failure of the server's process that this log shows.
pub fn last_exit(log: &str) -> Option<Exit> {
    let how = log.rsplit_once(EXITED)?.1.lines().next()?.strip_prefix(", ")?;
    Some(if how.ends_with("status=9/KILL") { Exit::Killed } else { Exit::Failed(how.to_owned()) })
}

/// Whether the server ended after its last start because its cluster had removed the member.
pub fn was_removed(log: &str) -> bool {
    last_start(log).contains(REMOVED)
}

/// Whether the last start that has ended failed etcd's startup check. Either this member or a peer has the wrong data.
pub fn failed_startup_check(log: &str) -> bool {
    last_start(log).contains(INCONSISTENT)
}

/// The damage that a server's last start has found, according to the end of its log.
pub fn damage(log: &str) -> Option<&'static str> {
    let last = last_start(log);
    let tells = |line: &str, words: &[&str]| words.iter().all(|word| line.contains(word));
    KNOWN.iter().find(|(words, _)| last.lines().any(|line| tells(line, words))).map(|(_, what)| *what)
}

/// The damage that only the write-ahead log in `directory` shows: without its header, etcd 3.7 just crashes.
pub fn damage_in_wal(directory: &Path) -> Option<&'static str> {
    lacks_headers(directory).ok()?.then_some(NO_BEGINNING)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_startup_check_shows_until_the_server_exits_for_another_reason() {
        let restart = format!("etcd{EXITED}\netcd{RESTARTS}\n{START}\n");
        let log = format!("{START}\n8e9e05c52164694d found data inconsistency with peers\n{restart}");
        assert!(failed_startup_check(&log));
        assert!(!failed_startup_check(&format!("{log}no space left on device\n{restart}")));
    }

    const STARTS: &str = r#"{"level":"info","caller":"embed/etcd.go:311","msg":"starting an etcd server"}"#;

    #[test]
    fn without_first_messages_an_earlier_start_still_does_not_count() {
        let (exited, restarts) = (format!("etcd{EXITED}\n"), format!("etcd{RESTARTS}\n"));
        for end in [exited.clone(), restarts.clone(), format!("{exited}{restarts}")] {
            let damaged = format!("panic: freepages: \n{end}");
            assert!(damage(&damaged).is_some(), "{end}");
            assert_eq!(damage(&format!("{damaged}no space left on device\n{end}")), None, "{end}");
        }
    }

    #[test]
    fn damage_is_recognized_by_its_messages() {
        let of = |words: &str| damage(&format!("{STARTS}\n{words}\ngoroutine 1 [running]:\n"));
        for words in [
            r#"{"level":"panic","msg":"failed to open database","path":"d/member/snap/db","error":"invalid database"}"#,
            "panic: freepages: failed to get all reachable pages (page 0: invalid type: unknown<00>)",
            "panic: assertion failed: Page expected to be: 23, but self identifies as 0",
            "[signal SIGBUS: bus error code=0x2 addr=0x7fbf2c024000 pc=0x8fc635]",
            "panic: failed to recover v3 backend from snapshot",
            r#"{"level":"fatal","msg":"discovery failed","error":"walpb: crc mismatch"}"#,
            r#"{"level":"fatal","msg":"discovery failed","error":"wal: max entry size limit exceeded"}"#,
            r#"{"level":"fatal","msg":"failed to open WAL","error":"wal: file not found"}"#,
            "panic: cannot use none as id",
            "panic: tocommit(9) is out of range [lastIndex(5)]. Was the raft log corrupted, truncated, or lost?",
        ] {
            assert!(of(words).is_some(), "{words}");
        }
    }

    #[test]
    fn other_failures_are_not_damage() {
        let of = |words: &str| damage(&format!("{STARTS}\n{words}\n"));
        for words in [
            r#"{"level":"panic","msg":"failed to open database","error":"open d/member/snap/db: permission denied"}"#,
            r#"{"level":"fatal","msg":"discovery failed","error":"write d/member/wal/0.tmp: no space left on device"}"#,
            r#"{"level":"fatal","msg":"discovery failed","error":"listen tcp 10.0.0.1:2380: bind: address already in use"}"#,
            r#"{"level":"info","msg":"repaired WAL","error":"unexpected EOF: [wal] max entry size limit exceeded"}"#,
            r#"{"level":"warn","msg":"failed to read a snap file","error":"snap: crc mismatch"}"#,
            REMOVED,
        ] {
            assert_eq!(of(words), None, "{words}");
        }
    }

    #[test]
    fn a_removed_member_is_recognized_by_its_last_start() {
        let end = format!(r#"{{"level":"warn","msg":"server error","error":"{REMOVED}"}}"#);
        assert!(was_removed(&format!("{STARTS}\nready\n{STARTS}\n{end}\n")));
        assert!(!was_removed(&format!("{STARTS}\n{end}\n{STARTS}\nready\n")), "another member since");
    }

    #[test]
    fn a_start_that_is_under_way_does_not_hide_what_the_last_one_found() {
        let ended = |words: &str| {
            format!("{STARTS}\n{words}\na.service: Main process exited\na.service: Scheduled restart job\n")
        };
        let (damaged, full) = (ended("panic: cannot use none as id"), ended("no space left on device"));
        assert!(damage(&format!("{full}{damaged}{STARTS}\nreading\n")).is_some());
        assert_eq!(damage(&format!("{damaged}{full}{STARTS}\nreading\n")), None);
        assert!(was_removed(&format!("{}{STARTS}\n", ended(REMOVED))));
    }

    #[test]
    fn messages_of_earlier_starts_are_ignored() {
        let damaged = "panic: cannot use none as id";
        assert_eq!(damage(&format!("{STARTS}\n{damaged}\n{STARTS}\nready\n")), None);
        assert!(damage(&format!("{damaged}\n")).is_some());
    }

    #[test]
    fn the_last_exit_is_classified() {
        let failed = "a.service: Main process exited, code=exited, status=1/FAILURE\n";
        let killed = "a.service: Main process exited, code=killed, status=9/KILL\n";
        assert_eq!(last_exit(&format!("{failed}{killed}ready\n")), Some(Exit::Killed));
        assert_eq!(last_exit(failed), Some(Exit::Failed("code=exited, status=1/FAILURE".into())));
        assert_eq!(last_exit("ready\n"), None);
    }
}
