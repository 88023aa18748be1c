//! What each of the service's loops does in one tick.

use std::time::Duration;

use etcd_charm_rules::world::backups::{Location, Settings};
use futures_util::FutureExt as _;

use super::{Disk, Listing, Process, Servers, Snapshot, Watch, agreement, read_clock, servers, snapshot};
use crate::built_in::limit::BackupSize;
use crate::catalog::listing::{self, Depth};
use crate::catalog::retention::Expired;
use crate::catalog::tests::at_once;
use crate::catalog::{Manifest, Source, Timeline, audit, flaws, history};
use crate::coordinator::clocks::ClockReading;
use crate::coordinator::lineage::{self, Lineage};
use crate::coordinator::tests::{self, settings};
use crate::coordinator::{Audit, Coordinator, Disposition, Found, ListingStart, Member, Start, WatchEnd};
use crate::format::names::{Drill, Full, Point, Segment, Sums, Tip};
use crate::restore::plan;
use crate::simulation::cluster::Cluster;
use crate::simulation::defects::Defect;
use crate::simulation::shelf::{self, Backup, Entry, Shelf};
use crate::simulation::small_disk::{self, SEGMENT_BYTES};
use crate::simulation::stage::{Link, MINUTE, RECIPIENT, Stage, TICK};
use crate::simulation::store_rules::refusal;
use crate::store::writer::unless_stored;
use crate::time::Timestamp;

/// So many segments fill a unit's spool.
const SPOOL_MAX: usize = 60;

/// The manifest of every simulated backup.
fn manifest() -> Manifest {
    Manifest { recipients: vec![RECIPIENT.to_owned()], ..tests::manifest() }
}

/// Whether a full backup is known to be in the store.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Placed {
    Yes,
    /// The backup still waits for its timeline, or has failed.
    No,
    StoreFull,
    /// The backup does not fit into the built-in store.
    TooLarge(BackupSize),
}

/// One unit's surroundings during its turn.
pub(super) struct Turn<'a> {
    pub stage: &'a Stage,
    pub unit: usize,
    pub shelf: &'a mut Shelf,
    pub disk: &'a mut Disk,
    pub random: fastrand::Rng,
}

impl<'a> Turn<'a> {
    pub fn now(&self) -> ClockReading {
        read_clock(self.stage, self.unit)
    }

