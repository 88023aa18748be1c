//! The format of a store: the [`names`] of its objects, what a [`segment`] of the change log contains, and how objects
//! are compressed and encrypted ([`codec`]).

pub mod codec;
pub mod names;
pub mod segment;
