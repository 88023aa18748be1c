//! Durations as Juju's options and flags have them.

/// Parses a duration in Go's notation (`1h30m`, `5s`, `250ms`, `1.5s`) into ms.
pub fn parse_duration_ms(text: &str) -> Option<u64> {
    let mut rest = text.trim();
    let mut total = 0.0;
    if rest.is_empty() {
        return None;
    }
    while !rest.is_empty() {
        let digits = rest.find(|c: char| !c.is_ascii_digit() && c != '.')?;
        let (number, after) = rest.split_at(digits);
        let unit_length = after.find(|c: char| c.is_ascii_digit() || c == '.').unwrap_or(after.len());
        let (unit, next) = after.split_at(unit_length);
        let factor = match unit {
            "h" => 3_600_000.0,
            "m" => 60_000.0,
            "s" => 1_000.0,
            "ms" => 1.0,
            "us" | "µs" => 0.001,
            "ns" => 0.000_001,
            _ => return None,
        };
        total += number.parse::<f64>().ok()? * factor;
        rest = next;
    }
    // A very large float saturates, which is good enough here.
    Some(total as u64)
}

/// The value of a flag: the same, or a plain number of seconds.
pub fn in_ms(text: &str) -> Result<u64, String> {
    let plain = text.parse().ok().map(|seconds: u64| seconds.saturating_mul(1000));
    plain
        .or_else(|| parse_duration_ms(text))
        .ok_or_else(|| format!("invalid duration {text:?}: write it like 90s, 5m or 1m30s"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_read_in_gos_notation() {
        for (text, ms) in [("5m", 300_000), ("1h30m", 5_400_000), ("1.5s", 1_500), ("250ms", 250)] {
            assert_eq!((parse_duration_ms(text), in_ms(text)), (Some(ms), Ok(ms)), "{text}");
        }
        for bad in ["", "s", "5x", "m5", "-1s", "1 s", "nans"] {
            assert!(parse_duration_ms(bad).is_none() && in_ms(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn only_a_flag_may_leave_out_the_unit() {
        assert_eq!((parse_duration_ms("90"), in_ms("90"), in_ms("0")), (None, Ok(90_000), Ok(0)));
    }
}
