//! etcd's own verdict on this unit's member: no alarm, a raft leader, and a read through the quorum. It is asked
//! apart from the requests for metrics, since a sick member takes longer to answer than a collector waits.

use std::sync::Mutex;
use std::time::Duration;

use anyhow::Result;
use etcd_charm_ports::network;
use tokio::time::sleep;

/// The pause between two questions to etcd.
const EVERY: Duration = Duration::from_secs(5);

static LATEST: Mutex<Option<bool>> = Mutex::new(None);

/// Whether the member was healthy when etcd was last asked; `None` before the first verdict.
pub(super) fn latest() -> Option<bool> {
    *LATEST.lock().ok()?
}

/// Asks etcd at this URL for its health, for ever, and keeps the latest verdict. No answer counts as unhealthy.
pub(super) async fn follow(url: &str) -> Result<()> {
    loop {
        let response = network::http_get(url, "/health").await;
        let is_healthy = response.is_ok_and(|text| text.contains(r#""health":"true""#));
        if let Ok(mut latest) = LATEST.lock() {
            *latest = Some(is_healthy);
        }
        sleep(EVERY).await;
    }
}
