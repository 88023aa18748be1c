//! Injected bugs. Each sequence here passes as it is, and must fail with its bug: that proves the oracle's check.

use etcd_charm_ports::etcd::MemberId;

use super::Op::{self, *};
use super::deed::Pausing;
use super::disk::Difference;
use super::links::Dropped;
use super::model::Model;
use super::{deployed, play, play_on};
use crate::hook_loop::bugs::LoopBug;
use crate::remedy::Remedy;
use crate::state::healed::Healed;
use crate::step::StepKind;
use crate::world::consistency::Planned;
use crate::world::{Deleted, Health, Reading, World};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Bug {
    SkipsComparison(Planned),
    InLoop(LoopBug),
    ForgetsStartupCheck,
    IgnoresRejoiningUnit,
    OverlooksProgress,
    CountsLaggingAsHealthy,
    OverlooksDeletedFiles,
    IgnoresLinks,
    OverlooksDueRestart,
    OverlooksFence,
    RestoreSetsNoStatus,
    RestoreHoldsNoWrites,
    OverlooksOldMembers,
    TrustsOldFinding,
}

impl Bug {
    /// Hides from the rules what they need in order to decide correctly.
    pub fn distort(self, w: &mut World) {
        match self {
            Bug::SkipsComparison(_)
            | Bug::InLoop(_)
            | Bug::RestoreSetsNoStatus
            | Bug::RestoreHoldsNoWrites
            | Bug::TrustsOldFinding => {}
            Bug::OverlooksOldMembers => w.etcd.silent_old_members = w.peers.units.keys().cloned().collect(),
            Bug::OverlooksDueRestart => w.host.server.restart_due = None,
            Bug::CountsLaggingAsHealthy => {
                let lagging = w.etcd.health.values_mut().filter(|health| **health == Health::Lagging);
                lagging.for_each(|health| *health = Health::Healthy);
            }
            Bug::OverlooksFence => w.etcd.alarms = Reading::Known(Vec::new()),
            Bug::IgnoresLinks => w.etcd.links.0.clear(),
            Bug::OverlooksProgress => w.host.server.lifetime.is_catching_up = false,
            Bug::OverlooksDeletedFiles => w.host.disk.deleted = None,
            Bug::ForgetsStartupCheck => {
                drop(w.attempts.failed.insert(StepKind::NoteFailedCheck, "bug".into()))
            }
            Bug::IgnoresRejoiningUnit => {
                w.peers.units.values_mut().for_each(|peer| peer.record.version = None)
            }
        }
    }
}

/// The first unit is also the raft leader.
const DIVERGE: Op = Diverge(0, Difference::ChangedValue);

#[track_caller]
fn assert_caught(inject: impl FnOnce(&mut Model), ops: &[Op], expected: &str) {
    assert_eq!(play(3, ops), Ok(()));
    let mut model = deployed(3);
    inject(&mut model);
    let fault = play_on(model, ops).expect_err("the injected bug went unnoticed");
    assert!(fault.contains(expected), "{fault}");
}

fn bug(bug: Bug) -> impl FnOnce(&mut Model) {
    move |model| model.bug = Some(bug)
}

#[test]
fn a_stop_without_a_comparison_is_caught() {
    for stop in [ChangeOption, Ask(2, Pausing::Restart), Ask(2, Pausing::Mark { is_forced: false })] {
        let ops = [DIVERGE, stop, Hook(2)];
        assert_caught(bug(Bug::SkipsComparison(Planned::Stop)), &ops, "stopped beside a diverged member");
    }
}

#[test]
fn a_join_without_a_comparison_is_caught() {
    assert_caught(bug(Bug::SkipsComparison(Planned::Join)), &[DIVERGE, AddUnit], "copies the data");
}

#[test]
fn a_departure_without_a_comparison_is_caught() {
    let ops = [DIVERGE, RemoveUnit(1), RemoveUnit(2)];
    assert_caught(bug(Bug::SkipsComparison(Planned::Leave)), &ops, "the wrong data has a majority");
    assert_caught(bug(Bug::SkipsComparison(Planned::Leave)), &ops[..2], "lost its majority");
}

#[test]
fn a_forgotten_startup_check_is_caught() {
    let ops = [DIVERGE, Reboot(0), Hook(0), SwitchOff(0), Compact(1), SwitchOn(0)];
    assert_caught(bug(Bug::ForgetsStartupCheck), &ops, "is forgotten");
}

#[test]
fn a_restart_during_replace_data_is_caught() {
    let ops = [DIVERGE, ChangeOption, ReplaceData(0), Advance(0), Advance(0), Hook(1)];
    assert_caught(bug(Bug::IgnoresRejoiningUnit), &ops, "while a unit is rejoining");
}

#[test]
fn advice_that_gives_up_the_quorum_is_caught() {
    let misprint = |remedy| match remedy {
        Remedy::Compact(unit) => Remedy::ForcePause(vec![unit.parse().unwrap()]),
        other => other,
    };
    assert_caught(|model| model.misprint = misprint, &[DIVERGE, Reboot(2)], "risks the quorum");
}

