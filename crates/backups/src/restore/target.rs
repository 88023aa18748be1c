//! Chooses what `restore` rebuilds for the target that the operator has given. Pure.

use etcd_charm_ports::etcd::ClusterId;
use etcd_charm_rules::options::moment;

use super::ambiguity;
use super::by_time::{self, Present, Read};
use super::plan::{self, Plan};
use super::refusal::{BACKUP, BadRequest, REVISION, TIME, Unavailable, Warning};
use crate::catalog::history::{self, History};
use crate::catalog::listing::Depth;
use crate::catalog::{Source, Timeline};
use crate::format::names::{Link, Point};
use crate::front::Front;
use crate::time::Timestamp;

/// The word for the last backup or revision.
pub const LATEST: &str = "latest";

/// How far the change log is replayed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Until {
    /// Nothing is replayed: the full backup is restored as it is.
    Backup,
    /// Up to and including this revision.
    Revision(i64),
    /// Up to this time.
    Time(Timestamp),
    /// Up to the last revision in the store.
    End,
}

/// The state that the operator asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Target {
    pub until: Until,
    /// The full backup to start from, if one is named. It also chooses among timelines.
    pub backup: Option<Point>,
}

/// How a target is reached.
#[derive(Debug)]
pub struct Choice {
    pub plan: Plan,
    pub warnings: Vec<Warning>,
}

impl Until {
    /// Reads a time as people type it.
    pub fn time(text: &str, now: Timestamp) -> Result<Until, BadRequest> {
        match moment::parse(text, now.as_millis()).map(Timestamp::from_millis) {
            None => Err(BadRequest::InvalidTime(text.to_owned())),
            Some(at) if at > now => Err(BadRequest::FutureTime { given: text.to_owned(), now }),
            Some(at) => Ok(Until::Time(at)),
        }
    }
}

/// The full backup that an id names; `None` if that is empty or `latest`.
pub fn backup_id(id: &str) -> Result<Option<Point>, BadRequest> {
    if id.is_empty() || id.eq_ignore_ascii_case(LATEST) {
        return Ok(None);
    }
    // The name of the backup's object in the store is accepted too.
    let name = id.rsplit('/').next().unwrap_or(id);
    let point = Point::parse(name.split(".db").next().unwrap_or(name).trim_end_matches(".json"));
    point.map(Some).ok_or_else(|| BadRequest::InvalidBackupId(id.to_owned()))
}

impl Target {
    /// The target that gives the keys of another unit's full backup, if only one history of `source` has its revision.
    pub fn in_place_of(backup: Point, source: &Source) -> Option<Target> {
        let mut histories = history::all(source);
        histories.retain(|history| plan::to_revision(history, backup.revision, None).is_ok());
        let [only] = &histories[..] else { return None };
        only.has_passed(backup).then_some(Target { until: Until::Revision(backup.revision), backup: None })
    }

    /// How much of the change log has to be listed.
    pub fn depth(self) -> Depth {
        let base = self.backup.map_or(i64::MAX, |backup| backup.revision);
        match self.until {
            Until::Backup | Until::End => Depth::since_revision(base),
            Until::Revision(revision) => Depth::since_revision(revision.min(base)),
            // A segment of any age may show that a clock was wrong about this time.
            Until::Time(_) => Depth::All,
        }
    }

