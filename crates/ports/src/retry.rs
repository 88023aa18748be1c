//! Waiting with a time limit.

use std::time::{Duration, Instant};

/// Bytes per second that even a slow network and a slow disk manage together.
const SLOWEST: u64 = 1 << 20;

/// Asks a question after each pause until it has an answer. Returns `None` once the limit is over.
pub async fn poll<T, E>(
    limit: Duration,
    pause: Duration,
    mut ask: impl AsyncFnMut() -> Result<Option<T>, E>,
) -> Result<Option<T>, E> {
    let deadline = Instant::now() + limit;
    loop {
        match ask().await? {
            None if Instant::now() < deadline => tokio::time::sleep(pause).await,
            answer => return Ok(answer),
        }
    }
}

/// Repeats an attempt until it succeeds. Once the limit is over, the last attempt's error counts.
pub async fn insist<T, E>(limit: Duration, attempt: impl AsyncFn() -> Result<T, E>) -> Result<T, E> {
    let deadline = Instant::now() + limit;
    loop {
        match attempt().await {
            Err(_) if Instant::now() < deadline => tokio::time::sleep(Duration::from_millis(100)).await,
            outcome => return outcome,
        }
    }
}

/// The time limit for saving, copying or restoring this many bytes.
pub fn time_to_copy(bytes: u64) -> Duration {
    Duration::from_secs(120 + bytes / SLOWEST)
}
