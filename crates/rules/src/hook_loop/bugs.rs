//! Bugs that the property tests inject into the loop, to prove that they exercise it.

use super::HookLoop;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LoopBug {
    ResetsTimeouts,
    ForgetsFailures,
}

impl LoopBug {
    /// Applies the bug before an observation.
    pub fn corrupt(self, hook: &mut HookLoop) {
        match self {
            LoopBug::ResetsTimeouts => {
                hook.wait = None;
                hook.last_sleep = None;
            }
            LoopBug::ForgetsFailures => hook.attempts.failed.clear(),
        }
    }
}
