//! What is wrong with an option, in full and for the table of `juju status`.

use etcd_charm_ports::juju::one_line;

use crate::reason::Short;

/// A short form quotes at most this much of a value.
const VALUE_BYTES_MAX: usize = 24;

/// An option with an invalid value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{option}: {problem}")]
pub struct OptionError {
    /// The option's name.
    pub option: &'static str,
    /// What is wrong and what is accepted, in one line.
    pub problem: String,
    pub(super) fault: Fault,
}

/// The kind of mistake in an option.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Fault {
    /// The option does not accept this value.
    Invalid(String),
    /// The value cannot be combined with that of the named option.
    ConflictsWith(&'static str),
    /// The option is empty, although the named option needs it.
    RequiredBy(&'static str),
}

impl OptionError {
    fn cause(&self) -> String {
        let option = self.option;
        match &self.fault {
            Fault::ConflictsWith(other) => format!("{option}: the value conflicts with {other}"),
            Fault::RequiredBy(other) => format!("{option}: required with this {other}"),
            Fault::Invalid(value) if accepted(option).is_some() => {
                format!("{option}: \"{}\" is invalid", one_line(value, VALUE_BYTES_MAX))
            }
            Fault::Invalid(_) => format!("{option}: the value is invalid"),
        }
    }
}

/// The short form for all invalid options.
pub(crate) fn short_form(errors: &[OptionError]) -> Short {
    match errors {
        [] => Short::new("the options are invalid"),
        [only] => match (&only.fault, accepted(only.option)) {
            (Fault::Invalid(_), Some(example)) => Short::new(only.cause()).then(format!("use {example}")),
            _ => Short::new(only.cause()),
        },
        [first, others @ ..] => Short::new(format!("{} (+{} more)", first.cause(), others.len())),
    }
}

/// What an option accepts. Options whose values may contain a secret, or are long lists, have no entry, which also
/// keeps their values out of the short form.
fn accepted(option: &str) -> Option<&'static str> {
    Some(match option {
        "auto_compaction_mode" => "periodic or revision",
        "auto_compaction_retention" => "a duration such as 1h, or a number",
        "backup_directory" => "local, none, or an absolute path",
        "backup_log_window" => "a duration such as 7d, up to 60d",
        "backup_retention" => "counts such as daily=14,weekly=8",
        "backup_schedule" => "a schedule such as hourly or 0/6:00",
        "ca_change_delay" => "a duration such as 10m, up to 30d",
        "channel" => "auto, or a channel such as 3.5/stable",
        "defrag_window" | "upgrade_window" => "a schedule such as \"Sun 03:00\"",
        "snapd_refresh" => "max, or a timer such as sun5,23:00-01:00",
        _ => return None,
    })
}
