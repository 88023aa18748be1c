//! How long a client retries a store that fails. The library repeats the requests.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use object_store::{BackoffConfig, RetryConfig};
use tokio::time::Instant;

use super::{CallFailed, PATIENCE};
use crate::front::Front;

/// How long a command retries a request.
const COMMAND_PERIOD: Duration = Duration::from_secs(180);
/// How long a request is retried when nobody should wait for it.
const SHORT_PERIOD: Duration = Duration::from_secs(10);
/// The timeout for a request of an action that only reports: half of the default wait of `juju run`.
const REPORT_TIMEOUT: Duration = Duration::from_secs(30);
pub(super) const BACKOFF_MIN: Duration = Duration::from_millis(500);
const BACKOFF_MAX: Duration = Duration::from_secs(10);
/// The minimum time between two notices. Many requests can fail at the same time.
const NOTICE_INTERVAL: Duration = Duration::from_secs(15);

/// The retry policy of one client.
#[derive(derive_more::Debug)]
pub enum Retries {
    /// Two quick retries, for a caller that reports the error and tries again later, as the backup service does.
    Few,
    /// Two quick retries and a shorter timeout, for an action that only reports.
    Report,
    /// Minutes of retries, for a command that a person would otherwise have to start from the beginning.
    Command(#[debug(skip)] CommandRetries),
}

/// The state of [`Retries::Command`].
pub struct CommandRetries {
    pub(super) period: Duration,
    front: Front,
    notify: Box<dyn Fn(String) + Send + Sync>,
    notified_at: Mutex<Option<Instant>>,
    /// A request has failed for the whole period, and none has succeeded since.
    is_exhausted: AtomicBool,
}

impl Retries {
    /// The policy for a command. `notify` shows its user a line that says why the command is retrying.
    pub fn for_command(front: Front, notify: impl Fn(String) + Send + Sync + 'static) -> Retries {
        Retries::Command(CommandRetries {
            period: COMMAND_PERIOD,
            front,
            notify: Box::new(notify),
            notified_at: Mutex::default(),
            is_exhausted: AtomicBool::default(),
        })
    }

    pub(super) fn config(&self) -> RetryConfig {
        match self {
            Retries::Few | Retries::Report => {
                RetryConfig { max_retries: 2, retry_timeout: SHORT_PERIOD, ..RetryConfig::default() }
            }
            // The library's default of ten retries can be used up within seconds, so only the time counts.
            Retries::Command(command) => RetryConfig {
                max_retries: usize::MAX,
                retry_timeout: command.period,
                backoff: BackoffConfig { init_backoff: BACKOFF_MIN, max_backoff: BACKOFF_MAX, base: 2.0 },
            },
        }
    }

    /// The timeout for a request with all its retries. Some commands continue after an error, and must not wait for
    /// minutes again at each further request.
    pub(super) fn timeout(&self) -> Duration {
        match self {
            Retries::Few => PATIENCE,
            Retries::Report => REPORT_TIMEOUT,
            Retries::Command(command) if command.is_exhausted.load(Ordering::Relaxed) => SHORT_PERIOD,
            Retries::Command(command) => command.period + PATIENCE,
        }
    }

    /// Whether a download that last made progress at this time is resumed after an error.
    pub(super) fn may_resume(&self, progressed_at: Instant) -> bool {
        matches!(self, Retries::Command(command) if progressed_at.elapsed() < command.period)
    }

    /// Notes how a request has ended, after all its retries.
    pub(super) fn note_outcome<T>(&self, begun: Instant, outcome: &anyhow::Result<T>) {
        let Retries::Command(command) = self else { return };
        if outcome.is_ok() || begun.elapsed() >= command.period {
            command.is_exhausted.store(outcome.is_err(), Ordering::Relaxed);
        }
    }

    /// Tells a command's user that an attempt has failed.
    pub(super) fn announce(&self, failure: &CallFailed) {
        let Retries::Command(command) = self else { return };
        let mut notified_at = command.notified_at.lock().unwrap_or_else(PoisonError::into_inner);
        if notified_at.is_some_and(|at| at.elapsed() < NOTICE_INTERVAL) {
            return;
        }
        *notified_at = Some(Instant::now());
        let seconds = command.period.as_secs();
        (command.notify)(format!("retrying for up to {seconds} s: {}", failure.in_words(command.front)));
    }
}
