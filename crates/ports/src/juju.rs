//! Everything that speaks to Juju: the hook's environment and the hook tools, as types. It knows nothing
//! about etcd, and nothing else in the charm starts a hook tool or reads the environment.

mod context;
mod exec;
mod log;
mod memory;
mod names;
mod network;
mod parse;
pub mod proxies;
mod shown;
mod status;
mod tools;

pub use context::{Context, JujuVersion};
pub use exec::wake;
pub use log::{LogBuffer, StandardOutput, complain, to_stdout};
pub use memory::{Answers, Memory};
pub use names::{RelationId, UnitName, bare_secret_id};
pub use network::{Bound, Host, Network};
pub use proxies::Proxies;
pub use shown::line as one_line;
pub use status::{Status, StatusKind, StoredStatus};
#[cfg(any(test, feature = "testing"))]
pub use tools::fake::FakeTools;
pub use tools::{Changes, Databag, GoalState, ToolError, Tools};
