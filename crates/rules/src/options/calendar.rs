//! Times in systemd's calendar notation, as in timers: `Sat 02:00`, `Mon..Fri *-*-1..7 03:00`, `monthly`. In
//! UTC. Source: systemd.time(7). Seconds are accepted but ignored. [`cron`] reads the other common notation.

mod cron;
mod field;

use time::{Duration, OffsetDateTime};

pub use self::field::Calendar;
use self::field::Field;
pub(super) use self::field::WEEKDAYS;

/// 29 February falls on a given weekday once in 28 years, or 40 around some turns of a century.
const DAYS_AHEAD: i64 = 40 * 366;
/// 1 January 2026: a time that had passed by then never comes.
const FIRST_S: u64 = 1_767_225_600;
const WORDS: [(&str, &str); 9] = [
    ("minutely", "*-*-* *:*"),
    ("hourly", "*-*-* *:00"),
    ("daily", "*-*-* 00:00"),
    ("weekly", "mon *-*-* 00:00"),
    ("monthly", "*-*-01 00:00"),
    ("quarterly", "*-01,04,07,10-01 00:00"),
    ("semiannually", "*-01,07-01 00:00"),
    ("yearly", "*-01-01 00:00"),
    ("annually", "*-01-01 00:00"),
];

impl Calendar {
    /// Each time opens a window of an hour, since `update-status` runs only every few minutes. When the one that is
    /// open at `now_s` has opened, or else the next one does (Unix time, in seconds).
    pub fn window_s(&self, now_s: u64) -> Option<u64> {
        self.next(now_s.saturating_sub(3600))
    }

    /// `None` if it is not valid, or if no such time will ever come.
    pub fn parse(text: &str) -> Option<Calendar> {
        Calendar::read(text).filter(|calendar| calendar.next(FIRST_S).is_some())
    }

    fn read(text: &str) -> Option<Calendar> {
        Calendar::of_systemd(text).or_else(|| cron::read(text))
    }

    fn of_systemd(text: &str) -> Option<Calendar> {
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ").to_ascii_lowercase();
        // A blank after a comma ends the weekdays, unless another one follows.
        let join =
            |text: String, day: &&str| text.replace(&format!(", {}", &day[..3]), &format!(",{}", &day[..3]));
        let text = WEEKDAYS.iter().fold(text, join);
        let text = text.strip_prefix("oncalendar=").unwrap_or(&text);
        let text = text.strip_suffix(" utc").or(text.strip_suffix(" gmt")).unwrap_or(text);
        let text = WORDS.iter().find(|(word, _)| *word == text).map_or(text, |(_, long)| *long);
        if text.is_empty() {
            return None;
        }
        let mut words = text.split_whitespace().peekable();
        let named_days = words.next_if(|word| word.starts_with(|letter: char| letter.is_ascii_alphabetic()));
        let weekdays = named_days.map_or(Some(Field::any(0, 6)), weekdays)?;
        let date = words.next_if(|word| word.contains('-'));
        let (years, months, days) = date_of(date.unwrap_or("*-*-*"))?;
        let (hours, minutes) = time_of(words.next().unwrap_or("00:00"))?;
        let calendar = Calendar { weekdays, years, months, days, hours, minutes, takes_either_day: false };
        words.next().is_none().then_some(calendar)
    }

    /// The first such time after `after_s` (both Unix time, in seconds).
    pub fn next(&self, after_s: u64) -> Option<u64> {
        let after = OffsetDateTime::from_unix_timestamp(i64::try_from(after_s).ok()?).ok()?;
        let today = after.replace_time(time::Time::MIDNIGHT);
        (0..DAYS_AHEAD).find_map(|days| {
            let day = today.checked_add(Duration::days(days))?;
            self.is_on(day).then_some(())?;
            let minute = self.minutes().find(|minute| day + Duration::minutes(i64::from(*minute)) > after)?;
            u64::try_from((day + Duration::minutes(i64::from(minute))).unix_timestamp()).ok()
        })
    }

    fn is_on(&self, day: OffsetDateTime) -> bool {
        let has_weekday = self.weekdays.has(u32::from(day.weekday().number_days_from_monday()));
        let has_number = self.days.has(u32::from(day.day()));
        (if self.takes_either_day { has_weekday || has_number } else { has_weekday && has_number })
            && self.years.has(day.year().unsigned_abs())
            && self.months.has(u32::from(u8::from(day.month())))
    }

    fn minutes(&self) -> impl Iterator<Item = u32> {
        (0..24 * 60).filter(|minute| self.hours.has(minute / 60) && self.minutes.has(minute % 60))
    }
}

/// What is wrong with text that is not a [`Calendar`], as words that follow it.
pub(super) fn fault(text: &str) -> &'static str {
    let words: Vec<&str> = text.split_whitespace().collect();
    let Some((last, others)) = words.split_last() else { return " is invalid" };
    let is_zone =
        last.contains('/') || (last.len() >= 3 && last.bytes().all(|byte| byte.is_ascii_uppercase()));
    let is_span = last.split_once('-').is_some_and(|(from, to)| time_of(from).and(time_of(to)).is_some());
    if Calendar::read(text).is_some() {
        " never occurs"
    } else if is_zone && Calendar::read(&others.join(" ")).is_some() {
        " has a time zone"
    } else if is_span {
        " has an end time, but a window always lasts an hour"
    } else {
        " is invalid"
    }
}

