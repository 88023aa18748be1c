//! A moment as people type it, or copy it from a log: with its zone, or counted back from now. A time without a zone
//! could mean two things, and so could a zone's abbreviation other than UTC and GMT.

use time::format_description::{BorrowedFormatItem, parse_borrowed};
use time::{Date, Time, UtcOffset};

use super::calendar::WEEKDAYS;
use super::typed;

/// No date has its day and its month as numbers in front of the year, since countries disagree about their order.
const DATES: [&str; 5] = [
    "[year]-[month]-[day]",
    "[year]/[month]/[day]",
    "[year][month][day]",
    "[day padding:none] [month repr:short case_sensitive:false] [year]",
    "[month repr:short case_sensitive:false] [day padding:none] [year]",
];

/// The moment in milliseconds since 1970; `None` unless the text has exactly one meaning.
pub fn parse(text: &str, now_ms: u64) -> Option<u64> {
    let text = typed::bare(text);
    if let Some(span) = text.strip_suffix("ago") {
        return now_ms.checked_sub(typed::duration(span.trim())?.as_millis().try_into().ok()?);
    }
    if let Some(seconds) = text.strip_prefix('@') {
        return seconds.parse::<u64>().ok()?.checked_mul(1000);
    }
    let mut words = words(text);
    // Go writes the zone's abbreviation after its offset.
    if let [.., offset, name] = &words[..]
        && offset.starts_with(['+', '-'])
        && name.bytes().all(|byte| byte.is_ascii_alphabetic())
        && !["AM", "PM", "UTC", "GMT"].contains(&name.as_str())
    {
        words.pop();
    }
    let zones = take(&mut words, zone);
    let zone = *zones.first().filter(|first| zones.iter().all(|zone| zone == *first))?;
    let is_afternoon = take(&mut words, |word| ["AM", "PM"].contains(&word).then_some(word == "PM"));
    let weekdays =
        take(&mut words, |word| WEEKDAYS.iter().position(|day| day[..3].eq_ignore_ascii_case(word)));
    let time = match (&take(&mut words, clock)[..], &is_afternoon[..]) {
        ([time], []) => *time,
        ([time], [is_afternoon]) if (1..=12).contains(&time.hour()) => {
            time.replace_hour(time.hour() % 12 + if *is_afternoon { 12 } else { 0 }).ok()?
        }
        _ => return None,
    };
    let date = first_of(DATES, |form| Date::parse(&words.join(" "), form))?;
    weekdays.iter().all(|day| *day == usize::from(date.weekday().number_days_from_monday())).then_some(())?;
    u64::try_from(date.with_time(time).assume_offset(zone).unix_timestamp_nanos() / 1_000_000).ok()
}

/// In upper case, with the date, the time of day and the zone apart, and with colons in the time of day.
fn words(text: &str) -> Vec<String> {
    let mut words = Vec::new();
    for word in text.to_ascii_uppercase().split_whitespace().map(|word| word.trim_end_matches(',')) {
        let is_digit = |c: char| c.is_ascii_digit();
        let joined = word
            .split_once('T')
            .filter(|(date, time)| date.ends_with(is_digit) && time.starts_with(is_digit));
        let time = match joined {
            Some((date, time)) => {
                words.push(date.to_owned());
                time
            }
            None if word.starts_with(is_digit) && word.contains(':') => word,
            None => {
                words.push(word.to_owned());
                continue;
            }
        };
        let (time, zone) =
            time.split_at(time.find(|c| !is_digit(c) && !":.,".contains(c)).unwrap_or(time.len()));
        let is_compact = !time.contains(':') && time.len() >= 6;
        words.push(if is_compact {
            format!("{}:{}:{}", &time[..2], &time[2..4], &time[4..])
        } else {
            time.to_owned()
        });
        words.extend((!zone.is_empty()).then(|| zone.to_owned()));
    }
    words
}

