//! A Juju workload status: one of the four states that a charm may set, and a message that tells the operator
//! what to do.

use std::fmt;

use super::shown;

/// The states that a charm may set. `error`, `unknown` and `terminated` are reserved for Juju.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, strum::Display, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum StatusKind {
    /// Everything is as it should be.
    Active,
    /// Something else has to happen first; the operator need not act.
    Waiting,
    /// Only the operator can help.
    Blocked,
    /// The charm is working.
    Maintenance,
}

/// State and message, as `juju status` shows them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    /// The state.
    pub kind: StatusKind,
    /// The message; an empty one clears the previous one.
    pub message: String,
    /// What the table of `juju status` shows in place of a message that it would cut. The summary has at most
    /// [`Status::SUMMARY_BYTES`].
    pub summary: Option<String>,
}

/// Maximum length of the message, in bytes. All warnings of a unit must fit.
const MESSAGE_BYTES: usize = 4000;
/// Separates the summary from the full message.
const FULL_MESSAGE: &str = " Full status: ";

impl Status {
    /// The table of `juju status` cuts a message that has more bytes than this.
    pub const TABLE_BYTES: usize = 120;
    /// How many bytes of such a message the table keeps.
    pub const SUMMARY_BYTES: usize = 117;

    /// The full message on one line, whatever it contains.
    pub fn line(&self) -> String {
        shown::line(&self.message, MESSAGE_BYTES)
    }

    /// The text that Juju stores. A summary is padded so that the table shows nothing of the full message that follows
    /// it, while scripts still find that message in the JSON and YAML output.
    pub fn shown(&self) -> String {
        let Some(summary) = &self.summary else { return self.line() };
        let padding = " ".repeat(Status::SUMMARY_BYTES.saturating_sub(summary.len()));
        format!("{summary}{padding}{FULL_MESSAGE}{}", self.line())
    }

    /// The full message in a text that [`Status::shown`] has returned.
    pub fn full_message(shown: &str) -> &str {
        let rest = shown.get(Status::SUMMARY_BYTES..).unwrap_or_default();
        rest.strip_prefix(FULL_MESSAGE).unwrap_or(shown)
    }

    /// What the table of `juju status` shows for an idle unit.
    #[cfg(any(test, feature = "testing"))]
    pub fn in_table(&self) -> String {
        let shown = self.shown();
        if shown.len() <= Status::TABLE_BYTES {
            return shown;
        }
        format!("{}...", String::from_utf8_lossy(&shown.as_bytes()[..Status::SUMMARY_BYTES]))
    }

    /// `active`.
    #[cfg(any(test, feature = "testing"))]
    pub fn active(message: impl Into<String>) -> Status {
        Status { kind: StatusKind::Active, message: message.into(), summary: None }
    }

    /// `waiting`.
    #[cfg(any(test, feature = "testing"))]
    pub fn waiting(message: impl Into<String>) -> Status {
        Status { kind: StatusKind::Waiting, message: message.into(), summary: None }
    }

    /// `blocked`.
    #[cfg(any(test, feature = "testing"))]
    pub fn blocked(message: impl Into<String>) -> Status {
        Status { kind: StatusKind::Blocked, message: message.into(), summary: None }
    }

    /// `maintenance`.
    #[cfg(any(test, feature = "testing"))]
    pub fn maintenance(message: impl Into<String>) -> Status {
        Status { kind: StatusKind::Maintenance, message: message.into(), summary: None }
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind.into())?;
        let line = self.line();
        if line.is_empty() { Ok(()) } else { write!(f, " {line}") }
    }
}

/// A unit's status as Juju has stored it.
#[derive(Debug, Clone, serde::Deserialize)]
pub struct StoredStatus {
    /// The state, which may be one of those that are reserved for Juju.
    #[serde(rename = "status")]
    pub state: String,
    /// The text from [`Status::shown`].
    #[serde(default)]
    pub message: String,
}

impl StoredStatus {
    /// Whether the state is `active`.
    pub fn is_active(&self) -> bool {
        self.state == "active"
    }
}

impl From<&Status> for StoredStatus {
    fn from(status: &Status) -> StoredStatus {
        StoredStatus { state: status.kind.to_string(), message: status.shown() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_reads_as_juju_shows_it() {
        assert_eq!(Status::blocked("Missing relation").to_string(), "blocked Missing relation");
        assert_eq!(Status::active("").to_string(), "active");
        assert_eq!(Status::blocked("one\ntwo\n").to_string(), "blocked one two");
    }
}
