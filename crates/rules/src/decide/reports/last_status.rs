//! What the log and the `health` action need to know about the last final status. Juju keeps only its text.

use etcd_charm_ports::juju::StatusKind;
use serde::{Deserialize, Serialize};

use super::warnings;
use crate::decide::backups::refused_store;
use crate::event::Event;
use crate::reason::{CertificateReason, Flag, Reason, Warning};
use crate::world::{Attempts, World};

/// Facts about one status. The default describes a status whose origin is unknown.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct LastStatus {
    /// The full message, which shows whether these facts belong to the status that Juju has.
    pub message: String,
    /// An action finds the same problem for as long as it lasts.
    pub is_observable: bool,
    /// The `health` action has set the status, and its next success replaces it.
    pub is_from_health: bool,
    /// The cluster was healthy. The status is then `active`, or `blocked` only because of the backup store.
    #[serde(default)]
    pub is_cluster_healthy: bool,
    parts: Vec<Part>,
    /// The warnings about work that has failed in the hook, which an action cannot observe.
    pub failed_work: Vec<String>,
}

/// One reason or warning in a status.
#[derive(Debug, Serialize, Deserialize)]
struct Part {
    identity: String,
    /// The cause in a few words, if this part needs the operator.
    problem: Option<String>,
}

/// How a status differs from the previous one.
#[derive(Debug, PartialEq, Eq)]
pub struct Change {
    /// The status has a problem that the previous one did not have.
    pub has_new_problem: bool,
    /// The problems that only the previous status had. A more serious one may be hiding them.
    pub dropped: Vec<String>,
}

impl LastStatus {
    /// The facts about a status that was chosen in this world.
    pub fn of(w: &World, reason: &Reason) -> LastStatus {
        use CertificateReason::{NotShared, NotSigned};
        let depends_on_hook = w.event.is_leaving() || matches!(w.event, Event::Detaching(_));
        let is_from_publishing =
            |part: &Reason| matches!(part, Reason::Certificate(NotSigned { .. } | NotShared { .. }));
        LastStatus {
            message: refused_store::shown(w, reason).status().line(),
            is_cluster_healthy: reason.kind() == StatusKind::Active,
            is_observable: !depends_on_hook && !reason.parts().into_iter().any(is_from_publishing),
            is_from_health: false,
            parts: parts(reason),
            failed_work: failed_work(w, reason.warnings()),
        }
    }

    /// The facts about a status that the `health` action has set.
    pub fn from_health(reason: &Reason) -> LastStatus {
        let message = reason.status().line();
        LastStatus { message, is_from_health: true, parts: parts(reason), ..LastStatus::default() }
    }

    /// `None` if at most the figures in the status have changed.
    pub fn change_since(&self, previous: &LastStatus) -> Option<Change> {
        let added = self.parts_missing_from(previous);
        let dropped = previous.parts_missing_from(self);
        if added.is_empty() && dropped.is_empty() {
            return None;
        }
        Some(Change {
            has_new_problem: added.iter().any(|part| part.problem.is_some()),
            dropped: dropped.iter().filter_map(|part| part.problem.clone()).collect(),
        })
    }

    fn parts_missing_from(&self, other: &LastStatus) -> Vec<&Part> {
        self.parts.iter().filter(|part| !other.has(&part.identity)).collect()
    }

    fn has(&self, identity: &str) -> bool {
        self.parts.iter().any(|part| part.identity == identity)
    }

    /// Whether the status has this warning. Its ages and sizes may have changed since.
    pub fn has_warning(&self, warning: &Warning) -> bool {
        self.has(&warning.identity())
    }
}

fn parts(reason: &Reason) -> Vec<Part> {
    let reasons = reason.parts().into_iter().map(|part| Part {
        identity: part.identity(),
        problem: (part.kind() == StatusKind::Blocked).then(|| part.short().cause()),
    });
    let warnings = reason.warnings().iter().map(|warning| Part {
        identity: warning.identity(),
        problem: (!warning.has(Flag::Planned)).then(|| warning.short().cause()),
    });
    reasons.chain(warnings).collect()
}

fn failed_work(w: &World, shown: &[Warning]) -> Vec<String> {
    if shown.is_empty() {
        return Vec::new();
    }
    let observable = warnings::all(&World { attempts: Attempts::default(), ..w.clone() });
    shown.iter().filter(|warning| !observable.contains(warning)).map(Warning::to_string).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::next;
    use crate::reason::{BackupProblem, BackupTrouble};
    use crate::rig::worlds::{healthy, reason_of, settled, three};
    use crate::world::Health;

    fn change(from: &Reason, to: &Reason) -> Option<Change> {
        let w = settled(0, &three());
        LastStatus::of(&w, to).change_since(&LastStatus::of(&w, from))
    }

    fn warned(warning: Warning) -> Reason {
        Reason::Healthy { voters: 3, warnings: vec![warning] }
    }

    fn backups(problem: BackupProblem, report: &str) -> Reason {
        let trouble = BackupTrouble::Reported { report: report.into(), summary: problem.short("s3") };
        warned(Warning::Backups { trouble })
    }

    #[test]
    fn an_outage_begins_and_ends_once_however_its_figures_change() {
        let early = backups(BackupProblem::StoreUnreachable, "log: 40 s behind");
        let late = backups(BackupProblem::StoreUnreachable, "log: 2 h behind");
        assert_eq!(change(&healthy(3), &early), Some(Change { has_new_problem: true, dropped: vec![] }));
        assert_eq!(change(&early, &late), None);
        let dropped = vec!["backups: the store is unreachable".to_owned()];
        assert_eq!(change(&late, &healthy(3)), Some(Change { has_new_problem: false, dropped }));
        assert_eq!(
            change(&warned(Warning::Filling { percent: 85 }), &warned(Warning::Filling { percent: 86 })),
            None
        );
    }

    #[test]
    fn another_cause_or_another_member_is_a_new_problem() {
        let without = |number: usize| {
            let mut w = settled(0, &three());
            w.etcd.health.insert(three()[number].id, Health::Unhealthy("unreachable".into()));
            reason_of(next(&w))
        };
        assert!(change(&without(1), &without(2)).unwrap().has_new_problem);
        let causes =
            [BackupProblem::LogBehind, BackupProblem::DrillFailed].map(|problem| backups(problem, ""));
        assert!(change(&causes[0], &causes[1]).unwrap().has_new_problem);
    }

    #[test]
    fn a_pause_is_a_change_but_no_problem() {
        let paused = warned(Warning::Paused { units: "etcd/1".into() });
        assert!(!change(&healthy(3), &paused).unwrap().has_new_problem);
    }
}
