//! What a Juju secret holds, or why it cannot be read.

use etcd_charm_ports::juju::{Databag, ToolError};

/// Its content, which no log may show, or why it cannot be read.
#[derive(Clone, derive_more::Debug)]
#[debug("SecretContent({:?})", _0.as_ref().err())]
pub struct SecretContent(pub Result<Databag, SecretError>);

impl SecretContent {
    /// From the result of `secret-get`.
    pub fn of(answer: Result<Option<Databag>, ToolError>) -> SecretContent {
        SecretContent(match answer {
            Ok(Some(content)) => Ok(content),
            Ok(None) => Err(SecretError::NotFound),
            Err(error) if error.is_permission_denied() => Err(SecretError::NotGranted),
            Err(error) if error.is_not_valid() => Err(SecretError::InvalidId),
            Err(error) => Err(SecretError::Other(error.reason())),
        })
    }
}

/// Why a secret cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub enum SecretError {
    /// This application has no access to it.
    #[display("permission denied")]
    NotGranted,
    /// It was removed, or has never existed.
    #[display("there is no such secret")]
    NotFound,
    /// No secret can have this ID.
    #[display("the ID is not valid")]
    InvalidId,
    /// Any other failure, in Juju's words.
    Other(String),
}

impl SecretError {
    /// What to do about an operator's secret with a private key. Juju rejects `grant-secret` unless the secret exists.
    pub fn remedy(&self, id: &str, application: &str) -> String {
        match self {
            SecretError::NotGranted => format!("juju grant-secret {id} {application}"),
            SecretError::NotFound => {
                "use an ID from juju secrets, or add the key again with juju add-secret".to_owned()
            }
            SecretError::InvalidId => "use an ID from juju secrets".to_owned(),
            SecretError::Other(_) => "check Juju's controller and its secret backend".to_owned(),
        }
    }
}
