//! The `journalctl` of a light machine, which reads the service manager's journal. Invariant: without a match
//! it prints `-- No entries --` in the format for people, and nothing in the one for programs.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, ValueEnum};
use time::OffsetDateTime;

use super::journal::{self, Line};
use super::units::full_name;
use super::{arguments, output};

/// The requested selection and format. Options whose fields begin with `_` are accepted but ignored.
#[derive(Debug, Parser)]
#[command(no_binary_name = true, disable_help_flag = true, args_override_self = true)]
struct Query {
    #[arg(short, long = "unit")]
    units: Vec<String>,
    #[arg(short = 'n', long)]
    lines: Option<usize>,
    #[arg(short, long)]
    reverse: bool,
    #[arg(short, long, default_value = "short")]
    output: Format,
    /// Has the place of the last line that was shown.
    #[arg(long)]
    cursor_file: Option<PathBuf>,
    #[arg(short = 'x', long = "catalog")]
    _catalog: bool,
    #[arg(short = 'e', long = "pager-end", alias = "no-pager")]
    _pager: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Format {
    Short,
    Cat,
}

/// `journalctl`, with its arguments.
pub fn main() -> ExitCode {
    let given = arguments::given();
    let unknown = |option: &str| format!("journalctl: unrecognized option '{option}'");
    let query: Query = match arguments::parse(&given, unknown) {
        Ok(query) => query,
        Err(message) => {
            output::error_line(&message);
            return ExitCode::FAILURE;
        }
    };
    let found = select(journal::read(journal::PATH.as_ref()), &query);
    // With nothing to point at, the real one fails without a word.
    if found.is_empty() && query.cursor_file.as_ref().is_some_and(|file| !file.exists()) {
        return ExitCode::FAILURE;
    }
    if let Some((file, last)) = query.cursor_file.as_ref().zip(found.last())
        && let Err(error) = std::fs::write(file, last.time_us.to_string())
    {
        output::error_line(&format!("Failed to write new cursor to {}: {error}", file.display()));
        return ExitCode::FAILURE;
    }
    if found.is_empty() && query.output == Format::Short {
        output::line("-- No entries --");
    }
    let hostname = std::fs::read_to_string("/etc/hostname").unwrap_or_default();
    let text: String = found.iter().map(|line| render(line, query.output, hostname.trim())).collect();
    output::text(&text);
    ExitCode::SUCCESS
}

fn select(mut lines: Vec<Line>, query: &Query) -> Vec<Line> {
    let units: Vec<String> = query.units.iter().map(|name| full_name(name)).collect();
    lines.retain(|line| units.is_empty() || units.contains(&line.unit));
    let count = query.lines.unwrap_or(usize::MAX);
    let cursor = query.cursor_file.as_ref().and_then(|file| std::fs::read_to_string(file).ok()?.parse().ok());
    if let Some(after_us) = cursor {
        lines.retain(|line| line.time_us > after_us);
        lines.truncate(count);
    }
    lines.drain(..lines.len().saturating_sub(count));
    if query.reverse {
        lines.reverse();
    }
    lines
}

fn render(line: &Line, format: Format, hostname: &str) -> String {
    if format == Format::Cat {
        return format!("{}\n", line.text);
    }
    let seconds = i64::try_from(line.time_us / 1_000_000).unwrap_or_default();
    let moment = OffsetDateTime::from_unix_timestamp(seconds).unwrap_or(OffsetDateTime::UNIX_EPOCH);
    let short = time::macros::format_description!("[month repr:short] [day] [hour]:[minute]:[second]");
    let time = moment.format(&short).unwrap_or_default();
    format!("{time} {hostname} {}[{}]: {}\n", line.name, line.pid, line.text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(unit: &str, time_us: u64) -> Line {
        Line { time_us, unit: unit.into(), name: "etcd".into(), pid: 7, text: format!("at {time_us}") }
    }

    #[test]
    fn the_last_lines_of_one_unit_are_selected() {
        let all =
            vec![line("a.service", 1), line("b.service", 2), line("a.service", 3), line("a.service", 4)];
        let found = select(all, &Query::parse_from(["-xeu", "a", "-n2", "--no-pager"]));
        assert_eq!(found, vec![line("a.service", 3), line("a.service", 4)]);
        let reversed = select(found, &Query::parse_from(["--reverse"]));
        assert_eq!(reversed, vec![line("a.service", 4), line("a.service", 3)]);
    }

    #[test]
    fn the_short_form_names_host_program_and_process() {
        assert_eq!(
            render(&line("a.service", 0), Format::Short, "etcd-0"),
            "Jan 01 00:00:00 etcd-0 etcd[7]: at 0\n"
        );
        assert_eq!(render(&line("a.service", 0), Format::Cat, "etcd-0"), "at 0\n");
    }
}
