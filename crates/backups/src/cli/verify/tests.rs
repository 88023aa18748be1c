//! The keyless check on generated stores, with takeovers, restores, idle periods and expiry.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::time::Duration;

use clap::Parser as _;
use proptest::prelude::*;

use super::*;
use crate::catalog::retention::{self, Policy, Window};
use crate::catalog::tests::{id, manifests, point, source, timeline, tip};
use crate::catalog::{Manifest, Timeline};
use crate::cli::arguments::Command;
use crate::coordinator::tests::manifest;
use crate::format::names::{Link, Origin, Sums, TimelineId};

#[derive(Debug, Clone, Copy)]
enum Event {
    Write(i64),
    Backup,
    Takeover,
    Restore,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Pruning {
    None,
    Done,
    /// The copy has the expiry marker, but has deleted nothing.
    OnlyInTheOriginal,
}

/// The check never decrypts, so any bytes can stand for an encrypted object.
const CONTENT: &[u8] = b"the bytes of an encrypted object";

fn new_timeline(id: TimelineId, start: Point, parent: Option<TimelineId>, link: Link) -> Timeline {
    let origin = Origin { timeline: id, tip: tip(start.revision), at: start.at, parent, link };
    Timeline { origin: Some(origin), ..Timeline::empty(id) }
}

fn add_backup(timeline: &mut Timeline, id: Point) {
    let bytes = Some(CONTENT.len() as u64);
    timeline.fulls.push(Full::new(timeline.id, id, true, bytes));
}

fn record(events: &[Event]) -> Source {
    let mut now = point(1);
    let mut timelines = vec![new_timeline(id(1), now, None, Link::Follows)];
    add_backup(&mut timelines[0], now);
    for event in events {
        now.at = now.at + Duration::from_secs(1);
        let current = timelines.last_mut().unwrap();
        let timeline = current.id;
        let next = TimelineId { number: timeline.number + 1, ..timeline };
        match event {
            Event::Write(count) => {
                let first = Point { revision: now.revision + 1, ..now };
                now.revision += count;
                let sums = Some(Sums { fingerprint: now.revision as u64, crc32c: crc32c::crc32c(CONTENT) });
                current.segments.push(Segment {
                    timeline,
                    first,
                    last: now,
                    sums,
                    is_encrypted: true,
                    is_damaged: false,
                });
            }
            Event::Backup => add_backup(current, now),
            Event::Takeover => timelines.push(new_timeline(next, now, Some(timeline), Link::Continues)),
            Event::Restore => {
                now.revision += 1000;
                let id = TimelineId { era: next.era.map(|era| era + 1), ..next };
                let mut restored = new_timeline(id, now, Some(timeline), Link::Replaces);
                add_backup(&mut restored, now);
                timelines.push(restored);
            }
        }
    }
    source(timelines)
}

fn objects(source: &Source) -> BTreeMap<String, Vec<u8>> {
    let mut manifest = Manifest {
        crc32c: Some(crc32c::crc32c(CONTENT)),
        sha256: "0123456789abcdef".repeat(4),
        recipients: vec!["age1key".to_owned()],
        ..manifest()
    };
    manifest.manifest_crc32c = Some(manifest.checksum());
    let mut objects = BTreeMap::new();
    for timeline in &source.timelines {
        objects.insert(timeline.origin.unwrap().to_string(), Vec::new());
        objects.extend(timeline.segments.iter().map(|segment| (segment.object(), CONTENT.to_vec())));
        for full in &timeline.fulls {
            objects.insert(full.object(), CONTENT.to_vec());
            objects.insert(full.manifest(), serde_json::to_vec(&manifest).unwrap());
        }
    }
    objects
}

fn write_copy(root: &Path, source: &Source, pruning: Pruning, random: &mut fastrand::Rng) {
    let mut objects = objects(source);
    let base = random.choice(Vec::from_iter(source.fulls())).unwrap();
    let policy = Policy {
        keep: random.usize(1..6),
        window: Window::Since(base.timeline, base.id),
        start: base.id.at,
        tiers: Default::default(),
        now: Timestamp::MAX,
        drilled: retention::Drilled::Encrypted,
        fills_holes: true,
    };
    if pruning != Pruning::None {
        objects.insert(retention::expiry(source, policy).unwrap().to_string(), Vec::new());
    }
    if pruning == Pruning::Done {
        for name in retention::expired(source, &manifests(source), policy).flat_map(|it| it.objects()) {
            objects.remove(&name);
        }
    }
    for (name, bytes) in objects {
        let path = root.join(source.path(&name));
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, bytes).unwrap();
    }
}

/// The objects that restores of the listed backups and revisions read, and the origins that link them.
fn needed(source: &Source) -> BTreeSet<String> {
    let mut names: BTreeSet<String> =
        source.fulls().flat_map(|full| [full.object(), full.manifest()]).collect();
    for history in history::all(source) {
        for revision in history.spans().iter().flat_map(|span| span.from.revision..=span.to.revision) {
            let plan = plan::to_revision(&history, revision, None).unwrap();
            names.extend(plan.segments.iter().map(Segment::object));
            let Some(last) = plan.segments.last() else { continue };
            let origins = source.timelines.iter().filter_map(|timeline| timeline.origin);
            let links = origins.filter(|it| plan.full.timeline < it.timeline && it.timeline <= last.timeline);
            names.extend(links.map(|origin| origin.to_string()));
        }
    }
    names
}

