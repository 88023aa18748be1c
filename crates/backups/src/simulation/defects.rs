//! Defects that are planted to show that the oracle catches every kind of lie, and that no excuse covers them.

use std::time::Duration;

use etcd_charm_rules::options::Tiers;
use strum::IntoEnumIterator as _;

use super::faults::Fault::{self, *};
use super::faults::Slip::{KeepOne, NoRecipients};
use super::faults::{busy, idle};
use super::oracle::Lie;
use super::regressions::OLD_MAJORITY_RECORDS;
use super::run::{self, Mode};
use super::scenario::{Deployment, ONE_UNIT, Scenario, THREE_UNITS};
use super::stage::Link::Refuses;
use super::stage::Supervision::Stopped;

/// A defect must show in one of so many timings.
const TIMINGS: u64 = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::EnumIter)]
pub enum Defect {
    ReplaySkipsARevision,
    ListCallsHolesRestorable,
    ListIgnoresOtherTimelines,
    LatestIgnoresTheLog,
    RestoreNeverWarns,
    RestoreAlwaysWarns,
    TimeIsHalfAMinuteEarly,
    /// The service runs on through a recovery of the quorum, with the old era.
    RecoveryIsNotAnnounced,
    RetentionShortensTheWindow,
    RetentionKeepsOnlyOne,
    /// Retention keeps enough full backups, but none of the living cluster.
    RetentionDeletesTheLiving,
    /// A plain `create-backup` applies a lower retention at once.
    RoutineBackupCutsEarly,
    TierIsOneShort,
    /// Of the first day only the first backup stays, whatever follows it.
    TiersKeepOnlyTheFirst,
    RefusalEndsPruning,
    ExpiryIsNotMarked,
    EmptyRecipientsEndEncryption,
    /// A write that the store refuses fails, although the object has its bytes.
    RepeatedWriteFails,
    WellUnlessCritical,
    CriticalUnlessWell,
    ServiceStaysStopped,
    /// The members are compared only once one of them contradicts the store.
    OtherVotersAreNotAsked,
    DivergenceIsNotRecorded,
    LaggingMemberKeepsUploading,
    UploadsIgnoreTheLimit,
    TrimmingIgnoresReaders,
    CopyIgnoresItsAddress,
}

/// Faults that bring a defect to light, and the lie that it then tells.
struct Trap {
    lie: Lie,
    deployment: Deployment,
    faults: Vec<Fault>,
}

impl Trap {
    fn new(lie: Lie, deployment: Deployment, faults: &[Fault]) -> Trap {
        Trap { lie, deployment, faults: faults.to_vec() }
    }

