//! Reports what fills this unit's database, for `checkup` and `maintain`.

use std::time::Duration;

use etcd_charm_ports::juju::Tools;
use etcd_charm_rules::world::Host;

use super::report::{Results, grouped};
use crate::observe::usage;

const PROGRESS: &str = "finding the key prefixes that use the most space";

/// The results in the group `usage`, which count earlier revisions too.
pub(super) async fn with_history(host: &Host, timeout: Duration, tools: &Tools) -> Results {
    tools.progress(PROGRESS).await;
    let lists = usage::with_history(host, timeout).await;
    grouped(
        "usage",
        [
            ("largest-prefixes", lists.largest_prefixes.join("\n")),
            ("most-revised-keys", lists.most_revised_keys.join("\n")),
        ],
    )
}

/// The largest prefixes of a database that has just been compacted.
pub(super) async fn live_prefixes(host: &Host, timeout: Duration, tools: &Tools) -> String {
    tools.progress(PROGRESS).await;
    usage::live_prefixes(host, timeout).await.join("\n")
}
