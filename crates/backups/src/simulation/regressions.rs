//! Histories in which the backups once lied, and which few seeds have.

use std::time::Duration;

use etcd_charm_rules::options::Tiers;

use super::faults::Fault::{self, *};
use super::faults::Slip::{KeepOne, NoLog};
use super::faults::{busy, idle};
use super::run::{self, Mode};
use super::scenario::{Deployment, ONE_UNIT, Scenario, THREE_UNITS};
use super::stage::Link::{Hangs, Refuses, Works};
use super::stage::MINUTE;
use super::stage::Supervision::{Dies, Stopped};
use crate::restore::refusal::Unavailable;
use crate::restore::target::Until;

/// Each list of faults is played with so many timings.
const TIMINGS: u64 = 4;

/// The recovered unit's service keeps dying, and the old majority returns and records.
pub const OLD_MAJORITY_RECORDS: &[Fault] = &[
    busy(20),
    Recover(1),
    idle(2),
    Supervise(1, Dies),
    idle(2),
    OldMajorityReturns,
    idle(20),
    SetBack(3, 5),
    Pass { ticks: 20, busy: 1 },
];

#[track_caller]
fn assert_true(deployment: Deployment, faults: &[Fault]) {
    for timing in 0..TIMINGS {
        assert_true_with_timing(deployment, faults, timing);
    }
}

/// For faults that have their effect only with a rare timing.
#[track_caller]
fn assert_true_with_timing(deployment: Deployment, faults: &[Fault], timing: u64) {
    let scenario = Scenario { deployment, faults: faults.to_vec(), timing };
    run::play(&scenario, None, Mode::Thorough).assert_true(&scenario);
}

#[test]
fn a_time_after_a_recovery_never_gives_the_old_majoritys_data() {
    let restored = [busy(20), Calm, busy(20), HugeWrite, busy(20), Restore, idle(2), Kill(1), idle(10)];
    let outage = [Store(Refuses), idle(20), Compact, busy(10), HugeWrite, idle(10), Calm, Hours(51), Calm];
    let faults = [&restored, &outage, OLD_MAJORITY_RECORDS].concat();
    assert_true(Deployment { window: MINUTE, ..THREE_UNITS }, &faults);
}

/// The member proves the timeline's origin, which says nothing about the full backup after it.
#[test]
fn a_set_back_is_noticed_although_the_store_has_lost_the_log() {
    assert_true(ONE_UNIT, &[busy(20), idle(5), Empty(0), idle(20), SetBack(3, 3)]);
}

#[test]
fn an_undone_write_in_the_middle_of_another_units_segment_counts() {
    let unseen_by_the_writer =
        [busy(20), idle(10), Store(Refuses), busy(3), idle(2), Supervise(0, Stopped), busy(1)];
    let undone = [idle(25), SetBack(1, 0), idle(10), Heal, idle(30)];
    assert_true(THREE_UNITS, &[&unseen_by_the_writer[..], &undone].concat());
}

/// The disks are set back to a copy from before the operator accepted that the store was emptied.
#[test]
fn a_unit_that_is_set_back_may_report_an_accepted_loss_again() {
    let faults = [
        busy(20),
        Restore,
        busy(20),
        CopyDisks,
        Supervise(0, Stopped),
        Empty(0),
        Replace(0),
        Calm,
        RevertDisks(9),
        idle(70),
        Calm,
    ];
    assert_true(Deployment { window: Duration::ZERO, keep: 1, ..ONE_UNIT }, &faults);
}

/// An action's snapshot reaches the store after a later one of the service, and so gets the newer timeline.
#[test]
fn latest_names_an_earlier_timeline_that_goes_further() {
    assert_true(Deployment { window: Duration::ZERO, ..THREE_UNITS }, &[CreateBackup(1), busy(2)]);
}

