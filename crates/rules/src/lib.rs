//! The rules: what hooks decide, and the plans of several actions, as functions of plain data. ARCHITECTURE.md names the
//! decisions that are made elsewhere.
//!
//! A [`world::World`] has everything that a run has observed, with the operator's [`options`] and the data of its
//! [`relations`]. From that alone [`decide::next`] returns a [`step::Step`], a wait, or the [`reason::Reason`] for the
//! final status. Read its runbook first, then the rule that you are interested in.
//!
//! This crate's `clippy.toml` forbids I/O and the clock. The one exception is [`state`], whose records read and write
//! their own files; no rule may call those methods.
//!
//! `waking` decides when a unit runs between hooks. `rig` is the test rig, with the checker that sees every decision.
#![cfg_attr(
    any(test, feature = "testing"),
    allow(
        dead_code,
        missing_docs,
        missing_debug_implementations,
        unused_imports,
        clippy::disallowed_methods,
        clippy::disallowed_types,
        clippy::expect_used,
        clippy::panic,
        clippy::unwrap_used,
        reason = "make lint also checks the crate without its tests and their helpers"
    )
)]

pub mod decide;
pub mod event;
pub mod hook_loop;
pub mod issuing;
pub mod options;
pub mod reason;
pub mod relations;
pub mod remedy;
#[cfg(any(test, feature = "testing"))]
pub mod rig;
pub mod state;
pub mod step;
pub mod waking;
pub mod world;
