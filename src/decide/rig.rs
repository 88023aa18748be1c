//! The test rig of the rules: given and generated worlds, long sequences, and the checker that sees every
//! decision.

pub(crate) mod access;
pub(crate) mod check;
mod properties;
mod scenes;
mod sequences;
pub(crate) mod worlds;
