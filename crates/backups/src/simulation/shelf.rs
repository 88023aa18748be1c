//! The model of a store, and what the actions make of it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::ControlFlow;

use super::cluster::{Cluster, State};
use crate::catalog::folders::{Folders, LogObject};
use crate::catalog::folding::Cuts;
use crate::catalog::listing::{self, Depth};
use crate::catalog::retention::Expired;
use crate::catalog::tests::at_once;
use crate::catalog::{Source, Timeline};
use crate::coordinator;
use crate::coordinator::lineage::{self, Answer, Lineage};
use crate::format::names::{Full, Point, Segment, TimelineId, Tip};
use crate::front::Front;
use crate::restore::ambiguity;
use crate::restore::by_time::{self, Stretch};
use crate::restore::plan::Plan;
use crate::restore::refusal::Unavailable;
use crate::restore::target::{self, Living, Target, Until};
use crate::time::Timestamp;

#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub enum Wish {
    #[display("revision={_0}")]
    Revision(i64),
    #[display("time={_0}")]
    Time(Timestamp),
    #[display("revision=latest")]
    Latest,
}

#[derive(Debug)]
pub struct Restored {
    /// The full backup's state, and that after each replayed revision.
    pub path: Vec<State>,
    pub warning: Option<String>,
}

impl Restored {
    pub fn state(&self) -> State {
        *self.path.last().unwrap()
    }

    pub fn warns(&self, words: &str) -> bool {
        self.warning.as_ref().is_some_and(|warning| warning.contains(words))
    }
}

/// A full backup, and the truth about it.
#[derive(Debug, Clone, Copy)]
pub struct Backup {
    pub full: Full,
    pub state: State,
    pub taken_at: Timestamp,
    pub stored_at: Timestamp,
}

/// One revision in a segment.
#[derive(Debug, Clone, Copy)]
pub struct Entry {
    pub state: State,
    pub after: Timestamp,
    pub at: Timestamp,
}

#[derive(Clone, Default)]
struct StoredSegment {
    entries: Vec<Entry>,
    stored_at: Timestamp,
}

#[derive(Clone, Default)]
pub struct Shelf {
    /// The names, as they are in the folders.
    pub names: Source,
    snapshots: BTreeMap<(TimelineId, Point), Backup>,
    logs: BTreeMap<Segment, StoredSegment>,
    /// The states in the segments that a service has deleted, and when it did.
    pub pruned: BTreeMap<State, Timestamp>,
    /// The revisions of the full backups and origins that the store has lost.
    pub lost: BTreeSet<i64>,
    /// The states in the segments that the store has lost.
    pub lost_states: BTreeSet<State>,
    /// In how many segments each state is.
    logged: BTreeMap<State, usize>,
}

/// What a member says about a tip. A state's fingerprint is its index.
pub fn answer(member: &Cluster, tip: Option<Tip>) -> Answer {
    let fingerprint = tip.and_then(|tip| member.at(tip.revision)).map(|state| state as u64);
    Answer { revision: member.revision(), fingerprint }
}

impl fmt::Display for Shelf {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for mut timeline in self.list().timelines {
            Cuts::default().fold(&mut timeline);
            let fulls: Vec<i64> = timeline.fulls.iter().map(|full| full.id.revision).collect();
            let log: Vec<_> =
                timeline.segments.iter().map(|it| it.first.revision..=it.last.revision).collect();
            let origin = timeline.origin.map_or(timeline.id.to_string(), |origin| origin.to_string());
            writeln!(f, "  {origin} {fulls:?} {log:?}")?;
        }
        writeln!(f)
    }
}

impl Folders for Shelf {
    /// The logs of a simulation are short, and must still take several pages.
    const PAGE: usize = 16;

    async fn outline(&self, _: &str) -> anyhow::Result<Source> {
        let bare = |timeline: &Timeline| Timeline { origin: timeline.origin, ..Timeline::empty(timeline.id) };
        Ok(Source {
            timelines: self.names.timelines.iter().map(bare).collect(),
            drills: self.names.drills.clone(),
            members: self.names.members.clone(),
            is_lost: self.names.is_lost,
            accepted: self.names.accepted.clone(),
            expiries: self.names.expiries.clone(),
            ..Source::default()
        })
    }

