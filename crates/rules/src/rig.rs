//! The test rig of the rules: given and generated worlds, long sequences, and the checker that sees every
//! decision.

#[cfg(test)]
pub(crate) mod access;
#[cfg(test)]
mod campaign;
pub(crate) mod check;
#[cfg(test)]
mod properties;
#[cfg(test)]
mod revisions;
#[cfg(test)]
mod scenes;
#[cfg(test)]
mod sequences;
pub mod worlds;
#[cfg(test)]
mod years;
