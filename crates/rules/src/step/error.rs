//! How a step can go wrong: try again soon, or tell the operator.

use etcd_charm_ports::host::SnapError;

use crate::reason::DownloadFault;
use crate::world::comparison::Divergence;
use crate::world::consistency::DATA_DIFFERS;

/// Why a step was not done.
#[derive(Debug, thiserror::Error)]
pub enum StepError {
    /// etcd, snapd or another unit was not ready; the same step may work in a moment.
    #[error("{0}")]
    Retry(String),
    /// It failed; the message is for the operator.
    #[error("{0}")]
    Failed(String),
    /// It failed because the snap store cannot be reached.
    #[error("{0}")]
    StoreUnreachable(String),
    /// It failed because a release cannot be downloaded.
    #[error("{0}")]
    NotDownloaded(String, DownloadFault),
    /// The comparison before a planned change has found a difference that prevents the change.
    #[error("{DATA_DIFFERS}")]
    Diverged(Divergence),
}

impl From<anyhow::Error> for StepError {
    fn from(error: anyhow::Error) -> StepError {
        let message = format!("{error:#}");
        if let Some(fault) = error.downcast_ref::<DownloadFault>() {
            return StepError::NotDownloaded(message, fault.clone());
        }
        match error.downcast_ref() {
            Some(SnapError::StoreUnreachable(_)) => StepError::StoreUnreachable(message),
            _ => StepError::Failed(message),
        }
    }
}

impl From<etcd_charm_ports::etcd::Error> for StepError {
    fn from(error: etcd_charm_ports::etcd::Error) -> StepError {
        let kind = if error.is_retryable() { StepError::Retry } else { StepError::Failed };
        kind(error.to_string())
    }
}

#[test]
fn an_unreachable_store_is_recognized_below_any_context() {
    let error = anyhow::Error::from(SnapError::StoreUnreachable("timeout".into())).context("cannot install");
    assert!(matches!(error.into(), StepError::StoreUnreachable(_)));
}
