//! Warns the other units of a change that this unit has rolled back. Its databag tells them only once its hook has
//! ended, and some of them are waiting for the restart lock right now, so the warning goes through etcd.

use super::fallback;
use crate::decide::Next;
use crate::decide::versions::release;
use crate::relations::refusal::Refusal;
use crate::step::{Step, StepKind};
use crate::world::World;

/// Warns once in each run that has a refusal to publish, or that is about to release the restart lock.
pub(crate) fn announce_rollback(w: &World) -> Option<Next> {
    w.members().filter(|members| members.len() > 1)?;
    let published = w.own_record();
    // A new attempt withdraws the warning, and etcd may then reject it in the very words that are published.
    let published_config = published.refused_config.filter(|_| !w.attempts.done(StepKind::RollBackConfig));
    if is_due(w, fallback::own_refusal(w), published_config.as_ref())
        && let Some(next) = once(w, Step::WarnOfConfig)
    {
        return Some(next);
    }
    if is_due(w, release::own_refusal(w).as_ref(), published.refused_release.as_ref()) {
        return once(w, Step::WarnOfRelease);
    }
    None
}

/// A hook without a quorum publishes its refusal, but can neither warn nor release the lock. Another unit may have been
/// waiting for that lock since before the refusal was published.
fn is_due(w: &World, own: Option<&Refusal>, published: Option<&Refusal>) -> bool {
    own.is_some() && (own != published || w.host.server.holds_restart_lock)
}

fn once(w: &World, step: Step) -> Option<Next> {
    if w.attempts.done(step.kind()) { None } else { Next::unless_failed(w, step) }
}
