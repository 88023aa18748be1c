//! How many models run at once. Some keep the processors busy while others wait a minute for a timeout, so no
//! fixed number suits them: another one starts whenever the processors have time for it.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use super::add_to_table;

/// Long enough for the model that started last to show in the load.
const SAMPLE: Duration = Duration::from_millis(400);
/// Another model starts if the processors were idle for this share of a sample.
const IDLE_PERCENT: u64 = 5;

static RUNNING: AtomicUsize = AtomicUsize::new(0);
/// Held by the model that starts next.
static QUEUE: Mutex<()> = Mutex::new(());

/// One model's time on the processors.
pub struct Turn(Instant);

impl Turn {
    /// However busy this computer is, one model runs per processor, so the wait ends when theirs do.
    pub fn wait() -> Turn {
        let _first = QUEUE.lock().unwrap();
        let processors = thread::available_parallelism().unwrap().get();
        while RUNNING.load(Ordering::Relaxed) >= processors.max(2) && idle_percent() < IDLE_PERCENT {}
        RUNNING.fetch_add(1, Ordering::Relaxed);
        Turn(Instant::now())
    }
}

impl Drop for Turn {
    /// Records the time for the figures that `scripts/test` prints.
    fn drop(&mut self) {
        RUNNING.fetch_sub(1, Ordering::Relaxed);
        if let Some(table) = std::env::var_os("TEST_TIMES") {
            let (seconds, test) = (self.0.elapsed().as_secs(), thread::current());
            add_to_table(table.as_ref(), &format!("{seconds} {}\n", test.name().unwrap_or_default()));
        }
    }
}

fn idle_percent() -> u64 {
    let before = ticks();
    thread::sleep(SAMPLE);
    let after = ticks();
    100 * after.0.saturating_sub(before.0) / after.1.saturating_sub(before.1).max(1)
}

/// Idle and total time of all processors since the boot. Source: proc_stat(5).
fn ticks() -> (u64, u64) {
    let stat = std::fs::read_to_string("/proc/stat").unwrap();
    let times: Vec<u64> = stat.split_whitespace().skip(1).take(8).map(|one| one.parse().unwrap()).collect();
    (times[3], times.iter().sum())
}