#[test]
fn a_lone_member_doubts_a_clock_that_has_jumped_while_its_service_was_stopped() {
    let stopped = [busy(20), Supervise(0, Stopped), Hours(16), Heal];
    let misdated = [Clock(0, -771_327_852), Empty(0), busy(20), idle(25)];
    assert_true(ONE_UNIT, &[stopped, misdated].concat());
}

/// The service has last seen the earlier revision by the clock that was ahead.
#[test]
fn the_first_write_after_a_clock_is_set_right_is_not_dated_by_the_wrong_one() {
    let faults = [Clock(0, 62_730), busy(10), idle(5), Heal, busy(1), Pass { ticks: 45, busy: 3 }];
    assert_true(ONE_UNIT, &faults);
}

/// The earlier writer fills the hole late, so `accept-loss` finds nothing to accept.
#[test]
fn a_hole_that_a_late_upload_has_filled_is_not_reported_after_accept_loss() {
    let recovered = [Calm, Recover(2), busy(45)];
    let outage = [Link(2, Refuses), Pass { ticks: 10, busy: 5 }, Store(Hangs), busy(2), Compact, Calm];
    let deployment = Deployment { keep: 4, window: Duration::from_hours(24), ..THREE_UNITS };
    assert_true(deployment, &[&recovered[..], &outage].concat());
}

/// An idle cluster has several full backups of one revision, and the window moves from one to the next.
#[test]
fn a_longer_window_reports_no_loss_before_a_later_backup_of_the_same_revision() {
    let faults = [idle(20), Pass { ticks: 20, busy: 1 }, Days(4), LengthenWindow, LengthenWindow, Calm];
    assert_true(Deployment { keep: 3, window: 10 * MINUTE, ..THREE_UNITS }, &faults);
}

/// The newest full backup belongs to a history that the cluster has left, and the store takes no other.
#[test]
fn a_cluster_that_was_set_back_keeps_its_last_full_backup_while_new_ones_fail() {
    let writes = Pass { ticks: 45, busy: 1 };
    let first = [writes, SetBack(9, 13), Pass { ticks: 20, busy: 5 }, Replace(0), Compact];
    let second = [writes, SetBack(10, 8), FillStores, Days(3)];
    assert_true(Deployment { keep: 1, window: 10 * MINUTE, ..THREE_UNITS }, &[&first[..], &second].concat());
}

/// A comparison cannot name the diverged member while the third one is down.
#[test]
fn a_member_with_disputed_data_does_not_report_that_the_backups_are_missing() {
    let disputed = [Pass { ticks: 2, busy: 5 }, MissWrites(1, 4), PowerOff(2), busy(45), idle(130)];
    let failed_listing = [Link(1, Refuses), idle(10), Link(1, Works), idle(70)];
    assert_true(THREE_UNITS, &[&disputed[..], &failed_listing].concat());
}

#[test]
fn an_emptied_store_is_noticed_although_its_last_segment_is_uploaded_again() {
    let some_writes = |ticks, busy| Pass { ticks, busy };
    let aged = [some_writes(10, 5), busy(20), LoseAnswers, busy(45), Restore, Days(1), some_writes(2, 1)];
    let emptied =
        [some_writes(20, 5), FillStores, some_writes(10, 1), busy(20), Empty(0), some_writes(45, 5)];
    let tiers = Tiers { hourly: 0, daily: 3, weekly: 1, monthly: 1, yearly: 1 };
    assert_true(Deployment { tiers, ..THREE_UNITS }, &[&aged[..], &emptied].concat());
}

#[test]
fn a_clock_that_jumps_is_not_confirmed_by_an_old_reading_of_another() {
    let one_voter_left = [Days(8), Supervise(1, Dies), Cut(0)];
    let wrong_in_turn = [Clock(1, -62_706), busy(45), Clock(2, -62_795), busy(45)];
    let deployment = Deployment { keep: 3, window: MINUTE, ..THREE_UNITS };
    assert_true(deployment, &[&one_voter_left[..], &wrong_in_turn].concat());
}

