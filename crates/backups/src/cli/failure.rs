//! The words and the exit code for an error.

use std::io::{self, ErrorKind};

use anyhow::Error;
use etcd_charm_ports::plural::counted;

use crate::format::codec::OtherKey;
use crate::front::Front;
use crate::restore::rebuild::{ReadableUpTo, is_unsound};
use crate::restore::refusal::{BadRequest, Unavailable};
use crate::store::route::BadRoute;
use crate::store::{CallFailed, Missing};
use crate::undo::detect::log_range::NoLog;
use crate::undo::keys::selection::Selection;

const CANNOT_RUN: u8 = 1;
/// clap uses this code too.
const USAGE: u8 = 2;
const BAD_BACKUPS: u8 = 3;
const SIGNALS: u8 = 128;

/// The errors that only the command line has.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error("{0}")]
    Usage(String),
    #[error("found {}", counted(*_0, "problem", "problems"))]
    Problems(usize),
    #[error(
        "the {key} did not exist at revision {revision} (etcd-backupctl list-changes --key shows when a key was \
         created or deleted){}", key.hint("--prefix")
    )]
    NoSuchKey { key: Selection, revision: i64 },
    #[error("interrupted; nothing was written")]
    Interrupted(u8),
}

pub(super) fn usage(words: impl Into<String>) -> Error {
    Failure::Usage(words.into()).into()
}

pub(super) fn exit_code(error: &Error) -> u8 {
    match error.downcast_ref() {
        Some(Failure::Usage(_)) => USAGE,
        Some(Failure::Problems(_) | Failure::NoSuchKey { .. }) => BAD_BACKUPS,
        Some(Failure::Interrupted(signal)) => SIGNALS + signal,
        None if is_damage(error) || error.is::<Unavailable>() || error.is::<NoLog>() => BAD_BACKUPS,
        None if error.is::<BadRequest>() || error.is::<BadRoute>() || error.is::<OtherKey>() => USAGE,
        None => CANNOT_RUN,
    }
}

/// Whether an object is at fault, and not the key or the way to the store.
pub(super) fn is_damage(error: &Error) -> bool {
    (is_unsound(error) || error.is::<Missing>()) && !error.is::<OtherKey>()
}

/// Adds the way around a damaged object.
pub(super) fn with_advice(error: Error) -> Error {
    if !is_damage(&error) {
        return error;
    }
    let advice = match error.downcast_ref() {
        Some(ReadableUpTo(revision)) => {
            format!("--revision {revision} is the last revision that can be restored without that object")
        }
        None => "if it is a full backup, specify an earlier --backup together with --revision latest or \
                 your --time"
            .to_owned(),
    };
    error.context(format!(
        "an object is damaged or missing (etcd-backupctl verify lists all such objects; {advice})"
    ))
}

pub(super) fn in_words(error: &Error) -> String {
    error.chain().map(cause_in_words).collect::<Vec<_>>().join(": ")
}

fn cause_in_words(cause: &(dyn std::error::Error + 'static)) -> String {
    if let Some(bad) = cause.downcast_ref::<BadRequest>() {
        return bad.in_words(Front::CommandLine);
    }
    if let Some(unavailable) = cause.downcast_ref::<Unavailable>() {
        return unavailable.in_words(Front::CommandLine);
    }
    if let Some(failed) = cause.downcast_ref::<CallFailed>() {
        return failed.in_words(Front::CommandLine);
    }
    match cause.downcast_ref() {
        Some(BadRoute::Endpoint(endpoint)) => format!("the endpoint {endpoint} is not a URL"),
        Some(BadRoute::Proxy) => "cannot use the proxy: correct http_proxy or https_proxy".to_owned(),
        Some(BadRoute::CaBundle) => "AWS_CA_BUNDLE contains a damaged certificate".to_owned(),
        None => format!("{cause}{}", next_step(cause)),
    }
}

fn next_step(cause: &(dyn std::error::Error + 'static)) -> &'static str {
    if cause.is::<OtherKey>() {
        "; add that key with another --identity"
    } else if cause.is::<Missing>() {
        "; if a running cluster has just deleted it, retry"
    } else if cause.is::<NoLog>() {
        " (etcd-backupctl list shows the periods that the change log covers; choose one with --since)"
    } else if cause.downcast_ref().map(io::Error::kind) == Some(ErrorKind::PermissionDenied) {
        "; run this as a user who has access"
    } else {
        ""
    }
}

#[test]
fn running_out_of_memory_is_not_damage() {
    use crate::restore::log_reader::Unsound;

    let code =
        |kind| exit_code(&Error::new(io::Error::from(kind)).context(Unsound("cannot use it".to_owned())));
    assert_eq!([ErrorKind::OutOfMemory, ErrorKind::UnexpectedEof].map(code), [CANNOT_RUN, BAD_BACKUPS]);
}
