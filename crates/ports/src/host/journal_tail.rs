//! Collects the end of a service's log from a stream that has the newest line first. Lines are filtered before they are
//! counted, and the stream is read only as far as necessary.

use std::io::{self, Write};

/// The most that is read of a log, in bytes. At debug level, an idle etcd writes this much in several hours.
const READ_BYTES_MAX: usize = 64 << 20;
/// Maximum length of the result, in bytes for each requested line.
const LINE_BYTES: usize = 800;

pub(super) struct JournalTail {
    wanted: usize,
    filter: fn(&str) -> String,
    /// The lines that pass the filter on their own, newest first. Each is followed by the line before it in the log,
    /// from which the filter may learn that it is a piece of a longer entry.
    lines: Vec<String>,
    passed: usize,
    needs_context: bool,
    partial_line: Vec<u8>,
    read_bytes: usize,
}

impl JournalTail {
    pub fn new(wanted: usize, filter: fn(&str) -> String) -> JournalTail {
        JournalTail {
            wanted,
            filter,
            lines: Vec::new(),
            passed: 0,
            needs_context: false,
            partial_line: Vec::new(),
            read_bytes: 0,
        }
    }

    /// Whether the rest of the stream is not needed.
    pub fn is_complete(&self) -> bool {
        self.passed >= self.wanted || self.read_bytes >= READ_BYTES_MAX
    }

    /// The filtered lines, oldest first.
    pub fn into_text(self) -> String {
        let text = (self.filter)(&String::from_iter(self.lines.into_iter().rev()));
        text[text.ceil_char_boundary(text.len().saturating_sub(self.wanted * LINE_BYTES))..].to_owned()
    }

    fn end_line(&mut self) {
        let line = String::from_utf8_lossy(&self.partial_line).into_owned();
        self.partial_line.clear();
        let passes = !(self.filter)(&line).is_empty();
        if passes || self.needs_context {
            self.lines.push(line);
        }
        self.needs_context = passes;
        self.passed += usize::from(passes);
    }
}

impl Write for JournalTail {
    /// Takes at most one line, and fails once the tail is complete.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.is_complete() {
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        let piece = bytes.split_inclusive(|byte| *byte == b'\n').next().unwrap_or_default();
        self.partial_line.extend_from_slice(piece);
        self.read_bytes += piece.len();
        if piece.ends_with(b"\n") {
            self.end_line();
        }
        Ok(piece.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd::without_values;

    const DEBUG: &str = "{\"level\":\"debug\",\"msg\":\"request stats\"}";

    /// Feeds a log to a tail as journalctl does, in chunks that end anywhere.
    fn tail_of(log: &[&str], wanted: usize) -> String {
        let stream = String::from_iter(log.iter().rev().map(|line| format!("{line}\n")));
        let mut tail = JournalTail::new(wanted, without_values);
        let written = stream.as_bytes().chunks(1000).try_for_each(|chunk| tail.write_all(chunk));
        assert!(written.is_ok() || tail.is_complete());
        tail.into_text()
    }

    #[test]
    fn debug_entries_displace_no_other_line() {
        let log = [&["one", "two"], &[DEBUG; 5000][..], &["three"], &[DEBUG; 5000]].concat();
        assert_eq!(tail_of(&log, 2), "two\nthree\n");
        assert_eq!(tail_of(&log, 10), "one\ntwo\nthree\n");
    }

    #[test]
    fn a_short_piece_of_an_entry_is_recognized_by_the_line_before_it() {
        let first_piece = format!("{{\"level\":\"debug\",\"value\":\"{}", "x".repeat(3000));
        assert_eq!(tail_of(&["one", DEBUG, &first_piece, "s3cret", DEBUG, "two"], 10), "one\ntwo\n");
    }

    #[test]
    fn an_endless_log_is_read_only_up_to_the_limit() {
        let mut tail = JournalTail::new(10, |_| String::new());
        let line = format!("{}\n", "x".repeat((1 << 20) - 1));
        let accepted = (0..100).take_while(|_| tail.write_all(line.as_bytes()).is_ok()).count();
        assert_eq!((accepted, tail.is_complete(), tail.lines.len()), (64, true, 0));
    }
}