/// The uncertain clock dates the undone writes too loosely to contradict a timeline that continues from before them.
#[test]
fn writes_that_were_undone_before_their_upload_count_for_a_restore_by_time() {
    let few_writes = |ticks| Pass { ticks, busy: 1 };
    let unsent = [few_writes(10), Clock(0, 76_686), Link(0, Hangs), idle(45), Pass { ticks: 2, busy: 5 }];
    let undone = [few_writes(20), SetBack(8, 0), Heal, few_writes(20)];
    assert_true(Deployment { keep: 4, ..ONE_UNIT }, &[&unsent[..], &undone].concat());
}

#[test]
fn another_unit_takes_over_from_a_member_that_began_to_lag_while_the_cluster_was_idle() {
    assert_true(THREE_UNITS, &[busy(10), Calm, Lag(0), idle(45), busy(45)]);
}

#[test]
fn a_clock_that_was_corrected_while_the_service_was_down_is_doubted_only_for_a_while() {
    for skew_ms in [-55_874, 55_874] {
        let corrected = [Clock(0, skew_ms), Days(9), Heal, Supervise(0, Stopped), Days(5)];
        assert_true(ONE_UNIT, &[&corrected[..], &[Calm, Days(5), Calm]].concat());
    }
}

#[test]
fn a_reverted_cluster_is_reported_for_a_day_with_a_restore_that_returns_the_lost_writes() {
    for deployment in [ONE_UNIT, THREE_UNITS] {
        let after = |later: &[Fault]| {
            let faults = [&[busy(20), idle(10), CopyDisks, busy(40), idle(10)], later].concat();
            run::played(&Scenario { deployment, faults, timing: 0 }, None, Mode::Quick)
        };
        let lost = after(&[]).stage.etcd.living().present();
        for revert in [SetBack(40, 0), RevertDisks(0)] {
            // The second cluster passes the lost revision again.
            for writes in [20, 80] {
                let run = after(&[revert, busy(writes), Hours(23)]);
                let target = run.services[0].advised_restore().unwrap();
                let restored = run.stage.shelves[0].restore_target(target, run.stage.member(0));
                assert_eq!(
                    restored.map(|it| it.state()),
                    Ok(lost),
                    "{revert:?}, {writes} writes, {target:?}"
                );
            }
            for end in [Hours(24), Restore] {
                assert_eq!(after(&[revert, busy(20), end, busy(20)]).services[0].advised_restore(), None);
            }
        }
    }
}

#[test]
fn a_change_log_that_is_enabled_again_is_not_healthy_before_it_has_caught_up() {
    assert_true(THREE_UNITS, &[busy(20), Slip(NoLog), busy(60), Calm]);
}

#[test]
fn a_diverged_member_that_was_replaced_leaves_no_report_of_lost_writes() {
    let deployment = Deployment { window: Duration::ZERO, ..THREE_UNITS };
    assert_true(deployment, &[MissWrites(0, 2), idle(45), Calm]);
}

/// The units begin different timelines after the revert, and only one of those continues the lost history's backup.
#[test]
fn the_advised_restore_avoids_every_timeline_that_has_reused_the_lost_revision() {
    let before = [Pass { ticks: 20, busy: 5 }, Pass { ticks: 20, busy: 5 }, busy(45), busy(45)];
    assert_true(THREE_UNITS, &[&before[..], &[SetBack(5, 2), Calm]].concat());
}

/// One unit records the reverted cluster while it cannot reach the store, and uploads that timeline minutes later.
#[test]
fn the_advised_restore_avoids_a_timeline_that_reaches_the_store_late() {
    let deployment = Deployment { keep: 4, window: 10 * MINUTE, stores: 1, ..THREE_UNITS };
    let reverted = [busy(20), Link(1, Hangs), CopyDisks, busy(45), RevertDisks(7), busy(45)];
    let later = [HugeWrite, Pass { ticks: 45, busy: 5 }, Calm];
    assert_true(deployment, &[&reverted[..], &later].concat());
}

