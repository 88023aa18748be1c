//! Who does what when, and what is reported. The simulation has the cases that take several units and faults.

mod built_in;
mod retention;
mod verdict;

use std::time::Duration;

use etcd_charm_ports::etcd::ClusterId;
use etcd_charm_rules::world::backups::{BackupReport, Location};

use super::lineage::Answer;
use super::role::Role;
use super::trouble::{Critical, Failure, Trouble, Warning};
use super::*;
use crate::catalog::retention::Expired;
use crate::catalog::tests::{id, manifests, point, source, timeline, tip};
use crate::catalog::{Manifest, Source, Timeline, flaws, history};
use crate::format::names::{Drill, Segment, TimelineId};
use crate::time::Uptime;

type Change = fn(&mut Scene);

const HOUR_S: u64 = 3600;

pub fn settings(cluster: ClusterId, era: u32) -> Settings {
    Settings {
        source: "etcd-1".into(),
        cluster,
        era,
        salt: Default::default(),
        location: Location::Directory("/srv".into()),
        quota_bytes: 0,
        certificates: String::new(),
        addresses: Default::default(),
        proxies: Default::default(),
        schedule: "0/6:00".into(),
        keep: 1,
        tiers: Default::default(),
        log_window_s: 3600,
        recipients: vec![],
        keys: None,
        key_file: None,
    }
}

pub fn manifest() -> Manifest {
    Manifest {
        format: 2,
        bytes: 1,
        sha256: String::new(),
        crc32c: None,
        manifest_crc32c: None,
        applied_retention: None,
        supplier: None,
        users: Some(Default::default()),
        etcd_version: "3.5.1".into(),
        recipients: vec![],
    }
}

/// Three units share a store whose only full backup is of revision 100, at 100 s. Unit 0 has the raft leader.
/// The database is so large that a turn lasts ten minutes.
struct Scene {
    unit: u64,
    settings: Settings,
    source: Source,
    manifest: Manifest,
    revision: i64,
    /// The units in the order of their ranks.
    voters: [u64; 3],
}

fn scene(unit: u64) -> Scene {
    let source = Source {
        members: (0..3).map(MemberId).collect(),
        ..source([timeline(id(1), &[100], &[(101, 200)])])
    };
    Scene {
        unit,
        settings: settings(id(1).cluster, 0),
        source,
        manifest: manifest(),
        revision: 200,
        voters: [0, 1, 2],
    }
}

pub fn member(unit: u64) -> Member {
    Member {
        id: MemberId(unit),
        minor: manifest().minor().unwrap(),
        db_bytes: 570 << 21,
        users: manifest().users,
        voters: (0..3).map(MemberId).collect(),
    }
}

pub fn at(seconds: u64) -> ClockReading {
    ClockReading { uptime: Uptime::from_millis(seconds * 1000), wall: Timestamp::from_secs(seconds) }
}

impl Scene {
    fn started(&self, now_s: u64) -> Coordinator {
        let mut coordinator =
            Coordinator::new(self.settings.clone(), SavedState::default(), "boot", at(now_s));
        self.list(&mut coordinator, now_s);
        coordinator
    }

    /// Restarts the service with this scene's settings.
    fn restarted(&self, before: &Coordinator, now_s: u64) -> Coordinator {
        let saved = serde_json::from_value(serde_json::json!(before.saved)).unwrap();
        let mut coordinator = Coordinator::new(self.settings.clone(), saved, "boot", at(now_s));
        self.list(&mut coordinator, now_s);
        coordinator
    }

    fn ask(&self, coordinator: &mut Coordinator, now_s: u64) {
        coordinator.tick(at(now_s));
        let member = Member { voters: self.voters.map(MemberId).into(), ..member(self.unit) };
        coordinator.member_answers(coordinator.begin_read(), member, self.revision);
    }

    fn list(&self, coordinator: &mut Coordinator, now_s: u64) {
        self.ask(coordinator, now_s);
        let fingerprint = coordinator.tip_to_prove(&self.source).map(|tip| tip.revision as u64);
        let answer = Some(Answer { revision: self.revision, fingerprint });
        let start = coordinator.begin_listing(&[]);
        coordinator.end_listing(
            start,
            Found { source: &self.source, manifest: Some(self.manifest.clone()), answer },
            &[],
            7,
        );
    }

