//! Why etcd did not do what it was asked: one variant per answer that callers act on.
//!
//! etcd's codes alone are not enough, since the same refusal has different codes in different versions. So
//! code and text are interpreted together, here and nowhere else.

use std::time::Duration;

use tonic::Code;

use super::member::ClusterId;

/// Each change of a user or role fails the requests that are under way, without any effect.
const USERS_CHANGED: &str = "revision of auth store is old";

/// A call that failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A membership change would endanger the quorum now: a member is down, or has been connected for less
    /// than 5 s.
    #[error("cannot change the membership while the cluster is unhealthy")]
    UnhealthyCluster,
    /// A membership change would leave fewer started members than a quorum needs; also when removing the last
    /// member.
    #[error("cannot change the membership: too few started members would be left")]
    NotEnoughStarted,
    /// Another learner is still catching up.
    #[error("cannot add a learner while the cluster has another one")]
    TooManyLearners,
    /// The learner has not started or is still behind.
    #[error("cannot promote the learner before it has caught up")]
    NotInSync,
    /// The member is already a voter.
    #[error("cannot promote a member that is already a voting member")]
    NotALearner,
    /// No such member exists now; also right after removing and adding the same URL within one second.
    #[error("cannot find the member in the cluster")]
    MemberNotFound,
    /// Another member has this peer URL.
    #[error("cannot use a peer URL that another member has")]
    PeerUrlExists,
    /// The same URL was added within the same second.
    #[error(
        "cannot add the member: its ID is already in use; a retry one second later will get a \
        different ID"
    )]
    MemberIdExists,
    /// A learner answers little more than status requests.
    #[error("cannot ask a learner to serve this request")]
    LearnerCannotServe,
    /// There is no raft leader, or it changed meanwhile.
    #[error("cannot proceed without a raft leader")]
    NoLeader,
    /// No answer to this call in so many milliseconds. The server may hang, or may have lost its quorum; a
    /// write may still happen later.
    #[error("cannot get a response to {0} within {1} ms")]
    TimedOut(&'static str, u64),
    /// Nothing listens at this URL, or the connection broke, for this reason.
    #[error("cannot reach {0}: {1}")]
    Unreachable(String, String),
    /// This URL's server rejects this client's certificate, or the other way round, for this reason.
    #[error("cannot complete the TLS handshake with {0}: {1}")]
    TlsRefused(String, String),
    /// The credentials are unusable: not PEM, or the key does not belong to the certificate.
    #[error("cannot use the client credentials: {0}")]
    BadCredentials(String),
    /// The server at this URL belongs to this cluster, not to the expected one.
    #[error("cannot use {0}: it belongs to cluster {1}, not to {2}")]
    AnotherCluster(String, String, ClusterId),
    /// None of several endpoints confirmed a quorum: one cause for each.
    #[error("cannot reach a working member: {}", if .0.is_empty() { "none is known".to_owned() } else { .0.join("; ") })]
    NobodyServes(Vec<String>),
    /// The database is full.
    #[error("cannot write: the database is full (NOSPACE); run the maintain action")]
    NoSpace,
    /// The request exceeds the server's size limit, and has had no effect.
    #[error("cannot write: the request is too large for etcd's max-request-bytes")]
    RequestTooLarge,
    /// A CORRUPT alarm is raised: a restore has set it, or members disagree about the data.
    #[error("cannot write: an alarm blocks all writes; juju status shows the cause")]
    Corrupt,
    /// Only the raft leader can do this.
    #[error("cannot transfer raft leadership: this member is not the raft leader")]
    NotLeader,
    /// The chosen member is not a voter.
    #[error("cannot transfer raft leadership to this member")]
    BadTransferee,
    /// The cluster has users and roles, and this client's user lacks the role `root`.
    #[error(
        "etcd authentication is enabled, and the charm's etcd user does not have the root role; juju status \
         shows the commands that grant it"
    )]
    Denied,
    /// A login was attempted while authentication is disabled.
    #[error("cannot log in: authentication is not enabled")]
    AuthDisabled,
    /// The user or the password is wrong.
    #[error("cannot log in: invalid user or password")]
    AuthFailed,
    /// A lease with the requested id exists.
    #[error("cannot grant the lease: it already exists")]
    LeaseExists,
    /// The lease has expired or was revoked.
    #[error("cannot find the lease: it has expired or was revoked")]
    LeaseNotFound,
    /// The revision has been compacted.
    #[error("cannot use a key-value revision that has been compacted")]
    Compacted,
    /// The revision has not been reached.
    #[error("cannot use a key-value revision that the cluster has not reached")]
    FutureRevision,
    /// A URL that the API would silently misinterpret.
    #[error("cannot use {0:?} as a URL; accepted: http://ADDRESS:PORT or https://ADDRESS:PORT")]
    NotAUrl(String),
    /// A snapshot that differs from what its server sent.
    #[error("cannot trust the snapshot: {0}")]
    BrokenSnapshot(&'static str),
    /// The snapshot could not be written or read on this machine.
    #[error("cannot access the snapshot file")]
    SnapshotFile(#[source] std::io::Error),
    /// Anything else.
    #[error("cannot complete {call}: {message} ({code})")]
    Other {
        /// What was requested.
        call: &'static str,
        /// gRPC's name for the code.
        code: String,
        /// The server's text.
        message: String,
        /// gRPC considers this code temporary.
        passing: bool,
    },
}

/// Which call went to which server, for the message.
#[derive(Debug, Clone, Copy)]
pub(super) struct Asked<'a> {
    pub call: &'static str,
    pub endpoint: &'a str,
    pub waited: Duration,
}