    pub fn member(&self) -> Option<&'a Cluster> {
        self.stage.member(self.unit)
    }

    pub fn reaches_store(&self) -> bool {
        self.stage.machines[self.unit].link == Link::Works
    }

    pub fn settings(&self) -> Settings {
        let told = &self.stage.etcd.clusters[self.stage.machines[self.unit].told];
        let usual = settings(told.id, told.era);
        Settings {
            location: if self.stage.options.is_built_in {
                Location::built_in()
            } else {
                usual.location.clone()
            },
            keep: self.stage.options.keep,
            tiers: self.stage.options.tiers,
            log_window_s: self.stage.options.window.as_secs(),
            recipients: self.stage.recipients.keys().to_vec(),
            addresses: [[10, 0, 0, 1].into()].into(),
            ..usual
        }
    }

    fn spool(&self) -> Vec<Segment> {
        self.disk.spool.keys().copied().collect()
    }

    fn has_spool_room(&self, coordinator: &Coordinator) -> bool {
        let limit_bytes = coordinator.spool_limit_bytes();
        let count = self.disk.spool.len();
        count < SPOOL_MAX && count as u64 * SEGMENT_BYTES < limit_bytes
    }

    pub fn save(&mut self, process: &Process) {
        self.disk.saved.clone_from(&process.coordinator.saved);
    }

    pub fn start(&self) -> Process {
        let coordinator = Coordinator::new(
            self.settings(),
            self.disk.saved.clone(),
            &self.stage.boot(self.unit),
            self.now(),
        );
        Process {
            coordinator,
            known: Source::folded(""),
            listing: None,
            watch: None,
            snapshot: None,
            compared_at: Timestamp::ZERO,
            failed_at: Timestamp::ZERO,
            restarts: self.stage.machines[self.unit].restarts,
            turns: 0,
        }
    }

    pub fn check_addresses(&self, process: &mut Process) {
        let has_address = !self.stage.is_copy || self.stage.has(Defect::CopyIgnoresItsAddress);
        let _ = process.coordinator.check_addresses(|_| has_address);
    }

    pub fn poll_member(&mut self, process: &mut Process) {
        let restarts = self.stage.machines[self.unit].restarts;
        let has_restarted = process.restarts != restarts;
        // A request may hang during a restart, while the other loops already reach the new server.
        if has_restarted && self.random.bool() {
            return;
        }
        process.restarts = restarts;
        if has_restarted || self.ask_member(process).is_none() {
            process.compared_at = Timestamp::ZERO;
            process.coordinator.member_fails();
        }
    }

    fn ask_member(&self, process: &mut Process) -> Option<()> {
        let stage = self.stage;
        let coordinator = &mut process.coordinator;
        let member = self.member()?;
        if stage.etcd.is_reported(self.unit) {
            coordinator.member_has_diverged();
            return None;
        }
        let quorum = stage.quorum(stage.machines[self.unit].cluster);
        if stage.now >= process.compared_at + MINUTE / 2 || coordinator.awaits_comparison() {
            if !agreement::check_data(stage, self.unit, coordinator) {
                return None;
            }
            let others = quorum.iter().filter(|other| **other != self.unit);
            coordinator.saved.clocks.compare(
                others.map(|other| ClockReading { wall: read_clock(stage, *other).wall, ..self.now() }),
            );
            process.compared_at = stage.now;
        }
        let mut voters: Vec<usize> = if member.voters == 1 { quorum } else { (0..member.voters).collect() };
        let leader = stage.etcd.clusters[stage.machines[self.unit].cluster].leader;
        voters.sort_by_key(|voter| *voter != leader);
        let voters = voters.into_iter().map(|voter| stage.member_id(voter)).collect();
        let own = Member {
            id: stage.member_id(self.unit),
            minor: manifest().minor().unwrap(),
            db_bytes: small_disk::backup_size(stage).snapshot_bytes,
            users: manifest().users,
            voters,
        };
        coordinator.member_answers(coordinator.begin_read(), own, member.revision());
        Some(())
    }

    pub fn list(&mut self, process: &mut Process) {
        if process.listing.is_none()
            && self.reaches_store()
            && let Some(depth) = process.coordinator.due_audit()
        {
            self.audit(process, depth);
        }
        let coordinator = &mut process.coordinator;
        let now = self.stage.now;
        if process.listing.is_none() && coordinator.is_listing_due() {
            let end = now + TICK * u32::from(self.random.u8(..4) == 0);
            let start = coordinator.begin_listing(&self.spool());
            process.listing = Some(match self.stage.machines[self.unit].link {
                Link::Works => {
                    let mut source = process.known.clone();
                    at_once(listing::poll(self.shelf, &mut source, start.scope));
                    Listing { start, ends_at: end, source: Some(source) }
                }
                Link::Refuses => Listing { start, ends_at: now, source: None },
                Link::Hangs => Listing { start, ends_at: now + MINUTE, source: None },
            });
        }
        match process.listing.take_if(|listing| now >= listing.ends_at) {
            Some(Listing { start, source: Some(source), .. }) => self.end_listing(process, start, source),
            Some(_) => coordinator.listing_fails(),
            None => {}
        }
    }

    fn end_listing(&mut self, process: &mut Process, start: ListingStart, source: Source) {
        let coordinator = &mut process.coordinator;
        let own = self.stage.member_id(self.unit);
        // A watch that has broken says so at once.
        if process.watch.as_ref().is_some_and(|watch| !self.is_still(watch.servers)) {
            self.record(process);
            return self.end_listing(process, start, source);
        }
        let answer = self.member().map(|member| shelf::answer(member, coordinator.tip_to_prove(&source)));
        let found = Found { source: &source, manifest: Some(manifest()), answer };
        coordinator.end_listing(start, found, &self.spool(), self.random.u32(..));
        let may_mark = self.reaches_store() && coordinator.is_on_own_machine();
        if may_mark && coordinator.misses_backups() {
            self.shelf.names.is_lost = true;
            coordinator.list_again();
        } else if may_mark && !self.shelf.names.members.contains(&own) {
            self.shelf.names.members.push(own);
        }
        process.known = source;
        self.save(process);
    }

    /// Whether the member still runs as it did. Without a quorum it does.
    fn is_still(&self, servers: Servers) -> bool {
        servers == Servers::of_unit(self.stage, self.unit)
    }

    fn open_watch(&mut self, coordinator: &mut Coordinator) -> Option<Watch> {
        self.disk.spool.retain(|segment, _| coordinator.disposition(segment) != Disposition::Delete);
        if !self.has_spool_room(coordinator) {
            return None;
        }
        let start = coordinator.where_to_start()?;
        let member = self.member()?;
        let revision = if let Start::From(tip) = start { tip.revision } else { member.revision() };
        let seen = member.at(revision).map(|state| Tip { revision, fingerprint: state as u64 });
        if agreement::collect_votes(self.stage, self.unit).is_disputed() {
            return None;
        }
        if !coordinator.begin_recording(start, seen, self.random.u32(..)) {
            return None;
        }
        Some(Watch { servers: servers(self.stage, self.unit)?, last: revision, open: Vec::new() })
    }

    pub fn record(&mut self, process: &mut Process) {
        let coordinator = &mut process.coordinator;
        let Some(Watch { servers, mut last, mut open }) = process.watch.take() else {
            process.watch = self.open_watch(coordinator);
            return;
        };
        let timeline = match coordinator.recorded_timeline() {
            Some(timeline) if self.has_spool_room(coordinator) => timeline,
            _ => return coordinator.end_recording(WatchEnd::Interrupted),
        };
        if let Some(end) = open.last() {
            let first = Point {
                revision: last + 1 - open.len() as i64,
                at: open.iter().map(|it| it.after).min().unwrap(),
            };
            let last = Point { revision: last, at: open.iter().map(|it| it.at).max().unwrap() };
            let sums = Some(Sums { fingerprint: end.state as u64, crc32c: 0 });
            let is_encrypted = !coordinator.settings.recipients.is_empty();
            let is_damaged = false;
            let segment = Segment { timeline, first, last, sums, is_encrypted, is_damaged };
            self.disk.spool.insert(segment, std::mem::take(&mut open));
            coordinator.note_recorded(&segment);
            self.disk.saved.clone_from(&coordinator.saved);
        }
        if !self.is_still(servers) {
            return coordinator.end_recording(WatchEnd::Interrupted);
        }
        let lagging = self.stage.lagging_member(self.unit);
        let member = self.member().or(lagging);
        let mut received = member.map_or(last, Cluster::revision);
        if lagging.is_some() {
            received = received.min(last + i64::from(process.turns.is_multiple_of(2)));
        }
        for revision in last + 1..=received {
            let Some(state) = member.unwrap().at(revision).filter(|it| !self.stage.etcd.huge.contains(it))
            else {
                // What has arrived before it is kept first.
                if open.is_empty() {
                    return coordinator.end_recording(WatchEnd::Gap);
                }
                break;
            };
            let time = coordinator.time_of(revision);
            open.push(Entry { state, after: time.earliest, at: time.latest });
            last = revision;
        }
        process.watch = Some(Watch { servers, last, open });
    }

    pub fn upload(&mut self, process: &mut Process) {
        self.disk.spool.retain(|segment, _| process.coordinator.disposition(segment) != Disposition::Delete);
        if !self.reaches_store() {
            return;
        }
        while let Some(origin) = process.coordinator.unsent_origin() {
            self.save(process);
            let existed = self.shelf.folder(origin.timeline).origin.replace(origin).is_some();
            if !self.is_written(existed) {
                return;
            }
            process.coordinator.note_sent(origin);
        }
        let mut due = self.spool();
        let ignores_lag =
            self.stage.has(Defect::LaggingMemberKeepsUploading) && self.stage.machines[self.unit].is_lagging;
        due.retain(|segment| ignores_lag || process.coordinator.disposition(segment) == Disposition::Upload);
        // A backlog takes a while.
        for segment in due.into_iter().take(10) {
            match process.coordinator.admission(&segment, SEGMENT_BYTES) {
                Disposition::Keep if !self.stage.has(Defect::UploadsIgnoreTheLimit) => return,
                Disposition::Delete => {
                    self.disk.spool.remove(&segment);
                    continue;
                }
                Disposition::Keep | Disposition::Upload => {}
            }
            let existed = self.shelf.stored_at(Expired::Segment(segment)).is_some();
            self.shelf.put_segment(segment, self.disk.spool[&segment].clone(), self.stage.now);
            if !self.is_written(existed) {
                return;
            }
            self.disk.spool.remove(&segment);
            process.coordinator.note_uploaded(&segment, SEGMENT_BYTES);
        }
    }

    /// Whether the service learns that the store has an object that it has sent. `existed`: the store had it before.
    fn is_written(&mut self, existed: bool) -> bool {
        let rules = &self.stage.store_rules;
        let answer = if existed && rules.immutable_for.is_some() {
            Err(refusal())
        } else {
            rules.answer(&mut self.random)
        };
        let compares = !self.stage.has(Defect::RepeatedWriteFails);
        unless_stored(answer, std::future::ready(compares)).now_or_never().unwrap().is_ok()
    }

    /// Like `Lister::audit`, without the regular listing that follows.
    pub fn audit(&self, process: &mut Process, depth: Depth) -> Source {
        let found = at_once(listing::folded(&*self.shelf, "", depth));
        let outcome = audit::correct(&mut process.known, found.clone());
        let audit = Audit { begun_at: process.coordinator.now(), pages: found.pages::<Shelf>(), outcome };
        process.coordinator.audited(depth, audit);
        found
    }

    /// Lists what is new without any delay, as the jobs do between their steps.
    pub fn list_now(&mut self, process: &mut Process) {
        process.coordinator.list_again();
        let start = process.coordinator.begin_listing(&self.spool());
        let mut source = process.known.clone();
        at_once(listing::poll(self.shelf, &mut source, start.scope));
        process.listing = None;
        self.end_listing(process, start, source);
    }

    pub fn jobs(&mut self, process: &mut Process) {
        let is_due =
            process.coordinator.due_full_backup().is_some() || process.coordinator.due_drill(true).is_some();
        let has_paused = self.stage.now >= process.failed_at + MINUTE / 6;
        if process.snapshot.is_none() && is_due && has_paused && self.reaches_store() {
            self.audit(process, Depth::LATEST);
            self.list_now(process);
            if process.coordinator.due_full_backup().is_some() {
                process.snapshot = snapshot(self.stage, self.unit, process.coordinator.time().latest, false);
            } else if process.coordinator.due_drill(true).is_some() {
                self.drill(process);
            }
        }
        let was_waiting = process.snapshot.is_some();
        let placed = self.place(&mut process.snapshot);
        if let Placed::TooLarge(size) = placed {
            process.coordinator.backup_was_too_large(size);
        }
        if placed == Placed::Yes {
            process.coordinator.took_full();
        } else if was_waiting && process.snapshot.is_none() {
            process.failed_at = self.stage.now;
            process.coordinator.full_backup_fails();
        }
    }

    /// Rebuilds the last revision that the store has, in place of waiting for the present one.
    fn drill(&mut self, process: &mut Process) {
        agreement::compare(self.stage);
        if self.stage.etcd.is_diverged(self.unit) {
            return;
        }
        let source = self.shelf.list_to(Depth::LATEST);
        let member = self.member().unwrap();
        // The service's last proof may be from before the cluster was set back.
        let lineage = |newest: &Timeline| {
            lineage::of(newest, &self.settings(), u32::MAX, shelf::answer(member, newest.tip()))
        };
        if source.timelines.last().map(lineage) == Some(Lineage::Foreign) {
            return;
        }
        let newest = history::newest(&source).unwrap();
        let plan = plan::to_revision(&newest, newest.last_restorable(), None).unwrap();
        if plan.revision < member.first {
            return;
        }
        let is_same = self.shelf.rebuild(&plan).last().is_some_and(|state| member.line.contains(state));
        let has_passed = is_same || !self.stage.options.has_log();
        let at = process.coordinator.time().latest;
        let scope = manifest().scope();
        self.shelf.names.drills.push(Drill { backup: plan.full.id, at, scope, has_passed });
        self.list_now(process);
    }

    /// Like the end of `Taker::take`, and of `create-backup`.
    pub fn place(&mut self, waiting: &mut Option<Snapshot>) -> Placed {
        let is_on =
            |it: &Snapshot| servers(self.stage, self.unit) == Some(it.servers) && self.reaches_store();
        let Some(snapshot) = waiting.take().filter(is_on) else { return Placed::No };
        let source = self.shelf.list_to(Depth::LATEST);
        let member = self.member().unwrap();
        let settings = self.settings();
        let saved = &self.disk.saved;
        let is_missing = saved.misses_backups(&settings, &source);
        let has_log = settings.has_log();
        let home = lineage::timeline_for_backup(&source, saved, &settings, snapshot.id.revision);
        let timeline = match home
            .filter(|(_, tip)| shelf::answer(member, Some(*tip)).fingerprint == Some(tip.fingerprint))
        {
            _ if is_missing && !snapshot.accepts_loss => return Placed::No,
            Some((timeline, _)) => timeline,
            None if has_log
                && !is_missing
                && self.stage.now < snapshot.taken_at + Duration::from_secs(45) =>
            {
                *waiting = Some(snapshot);
                return Placed::No;
            }
            None => {
                let of = |newest: &Timeline| {
                    lineage::of(newest, &settings, saved.era(&settings), shelf::answer(member, newest.tip()))
                };
                if source.timelines.last().map(of) == Some(Lineage::Superseded) && !snapshot.accepts_loss {
                    return Placed::No;
                }
                let origin = lineage::home_without_log(&source, saved, &settings, snapshot.id);
                self.shelf.folder(origin.timeline).origin = Some(origin);
                origin.timeline
            }
        };
        let size = small_disk::backup_size(self.stage);
        if self.stage.options.is_built_in && self.usage().check_backup(size).is_err() {
            return Placed::TooLarge(size);
        }
        if self.stage.store_rules.is_full {
            return Placed::StoreFull;
        }
        let is_encrypted = !settings.recipients.is_empty();
        let full = Full::new(timeline, snapshot.id, is_encrypted, Some(size.packed_bytes));
        let Snapshot { state, taken_at, .. } = snapshot;
        self.shelf.put_full(Backup { full, state, taken_at, stored_at: self.stage.now });
        if !self.is_written(false) {
            return Placed::No;
        }
        if snapshot.accepts_loss {
            self.shelf.names.accepted = flaws::accepted(&history::all(&self.shelf.list()));
            self.shelf.names.is_lost = false;
        }
        Placed::Yes
    }
}
