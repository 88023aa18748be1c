//! The summary of a status that is too long for the table of `juju status`: the most urgent problem, its next step,
//! and the number of other problems.
//!
//! Invariant: a summary consists of whole phrases that were written for it. This module only chooses among them.

#[cfg(test)]
mod tests;

use etcd_charm_ports::juju::{Status, one_line};

use super::{KnownPeers, Reason, StepReason};

/// The next steps for a problem whose own does not fit, or is safe only under conditions.
const SEE_HEALTH: [&str; 2] = ["run the health action here", "run the health action"];
/// Stands in for a problem whose names are too long even for its shortest form.
const LAST_RESORT: &str = "see the health action for details";

/// The short form of a status or a warning.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Short {
    /// Complete phrases for the cause, the most informative first. The last one must fit even with long names.
    causes: Vec<String>,
    /// A step that is safe without any condition.
    next_step: Option<String>,
}

impl Short {
    /// A short form that refers to the `health` action.
    pub(crate) fn new(cause: impl Into<String>) -> Short {
        Short { causes: vec![cause.into()], next_step: None }
    }

    /// Adds a phrase to use if the earlier ones do not fit.
    pub(crate) fn or(mut self, cause: impl Into<String>) -> Short {
        self.causes.push(cause.into());
        self
    }

    /// Adds a phrase to use if it fits.
    pub(super) fn preceded_by(mut self, cause: String) -> Short {
        self.causes.insert(0, cause);
        self
    }

    /// Sets the next step.
    pub(crate) fn then(mut self, next_step: impl Into<String>) -> Short {
        self.next_step = Some(next_step.into());
        self
    }

    /// Puts the opening words of a status before each phrase.
    pub(crate) fn prefixed(&self, opening: &str) -> Short {
        let causes = self.causes.iter().map(|cause| format!("{opening}{cause}")).collect();
        Short { causes, next_step: self.next_step.clone() }
    }

    /// The most informative phrase for the cause.
    pub(crate) fn cause(&self) -> String {
        self.causes[0].clone()
    }

    /// Each cause with each next step, in order of preference.
    fn candidates(&self) -> impl Iterator<Item = String> {
        self.causes.iter().flat_map(|cause| {
            let steps = self.next_step.as_deref().into_iter().chain(SEE_HEALTH);
            steps.map(move |step| format!("{cause}; {step}"))
        })
    }
}

/// The words around a problem in a summary.
struct Frame {
    before: String,
    after: String,
}

impl Frame {
    fn of(reason: &Reason) -> Frame {
        let others = match problem_count(reason) {
            0 | 1 => String::new(),
            count => format!(" (+{} more)", count - 1),
        };
        let Reason::Healthy { voters, .. } = reason.first() else {
            return Frame { before: String::new(), after: others };
        };
        Frame { before: format!("Healthy with {} (", KnownPeers(*voters)), after: format!("){others}") }
    }

    fn around(&self, problem: &str) -> String {
        one_line(&format!("{}{problem}{}", self.before, self.after), usize::MAX)
    }

    /// The problem's full message if that fits, and otherwise the best of its short forms that does.
    fn fit(&self, message: String, short: &Short) -> Option<String> {
        self.first_fitting([message].into_iter().chain(short.candidates()))
    }

    fn first_fitting(&self, phrases: impl IntoIterator<Item = String>) -> Option<String> {
        phrases.into_iter().map(|text| self.around(&text)).find(|line| line.len() <= Status::SUMMARY_BYTES)
    }
}

/// `None` if the table can show the full message, or if the message only reports progress.
pub(super) fn of(reason: &Reason) -> Option<String> {
    let is_progress = matches!(reason, Reason::Step(StepReason::InProgress { .. }));
    if is_progress || one_line(&reason.to_string(), usize::MAX).len() <= Status::TABLE_BYTES {
        return None;
    }
    let frame = Frame::of(reason);
    let fitting = match reason.first() {
        Reason::Healthy { warnings, .. } => {
            warnings.first().and_then(|warning| frame.fit(warning.to_string(), &warning.short()))
        }
        // The step and the deadline matter more than a pointer to `health`.
        Reason::CaChange { progress, .. } => frame.first_fitting(progress.short().causes),
        first => frame.fit(first.to_string(), &first.short()),
    };
    Some(fitting.unwrap_or_else(|| frame.around(LAST_RESORT)))
}

fn problem_count(reason: &Reason) -> usize {
    match reason {
        Reason::Healthy { warnings, .. } => warnings.len(),
        Reason::CaChange { warnings, .. } => 1 + warnings.len(),
        Reason::Both(first, second) => problem_count(first) + problem_count(second),
        _ => 1,
    }
}
