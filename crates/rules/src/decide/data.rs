//! Where the data is, and whose it is. `storage` also decides which devices are formatted, and `inherited` covers the
//! takeover from the Python charm.

pub(crate) mod deleted;
pub(crate) mod inherited;
pub(crate) mod kept;
pub mod ownership;
pub(crate) mod storage;
