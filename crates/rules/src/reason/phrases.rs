//! What several reasons say in the same words.

/// What an operator has to do about a named cause.
pub const AGAIN: &str = "fix the cause and the next hook will retry";

/// How to leave an attached snap, which no unit can do by itself.
pub const BACK_TO_STORE: &str =
    "to return to the snap store, attach an empty file and replace the units one at a time";

/// The number of voters: `3 known peers`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
#[display("{_0} known {}", if *_0 == 1 { "peer" } else { "peers" })]
pub struct KnownPeers(pub usize);
