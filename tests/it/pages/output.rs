//! A command's output as a page shows it, and what may differ in it between two runs.

use std::sync::LazyLock;

use regex_lite::Regex;

/// The last line of an output that shows only some of an action's results.
pub const MORE: &str = "…";

/// What differs between runs, and what stands for it in a comparison. The patterns apply in this order. All other
/// numbers, such as counts of keys and members, must be those of the page.
const VARYING: &[(&str, &str)] = &[
    // YAML quotes an id if it happens to look like a number.
    (r#"['"]"#, ""),
    (r"\b(\d{4}-\d\d-\d\d([T -]\d\d[:.]\d\d[\d:.]*Z?)?|\d{8}T[\d.]+Z)\b", "<time>"),
    (r"\b\d+\.\d+\.\d+\.\d+\b", "<address>"),
    (r"\b(secret:|age1)[0-9a-z]+", "$1<id>"),
    (r"\b[0-9a-f]{8,}\b(-[0-9a-f]+\b)*", "<id>"),
    (r"<time>-\d+", "<id>"),
    (r"\b\d+(\.\d+)? ?([KMG]iB|[kMG]?B|[KMG]|bytes)\b", "<size>"),
    (r"\b\d+(\.\d+)? ?(ms|s|min|h|seconds?|minutes?)\b", "<duration>"),
    (r"revisions (\d+|<id>) to (\d+|<id>)", "revisions <number>"),
    (r"\b(revisions?|through|index|bytes|days-left|Action id)(:? |=)(\d+|<id>)", "$1$2<number>"),
    (r"-db-\d+", "-db-<number>"),
    // A unit's row in the status: whether it leads, and its machine.
    (r"^(\S+/\d+)\*? (\w+ \w+) \d+ ", "$1 $2 "),
    (r"^(leader-changes|memory-mib|revision-before|slow-syncs|sync-ms|watchers): [\d.]+$", "$1: <number>"),
    (r"^raft-leader: (true|false)$", "raft-leader: <either>"),
];

static MASKS: LazyLock<Vec<(Regex, &str)>> =
    LazyLock::new(|| VARYING.iter().map(|(pattern, mask)| (Regex::new(pattern).unwrap(), *mask)).collect());

/// What `juju run` prints before the results.
static PROGRESS: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"^(Running operation |  - task \d|Waiting for task |\d\d:\d\d:\d\d )").unwrap()
});

static KEY: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"^ *([a-z0-9-]+):( .*)?$").unwrap());

/// The text without what varies, and with single blanks.
pub fn masked(text: &str) -> String {
    let mut text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    for (pattern, mask) in MASKS.iter() {
        text = pattern.replace_all(&text, *mask).into_owned();
    }
    text
}

/// The lines that belong on a page in place of `shown`: of a status the table of units, and of an action the
/// results. If `shown` ends with [`MORE`], only the results that it names.
pub fn for_page(printed: &str, shown: &[String]) -> Vec<String> {
    let units = printed.split("\n\n").find(|table| table.starts_with("Unit "));
    let lines = units.unwrap_or(printed).lines().map(str::trim_end);
    let lines: Vec<String> =
        lines.filter(|line| !line.is_empty() && !PROGRESS.is_match(line)).map(str::to_owned).collect();
    let Some(excerpt) = shown.strip_suffix(&[MORE.to_owned()]) else { return lines };
    let named = entries(excerpt);
    let mut kept = entries(&lines);
    kept.retain(|entry| named.iter().any(|other| other.path == entry.path));
    kept.into_iter().flat_map(|entry| entry.lines).chain([MORE.to_owned()]).collect()
}

/// Two outputs say the same if these lines are equal.
pub fn comparable(lines: &[String]) -> Vec<String> {
    let mut all = Vec::new();
    for entry in entries(lines) {
        if entry.path == ["checks", "disk"] {
            // The verdict depends on how busy the host's disks are.
            all.push("disk: <any>".to_owned());
        } else if entry.lines[0].trim_end_matches('-').ends_with('|') {
            all.extend(entry.lines.iter().map(|line| masked(line)));
        } else {
            // Where Juju folds a value depends on the length of the ids in it.
            all.push(masked(&entry.lines.join(" ")));
        }
    }
    // The schedule may add a backup at any moment.
    all.dedup_by(|line, earlier| line == earlier && line.starts_with("backup "));
    all
}

/// A key of YAML with the lines of its value, or one line of other text.
struct Entry {
    /// The keys from the top down to this one; empty for other text.
    path: Vec<String>,
    lines: Vec<String>,
}

fn entries(lines: &[String]) -> Vec<Entry> {
    let mut all: Vec<Entry> = Vec::new();
    let mut path = Vec::new();
    let mut is_in_value = false;
    for line in lines {
        let depth = (line.len() - line.trim_start().len()) / 2;
        if is_in_value && depth >= path.len() {
            all.last_mut().unwrap().lines.push(line.clone());
            continue;
        }
        if let Some(key) = KEY.captures(line) {
            path.truncate(depth);
            path.push(key[1].to_owned());
            is_in_value = key.get(2).is_some();
        } else {
            path.clear();
            is_in_value = false;
        }
        all.push(Entry { path: path.clone(), lines: vec![line.clone()] });
    }
    all
}

fn agree(shown: &str, printed: &str) -> bool {
    let shown: Vec<String> = shown.lines().map(str::to_owned).collect();
    comparable(&shown) == comparable(&for_page(printed, &shown))
}

#[test]
fn ids_times_sizes_progress_and_folds_may_differ() {
    assert!(agree("id: 8e9e05c52164694d", "id: \"123456789012345\""));
    assert!(agree("at: 2026-12-29T03:00:00.120Z, 20 KiB", "at: 2027-01-02T13:14:15.000Z, 1.5 MiB"));
    assert!(agree(
        "next: run revision=4\n  now",
        "Waiting for task 2...\n03:00:01 reading\nnext: run\n  revision=17 now"
    ));
    assert!(agree(
        "Unit Agent\netcd/0* active idle 0 10.0.0.2",
        "App\n\nUnit  Agent\netcd/0 active idle 3 10.1.0.9"
    ));
}

#[test]
fn words_counts_and_versions_may_not_differ() {
    assert!(!agree("changed: 2 keys were restored", "changed: 1 keys were restored"));
    assert!(!agree("etcd/0 active idle 0 Healthy", "etcd/0 blocked idle 0 Healthy"));
    assert!(!agree("version: 3.6.16", "version: 3.5.33"));
    assert!(!agree("alarms: none", "alarms: none\nwarning: more"));
}

#[test]
fn an_excerpt_is_compared_with_the_results_that_it_names() {
    let printed = "backups:\n  log: |-\n    state: behind\n  state: ok\nstate: other";
    assert!(agree("backups:\n  state: ok\n…", printed));
    assert!(!agree("backups:\n  state: behind\n…", printed));
    assert!(!agree("backups:\n  store: none\n…", printed));
}
