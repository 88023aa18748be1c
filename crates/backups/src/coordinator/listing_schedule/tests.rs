//! Counts what is listed in a store with a week of steady writes.

use std::cell::Cell;
use std::ops::ControlFlow;

use anyhow::Result;
use etcd_charm_ports::etcd::MemberId;
use etcd_charm_rules::world::backups::Settings;

use super::*;
use crate::backup::read_back;
use crate::catalog::folders::{Folders, LogObject};
use crate::catalog::tests::{at_once, continuing, id, point, source, timeline, tip};
use crate::catalog::{Source, Timeline, audit, batches, history, listing};
use crate::coordinator::lineage::Answer;
use crate::coordinator::saved_state::{OwnTimeline, SavedState};
use crate::coordinator::tests::{at, manifest, member, settings};
use crate::coordinator::{Found, Start};
use crate::format::names::{Segment, Sums, TimelineId};

/// Revision N happens at second N, so these count both.
const SEGMENT: i64 = 4;
const BETWEEN_FULLS: i64 = 6 * 3600;
const WEEK: i64 = 28 * BETWEEN_FULLS;
/// What MinIO sends for a name, and for an answer without names.
const NAME_BYTES: usize = 350;
const ANSWER_BYTES: usize = 800;

#[derive(Default)]
struct Bucket {
    now: i64,
    /// The last revision of a segment that is gone.
    lost: Option<i64>,
    requests: Cell<usize>,
    bytes: Cell<usize>,
}

impl Bucket {
    fn count(&self, names: usize) {
        let requests = 1 + names / Bucket::PAGE;
        self.requests.update(|all| all + requests);
        self.bytes.update(|all| all + requests * ANSWER_BYTES + names * NAME_BYTES);
    }

    fn last_segment(&self) -> Segment {
        let last = self.now / SEGMENT * SEGMENT;
        timeline(id(1), &[], &[(last - SEGMENT + 1, last)]).segments[0]
    }
}

impl Folders for Bucket {
    const PAGE: usize = 1000;

    async fn outline(&self, _: &str) -> Result<Source> {
        // Three members, ten drills, and a timeline with its origin.
        self.count(15);
        let members = (0..3).map(MemberId).collect();
        Ok(Source { members, ..source([continuing(0, Timeline::empty(id(1)))]) })
    }

    async fn list_fulls(&self, _: &str, listed: &mut Timeline) -> Result<()> {
        let revisions: Vec<i64> = (0..=self.now).step_by(BETWEEN_FULLS as usize).collect();
        self.count(2 * revisions.len());
        listed.fulls = timeline(id(1), &revisions, &[]).fulls;
        Ok(())
    }

    async fn list_log(
        &self,
        _: &str,
        _: TimelineId,
        from: i64,
        mut found: impl FnMut(LogObject) -> ControlFlow<()>,
    ) -> Result<()> {
        let mut segment = self.last_segment();
        let mut names = 0;
        for number in (from - 1) / SEGMENT + 1..=self.now / SEGMENT {
            let last = number * SEGMENT;
            segment.first = point(last - SEGMENT + 1);
            segment.last = point(last);
            segment.sums = Some(Sums { fingerprint: tip(last).fingerprint, crc32c: 0 });
            names += 1;
            if self.lost != Some(last) && found(LogObject::Segment { segment, bytes: 1 }).is_break() {
                break;
            }
        }
        self.count(names);
        Ok(())
    }
}

/// A service, and the store as it sees it. Unit 0 writes the log.
struct Unit {
    number: u64,
    bucket: Bucket,
    coordinator: Coordinator,
    known: Source,
}

impl Unit {
    fn start(number: u64, now: i64) -> Unit {
        let mut saved = SavedState::default();
        if number == 0 {
            let origin = continuing(0, Timeline::empty(id(1))).origin.unwrap();
            let own =
                OwnTimeline { origin, end: now, is_published: true, is_open: true, unchecked_after: None };
            saved.own_timelines.push(own);
            saved.position = Some((id(1), tip(now)));
        }
        let settings = Settings { log_window_s: WEEK as u64, ..settings(id(1).cluster, 0) };
        let coordinator = Coordinator::new(settings, saved, "boot", at(now as u64));
        let bucket = Bucket { now, ..Bucket::default() };
        let mut unit = Unit { number, bucket, coordinator, known: Source::folded("etcd-1") };
        unit.list();
        unit.coordinator.begin_recording(Start::From(tip(now)), Some(tip(now)), 7);
        assert_eq!(unit.coordinator.is_in_charge(), number == 0);
        unit
    }

    fn list(&mut self) {
        let Unit { bucket, coordinator, known, .. } = self;
        coordinator.tick(at(bucket.now as u64));
        coordinator.member_answers(
            coordinator.begin_read(),
            member(self.number),
            bucket.last_segment().last.revision,
        );
        if coordinator.is_in_charge() {
            coordinator.note_recorded(&bucket.last_segment());
        }
        assert!(coordinator.is_listing_due());
        let start = coordinator.begin_listing(&[]);
        at_once(listing::poll(bucket, known, start.scope));
        let fingerprint = coordinator.tip_to_prove(known).map(|tip| tip.fingerprint);
        let answer = Some(Answer { revision: bucket.now, fingerprint });
        coordinator.end_listing(start, Found { source: known, manifest: Some(manifest()), answer }, &[], 7);
    }

