//! Prepares text from any source (options, databags, other programs) for Juju and for people. An argument
//! longer than 128 KiB or with a zero byte prevents a program from starting, and a line break breaks the
//! table of `juju status`.

/// A longer word is data that nobody reads; in characters.
const WORD_MAX: usize = 200;
/// How much of such a word is kept, in characters.
const WORD_BEGIN: usize = 60;
/// Marks where something was truncated.
const MORE: char = '…';
/// The programs whose commands results may name.
const PROGRAMS: [&str; 10] =
    ["juju", "etcdctl", "etcdutl", "kubectl", "helm", "journalctl", "systemctl", "sudo", "chmod", "chown"];

/// One line of at most `limit` bytes: each run of spaces, line breaks and control characters becomes one
/// space, and only the beginning of a very long word is kept, so that the text after it remains.
pub fn line(text: &str, limit: usize) -> String {
    let words = text.split(|c: char| c.is_whitespace() || c.is_control()).filter(|word| !word.is_empty());
    let mut line = String::new();
    for word in words {
        if !line.is_empty() {
            line.push(' ');
        }
        line.push_str(&shortened(word));
        if line.len() > limit {
            break;
        }
    }
    cut(&line, limit)
}

/// Text with several lines, not truncated: control characters other than line ends and tabs become spaces.
pub fn text(text: &str) -> String {
    text.replace("\r\n", "\n").replace(|c: char| c.is_control() && c != '\n' && c != '\t', " ")
}

/// An action's result, from which every command can be pasted. Juju prints results as YAML: it folds a line after column
/// 80, and may double its quotes. Only text that has a line end, and no blank before one, is printed as it is.
pub fn result(value: &str) -> String {
    let text = text(value);
    let mut words = text.split([' ', '\n', '(', '`']);
    if !text.contains(' ') || !words.any(|word| PROGRAMS.contains(&word)) {
        return text;
    }
    let lines: Vec<&str> = text.split('\n').map(str::trim_end).collect();
    match lines.as_slice() {
        [only] => format!("{only}\n"),
        several => several.join("\n"),
    }
}

/// `text`, or its beginning and a mark, within `limit` bytes.
pub fn cut(text: &str, limit: usize) -> String {
    if text.len() <= limit {
        return text.to_owned();
    }
    let end = text.floor_char_boundary(limit.saturating_sub(MORE.len_utf8()));
    format!("{}{MORE}", &text[..end])
}

/// Keeps quotes and brackets at its end, and a colon that introduces a cause.
fn shortened(word: &str) -> String {
    if word.chars().nth(WORD_MAX).is_none() {
        return word.to_owned();
    }
    let begin: String = word.chars().take(WORD_BEGIN).collect();
    let end = word.trim_end_matches(['"', '\'', '`', ')', ']', '}', ':', ';', ',', '.']).len();
    // A word that consists only of such characters has no end of its own.
    let end = if word.len() - end > WORD_BEGIN { "" } else { &word[end..] };
    format!("{begin}{MORE}{end}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_has_no_line_breaks_or_control_characters() {
        let shown = line("channel:\n\"3.5\u{1b}[2J\0 /edge\r\n\tno\u{85}such\u{a0}track\" ", 1000);
        assert_eq!(shown, "channel: \"3.5 [2J /edge no such track\"");
        assert_eq!(line("  \n ", 1000), "");
    }

    #[test]
    fn the_text_around_a_very_long_value_is_kept() {
        let value = "x".repeat(130_000);
        let begin = "x".repeat(60);
        let shown = line(&format!("channel: \"{value}\"; accepted: 3.5/stable"), 1000);
        assert_eq!(shown, format!("channel: \"{}…\"; accepted: 3.5/stable", &begin[1..]));
        assert_eq!(line(&value, 1000), format!("{begin}…"));
        assert_eq!(line(&")".repeat(300), 1000), format!("{}…", ")".repeat(60)));
    }

    #[test]
    fn text_is_cut_to_its_limit_between_characters() {
        let many = "wörter ".repeat(1000);
        for limit in [4, 99, 100, 101, 1000] {
            let shown = line(&many, limit);
            assert!(shown.len() <= limit && shown.ends_with('…'), "{limit}: {shown}");
            assert!(cut(&many, limit).len() <= limit);
        }
        assert_eq!(cut("short", 5), "short");
    }

    #[test]
    fn only_a_result_with_a_command_is_made_a_block() {
        assert_eq!(result("juju scp etcd/0:/a ."), "juju scp etcd/0:/a .\n");
        assert_eq!(result("helm rollback web 1"), "helm rollback web 1\n");
        assert_eq!(result("it fails (journalctl -u a)"), "it fails (journalctl -u a)\n");
        assert_eq!(result("keys: job \n  juju run a"), "keys: job\n  juju run a");
        for unchanged in ["juju run a\n", "ok", "juju", "/var/lib/juju/a b ", ""] {
            assert_eq!(result(unchanged), unchanged);
        }
    }

    #[test]
    fn lines_stay_lines_in_a_text() {
        assert_eq!(text("one\r\ntwo\tx\0y\u{1b}[1m\n"), "one\ntwo\tx y [1m\n");
    }
}