    /// After how many minutes the unit does that job, if within the hour.
    fn minutes_until(&self, now_s: u64, job: impl Fn(&mut Coordinator) -> Option<Job>) -> Option<(u64, Job)> {
        let mut coordinator = self.started(now_s);
        (0..60).find_map(|minutes| {
            self.list(&mut coordinator, now_s + minutes * 60);
            job(&mut coordinator).map(|job| (minutes, job))
        })
    }

    fn drilled(&mut self, at_s: u64, has_passed: bool) {
        self.source.drills.push(Drill {
            backup: point(100),
            at: Timestamp::from_secs(at_s),
            scope: manifest().scope(),
            has_passed,
        });
    }

    fn report(&self) -> BackupReport {
        self.started(1000).report(&[], None)
    }
}

/// The writer has stopped at revision 200, and this unit has recorded revision 201 in the returned segment.
fn standby(scene: &mut Scene) -> (Coordinator, Segment) {
    scene.revision = 201;
    let mut coordinator = scene.started(1000);
    assert_eq!(coordinator.role(), Role::Observer);
    assert_eq!(coordinator.where_to_start(), None);
    scene.list(&mut coordinator, 1010);
    assert!(coordinator.begin_recording(Start::From(tip(200)), Some(tip(200)), 7));
    let segment = timeline(coordinator.recorded_timeline().unwrap(), &[], &[(201, 201)]).segments[0];
    coordinator.note_recorded(&segment);
    assert_eq!(coordinator.role(), Role::Standby);
    assert_eq!(coordinator.disposition(&segment), Disposition::Keep);
    (coordinator, segment)
}

#[test]
fn a_standby_discards_its_segments_if_the_writer_comes_back() {
    let mut scene = scene(1);
    let (mut coordinator, segment) = standby(&mut scene);
    scene.source.timelines[0] = timeline(id(1), &[100], &[(101, 201)]);
    scene.list(&mut coordinator, 1014);
    assert_eq!(coordinator.role(), Role::Observer);
    assert_eq!(coordinator.disposition(&segment), Disposition::Delete);
}

/// The spool is empty when the listing ends, as it is if the segment was uploaded after the store had been read.
#[test]
fn a_unit_that_was_set_back_does_not_continue_from_before_its_own_segments() {
    for is_origin_stored in [false, true] {
        let mut scene = scene(1);
        let (mut coordinator, segment) = standby(&mut scene);
        coordinator.step_down();
        if is_origin_stored {
            let origin = coordinator.unsent_origin();
            scene.source.timelines.push(Timeline { origin, ..Timeline::empty(segment.timeline) });
        }
        scene.list(&mut coordinator, 1011);
        assert_eq!(coordinator.saved.position, None, "origin stored: {is_origin_stored}");
    }
}

#[test]
fn a_standby_takes_over_in_its_turn_and_again_if_a_later_timeline_stalls() {
    let mut scene = scene(1);
    let (mut coordinator, segment) = standby(&mut scene);
    scene.list(&mut coordinator, 1021);
    assert_eq!(coordinator.role(), Role::Standby);
    scene.list(&mut coordinator, 1022);
    assert_eq!(coordinator.role(), Role::Candidate);

    let origin = coordinator.unsent_origin();
    scene.source.timelines.push(Timeline { origin, ..Timeline::empty(segment.timeline) });
    scene.list(&mut coordinator, 1023);
    assert_eq!(coordinator.role(), Role::Writer);
    assert_eq!(coordinator.disposition(&segment), Disposition::Upload);

    scene.source.timelines.push(timeline(id(3), &[100], &[(101, 200)]));
    for now_s in [1024, 1028, 1039] {
        scene.list(&mut coordinator, now_s);
        assert_eq!(coordinator.role(), Role::Outranked);
    }
    scene.list(&mut coordinator, 1040);
    assert_eq!(coordinator.role(), Role::Candidate);
    assert!(coordinator.recorded_timeline() > Some(id(3)));
}

/// The previous raft leader's unit may have started the change log since this unit last listed the store.
#[test]
fn a_new_raft_leader_lists_the_store_again_before_it_starts_a_timeline() {
    for is_started in [false, true] {
        let mut scene = scene(1);
        let timelines = std::mem::take(&mut scene.source.timelines);
        let mut coordinator = scene.started(1000);
        assert_eq!(coordinator.where_to_start(), None);

        scene.voters = [1, 0, 2];
        scene.ask(&mut coordinator, 1000);
        assert_eq!(coordinator.where_to_start(), None);
        assert!(coordinator.is_listing_due());

        if is_started {
            scene.source.timelines = timelines;
        }
        scene.list(&mut coordinator, 1001);
        assert_eq!(coordinator.where_to_start(), (!is_started).then_some(Start::Present));
    }
}

