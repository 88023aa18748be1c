//! Who does what when, and what is reported.

use super::*;
use crate::backups::catalog::tests::{point, timeline};
use crate::decide::rig::worlds::{CLUSTER, member, status};
use crate::world::backups::Location;

type Change = fn(&mut Known);

/// The only full backup is of revision 100, at 100 s.
const NOW_S: u64 = 1000;

fn settings() -> Settings {
    Settings {
        source: "etcd-1".into(),
        cluster: CLUSTER,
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

/// Unit 0 has the raft leader, and all three share the store.
fn known(unit: u32) -> Known {
    let id = |unit| member(unit, false).id;
    let own = MemberStatus { raft_leader: Some(id(0)), ..status(&member(unit, false)) };
    let etcd_version = own.version.to_string();
    let manifest = Manifest { format: 1, bytes: 1, sha256: String::new(), etcd_version, recipients: vec![] };
    let view = View {
        timeline: timeline(1, &[100], &[(101, 200)]),
        manifest: Some(manifest),
        drill: None,
        sharers: vec![id(0), id(1), id(2)],
    };
    Known { member: Some(own), view: Some(view), ..Known::default() }
}

fn view(known: &mut Known) -> &mut View {
    known.view.as_mut().unwrap()
}

#[test]
fn the_leader_works_and_one_follower_drills_unless_each_has_its_own_store() {
    let duties = |known: Known| (known.works(), known.drills(&settings(), NOW_S));
    assert_eq!([0, 1, 2].map(known).map(duties), [(true, false), (false, false), (false, true)]);
    for unit in 0..3 {
        let mut apart = known(unit);
        view(&mut apart).sharers = vec![member(unit, false).id];
        assert_eq!(duties(apart), (true, true));
    }
    let mut leaderless = known(0);
    leaderless.member.as_mut().unwrap().raft_leader = None;
    assert_eq!(duties(leaderless), (false, false));
}

#[test]
fn a_drill_is_repeated_after_a_week_or_six_hours_after_a_failure() {
    for (has_passed, after_s) in [(true, WEEK_S), (false, 6 * HOUR_S)] {
        let mut known = known(2);
        view(&mut known).drill = Some(Drill { at_ms: 0, backup: point(100), has_passed });
        assert!(!known.drills(&settings(), after_s - 1) && known.drills(&settings(), after_s));
    }
    assert!(!known(2).drills(&Settings { recipients: vec!["age1".into()], ..settings() }, NOW_S));
}

#[test]
fn a_full_backup_is_taken_for_a_reason() {
    assert_eq!(known(0).why_full(&settings(), false, 6 * HOUR_S - 1), None);
    assert_eq!(known(0).why_full(&settings(), false, 6 * HOUR_S), Some("its time has come"));
    assert_eq!(known(1).why_full(&settings(), false, 6 * HOUR_S), None);
    let changes: [(Change, &str); 7] = [
        (|it| view(it).timeline.fulls[0].bytes = None, "there is none"),
        (|it| view(it).timeline.fulls[0].id.at_ms = u64::MAX, "there is none"),
        (|it| view(it).timeline = timeline(1, &[100], &[(102, 200)]), "a hole"),
        (|it| view(it).manifest.as_mut().unwrap().etcd_version = "3.3.1".into(), "minor version"),
        (|it| view(it).manifest.as_mut().unwrap().recipients.push("age1".into()), "recipients"),
        (
            |it| view(it).drill = Some(Drill { at_ms: 900_000, backup: point(100), has_passed: false }),
            "drill",
        ),
        (|it| it.behind_s = 30, "does not catch up"),
    ];
    for (change, why) in changes {
        let mut known = known(0);
        change(&mut known);
        assert!(known.why_full(&settings(), false, NOW_S).unwrap().contains(why), "{why}");
    }
    assert_eq!(Known { behind_s: 30, ..known(0) }.why_full(&settings(), true, NOW_S), None, "a slow store");
}

#[test]
fn an_idle_cluster_is_not_behind_but_a_revision_that_never_arrives_is() {
    let mut known = known(1);
    let line = |known: &Known, now_s| {
        let standing = known.standing(&settings(), None, now_s);
        (standing.to_string(), standing.is_critical)
    };
    known.note_lag(Some(200), 500);
    known.note_lag(Some(201), NOW_S);
    assert_eq!(
        line(&known, NOW_S),
        ("last backup: 15 min ago; log: current; last drill: none".into(), false)
    );
    known.note_lag(None, NOW_S + 600);
    let (words, is_critical) = line(&known, NOW_S + 600);
    assert!(is_critical && words.starts_with("the log is far behind") && words.contains("10 min behind"));
    view(&mut known).timeline = timeline(1, &[100], &[(101, 201)]);
    known.note_lag(Some(201), NOW_S + 630);
    assert_eq!(known.standing(&settings(), None, NOW_S + 630).trouble, None);
    assert!(line(&known, 8 * HOUR_S).0.starts_with("a full backup is overdue"));
    known.member = None;
    let blind = known.standing(&settings(), None, 8 * HOUR_S);
    assert_eq!((blind.is_critical, blind.figures.due_s), (false, None), "the other units know better");
}

#[test]
fn a_failure_is_reported_once_it_lasts() {
    let trouble = |since_s| known(0).standing(&settings(), Some((since_s, "refused")), NOW_S).trouble;
    assert_eq!([trouble(NOW_S - 5), trouble(NOW_S - 20)], [None, Some("refused".to_owned())]);
}

#[test]
fn a_log_that_is_behind_is_reported_with_its_cause_at_once() {
    let behind = Known { behind_s: 30, ..known(0) };
    let trouble = |failure| behind.standing(&settings(), failure, NOW_S).trouble.unwrap();
    assert_eq!([trouble(None), trouble(Some((NOW_S, "refused")))], ["the log is behind", "refused"]);
}
