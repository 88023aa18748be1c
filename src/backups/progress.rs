//! What long work is doing, for whoever waits for it.

use std::cell::RefCell;

/// The last thing that the work has said.
#[derive(Debug, Default, derive_more::Display)]
#[display("{}", _0.borrow())]
pub(crate) struct Progress(RefCell<String>);

impl Progress {
    pub fn say(&self, text: impl Into<String>) {
        self.0.replace(text.into());
    }

    /// `uploading: 20 of 300 MiB`
    pub fn bytes(&self, what: &str, done: u64, total: u64) {
        self.say(format!("{what}: {} of {} MiB", done >> 20, total >> 20));
    }
}
