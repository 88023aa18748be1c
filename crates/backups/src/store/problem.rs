//! Classifies the errors of a store for the short form of the unit's status.

use anyhow::Error;
use etcd_charm_ports::host::disk::NoSpace;
use etcd_charm_rules::reason::BackupProblem;

use super::transport::Misconfiguration;
use super::{CallFailed, NO_STORE, NoDirectory, StoreFull, TimedOut};

/// The codes with which S3 and Azure reject credentials.
const WRONG_CREDENTIALS: [&str; 5] =
    ["InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken", "ExpiredToken", "AuthenticationFailed"];

/// The codes with which Amazon S3 answers a request for another region. The redirect is temporary for a bucket that is
/// less than a day old, and the last code is for the regions that an account has to enable.
const WRONG_REGION: [&str; 4] = [
    "AuthorizationHeaderMalformed",
    "PermanentRedirect",
    "TemporaryRedirect",
    "IllegalLocationConstraintException",
];

/// How S3 and Azure say that this machine's clock is wrong. Azure has no code for that, only a detail.
const WRONG_CLOCK: [&str; 2] = ["RequestTimeTooSkewed", "Request date header too"];

/// The codes with which S3 answers, as a bad request, an upload that has stalled or was cut short.
const BROKEN_TRANSFER: [&str; 2] = ["RequestTimeout", "IncompleteBody"];

/// What precedes the HTTP status in the library's error, whose type is private.
const BEFORE_STATUS: &str = "Server returned non-2xx status code: ";

impl CallFailed {
    /// The HTTP status, if a server has responded with an error.
    fn status(&self) -> Option<u16> {
        self.cause.strip_prefix(BEFORE_STATUS)?.get(..3)?.parse().ok()
    }

    fn mentions(&self, codes: &[&str]) -> bool {
        codes.iter().any(|code| self.cause.contains(code))
    }
}

/// Whether a bucket or container has rejected the credentials, denied access, is in another region, or does not exist.
/// Other refusals, such as `SlowDown` or one for a wrong clock, may end without the operator.
pub(crate) fn denies_access(error: &Error) -> bool {
    let Some(failed) = error.downcast_ref::<CallFailed>() else { return false };
    if failed.route.is_none() || failed.mentions(&WRONG_CLOCK) {
        return false;
    }
    matches!(failed.status(), Some(401 | 403))
        || failed.mentions(&WRONG_CREDENTIALS)
        || failed.mentions(&WRONG_REGION)
        || failed.mentions(&NO_STORE)
}

/// Whether the store has refused a request in a way that a retry cannot change. That is a warning at once, so an unknown
/// response does not count: it is reported once it has lasted, like any other failure.
pub(crate) fn is_lasting_refusal(error: &Error) -> bool {
    let Some(failed) = error.downcast_ref::<CallFailed>() else { return error.is::<StoreFull>() };
    if failed.route.is_none() {
        return failed.is_refusal;
    }
    let has_lasting_status = matches!(failed.status(), Some(400..=405 | 413 | 501 | 507));
    has_lasting_status && !failed.mentions(&BROKEN_TRANSFER)
}

/// The kind of this error, if it comes from a store or from a lack of disk space.
pub(crate) fn problem_of(error: &Error) -> Option<BackupProblem> {
    if error.is::<NoSpace>() || error.is::<StoreFull>() {
        return Some(BackupProblem::DiskFull);
    }
    if error.is::<NoDirectory>() {
        return Some(BackupProblem::DirectoryUnusable);
    }
    if error.is::<TimedOut>() {
        return Some(BackupProblem::StoreUnreachable);
    }
    let failed = error.downcast_ref::<CallFailed>()?;
    Some(if failed.route.is_none() {
        BackupProblem::DirectoryUnusable
    } else if failed.mentions(&WRONG_CREDENTIALS) {
        BackupProblem::CredentialsRejected
    } else if failed.mentions(&NO_STORE) {
        BackupProblem::StoreMissing
    } else if matches!(failed.misconfiguration, Some(Misconfiguration::NoTls | Misconfiguration::Handshake)) {
        BackupProblem::StoreTls
    } else if failed.is_refusal || failed.cause.contains("<Code>") {
        BackupProblem::StoreRefuses
    } else {
        BackupProblem::StoreUnreachable
    })
}
