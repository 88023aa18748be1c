//! Files that were deleted under the running server. It goes on serving from them, and may hold the only copy of the
//! data. Invariant: no hook stops it while its cluster counts on it.
//!
//! A defragmentation writes the database again. Nothing writes a log again, and etcd writes a raft snapshot only after
//! many more entries, so such a member is replaced while it still runs: by a hook if a healthy quorum can spare it.

use super::storage;
use crate::decide::Next;
use crate::decide::disasters::{recovery_marks, restoring};
use crate::decide::members::{divergence, healing, leaving};
use crate::reason::{AGAIN, DataReason, Reason};
use crate::remedy::{Remedy, advise};
use crate::step::{Removal, Step, StepKind};
use crate::world::{Deleted, World, history};

/// Puts the directories and the database back on the disk, before anything else can end the server.
pub(crate) fn rewrite_database(w: &World) -> Option<Next> {
    w.own_voter()?;
    if w.host.half_done().is_some() {
        return None;
    }
    match w.host.disk.deleted? {
        Deleted::Database => Next::unless_failed(w, Step::RewriteDatabase),
        Deleted::Log if w.attempts.done(StepKind::MakeDataDirectories) => None,
        Deleted::Log => Next::unless_failed(w, Step::MakeDataDirectories),
        Deleted::RaftSnapshot => None,
    }
}

/// Removes the member, if the others are healthy and a quorum without it. The unit then joins again.
pub(crate) fn replace_member(w: &World) -> Option<Next> {
    if w.host.disk.deleted? == Deleted::Database {
        return None;
    }
    let members = w.members()?;
    let own = divergence::replaceable(w).ok()?;
    let can_be_spared = members.len() >= 3
        && w.etcd.is_all_well()
        && w.etcd.divergence.is_none()
        && w.peers.leaving.is_empty();
    if !can_be_spared
        || healing::why_not_give_up(w, own).is_some()
        || storage::why_no_room_to_join(w).is_some()
    {
        return None;
    }
    let remove =
        Next::unless_failed(w, Step::RemoveMember { member: own.id, reason: Removal::FilesDeleted })?;
    Some(leaving::hand_off_leadership(w, own.id).unwrap_or(remove))
}

/// The status instead of a step that would end the server.
pub(crate) fn keep_running(w: &World, next: &Next) -> Option<Next> {
    let Next::Do(step) = next else { return None };
    let reason = status(w)?;
    let ends_it = match step {
        Step::StopService => !is_given_up(w),
        Step::RollBackConfig { .. } => true,
        step => step.restarts_in_turn(),
    };
    ends_it.then_some(Next::Done(reason))
}

/// The cluster goes on without this member's data, which must no longer be served.
fn is_given_up(w: &World) -> bool {
    w.event.is_leaving()
        || w.is_unlisted()
        || restoring::is_replaced(w)
        || recovery_marks::predates_recovery(w)
        || history::why_set_back(w, &w.host).is_some()
}

/// What the operator has to know and do.
pub(crate) fn status(w: &World) -> Option<Reason> {
    let what = w.host.disk.deleted?;
    let replace = Remedy::HandOver(w.unit.clone());
    let remedy = match (what, w.attempts.failed(StepKind::RewriteDatabase)) {
        (Deleted::Database, Some(why)) => {
            advise!("the charm cannot rewrite it: {why}; {AGAIN}, or {}", replace)
        }
        (Deleted::Log, _) => advise!("save the data with the snapshot action, and {}", replace),
        (Deleted::RaftSnapshot, _) => {
            advise!("etcd will write a new one within snapshot_count writes; or {}", replace)
        }
        (Deleted::Database, None) => replace.into(),
    };
    Some(DataReason::Deleted { what, remedy }.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::members::pause_plan;
    use crate::decide::{next, steady};
    use crate::rig::worlds::{done, settled, three};
    use crate::world::RestartDue;

    #[test]
    fn a_deleted_database_is_written_again_and_nothing_restarts_before() {
        let mut w = settled(0, &three()[..1]);
        w.host.disk.deleted = Some(Deleted::Database);
        assert_eq!(steady::voters(&w.host, &w.etcd, w.now_s), None);
        w.host.server.restart_due = Some(RestartDue::default());
        assert_eq!(next(&w), Next::Do(Step::RewriteDatabase));
        w.attempts.failed.insert(StepKind::RewriteDatabase, "no room".into());
        assert!(done(next(&w)).message.contains("the charm cannot rewrite it: no room"));
    }

    #[test]
    fn a_member_without_its_log_keeps_running_until_it_is_replaced() {
        let mut w = settled(0, &three()[..2]);
        w.host.disk.deleted = Some(Deleted::Log);
        assert_eq!(next(&w), Next::Do(Step::MakeDataDirectories));
        w.attempts.done.insert(StepKind::MakeDataDirectories);
        assert!(
            done(next(&w))
                .message
                .ends_with("juju add-unit etcd, and once that is active, juju remove-unit etcd/0")
        );
        assert!(pause_plan::pause(&w, true).unwrap_err().contains("was deleted"));
        assert!(pause_plan::restart(&w).unwrap_err().contains("was deleted"));
    }
}
