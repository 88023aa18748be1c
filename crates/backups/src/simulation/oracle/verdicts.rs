//! The kinds of lies, the excuses, and how often each was met.

use std::collections::BTreeMap;
use std::fmt;

use crate::simulation::scenario::Scenario;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::EnumIter)]
pub enum Lie {
    /// A restore gives a state that never existed, or another revision than was asked for.
    Mixture,
    /// Something is listed as restorable, and is not.
    NotRestorable,
    /// The list is silent about a revision between two that can be restored.
    HiddenHole,
    /// `revision=latest` is not the last state, and no warning says what it lacks.
    StaleLatest,
    /// A restore by time gives a state that the cluster did not have then.
    WrongTime,
    /// The store has a full backup or a revision that only a diverged member has had.
    DivergedBackup,
    /// All members and services have run for a minute, and the diverged member is not reported.
    HiddenDivergence,
    /// A copy of a machine has written to a store, or deleted in it.
    ChangedByCopy,
    /// Retention has deleted something that was promised.
    Deleted,
    /// Retention has deleted the last backup of a period that a tier covers.
    TierDeleted,
    /// Of a period that a tier covers, retention has left only backups from before a restore or a recovery.
    TierOutdated,
    /// The store has an unencrypted object.
    Unencrypted,
    /// Something has expired and the store would let it go, but it stays.
    Hoarded,
    /// A built-in store takes more than its limit and one backup.
    Overgrown,
    /// Log that a service has deleted is reported as lost.
    FalseLoss,
    /// The backups are reported as well, although the store lacks something.
    FalseGreen,
    /// The backups are reported as critical without a cause.
    FalseRed,
    /// One lagging member keeps the change log behind, although the other units could record it.
    HeldBack,
    /// All faults are over, but the backups do not work again.
    Stuck,
}

/// Why the product cannot know better.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Excuse {
    /// The store has lost an object without a trace, and no service need have missed it yet.
    ObjectJustLost,
    /// The store was emptied or the cluster set back within the last minute.
    JustUpset,
    /// The cluster was idle while a member began to lag. A takeover starts only once the store lacks a write.
    LagJustSeen,
    /// The unit's member or settings were those of an earlier cluster until this tick.
    JustRejoined,
    /// The clock has jumped since the report was written, and its reader takes the report's age from that clock.
    ReportMisdated,
    /// The cause of a critical report has ended, or a long pause has, within the last two minutes.
    JustHealed,
    /// The service cannot prove that a stored backup is of this history, and the store has no room for a new one.
    FullBackupRefused,
    /// A wrong clock that nothing contradicted was believed, and the time is between the true and the shown one.
    ClockBelieved,
    /// A clock was wrong lately, or has shown a time that is still to come. This excuses only alarms and refusals.
    ClockInDoubt,
    /// A member has diverged again before its service saw it agree. The same dispute is compared every ten minutes.
    SameDispute,
    /// The state is an old majority's, and the store had no backup of the recovered cluster at that time.
    RecoveryUnseen,
    /// The writes of that time were undone by a set-back, and the store does not have them.
    WritesUndone,
}

/// The outcome of one check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    True,
    Excused(Excuse),
    False,
}

impl Verdict {
    pub fn of(holds: bool) -> Verdict {
        if holds { Verdict::True } else { Verdict::False }
    }

    pub fn excuse(self, excuse: Excuse, applies: bool) -> Verdict {
        if self == Verdict::False && applies { Verdict::Excused(excuse) } else { self }
    }
}

#[derive(derive_more::Display)]
#[display("{lie:?}: {words}")]
pub struct Finding {
    pub lie: Lie,
    words: String,
}

/// All that the oracle has found in one scenario.
#[derive(Default)]
pub struct Verdicts {
    pub findings: Vec<Finding>,
    pub tally: Tally,
}

impl Verdicts {
    pub(super) fn record(&mut self, lie: Lie, verdict: Verdict, words: impl FnOnce() -> String) {
        let counts = self.tally.0.entry(lie).or_default();
        counts.made += 1;
        match verdict {
            Verdict::True => {}
            Verdict::Excused(excuse) => *counts.excused.entry(excuse).or_default() += 1,
            Verdict::False => self.findings.push(Finding { lie, words: words() }),
        }
    }

    /// Records a check that has no excuse.
    pub(super) fn demand(&mut self, lie: Lie, holds: bool, words: impl FnOnce() -> String) {
        self.record(lie, Verdict::of(holds), words);
    }

    #[track_caller]
    pub fn assert_true(&self, scenario: &Scenario) {
        assert!(self.findings.is_empty(), "{}\nin {scenario:?}", self.findings[0]);
    }
}

/// How many checks were made for each kind of lie, and how many of them passed only by an excuse.
#[derive(Default)]
pub struct Tally(BTreeMap<Lie, Counts>);

#[derive(Default)]
struct Counts {
    made: u64,
    excused: BTreeMap<Excuse, u64>,
}

impl Tally {
    pub fn add(&mut self, other: &Tally) {
        for (lie, more) in &other.0 {
            let counts = self.0.entry(*lie).or_default();
            counts.made += more.made;
            for (excuse, count) in &more.excused {
                *counts.excused.entry(*excuse).or_default() += count;
            }
        }
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (lie, counts) in &self.0 {
            let excused: u64 = counts.excused.values().sum();
            writeln!(f, "{lie:?}: {} checks, {excused} excused", counts.made)?;
            for (excuse, count) in &counts.excused {
                writeln!(f, "    {excuse:?}: {count}")?;
            }
        }
        Ok(())
    }
}
