//! Who does what when, and what is reported. The simulation has the cases that take several units and faults.

use etcd_charm_ports::etcd::ClusterId;
use etcd_charm_rules::world::backups::{BackupReport, Location};

use super::*;
use crate::catalog::tests::{id, point, source, timeline};
use crate::format::names::Drill;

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
        proxies: Default::default(),
        schedule: "0/6:00".into(),
        keep: 1,
        log_window_s: 3600,
        recipients: vec![],
        keys: None,
    }
}

pub fn manifest() -> Manifest {
    Manifest {
        format: 2,
        bytes: 1,
        sha256: String::new(),
        crc32c: None,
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
}

fn scene(unit: u64) -> Scene {
    let source = Source {
        members: (0..3).map(MemberId).collect(),
        ..source([timeline(id(1), &[100], &[(101, 200)])])
    };
    Scene { unit, settings: settings(id(1).cluster, 0), source, manifest: manifest(), revision: 200 }
}

fn at(seconds: u64) -> Moment {
    Moment { up_ms: seconds * 1000, wall_ms: seconds * 1000 }
}

impl Scene {
    fn started(&self, now_s: u64) -> Coordinator {
        let mut coordinator =
            Coordinator::new(self.settings.clone(), SavedState::default(), "boot", at(now_s));
        self.look(&mut coordinator, now_s);
        coordinator
    }

    fn ask(&self, coordinator: &mut Coordinator, now_s: u64) {
        coordinator.tick(at(now_s));
        let member = Member {
            id: MemberId(self.unit),
            minor: manifest().minor().unwrap(),
            db_bytes: 570 << 21,
            voters: (0..3).map(MemberId).collect(),
        };
        coordinator.member_answers(coordinator.time_of_asking(), member, self.revision);
    }

    fn look(&self, coordinator: &mut Coordinator, now_s: u64) {
        self.ask(coordinator, now_s);
        let fingerprint = coordinator.tip_to_prove(&self.source).map(|tip| tip.revision as u64);
        let answer = Some(Answer { revision: self.revision, fingerprint });
        let ticket = coordinator.begin_look(&[]);
        coordinator.end_look(
            ticket,
            Found { source: &self.source, manifest: Some(self.manifest.clone()), answer },
            &[],
            7,
        );
    }

    /// After how many minutes the unit does that chore, if within the hour.
    fn minutes_until(&self, now_s: u64, job: impl Fn(&mut Coordinator) -> Option<Job>) -> Option<(u64, Job)> {
        let mut coordinator = self.started(now_s);
        (0..60).find_map(|minutes| {
            self.look(&mut coordinator, now_s + minutes * 60);
            job(&mut coordinator).map(|job| (minutes, job))
        })
    }

    fn drilled(&mut self, at_s: u64, has_passed: bool) {
        self.source.drills.push(Drill {
            backup: point(100),
            at_ms: at_s * 1000,
            scope: manifest().scope(),
            has_passed,
        });
    }

    fn report(&self) -> BackupReport {
        self.started(1000).report(&[], None)
    }
}

#[test]
fn a_follower_drills_first_and_a_unit_with_a_store_of_its_own_at_once() {
    let minutes = |scene: Scene| {
        scene.minutes_until(1000, |coordinator| coordinator.drill(true)).map(|(minutes, _)| minutes)
    };
    assert_eq!([0, 1, 2].map(scene).map(minutes), [Some(20), Some(10), Some(0)]);
    let mut apart = scene(0);
    apart.source.members.truncate(1);
    assert_eq!(minutes(apart), Some(0));
    assert_eq!(scene(2).started(1000).drill(false), None);
}

#[test]
fn a_drill_is_repeated_after_a_week_or_six_hours_after_a_failure() {
    for (has_passed, after_s) in [(true, 7 * 24 * HOUR_S), (false, 6 * HOUR_S)] {
        let mut scene = scene(2);
        scene.drilled(0, has_passed);
        assert_eq!(
            [after_s - 1, after_s].map(|now_s| scene.started(now_s).drill(true)),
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
    let due = Job::Full("its time has come");
    assert_eq!([0, 2].map(|unit| full(&scene(unit), 6 * HOUR_S)), [Some((10, due)), Some((30, due))]);
    let changes: [(Change, &str); 6] = [
        (|it| (101..=140_000).for_each(|last| it.source.timelines[0].count(last, 1)), "the log has grown"),
        (|it| it.source.timelines[0].fulls[0].is_damaged = true, "there is none"),
        (|it| it.source.timelines[0].fulls[0].id.at_ms = u64::MAX / 2, "there is none"),
        (|it| it.revision = 150, "there is none"),
        (|it| it.source.timelines[0] = timeline(id(1), &[100], &[(102, 200)]), "the log has a hole"),
        (|it| it.drilled(900, false), "a drill has failed"),
    ];
    for (change, why) in changes {
        let mut scene = scene(0);
        change(&mut scene);
        assert_eq!(full(&scene, 1000), Some((10, Job::Full(why))));
    }
}

#[test]
fn only_the_unit_in_charge_takes_a_backup_for_its_own_version_or_recipients() {
    let changes: [(Change, &str); 2] = [
        (|it| it.manifest.etcd_version = "3.3.1".into(), "etcd has another minor version"),
        (|it| it.manifest.recipients.push("age1".into()), "the recipients have changed"),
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
    scene.look(&mut coordinator, 1040);
    scene.source.timelines[0].fulls.remove(0);
    scene.look(&mut coordinator, 1050);
    assert!(
        coordinator
            .report(&[], None)
            .trouble
            .unwrap()
            .starts_with("the store has lost what came before revision 200")
    );
    scene.source.accepted.push(199);
    scene.look(&mut coordinator, 1060);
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
        scene.look(&mut coordinator, 1000 + seconds);
        let report = coordinator.report(failures, None);
        (report.trouble, report.is_critical, report.well_until_s)
    };
    assert_eq!(after(1, &[]), (None, false, Some(1058)));
    assert_eq!(after(45, &[]), (Some("the log is behind".into()), false, None));
    (90..300).step_by(45).for_each(|seconds| drop(after(seconds, &[])));
    assert_eq!(
        after(301, &[Failure { seconds: 0, why: "refused" }]),
        (Some("the log is far behind: refused".into()), true, None)
    );
}

#[test]
fn a_store_that_hangs_is_reported_within_a_minute() {
    let scene = scene(1);
    let mut coordinator = scene.started(1000);
    scene.ask(&mut coordinator, 1045);
    assert_eq!(coordinator.report(&[], None).trouble.unwrap(), "the store has not answered for 45 s");
}

#[test]
fn a_failure_is_reported_once_it_lasts_and_the_gravest_trouble_first() {
    let trouble = |scene: &Scene, seconds| {
        scene.started(1000).report(&[Failure { seconds, why: "refused" }], None).trouble
    };
    let mut scene = scene(0);
    assert_eq!([trouble(&scene, 5), trouble(&scene, 20)], [None, Some("refused".to_owned())]);
    scene.drilled(900, false);
    assert_eq!(trouble(&scene, 20).unwrap(), "the last drill has failed: run verify-backup");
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
