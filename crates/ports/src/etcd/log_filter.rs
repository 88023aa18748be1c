//! Removes stored values from etcd's log. Everything that copies, quotes or interprets that log reads it through here.
//!
//! etcd logs one JSON object per line, and its debug entries contain whole requests. journald splits a long entry into
//! pieces, of which only the first shows the level. Other lines come from systemd, snapd and Go's runtime.

use serde::Deserialize;

/// A longer line that is not a whole entry counts as a piece of one. journald's pieces have 48 KiB by default.
const PLAIN_BYTES_MAX: usize = 2048;
/// In a logged request, these words precede a value, a value of the v2 store, or a password.
const SECRET_FIELDS: [&str; 4] = ["value:", "Val:", "Value:", "assword:"];
const REDACTED: &str = "<redacted>";

#[derive(Deserialize)]
struct Entry {
    level: String,
    #[serde(default)]
    caller: String,
}

impl Entry {
    /// Only debug logging enables gRPC's `info` entries, of which every connection causes several.
    fn is_for_debugging(&self) -> bool {
        let is_from_grpc = ["grpclog/", "zapgrpc/"].iter().any(|package| self.caller.starts_with(package));
        self.level == "debug" || (self.level == "info" && is_from_grpc)
    }
}

/// Filters a log that arrives in several parts.
#[derive(Debug, Default)]
pub struct LogFilter {
    /// The previous line was a piece of an entry, and not its last one.
    is_in_entry: bool,
}

impl LogFilter {
    /// The next lines of the log, without debug entries, pieces of entries, and values.
    pub fn apply(&mut self, log: &str) -> String {
        log.lines().filter_map(|line| self.filter_line(line)).map(|line| line + "\n").collect()
    }

    fn filter_line(&mut self, line: &str) -> Option<String> {
        let is_continuation = std::mem::take(&mut self.is_in_entry);
        if line.starts_with('{')
            && let Ok(entry) = serde_json::from_str::<Entry>(line)
        {
            return (!entry.is_for_debugging()).then(|| redact_entry(line));
        }
        let is_long = line.len() > PLAIN_BYTES_MAX;
        if !is_long && !line.ends_with('}') && is_from_systemd(line) {
            return Some(line.to_owned());
        }
        if !is_continuation && line.starts_with("panic: ") {
            return Some(redact_plain(&line[..line.floor_char_boundary(PLAIN_BYTES_MAX)]));
        }
        // An excerpt may begin with any piece, so the shape of a line must be enough to reject it.
        if is_continuation || is_long || line.starts_with('{') || line.ends_with('}') {
            self.is_in_entry = is_long && !line.ends_with('}');
            return None;
        }
        // This is how versions before 3.4 mark a debug line.
        (!line.contains(" D | ")).then(|| redact_plain(line))
    }
}

/// Filters a whole log or one excerpt; see [`LogFilter`].
pub fn without_values(log: &str) -> String {
    LogFilter::default().apply(log)
}

/// systemd reports an exit even if the server was killed in the middle of an entry.
fn is_from_systemd(line: &str) -> bool {
    line.starts_with("snap.etcd.etcd.service: ") || line.starts_with("etcd-release.service: ")
}

/// The position of the first `quote` that opens a secret.
fn find_secret(text: &str, quote: &str) -> Option<usize> {
    let mut quotes = text.match_indices(quote).map(|(at, _)| at);
    quotes.find(|at| SECRET_FIELDS.iter().any(|field| text[..*at].ends_with(field)))
}

fn redact_plain(line: &str) -> String {
    find_secret(line, "\"").map_or_else(|| line.to_owned(), |at| format!("{}{REDACTED}", &line[..at]))
}

/// Cuts each JSON string at its first secret. Warnings about slow or failed requests can contain one.
fn redact_entry(line: &str) -> String {
    let mut clean = String::new();
    let mut rest = line;
    while let Some(at) = find_secret(rest, "\\\"") {
        clean += &rest[..at];
        clean += REDACTED;
        rest = skip_to_closing_quote(&rest[at..]);
    }
    clean + rest
}

fn skip_to_closing_quote(text: &str) -> &str {
    let mut is_escaped = false;
    for (at, character) in text.char_indices() {
        if character == '"' && !is_escaped {
            return &text[at..];
        }
        is_escaped = character == '\\' && !is_escaped;
    }
    ""
}

#[cfg(test)]
mod tests;
