//! What a failed test shows: what it saw last, the end of its model's story, and where the whole log is.

use std::cell::RefCell;
use std::fs;
use std::path::PathBuf;
use std::process::Output;

/// An excerpt has at most so many lines, each of at most so many characters.
const LINES_MAX: usize = 20;
const WIDTH_MAX: usize = 300;

thread_local! {
    /// The last command of juju-sim that this test has run, with its answer.
    static LAST_SEEN: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Remembers an answer, so that a wait that fails can show what its condition has looked at.
pub fn note_answer(arguments: &[&str], output: &Output) {
    let command = excerpt(&arguments.join(" "));
    let answer = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    LAST_SEEN.set(Some(format!("juju-sim {command} ({})\n{}", output.status, excerpt(&answer))));
}

/// Takes the last answer since the previous call.
pub fn take_last_seen() -> Option<String> {
    LAST_SEEN.take()
}

/// The end of a text, short enough to read.
pub fn excerpt(text: &str) -> String {
    let lines: Vec<&str> = text.lines().collect();
    let left_out = lines.len().saturating_sub(LINES_MAX);
    let mut shown = Vec::new();
    if left_out > 0 {
        shown.push(format!("({left_out} lines before these)"));
    }
    // One line is often a whole result in JSON, so a short text may use all of the room.
    let width = WIDTH_MAX * LINES_MAX / lines.len().clamp(1, LINES_MAX);
    for line in &lines[left_out..] {
        match line.char_indices().nth(width) {
            Some((end, _)) => shown.push(format!("{}…", &line[..end])),
            None => shown.push((*line).to_owned()),
        }
    }
    shown.join("\n")
}

/// Saves a model's log in `TEST_LOGS`, and says where. A test may have several models. It never panics, since the test
/// is already failing.
pub fn save_log(model: &str, log: &str) -> String {
    let folder = std::env::var_os("TEST_LOGS").map_or_else(std::env::temp_dir, PathBuf::from);
    let test = std::thread::current().name().unwrap_or("test").replace("::", ".");
    let path = folder.join(format!("{test}.{model}.log"));
    match fs::create_dir_all(&folder).and_then(|()| fs::write(&path, log)) {
        Ok(()) => format!("the full log: {}", path.display()),
        Err(error) => format!("the full log cannot be saved as {}: {error}", path.display()),
    }
}

#[test]
fn an_excerpt_keeps_the_end_of_a_long_text_and_the_beginning_of_a_long_line() {
    let numbers: String = (1..=100).map(|number| format!("{number}\n")).collect();
    let shown = excerpt(&(numbers + &"é".repeat(1000)));
    let lines: Vec<&str> = shown.lines().collect();
    assert_eq!(lines[..2], ["(81 lines before these)", "82"]);
    assert_eq!(lines[LINES_MAX], "é".repeat(WIDTH_MAX) + "…");
}
