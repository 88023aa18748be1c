//! The parts of a date or time, in either notation.

pub const WEEKDAYS: [&str; 7] =
    ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];

/// Recurring times.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Calendar {
    /// 0 is Monday.
    pub(super) weekdays: Field,
    pub(super) years: Field,
    pub(super) months: Field,
    pub(super) days: Field,
    pub(super) hours: Field,
    pub(super) minutes: Field,
    /// Whether a day needs only its weekday or its number, as in cron when both are given.
    pub(super) takes_either_day: bool,
}

/// The values of one part of a date or time: first, last and step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Field(pub Vec<(u32, u32, u32)>);

impl Field {
    pub fn any(first: u32, last: u32) -> Field {
        Field(vec![(first, last, 1)])
    }

    pub fn has(&self, value: u32) -> bool {
        let is_in = |(first, last, step): &(u32, u32, u32)| {
            (*first..=*last).contains(&value) && (value - first).is_multiple_of(*step)
        };
        self.0.iter().any(is_in)
    }

    /// Reads `*`, `5`, `1,15`, `1..5`, `0/10` or `1..20/5`, with numbers in this range.
    pub fn parse(text: &str, least: u32, most: u32) -> Option<Field> {
        let number = |text: &str| {
            let value =
                text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse().ok()).flatten()?;
            (least..=most).contains(&value).then_some(value)
        };
        let part = |part: &str| {
            let (span, step) = match part.split_once('/') {
                Some((span, step)) => (span, Some(step.parse().ok().filter(|step: &u32| *step > 0)?)),
                None => (part, None),
            };
            let (first, last) = match span.split_once("..") {
                Some((first, last)) => (number(first)?, number(last)?),
                None if span == "*" => (least, most),
                None => (number(span)?, if step.is_some() { most } else { number(span)? }),
            };
            // `0/90` would never repeat, so systemd refuses it.
            let repeats = span.contains("..") || step.is_none_or(|step| step <= most.saturating_sub(first));
            (first <= last && repeats).then_some((first, last, step.unwrap_or(1)))
        };
        text.split(',').map(part).collect::<Option<_>>().map(Field)
    }
}