    async fn list_fulls(&self, _: &str, timeline: &mut Timeline) -> anyhow::Result<()> {
        timeline.fulls.clone_from(&self.names.timeline(timeline.id).unwrap().fulls);
        Ok(())
    }

    async fn list_log(
        &self,
        _: &str,
        timeline: TimelineId,
        from: i64,
        mut found: impl FnMut(LogObject) -> ControlFlow<()>,
    ) -> anyhow::Result<()> {
        let Some(stored) = self.names.timeline(timeline) else { return Ok(()) };
        let first = stored.segments.partition_point(|segment| segment.last.revision < from);
        for &segment in &stored.segments[first..] {
            if found(LogObject::Segment { segment, bytes: 1 }).is_break() {
                break;
            }
        }
        Ok(())
    }
}

impl Shelf {
    pub fn folder(&mut self, id: TimelineId) -> &mut Timeline {
        let timelines = &mut self.names.timelines;
        let place = timelines.binary_search_by_key(&id, |it| it.id).unwrap_or_else(|place| {
            timelines.insert(place, Timeline::empty(id));
            place
        });
        &mut timelines[place]
    }

    pub fn put_full(&mut self, backup: Backup) {
        let full = backup.full;
        self.snapshots.insert((full.timeline, full.id), backup);
        let fulls = &mut self.folder(full.timeline).fulls;
        fulls.push(full);
        fulls.sort();
        fulls.dedup();
    }

    pub fn put_segment(&mut self, segment: Segment, entries: Vec<Entry>, stored_at: Timestamp) {
        if !self.logs.contains_key(&segment) {
            entries.iter().for_each(|entry| *self.logged.entry(entry.state).or_default() += 1);
            self.logs.insert(segment, StoredSegment { entries, stored_at });
            let segments = &mut self.folder(segment.timeline).segments;
            let place = segments.partition_point(|other| other.last.revision <= segment.last.revision);
            segments.insert(place, segment);
        }
    }

    pub fn delete(&mut self, object: Expired) {
        match object {
            Expired::Full(full) => {
                self.snapshots.remove(&(full.timeline, full.id));
                self.folder(full.timeline).fulls.retain(|other| *other != full);
            }
            Expired::Segment(segment) => {
                let segment = Segment { is_damaged: false, ..segment };
                for entry in self.logs.remove(&segment).unwrap_or_default().entries {
                    *self.logged.entry(entry.state).or_default() -= 1;
                }
                self.folder(segment.timeline).segments.retain(|other| *other != segment);
            }
            Expired::Origin(origin) => self.folder(origin.timeline).origin = None,
            Expired::Drill(drill) => self.names.drills.retain(|other| *other != drill),
            Expired::Member(id) => self.names.members.retain(|other| *other != id),
            Expired::Expiry(expiry) => self.names.expiries.retain(|other| *other != expiry),
        }
        self.names.sort();
    }

    pub fn objects(&self) -> Vec<Expired> {
        let segments = self.logs.keys().copied().map(Expired::Segment);
        let origins = self.names.timelines.iter().filter_map(|it| it.origin).map(Expired::Origin);
        segments.chain(origins).chain(self.names.fulls().copied().map(Expired::Full)).collect()
    }

    /// When a segment or a full backup was stored, if it is there.
    pub fn stored_at(&self, object: Expired) -> Option<Timestamp> {
        match object {
            Expired::Full(full) => Some(self.snapshots.get(&(full.timeline, full.id))?.stored_at),
            Expired::Segment(segment) => {
                Some(self.logs.get(&Segment { is_damaged: false, ..segment })?.stored_at)
            }
            _ => None,
        }
    }

    /// Deletes an object for a service.
    pub fn prune(&mut self, object: Expired, now: Timestamp) {
        if let Expired::Segment(segment) = object
            && let Some(stored) = self.logs.get(&segment)
        {
            self.pruned.extend(stored.entries.iter().map(|entry| (entry.state, now)));
        }
        self.delete(object);
    }

