//! Sends the charm's log lines to Juju. Lines from INFO up are collected until the end of the run, and each gets its
//! own `juju-log` call, because Juju puts the time and the unit only before the first line of a record. DEBUG and TRACE
//! lines of a hook go to standard output, which Juju itself logs at DEBUG. An action's standard output is part of its
//! results, so in actions consecutive lines of these levels are sent in one call.

use std::fmt::{self, Write as _};
use std::io::Write as _;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Context, SubscriberExt};

use super::shown;
use super::tools::Tools;

/// What Juju does with this process's standard output.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum StandardOutput {
    /// In a hook: log lines, at DEBUG.
    #[default]
    Log,
    /// In an action or `juju exec`: returned to the caller.
    Result,
}

/// Lines that wait for [`LogBuffer::flush`]; also a layer of `tracing`. Clones share their lines.
#[derive(Debug, Clone, Default)]
pub struct LogBuffer {
    standard_output: StandardOutput,
    lines: Arc<Mutex<Vec<(Level, String)>>>,
}

impl LogBuffer {
    /// A buffer that receives every log line of this process from now on: the charm's own from DEBUG up,
    /// libraries' from WARN. Call it once.
    pub fn install(standard_output: StandardOutput) -> LogBuffer {
        let buffer = LogBuffer { standard_output, ..LogBuffer::default() };
        let own = ["etcd_charm", "dispatch"].map(|name| (name, Level::DEBUG));
        let wanted = Targets::new().with_default(Level::WARN).with_targets(own);
        let layers = tracing_subscriber::registry().with(buffer.clone().with_filter(wanted));
        if let Err(error) = tracing::subscriber::set_global_default(layers) {
            complain(&format!("cannot set up logging twice: {error}"));
        }
        buffer
    }

    /// Sends the collected lines in order. If Juju rejects some, they are written to standard output with the
    /// reason: they still reach the log, only at DEBUG, and a failing log fails no hook.
    pub async fn flush(&self, tools: &Tools) {
        let lines = std::mem::take(&mut *self.lock());
        for run in lines.chunk_by(|one, other| one.0 == other.0 && one.0 >= Level::DEBUG) {
            let text = run.iter().map(|(_, text)| text.as_str()).collect::<Vec<_>>().join("\n");
            if let Err(error) = tools.log(run[0].0, &text).await {
                to_stdout(&format!("{error}\n{text}"));
            }
        }
    }

    /// After a panic elsewhere during logging the lines are still complete and usable.
    fn lock(&self) -> MutexGuard<'_, Vec<(Level, String)>> {
        self.lines.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<S: Subscriber> Layer<S> for LogBuffer {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut line = Line::default();
        event.record(&mut line);
        let text = line.message + &line.fields;
        match *event.metadata().level() {
            Level::DEBUG | Level::TRACE if self.standard_output == StandardOutput::Log => to_stdout(&text),
            level => self.lock().extend(text.lines().map(|line| (level, line.to_owned()))),
        }
    }
}

/// `message key=value key=value`.
#[derive(Default)]
struct Line {
    message: String,
    fields: String,
}

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        // Writing to a `String` cannot fail.
        let _ = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            name => write!(self.fields, " {name}={value:?}"),
        };
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.record_debug(field, &format_args!("{value}"));
    }
}

/// Prints a line. If standard output is gone, there is no place left to report it.
pub fn to_stdout(text: &str) {
    let _ = writeln!(std::io::stdout().lock(), "{text}");
}

/// A last message on standard error, which Juju logs at WARNING: for errors that end the program, when hook
/// tools may not work.
pub fn complain(text: &str) {
    let _ = writeln!(std::io::stderr().lock(), "{}", shown::text(text));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::juju::tools::fake::FakeTools;

    fn logged(with: impl FnOnce()) -> LogBuffer {
        let buffer = LogBuffer::default();
        tracing::subscriber::with_default(tracing_subscriber::registry().with(buffer.clone()), with);
        buffer
    }

    #[test]
    fn a_line_is_its_message_and_its_fields() {
        let buffer = logged(|| {
            let cause = std::io::Error::other("disk full");
            tracing::info!(member = "etcd0", term = 7, "started");
            tracing::error!(error = &cause as &dyn std::error::Error, "cannot write");
            tracing::debug!("only to standard output");
        });
        let lines: Vec<String> = buffer.lock().iter().map(|(_, text)| text.clone()).collect();
        assert_eq!(lines, ["started member=etcd0 term=7", "cannot write error=disk full"]);
    }

    #[test]
    fn an_actions_log_never_goes_to_standard_output() {
        let buffer = LogBuffer { standard_output: StandardOutput::Result, ..LogBuffer::default() };
        let layers = tracing_subscriber::registry().with(buffer.clone());
        tracing::subscriber::with_default(layers, || tracing::debug!("looking"));
        assert_eq!(*buffer.lock(), [(Level::DEBUG, "looking".to_owned())]);
    }

    #[tokio::test]
    async fn each_line_is_a_record_of_its_own() {
        let buffer = logged(|| {
            tracing::info!("one");
            tracing::info!("-two\nthree");
        });
        let fake = FakeTools::new().tool("juju-log", "exit 0");
        buffer.flush(&fake.tools()).await;
        buffer.flush(&fake.tools()).await;
        assert_eq!(
            fake.calls(),
            ["one", "-two", "three"].map(|line| format!("juju-log|--log-level|INFO|--|{line}"))
        );
    }

    #[tokio::test]
    async fn a_rejected_line_does_not_block_the_next_ones() {
        let buffer = logged(|| {
            tracing::info!("one");
            tracing::warn!("two");
        });
        let fake = FakeTools::new().tool("juju-log", "echo ERROR socket gone >&2; exit 1");
        buffer.flush(&fake.tools()).await;
        assert_eq!((fake.calls().len(), buffer.lock().len()), (2, 0));
    }
}
