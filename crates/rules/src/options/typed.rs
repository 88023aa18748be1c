//! Text as people type it, or paste it from another tool's output. Whatever has only one meaning is read;
//! whatever could mean two things is not.

use std::time::Duration;

pub(super) const QUOTES: [char; 7] = ['"', '\'', '`', '“', '”', '‘', '’'];
/// What editors and web pages add to copied text: a byte order mark, and a space without width.
pub(super) const INVISIBLE: [char; 2] = ['\u{feff}', '\u{200b}'];

/// Without the blanks and quotes around it.
pub fn bare(text: &str) -> &str {
    let text = text.trim_matches(|c: char| c.is_whitespace() || INVISIBLE.contains(&c));
    text.strip_prefix(QUOTES).and_then(|rest| rest.strip_suffix(QUOTES)).map_or(text, str::trim)
}

/// The items of a list, separated by commas, semicolons, blanks or line breaks, or written in JSON or YAML.
pub fn items(text: &str) -> impl Iterator<Item = &str> {
    let parts = text.split(|c: char| c.is_whitespace() || matches!(c, ',' | ';'));
    let wraps = |c: char| QUOTES.contains(&c) || INVISIBLE.contains(&c) || matches!(c, '[' | ']');
    // In `[fd00::1]:2379` the bracket is part of the item.
    let items =
        parts.map(move |part| if part.contains("]:") { bare(part) } else { part.trim_matches(wraps) });
    items.filter(|item| !matches!(*item, "" | "-"))
}

/// `10000`, also in groups of three digits (`10,000`) or as Juju prints large numbers (`1e+06`). Not
/// `10.000`, which is ten in some countries and ten thousand in others.
pub fn whole_number(text: &str) -> Option<i64> {
    let text = text.strip_prefix('+').unwrap_or(text);
    if !text.starts_with(|c: char| c.is_ascii_digit()) {
        return None;
    }
    if text.contains(['e', 'E']) {
        let whole = text.parse::<f64>().ok().filter(|number| number.fract() == 0.0)?;
        return format!("{whole:.0}").parse().ok();
    }
    let groups: Vec<&str> = text.split(|c: char| c.is_whitespace() || ",_'’".contains(c)).collect();
    let (first, others) = groups.split_first()?;
    let leads = first.len() <= 3 && !first.starts_with('0');
    let is_grouped = others.is_empty() || (leads && others.iter().all(|group| group.len() == 3));
    is_grouped.then(|| groups.concat().parse().ok())?
}

/// `1h30m`, `5m0s`, `1.5h`, `1d`, `30 minutes`. Not `1M`, which is a minute to some and a month to others.
pub fn duration(text: &str) -> Option<Duration> {
    let is_unclear = text.split(|c: char| !c.is_alphabetic()).any(|unit| unit == "M");
    humantime::parse_duration(&text.to_lowercase()).ok().filter(|_| !is_unclear)
}

/// A URL with its scheme in lower case.
pub(super) fn url(text: &str) -> String {
    match text.split_once("://") {
        Some((scheme, rest)) if !scheme.contains('/') => format!("{}://{rest}", scheme.to_lowercase()),
        _ => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_is_read_only_if_it_has_one_meaning() {
        for text in ["10000", "+10000", "10,000", "10_000", "10 000", "10\u{202f}000", "10'000", "1e+04"] {
            assert_eq!(whole_number(text), Some(10_000), "{text}");
        }
        for text in ["", "10.000", "1,5", "0,100", "1000,000", "1,,000", "-1", "1e-1", "1e99", "1,-00", "ten"]
        {
            assert_eq!(whole_number(text), None, "{text}");
        }
    }
}