#[test]
fn a_standby_that_contradicts_the_store_takes_over_only_after_a_comparison_has_cleared_it() {
    for has_diverged in [false, true] {
        let mut scene = scene(1);
        let (mut coordinator, segment) = standby(&mut scene);
        scene.source.timelines[0] = timeline(id(1), &[100], &[(101, 204)]);
        scene.list(&mut coordinator, 1100);
        scene.list(&mut coordinator, 1200);
        assert_eq!(coordinator.role(), Role::Standby);

        coordinator.note_compared(coordinator.due_comparison(Votes::new(3)).unwrap());
        if has_diverged {
            coordinator.member_has_diverged();
            assert_eq!(coordinator.disposition(&segment), Disposition::Delete);
        } else {
            scene.list(&mut coordinator, 1201);
            scene.list(&mut coordinator, 1210);
            assert_eq!(coordinator.role(), Role::Candidate);
        }
    }
}

#[test]
fn a_lasting_dispute_is_compared_again_after_ten_minutes_or_when_another_voter_responds() {
    let mut coordinator = scene(1).started(1000);
    let mut votes = Votes::new(3);
    assert!(coordinator.due_comparison(votes).is_none());
    votes.add(false);
    coordinator.note_compared(coordinator.due_comparison(votes).unwrap());
    assert!(coordinator.due_comparison(votes).is_none());
    coordinator.tick(at(1600));
    coordinator.note_compared(coordinator.due_comparison(votes).unwrap());
    votes.add(false);
    assert!(coordinator.due_comparison(votes).is_some());
}

#[test]
fn a_unit_that_steps_down_uploads_what_it_has_recorded() {
    let (mut coordinator, segment) = standby(&mut scene(1));
    coordinator.end_recording(WatchEnd::Gap);
    assert_eq!(coordinator.role(), Role::Observer);
    coordinator.note_sent(coordinator.unsent_origin().unwrap());
    assert_eq!(coordinator.disposition(&segment), Disposition::Upload);
}

#[test]
fn a_follower_drills_first_and_a_unit_with_a_store_of_its_own_at_once() {
    let minutes = |scene: Scene| {
        scene.minutes_until(1000, |coordinator| coordinator.due_drill(true)).map(|(minutes, _)| minutes)
    };
    assert_eq!([0, 1, 2].map(scene).map(minutes), [Some(20), Some(10), Some(0)]);
    let mut apart = scene(0);
    apart.source.members.truncate(1);
    assert_eq!(minutes(apart), Some(0));
    assert_eq!(scene(2).started(1000).due_drill(false), None);
}

#[test]
fn a_drill_is_repeated_after_a_week_or_six_hours_after_a_failure() {
    for (has_passed, after_s) in [(true, 7 * 24 * HOUR_S), (false, 6 * HOUR_S)] {
        let mut scene = scene(2);
        scene.drilled(0, has_passed);
        assert_eq!(
            [after_s - 1, after_s].map(|now_s| scene.started(now_s).due_drill(true)),
            [None, Some(Job::Drill)]
        );
    }
}

#[test]
fn a_drill_counts_only_for_its_history_its_recipients_and_its_minor_version() {
    let changes: [(Change, &str); 4] = [
        (|_| {}, "passed 100 s ago"),
        (|it| it.source.timelines.push(timeline(id(2), &[200], &[])), "none"),
        (|it| it.settings.recipients.push("age1".into()), "none"),
        (
            |it| it.source.drills[0].scope = Manifest { etcd_version: "3.4.1".into(), ..manifest() }.scope(),
            "none",
        ),
    ];
    for (change, words) in changes {
        let mut scene = scene(2);
        scene.drilled(900, true);
        change(&mut scene);
        assert_eq!(scene.report().last_drill, words);
    }
}