    /// The histories that come into question, newest first.
    pub fn histories(self, source: &Source) -> Vec<History<'_>> {
        let mut histories = history::all(source);
        if let Some(id) = self.backup {
            histories.retain(|history| history.fulls.iter().any(|full| full.id == id));
        }
        histories
    }

    /// A target that still leads to this one's `plan` after time has passed and the store has grown.
    pub fn pinned(self, source: &Source, plan: &Plan) -> Target {
        let backup = Some(plan.full.id);
        if self.until == Until::Backup && plan.segments.is_empty() {
            return Target { backup, ..self };
        }
        let by_revision = Target { until: Until::Revision(plan.revision), backup };
        let histories = by_revision.histories(source);
        match plan::of_revision(&histories, plan.revision, backup) {
            Ok(again) if again.segments == plan.segments && ambiguity::is_excluded(&histories, plan) => {
                by_revision
            }
            // Another timeline has that revision too, so the revision does not tell them apart.
            _ => self,
        }
    }

    /// The parameters that ask for this target, each after a blank.
    pub fn in_words(self, front: Front) -> String {
        let mut words = match self.until {
            Until::Backup => String::new(),
            Until::Revision(revision) => format!(" {}{revision}", REVISION.of(front)),
            Until::Time(at) => format!(" {}{at}", TIME.of(front)),
            Until::End => format!(" {}{LATEST}", REVISION.of(front)),
        };
        words.extend(self.backup.map(|id| format!(" {}{id}", BACKUP.of(front))));
        words
    }
}

impl Choice {
    /// All warnings in one text.
    pub fn warning(&self, front: Front) -> Option<String> {
        let all: Vec<String> = self.warnings.iter().map(|warning| warning.in_words(front)).collect();
        (!all.is_empty()).then(|| all.join("; "))
    }
}

/// The cluster of the application whose backups these are, if a member of it answers.
#[derive(Debug, Clone, Copy)]
pub struct Living {
    pub cluster: ClusterId,
    /// The cluster's revision. Without a quorum it is that of this unit's member, which may be behind.
    pub revision: i64,
    /// The cluster has a quorum, and has proved the newest timeline to be its history.
    pub is_proved: bool,
}

/// Chooses how to reach a target in its [histories](Target::histories).
pub(crate) fn choose(
    histories: &[History<'_>],
    target: Target,
    living: Option<Living>,
    read: &Read,
) -> Result<Choice, Unavailable> {
    let Target { until, backup: base } = target;
    let present = match living {
        Some(living) => proved_present(histories, living),
        None => assumed_present(histories),
    };
    let plan = match until {
        Until::Backup => plan::of_backup(histories, base),
        Until::Revision(revision) => plan::of_revision(histories, revision, base),
        Until::Time(at) => by_time::plan(histories, at, read, present, base),
        Until::End => plan::of_latest(histories, base),
    }?;
    let present = present.filter(|present| present.timeline == plan.timeline);
    let mut warnings = Vec::new();
    match (until, living) {
        (Until::End, Some(living)) if plan.revision < living.revision => {
            warnings.push(Warning::ClusterIsAhead(living.revision));
            warnings.extend(plan::why_not_last(histories, &plan));
        }
        (Until::End, Some(_)) if present.is_none() => {
            warnings.push(Warning::Unconfirmed);
            warnings.extend(plan::why_not_last(histories, &plan));
        }
        (Until::End, None) => warnings.extend(plan::why_not_last(histories, &plan)),
        (Until::Time(_), None) if present.is_some_and(|assumed| assumed.revision == plan.revision) => {
            warnings.push(Warning::MayLackWrites);
        }
        (Until::Revision(_), _) if base.is_none() && was_set_back(histories, &plan) => {
            warnings.push(Warning::MayBeUndone(plan.timeline));
        }
        (Until::Backup, Some(living)) if base.is_none() => {
            warnings.extend(why_not_current(histories, &plan, living))
        }
        _ => {}
    }
    if histories.first().is_some_and(|history| history.source.failed_drill(&plan.full).is_some()) {
        warnings.push(Warning::FailedDrill(plan.full.id));
    }
    if plan.full.is_suspect {
        warnings.push(Warning::SuspectBackup(plan.full.id));
    }
    Ok(Choice { plan, warnings })
}

fn newest_timeline<'a>(histories: &[History<'a>]) -> Option<&'a Timeline> {
    histories.first()?.source.timelines.last()
}

