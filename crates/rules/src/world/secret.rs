//! What a Juju secret holds.

use etcd_charm_ports::juju::Databag;

use super::Reading;

/// Its content, which no log may show, or why it cannot be read.
#[derive(Clone, derive_more::Debug)]
#[debug("SecretContent({})", _0.why_unknown().unwrap_or("…"))]
pub struct SecretContent(pub Reading<Databag>);
