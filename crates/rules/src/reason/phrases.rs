//! What several reasons say in the same words.

/// What to do if the machines do not come back.
pub(super) const IF_LOST: &str =
    "if machines are lost for good, run the action recover-quorum on the best survivor";

/// What an operator has to do about a named cause.
pub const AGAIN: &str = "fix the cause and the next hook will retry";

/// The number of voters: `3 known peers`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
#[display("{_0} known {}", if *_0 == 1 { "peer" } else { "peers" })]
pub struct KnownPeers(pub usize);