/// A lagging recorder dates the last lost writes after the revert, so their time would select the new history.
#[test]
fn the_advised_restore_returns_the_lost_writes_that_a_lagging_member_recorded() {
    let few_writes = |ticks| Pass { ticks, busy: 1 };
    let before = [few_writes(10), few_writes(10), busy(10), few_writes(45), few_writes(45), few_writes(45)];
    let deployment = Deployment { keep: 2, window: MINUTE, stores: 1, ..THREE_UNITS };
    assert_true(deployment, &[&before[..], &[Lag(0), busy(44), SetBack(8, 2), Calm]].concat());
}

#[test]
fn the_advised_restore_returns_the_lost_writes_if_a_clock_dated_them_after_the_revert() {
    let after = |later: &[Fault]| {
        let before = [Pass { ticks: 45, busy: 5 }, Clock(2, 33_994), PowerOff(0), busy(45)];
        let faults = [&before, later].concat();
        run::played(&Scenario { deployment: THREE_UNITS, faults, timing: 1 }, None, Mode::Quick)
    };
    let run = after(&[SetBack(5, 2), Calm]);
    let target = run.services[0].advised_restore().unwrap();
    let restored = run.stage.shelves[0].restore_target(target, run.stage.member(0)).unwrap();
    assert!(after(&[]).stage.etcd.is_living(restored.state()), "{target:?}");
    assert!(!run.stage.etcd.is_living(restored.state()), "{target:?}");
}

/// The wanted time is just after the last one that the wrong clock has shown, so its error adds to the usual ten seconds.
#[test]
fn only_the_times_that_a_believed_clock_has_blurred_are_restored_inexactly() {
    let wrong = [Clock(0, 51_549), idle(10), Clock(0, 43_599), Pass { ticks: 45, busy: 5 }];
    let healed = [Heal, Pass { ticks: 10, busy: 1 }, busy(20)];
    assert_true(ONE_UNIT, &[&wrong[..], &healed].concat());
}

/// A unit that last listed the store before the lost writes continues the old timeline, and then lists it only rarely.
#[test]
fn the_advised_restore_avoids_a_timeline_that_reaches_the_lost_revision_between_two_listings() {
    let pass = |ticks, busy| Pass { ticks, busy };
    let first_day = [pass(10, 1), idle(2), pass(2, 1), idle(20), idle(20), busy(45), pass(20, 5)];
    let week = [MissWrites(1, 1), pass(20, 5), Days(7)];
    let last_day = [pass(20, 1), pass(10, 5), pass(2, 1), pass(2, 5), pass(20, 5), busy(2), idle(2)];
    let outage = [Store(Hangs), busy(2), Calm, busy(11)];
    let faults = [&first_day[..], &week, &last_day, &outage, &[SetBack(7, 3), pass(0, 1), Calm]].concat();
    assert_true(Deployment { keep: 4, window: 10 * MINUTE, ..THREE_UNITS }, &faults);
}

#[test]
fn the_only_restorable_copy_of_a_revision_stays_after_the_store_has_lost_a_segment() {
    let pass = |ticks, busy| Pass { ticks, busy };
    let cut_off = [idle(45), pass(10, 5), pass(10, 5), Link(0, Hangs), pass(10, 1), Compact, idle(10)];
    let recorded_twice = [Reboot(0), pass(10, 1), pass(45, 5)];
    let pruned = [LoseObject(2), idle(2), Heal, pass(10, 1), FillStores, idle(10), busy(10)];
    let tiers = Tiers { daily: 2, weekly: 1, ..Tiers::NONE };
    let deployment = Deployment { keep: 3, tiers, window: MINUTE, ..THREE_UNITS };
    assert_true_with_timing(deployment, &[&cut_off[..], &recorded_twice, &pruned].concat(), 875_924_011_299);
}

