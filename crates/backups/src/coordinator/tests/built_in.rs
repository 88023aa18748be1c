//! The built-in store's turns, its pause, and its gaps. The simulation covers its limit.

use etcd_charm_ports::host::disk::Inodes;
use etcd_charm_rules::reason::BackupProblem;
use etcd_charm_rules::world::backups::StoreLimit;

use super::*;
use crate::built_in::limit::{BackupSize, Disk, Logs};
use crate::catalog::tests::continuing;
use crate::coordinator::Memory;
use crate::format::names::{Full, Link, Point};

const GIB: u64 = 1 << 30;

fn built_in(unit: u64) -> Scene {
    let mut scene = scene(unit);
    scene.settings.location = Location::built_in();
    scene.source.members = vec![MemberId(unit)];
    // The backup has one byte, so the next one is estimated at a third of the database.
    scene.manifest.bytes = 3;
    scene
}

/// A unit that is always in charge, without the steps that start its recorder.
fn without_log(unit: u64) -> Scene {
    let mut scene = built_in(unit);
    scene.settings.log_window_s = 0;
    scene
}

fn measure(coordinator: &mut Coordinator, total_bytes: u64, free_bytes: u64) {
    let disk = Disk {
        total_bytes,
        free_bytes,
        scratch_free_bytes: free_bytes,
        reserve_bytes: GIB,
        ..Disk::default()
    };
    coordinator.end_survey(coordinator.begin_survey(), Logs::default(), disk);
}

#[test]
fn scheduled_backups_take_turns_that_do_not_count_as_overdue_and_a_first_backup_does_not_wait() {
    let job = |coordinator: &mut Coordinator| {
        measure(coordinator, 100 * GIB, 50 * GIB);
        let job = coordinator.due_full_backup();
        let report = coordinator.report(&[], None);
        assert!(!report.is_critical, "{report}");
        job
    };
    let scheduled = Job::Full(FullReason::Scheduled);
    // The machines were off at the scheduled time.
    let minutes = [0, 1, 2].map(|unit| without_log(unit).minutes_until(9 * HOUR_S, job));
    assert_eq!(minutes, [Some((0, scheduled)), Some((3, scheduled)), Some((6, scheduled))]);

    let mut new = built_in(2);
    new.source.timelines.clear();
    let mut coordinator = new.started(1000);
    assert!(coordinator.begin_recording(Start::Present, Some(tip(200)), 7));
    coordinator.note_sent(coordinator.unsent_origin().unwrap());
    let origin = coordinator.open_timeline().unwrap().origin;
    new.source.timelines.push(Timeline { origin: Some(origin), ..Timeline::empty(origin.timeline) });
    new.list(&mut coordinator, 1000);
    assert_eq!(job(&mut coordinator), Some(Job::Full(FullReason::First)));
}

#[test]
fn drills_take_turns_and_wait_for_memory_without_becoming_overdue() {
    let minutes =
        [0, 1, 2].map(|unit| built_in(unit).minutes_until(1000, |it| it.due_drill(true)).unwrap().0);
    assert_eq!(minutes, [0, 10, 20]);

    let mut scene = built_in(0);
    scene.settings.schedule = "yearly".into();
    scene.drilled(200, true);
    let mut coordinator = scene.started(30 * 24 * HOUR_S);
    coordinator.note_memory(Memory { available_bytes: GIB - 1, member_bytes: GIB });
    assert_eq!(coordinator.due_drill(true), None);
    let report = coordinator.report(&[], None);
    assert_eq!((report.trouble, report.drill_needs_memory_bytes), (None, Some(GIB)));
    coordinator.note_memory(Memory { available_bytes: GIB, member_bytes: GIB });
    assert_eq!(coordinator.due_drill(true), Some(Job::Drill));
    assert_eq!(coordinator.report(&[], None).drill_needs_memory_bytes, None);
}