    pub fn lose(&mut self, random: &mut fastrand::Rng) {
        if let Some(object) = random.choice(self.objects()) {
            self.lose_object(object);
        }
    }

    pub fn lose_last_segment(&mut self) {
        if let Some(segment) = self.logs.keys().next_back() {
            self.lose_object(Expired::Segment(*segment));
        }
    }

    fn lose_object(&mut self, object: Expired) {
        self.lost.extend(match object {
            Expired::Full(full) => Some(full.id.revision),
            Expired::Origin(origin) => Some(origin.tip.revision),
            _ => None,
        });
        if let Expired::Segment(segment) = object {
            self.lost_states.extend(self.logs[&segment].entries.iter().map(|entry| entry.state));
        }
        self.delete(object);
    }

    /// Everything that is there, without the code that lists it.
    pub fn list(&self) -> Source {
        let mut source = self.names.clone();
        source.timelines.iter_mut().for_each(Timeline::sort);
        source.sort();
        source
    }

    /// What an action sees.
    pub fn list_to(&self, depth: Depth) -> Source {
        at_once(listing::source(self, "", depth))
    }

    pub fn fulls(&self) -> impl Iterator<Item = State> {
        self.snapshots.values().map(|backup| backup.state)
    }

    pub fn backups(&self) -> impl Iterator<Item = &Backup> + Clone {
        self.snapshots.values()
    }

    pub fn has_logged(&self, state: State) -> bool {
        self.logged.get(&state).is_some_and(|count| *count > 0)
    }

    pub fn rebuild(&self, plan: &Plan) -> Vec<State> {
        let mut path = vec![self.snapshots[&(plan.full.timeline, plan.full.id)].state];
        for segment in &plan.segments {
            let wanted = plan.full.id.revision + path.len() as i64..=plan.revision;
            let all = (segment.first.revision..).zip(&self.logs[segment].entries);
            path.extend(all.filter(|(number, _)| wanted.contains(number)).map(|(_, entry)| entry.state));
        }
        path
    }

    pub fn restore(&self, wish: Wish, member: Option<&Cluster>) -> Result<Restored, Unavailable> {
        let until = match wish {
            Wish::Revision(revision) => Until::Revision(revision),
            Wish::Time(at) => Until::Time(at),
            Wish::Latest => Until::End,
        };
        self.restore_target(Target { until, backup: None }, member)
    }

    pub fn restore_target(&self, target: Target, member: Option<&Cluster>) -> Result<Restored, Unavailable> {
        let source = self.list_to(target.depth());
        let histories = target.histories(&source);
        let living = member.map(|member| {
            let settings = coordinator::tests::settings(member.id, member.era);
            let lineage = |newest: &Timeline| lineage::of(newest, &settings, 0, answer(member, newest.tip()));
            let is_proved = source.timelines.last().map(lineage) == Some(Lineage::Proved);
            Living { cluster: member.id, revision: member.revision(), is_proved }
        });
        let mut read = by_time::Read::new();
        if let Until::Time(at) = target.until {
            let stretch = |(revision, entry): (i64, &Entry)| Stretch {
                first: Point { revision, at: entry.after },
                last: Point { revision, at: entry.at },
            };
            for segment in by_time::to_read(&histories, at) {
                read.insert(
                    segment,
                    (segment.first.revision..).zip(&self.logs[&segment].entries).map(stretch).collect(),
                );
            }
        }
        let choice = target::choose(&histories, target, living, &read)?;
        if let Until::Revision(_) = target.until {
            let states = |segment: Segment| {
                self.logs[&segment].entries.iter().map(|entry| entry.state as u64).collect()
            };
            let to_read = ambiguity::to_read(&histories, &choice.plan);
            let digests = to_read.into_iter().map(|segment| (segment, states(segment))).collect();
            ambiguity::check(&histories, &choice.plan, &digests)?;
        }
        Ok(Restored { path: self.rebuild(&choice.plan), warning: choice.warning(Front::Charm) })
    }
}
