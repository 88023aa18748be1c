//! The summary of a status that is too long for the table of `juju status`. A summary gives the most urgent problem,
//! counts the others, and refers to the `health` action, which prints the full status.
//!
//! Invariant: a summary shows either all of a problem's instructions or none, so that no command is cut or separated
//! from its condition.

#[cfg(test)]
mod tests;

use std::fmt::Display;

use etcd_charm_ports::juju::{Status, one_line};

use super::{Reason, StepReason};

const NEXT_STEP: &str = "; run the health action here";
const ELLIPSIS: &str = "…";
/// A longer word, such as a URL, may be cut in the middle. Unit names are shorter.
const WORD_BYTES_MAX: usize = 45;

/// A clause that begins with one of these words is an instruction, or the condition of one.
const INSTRUCTION_STARTS: &str = "add attach bring check correct delete detach enlarge fix free give if in lower make \
    migrate mount move on once plan reinstall remove replace reset save see set start stop to unmount upgrade";
/// A clause that contains one of these words may contain a command.
const COMMAND_WORDS: [&str; 5] = ["run", "juju", "etcdctl", "systemctl", "journalctl"];

/// `None` if the table can show the full message, or if the message only reports progress.
pub(super) fn of(reason: &Reason) -> Option<String> {
    let is_progress = matches!(reason, Reason::Step(StepReason::InProgress { .. }));
    if is_progress || line(reason).len() <= Status::TABLE_BYTES {
        return None;
    }
    let ending = match problem_count(reason) {
        0 | 1 => NEXT_STEP.to_owned(),
        count => format!(" (+{} more){NEXT_STEP}", count - 1),
    };
    let limit = Status::SUMMARY_BYTES - ending.len();
    let beginning = match reason.first() {
        Reason::Healthy { voters, warnings } => {
            let healthy = Reason::Healthy { voters: *voters, warnings: Vec::new() }.to_string();
            let warning = shortened(&line(warnings.first()?), limit - healthy.len() - " ()".len());
            format!("{healthy} ({warning})")
        }
        first => shortened(&line(first), limit),
    };
    Some(beginning + &ending)
}

fn line(message: &impl Display) -> String {
    one_line(&message.to_string(), usize::MAX)
}

fn problem_count(reason: &Reason) -> usize {
    match reason {
        Reason::Healthy { warnings, .. } => warnings.len(),
        Reason::Both(first, second) => problem_count(first) + problem_count(second),
        _ => 1,
    }
}

/// The whole message if it has at most `limit` bytes, and otherwise as much of its problem as fits.
fn shortened(message: &str, limit: usize) -> String {
    if message.len() <= limit {
        return message.to_owned();
    }
    let problem = problem(message);
    if problem.len() <= limit {
        return without_open_parenthesis(&problem).to_owned();
    }
    let kept = without_open_parenthesis(first_words(&problem, limit - ELLIPSIS.len()));
    format!("{}{ELLIPSIS}", kept.trim_end_matches([':', ',']))
}

/// The part of a message before its instructions, which follow a semicolon, a period or a colon.
fn problem(message: &str) -> String {
    let end = ["; ", ". "].iter().filter_map(|separator| message.find(separator)).min();
    let mut clauses = message[..end.unwrap_or(message.len())].split(": ");
    let mut kept = Vec::from_iter(clauses.next());
    kept.extend(clauses.take_while(|clause| !is_instruction(clause)));
    kept.join(": ")
}

fn is_instruction(clause: &str) -> bool {
    let words = Vec::from_iter(clause.split([' ', '(']));
    INSTRUCTION_STARTS.split(' ').any(|start| words.first() == Some(&start))
        || COMMAND_WORDS.iter().any(|word| words.contains(word))
}

fn first_words(text: &str, limit: usize) -> &str {
    let (kept, rest) = text.split_at(text.floor_char_boundary(limit));
    let Some((words, partial)) = kept.rsplit_once(' ') else { return kept };
    let missing = rest.find(' ').unwrap_or(rest.len());
    if missing == 0 || partial.len() + missing > WORD_BYTES_MAX { kept } else { words }
}

fn without_open_parenthesis(text: &str) -> &str {
    match text.rsplit_once(" (") {
        Some((before, inside)) if !inside.contains(')') => before,
        _ => text,
    }
}