#[test]
fn a_store_without_space_pauses_with_a_warning_and_resumes_without_an_alarm() {
    let mut scene = built_in(0);
    let mut coordinator = scene.started(1000);
    measure(&mut coordinator, 7 * GIB, 6 * GIB);
    assert_eq!(coordinator.due_full_backup(), None);
    assert!(!coordinator.saved.is_paused(), "the change log goes on until a backup is due");

    scene.revision = 300;
    scene.list(&mut coordinator, 6 * HOUR_S);
    assert_eq!(coordinator.due_full_backup(), None);
    for minute in 1..200 {
        scene.list(&mut coordinator, 6 * HOUR_S + minute * 60);
    }
    let mut coordinator = scene.restarted(&coordinator, 10 * HOUR_S);
    let report = coordinator.report(&[], None);
    assert_eq!((report.problem, report.is_critical), (BackupProblem::Paused, false));
    assert_eq!((report.figures.behind_s, report.figures.due_s), (0, None), "these raise critical alerts");
    assert!(report.trouble.unwrap().contains("about 380 MiB is more than half"));
    assert_eq!(coordinator.where_to_start(), None);

    measure(&mut coordinator, 8 * GIB, 7 * GIB);
    assert_eq!(coordinator.due_full_backup(), None, "the recorder has to start first");
    assert!(!coordinator.saved.is_paused());
    assert_eq!(coordinator.report(&[], None).trouble, None);
    scene.list(&mut coordinator, 10 * HOUR_S + 1);
    assert!(coordinator.saved.was_paused(), "the store still lacks the writes from the pause");
    scene.source = source([timeline(id(1), &[100, 300], &[(101, 300)])]);
    scene.list(&mut coordinator, 10 * HOUR_S + 2);
    assert!(!coordinator.saved.was_paused());
}

#[test]
fn a_backup_that_was_larger_than_its_estimate_is_not_taken_again() {
    let mut coordinator = without_log(0).started(6 * HOUR_S);
    measure(&mut coordinator, 8 * GIB, 7 * GIB);
    assert!(coordinator.due_full_backup().is_some());
    coordinator.backup_was_too_large(BackupSize { snapshot_bytes: 2, packed_bytes: 1 });
    for _ in 0..2 {
        assert_eq!(coordinator.due_full_backup(), None);
        assert!(coordinator.saved.is_paused());
    }
}

#[test]
fn a_time_without_recording_is_no_loss_but_a_missing_segment_is() {
    let trouble = |mut scene: Scene, first_log: &[(i64, i64)]| {
        scene.revision = 400;
        let mut later = continuing(300, timeline(id(2), &[300], &[(301, 400)]));
        later.origin.as_mut().unwrap().link = Link::Follows;
        scene.source.timelines = vec![timeline(id(1), &[100], first_log), later];
        scene.report().trouble
    };
    assert_eq!(trouble(built_in(0), &[(101, 200)]), None);
    assert!(trouble(scene(0), &[(101, 200)]).unwrap().contains("lacks revisions 201 to 300"));
    assert!(trouble(built_in(0), &[(101, 150), (161, 200)]).unwrap().contains("lacks revisions 151 to 300"));
}

/// Measures a disk with plenty of bytes and a reserve of 500 inodes.
fn count_files(coordinator: &mut Coordinator, files: u64, free: u64) {
    let inodes = Some(Inodes { free, total: 10_000 });
    let disk = Disk { total_bytes: 100 * GIB, free_bytes: 50 * GIB, inodes, ..Disk::default() };
    coordinator.end_survey(coordinator.begin_survey(), Logs { files, ..Logs::default() }, disk);
}

#[test]
fn a_shortage_of_inodes_costs_only_as_many_files_as_the_store_has_added_since() {
    let scene = built_in(0);
    let mut coordinator = scene.started(1000);
    let mut is_trimmed = |files, free| {
        count_files(&mut coordinator, files, free);
        coordinator.is_trimming_due()
    };
    assert!(!is_trimmed(40, 500));
    assert!(!is_trimmed(50, 499), "the shortage has only begun");
    assert!(!is_trimmed(50, 150), "another program has taken these inodes");
    assert!(is_trimmed(51, 149));
    assert!(!is_trimmed(51, 99), "nothing is recorded, so nothing is deleted");
    assert!(!is_trimmed(60, 500));
    assert!(!is_trimmed(70, 499), "this is another shortage");
}

#[test]
fn a_history_that_a_limit_has_cut_is_reported() {
    let mut scene = built_in(0);
    let timeline = &mut scene.source.timelines[0];
    let newest = *timeline.fulls.last().unwrap();
    timeline.fulls.push(Full { id: Point { revision: newest.id.revision + 1, ..newest.id }, ..newest });
    let mut coordinator = scene.started(1000);
    count_files(&mut coordinator, 50, 400);
    assert_eq!(coordinator.report(&[], None).short_history, None, "the store is only young");
    count_files(&mut coordinator, 51, 399);
    assert!(coordinator.trimming(&scene.source).is_some());
    assert_eq!(coordinator.report(&[], None).short_history.unwrap().limit, StoreLimit::Inodes);
}
