//! The findings that `checkup` takes from the diagnosis, which the status and `health` show too.

use super::topic::Topic;
use super::{Finding, Kubernetes, Measured};
use crate::decide::reports::diagnosis::{Diagnosis, with_remedy};
use crate::decide::reports::ignored_options;
use crate::reason::{BackupTrouble, Reason, Warning};
use crate::world::{Reading, World};

/// A problem or a warning, as a finding.
pub(super) struct Diagnosed {
    pub topic: Topic,
    pub finding: Finding,
    /// The topic's own check looks at the same facts. If it can judge them and has a finding, that is reported instead.
    pub is_measured_too: bool,
}

/// Everything in the diagnosis except work in progress, the most serious first.
pub(super) fn all(w: &World, measured: &Measured) -> Vec<Diagnosed> {
    let Diagnosis { status, warnings, .. } = Diagnosis::of(w, None);
    let mut all = match &status {
        Some(status) => status.parts().into_iter().map(|part| of_status(w, part)).collect(),
        None => Vec::from_iter(measured.last_status.iter().map(|message| of_last_hook(w, message))),
    };
    all.extend(measured.failed_work.iter().map(|message| of_last_hook(w, message)));
    all.extend(warnings.iter().filter_map(|warning| of_warning(w, measured, warning)));
    all
}

fn of_status(w: &World, reason: &Reason) -> Diagnosed {
    let topic = Topic::of_status(reason);
    let problem = match reason {
        // Its warnings have their own topics.
        Reason::CaChange { progress, .. } => progress.to_string(),
        _ => with_remedy(w, reason).to_string(),
    };
    let is_measured_too = matches!(topic, Topic::SameData | Topic::Alarms | Topic::Links);
    Diagnosed { topic, finding: Finding::new(problem), is_measured_too }
}

/// Only a hook can tell whether its problem, such as a failed step, still exists.
fn of_last_hook(w: &World, message: &str) -> Diagnosed {
    let finding = Finding::new(format!("the last hook reported: {message}; once that is fixed, check again"))
        .command(format!("juju exec --unit {} hooks/update-status", w.unit));
    Diagnosed { topic: Topic::OtherProblems, finding, is_measured_too: false }
}

fn of_warning(w: &World, measured: &Measured, warning: &Warning) -> Option<Diagnosed> {
    let topic = Topic::of_warning(warning)?;
    let plain = Finding::new(warning.to_string());
    let finding = match warning {
        // The status cannot tell whether Kubernetes compacts, and refers to this action for that.
        Warning::NoAutoCompaction
            if matches!(measured.kubernetes, Reading::Known(Kubernetes::Compacting)) =>
        {
            return None;
        }
        Warning::OptionIgnored { option, .. } => plain.config(w, &ignored_options::reset_arguments(option)),
        Warning::LogLevelIgnored => plain.config(w, "debug=false"),
        Warning::Backups { trouble } => Finding::new(trouble.to_string()).run(w, "health"),
        _ => plain,
    };
    let is_measured_too = matches!(
        warning,
        Warning::Filling { .. }
            | Warning::Fragmented { .. }
            | Warning::NoAutoCompaction
            | Warning::PlainHttp
            | Warning::Expiring { .. }
            | Warning::ClientExpiring { .. }
            | Warning::Backups { trouble: BackupTrouble::NoKeyFile { .. } }
    );
    Some(Diagnosed { topic, finding, is_measured_too })
}