/// The previous machine's clock was ahead, so all its backups are dated after the new unit's start.
#[test]
fn a_new_unit_does_not_take_misdated_backups_for_its_own() {
    let misdated = [Clock(0, 2_918_238), busy(20), HugeWrite, Calm];
    let replaced = [Slip(KeepOne), Replace(0), busy(15), FillStores, Hours(7)];
    let deployment = Deployment { keep: 3, window: 10 * MINUTE, ..ONE_UNIT };
    assert_true_with_timing(deployment, &[&misdated[..], &replaced].concat(), 644_109_001_392);
}

/// The status advises a revision until a unit that was cut off has uploaded its own continuation of the same backup.
#[test]
fn an_advised_restore_that_was_copied_before_a_late_timeline_arrived_is_refused() {
    let deployment = Deployment { keep: 4, window: 10 * MINUTE, ..THREE_UNITS };
    let after = |later: &[Fault]| {
        let reverted = [busy(20), Link(1, Hangs), CopyDisks, busy(45), RevertDisks(7), busy(45)];
        let faults = [&reverted, later].concat();
        run::played(&Scenario { deployment, faults, timing: 0 }, None, Mode::Quick)
    };
    let copied = after(&[]).services[0].advised_restore().unwrap();
    assert!(matches!(copied.until, Until::Revision(_)), "{copied:?}");

    let run = after(&[HugeWrite, Pass { ticks: 45, busy: 5 }, Calm]);
    let restore = |target| run.stage.shelves[0].restore_target(target, run.stage.member(0));
    let outcome = restore(copied);
    assert!(matches!(outcome, Err(Unavailable::AmbiguousRevision { .. })), "{outcome:?}");
    let advised = run.services[0].advised_restore().unwrap();
    assert!(!run.stage.etcd.is_living(restore(advised).unwrap().state()), "{advised:?}");
}

#[test]
fn a_restarted_service_may_report_a_missing_full_backup_as_a_lag_until_it_has_listed_the_store() {
    let pass = |ticks, busy| Pass { ticks, busy };
    let restored = [idle(10), Restore, busy(2), pass(45, 5), busy(20), pass(20, 1)];
    let without_backup = [FillStores, busy(20), SetBack(4, 1), pass(45, 5), Days(9), idle(45), idle(10)];
    let faults = [&restored[..], &without_backup, &[LengthenWindow, busy(20)]].concat();
    let deployment = Deployment { keep: 3, window: Duration::from_hours(7 * 24), ..THREE_UNITS };
    assert_true_with_timing(deployment, &faults, 2);
}

/// The revert removes the first finding, and the unit's service never sees its member agree in between.
#[test]
fn a_dispute_that_has_never_ended_is_reported_again_after_ten_minutes() {
    let first = [MissWrites(0, 4), idle(45), Cut(0), SetBack(2, 10), busy(10), Heal];
    let second = [MissWrites(0, 3), Pass { ticks: 45, busy: 5 }, idle(300)];
    let deployment = Deployment { stores: 3, keep: 1, window: Duration::ZERO, ..THREE_UNITS };
    assert_true_with_timing(deployment, &[&first[..], &second].concat(), 1);
}

/// The service has no record of an earlier limit, as on a new unit whose machine has a removed unit's store.
#[test]
fn a_store_that_a_new_service_finds_on_a_full_disk_keeps_its_history() {
    let deployment = Deployment { stores: 3, keep: 1, window: MINUTE, is_built_in: true, ..THREE_UNITS };
    let faults = [busy(10), FillStores, Replace(0), Pass { ticks: 20, busy: 1 }];
    assert_true_with_timing(deployment, &faults, 973_481_005_016);
}

/// A lagging unit continues an earlier timeline beyond the lost revision, and then the lost history expires.
#[test]
fn no_restore_is_advised_once_the_lost_writes_have_left_the_store() {
    let lagging = [MoveLeader(1), Calm, Lag(1), busy(31)];
    let set_back = [SetBack(11, 5), Pass { ticks: 45, busy: 5 }, SetBack(1, 3), Calm];
    let deployment = Deployment { keep: 2, window: MINUTE, ..THREE_UNITS };
    assert_true_with_timing(deployment, &[&lagging[..], &set_back].concat(), 0);
}