    fn of(defect: Defect) -> Trap {
        let without_log = Deployment { window: Duration::ZERO, keep: 3, ..ONE_UNIT };
        let short_log = Deployment { window: Duration::from_hours(1), keep: 1, ..ONE_UNIT };
        let unrecorded = [busy(10), Supervise(0, Stopped), busy(5), Compact, Heal, busy(20)];
        let outage = [busy(10), Store(Refuses), busy(40)];
        let after_wrong_clock = [Clock(0, -60_000), idle(5), Heal, Hours(2), busy(40)];
        let day = [busy(10), Hours(6), Hours(6), Hours(6), Hours(6), Hours(6)];
        let restored = [busy(5), Hours(6), Hours(6), Hours(6), Restore, busy(30)];
        let built_in = Deployment { is_built_in: true, ..ONE_UNIT };
        let long_read = [busy(40), ReadStores, busy(90), Calm];
        match defect {
            Defect::ReplaySkipsARevision => Trap::new(Lie::Mixture, ONE_UNIT, &[busy(15)]),
            Defect::ListCallsHolesRestorable => Trap::new(Lie::NotRestorable, ONE_UNIT, &unrecorded),
            Defect::ListIgnoresOtherTimelines => Trap::new(Lie::HiddenHole, ONE_UNIT, &unrecorded),
            Defect::LatestIgnoresTheLog | Defect::RestoreNeverWarns | Defect::RestoreAlwaysWarns => {
                Trap::new(Lie::StaleLatest, ONE_UNIT, &outage)
            }
            Defect::TimeIsHalfAMinuteEarly => Trap::new(Lie::WrongTime, ONE_UNIT, &after_wrong_clock),
            Defect::RecoveryIsNotAnnounced => Trap::new(Lie::WrongTime, THREE_UNITS, OLD_MAJORITY_RECORDS),
            Defect::RetentionShortensTheWindow => Trap::new(Lie::Deleted, ONE_UNIT, &day),
            Defect::RetentionKeepsOnlyOne => Trap::new(Lie::Deleted, without_log, &day),
            Defect::RetentionDeletesTheLiving => Trap::new(Lie::Deleted, without_log, &restored),
            Defect::RoutineBackupCutsEarly => {
                let faults = [&day[..], &[Slip(KeepOne), busy(5), CreateBackup(0), busy(5)]].concat();
                Trap::new(Lie::Deleted, without_log, &faults)
            }
            Defect::TierIsOneShort => {
                let daily =
                    Deployment { units: 3, keep: 1, tiers: Tiers { daily: 3, ..Tiers::NONE }, ..without_log };
                let outvoted = [busy(5), Clock(0, 1_000_000_000), Hours(24), Hours(24), Hours(24)];
                Trap::new(Lie::TierDeleted, daily, &outvoted)
            }
            Defect::TiersKeepOnlyTheFirst => {
                let daily = Deployment { keep: 1, tiers: Tiers { daily: 3, ..Tiers::NONE }, ..without_log };
                Trap::new(Lie::TierOutdated, daily, &[busy(20), Restore, busy(30), Hours(24), busy(5)])
            }
            Defect::RefusalEndsPruning => {
                Trap::new(Lie::Hoarded, short_log, &[&[WriteOnce(20)], &day[..]].concat())
            }
            Defect::ExpiryIsNotMarked => {
                let faults = [&day[..], &[LengthenWindow, Calm]].concat();
                Trap::new(Lie::FalseLoss, Deployment { keep: 9, ..short_log }, &faults)
            }
            Defect::EmptyRecipientsEndEncryption => {
                Trap::new(Lie::Unencrypted, ONE_UNIT, &[busy(5), Slip(NoRecipients), Hours(23), Calm])
            }
            Defect::RepeatedWriteFails => {
                Trap::new(Lie::Stuck, ONE_UNIT, &[WriteOnce(1), LoseAnswers, busy(20), Calm])
            }
            Defect::OtherVotersAreNotAsked => {
                Trap::new(Lie::DivergedBackup, THREE_UNITS, &[busy(20), MissWrites(0, 3), busy(40)])
            }
            Defect::DivergenceIsNotRecorded => {
                Trap::new(Lie::HiddenDivergence, THREE_UNITS, &[busy(20), MissWrites(1, 3), busy(40)])
            }
            Defect::LaggingMemberKeepsUploading => {
                Trap::new(Lie::HeldBack, THREE_UNITS, &[busy(5), Calm, Lag(0), busy(90), Calm])
            }
            Defect::UploadsIgnoreTheLimit => Trap::new(Lie::Overgrown, built_in, &long_read),
            Defect::TrimmingIgnoresReaders => Trap::new(Lie::Deleted, built_in, &long_read),
            Defect::CopyIgnoresItsAddress => {
                Trap::new(Lie::ChangedByCopy, ONE_UNIT, &[busy(20), CopyMachines, busy(10)])
            }
            Defect::WellUnlessCritical => Trap::new(Lie::FalseGreen, ONE_UNIT, &outage),
            Defect::CriticalUnlessWell => Trap::new(Lie::FalseRed, ONE_UNIT, &unrecorded),
            Defect::ServiceStaysStopped => {
                Trap::new(Lie::Stuck, ONE_UNIT, &[idle(10), Supervise(0, Stopped), Calm])
            }
        }
    }
}

/// Whether the oracle finds the defect's lie. The same faults must pass without the defect.
fn is_caught(defect: Defect) -> bool {
    let Trap { lie, deployment, faults } = Trap::of(defect);
    for timing in 0..TIMINGS {
        let scenario = Scenario { deployment, faults: faults.clone(), timing };
        run::play(&scenario, None, Mode::Thorough).assert_true(&scenario);
        let verdicts = run::play(&scenario, Some(defect), Mode::Thorough);
        if verdicts.findings.iter().any(|finding| finding.lie == lie) {
            return true;
        }
    }
    false
}

#[test]
fn the_oracle_catches_every_planted_defect() {
    let missed: Vec<Defect> = Defect::iter().filter(|defect| !is_caught(*defect)).collect();
    assert_eq!(missed, []);
}

#[test]
fn every_kind_of_lie_has_a_planted_defect() {
    for lie in Lie::iter() {
        assert!(Defect::iter().any(|defect| Trap::of(defect).lie == lie), "{lie:?}");
    }
}
