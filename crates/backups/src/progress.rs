//! What long work is doing, for whoever waits for it.

use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant};

/// The last thing that the work has said.
#[derive(Debug, Default, derive_more::Display)]
#[display("{}", text.borrow())]
pub struct Progress {
    text: RefCell<String>,
    /// The phase that it has last measured, and when that began.
    phase: Cell<Option<(&'static str, Instant)>>,
}

impl Progress {
    pub fn say(&self, text: impl Into<String>) {
        self.text.replace(text.into());
    }

    /// `uploading: 20 of 300 MiB, about 14 s left`
    pub fn bytes(&self, phase: &'static str, done: u64, total: u64) {
        self.count(phase, done >> 20, total >> 20, "MiB");
    }

    /// The same in any unit.
    pub fn count(&self, phase: &'static str, done: u64, total: u64, unit: &str) {
        let since = self.phase.get().filter(|(last, _)| *last == phase).map_or_else(Instant::now, |it| it.1);
        self.phase.set(Some((phase, since)));
        self.say(format!("{phase}: {done} of {total} {unit}{}", left(since.elapsed(), done, total)));
    }
}

/// Nothing until the pace is known.
fn left(elapsed: Duration, done: u64, total: u64) -> String {
    match (elapsed.as_millis() * u128::from(total.saturating_sub(done))).checked_div(done.into()) {
        Some(left_ms) if elapsed.as_secs() > 0 => format!(", about {} s left", left_ms.div_ceil(1000)),
        _ => String::new(),
    }
}

#[test]
fn the_time_left_follows_from_the_pace_so_far() {
    let after = |seconds, done| left(Duration::from_secs(seconds), done, 300);
    assert_eq!([after(10, 100), after(10, 0), after(0, 100)], [", about 20 s left", "", ""]);
}
