//! What a Juju secret holds.

use std::fmt;

use super::Reading;
use crate::juju::Databag;

/// Its content, which no log may show, or why it cannot be read.
#[derive(Clone)]
pub struct SecretContent(pub Reading<Databag>);

impl fmt::Debug for SecretContent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SecretContent({})", self.0.why_unknown().unwrap_or("…"))
    }
}
