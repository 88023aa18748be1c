//! What long work is doing, for whoever waits for it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The latest message of a piece of long work. All clones share that message, also across threads.
#[derive(Debug, Default, Clone, derive_more::Display)]
#[display("{}", self.said().text)]
pub struct Progress(Arc<Mutex<Said>>);

#[derive(Debug, Default)]
struct Said {
    text: String,
    /// The phase that was last measured, and when it began.
    phase: Option<(&'static str, Instant)>,
}

impl Progress {
    fn said(&self) -> MutexGuard<'_, Said> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn say(&self, text: impl Into<String>) {
        self.said().text = text.into();
    }

    /// Says `uploading: 20 of 300 MiB, about 14 s left`.
    pub fn bytes(&self, phase: &'static str, done: u64, total: u64) {
        self.count(phase, done >> 20, total >> 20, "MiB");
    }

    /// Says how far a phase has come, in any unit.
    pub fn count(&self, phase: &'static str, done: u64, total: u64, unit: &str) {
        let mut said = self.said();
        let since = said.phase.filter(|(last, _)| *last == phase).map_or_else(Instant::now, |it| it.1);
        let text = format!("{phase}: {done} of {total} {unit}{}", left(since.elapsed(), done, total));
        *said = Said { text, phase: Some((phase, since)) };
    }
}

/// The text about the remaining time; empty until the pace is known.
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