    fn audit(&mut self, depth: Depth) {
        let found = at_once(listing::folded(&self.bucket, "etcd-1", depth));
        let outcome = audit::correct(&mut self.known, found.clone());
        let audit = Audit { begun_at: self.coordinator.now(), pages: found.pages::<Bucket>(), outcome };
        self.coordinator.audited(depth, audit);
        self.list();
    }

    fn run_until(&mut self, end: i64) {
        while self.bucket.now < end {
            self.bucket.now += SETTLED_INTERVAL.as_secs() as i64;
            self.list();
            if let Some(depth) = self.coordinator.due_audit() {
                self.audit(depth);
            }
        }
    }

    fn is_well(&self) -> bool {
        self.coordinator.report(&[], None).well_until_s.is_some()
    }
}

/// `scripts/bench` publishes what this prints.
#[test]
fn a_day_of_listings_follows_what_is_new() {
    let [mut writer, mut observer] = [0, 1].map(|number| {
        let mut unit = Unit::start(number, WEEK - BETWEEN_FULLS / 2);
        unit.run_until(WEEK);
        unit.bucket = Bucket { now: WEEK, ..Bucket::default() };
        unit
    });
    // The writer deletes old backups after a full one.
    writer.audit(Depth::All);
    at_once(batches::first(&writer.bucket, "etcd-1", id(1), 0..=BETWEEN_FULLS));
    writer.audit(Depth::LATEST);
    writer.run_until(WEEK + BETWEEN_FULLS - 15);
    // Before the next it audits the recent log, and looks for the backup's timeline.
    writer.audit(Depth::LATEST);
    at_once(listing::source(&writer.bucket, "etcd-1", Depth::LATEST));
    observer.run_until(WEEK + BETWEEN_FULLS);
    assert!(writer.is_well() && observer.is_well());
    assert!(writer.known.timelines[0].segments.len() < 100, "the segments are merged");

    // Reading back and the observers' complete audits together list everything about every second day.
    let rare = Bucket::default();
    rare.count((WEEK / SEGMENT / 2) as usize);
    let daily = |of: fn(&Bucket) -> usize| 4 * (of(&writer.bucket) + 2 * of(&observer.bucket)) + of(&rare);
    let requests = daily(|bucket| bucket.requests.get());
    let gigabytes = daily(|bucket| bucket.bytes.get()) as f64 / 1e9;
    let thousands = requests.div_ceil(1000);
    println!(
        "<!-- measured: listings a day -->{thousands},000 LIST requests and {gigabytes:.2} GB<!-- end -->"
    );
    assert!(requests <= 25_000 && gigabytes <= 0.5, "{requests} requests, {gigabytes} GB");
}

#[test]
fn a_service_writes_before_it_has_listed_the_old_log_but_vouches_for_nothing() {
    let mut writer = Unit::start(0, WEEK + 3600);
    assert_eq!(writer.bucket.requests.get(), 4);
    assert!(writer.coordinator.may_write() && !writer.is_well());
    assert_eq!(writer.coordinator.report(&[], None).trouble, None);
    writer.bucket.lost = Some(WEEK / 2 + SEGMENT);
    writer.run_until(writer.bucket.now + 1);
    assert!(writer.coordinator.report(&[], None).trouble.unwrap().contains("the log lacks revisions"));
}

#[test]
fn a_lost_tip_is_noticed_at_once_and_another_recent_segment_within_a_quarter_of_an_hour() {
    let now = BETWEEN_FULLS * 3 / 2;
    for (lost, within) in [(now, 15), (now - 3600, 900)] {
        let mut writer = Unit::start(0, BETWEEN_FULLS);
        writer.run_until(now);
        writer.bucket.lost = Some(lost);
        writer.run_until(now + within);
        assert!(writer.coordinator.has_hole(), "{lost}");
    }
}

#[test]
fn an_action_lists_what_it_needs_and_can_ask_for_more() {
    let bucket = Bucket { now: WEEK + 60, ..Bucket::default() };
    let last_span = |source: &Source| history::newest(source).unwrap().spans().pop().unwrap();
    let mut source = at_once(listing::source(&bucket, "etcd-1", Depth::LATEST));
    assert_eq!(bucket.requests.get(), 3);
    assert_eq!(last_span(&source).to.revision, bucket.now);
    at_once(listing::update(&bucket, &mut source, Depth::since_revision(WEEK - 1)));
    assert_eq!(last_span(&source).from.revision, WEEK - BETWEEN_FULLS);
}

#[test]
fn a_round_of_reading_back_reaches_each_object_once_in_batches() {
    let bucket = Bucket { now: 5 * BETWEEN_FULLS, ..Bucket::default() };
    let source = at_once(listing::folded(&bucket, "etcd-1", Depth::All));
    let first = at_once(read_back::unread(&bucket, &source, None));
    let second = at_once(read_back::unread(&bucket, &source, Some(first.objects[0].place())));
    assert!(first.has_more && !second.has_more);
    assert_eq!((first.objects.len() + second.objects.len()) as i64, bucket.now / SEGMENT + 6);
}
