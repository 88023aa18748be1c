//! The same times in cron's notation, which other tools for etcd's backups use: `0 */6 * * *`, `@daily`. Source:
//! crontab(5).

use super::field::{Calendar, Field, WEEKDAYS};

const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
/// Unlike systemd's, cron's week begins on Sunday.
const WORDS: [(&str, &str); 7] = [
    ("@hourly", "0 * * * *"),
    ("@daily", "0 0 * * *"),
    ("@midnight", "0 0 * * *"),
    ("@weekly", "0 0 * * 0"),
    ("@monthly", "0 0 1 * *"),
    ("@yearly", "0 0 1 1 *"),
    ("@annually", "0 0 1 1 *"),
];

/// What a line says.
pub(super) fn read(text: &str) -> Option<Calendar> {
    let text = text.trim().to_ascii_lowercase().replace('?', "*");
    let text = WORDS.iter().find(|(word, _)| *word == text).map_or(&*text, |(_, long)| *long);
    let [minutes, hours, days, months, weekdays] = text.split_whitespace().collect::<Vec<_>>()[..] else {
        return None;
    };
    // Sunday is 0 or 7, so it is 7 at the end of a range.
    let numbered =
        numbers(&weekdays.replace("-sun", "-7").replace("sun", "0"), WEEKDAYS.iter().map(|day| &day[..3]));
    let from_sunday = field(&numbered, 0, 7)?;
    let from_monday = (0..=7).filter(|day| from_sunday.has(*day)).map(|day| (day + 6) % 7);
    Some(Calendar {
        weekdays: Field(from_monday.map(|day| (day, day, 1)).collect()),
        years: Field::any(1970, 9999),
        months: field(&numbers(months, MONTHS.into_iter()), 1, 12)?,
        days: field(days, 1, 31)?,
        hours: field(hours, 0, 23)?,
        minutes: field(minutes, 0, 59)?,
        takes_either_day: !days.starts_with('*') && !weekdays.starts_with('*'),
    })
}

/// The text with each of these names replaced by its number, counted from 1.
fn numbers<'a>(text: &str, names: impl Iterator<Item = &'a str>) -> String {
    names.zip(1..).fold(text.to_owned(), |text, (name, number)| text.replace(name, &number.to_string()))
}

/// A step beyond the whole range is refused: `*/90` is meant as every 90 minutes, but would be every hour.
fn field(text: &str, least: u32, most: u32) -> Option<Field> {
    let text = text.replace('-', "..").replace('*', &format!("{least}..{most}"));
    Field::parse(&text, least, most)
        .filter(|field| field.0.iter().all(|(.., step)| *step <= most - least + 1))
}
