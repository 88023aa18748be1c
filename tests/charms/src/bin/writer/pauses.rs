//! Pauses between acknowledged writes, and how much of each is due to a busy machine rather than to etcd.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use serde::Serialize;

/// The probe sleeps this long, then syncs one byte to the disk.
const PROBE_SLEEP: Duration = Duration::from_millis(50);
/// What the probe takes beyond this is a stall of the machine.
const PROBE_NORMAL: Duration = Duration::from_millis(100);
/// One write in etcd has several moments like the probe's, so a stall may delay it this many times.
const STALLS_PER_WRITE: u128 = 3;

#[derive(Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Pause {
    /// The number of the write that ended it.
    at: u64,
    gap_ms: u128,
    stalled_ms: u128,
    unexplained_ms: u128,
}

pub struct Pauses {
    pub longest_ms: u128,
    /// The one that stalls explain least.
    pub worst: Pause,
    stalls: Arc<Mutex<Stalls>>,
    /// The last acknowledged write, and the stalls until then.
    last: (Instant, Duration),
}

struct Stalls {
    earlier: Duration,
    probe_begun: Instant,
}

impl Stalls {
    fn until_now(&self) -> Duration {
        self.earlier + self.probe_begun.elapsed().saturating_sub(PROBE_NORMAL)
    }
}

impl Pauses {
    /// Probes the machine with this file until the program ends.
    pub fn start(file: File) -> Pauses {
        let stalls = Arc::new(Mutex::new(Stalls { earlier: Duration::ZERO, probe_begun: Instant::now() }));
        let probed = Arc::clone(&stalls);
        thread::spawn(move || {
            loop {
                thread::sleep(PROBE_SLEEP);
                // Only the time matters. A probe that gave up would excuse every pause.
                let _ = file.write_at(b"x", 0).and_then(|_| file.sync_data());
                let mut stalls = probed.lock().unwrap_or_else(PoisonError::into_inner);
                *stalls = Stalls { earlier: stalls.until_now(), probe_begun: Instant::now() };
            }
        });
        Pauses { longest_ms: 0, worst: Pause::default(), stalls, last: (Instant::now(), Duration::ZERO) }
    }

    /// Records that the write with this number was acknowledged.
    pub fn end(&mut self, at: u64) {
        let stalled = self.stalls.lock().unwrap_or_else(PoisonError::into_inner).until_now();
        let (since, before) = std::mem::replace(&mut self.last, (Instant::now(), stalled));
        let (gap_ms, stalled_ms) = (since.elapsed().as_millis(), stalled.saturating_sub(before).as_millis());
        let unexplained_ms = gap_ms.saturating_sub(STALLS_PER_WRITE * stalled_ms);
        self.longest_ms = self.longest_ms.max(gap_ms);
        if unexplained_ms > self.worst.unexplained_ms {
            self.worst = Pause { at, gap_ms, stalled_ms, unexplained_ms };
        }
    }
}