/// `sat`, `mon..fri`, `mon-fri`, `mon,thursday`.
fn weekdays(text: &str) -> Option<Field> {
    let day = |text: &str| {
        let is_it = |name: &str| name == text || (text.len() == 3 && name.starts_with(text));
        u32::try_from(WEEKDAYS.iter().position(|name| is_it(name))?).ok()
    };
    let part = |part: &str| {
        let (first, last) = part.split_once("..").or(part.split_once('-')).unwrap_or((part, part));
        let (first, last) = (day(first)?, day(last)?);
        (first <= last).then_some((first, last, 1))
    };
    text.trim_end_matches(',').split(',').map(part).collect::<Option<_>>().map(Field)
}

/// With or without the year.
fn date_of(text: &str) -> Option<(Field, Field, Field)> {
    let parts: Vec<&str> = text.split('-').collect();
    let (year, month, day) = match parts[..] {
        [year, month, day] => (year, month, day),
        [month, day] => ("*", month, day),
        _ => return None,
    };
    Some((Field::parse(year, 1970, 9999)?, Field::parse(month, 1, 12)?, Field::parse(day, 1, 31)?))
}

fn time_of(text: &str) -> Option<(Field, Field)> {
    let parts: Vec<&str> = text.split(':').collect();
    let (hour, minute) = match parts[..] {
        [hour, minute] => (hour, minute),
        [hour, minute, second] => Field::parse(second, 0, 59).map(|_| (hour, minute))?,
        _ => return None,
    };
    Some((Field::parse(hour, 0, 23)?, Field::parse(minute, 0, 59)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Thursday, 1 January 2026, 12:00 UTC.
    const NOW_S: u64 = 1_767_268_800;

    /// The expected times are what `systemd-analyze calendar` of systemd 252 prints.
    #[test]
    fn the_next_time_is_the_same_as_in_systemd() {
        for (text, next) in [
            ("Sat 02:00", "2026-01-03 02:00"),
            ("sat,Sunday *-*-* 02:00:00 UTC", "2026-01-03 02:00"),
            ("Mon..Fri 03:30", "2026-01-02 03:30"),
            ("*-*-01 04:00", "2026-02-01 04:00"),
            ("Sun *-*-1..7 01:00", "2026-01-04 01:00"),
            ("02-29", "2028-02-29 00:00"),
            ("*:0/20", "2026-01-01 12:20"),
            ("13..15/2:05", "2026-01-01 13:05"),
            ("2027-*-* 00:00", "2027-01-01 00:00"),
            ("weekly", "2026-01-05 00:00"),
            ("monthly", "2026-02-01 00:00"),
            ("hourly", "2026-01-01 13:00"),
            ("Mon-Fri 03:30", "2026-01-02 03:30"),
            ("Sat, 02:00", "2026-01-03 02:00"),
            ("daily UTC", "2026-01-02 00:00"),
            ("quarterly", "2026-04-01 00:00"),
            ("yearly", "2027-01-01 00:00"),
            ("minutely", "2026-01-01 12:01"),
        ] {
            assert_eq!(next_after_now(text), next, "{text}");
        }
    }

    #[test]
    fn cron_lines_mean_what_they_mean_to_cron() {
        for (text, next) in [
            ("0 */6 * * *", "2026-01-01 18:00"),
            ("0 */24 * * *", "2026-01-02 00:00"),
            ("15,45 9-17 * * mon-fri", "2026-01-01 12:15"),
            ("0 3 * * 0", "2026-01-04 03:00"),
            ("0 3 * * 7", "2026-01-04 03:00"),
            ("0 3 ? * SAT-SUN", "2026-01-03 03:00"),
            ("0 3 * * sun-tue", "2026-01-04 03:00"),
            ("0 0 1 MAR *", "2026-03-01 00:00"),
            ("0 0 13 * 5", "2026-01-02 00:00"),
            ("0 0 */2 * 5", "2026-01-09 00:00"),
            ("@weekly", "2026-01-04 00:00"),
        ] {
            assert_eq!(next_after_now(text), next, "{text}");
        }
    }

    fn next_after_now(text: &str) -> String {
        let found = Calendar::parse(text).and_then(|calendar| calendar.next(NOW_S)).unwrap_or_default();
        let found = OffsetDateTime::from_unix_timestamp(found.cast_signed()).unwrap();
        let (date, time) = (found.date(), found.time());
        format!("{date} {:02}:{:02}", time.hour(), time.minute())
    }

    #[test]
    fn invalid_text_is_refused() {
        for text in [
            "",
            "never",
            "25:00",
            "02:60",
            "Sat 2",
            "Fri..Mon 02:00",
            "*-13-01",
            "*-02-30 00:00",
            "02:00 Sat",
            "1/0:00",
            "Sat 02:00 Europe/Berlin",
            "2-2-2-2",
            "sa 02:00",
            "*:0/90",
            "*/90 * * * *",
            "0 24 * * *",
            "0 0 30 2 *",
            "0 0 2 * * *",
        ] {
            assert_eq!(Calendar::parse(text), None, "{text:?}");
        }
    }
}