#[test]
fn a_full_backup_is_taken_for_a_reason_and_by_others_only_if_the_writer_does_not() {
    let full = |scene: &Scene, now_s| scene.minutes_until(now_s, Coordinator::due_full_backup);
    assert_eq!(full(&scene(0), 1000), None);
    let due = Job::Full(FullReason::Scheduled);
    assert_eq!([0, 2].map(|unit| full(&scene(unit), 6 * HOUR_S)), [Some((10, due)), Some((30, due))]);
    let changes: [(Change, FullReason); 6] = [
        (|it| (101..=140_000).for_each(|last| it.source.timelines[0].count(last, 1)), FullReason::LongLog),
        (|it| it.source.timelines[0].fulls[0].is_damaged = true, FullReason::First),
        (|it| it.source.timelines[0].fulls[0].id.at = Timestamp::MAX, FullReason::First),
        (|it| it.revision = 150, FullReason::First),
        (|it| it.source.timelines[0] = timeline(id(1), &[100], &[(102, 200)]), FullReason::Hole),
        (|it| it.drilled(900, false), FullReason::FailedDrill),
    ];
    for (change, why) in changes {
        let mut scene = scene(0);
        change(&mut scene);
        assert_eq!(full(&scene, 1000), Some((10, Job::Full(why))));
    }
}

#[test]
fn the_writer_takes_a_backup_for_changed_users_but_only_a_few_in_an_hour() {
    let mut scene = scene(0);
    let (mut coordinator, segment) = standby(&mut scene);
    scene.list(&mut coordinator, 1022);
    let origin = coordinator.unsent_origin();
    scene.source.timelines.push(Timeline { origin, ..timeline(segment.timeline, &[], &[(201, 201)]) });
    scene.list(&mut coordinator, 1023);
    assert_eq!(coordinator.due_full_backup(), None);

    let due = Some(Job::Full(FullReason::NewUsers));
    scene.manifest.users.as_mut().unwrap().revision += 1;
    for minute in 20..26 {
        scene.list(&mut coordinator, minute * 60);
        assert_eq!(coordinator.due_full_backup(), due);
        coordinator.took_full();
    }
    for (minute, were_on, job) in [(30, false, None), (31, true, due), (81, false, due)] {
        scene.manifest.users.as_mut().unwrap().is_on = were_on;
        scene.list(&mut coordinator, minute * 60);
        assert_eq!(coordinator.due_full_backup(), job, "{minute}");
    }
}

#[test]
fn only_the_unit_in_charge_takes_a_backup_for_its_own_version_or_recipients() {
    let changes: [(Change, FullReason); 2] = [
        (|it| it.manifest.etcd_version = "3.3.1".into(), FullReason::NewVersion),
        (|it| it.manifest.recipients.push("age1".into()), FullReason::NewRecipients),
    ];
    for (change, why) in changes {
        let full = |unit| {
            let mut scene = scene(unit);
            scene.settings.log_window_s = 0;
            change(&mut scene);
            scene.minutes_until(1000, Coordinator::due_full_backup)
        };
        assert_eq!([0, 1].map(full), [Some((0, Job::Full(why))), None]);
    }
}

#[test]
fn a_window_whose_beginning_has_gone_is_reported_until_that_is_accepted() {
    let mut scene = scene(1);
    let mut coordinator = scene.started(1000);
    scene.source.timelines[0] = timeline(id(1), &[100, 200], &[(101, 200)]);
    scene.list(&mut coordinator, 1040);
    scene.source.timelines[0].fulls.remove(0);
    scene.list(&mut coordinator, 1050);
    assert!(
        coordinator
            .report(&[], None)
            .trouble
            .unwrap()
            .starts_with("the store has lost everything before revision 200")
    );
    scene.source.accepted.push(199);
    scene.list(&mut coordinator, 1060);
    assert_eq!(coordinator.report(&[], None).trouble, None);
}

#[test]
fn an_idle_cluster_is_not_behind_but_a_write_that_never_arrives_is_also_after_a_restart() {
    let mut scene = scene(1);
    let mut coordinator = scene.started(1000);
    assert_eq!(
        coordinator.report(&[], None).to_string(),
        "last backup: 15 min ago; log: current; last drill: none"
    );
    scene.revision = 201;
    let mut after = |seconds: u64, failures: &[Failure<'_>]| {
        coordinator =
            Coordinator::new(scene.settings.clone(), coordinator.saved.clone(), "boot", at(1000 + seconds));
        scene.list(&mut coordinator, 1000 + seconds);
        let report = coordinator.report(failures, None);
        (report.trouble, report.is_critical, report.well_until_s)
    };
    assert_eq!(after(1, &[]), (None, false, Some(1058)));
    assert_eq!(after(45, &[]), (Some("the log is behind".into()), false, None));
    (90..300).step_by(45).for_each(|seconds| drop(after(seconds, &[])));
    assert_eq!(
        after(301, &[Failure { duration: Duration::ZERO, why: "refused", problem: None }]),
        (Some("the log is far behind: refused".into()), true, None)
    );
}

