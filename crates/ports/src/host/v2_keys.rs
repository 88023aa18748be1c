//! etcd's old v2 store, queried with the installed etcdctl, since etcd's client library does not support its
//! API.

use super::etcd_programs;
use crate::process::{ProcessError, Run};

/// How many keys the store shows at `endpoint` (`https://127.0.0.1:2379`). Reading them writes nothing to
/// etcd's log. The credentials are the files in `directory`.
pub async fn v2_keys(endpoint: &str, directory: &str) -> Result<usize, ProcessError> {
    let file = |name: &str| format!("{directory}/{name}");
    let listed = Run::new(etcd_programs().join("etcdctl"))
        .env("ETCDCTL_API", "2")
        .args(["--no-sync", "--endpoints", endpoint])
        .args(["--ca-file", &file("ca.crt"), "--cert-file", &file("client.crt")])
        .args(["--key-file", &file("client.key")])
        .args(["ls", "--recursive", "-p", "/"])
        .output()
        .await?;
    Ok(listed.text().lines().filter(|line| !line.is_empty() && !line.ends_with('/')).count())
}
