//! How a step can go wrong: try again soon, or tell the operator.

/// Why a step was not done.
#[derive(Debug, thiserror::Error)]
pub enum StepError {
    /// etcd, snapd or another unit was not ready; the same step may work in a moment.
    #[error("{0}")]
    Retry(String),
    /// It failed; the message is for the operator.
    #[error("{0}")]
    Failed(String),
}

impl From<anyhow::Error> for StepError {
    fn from(error: anyhow::Error) -> StepError {
        StepError::Failed(format!("{error:#}"))
    }
}

impl From<etcd_charm_ports::etcd::Error> for StepError {
    fn from(error: etcd_charm_ports::etcd::Error) -> StepError {
        let kind = if error.is_retryable() { StepError::Retry } else { StepError::Failed };
        kind(error.to_string())
    }
}