impl Error {
    /// Whether the same call may succeed in a moment without any intervention.
    pub fn is_retryable(&self) -> bool {
        matches!(
            self,
            Error::UnhealthyCluster
                | Error::TooManyLearners
                | Error::NotInSync
                | Error::MemberIdExists
                | Error::NoLeader
                | Error::TimedOut(..)
                | Error::Unreachable(..)
                | Error::NobodyServes(_)
                | Error::Other { passing: true, .. }
        )
    }

    /// Whether the cluster takes no writes from this charm until an operator acts, and so grants no lock.
    pub fn grants_no_lock(&self) -> bool {
        matches!(self, Error::NoSpace | Error::Corrupt | Error::Denied)
    }

    pub(super) fn timed_out(call: &'static str, waited: Duration) -> Error {
        // Rounded, since a text that always differs looks like news.
        let after_ms = (waited.as_millis() + 50) / 100 * 100;
        Error::TimedOut(call, u64::try_from(after_ms).unwrap_or(u64::MAX))
    }

    pub(super) fn of(error: etcd_client::Error, asked: Asked<'_>) -> Error {
        match error {
            etcd_client::Error::GRpcStatus(status) => {
                let causes = anyhow::Chain::new(&status).skip(1);
                let causes: Vec<String> = causes.map(ToString::to_string).collect();
                classify(status.code(), status.message(), &causes, asked)
            }
            other => Error::Other {
                call: asked.call,
                code: "client".to_owned(),
                message: other.to_string(),
                passing: false,
            },
        }
    }
}

/// `causes`: the transport's chain of causes, outermost first; empty if the server itself answered.
fn classify(code: Code, message: &str, causes: &[String], asked: Asked<'_>) -> Error {
    if let Some(known) = by_text(message) {
        return known;
    }
    if let Some(refused) = tls_refusal(message, causes, asked) {
        return refused;
    }
    let says = |part: &str| message.contains(part);
    let unreachable = |cause: &str| Error::Unreachable(asked.endpoint.to_owned(), cause.to_owned());
    if code == Code::DeadlineExceeded
        || says("request timed out")
        || says("Timeout expired")
        || says("context deadline exceeded")
    {
        return Error::timed_out(asked.call, asked.waited);
    }
    // The library's messages for a server that stopped in the middle of its answer.
    if says("missing grpc-status trailer") || says("h2 protocol error") {
        return unreachable("the server stopped before it responded");
    }
    match code {
        Code::Unauthenticated | Code::PermissionDenied => Error::Denied,
        Code::Unavailable | Code::Cancelled | Code::Unknown if !causes.is_empty() => {
            unreachable(causes.last().map_or(message, String::as_str))
        }
        code => Error::Other {
            call: asked.call,
            code: code.description().to_owned(),
            message: message.to_owned(),
            passing: matches!(
                code,
                Code::Unavailable | Code::ResourceExhausted | Code::Aborted | Code::Cancelled
            ) || says(USERS_CHANGED),
        },
    }
}

