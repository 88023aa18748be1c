//! Where the data is, and whose it is.

pub(crate) mod inherited;
pub(crate) mod kept;
pub(crate) mod ownership;
pub(crate) mod storage;
