//! Times and lengths of time, as text for operators and as parts of names. All are in UTC.

use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// The seconds of a day.
pub const DAY_S: u64 = 86_400;

/// The date, and the time of day with this sign between its parts.
fn date_and_time(at_s: u64, sign: char) -> Option<(time::Date, String)> {
    let at = OffsetDateTime::from_unix_timestamp(at_s.try_into().ok()?).ok()?;
    Some((at.date(), format!("{:02}{sign}{:02}{sign}{:02}", at.hour(), at.minute(), at.second())))
}

/// A time in milliseconds since 1970 as `2026-12-26T05:00:00.123Z`.
pub fn text(at_ms: u64) -> String {
    let shown =
        date_and_time(at_ms / 1000, ':').map(|(date, time)| format!("{date}T{time}.{:03}Z", at_ms % 1000));
    shown.unwrap_or_else(|| text(0))
}

/// A time in seconds since 1970 for scripts, as `2026-12-26T05:00:00Z`.
pub fn rfc_3339(at_s: u64) -> String {
    date_and_time(at_s, ':').map_or_else(|| rfc_3339(0), |(date, time)| format!("{date}T{time}Z"))
}

/// A time in seconds since 1970 until which somebody has to act, as `2026-12-26 05:00:00 UTC`.
pub fn deadline(at_s: u64) -> String {
    date_and_time(at_s, ':').map_or("further notice".to_owned(), |(date, time)| format!("{date} {time} UTC"))
}

/// A time in seconds since 1970, rounded down to the minute, as `2026-12-26 05:00 UTC`.
pub fn minute(at_s: u64) -> String {
    format!("{} {:02}:{:02} UTC", day(at_s), at_s % DAY_S / 3600, at_s % 3600 / 60)
}

/// The day of a time in seconds since 1970, in UTC, as `2026-12-26`.
pub fn day(at_s: u64) -> String {
    date_and_time(at_s, ':').map_or(time::Date::MAX, |(date, _)| date).to_string()
}

/// A time in seconds since 1970 as `2026-12-26-05.00.00`, as the Python charm named its archives.
pub fn in_file_name(at_s: u64) -> String {
    date_and_time(at_s, '.').map_or_else(|| in_file_name(0), |(date, time)| format!("{date}-{time}"))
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
        _ => format!("{} days", seconds / DAY_S),
    }
}

/// A length of time in the largest unit that divides it, as the count and the unit's name.
fn in_largest_unit(seconds: u64) -> (u64, &'static str) {
    let mut units = [(DAY_S, "day"), (3600, "hour"), (60, "minute")].into_iter();
    let (length, unit) = units.find(|(length, _)| seconds.is_multiple_of(*length)).unwrap_or((1, "second"));
    (seconds / length, unit)
}

/// A length of time without rounding, as `1 minute` or `36 hours`.
pub fn exact_in_words(seconds: u64) -> String {
    let (count, unit) = in_largest_unit(seconds);
    crate::plural::counted(count, unit, &format!("{unit}s"))
}

/// A length of time as an option takes it: `1m` or `36h`.
pub fn exact_as_option(seconds: u64) -> String {
    let (count, unit) = in_largest_unit(seconds);
    format!("{count}{}", &unit[..1])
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