/// etcd's own texts (`etcdserver: …`), the same from 3.4 to 3.7, whatever the code. If one contains another,
/// the longer one comes first.
fn by_text(message: &str) -> Option<Error> {
    let known = [
        ("unhealthy cluster", Error::UnhealthyCluster),
        ("not enough started members", Error::NotEnoughStarted),
        ("too many learner members", Error::TooManyLearners),
        ("in sync with leader", Error::NotInSync),
        ("can only promote a learner member", Error::NotALearner),
        ("member not found", Error::MemberNotFound),
        ("Peer URLs already exists", Error::PeerUrlExists),
        ("member ID already exist", Error::MemberIdExists),
        ("rpc not supported for learner", Error::LearnerCannotServe),
        ("etcdserver: no leader", Error::NoLeader),
        ("etcdserver: leader changed", Error::NoLeader),
        ("database space exceeded", Error::NoSpace),
        ("request is too large", Error::RequestTooLarge),
        // The server's gRPC layer rejects a much larger request before etcd sees it.
        ("received message larger than max", Error::RequestTooLarge),
        ("corrupt cluster", Error::Corrupt),
        ("bad leader transferee", Error::BadTransferee),
        ("etcdserver: not leader", Error::NotLeader),
        ("authentication is not enabled", Error::AuthDisabled),
        ("authentication failed", Error::AuthFailed),
        ("lease already exists", Error::LeaseExists),
        ("requested lease not found", Error::LeaseNotFound),
        ("user name is empty", Error::Denied),
        ("invalid auth token", Error::Denied),
        ("etcdserver: permission denied", Error::Denied),
        ("revision has been compacted", Error::Compacted),
        ("is a future revision", Error::FutureRevision),
    ];
    known.into_iter().find(|(text, _)| message.contains(text)).map(|(_, error)| error)
}