#[test]
fn advice_that_gives_up_the_right_data_is_caught() {
    let misprint = |remedy| match remedy {
        Remedy::ReplaceData(_) => Remedy::ReplaceData("etcd/1".into()),
        other => other,
    };
    let inject = |model: &mut Model| {
        model.misprint = misprint;
        // Otherwise a hook replaces the member before the operator reads any advice.
        model.units.get_mut(&0).unwrap().host.member.healed =
            Some(Healed::damaged(MemberId(99), model.now_s));
    };
    assert_caught(inject, &[DIVERGE, Compare(1)], "gives up the right data");
}

#[test]
fn a_restart_on_deleted_files_is_caught() {
    for files in super::deleting::FILES {
        assert_caught(
            bug(Bug::OverlooksDeletedFiles),
            &[Delete(1, files), ChangeOption],
            "its files were deleted",
        );
    }
}

#[test]
fn a_rejection_of_a_member_that_is_catching_up_is_caught() {
    for change in [ChangeOption, RollOut] {
        let ops = [FallBehind(0), change, Hook(0), Pass(3600), Hook(0)];
        assert_caught(bug(Bug::OverlooksProgress), &ops, "while it is catching up");
    }
}

#[test]
fn a_hook_loop_that_never_gives_up_is_caught() {
    for broken in [LoopBug::ResetsTimeouts, LoopBug::ForgetsFailures] {
        assert_caught(bug(Bug::InLoop(broken)), &[SwitchOff(2), ChangeOption, Hook(0)], "does not end");
    }
}

#[test]
fn a_rolling_restart_that_compares_only_once_is_caught() {
    let first_restart = [ChangeOption, Hook(1), Diverge(1, Difference::ChangedValue)];
    assert_eq!(play(3, &[&first_restart[..], &[Hook(2)]].concat()), Ok(()));
    let mut model = deployed(3);
    for op in first_restart {
        super::happen(&mut model, op);
    }
    model.bug = Some(Bug::SkipsComparison(Planned::Stop));
    let fault = play_on(model, &[Hook(2)]).expect_err("the injected bug went unnoticed");
    assert!(fault.contains("stopped beside a diverged member"), "{fault}");
}

#[test]
fn a_lagging_member_that_counts_as_healthy_is_caught() {
    for (change, unit, expected) in [
        (ChangeOption, 2, "a planned stop leaves"),
        (RollOut, 0, "a planned stop leaves"),
        (Ask(2, Pausing::Restart), 2, "a planned stop leaves"),
        (Ask(2, Pausing::Mark { is_forced: false }), 2, "a planned stop leaves"),
        (RemoveUnit(2), 2, "a removal leaves"),
        (Delete(2, Deleted::Log), 2, "a removal leaves"),
        (RemoveUnit(0), 0, "becomes the raft leader"),
        (Write, 0, "reports a healthy cluster"),
    ] {
        assert_caught(bug(Bug::CountsLaggingAsHealthy), &[Lag(1, true), change, Hook(unit)], expected);
    }
}

#[test]
fn a_change_that_ignores_the_links_is_caught() {
    for change in [ChangeOption, RollOut, Ask(0, Pausing::Restart)] {
        let ops = [BreakLink(1, 2, Dropped::PeerPort), change, Hook(0)];
        assert_caught(bug(Bug::IgnoresLinks), &ops, "needs the broken link");
    }
}

#[test]
#[should_panic(expected = "etcd/2 is up")]
fn advice_that_ignores_the_links_is_caught() {
    let mut model = deployed(3);
    model.bug = Some(Bug::IgnoresLinks);
    model.break_link([1, 2], Dropped::Everything);
    model.hook(1);
}

#[test]
fn an_active_status_beside_a_due_restart_is_caught() {
    assert_caught(bug(Bug::OverlooksDueRestart), &[ChangeOption, Hook(0)], "while its restart is due");
}

/// The action is killed right after its fence.
const CANCELED_RESTORE: [Op; 6] = [Restore(0), Advance(0), Advance(0), Advance(0), Advance(0), KillHook(0)];

#[test]
fn an_active_status_beside_a_fence_is_caught() {
    let ops = [&CANCELED_RESTORE[..], &[Hook(1)]].concat();
    assert_caught(bug(Bug::OverlooksFence), &ops, "although it sees a fence");
}

#[test]
fn an_active_status_after_a_canceled_restore_is_caught() {
    assert_caught(bug(Bug::RestoreSetsNoStatus), &CANCELED_RESTORE, "during its unfinished restore");
}

#[test]
fn a_write_beside_the_old_members_reads_is_caught() {
    for injected in [Bug::RestoreHoldsNoWrites, Bug::OverlooksOldMembers] {
        assert_caught(bug(injected), &[Restore(0), Hook(0)], "the old members serve reads");
    }
}

/// The wrong value is overwritten and compacted after the finding.
#[test]
fn a_replacement_without_a_fresh_comparison_is_caught() {
    let play_with = |bug| {
        let mut model = deployed(3);
        for op in [Diverge(1, Difference::ChangedValue), Compare(0)] {
            super::happen(&mut model, op);
        }
        model.servers.all.get_mut(&1).unwrap().disk.as_mut().unwrap().corruption = None;
        model.bug = bug;
        model.hook(1);
        model.fault
    };
    assert_eq!(play_with(None), None);
    assert!(play_with(Some(Bug::TrustsOldFinding)).unwrap().contains("gives up the right data"));
}
