//! What a hook learns from a service that has just started.

use etcd_charm_rules::reason::BackupProblem;
use etcd_charm_rules::world::backups::{LastingTrouble, StoreCheck};

use super::*;

fn refusal() -> LastingTrouble {
    LastingTrouble { why: "cannot write".into(), problem: BackupProblem::StoreRefuses }
}

fn lasting_problem(coordinator: &Coordinator) -> Option<BackupProblem> {
    Some(coordinator.report(&[], None).lasting?.problem)
}

/// The service after a restart, before it has asked its member or the store.
fn just_restarted(scene: &Scene, before: &Coordinator) -> Coordinator {
    let saved = serde_json::from_value(serde_json::json!(before.saved)).unwrap();
    Coordinator::new(scene.settings.clone(), saved, "boot", at(1005))
}

#[test]
fn the_verdict_needs_the_member_and_the_marker_or_a_failed_listing() {
    let scene = scene(1);
    let mut coordinator = scene.started(1000);
    assert!(coordinator.is_verdict_pending(), "the marker may still be refused");
    coordinator.member_fails();
    coordinator.end_marking();
    assert!(coordinator.is_verdict_pending(), "a marker needs the member's ID");
    scene.list(&mut coordinator, 1001);
    coordinator.end_marking();
    assert!(!coordinator.is_verdict_pending());

    let mut restarted = just_restarted(&scene, &coordinator);
    assert!(restarted.is_verdict_pending());
    restarted.listing_fails();
    assert!(!restarted.is_verdict_pending());
}

#[test]
fn a_refused_upload_outlasts_a_restart_but_not_an_upload_or_another_store() {
    let mut scene = scene(1);
    let mut refused = scene.started(1000);
    refused.upload_is_refused(refusal());
    scene.settings.keep += 1;
    let mut restarted = scene.restarted(&refused, 1005);
    let report = restarted.report(&[], None);
    assert_eq!(report.trouble.as_deref(), Some("cannot write"));
    assert_eq!(report.lasting, Some(refusal()));
    assert_eq!(report.store_check, StoreCheck::Passed);
    restarted.upload_succeeds();
    assert_eq!(restarted.report(&[], None).trouble, None);

    scene.settings.location = Location::Directory("/new".into());
    assert_eq!(lasting_problem(&scene.restarted(&refused, 1005)), None);
}

#[test]
fn an_upload_by_another_unit_ends_a_refusal_unless_the_own_marker_is_missing() {
    for has_marker in [true, false] {
        let mut scene = scene(1);
        scene.source.members.retain(|member| has_marker || *member != MemberId(1));
        let mut coordinator = scene.started(1000);
        coordinator.upload_is_refused(refusal());
        scene.revision = 201;
        scene.source.timelines[0] = timeline(id(1), &[100], &[(101, 201)]);
        scene.list(&mut coordinator, 1005);
        assert_eq!(lasting_problem(&coordinator).is_none(), has_marker);
    }
}

#[test]
fn a_loss_is_reported_until_a_complete_listing_no_longer_shows_it() {
    let mut scene = scene(1);
    let whole = scene.source.clone();
    scene.source.timelines[0] = timeline(id(1), &[100, 200], &[(101, 150)]);
    let before = scene.started(1000);
    let mut restarted = just_restarted(&scene, &before);
    assert_eq!(restarted.report(&[], None).trouble, before.report(&[], None).trouble);
    assert_eq!(lasting_problem(&restarted), Some(BackupProblem::Gaps));
    scene.source = whole;
    scene.list(&mut restarted, 1006);
    assert_eq!(lasting_problem(&restarted), None);
    assert_eq!(lasting_problem(&just_restarted(&scene, &restarted)), None);
}

#[test]
fn backups_in_a_previous_store_are_reported_before_the_first_listing_after_a_restart() {
    let (scene, moved) = moved();
    assert_eq!(lasting_problem(&moved), Some(BackupProblem::NotCopied));
    assert_eq!(lasting_problem(&just_restarted(&scene, &moved)), Some(BackupProblem::NotCopied));
}

#[test]
fn trouble_that_a_start_explains_is_not_lasting_and_hides_none_that_is() {
    let mut scene = scene(1);
    scene.source.timelines.clear();
    scene.settings.keys = Some(etcd_charm_rules::world::backups::PrivateKeys::File("/key".into()));
    let mut coordinator = scene.started(1000);
    scene.list(&mut coordinator, 1050);
    let failure = |problem| Failure { duration: Duration::ZERO, why: "failed", problem: Some(problem) };
    let silent = failure(BackupProblem::MemberSilent);
    let lasting =
        |failures: &[Failure<'_>], no_key| Some(coordinator.report(failures, no_key).lasting?.problem);
    assert_eq!(coordinator.report(&[], Some("no match")).problem, BackupProblem::NoFullBackup);
    assert_eq!(lasting(&[silent], None), None);
    assert_eq!(lasting(&[silent], Some("no match")), Some(BackupProblem::UnusableIdentity));
    let rejected = failure(BackupProblem::CredentialsRejected);
    assert_eq!(lasting(&[silent, rejected], None), Some(BackupProblem::CredentialsRejected));
}
