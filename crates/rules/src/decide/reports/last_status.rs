//! What the `health` action needs to know about the status that the last hook has set. Juju keeps only its text.

use serde::{Deserialize, Serialize};

use super::warnings;
use crate::event::Event;
use crate::reason::{CertificateReason, Reason, Warning};
use crate::world::{Attempts, World};

/// Facts about one status. The default describes a status whose origin is unknown.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct LastStatus {
    /// The full message, which shows whether these facts belong to the status that Juju has.
    pub message: String,
    /// An action finds the same problem for as long as it lasts.
    pub is_observable: bool,
    warning_kinds: Vec<String>,
    /// The warnings about work that has failed in the hook, which an action cannot observe.
    pub failed_work: Vec<String>,
}

impl LastStatus {
    /// The facts about a status that was chosen in this world.
    pub fn of(w: &World, reason: &Reason) -> LastStatus {
        use CertificateReason::{NotShared, NotSigned};
        let depends_on_hook = w.event.is_leaving() || matches!(w.event, Event::Detaching(_));
        let is_from_publishing =
            |part: &Reason| matches!(part, Reason::Certificate(NotSigned { .. } | NotShared { .. }));
        let shown = match reason {
            Reason::Healthy { warnings, .. } => warnings.as_slice(),
            _ => &[],
        };
        LastStatus {
            message: reason.status().line(),
            is_observable: !depends_on_hook && !reason.parts().into_iter().any(is_from_publishing),
            warning_kinds: shown.iter().map(kind).collect(),
            failed_work: failed_work(w, shown),
        }
    }

    /// Whether the status has a warning of this kind. Its ages and sizes may have changed since.
    pub fn has_warning(&self, warning: &Warning) -> bool {
        self.warning_kinds.contains(&kind(warning))
    }
}

fn kind(warning: &Warning) -> String {
    <&str>::from(warning).to_owned()
}

fn failed_work(w: &World, shown: &[Warning]) -> Vec<String> {
    if shown.is_empty() {
        return Vec::new();
    }
    let observable = warnings::all(&World { attempts: Attempts::default(), ..w.clone() });
    shown.iter().filter(|warning| !observable.contains(warning)).map(Warning::to_string).collect()
}
