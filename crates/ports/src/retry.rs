//! Retries with a time limit.

use std::time::{Duration, Instant};

/// Repeats an attempt until it succeeds. After this time, returns its error.
pub async fn insist<T, E>(limit: Duration, attempt: impl AsyncFn() -> Result<T, E>) -> Result<T, E> {
    let deadline = Instant::now() + limit;
    loop {
        match attempt().await {
            Err(_) if Instant::now() < deadline => tokio::time::sleep(Duration::from_millis(100)).await,
            outcome => return outcome,
        }
    }
}
