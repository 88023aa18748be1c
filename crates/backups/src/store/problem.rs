//! Classifies the errors of a store for the short form of the unit's status.

use anyhow::Error;
use etcd_charm_ports::host::disk::NoSpace;
use etcd_charm_rules::reason::BackupProblem;

use super::transport::Misconfiguration;
use super::{CallFailed, NO_STORE, NoDirectory, StoreFull, TimedOut};

/// The codes with which S3 and Azure reject credentials.
const WRONG_CREDENTIALS: [&str; 5] =
    ["InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken", "ExpiredToken", "AuthenticationFailed"];

/// The codes with which S3 and Azure deny access to valid credentials.
const ACCESS_DENIED: [&str; 5] = [
    "AccessDenied",
    "AllAccessDisabled",
    "AuthorizationFailure",
    "AuthorizationPermissionMismatch",
    "AccountIsDisabled",
];

/// Whether a bucket or container has rejected the credentials, denied access, or does not exist. Other refusals, such
/// as `SlowDown`, may end without the operator.
pub(crate) fn denies_access(error: &Error) -> bool {
    let Some(failed) = error.downcast_ref::<CallFailed>() else { return false };
    let mut codes = WRONG_CREDENTIALS.iter().chain(&ACCESS_DENIED).chain(&NO_STORE);
    failed.route.is_some() && codes.any(|code| failed.cause.contains(code))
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
    let has_code = |codes: &[&str]| codes.iter().any(|code| failed.cause.contains(code));
    Some(if failed.route.is_none() {
        BackupProblem::DirectoryUnusable
    } else if has_code(&WRONG_CREDENTIALS) {
        BackupProblem::CredentialsRejected
    } else if has_code(&NO_STORE) {
        BackupProblem::StoreMissing
    } else if matches!(failed.misconfiguration, Some(Misconfiguration::NoTls | Misconfiguration::Handshake)) {
        BackupProblem::StoreTls
    } else if failed.is_refusal || failed.cause.contains("<Code>") {
        BackupProblem::StoreRefuses
    } else {
        BackupProblem::StoreUnreachable
    })
}
