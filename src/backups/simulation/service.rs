//! One unit's service: the real decisions, and in place of its loops one turn for each tick.

use super::cluster::State;
use super::shelf::Shelf;
use super::stage::{Link, Stage};
use crate::backups::catalog::{Manifest, Point, Segment, Timeline, TimelineId};
use crate::decide::backups::duty::{Known, View};
use crate::decide::backups::retention::{self, Policy};
use crate::decide::rig::worlds::{member, status};
use crate::etcd::MemberStatus;
use crate::world::backups::{BackupService, Location, Settings, Standing};

#[derive(Clone, Default)]
pub struct Disk(Vec<(TimelineId, Segment, Vec<(State, u64)>)>);

pub struct Report {
    pub is_well: bool,
    pub is_critical: bool,
    pub is_about_clocks: bool,
    pub words: String,
}

#[derive(Default)]
struct Process {
    known: Known,
    look_ms: u64,
    failing_s: Option<u64>,
    open: Vec<(State, u64)>,
}

#[derive(Default, derive_more::Display)]
#[display("{standing:?}")]
pub struct Service {
    unit: usize,
    pub disk: Disk,
    pub standing: Option<Standing>,
    pub reported_ms: u64,
    pub reported_skew_ms: i64,
    pub remembers_ms: u64,
    position: Option<(TimelineId, i64)>,
    process: Option<Process>,
}

impl Service {
    pub fn new(unit: usize) -> Service {
        Service { unit, ..Service::default() }
    }

    pub fn kill(&mut self) {
        self.process = None;
    }

    pub fn report(&self, stage: &Stage) -> Option<Report> {
        let standing = self.standing.clone()?;
        let (words, is_critical) = (standing.to_string(), standing.is_critical);
        let service = BackupService { standing: Some(standing), ..BackupService::default() };
        let is_well = service.trouble(stage.wall_ms(self.unit) / 1000).is_none();
        Some(Report { is_well, is_critical, is_about_clocks: false, words })
    }

    pub fn create_backup(&mut self, _: &mut Stage, _: bool) {}

    /// Returns the store as it was before, if something was deleted.
    pub fn turn(&mut self, stage: &mut Stage) -> Option<Shelf> {
        let (unit, wall_ms, at) = (self.unit, stage.wall_ms(self.unit), stage.shelf_of(self.unit));
        let (now_s, link) = (wall_ms / 1000, stage.machines[unit].link);
        let settings = Settings {
            source: String::new(),
            cluster: stage.etcd.clusters[stage.machines[unit].told].id,
            location: Location::Directory(String::new()),
            quota_bytes: 0,
            proxies: Default::default(),
            schedule: "0/6:00".into(),
            keep: stage.keep,
            log_window_s: stage.window_ms / 1000,
            recipients: vec![],
            keys: None,
        };
        self.position.take_if(|(id, _)| self.standing.is_none() || id.cluster != settings.cluster);
        let fresh =
            || Process { known: Known { started_s: now_s, ..Known::default() }, ..Process::default() };
        let mut process = self.process.take().unwrap_or_else(fresh);
        let mut shelf = std::mem::take(&mut stage.shelves[at]);
        let (own, id) = (stage.member(unit), |unit| member(unit as u32, false).id);
        process.known.member = own.map(|own| MemberStatus {
            raft_leader: Some(id(own.leader)),
            revision: own.revision(),
            ..status(&member(unit as u32, false))
        });
        let is_full_due = process.known.why_full(&settings, !self.disk.0.is_empty(), now_s).is_some();
        if stage.now_ms >= process.look_ms || is_full_due && link == Link::Works {
            process.look_ms = stage.now_ms + if link == Link::Hangs { 60_000 } else { 30_000 };
            process.failing_s = process.failing_s.or(Some(now_s));
            if let Some(own) = own.filter(|_| link == Link::Works) {
                let mine = shelf.source.timelines.iter().filter(|it| it.id.cluster == own.id);
                let empty = |number| Timeline::empty("", TimelineId { cluster: own.id, number });
                let mut timeline = mine.max_by_key(|it| it.id).cloned().unwrap_or(empty(1));
                if timeline.points().any(|point| point.revision > own.revision()) {
                    timeline = empty(timeline.id.number + 1);
                }
                let stored = timeline.log_end().or(timeline.restorable()).unwrap_or(own.revision());
                let before = self.position.filter(|(id, _)| *id == timeline.id);
                self.position = Some((
                    timeline.id,
                    before.map_or(stored, |(_, at)| at.max(timeline.log_end().unwrap_or(0))),
                ));
                let etcd_version = process.known.member.as_ref().unwrap().version.to_string();
                let manifest = Some(Manifest {
                    format: 1,
                    bytes: 1,
                    sha256: String::new(),
                    etcd_version,
                    recipients: vec![],
                });
                let sharers =
                    (0..stage.machines.len()).filter(|it| stage.shelf_of(*it) == at).map(id).collect();
                process.known.view = Some(View { timeline, manifest, drill: None, sharers });
                process.failing_s = None;
            }
            process.known.note_lag(own.map(|own| own.revision()), now_s);
        }
        if let Some((own, (timeline, at))) =
            own.zip(self.position).filter(|_| process.known.works() && stage.window_ms > 0)
        {
            if !process.open.is_empty() {
                let point = |entry: &(State, u64)| Point {
                    revision: stage.etcd.states[entry.0].revision,
                    at_ms: entry.1,
                };
                let (first, last) = (point(&process.open[0]), point(process.open.last().unwrap()));
                self.disk.0.push((
                    timeline,
                    Segment { first, last, is_encrypted: false },
                    std::mem::take(&mut process.open),
                ));
                self.position = Some((timeline, last.revision));
            } else {
                process.open = (at.max(own.compacted) + 1..=own.revision())
                    .map(|it| (own.at(it).unwrap(), wall_ms))
                    .collect();
            }
        }
        let mut before = None;
        if link == Link::Works {
            self.disk
                .0
                .drain(..)
                .for_each(|(timeline, segment, content)| shelf.put_segment(timeline, segment, content));
            if let Some(own) = own.filter(|_| process.known.why_full(&settings, false, now_s).is_some()) {
                let current = process.known.view.as_ref().unwrap().timeline.id;
                shelf.put_full(
                    current,
                    Point { revision: own.revision(), at_ms: wall_ms },
                    (own.present(), stage.now_ms),
                );
                let policy =
                    Policy { keep: stage.keep, log_window_ms: stage.window_ms, now_ms: wall_ms, current };
                let gone: Vec<String> = retention::expired(&shelf.source, policy).collect();
                before = (!gone.is_empty()).then(|| shelf.clone());
                shelf.delete(|name| gone.iter().any(|it| it == name));
                process.look_ms = 0;
            }
        }
        self.standing =
            Some(process.known.standing(&settings, process.failing_s.map(|it| (it, "fails")), now_s));
        (self.reported_ms, self.reported_skew_ms) = (stage.now_ms, stage.machines[unit].skew_ms);
        (self.process, stage.shelves[at]) = (Some(process), shelf);
        before
    }
}
