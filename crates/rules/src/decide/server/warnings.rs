//! Warns the other units of a change that this unit has rolled back. Its databag tells them only once its hook has
//! ended, and some of them are waiting for the restart lock right now, so the warning goes through etcd.

use super::fallback;
use crate::decide::Next;
use crate::decide::versions::release;
use crate::relations::refusal::Refusal;
use crate::step::{Step, StepKind};
use crate::world::World;

/// Warns once in each run that has a refusal to publish.
pub(crate) fn next(w: &World) -> Option<Next> {
    w.members().filter(|members| members.len() > 1)?;
    let published = w.own_record();
    // A new attempt withdraws the warning, and etcd may then reject it in the very words that are published.
    let published_config = published.refused_config.filter(|_| !w.attempts.done(StepKind::RollBackConfig));
    if is_news(fallback::own_refusal(w), published_config.as_ref())
        && let Some(next) = once(w, Step::WarnOfConfig)
    {
        return Some(next);
    }
    if is_news(release::own_refusal(w).as_ref(), published.refused_release.as_ref()) {
        return once(w, Step::WarnOfRelease);
    }
    None
}

fn is_news(own: Option<&Refusal>, published: Option<&Refusal>) -> bool {
    own.is_some() && own != published
}

fn once(w: &World, step: Step) -> Option<Next> {
    if w.attempts.done(step.kind()) { None } else { Next::unless_failed(w, step) }
}
