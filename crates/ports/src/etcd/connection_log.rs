//! Failed connections in etcd's log. Anybody who can reach a port can put text there, so a rejected client is reported
//! only by its parsed address and one of a few fixed causes.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use serde::Deserialize;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// The messages of etcd 3.4, and of later versions.
const REJECTED: [&str; 2] = ["rejected connection", "rejected connection on client endpoint"];
/// Parts of Go's errors, each with its cause; the first match counts. Connections that offer no TLS or no certificate
/// are left out, because port scans and health probes look the same.
const CAUSES: [(&str, &str); 12] = [
    ("tls: client offered only unsupported versions", NO_COMMON_VERSION),
    ("remote error: tls: protocol version not supported", NO_COMMON_VERSION),
    ("tls: no cipher suite supported by both client and server", NO_COMMON_CIPHER),
    ("remote error: tls: bad certificate", DISTRUSTS_SERVER),
    ("remote error: tls: unknown certificate", DISTRUSTS_SERVER),
    ("remote error: tls: expired certificate", DISTRUSTS_SERVER),
    // With TLS 1.3, OpenSSL sends its alert unencrypted, and Go fails to decrypt it.
    ("local error: tls: bad record MAC", DISTRUSTS_SERVER),
    ("x509: certificate signed by unknown authority", "its certificate is from an unknown authority"),
    ("x509: certificate has expired or is not yet valid", "its certificate has expired or is not valid yet"),
    ("x509: certificate specifies an incompatible key usage", "its certificate is not a client certificate"),
    ("x509: ", "its certificate is invalid"),
    ("transport: certificate serial ", "its certificate is revoked"),
];
const DISTRUSTS_SERVER: &str = "it does not accept the server's certificate";
const NO_COMMON_VERSION: &str = "it supports none of the server's TLS versions";
const NO_COMMON_CIPHER: &str = "it supports none of the server's cipher suites";
/// Maximum length of a quoted error, in characters.
const ERROR_CHARS_MAX: usize = 160;

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Entry {
    ts: String,
    msg: String,
    error: String,
    remote_addr: Option<SocketAddr>,
    remote_peer_id: Option<String>,
}

impl Entry {
    /// Unix time, in seconds. etcd writes a time zone's offset without a colon.
    fn time_s(&self) -> Option<u64> {
        let (start, minutes) = self.ts.split_at_checked(self.ts.len().checked_sub(2)?)?;
        let parse = |text: &str| OffsetDateTime::parse(text, &Rfc3339).ok();
        let time = parse(&self.ts).or_else(|| parse(&format!("{start}:{minutes}")))?;
        time.unix_timestamp().try_into().ok()
    }
}

/// The connections from one address that failed for one cause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RejectedClient {
    /// The client's address.
    pub address: IpAddr,
    /// Why its connections failed.
    pub cause: &'static str,
    /// How many failed.
    pub count: usize,
    /// When the last one failed (Unix time, in seconds).
    pub last_s: u64,
}

impl RejectedClient {
    /// Whether the handshake failed over the TLS version or the cipher suite, so that other credentials would not help.
    pub fn lacks_protocol(&self) -> bool {
        [NO_COMMON_VERSION, NO_COMMON_CIPHER].contains(&self.cause)
    }
}

fn errors_since(journal: &str, since_s: u64) -> impl DoubleEndedIterator<Item = Entry> {
    let entries = journal.lines().filter_map(|line| serde_json::from_str::<Entry>(line).ok());
    entries.filter(move |entry| entry.time_s() >= Some(since_s))
}

/// The clients whose TLS handshakes have failed since this time, the most frequent first.
pub fn rejected_clients(journal: &str, since_s: u64) -> Vec<RejectedClient> {
    let mut clients = BTreeMap::new();
    for entry in errors_since(journal, since_s).filter(|entry| REJECTED.contains(&entry.msg.as_str())) {
        let Some(&(_, cause)) = CAUSES.iter().find(|(part, _)| entry.error.contains(part)) else { continue };
        let (Some(remote), Some(last_s)) = (entry.remote_addr, entry.time_s()) else { continue };
        let address = remote.ip().to_canonical();
        let client =
            clients.entry((address, cause)).or_insert(RejectedClient { address, cause, count: 0, last_s });
        client.count += 1;
        client.last_s = last_s;
    }
    let mut all = Vec::from_iter(clients.into_values());
    all.sort_by_key(|client| std::cmp::Reverse(client.count));
    all
}

/// The last error since this time on a connection to a known member.
pub fn last_peer_error(journal: &str, since_s: u64) -> Option<String> {
    let entry = errors_since(journal, since_s).rfind(|entry| entry.remote_peer_id.is_some())?;
    Some(entry.error.chars().filter(|c| !c.is_control()).take(ERROR_CHARS_MAX).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2027-01-01T12:00:00Z.
    const NOON_S: u64 = 1_798_804_800;
    const UNKNOWN: &str = "tls: failed to verify certificate: x509: certificate signed by unknown authority";

    fn line(time: &str, address: &str, error: &str) -> String {
        let entry = serde_json::json!({"ts": format!("2027-01-01T{time}"), "msg": REJECTED[1], "remote-addr": address, "error": error});
        format!("{entry}\n")
    }

    #[test]
    fn recent_rejections_are_counted_without_their_text() {
        let journal = [
            line("12:30:00.000+0100", "10.0.0.7:1", UNKNOWN),
            line("12:00:01.000Z", "10.0.0.7:2", UNKNOWN),
            line("07:00:02.000-0500", "10.0.0.7:3", &format!("{UNKNOWN} (\"run rm -r /\")")),
            line("12:00:03.000Z", "run rm -r /", UNKNOWN),
        ];
        let cause = "its certificate is from an unknown authority";
        let expected = RejectedClient { address: [10, 0, 0, 7].into(), cause, count: 2, last_s: NOON_S + 2 };
        assert_eq!(rejected_clients(&journal.concat(), NOON_S), [expected]);
    }

    #[test]
    fn probes_and_scans_are_not_reported() {
        for error in [
            "EOF",
            "tls: first record does not look like a TLS handshake",
            "tls: client didn't provide a certificate",
        ] {
            let journal = line("12:00:01Z", "10.0.0.7:2", error);
            assert_eq!(rejected_clients(&journal, NOON_S), []);
            assert_eq!(last_peer_error(&journal, NOON_S), None);
        }
    }

    #[test]
    fn an_openssl_client_that_distrusts_the_server_is_reported() {
        let journal = line("12:00:01Z", "10.0.0.7:2", "local error: tls: bad record MAC");
        assert_eq!(rejected_clients(&journal, NOON_S)[0].cause, DISTRUSTS_SERVER);
    }

    #[test]
    fn a_client_without_a_common_tls_version_or_cipher_suite_is_reported() {
        let reported = |error| rejected_clients(&line("12:00:01Z", "10.0.0.7:2", error), NOON_S).remove(0);
        for (error, cause) in [
            ("tls: client offered only unsupported versions: [303 302 301]", NO_COMMON_VERSION),
            ("tls: no cipher suite supported by both client and server", NO_COMMON_CIPHER),
        ] {
            assert_eq!(reported(error).cause, cause);
            assert!(reported(error).lacks_protocol(), "{error}");
        }
        assert!(!reported(UNKNOWN).lacks_protocol());
    }
}
