//! Refresh timers (`refresh.timer`): `4:00-7:00`, `fri5,23:00-01:00`, `mon-wed,10:00,,sat,00:00~24:00/2`.
//! Invariant: snapd accepts everything accepted here, and messages name the wrong part.

use regex_lite::Regex;

/// Checks a timer.
///
/// # Errors
/// snapd's message.
pub fn check(timer: &str) -> Result<(), String> {
    if timer.is_empty() {
        return Err("cannot parse \"\": not a valid interval".to_owned());
    }
    let clock = "(([01]?[0-9]|2[0-3]):[0-5][0-9]|24:00)";
    let times = format!("{clock}([-~]{clock}(/0*[1-9][0-9]*)?)?");
    let day = "(mon|tue|wed|thu|fri|sat|sun)[1-5]?";
    let part = Regex::new(&format!("^({times}|{day}(-{day})?)$")).map_err(|error| error.to_string())?;
    let mut parts = timer.split(",,").flat_map(|event| event.split(','));
    let Some(wrong) = parts.find(|text| !part.is_match(text)) else { return Ok(()) };
    let kind = if wrong.contains(':') { "interval" } else { "weekday" };
    Err(format!("cannot parse \"{wrong}\": \"{wrong}\" is not a valid {kind}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn days_times_and_spans_are_accepted() {
        for timer in
            ["4:00-7:00", "fri5,23:00-01:00", "00:00~24:00/4", "mon-wed,10:00,,sat,14:00~16:00/2", "sun"]
        {
            assert_eq!(check(timer), Ok(()), "{timer}");
        }
    }

    #[test]
    fn the_wrong_part_is_named() {
        assert_eq!(check("xyz").unwrap_err(), "cannot parse \"xyz\": \"xyz\" is not a valid weekday");
        for timer in ["", "25:00", "fri6", "fri55", "1:2", "10:00/3", "mon-tue-wed", "10:00-11:00-12:00"] {
            assert!(check(timer).is_err(), "{timer}");
        }
    }
}
