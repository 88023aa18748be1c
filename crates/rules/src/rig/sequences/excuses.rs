//! What the oracles let pass, and how often: an excuse that applies to most cases would hide a broken promise.

use std::cell::RefCell;
use std::collections::BTreeMap;

use strum::IntoEnumIterator as _;

/// Why a promise was not checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::EnumIter)]
pub(super) enum Excuse {
    /// A unit got a bad option while it had no working file to return to.
    NoWorkingFile,
    /// A charm that is locked out gets no answer from a healthy server either, so it cannot judge a change.
    LockedOutOfTrial,
    /// A machine went down between a rollback and the end of that hook, and its warning and lock have expired.
    RollbackUnpublished,
    /// A restore or a recovery has replaced the cluster before a member's rejection of an option was published.
    TrialInReplacedCluster,
    /// A restore has warned that it cannot fence the old cluster.
    UnfencedRestore,
    /// The only unit's restore gets no hold, and a unit that was added since has become the leader.
    RestoreOfOnlyUnit,
    /// The operator has lifted the hold of a restore that could still be rolled back.
    HoldLiftedEarly,
    /// Members that a recovery has given up may serve until their next hook.
    MayReturnAfterRecovery,
    /// The only voter of a copy serves until its next hook.
    SetBackUnnoticed,
    /// Firewalls hide a machine so well that it may be taken for lost.
    HiddenMachine,
    /// Of two live clusters one is given up.
    Rivals,
    /// An action fails on a full disk. Its error says to free some space, but is not a typed remedy.
    ActionLacksRoom,
    /// A machine is down, and no unit that runs is held up by it. Only Juju tells the operator.
    OnlyJujuShowsIt,
    /// Members with different versions of etcd cannot be compared, and an unknown result prevents nothing.
    MixedVersions,
}

thread_local! {
/// Each test has a thread of its own.
static GRANTED: RefCell<BTreeMap<Excuse, usize>> = RefCell::default();
}

impl Excuse {
    pub fn grant(self) {
        GRANTED.with_borrow_mut(|all| *all.entry(self).or_default() += 1);
    }
}

/// Prints how often each excuse was granted since the last call.
#[allow(clippy::print_stdout, reason = "only tests call it")]
pub(super) fn print_count() {
    let granted = GRANTED.take();
    let counts = Excuse::iter().map(|excuse| format!("{excuse:?} {}", granted.get(&excuse).unwrap_or(&0)));
    println!("excused: {}", Vec::from_iter(counts).join(", "));
}
