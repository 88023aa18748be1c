//! What the operator is told by the services, `list-backups` and `restore`. The oracle asks only here, so this is where
//! a [`Defect`] changes the answers.

use std::ops::RangeInclusive;

use super::cluster::{Cluster, State};
use super::defects::Defect;
use super::service::{Report, Service};
use super::shelf::{Restored, Shelf, Wish};
use super::stage::{MINUTE, Stage};
use crate::catalog::history::{self, History};
use crate::catalog::overview::{self, Kind, Range};
use crate::catalog::tests::manifests;
use crate::restore::plan;
use crate::restore::refusal::Unavailable;

/// What `list-backups` shows.
#[derive(Default)]
pub struct Listed {
    /// The outcomes of restores that together pass through every revision that is not in a hole.
    pub paths: Vec<Result<Vec<State>, String>>,
    /// The revisions of all lines, including those of holes.
    pub mentioned: Vec<RangeInclusive<i64>>,
}

impl Listed {
    pub fn states(&self) -> impl Iterator<Item = State> {
        self.paths.iter().flatten().flatten().copied()
    }

    fn restore_all(&mut self, shelf: &Shelf, history: &History<'_>, range: Range) {
        let mut revision = range.to.revision;
        while revision >= range.from.revision {
            let Ok(plan) = plan::to_revision(history, revision, None) else {
                return self.paths.push(Err(format!("revision {revision} cannot be restored")));
            };
            let path = shelf.rebuild(&plan);
            revision -= path.len() as i64;
            self.paths.push(Ok(path));
        }
    }
}

pub fn list(stage: &Stage, shelf: &Shelf) -> Listed {
    let source = shelf.list();
    let histories = history::all(&source);
    let others = if stage.has(Defect::ListIgnoresOtherTimelines) { &[] } else { &histories[..] };
    let manifests = manifests(&source);
    let mut listed = Listed::default();
    for history in &histories {
        for range in overview::ranges(history, others, &manifests) {
            listed.mentioned.push(range.from.revision..=range.to.revision);
            if !matches!(range.kind, Kind::Hole | Kind::Expired)
                || stage.has(Defect::ListCallsHolesRestorable)
            {
                listed.restore_all(shelf, history, range);
            }
        }
    }
    listed
}

pub fn restore(
    stage: &Stage,
    shelf: &Shelf,
    wish: Wish,
    member: Option<&Cluster>,
) -> Result<Restored, Unavailable> {
    let wish = match wish {
        Wish::Time(at) if stage.has(Defect::TimeIsHalfAMinuteEarly) => Wish::Time(at - MINUTE / 2),
        _ => wish,
    };
    let mut restored = shelf.restore(wish, member)?;
    match stage.defect {
        Some(Defect::ReplaySkipsARevision) if restored.path.len() > 2 => {
            restored.path.remove(1);
        }
        Some(Defect::LatestIgnoresTheLog) if wish == Wish::Latest => restored.path.truncate(1),
        Some(Defect::RestoreNeverWarns) => restored.warning = None,
        Some(Defect::RestoreAlwaysWarns) => restored.warning = Some("something may be wrong".to_owned()),
        _ => {}
    }
    Ok(restored)
}

pub fn report(stage: &Stage, service: &Service) -> Option<Report> {
    let mut report = service.report(stage)?;
    match stage.defect {
        Some(Defect::WellUnlessCritical) => report.is_well = !report.is_critical,
        Some(Defect::CriticalUnlessWell) => report.is_critical = !report.is_well,
        _ => {}
    }
    Some(report)
}
