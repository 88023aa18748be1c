//! Waits for this unit's server after it has been started.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use etcd_charm_ports::host::{self, Active};

use crate::observe;

const PAUSE: Duration = Duration::from_millis(200);
/// After more failed starts than this, waiting does not help, and clients are waiting too.
const RESTARTS_MAX: u32 = 4;

/// The server keeps exiting; these are its own last words.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct KeepsExiting(String);

/// Repeats the question until it is answered, for `patience` plus the time of an election. The error is
/// [`KeepsExiting`], or else the last attempt's.
pub async fn first_answer<T>(patience: Duration, ask: impl AsyncFn() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + patience + observe::time_to_elect();
    loop {
        tokio::time::sleep(PAUSE).await;
        let answer = ask().await;
        if answer.is_err() {
            let state = host::etcd_service().state().await?;
            ensure!(
                state.restarts <= RESTARTS_MAX && state.active != Active::Failed,
                KeepsExiting(observe::log_excerpt().await)
            );
        }
        if answer.is_ok() || Instant::now() > deadline {
            return answer;
        }
    }
}
