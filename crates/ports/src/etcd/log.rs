//! etcd's log in systemd's journal, split into runs: finds the one line that says why etcd does not serve.
//! For people only; no decision depends on it.

use serde::Deserialize;

/// Maximum length of the line shown, in characters.
const CHARS_MAX: usize = 300;

/// etcd 3.5 to 3.7 exit after this message, although they log it as a warning.
const INVALID_SETTINGS: &str = "failed to verify flags";

/// How much a line says about why its program ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Weight {
    /// A routine message.
    Usual,
    /// A warning with a cause, such as a connection that was rejected.
    Warning,
    /// systemd's own message about the end, successful or not.
    End,
    /// An error; a server may log many and keep running.
    Error,
    /// The message with which the program ended.
    Fatal,
}

/// A line of etcd's structured log.
#[derive(Deserialize)]
struct Entry {
    level: String,
    msg: String,
    #[serde(default)]
    error: String,
}

/// The most telling line of the latest run that has one; otherwise what systemd says about its end, otherwise
/// its last line. A run that has just started has said nothing yet.
pub fn telling(journal: &str) -> Option<String> {
    let lines: Vec<&str> = journal.lines().filter(|line| !line.trim().is_empty()).collect();
    let mut runs: Vec<&[&str]> = lines.split(|line| line.starts_with("Started ")).collect();
    if matches!(runs[..], [.., before, last] if is_retrying(before, last)) {
        runs.pop();
    }
    let mut latest_first = runs.into_iter().rev().filter_map(heaviest);
    let found = latest_first.find(|(weight, _)| *weight >= Weight::End).map(|(_, text)| text);
    let text = found.or_else(|| Some(weigh(lines.last()?).1))?;
    Some(text.chars().take(CHARS_MAX).collect())
}

/// The most telling line of a server that still runs. What earlier ones said does not explain its silence.
pub fn telling_of_last_run(journal: &str) -> Option<String> {
    let lines: Vec<&str> = journal.lines().filter(|line| !line.trim().is_empty()).collect();
    let (_, text) = heaviest(lines.rsplit(|line| line.starts_with("Started ")).next()?)?;
    Some(text.chars().take(CHARS_MAX).collect())
}

/// Whether systemd has restarted a server after a fatal message, and that run has not ended yet. Its errors
/// explain less: etcd logs harmless ones while it replays its log.
fn is_retrying(before: &[&str], last: &[&str]) -> bool {
    let has = |run: &[&str], weight: Weight| run.iter().any(|line| weigh(line).0 == weight);
    let is_automatic = before.iter().any(|line| line.contains(".service: Scheduled restart job"));
    is_automatic && has(before, Weight::Fatal) && !has(last, Weight::Fatal) && !has(last, Weight::End)
}

/// The last one if several are equally telling.
fn heaviest(run: &[&str]) -> Option<(Weight, String)> {
    run.iter().map(|line| weigh(line)).max_by_key(|(weight, _)| *weight)
}

