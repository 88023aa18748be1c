//! Times in milliseconds since 1970, as names in a store and as text for operators.

use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// `2026-12-26T05:00:00.123Z`
pub fn text(at_ms: u64) -> String {
    let at = OffsetDateTime::from_unix_timestamp_nanos(i128::from(at_ms) * 1_000_000);
    let at = at.unwrap_or(OffsetDateTime::UNIX_EPOCH);
    format!("{}T{:02}:{:02}:{:02}.{:03}Z", at.date(), at.hour(), at.minute(), at.second(), at.millisecond())
}

/// `20261226T050000.123Z`, which every file system accepts in a name.
pub fn stamp(at_ms: u64) -> String {
    text(at_ms).replace(['-', ':'], "")
}

/// The reverse of [`stamp`].
pub fn of_stamp(stamp: &str) -> Option<u64> {
    let parts = [0..4, 4..6, 6..11, 11..13, 13..stamp.len()].map(|range| stamp.get(range));
    let [Some(year), Some(month), Some(day_and_hour), Some(minute), Some(rest)] = parts else { return None };
    let at =
        OffsetDateTime::parse(&format!("{year}-{month}-{day_and_hour}:{minute}:{rest}"), &Rfc3339).ok()?;
    u64::try_from(at.unix_timestamp_nanos() / 1_000_000).ok()
}

/// `40 s`, `12 min`, `7 h`, `9 days`
pub fn lasting(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        7200..172_800 => format!("{} h", seconds / 3600),
        _ => format!("{} days", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stamp_is_read_back() {
        let at_ms = 1_798_261_200_000;
        assert_eq!(stamp(at_ms + 7), "20261226T050000.007Z");
        assert_eq!(of_stamp("20261226T050000.007Z"), Some(at_ms + 7));
        assert_eq!(of_stamp("2026ä"), None);
    }
}
