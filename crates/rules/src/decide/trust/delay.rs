//! The time that clients get to load other files, `ca_change_delay`. Many read them only when they start, and nothing
//! reports when they have been restarted.
//!
//! Invariant: clients get this time before a CA rotation can lock them out.

use crate::world::World;

/// A hook waits for this many seconds itself; anything longer is left to a later one.
pub(crate) const WAITED_S: u64 = 12;
/// What clients load before the members drop an old CA, for the status.
pub(crate) const NEW_CERTIFICATES: &str = "their new certificates";

/// A delay, given by the time at which it began (Unix time, in seconds).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Delay {
    pub since_s: u64,
}

impl Delay {
    /// The delay that an earlier hook has recorded. A time in the future comes from a clock that has been corrected
    /// since, and does not count.
    pub fn recorded(w: &World, since_s: Option<u64>) -> Option<Delay> {
        since_s.filter(|since_s| *since_s <= w.now_s).map(|since_s| Delay { since_s })
    }

    /// A delay that begins with this hook.
    pub fn from_now(w: &World) -> Delay {
        Delay { since_s: w.now_s }
    }

    /// Whether the operator gives clients no time at all.
    pub fn is_waived(w: &World) -> bool {
        w.options.as_ref().is_ok_and(|options| options.ca_change_delay_s == 0)
    }

    /// When the delay ends (Unix time, in seconds). While the options are invalid its length is unknown, so it does not
    /// end.
    pub fn ends_s(self, w: &World) -> u64 {
        self.since_s.saturating_add(w.options.as_ref().map_or(u64::MAX, |options| options.ca_change_delay_s))
    }

    pub fn is_over(self, w: &World) -> bool {
        w.now_s >= self.ends_s(w)
    }
}
