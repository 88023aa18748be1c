//! `auto_compaction_mode` and `auto_compaction_retention`. Invariant: etcd starts with every value that is
//! accepted here, and reads it as the operator meant it.

use etcd_charm_ports::etcd::Compaction;

use super::{Fault, OptionError, typed};

const MODE: &str = "auto_compaction_mode";
const RETENTION: &str = "auto_compaction_retention";
const HOUR_S: u64 = 3600;
/// etcd counts nanoseconds in 63 bits.
const LONGEST_S: u64 = i64::MAX.unsigned_abs() / 1_000_000_000;
/// Without a mode etcd takes a number for hours. From here on revisions are just as likely to be meant.
const MANY: i64 = 1000;

pub(super) fn read(mode: &str, retention: &str) -> Result<Option<Compaction>, OptionError> {
    let count = typed::whole_number(retention);
    let is_zero = count == Some(0) || typed::duration(retention).is_some_and(|time| time.is_zero());
    let refused = |option, fault, problem: String| Err(OptionError { option, problem, fault });
    let (mode, read) = match mode.to_lowercase().as_str() {
        "" | "off" | "none" if retention.is_empty() || is_zero => return Ok(None),
        "" if count.is_some_and(|count| count >= MANY) => {
            let unclear = format!("{retention} could mean hours or revisions; accepted: periodic, revision");
            return refused(
                MODE,
                Fault::RequiredBy(RETENTION),
                format!("required, because {RETENTION} {unclear}"),
            );
        }
        "" | "periodic" => ("periodic", period(retention)),
        "revision" | "revisions" => {
            ("revision", count.map(|count| count.to_string()).ok_or("with mode revision: a whole number"))
        }
        _ => {
            return refused(
                MODE,
                Fault::Invalid(mode.to_owned()),
                format!("{mode:?} is invalid; accepted: periodic, revision or empty"),
            );
        }
    };
    match read {
        Ok(retention) => Ok(Some(Compaction { mode: mode.to_owned(), retention })),
        Err(accepted) => refused(
            RETENTION,
            Fault::Invalid(retention.to_owned()),
            format!("{retention:?} is invalid; accepted {accepted}"),
        ),
    }
}

/// In etcd's notation. A number with one of etcd's units stays as it is: another spelling would restart etcd.
fn period(text: &str) -> Result<String, &'static str> {
    const FORMS: &str = "with mode periodic: a number of hours, or a duration such as 30m, 1h30m, 7d";
    const RANGE: &str = "with mode periodic: 1 second to 292 years";
    if let Some(hours) = typed::whole_number(text) {
        return (hours.unsigned_abs() <= LONGEST_S / HOUR_S).then(|| hours.to_string()).ok_or(RANGE);
    }
    let time = typed::duration(text).ok_or(FORMS)?;
    let is_plain = text.strip_suffix(['h', 'm', 's']).is_some_and(|number| number.parse::<u64>().is_ok());
    Ok(match time.as_secs() {
        _ if time.is_zero() => "0".to_owned(),
        seconds if !(1..=LONGEST_S).contains(&seconds) => return Err(RANGE),
        _ if is_plain => text.to_owned(),
        seconds if seconds.is_multiple_of(HOUR_S) => format!("{}h", seconds / HOUR_S),
        seconds if seconds.is_multiple_of(60) => format!("{}m", seconds / 60),
        seconds => format!("{seconds}s"),
    })
}
