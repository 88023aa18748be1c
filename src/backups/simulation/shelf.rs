//! The model of a store, and what the actions make of it.

use std::collections::BTreeMap;

use super::cluster::{Cluster, State};
use crate::backups::catalog::{Full, Point, Segment, Source, Timeline, TimelineId};
use crate::decide::backups::plan;

#[derive(Debug, Clone, Copy)]
pub enum Wish {
    Revision(i64),
    Time(u64),
    Latest,
}

pub struct Restored {
    /// The full backup's state, and that after each replayed revision.
    pub path: Vec<State>,
    pub has_warning: bool,
}

#[derive(Clone, Default)]
pub struct Shelf {
    pub source: Source,
    pub snapshots: BTreeMap<(TimelineId, Point), (State, u64)>,
    pub logs: BTreeMap<(TimelineId, Segment), Vec<(State, u64)>>,
}

impl Shelf {
    pub fn timeline(&mut self, id: TimelineId) -> &mut Timeline {
        if !self.source.timelines.iter().any(|it| it.id == id) {
            self.source.timelines.push(Timeline::empty("", id));
        }
        self.source.timelines.iter_mut().find(|it| it.id == id).unwrap()
    }

    pub fn put_full(&mut self, timeline: TimelineId, id: Point, content: (State, u64)) {
        self.snapshots.insert((timeline, id), content);
        self.timeline(timeline).fulls.push(Full { id, is_encrypted: false, bytes: Some(1) });
        self.timeline(timeline).fulls.sort();
    }

    pub fn put_segment(&mut self, timeline: TimelineId, segment: Segment, content: Vec<(State, u64)>) {
        self.logs.insert((timeline, segment), content);
        self.timeline(timeline).segments.push(segment);
        self.timeline(timeline).segments.sort();
    }

    pub fn delete(&mut self, is_gone: impl Fn(&str) -> bool) {
        for timeline in &mut self.source.timelines {
            let named = timeline.clone();
            timeline.fulls.retain(|full| !is_gone(&named.path(&full.manifest())));
            timeline.segments.retain(|segment| !is_gone(&named.path(&segment.object())));
            self.snapshots
                .retain(|(id, at), _| *id != named.id || timeline.fulls.iter().any(|it| it.id == *at));
            self.logs.retain(|(id, segment), _| *id != named.id || timeline.segments.contains(segment));
        }
    }

    pub fn lose(&mut self, random: &mut fastrand::Rng) {
        let Some((id, segment)) = random.choice(self.logs.keys()).copied() else { return };
        self.delete(|name| name == Timeline::empty("", id).path(&segment.object()));
    }

    pub fn fulls(&self) -> impl Iterator<Item = State> {
        self.snapshots.values().map(|(state, _)| *state)
    }

    pub fn stored_ms(&self, full: State) -> u64 {
        self.snapshots.values().filter(|it| it.0 == full).map(|it| it.1).min().unwrap()
    }

    pub fn has_logged(&self, state: State) -> bool {
        self.logs.values().rev().flatten().any(|entry| entry.0 == state)
    }

    fn path(&self, timeline: &Timeline, revision: i64, base: Option<Point>) -> Result<Vec<State>, String> {
        let plan = plan::to_revision(timeline, revision, base)?;
        let mut path = vec![self.snapshots[&(timeline.id, plan.full.id)].0];
        for segment in plan.segments {
            let wanted = plan.full.id.revision + path.len() as i64..=revision;
            let all = (segment.first.revision..).zip(&self.logs[&(timeline.id, segment)]);
            path.extend(all.filter(|(number, _)| wanted.contains(number)).map(|(_, entry)| entry.0));
        }
        Ok(path)
    }

    /// Paths that together have every revision that `list-backups` calls restorable.
    pub fn listed(&self) -> Vec<Result<Vec<State>, String>> {
        let mut all = Vec::new();
        for timeline in &self.source.timelines {
            for span in timeline.spans() {
                let mut revision = span.to.revision;
                while revision >= span.from.revision {
                    all.push(self.path(timeline, revision, None));
                    revision -= all.last().unwrap().as_ref().map_or(1, |path| path.len() as i64);
                }
            }
        }
        all
    }

    pub fn restore(&self, wish: Wish, member: Option<&Cluster>) -> Result<Restored, String> {
        let all = &self.source.timelines;
        let living =
            member.and_then(|own| all.iter().filter(|it| it.id.cluster == own.id).max_by_key(|it| it.id));
        let has_warning = living.zip(member).is_some_and(|(it, own)| it.restorable() < Some(own.revision()));
        let path = match wish {
            Wish::Revision(revision) => self.path(plan::timeline_with(all, revision)?, revision, None),
            Wish::Latest => {
                let timeline = plan::timeline_at(all, u64::MAX)?;
                self.path(timeline, plan::seen_by(timeline, u64::MAX).0, None)
            }
            Wish::Time(at_ms) => {
                let timeline = plan::timeline_at(all, at_ms)?;
                plan::why_replaced((timeline, all), member.map(|own| own.id), at_ms).map_or(Ok(()), Err)?;
                let (mut revision, open) = plan::seen_by(timeline, at_ms);
                for segment in open {
                    let seen =
                        self.logs[&(timeline.id, segment)].iter().take_while(|it| it.1 <= at_ms).count();
                    revision = revision.max(segment.first.revision + seen as i64 - 1);
                }
                plan::why_time_is_unknown(timeline, revision, at_ms).map_or(Ok(()), Err)?;
                self.path(timeline, revision, plan::full_by(timeline, at_ms))
            }
        };
        Ok(Restored { path: path?, has_warning })
    }
}
