//! When a lower retention takes effect. The simulation checks that it deletes nothing earlier.

use super::*;

const DAY_S: u64 = 24 * HOUR_S;
const LOWERED_S: u64 = 2000;

/// A unit that has seen two backups being taken, and whose window was then cut from a week to a minute.
fn lowered() -> (Scene, Coordinator) {
    let mut scene = scene(1);
    scene.settings.log_window_s = 7 * DAY_S;
    let mut coordinator = scene.started(100);
    scene.source.timelines[0] = timeline(id(1), &[100, 200], &[(101, 200)]);
    scene.list(&mut coordinator, LOWERED_S - 10);
    scene.settings.log_window_s = 60;
    let coordinator = scene.restarted(&coordinator, LOWERED_S);
    (scene, coordinator)
}

fn deletes_first_backup(scene: &Scene, coordinator: &Coordinator) -> bool {
    let first = Expired::Full(scene.source.timelines[0].fulls[0]);
    let pruning = coordinator.pruning(&scene.source, &manifests(&scene.source));
    pruning.is_some_and(|pruning| pruning.expired.contains(&first))
}

fn announced_s(coordinator: &Coordinator) -> Option<u64> {
    coordinator.report(&[], None).pending_retention.map(|pending| pending.at_s)
}

#[test]
fn a_lower_retention_takes_effect_at_the_announced_time() {
    let (scene, coordinator) = lowered();
    let mut coordinator = scene.restarted(&coordinator, LOWERED_S + DAY_S - 1);
    assert_eq!(announced_s(&coordinator), Some(LOWERED_S + DAY_S));
    assert!(!coordinator.begin_pruning() && !deletes_first_backup(&scene, &coordinator));
    scene.list(&mut coordinator, LOWERED_S + DAY_S);
    assert!(coordinator.begin_pruning() && deletes_first_backup(&scene, &coordinator));
    assert_eq!(announced_s(&coordinator), None);
}

#[test]
fn a_second_reduction_gets_a_whole_day_and_only_a_complete_correction_cancels() {
    for (window_s, ends_s) in [(1, Some(5000 + DAY_S)), (DAY_S, Some(LOWERED_S + DAY_S)), (7 * DAY_S, None)] {
        let (mut scene, coordinator) = lowered();
        scene.settings.log_window_s = window_s;
        let coordinator = scene.restarted(&coordinator, 5000);
        assert_eq!(announced_s(&coordinator), ends_s);
        assert_eq!(coordinator.retention().log_window_s, 7 * DAY_S);
    }
}

#[test]
fn an_operators_backup_applies_the_retention_that_it_names_and_only_once() {
    let (mut scene, mut coordinator) = lowered();
    scene.manifest.applied_retention = Some(Settings { keep: 9, ..scene.settings.clone() }.retention());
    scene.list(&mut coordinator, LOWERED_S + 1);
    assert!(!coordinator.begin_pruning());

    scene.manifest.applied_retention = Some(scene.settings.retention());
    scene.list(&mut coordinator, LOWERED_S + 50);
    assert!(coordinator.begin_pruning());
    assert!(!deletes_first_backup(&scene, &coordinator), "the new window still needs that backup");
    scene.list(&mut coordinator, LOWERED_S + 51);
    assert!(deletes_first_backup(&scene, &coordinator));

    for window_s in [DAY_S, 60] {
        scene.settings.log_window_s = window_s;
        coordinator = scene.restarted(&coordinator, 5000);
    }
    assert_eq!(announced_s(&coordinator), Some(5000 + DAY_S));
}

#[test]
fn a_new_unit_deletes_no_earlier_backup_on_its_first_day() {
    let (scene, _) = lowered();
    let mut coordinator = scene.started(LOWERED_S);
    scene.list(&mut coordinator, LOWERED_S + DAY_S - 5);
    assert!(!deletes_first_backup(&scene, &coordinator));
    scene.list(&mut coordinator, LOWERED_S + DAY_S);
    assert!(deletes_first_backup(&scene, &coordinator));
}
