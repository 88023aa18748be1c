//! The only place that reads the clock. Durations are measured where they occur.

use rustix::time::{ClockId, clock_gettime};
use time::OffsetDateTime;

/// Date and time.
#[expect(clippy::disallowed_methods, reason = "the only place that reads the clock")]
pub fn now() -> OffsetDateTime {
    OffsetDateTime::now_utc()
}

/// Seconds since the Unix epoch; 0 if the machine's clock is set before it.
pub fn now_s() -> u64 {
    u64::try_from(now().unix_timestamp()).unwrap_or_default()
}

/// The same in milliseconds.
pub fn now_ms() -> u64 {
    u64::try_from(now().unix_timestamp_nanos() / 1_000_000).unwrap_or_default()
}

/// Milliseconds since the machine has booted, including any time for which it was suspended.
pub fn since_boot_ms() -> u64 {
    microseconds(ClockId::Boottime) / 1000
}

/// The monotonic clock, which systemd uses for its timestamps; in µs.
pub fn monotonic_us() -> u64 {
    microseconds(ClockId::Monotonic)
}

fn microseconds(clock: ClockId) -> u64 {
    let now = clock_gettime(clock);
    let (seconds, rest) = (u64::try_from(now.tv_sec), u64::try_from(now.tv_nsec / 1000));
    seconds.unwrap_or_default().saturating_mul(1_000_000).saturating_add(rest.unwrap_or_default())
}

/// When this machine booted, as Unix time in seconds. A container has its host's uptime, so this is the start of the
/// first process.
pub fn booted_s() -> Option<u64> {
    // Linux reports times to programs in hundredths of a second on all supported architectures.
    const TICK_MS: u64 = 10;
    /// The index of `starttime` among the fields that follow the program's name.
    const START_TIME: usize = 19;
    let stat = std::fs::read_to_string("/proc/1/stat").ok()?;
    let (_, fields) = stat.rsplit_once(')')?;
    let ticks: u64 = fields.split_whitespace().nth(START_TIME)?.parse().ok()?;
    let age_ms = since_boot_ms().checked_sub(ticks * TICK_MS)?;
    Some(now_ms().checked_sub(age_ms)? / 1000)
}
