//! Waits for a server that has just been started on restored or recovered data.

use std::time::{Duration, Instant};

use anyhow::{Result, bail};

use crate::host;
use crate::observe;

const PAUSE: Duration = Duration::from_millis(200);
/// After more failed starts than this, waiting does not help, and clients are waiting too.
const RESTARTS_MAX: u32 = 3;

/// Repeats the question until it is answered. If the server keeps exiting, the error has its own words.
pub async fn first_answer<T>(patience: Duration, ask: impl AsyncFn() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + patience;
    loop {
        tokio::time::sleep(PAUSE).await;
        let answer = ask().await;
        if answer.is_err() && host::etcd_service().state().await?.restarts > RESTARTS_MAX {
            bail!(observe::log_excerpt().await);
        }
        if answer.is_ok() || Instant::now() > deadline {
            return answer;
        }
    }
}
