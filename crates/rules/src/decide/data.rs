//! Where the data is, and whose it is.

pub(crate) mod deleted;
pub(crate) mod inherited;
pub(crate) mod kept;
pub mod ownership;
pub(crate) mod storage;
