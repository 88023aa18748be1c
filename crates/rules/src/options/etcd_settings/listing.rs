//! Splits the text of `etcd_settings` into names and values. People paste it from etcd's configuration file, from a
//! command line, from a pod's manifest and from an environment file, or type it into one line.

use etcd_charm_ports::etcd::tuning::{Tunable, reserved};
use etcd_charm_ports::yaml::{self, Mapping, Value};

use crate::options::typed::{INVISIBLE, QUOTES};

/// Word processors turn two hyphens into one of the others.
const DASHES: [char; 3] = ['-', '–', '—'];

/// One setting as it was written.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Entry {
    /// In lower case and with hyphens. It is the whole piece of text if that begins with no name.
    pub name: String,
    /// The name as it was typed, without the dashes of a flag.
    pub typed: String,
    /// `None` for a name alone, as flags are written.
    pub value: Option<String>,
}

/// All entries, in their order.
pub(super) fn entries(text: &str) -> Vec<Entry> {
    let text = text.replace(INVISIBLE, "").replace("\r\n", "\n").replace('\r', "\n");
    from_mapping(&text).unwrap_or_else(|| text.lines().flat_map(pieces).map(entry).collect())
}

/// `None` unless the text is a mapping in YAML or JSON whose keys are names.
fn from_mapping(text: &str) -> Option<Vec<Entry>> {
    let mapping: Mapping = yaml::from_str(text).ok()?;
    let entry = |(key, value): (&Value, &Value)| {
        let (name, rest) = split_name(key.as_str()?);
        // In `a: 1 --b=2` YAML sees one value.
        let is_one = rest.is_empty() && value.as_str().is_none_or(|text| next_setting(text).is_none());
        let typed = key.as_str()?.trim_start_matches(DASHES).to_owned();
        is_one.then(|| Entry { name, typed, value: Some(flat(value)) })
    };
    mapping.iter().map(entry).collect()
}

/// The value as a flag would take it.
fn flat(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.trim().to_owned(),
        Value::Sequence(items) => items.iter().map(flat).collect::<Vec<_>>().join(","),
        Value::Mapping(pairs) => {
            let pairs = pairs.iter().map(|(name, value)| format!("{}={}", flat(name), flat(value)));
            pairs.collect::<Vec<_>>().join(",")
        }
        other => yaml::to_string(other).unwrap_or_default().trim().to_owned(),
    }
}

/// The parts of a line that each hold one setting.
fn pieces(line: &str) -> Vec<&str> {
    let comment = line.match_indices('#').find(|(at, _)| *at == 0 || line[..*at].ends_with([' ', '\t']));
    let line = line[..comment.map_or(line.len(), |(at, _)| at)].trim();
    let mut rest = ["- ", "export "].iter().find_map(|start| line.strip_prefix(start)).unwrap_or(line);
    let mut pieces = Vec::new();
    loop {
        rest = rest.trim_start_matches(|c| is_separator(c) || matches!(c, '[' | '{'));
        let (piece, later) = rest.split_at(next_setting(rest).unwrap_or(rest.len()));
        let piece = piece.strip_suffix("export ").filter(|rest| rest.ends_with([' ', ';'])).unwrap_or(piece);
        let piece = piece.trim_end_matches(|c| is_separator(c) || matches!(c, '&' | ']' | '}' | '\\'));
        // Dashes alone begin a YAML document.
        if !piece.trim_start_matches(DASHES).is_empty() {
            pieces.push(piece);
        }
        if later.is_empty() {
            return pieces;
        }
        rest = later;
    }
}

fn is_separator(c: char) -> bool {
    c.is_whitespace() || matches!(c, ',' | ';') || QUOTES.contains(&c)
}

/// Where a further setting begins. Some values are lists of pairs themselves, so after a comma only a dash or one of
/// etcd's names begins one.
fn next_setting(text: &str) -> Option<usize> {
    let mut starts = text.char_indices().map(|(at, _)| at).filter(|at| text[..*at].ends_with(is_separator));
    starts.find(|at| {
        let (before, after) = text.split_at(*at);
        let (name, rest) = split_name(after);
        let rest = rest.trim_start_matches(QUOTES).trim_start();
        let is_assigned = rest.starts_with('=') || rest.starts_with(": ");
        let is_known = Tunable::named(&name).is_some() || reserved(&name).is_some();
        let before = before.trim_end_matches(|c| is_separator(c) && c != ',');
        let is_in_value = before.ends_with([',', '=', ':']) || split_name(before).1.is_empty();
        let is_name = name.starts_with(|c: char| c.is_ascii_alphabetic());
        is_name && (after.starts_with(DASHES) || (is_assigned && (is_known || !is_in_value)))
    })
}

/// The name at the start of the text, and what follows it. `--max-wals` and `ETCD_MAX_WALS` are both `max-wals`.
fn split_name(text: &str) -> (String, &str) {
    let text = text.trim_start_matches(DASHES);
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '-' && c != '_');
    let (name, rest) = text.split_at(end.unwrap_or(text.len()));
    let name = name.to_ascii_lowercase().replace('_', "-");
    (name.strip_prefix("etcd-").unwrap_or(&name).to_owned(), rest)
}

fn entry(piece: &str) -> Entry {
    let (name, rest) = split_name(piece);
    if name.is_empty() {
        return Entry { name: piece.to_owned(), typed: piece.to_owned(), value: None };
    }
    let typed = piece[..piece.len() - rest.len()].trim_start_matches(DASHES).to_owned();
    let rest = rest.trim_start_matches(is_separator);
    let value = rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start_matches(is_separator);
    Entry { name, typed, value: (!rest.is_empty()).then(|| value.to_owned()) }
}
