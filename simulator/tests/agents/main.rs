//! Agents, hook tools and faults on real light machines, driven by the command line. Needs root.
//!
//! The charm `recorder` records every hook. To make a hook do more, a test puts a script on the machine.

#![allow(clippy::unwrap_used, reason = "a helper that panics has failed its test")]

mod destroying;
mod faults;
mod local_exec;
mod order;
mod storage;
mod support;
mod tools;
