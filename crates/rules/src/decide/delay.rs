//! The time that clients get to load other files, `ca_change_delay`. Many read them only when they start, and nothing
//! reports when they have been restarted.

use crate::world::World;

/// When a delay has begun (Unix time, in seconds).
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

    /// One that begins with this hook.
    pub fn from_now(w: &World) -> Delay {
        Delay { since_s: w.now_s }
    }

    /// When it ends. While the options are invalid, it is unknown how much time clients get.
    pub fn ends_s(self, w: &World) -> u64 {
        self.since_s.saturating_add(w.options.as_ref().map_or(u64::MAX, |options| options.ca_change_delay_s))
    }

    pub fn is_over(self, w: &World) -> bool {
        w.now_s >= self.ends_s(w)
    }
}
