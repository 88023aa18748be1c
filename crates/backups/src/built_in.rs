//! What only the built-in store has: a limit on its size, and a lock that keeps its history while somebody reads it. The
//! service applies the limit in `coordinator::space`.

pub(crate) mod limit;
pub mod lock;
pub(crate) mod measure;