fn weigh(line: &str) -> (Weight, String) {
    let line = line.trim();
    if let Ok(entry) = serde_json::from_str::<Entry>(line) {
        let weight = match entry.level.as_str() {
            "fatal" | "panic" | "dpanic" => Weight::Fatal,
            "error" => Weight::Error,
            "warn" if entry.msg == INVALID_SETTINGS => Weight::Fatal,
            "warn" if !entry.error.is_empty() => Weight::Warning,
            _ => Weight::Usual,
        };
        let detail = if entry.error.is_empty() { String::new() } else { format!(": {}", entry.error) };
        return (weight, entry.msg + &detail);
    }
    let has = |words: &[&str]| words.iter().any(|word| line.contains(word));
    let weight = if has(&[".service: Main process exited", ".service: Deactivated successfully"]) {
        Weight::End
    } else if has(&[".service: "]) {
        Weight::Usual
    } else if line.starts_with("panic: ") || has(&["fatal", " C | "]) {
        Weight::Fatal
    } else if has(&["error", "cannot", " E | "]) {
        Weight::Error
    } else {
        Weight::Usual
    };
    (weight, line.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// In the format of `journalctl -o cat`.
    const LOOP: &str = r#"Started snap.etcd.etcd.service - Service for snap application etcd.etcd.
{"level":"info","ts":"2026-01-01T00:00:00Z","caller":"etcdmain/etcd.go:73","msg":"Running: ","args":["etcd"]}
{"level":"error","ts":"2026-01-01T00:00:01Z","msg":"an earlier error"}
snap.etcd.etcd.service: Main process exited, code=exited, status=1/FAILURE
Started snap.etcd.etcd.service - Service for snap application etcd.etcd.
{"level":"warn","ts":"2026-01-01T00:00:02Z","msg":"found invalid file under data directory"}
{"level":"panic","ts":"2026-01-01T00:00:02Z","msg":"detected disallowed v2 WAL for stage --v2-deprecation=write-only"}
panic: detected disallowed v2 WAL for stage --v2-deprecation=write-only

goroutine 1 [running]:
go.uber.org/zap/zapcore.CheckWriteAction.OnWrite(0x0?, 0xc0000?)
	go.uber.org/zap@v1.27.0/zapcore/entry.go:196 +0x54 runtime.error
snap.etcd.etcd.service: Main process exited, code=exited, status=2/INVALIDARGUMENT
snap.etcd.etcd.service: Failed with result 'exit-code'.
snap.etcd.etcd.service: Scheduled restart job, restart counter is at 5.
Started snap.etcd.etcd.service - Service for snap application etcd.etcd.
{"level":"info","ts":"2026-01-01T00:00:03Z","msg":"Running: "}
"#;

    #[test]
    fn the_latest_finished_run_gives_the_cause() {
        let panic = "panic: detected disallowed v2 WAL for stage --v2-deprecation=write-only";
        assert_eq!(telling(LOOP).as_deref(), Some(panic));
        let begun = LOOP.lines().take(4).collect::<Vec<_>>().join("\n");
        assert_eq!(telling(&begun).as_deref(), Some("an earlier error"));
    }

    #[test]
    fn an_error_of_the_next_attempt_does_not_hide_the_cause() {
        let replaying = format!("{LOOP}error: too many learners\n");
        assert_eq!(telling(&replaying), telling(LOOP));
        let ended = format!("{replaying}a.service: Main process exited\n");
        let by_hand = replaying.replace("Scheduled restart job", "Stopped");
        for log in [ended, by_hand] {
            assert_eq!(telling(&log).as_deref(), Some("error: too many learners"));
        }
    }

    #[test]
    fn messages_of_an_earlier_run_do_not_explain_a_silent_exit() {
        let run = |words: &str| format!("Started a.\n{words}\na.service: Deactivated successfully.\n");
        let log = run("error: the sun is late") + &run("hello");
        assert_eq!(telling(&log).as_deref(), Some("a.service: Deactivated successfully."));
    }

    #[test]
    fn an_error_includes_its_detail_and_a_silent_exit_systemds_message() {
        let fatal = r#"{"level":"fatal","msg":"discovery failed","error":"listen tcp: address in use"}"#;
        assert_eq!(telling(fatal).as_deref(), Some("discovery failed: listen tcp: address in use"));
        let end = "a.service: Main process exited, code=exited, status=1/FAILURE";
        let silent = format!("Started a.\n{end}\na.service: Failed with result 'exit-code'.\nStarted a.\n");
        assert_eq!(telling(&silent).as_deref(), Some(end));
        let old = "2026-01-01 00:00:00.1 I | etcdmain: x\n2026-01-01 00:00:00.2 C | etcdmain: no data\n";
        assert_eq!(telling(old).as_deref(), Some("2026-01-01 00:00:00.2 C | etcdmain: no data"));
        assert_eq!(telling("one\ntwo\n").as_deref(), Some("two"));
        assert_eq!(telling("\n"), None);
        assert_eq!(telling(&"x".repeat(1000)).unwrap().len(), CHARS_MAX);
    }

    #[test]
    fn invalid_settings_are_the_cause_although_etcd_only_warns_of_them() {
        let line =
            r#"{"level":"warn","msg":"failed to verify flags","error":"unrecognized feature gate: A"}"#;
        let log = format!("Started a.\n{line}\na.service: Main process exited\nStarted a.\n");
        assert_eq!(telling(&log).as_deref(), Some("failed to verify flags: unrecognized feature gate: A"));
    }

    #[test]
    fn a_running_server_is_explained_only_by_its_own_messages() {
        assert_eq!(telling_of_last_run(LOOP).as_deref(), Some("Running: "));
        assert_eq!(telling_of_last_run(&format!("{LOOP}Started a.\n")), None);
        let line = r#"{"level":"warn","msg":"rejected connection","error":"tls: no version"}"#;
        assert_eq!(
            telling_of_last_run(&format!("{LOOP}{line}\nan election\n")).as_deref(),
            Some("rejected connection: tls: no version")
        );
    }
}
