//! What an operator reads: one line that says what to do, or what the unit is waiting for.

use etcd_charm_ports::juju::{Status, StatusKind, one_line};

use super::verdict::{Verdict, demand};
use crate::reason::{OptionReason, Reason};

/// Longer messages are useless in `juju status`.
const CHARACTERS_MAX: usize = 1000;

/// Ways in which a message without typed remedies says what to do: a command, an action, an option, or where to look.
const REMEDIES: [&str; 24] = [
    "correct ",
    "fix the cause",
    "check ",
    "juju ",
    "run ",
    "set ",
    "accepted: ",
    "attach",
    "detach",
    "reset ",
    "relate ",
    "reinstall",
    "compact",
    "see snap ",
    "the next hook will retry",
    "upgrade all units",
    "bring ",
    "e2label",
    "blkdiscard",
    "replace ",
    "unmount",
    "fuser ",
    "remove this unit",
    "give it ",
];

/// Further ways in which the message about an invalid option says which value to set.
const BETTER_VALUES: [&str; 14] = [
    "accepted with mode ",
    "it needs ",
    "must differ",
    "did you mean ",
    "use the option ",
    "choose another ",
    "add one ",
    "keep one",
    "remove one",
    "remove it",
    "remove the asterisk",
    "list each ",
    "write an international name ",
    "generate a new key",
];

/// Ways in which a message says what the unit is waiting for.
const AWAITED: [&str; 7] = [
    "aiting ",
    "Requesting ",
    "Joining: ",
    "Leaving: ",
    " is leaving",
    "Preparing to ",
    "giving clients time",
];

/// Where a reason has advice, that must hold a remedy. The sequences find out whether it helps.
pub(super) fn check_reason(reason: &Reason) -> Verdict {
    let names_cause = !reason.status().in_table().contains("see the health action for details");
    demand(names_cause, &format!("no short form fits: {reason}"))?;
    let advice = reason.advice();
    if advice.is_empty() && reason.parts().into_iter().any(names_better_value) {
        return check_line(&reason.to_string());
    }
    if advice.is_empty() || reason.kind() != StatusKind::Blocked {
        return check(&reason.status());
    }
    check_line(&reason.to_string())?;
    demand(advice.iter().any(|it| !it.remedies().is_empty()), &format!("blocked without a remedy: {reason}"))
}

fn names_better_value(reason: &Reason) -> bool {
    let Reason::Option(OptionReason::Invalid { errors, .. }) = reason else { return false };
    BETTER_VALUES.iter().any(|words| errors.contains(words))
}

fn check_line(words: &str) -> Verdict {
    let is_one_line = !words.trim().is_empty() && !words.contains(['\n', '\r']) && words.trim() == words;
    demand(is_one_line, "the message is not one line")?;
    // A message may quote a value of any length, of which the operator sees only the beginning.
    let shown = one_line(words, usize::MAX);
    demand(shown.chars().count() <= CHARACTERS_MAX, "the message is too long")?;
    let is_raw = ["Some(", "None", "Err(", "Ok("].iter().any(|raw| words.contains(raw));
    demand(!is_raw, "the message shows debug output")
}

pub(super) fn check(status: &Status) -> Verdict {
    let words = &status.message;
    check_line(words)?;
    match status.kind {
        StatusKind::Blocked => {
            let helps = REMEDIES.iter().any(|remedy| words.contains(remedy));
            demand(helps, &format!("blocked without saying what to do: {words}"))
        }
        StatusKind::Waiting => {
            let tells = AWAITED.iter().any(|form| words.contains(form)) || words.contains(": ");
            demand(tells, &format!("waiting without saying for what: {words}"))
        }
        StatusKind::Maintenance | StatusKind::Active => Ok(()),
    }
}