/// A rejected server certificate is reported by this side's TLS. A rejected client certificate is reported by
/// an alert, which with TLS 1.3 comes so late that the connection simply closes during the first request.
fn tls_refusal(message: &str, causes: &[String], asked: Asked<'_>) -> Option<Error> {
    let signs =
        ["invalid peer certificate", "received fatal alert", "received corrupt message", "certificate"];
    let told = causes.iter().rev().find(|cause| signs.iter().any(|sign| cause.contains(sign)));
    let is_canceled = message.contains("operation was canceled");
    let closed = causes.iter().find(|cause| is_canceled && cause.contains("connection closed"));
    let late = closed.map(|cause| format!("{cause}; the server may not accept the client certificate"));
    let cause = told.cloned().or(late)?;
    Some(Error::TlsRefused(asked.endpoint.to_owned(), cause))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ASKED: Asked<'_> =
        Asked { call: "put", endpoint: "https://10.0.0.1:2379", waited: Duration::from_millis(3000) };

    fn name(error: &Error) -> String {
        let debug = format!("{error:?}");
        debug.split([' ', '(', '{']).next().unwrap_or_default().to_owned()
    }

    /// Seen with 3.4.23, 3.5.16, 3.5.30 and 3.6.14, with the codes that came with them.
    #[test]
    fn every_server_error_has_its_variant() {
        let cases = [
            (Code::Unavailable, "etcdserver: unhealthy cluster", "UnhealthyCluster"),
            (
                Code::Unknown,
                "etcdserver: re-configuration failed due to not enough started members",
                "NotEnoughStarted",
            ),
            (Code::FailedPrecondition, "etcdserver: too many learner members in cluster", "TooManyLearners"),
            (
                Code::FailedPrecondition,
                "etcdserver: can only promote a learner member which is in sync with leader",
                "NotInSync",
            ),
            (Code::FailedPrecondition, "etcdserver: can only promote a learner member", "NotALearner"),
            (Code::NotFound, "etcdserver: member not found", "MemberNotFound"),
            (Code::FailedPrecondition, "etcdserver: Peer URLs already exists", "PeerUrlExists"),
            (Code::FailedPrecondition, "etcdserver: member ID already exist", "MemberIdExists"),
            (Code::Unavailable, "etcdserver: rpc not supported for learner", "LearnerCannotServe"),
            (Code::FailedPrecondition, "etcdserver: rpc not supported for learner", "LearnerCannotServe"),
            (Code::Unavailable, "etcdserver: no leader", "NoLeader"),
            (Code::Unavailable, "etcdserver: leader changed", "NoLeader"),
            (Code::Unavailable, "etcdserver: request timed out", "TimedOut"),
            (
                Code::Unavailable,
                "etcdserver: request timed out, possibly due to previous leader failure",
                "TimedOut",
            ),
            (Code::DeadlineExceeded, "context deadline exceeded", "TimedOut"),
            (Code::Unknown, "context deadline exceeded", "TimedOut"),
            (Code::ResourceExhausted, "etcdserver: mvcc: database space exceeded", "NoSpace"),
            (Code::DataLoss, "etcdserver: corrupt cluster", "Corrupt"),
            (Code::FailedPrecondition, "etcdserver: not leader", "NotLeader"),
            (Code::FailedPrecondition, "etcdserver: bad leader transferee", "BadTransferee"),
            (Code::InvalidArgument, "etcdserver: user name is empty", "Denied"),
            (Code::Unauthenticated, "etcdserver: invalid auth token", "Denied"),
            (Code::PermissionDenied, "etcdserver: permission denied", "Denied"),
            (Code::Unknown, "etcdserver: permission denied", "Denied"),
            (Code::OutOfRange, "etcdserver: mvcc: required revision has been compacted", "Compacted"),
            (Code::OutOfRange, "etcdserver: mvcc: required revision is a future revision", "FutureRevision"),
            (
                Code::Unknown,
                "protocol error: missing grpc-status trailer, stream was terminated",
                "Unreachable",
            ),
            (Code::Internal, "h2 protocol error: http2 error", "Unreachable"),
            (Code::InvalidArgument, "etcdserver: request is too large", "RequestTooLarge"),
            (Code::ResourceExhausted, "grpc: received message larger than max (9 vs. 8)", "RequestTooLarge"),
            (Code::InvalidArgument, "etcdserver: key is not provided", "Other"),
        ];
        for (code, text, expected) in cases {
            assert_eq!(name(&classify(code, text, &[], ASKED)), expected, "{code:?} {text}");
        }
    }

    #[test]
    fn transport_errors_are_distinguished() {
        let cases: [(Code, &str, &[&str], &str); 4] = [
            (
                Code::Unavailable,
                "tcp connect error",
                &["transport error", "tcp connect error", "Connection refused (os error 111)"],
                "Unreachable",
            ),
            (
                Code::Unavailable,
                "invalid peer certificate: UnknownIssuer",
                &["transport error", "invalid peer certificate: UnknownIssuer"],
                "TlsRefused",
            ),
            (
                Code::Cancelled,
                "operation was canceled",
                &["transport error", "operation was canceled", "connection closed"],
                "TlsRefused",
            ),
            (
                Code::Unknown,
                "transport error",
                &["transport error", "received fatal alert: BadCertificate"],
                "TlsRefused",
            ),
        ];
        for (code, text, causes, expected) in cases {
            let causes: Vec<String> = causes.iter().map(|&cause| cause.to_owned()).collect();
            assert_eq!(name(&classify(code, text, &causes, ASKED)), expected, "{code:?} {text}");
        }
    }

    #[test]
    fn only_temporary_errors_are_retried() {
        let retryable = |code, text| classify(code, text, &[], ASKED).is_retryable();
        assert!(retryable(Code::Unavailable, "etcdserver: unhealthy cluster"));
        assert!(retryable(Code::Unavailable, "etcdserver: server stopped"));
        assert!(retryable(Code::ResourceExhausted, "etcdserver: too many requests"));
        assert!(!retryable(Code::ResourceExhausted, "etcdserver: mvcc: database space exceeded"));
        assert!(!retryable(Code::InvalidArgument, "etcdserver: request is too large"));
        assert!(!retryable(Code::NotFound, "etcdserver: member not found"));
    }

    #[test]
    fn messages_are_for_the_operator() {
        let text = classify(Code::DeadlineExceeded, "", &[], ASKED).to_string();
        assert_eq!(text, "cannot get a response to put within 3000 ms");
        let error = Error::NobodyServes(vec!["a: x".to_owned(), "b: y".to_owned()]);
        assert_eq!(error.to_string(), "cannot reach a working member: a: x; b: y");
    }
}
