//! What an entry of the log asks for.

use std::io::Result;

use crate::etcd::records::{self, Entry, decode};

/// The methods of requests to the old store.
const METHODS: [&str; 7] = ["GET", "PUT", "POST", "DELETE", "QGET", "SYNC", "HEAD"];

/// What a log entry requests, as far as it matters here.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Request {
    /// A request to the old store with which etcd publishes its members.
    Own,
    /// A request to the old store to set the cluster's version.
    OwnVersion(String),
    /// Any other request to the old store: its method and path.
    Other(String),
    /// A request to set the cluster's version, in the form used from 3.5 on.
    Version(String),
}

/// The request in an entry.
pub(super) fn of_entry(entry: Entry) -> Result<Option<Request>> {
    let Some(data) = entry.request.filter(|_| entry.kind == 0) else { return Ok(None) };
    let mut request: records::Request = decode(&data)?;
    if let Some(set) = request.version_set {
        return Ok(Some(Request::Version(text(set.first))));
    }
    let Some(second) = &request.method else { return Ok(None) };
    if !METHODS.iter().any(|method| method.as_bytes() == second) {
        request = decode(second)?;
    }
    let (method, path) = (text(request.method), text(request.path));
    Ok(Some(match (method.as_str(), path.as_str()) {
        ("PUT", "/0/version") => Request::OwnVersion(text(request.value)),
        ("PUT", path) if is_attributes(path) => Request::Own,
        _ => Request::Other(format!("{method} {path}")),
    }))
}

fn text(bytes: Option<Vec<u8>>) -> String {
    String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned()
}

fn is_attributes(path: &str) -> bool {
    let id = path.strip_prefix("/0/members/").and_then(|rest| rest.strip_suffix("/attributes"));
    id.is_some_and(|id| !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_hexdigit()))
}