/// Removes the words that `read` understands, and returns their values.
fn take<T>(words: &mut Vec<String>, read: impl Fn(&str) -> Option<T>) -> Vec<T> {
    let mut values = Vec::new();
    words.retain(|word| read(word).map(|value| values.push(value)).is_none());
    values
}

/// `Z`, `UTC`, `GMT`, `+01`, `+0100` or `-03:30`.
fn zone(word: &str) -> Option<UtcOffset> {
    if ["Z", "UTC", "GMT"].contains(&word) {
        return Some(UtcOffset::UTC);
    }
    let form = |rest| format!("[offset_hour sign:mandatory]{rest}");
    first_of(["", "[offset_minute]", ":[offset_minute]"].map(form), |form| UtcOffset::parse(word, form))
}

/// `5:00`, `05:00:00` or `05:00:00.123456`.
fn clock(word: &str) -> Option<Time> {
    let form = |rest| format!("[hour padding:none]:[minute]{rest}");
    first_of(["", ":[second]", ":[second].[subsecond]"].map(form), |form| {
        Time::parse(&word.replace(',', "."), form)
    })
}

/// What `parse` reads in the first of these forms that fits. They are in the notation of the crate `time`.
fn first_of<T, E>(
    forms: impl IntoIterator<Item = impl AsRef<str>>,
    parse: impl Fn(&[BorrowedFormatItem<'_>]) -> Result<T, E>,
) -> Option<T> {
    forms.into_iter().find_map(|form| parse(&parse_borrowed::<2>(form.as_ref()).ok()?).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Saturday, 26 December 2026, 05:00 UTC.
    const AT_MS: u64 = 1_798_261_200_000;
    const NOW_MS: u64 = AT_MS + 90 * 60_000;

    #[test]
    fn a_moment_is_read_as_programs_print_it() {
        for typed in [
            "2026-12-26T05:00:00Z",
            "2026-12-26t05:00z",
            "2026-12-26 06:00:00+01:00",
            "2026-12-26T06:00:00.000+0100",
            "2026-12-26 05:00:00.000000+00",
            "2026-12-26T05:00:00,000000000+00:00",
            "2026-12-26 01:30 -03:30",
            "2026-12-26 04:30 -0030",
            "2026-12-26 05:00:00 +0000 UTC",
            "2026-12-26 06:00:00 +0100 CET",
            "2026/12/26 5:00 GMT",
            "Sat 2026-12-26 05:00:00 UTC",
            "26 Dec 2026 05:00:00Z",
            "Sat, 26 Dec 2026 05:00:00 GMT",
            "Sat Dec 26 05:00:00 UTC 2026",
            "Fri Dec 25 09:00:00 PM -08 2026",
            "Dec 26, 2026 12:00 AM -05",
            "20261226T050000.000Z",
            "\"2026-12-26T05:00:00Z\"",
            "@1798261200",
            "90m ago",
            "1 hour 30 minutes ago",
        ] {
            assert_eq!(parse(typed, NOW_MS), Some(AT_MS), "{typed}");
        }
        assert_eq!(parse("2026-12-26T05:00:00.007999Z", NOW_MS), Some(AT_MS + 7));
    }

    #[test]
    fn a_moment_with_two_meanings_or_none_is_refused() {
        for typed in [
            "2026-12-26T05:00:00",
            "2026-12-26 UTC",
            "05:00 UTC",
            "2026-12-26 06:00 CET",
            "2026-12-26 06:00 UTC+1",
            "2026-12-26 06:00 +0100 UTC",
            "2026-12-26 05:00 06:00 UTC",
            "2026-12-26 17:00 PM UTC",
            "Mon 2026-12-26 05:00 UTC",
            "01/02/2026 05:00 UTC",
            "2026-02-30 05:00 UTC",
            "1969-12-31T00:00:00Z",
            "1M ago",
            "30 ago",
            "100 years ago",
            "@99999999999999999",
            "yesterday",
            "1Tä 1T11111ä",
            "",
        ] {
            assert_eq!(parse(typed, NOW_MS), None, "{typed}");
        }
    }
}