#[test]
fn a_store_that_hangs_is_reported_within_a_minute() {
    let scene = scene(1);
    let mut coordinator = scene.started(1000);
    scene.ask(&mut coordinator, 1045);
    assert_eq!(coordinator.report(&[], None).trouble.unwrap(), "the store has not responded for 45 s");
}

#[test]
fn a_failure_is_reported_once_it_lasts_and_the_gravest_trouble_first() {
    let trouble = |scene: &Scene, seconds| {
        scene.started(1000).trouble(
            &[Failure { duration: Duration::from_secs(seconds), why: "refused", problem: None }],
            None,
        )
    };
    let mut scene = scene(0);
    assert_eq!(
        [trouble(&scene, 5), trouble(&scene, 20)],
        [None, Some(Trouble::Warning(Warning::TaskFails("refused".into())))]
    );
    scene.drilled(900, false);
    assert_eq!(trouble(&scene, 20).unwrap(), Trouble::Critical(Critical::DrillFailed));
}

#[test]
fn what_was_green_without_being_true_is_reported() {
    let changes: [(Change, &str, bool); 4] = [
        (
            |it| it.source.timelines[0] = timeline(id(1), &[100, 200], &[(101, 150)]),
            "the log lacks revisions 151 to 200",
            false,
        ),
        (|it| it.settings.schedule = "2020-01-02".into(), "backup_schedule names no future time", false),
        (|it| it.source.is_lost = true, "the store has lost all backups", true),
        (
            |it| it.source.timelines.push(timeline(TimelineId { era: Some(1), ..id(2) }, &[900], &[])),
            "this member predates",
            true,
        ),
    ];
    for (change, words, is_critical) in changes {
        let mut scene = scene(0);
        change(&mut scene);
        let report = scene.report();
        assert!(
            report.trouble.unwrap_or_default().starts_with(words) && report.is_critical == is_critical,
            "{words}"
        );
    }
}

/// The unit moves from /srv to /new, by way of a mistyped store. The new store has only a new full backup.
fn moved() -> (Scene, Coordinator) {
    let mut scene = scene(1);
    let before = scene.started(1000);
    scene.settings.location = Location::Directory("/typo".into());
    scene.source.timelines.clear();
    let mistyped = scene.restarted(&before, 1001);
    scene.settings.location = Location::Directory("/new".into());
    scene.source.timelines.push(timeline(id(1), &[200], &[(191, 200)]));
    let coordinator = scene.restarted(&mistyped, 1002);
    (scene, coordinator)
}

#[test]
fn a_move_advises_copying_until_the_whole_history_has_arrived() {
    let (mut scene, mut coordinator) = moved();
    assert_eq!(coordinator.trouble(&[], None), Some(Trouble::Warning(Warning::NotCopied("/srv".into()))));
    let mut after_copy = |fulls: &[i64], log: &[(i64, i64)]| {
        scene.source.timelines[0] = timeline(id(1), fulls, log);
        scene.list(&mut coordinator, 1010);
        coordinator.report(&[], None).trouble
    };
    let told = after_copy(&[100, 200], &[(101, 150), (191, 200)]).unwrap();
    assert!(told.contains("151 to 200: copy the backups from the previous store, /srv;"), "{told}");
    assert_eq!(after_copy(&[100, 200], &[(101, 200)]), None);
    assert_eq!(after_copy(&[200], &[(191, 200)]), None, "the copied backups have expired");
}

#[test]
fn backups_that_were_not_copied_are_reported_for_a_week_or_until_that_is_accepted() {
    let (mut scene, coordinator) = moved();
    assert!(scene.restarted(&coordinator, 6 * 24 * HOUR_S).uncopied_warning().is_some());
    assert_eq!(scene.restarted(&coordinator, 8 * 24 * HOUR_S).uncopied_warning(), None);
    scene.source.accepted = flaws::accepted(&history::all(&scene.source));
    assert_eq!(scene.restarted(&coordinator, 1010).trouble(&[], None), None);
}

#[test]
fn a_gap_after_the_move_is_not_blamed_on_it() {
    let (_, coordinator) = moved();
    let later = vec![flaws::Flaw { after: 900, until: 910, kind: flaws::FlawKind::Hole }];
    assert_eq!(coordinator.loss_warning(later.clone()), Warning::Losses(later));
}
