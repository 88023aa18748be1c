//! What keys and their values mean, which of them an operator has selected, and how they are shown.

pub mod counts;
pub(super) mod json;
pub(crate) mod kubernetes;
pub mod selection;
pub(super) mod summary;