/// The proof ends at the tip. It says nothing about a later full backup whose change log the store has lost.
fn proved_present(histories: &[History<'_>], living: Living) -> Option<Present> {
    let newest = newest_timeline(histories)?;
    let is_proved = living.is_proved && newest.highest() <= newest.tip()?.revision;
    is_proved.then_some(Present { timeline: newest.id, revision: living.revision })
}

/// A timeline of format 1 has no fingerprints. If no member answers, its last state stands for all later times.
fn assumed_present(histories: &[History<'_>]) -> Option<Present> {
    let newest = newest_timeline(histories)?;
    let is_assumed = newest.id.era.is_none() && newest.id == histories.first()?.id();
    is_assumed.then(|| Present { timeline: newest.id, revision: newest.highest() })
}

/// Why the last full backup may not be one of the cluster's present history.
fn why_not_current(histories: &[History<'_>], plan: &Plan, living: Living) -> Option<Warning> {
    if plan.timeline.cluster != living.cluster || plan.timeline != newest_timeline(histories)?.id {
        return Some(Warning::EarlierHistory);
    }
    (plan.revision > living.revision).then_some(Warning::MemberIsBehind(living.revision))
}

/// Whether a later timeline of the same cluster has replaced the plan's.
fn was_set_back(histories: &[History<'_>], plan: &Plan) -> bool {
    let mut origins = histories.iter().filter_map(|history| history.root().origin);
    origins.any(|it| {
        it.link == Link::Replaces
            && it.timeline > plan.timeline
            && it.timeline.cluster == plan.timeline.cluster
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::tests::{continuing, id, point, source, timeline};

    fn plan(source: &Source, target: Target) -> Plan {
        choose(&target.histories(source), target, None, &Read::new()).unwrap().plan
    }

    #[test]
    fn a_pinned_target_gives_the_same_plan_after_the_store_has_grown() {
        let before = source([timeline(id(1), &[5], &[(6, 6), (7, 7)])]);
        let after =
            source([timeline(id(1), &[5, 6, 9], &[(6, 6), (7, 7), (8, 9)]), timeline(id(2), &[7], &[])]);
        for until in [Until::Backup, Until::End, Until::Revision(7), Until::Time(point(6).at)] {
            let target = Target { until, backup: None };
            let checked = plan(&before, target);
            assert_eq!(plan(&after, target.pinned(&before, &checked)), checked, "{until:?}");
        }
    }

    #[test]
    fn the_log_replaces_another_units_backup_only_if_one_history_has_its_revision_at_its_time() {
        let logged = timeline(id(1), &[5], &[(6, 50), (51, 52), (53, 100)]);
        let until = |source: &Source, revision, at| {
            Target::in_place_of(Point { revision, at: point(at).at }, source).map(|target| target.until)
        };
        let one = source([logged.clone()]);
        assert_eq!(until(&one, 50, 51), Some(Until::Revision(50)));
        assert_eq!(until(&one, 50, 70), None, "the cluster was beyond that revision by then");
        assert_eq!(until(&one, 53, 20), None, "the revision had not happened by then");
        assert_eq!([until(&one, 4, 4), until(&one, 101, 101)], [None, None]);
        assert_eq!(until(&source([logged, timeline(id(2), &[40], &[(41, 60)])]), 50, 51), None);
    }

    #[test]
    fn a_time_stays_a_time_if_a_later_timeline_has_its_revision_too() {
        let first = timeline(id(1), &[5], &[(6, 6), (7, 7), (8, 8)]);
        let target = Target { until: Until::Time(point(7).at), backup: None };
        let checked = plan(&source([first.clone()]), target);
        let forked = source([first, continuing(6, timeline(id(2), &[], &[(7, 9)]))]);
        assert_eq!(target.pinned(&forked, &checked).in_words(Front::Charm), " time=1970-01-01T00:00:07.000Z");
    }

    #[test]
    fn the_latest_state_is_not_pinned_to_a_revision_that_would_be_refused() {
        let latest = Target { until: Until::End, backup: None };
        let pinned = |differs_from| {
            let source = ambiguity::tests::branched(&[(7, 8)], differs_from);
            latest.pinned(&source, &plan(&source, latest)).until
        };
        assert_eq!(pinned(7), Until::End);
        assert_eq!(pinned(i64::MAX), Until::Revision(8));
    }
}
