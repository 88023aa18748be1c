//! What the charm does with data: save it in snapshots ([`snapshot`]), restore it ([`restoring`]), make a survivor's
//! the only copy ([`recovering`]), and pack it for an operator ([`archive`]).

pub mod archive;
pub mod packer;
mod private;
pub mod recovering;
pub mod restoring;
pub mod snapshot;
