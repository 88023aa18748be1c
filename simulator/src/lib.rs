//! juju-sim, a small local Juju. The program's `main.rs` only selects, by its name and arguments, which of
//! these modules does the work. Only what it calls is public, and machines: they are also tested from
//! outside.

mod agent;
mod api;
mod charm;
pub mod cli;
mod controller;
mod digest;
mod duration;
mod files;
pub mod machine;
mod model;
pub mod standin;
mod status;
pub mod tools;
mod yaml;
