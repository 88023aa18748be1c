//! Command lines of the stand-ins. Invariant: options may appear anywhere, and unknown ones are rejected.

use clap::Parser;
use clap::error::{ContextKind, ErrorKind};

/// This process's arguments, with replacement characters for bytes that are not UTF-8.
pub fn given() -> Vec<String> {
    std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect()
}

/// Parses a program's arguments. `unknown` is that program's message about an option that it does not know.
pub fn parse<Line: Parser>(given: &[String], unknown: impl Fn(&str) -> String) -> Result<Line, String> {
    Line::try_parse_from(given).map_err(|error| match error.get(ContextKind::InvalidArg) {
        Some(option) if error.kind() == ErrorKind::UnknownArgument => unknown(&option.to_string()),
        _ => error.to_string().lines().next().unwrap_or_default().trim_start_matches("error: ").to_owned(),
    })
}