/// The objects whose removal leaves a store that could be intact, as docs/reference/etcd-backupctl.md says: the end of a history, and a
/// beginning that has expired in the original.
fn undetectable(source: &Source) -> Vec<String> {
    let mut segments = Vec::new();
    for history in history::all(source) {
        let last_full = history.fulls.last().map_or(0, |full| full.id.revision);
        segments.extend(history.segments().last().filter(|last| last.last.revision > last_full));
        let expired_until = source.expiries.first().map_or(0, |expiry| expiry.start.revision);
        segments.extend(history.segments().next().filter(|first| first.last.revision <= expired_until));
    }
    let before_log = source.timelines.iter().take_while(|timeline| timeline.segments.is_empty());
    let expired = before_log.filter(|timeline| source.expiries.iter().any(|it| it.timeline > timeline.id));
    let origins = expired.map(|timeline| timeline.origin.unwrap().to_string());
    segments.iter().map(Segment::object).chain(origins).collect()
}

/// Whether both are manifests that differ in nothing that a restore needs.
fn is_equivalent_manifest(one: &[u8], other: &[u8]) -> bool {
    let parse =
        |bytes| Some(Manifest { users: None, manifest_crc32c: None, ..serde_json::from_slice(bytes).ok()? });
    parse(one).is_some() && parse(one) == parse(other)
}

async fn check_every_object(events: &[Event], pruning: Pruning, seed: u64) {
    let random = &mut fastrand::Rng::with_seed(seed);
    let home = tempfile::tempdir().unwrap();
    write_copy(home.path(), &record(events), pruning, random);
    let words = ["", "verify", home.path().to_str().unwrap(), "--checksums-only"];
    let Command::Verify(given) = Command::parse_from(words) else { panic!() };
    let session = Session::open(&given.store).unwrap();
    let intact = run(&session, &given).await.unwrap();
    assert!(intact.failure.is_none() && intact.warnings.is_empty(), "{:#?}", intact.lines);

    let fails = async || {
        let error = run(&session, &given).await.map_or_else(Some, |output| output.failure);
        error.is_some_and(|error| crate::cli::failure::exit_code(&error) == 3)
    };
    let listed = listing::source(&session.store, "etcd-1", Depth::All).await.unwrap();
    for name in needed(&listed) {
        let path = home.path().join(listed.path(&name));
        let bytes = fs::read(&path).unwrap();
        fs::remove_file(&path).unwrap();
        assert!(undetectable(&listed).contains(&name) || fails().await, "{name} was removed");
        if let Some(offset) = random.choice(0..bytes.len()) {
            let mut damaged = bytes.clone();
            match random.u8(..4) {
                0 => damaged.truncate(offset),
                1 => damaged.push(0),
                _ => damaged[offset] ^= 1 << random.u8(..8),
            }
            fs::write(&path, &damaged).unwrap();
            assert!(is_equivalent_manifest(&bytes, &damaged) || fails().await, "{name} was damaged");
        }
        fs::write(&path, bytes).unwrap();
    }
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        8 => (1..4_i64).prop_map(Event::Write),
        3 => Just(Event::Backup),
        2 => Just(Event::Takeover),
        1 => Just(Event::Restore),
    ]
}

#[tokio::test]
async fn an_expiry_marker_after_a_takeover_does_not_hide_a_later_gap() {
    let events = [Event::Takeover, Event::Backup, Event::Write(1), Event::Write(1), Event::Restore];
    check_every_object(&events, Pruning::Done, 3716012636232568428).await;
}

#[test]
fn the_age_is_that_of_the_newest_restorable_data() {
    let is_stale = |source: &Source, now_s| {
        completeness::staleness(source, Duration::from_secs(10), Timestamp::from_secs(now_s)).is_some()
    };
    let mut store = source([timeline(id(1), &[1], &[(2, 20), (25, 30)])]);
    assert_eq!([30, 31].map(|now_s| is_stale(&store, now_s)), [false, true]);
    add_backup(&mut store.timelines[0], Point { revision: 20, at: Timestamp::from_secs(5000) });
    assert!(!is_stale(&store, 5010), "an idle cluster still takes full backups");
    assert!(is_stale(&store, 31), "a backup from the future does not count");
}

#[test]
fn only_the_newest_backup_may_lack_its_manifest_and_only_for_an_hour() {
    let doubts = |index, now_s| {
        let mut store = record(&[Event::Backup]);
        let full = store.timelines[0].fulls.remove(index);
        store.timelines[0].unfinished.push(full);
        completeness::doubts(&store, Timestamp::from_secs(now_s)).len()
    };
    assert_eq!([doubts(1, 60), doubts(1, 4000), doubts(0, 60)], [0, 1, 1]);
}

mod slow {
    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig {
            // Each case runs the command dozens of times.
            cases: ProptestConfig::default().cases.div_ceil(4),
            failure_persistence: None,
            ..ProptestConfig::default()
        })]

        #[test]
        fn an_intact_copy_passes_and_one_with_a_missing_or_damaged_object_fails(
            events in prop::collection::vec(event(), 0..16),
            pruning in prop::sample::select(vec![Pruning::None, Pruning::Done, Pruning::OnlyInTheOriginal]),
            seed in any::<u64>().no_shrink(),
        ) {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(check_every_object(&events, pruning, seed));
        }
    }
}
