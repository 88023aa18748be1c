//! `backup_retention`: for how many hours, days, weeks, months and years a full backup is kept.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::typed;

/// The most periods of one tier.
const COUNT_MAX: usize = 1000;

/// For each length of period, how many periods keep a full backup.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tiers {
    /// Hours.
    pub hourly: usize,
    /// Days, in UTC.
    pub daily: usize,
    /// Weeks, from Monday.
    pub weekly: usize,
    /// Months of the calendar.
    pub monthly: usize,
    /// Years of the calendar.
    pub yearly: usize,
}

impl Tiers {
    /// No tier keeps anything.
    pub const NONE: Tiers = Tiers { hourly: 0, daily: 0, weekly: 0, monthly: 0, yearly: 0 };

    /// The higher count of each tier.
    pub(crate) fn union(self, other: Tiers) -> Tiers {
        Tiers {
            hourly: self.hourly.max(other.hourly),
            daily: self.daily.max(other.daily),
            weekly: self.weekly.max(other.weekly),
            monthly: self.monthly.max(other.monthly),
            yearly: self.yearly.max(other.yearly),
        }
    }

    /// Each tier's name and count.
    pub(crate) fn named(self) -> [(&'static str, usize); 5] {
        let Tiers { hourly, daily, weekly, monthly, yearly } = self;
        [("hourly", hourly), ("daily", daily), ("weekly", weekly), ("monthly", monthly), ("yearly", yearly)]
    }

    /// Parses a text such as `daily=14,weekly=8`.
    pub(super) fn parse(text: &str) -> Result<Tiers, String> {
        let parts: Vec<&str> = text.split(['=', ':']).map(str::trim).collect();
        let text = parts.join("=").to_lowercase();
        let mut tiers = Tiers::NONE;
        let mut named = Vec::new();
        for item in typed::items(&text) {
            let (name, count) = item.split_once('=').ok_or_else(|| refusal(item))?;
            if named.contains(&name) {
                return Err(format!("{name} is given twice; keep one"));
            }
            named.push(name);
            let tier = match name {
                "hourly" => &mut tiers.hourly,
                "daily" => &mut tiers.daily,
                "weekly" => &mut tiers.weekly,
                "monthly" => &mut tiers.monthly,
                "yearly" => &mut tiers.yearly,
                _ => return Err(refusal(item)),
            };
            *tier = count.parse().ok().filter(|count| *count <= COUNT_MAX).ok_or_else(|| refusal(item))?;
        }
        Ok(tiers)
    }
}

/// The value of the option that gives these tiers.
impl fmt::Display for Tiers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let used = self.named().into_iter().filter(|(_, count)| *count > 0);
        let items: Vec<String> = used.map(|(name, count)| format!("{name}={count}")).collect();
        f.write_str(&items.join(","))
    }
}

fn refusal(item: &str) -> String {
    format!(
        "{item:?} is invalid; accepted: empty, or counts up to {COUNT_MAX} for hourly, daily, weekly, monthly and yearly, such as daily=14,weekly=8"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tiers_are_read_as_people_type_them_and_nothing_is_guessed() {
        assert_eq!(Tiers::parse(""), Ok(Tiers::NONE));
        for typed in ["daily=14,monthly=12", "Monthly = 12; daily = 14,", "daily: 14\nmonthly: 12\nyearly: 0"]
        {
            assert_eq!(Tiers::parse(typed), Ok(Tiers { daily: 14, monthly: 12, ..Tiers::NONE }), "{typed}");
        }
        for wrong in ["14", "daily", "daily=", "dayly=1", "daily=-1", "daily=1001", "daily=1,000", "daily=2w"]
        {
            assert!(Tiers::parse(wrong).unwrap_err().contains("accepted: "), "{wrong}");
        }
        assert!(Tiers::parse("daily=14,daily=1").unwrap_err().contains("twice"));
    }
}
